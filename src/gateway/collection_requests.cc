#include "gateway/collection_requests.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/task.h"
#include "gateway/partial_write.h"
#include "model/payload/filter_index_options.h"

namespace vectron::gateway {
namespace {

Task<CollectionDetails> ReadCollectionDetails(Gateway* gateway, std::string name,
                                              Deadline deadline) {
  // A count request waits until the payload index is built. If more than this many payloads are
  // still unindexed, skip the counts, so that clients polling the indexing progress do not wait.
  constexpr uint64_t kUnindexedCountMax = 10'000;
  auto found = co_await AwaitCall<CollectionInfoWithStats>(
      [&](auto done) { gateway->GetCollection(std::move(name), deadline, std::move(done)); });
  VECTRON_CO_RETURN_IF_ERROR(found.status());
  CollectionDetails details;
  details.report = *std::move(found);
  const CollectionInfoWithStats& report = details.report;
  if (report.stats.unindexed_payload_count > kUnindexedCountMax) co_return std::move(details);
  for (const auto& field : report.info.payload_schema) {
    const auto counted = co_await AwaitCall<CountResult>([&](auto done) {
      gateway->Count(report.info.config.name, NonEmptyFieldFilter(field.first),
                     {.deadline = deadline, .catalog = report.catalog}, std::move(done));
    });
    // Report the collection even if some shards are failing, but skip the remaining counts, which
    // would each wait for those shards.
    if (!counted.ok()) break;
    details.indexed_counts[field.first] = counted->count;
  }
  co_return std::move(details);
}

Task<uint64_t> BuildPayloadIndex(Gateway* gateway, cluster::SetPayloadIndex change,
                                 Deadline deadline) {
  const StatusOr<uint64_t> version = co_await AwaitCall<uint64_t>(
      [&](auto done) { gateway->ChangeCluster(change, deadline, std::move(done)); });
  VECTRON_CO_RETURN_IF_ERROR(version.status());
  // A count that filters on the field waits until the index is built.
  const auto built = co_await AwaitCall<CountResult>([&](auto done) {
    gateway->Count(change.collection, FilterOnAllIndexedFields({{change.field, *change.index}}),
                   {.deadline = deadline, .origin = RequestOptions::Origin::kInternalRead},
                   std::move(done));
  });
  if (built.ok()) co_return version;
  co_return PartialWriteError(built.status(), "the index was created but is not fully built yet",
                              0);
}

StatusOr<std::vector<AliasEntry>> AliasEntriesOf(const std::vector<cluster::CollectionInfo>& infos,
                                                 const std::string& collection) {
  std::vector<AliasEntry> entries;
  bool collection_exists = collection.empty();
  for (const cluster::CollectionInfo& info : infos) {
    collection_exists |= std::count(info.aliases.begin(), info.aliases.end(), collection) > 0;
    if (!collection.empty() && info.config.name != collection) continue;
    collection_exists = true;
    for (const std::string& alias : info.aliases) entries.push_back({alias, info.config.name});
  }
  if (!collection_exists) return CollectionNotFound(collection);
  return entries;
}

// Until the cluster version allows markers, shard keys are not stored, and this succeeds without
// one.
void SetKeyState(Gateway* gateway, std::string collection, const std::string& tenant,
                 KeyState state, Deadline deadline, Callback<bool> done) {
  gateway->Write(std::move(collection), ChangeIdSet{KeyMarkerOf(tenant, state)},
                 {.deadline = deadline, .origin = RequestOptions::Origin::kKeyChange},
                 [done = std::move(done)](const StatusOr<MergedWriteResult>& result) mutable {
                   const Status& status = result.ok() ? result->status : result.status();
                   status.ok() || ReasonOf(status) == Reason::kUnsupported ? done(true)
                                                                           : done(status);
                 });
}

}  // namespace

void DescribeCollection(Gateway* gateway, std::string name, Deadline deadline,
                        Callback<CollectionDetails> done) {
  ReadCollectionDetails(gateway, std::move(name), deadline).Start(std::move(done));
}

void CreatePayloadIndex(Gateway* gateway, cluster::SetPayloadIndex change, IndexWait wait,
                        Deadline deadline, Callback<uint64_t> done) {
  if (wait == IndexWait::kUntilCreated) {
    return gateway->ChangeCluster(std::move(change), deadline, std::move(done));
  }
  BuildPayloadIndex(gateway, std::move(change), deadline).Start(std::move(done));
}

void CreateShardKey(Gateway* gateway, std::string collection, std::string tenant, KeyState state,
                    uint32_t replication_factor, Deadline deadline, Callback<bool> done) {
  auto create = [=, done = std::move(done)](const StatusOr<cluster::CollectionInfo>& info) mutable {
    if (!info.ok()) return done(info.status());
    if (replication_factor > info->config.replication_factor) {
      return done(MakeError(
          Reason::kUnsupported,
          "all tenants have the replication factor of their collection; raise that instead"));
    }
    SetKeyState(gateway, collection, tenant, state, deadline, std::move(done));
  };
  gateway->FindCollection(std::move(collection), {.deadline = deadline}, std::move(create));
}

// The marker comes first, so that no write can arrive between the two steps and survive.
void DeleteShardKey(Gateway* gateway, std::string collection, std::string tenant, Deadline deadline,
                    Callback<bool> done) {
  auto delete_data = [=, done = std::move(done)](const StatusOr<bool>& marked) mutable {
    if (!marked.ok()) return done(marked.status());
    gateway->Write(collection, DeleteTenant{tenant}, {.deadline = deadline},
                   [done = std::move(done)](const StatusOr<MergedWriteResult>& result) mutable {
                     const Status& status = result.ok() ? result->status : result.status();
                     if (status.ok()) return done(true);
                     done(PartialWriteError(
                         status, "the key is deleted, but its data may remain; retry the request",
                         result.ok() ? result->changed_count : 0));
                   });
  };
  SetKeyState(gateway, std::move(collection), tenant, KeyState::kDeleted, deadline,
              std::move(delete_data));
}

void ListShardKeys(Gateway* gateway, std::string collection, Deadline deadline,
                   Callback<std::vector<TenantUsage>> done) {
  static constexpr uint32_t kCountMax = 100'000;
  auto list = [=, done = std::move(done)](const StatusOr<cluster::CollectionInfo>& info) mutable {
    if (!info.ok()) return done(info.status());
    if (!info->config.is_multitenant) return done(std::vector<TenantUsage>());
    gateway->Aggregate(
        collection, {TenantAggregation{.limit = kCountMax + 1}}, {.deadline = deadline},
        [done = std::move(done)](const StatusOr<MergedAggregationResult>& result) mutable {
          if (!result.ok()) return done(result.status());
          const std::vector<TenantUsage>& tenants = result->aggregation.tenants;
          if (tenants.size() <= kCountMax) return done(tenants);
          done(MakeError(Reason::kResponseTooLarge,
                         fmt::format("there are more than {} tenants; list them in pages with GET "
                                     "/collections/NAME/tenants",
                                     kCountMax)));
        });
  };
  gateway->FindCollection(std::move(collection), {.deadline = deadline}, std::move(list));
}

void ListAliases(Gateway* gateway, std::string collection, Deadline deadline,
                 Callback<std::vector<AliasEntry>> done) {
  gateway->ListCollections(
      deadline, [collection = std::move(collection), done = std::move(done)](
                    const StatusOr<std::vector<cluster::CollectionInfo>>& infos) mutable {
        infos.ok() ? done(AliasEntriesOf(*infos, collection)) : done(infos.status());
      });
}

}  // namespace vectron::gateway
