#include "gateway/query/group_lookup.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "gateway/catalog_snapshot.h"
#include "gateway/query/groups.h"

namespace vectron::gateway {

void QueryGroupsWithLookup(DataGateway* gateway, std::string collection, GroupQuery query,
                           Select select, std::optional<Select> lookup, RequestOptions options,
                           Callback<GroupsWithLookup> done) {
  EnsureCatalogSnapshot(CatalogSnapshot::Pin::kAlways, &options.catalog);
  auto on_groups = [gateway, from = query.lookup_collection, lookup = std::move(lookup), options,
                    done = std::move(done)](StatusOr<GroupsResult> result) mutable {
    if (!result.ok()) return done(result.status());
    std::vector<PointId> ids;
    if (lookup.has_value()) ids = PointIdsOf(*result);
    if (ids.empty()) {
      ResultMemory memory = result->memory;
      return done(GroupsWithLookup{*std::move(result), {}, std::move(memory)});
    }
    gateway->Get(
        from, std::move(ids), *lookup, options,
        [from, groups = *std::move(result),
         done = std::move(done)](StatusOr<RecordsResult> records) mutable {
          if (ReasonOf(records.status()) == Reason::kCollectionNotFound) {
            // Use the same error message as Qdrant.
            return done(MakeError(Reason::kCollectionNotFound,
                                  fmt::format("Not found: Collection {} not found", from)));
          }
          if (!records.ok()) return done(records.status());
          ResultMemory memory = records->memory;
          done(GroupsWithLookup{std::move(groups), *std::move(records), std::move(memory)});
        });
  };
  gateway->QueryGroups(std::move(collection), std::move(query), std::move(select),
                       std::move(options), std::move(on_groups));
}

}  // namespace vectron::gateway
