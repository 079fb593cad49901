#include "gateway/query/group_lookup.h"

#include <utility>
#include <vector>

#include "gateway/catalog_snapshot.h"
#include "gateway/query/groups.h"

namespace vectron::gateway {

void QueryGroupsWithLookup(Gateway* gateway, std::string collection, GroupQuery query,
                           Select select, std::optional<Select> lookup, RequestOptions options,
                           Callback<GroupsWithLookup> done) {
  EnsureSnapshot(CatalogSnapshot::Pin::kAlways, &options.catalog);
  auto look_up = [gateway, from = query.lookup_collection, lookup = std::move(lookup), options,
                  done = std::move(done)](StatusOr<GroupsReport> report) mutable {
    if (!report.ok()) return done(report.status());
    std::vector<PointId> ids;
    if (lookup.has_value()) ids = PointIdsOf(*report);
    if (ids.empty()) return done(GroupsWithLookup{*std::move(report), {}});
    gateway->Get(from, std::move(ids), *lookup, options,
                 [groups = *std::move(report),
                  done = std::move(done)](StatusOr<RecordsReport> records) mutable {
                   if (!records.ok()) return done(records.status());
                   done(GroupsWithLookup{std::move(groups), *std::move(records)});
                 });
  };
  gateway->QueryGroups(std::move(collection), std::move(query), std::move(select),
                       std::move(options), std::move(look_up));
}

}  // namespace vectron::gateway
