#include "gateway/collection_requests.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

#include "gateway/partial_write.h"
#include "model/payload/filter_index_options.h"

namespace vectron::gateway {
namespace {

// Counts the points that have a value in the indexed payload field `field`, and then does the same
// for each later field of the payload schema.
void CountIndexedFields(Gateway* gateway, Deadline deadline,
                        const std::shared_ptr<CollectionDetails>& details,
                        PayloadSchema::const_iterator field, Callback<CollectionDetails> done) {
  // Limit the number of counted fields, because each count makes the shards keep that field's index
  // in memory (see PayloadIndexes).
  constexpr size_t kCountedFieldsMax = 32;
  // A count request waits until the payload index is built. If more than this many payloads are
  // still unindexed, skip the counts, so that clients polling the indexing progress do not wait.
  constexpr uint64_t kUnindexedCountMax = 10'000;
  const CollectionInfoWithStats& report = details->report;
  if (field == report.info.payload_schema.end() ||
      details->indexed_counts.size() == kCountedFieldsMax ||
      report.stats.unindexed_payload_count > kUnindexedCountMax) {
    return done(std::move(*details));
  }
  gateway->Count(report.info.config.name, NonEmptyFieldFilter(field->first),
                 {.deadline = deadline, .catalog = report.catalog},
                 [gateway, deadline, details, field,
                  done = std::move(done)](const StatusOr<CountResult>& counted) mutable {
                   // Report the collection even if some shards are failing, but skip the remaining
                   // counts, which would each wait for those shards.
                   if (!counted.ok()) return done(std::move(*details));
                   details->indexed_counts[field->first] = counted->count;
                   CountIndexedFields(gateway, deadline, details, std::next(field),
                                      std::move(done));
                 });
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

}  // namespace

void DescribeCollection(Gateway* gateway, std::string name, Deadline deadline,
                        Callback<CollectionDetails> done) {
  gateway->GetCollection(
      std::move(name), deadline,
      [gateway, deadline,
       done = std::move(done)](StatusOr<CollectionInfoWithStats> report) mutable {
        if (!report.ok()) return done(report.status());
        const auto details =
            std::make_shared<CollectionDetails>(CollectionDetails{*std::move(report), {}});
        CountIndexedFields(gateway, deadline, details, details->report.info.payload_schema.begin(),
                           std::move(done));
      });
}

void CreatePayloadIndex(Gateway* gateway, cluster::SetPayloadIndex change, IndexWait wait,
                        Deadline deadline, Callback<uint64_t> done) {
  if (wait == IndexWait::kUntilCreated) {
    return gateway->ChangeCluster(std::move(change), deadline, std::move(done));
  }
  // A count that filters on the field waits until the index is built.
  auto wait_until_built = [gateway, deadline, collection = change.collection,
                           filter = FilterOnAllIndexedFields({{change.field, *change.index}}),
                           done = std::move(done)](StatusOr<uint64_t> version) mutable {
    if (!version.ok()) return done(version.status());
    gateway->Count(collection, filter,
                   {.deadline = deadline, .origin = RequestOptions::Origin::kInternalRead},
                   [version, done = std::move(done)](const StatusOr<CountResult>& built) mutable {
                     if (built.ok()) return done(version);
                     done(PartialWriteError(built.status(),
                                            "the index was created but is not fully built yet", 0));
                   });
  };
  gateway->ChangeCluster(std::move(change), deadline, std::move(wait_until_built));
}

void CreateShardKey(Gateway* gateway, std::string collection, uint32_t replication_factor,
                    Deadline deadline, Callback<bool> done) {
  gateway->FindCollection(
      collection, {.deadline = deadline},
      [=, done = std::move(done)](const StatusOr<cluster::CollectionInfo>& info) mutable {
        if (!info.ok()) return done(info.status());
        if (!info->config.is_multitenant) return done(NotMultitenantError(collection));
        if (replication_factor <= info->config.replication_factor) return done(true);
        done(MakeError(
            Reason::kUnsupported,
            "all tenants have the replication factor of their collection; raise that instead"));
      });
}

void ListShardKeys(Gateway* gateway, std::string collection, Deadline deadline,
                   Callback<Tenants> done) {
  static constexpr uint32_t kCountMax = 100'000;
  auto list = [=, done = std::move(done)](const StatusOr<cluster::CollectionInfo>& info) mutable {
    if (!info.ok()) return done(info.status());
    if (!info->config.is_multitenant) return done(Tenants());
    gateway->Aggregate(
        collection, {TenantAggregation{.limit = kCountMax + 1}}, {.deadline = deadline},
        [done = std::move(done)](const StatusOr<MergedAggregationResult>& result) mutable {
          if (!result.ok()) return done(result.status());
          Tenants names;
          for (const TenantUsage& usage : result->aggregation.tenants)
            names.push_back(usage.tenant);
          if (names.size() <= kCountMax) return done(std::move(names));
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
