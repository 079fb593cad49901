#include "gateway/query/group_lookup.h"

#include <absl/container/flat_hash_map.h>
#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/task.h"
#include "gateway/catalog_snapshot.h"
#include "gateway/query/groups.h"
#include "gateway/shard_views.h"

namespace vectron::gateway {

namespace {

// Reads the point of collection `from` that each group's value names.
Task<GroupsWithLookup> LookUpGroups(DataGateway* gateway, std::string from, GroupsResult groups,
                                    Select select, RequestOptions options) {
  const auto info = co_await AwaitCall<cluster::CollectionInfo>(
      [&](auto done) { gateway->FindCollection(from, options, std::move(done)); });
  if (ReasonOf(info.status()) == Reason::kCollectionNotFound) {
    // Use the same error message as Qdrant.
    co_return MakeError(Reason::kCollectionNotFound,
                        fmt::format("Not found: Collection {} not found", from));
  }
  VECTRON_CO_RETURN_IF_ERROR(info.status());
  const bool has_tenants = info->config.is_multitenant;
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
  auto found = co_await AwaitCall<RecordsResult>(
      [&](auto done) { gateway->Get(from, std::move(ids), select, options, std::move(done)); });
  VECTRON_CO_RETURN_IF_ERROR(found.status());
  absl::flat_hash_map<PointId, size_t> positions;
  for (size_t i = 0; i < found->records.size(); ++i) {
    positions.emplace(found->records[i].id, i);
    positions.emplace(found->records[i].id.WithoutTenant(), i);
  }
  ResultMemory memory = found->memory;
  GroupsWithLookup result{std::move(groups), *std::move(found), std::move(memory)};
  for (const auto& [group, id] : id_of_group) {
    if (positions.contains(id)) result.record_of_group.emplace(group, positions.at(id));
  }
  co_return std::move(result);
}

Task<GroupsWithLookup> GroupAndLookUp(DataGateway* gateway, std::string collection,
                                      GroupQuery query, Select select, std::optional<Select> lookup,
                                      RequestOptions options) {
  const auto has_id = [](const GroupsResult::Group& group) {
    return PointIdOf(group.value).has_value();
  };
  while (true) {
    auto found = co_await AwaitCall<GroupsResult>([&](auto done) {
      gateway->QueryGroups(collection, query, select, options, std::move(done));
    });
    VECTRON_CO_RETURN_IF_ERROR(found.status());
    if (!lookup.has_value() || std::none_of(found->groups.begin(), found->groups.end(), has_id)) {
      ResultMemory memory = found->memory;
      co_return GroupsWithLookup{*std::move(found), {}, std::move(memory)};
    }
    auto result = co_await LookUpGroups(gateway, query.lookup_collection, *std::move(found),
                                        *lookup, options);
    if (!options.views->RestartAfter(result.status())) co_return std::move(result);
  }
}

}  // namespace

void QueryGroupsWithLookup(DataGateway* gateway, std::string collection, GroupQuery query,
                           Select select, std::optional<Select> lookup, RequestOptions options,
                           Callback<GroupsWithLookup> done) {
  EnsureCatalogSnapshot(CatalogSnapshot::Pin::kAlways, &options.catalog);
  if (!query.query.tenants.empty()) options.tenants = std::exchange(query.query.tenants, {});
  options.views = std::make_shared<ShardViews>();
  GroupAndLookUp(gateway, std::move(collection), std::move(query), std::move(select),
                 std::move(lookup), std::move(options))
      .Start(std::move(done));
}

}  // namespace vectron::gateway
