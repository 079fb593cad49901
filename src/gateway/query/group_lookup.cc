#include "gateway/query/group_lookup.h"

#include <absl/container/flat_hash_map.h>
#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "gateway/catalog_snapshot.h"
#include "gateway/query/groups.h"

namespace vectron::gateway {

namespace {

void LookUpGroups(DataGateway* gateway, const std::string& from, bool has_tenants,
                  GroupsResult groups, const Select& select, RequestOptions options,
                  Callback<GroupsWithLookup> done) {
  std::map<size_t, PointId> id_of_group;
  std::vector<PointId> ids;
  for (size_t i = 0; i < groups.groups.size(); ++i) {
    const std::optional<PointId> id = PointIdOf(groups.groups[i].value);
    if (!id.has_value()) continue;
    ids.push_back(has_tenants ? id->WithTenant(groups.groups[i].hits.front().record.id.tenant())
                              : *id);
    id_of_group.emplace(i, ids.back());
  }
  if (!has_tenants) options.tenants.clear();
  gateway->Get(from, std::move(ids), select, std::move(options),
               [id_of_group = std::move(id_of_group), groups = std::move(groups),
                done = std::move(done)](StatusOr<RecordsResult> found) mutable {
                 if (!found.ok()) return done(found.status());
                 absl::flat_hash_map<PointId, size_t> positions;
                 for (size_t i = 0; i < found->records.size(); ++i) {
                   positions.emplace(found->records[i].id, i);
                   positions.emplace(found->records[i].id.WithoutTenant(), i);
                 }
                 ResultMemory memory = found->memory;
                 GroupsWithLookup result{std::move(groups), *std::move(found), std::move(memory)};
                 for (const auto& [group, id] : id_of_group) {
                   if (positions.contains(id))
                     result.record_of_group.emplace(group, positions.at(id));
                 }
                 done(std::move(result));
               });
}

}  // namespace

void QueryGroupsWithLookup(DataGateway* gateway, std::string collection, GroupQuery query,
                           Select select, std::optional<Select> lookup, RequestOptions options,
                           Callback<GroupsWithLookup> done) {
  EnsureCatalogSnapshot(CatalogSnapshot::Pin::kAlways, &options.catalog);
  if (!query.query.tenants.empty()) options.tenants = std::exchange(query.query.tenants, {});
  auto on_groups = [gateway, from = query.lookup_collection, lookup = std::move(lookup), options,
                    done = std::move(done)](StatusOr<GroupsResult> result) mutable {
    if (!result.ok()) return done(result.status());
    const auto has_id = [](const GroupsResult::Group& group) {
      return PointIdOf(group.value).has_value();
    };
    if (!lookup.has_value() || std::none_of(result->groups.begin(), result->groups.end(), has_id)) {
      ResultMemory memory = result->memory;
      return done(GroupsWithLookup{*std::move(result), {}, std::move(memory)});
    }
    gateway->FindCollection(
        from, options,
        [=, groups = *std::move(result),
         done = std::move(done)](const StatusOr<cluster::CollectionInfo>& info) mutable {
          if (ReasonOf(info.status()) == Reason::kCollectionNotFound) {
            // Use the same error message as Qdrant.
            return done(MakeError(Reason::kCollectionNotFound,
                                  fmt::format("Not found: Collection {} not found", from)));
          }
          if (!info.ok()) return done(info.status());
          LookUpGroups(gateway, from, info->config.is_multitenant, std::move(groups), *lookup,
                       options, std::move(done));
        });
  };
  gateway->QueryGroups(std::move(collection), std::move(query), std::move(select),
                       std::move(options), std::move(on_groups));
}

}  // namespace vectron::gateway
