#include "gateway/aggregation_request.h"

#include <algorithm>
#include <map>

#include "gateway/merge.h"
#include "gateway/retry.h"
#include "model/cluster_version.h"
#include "model/payload/filter_index_options.h"
#include "model/validation.h"

namespace vectron::gateway {
namespace {

// Returns the first `limit` tenants of all parts. A tenant that spans shards is listed by each.
std::vector<TenantUsage> MergeTenants(const std::vector<Part<AggregationOperation>*>& parts,
                                      uint32_t limit) {
  std::map<std::string_view, TenantUsage> sums;
  for (const Part<AggregationOperation>* part : parts) {
    for (const TenantUsage& usage : part->outcome->aggregation.tenants) {
      TenantUsage& sum = sums[usage.tenant];
      sum = {usage.tenant, sum.point_count + usage.point_count, sum.size_bytes + usage.size_bytes,
             std::max(sum.key, usage.key)};
      if (sums.size() > limit) sums.erase(std::prev(sums.end()));
    }
  }
  std::vector<TenantUsage> merged;
  for (auto& [name, sum] : sums) merged.push_back(std::move(sum));
  return merged;
}

Status MergeStatistics(const std::vector<Part<AggregationOperation>*>& parts, size_t bytes_max,
                       AggregationResult* merged) {
  std::map<AggregationValue, StatisticsGroup> groups;
  size_t bytes = 0;
  for (const Part<AggregationOperation>* part : parts) {
    const AggregationResult& result = part->outcome->aggregation;
    merged->point_count += result.point_count;
    VECTRON_RETURN_IF_ERROR(merged->statistics.Merge(result.statistics));
    for (const StatisticsGroup& group : result.groups) {
      const auto [entry, is_new] = groups.try_emplace(group.value, StatisticsGroup{group.value});
      StatisticsGroup& sum = entry->second;
      bytes -= is_new ? 0 : sum.MemoryBytes();
      sum.point_count += group.point_count;
      VECTRON_RETURN_IF_ERROR(sum.statistics.Merge(group.statistics));
      bytes += sum.MemoryBytes();
      if (bytes > bytes_max) return TooManyGroupsError(bytes_max);
    }
  }
  for (auto& [value, group] : groups) merged->groups.push_back(std::move(group));
  return OkStatus();
}

}  // namespace

AggregationOperation::AggregationOperation(std::string collection, AggregationQuery query,
                                           RequestOptions options,
                                           Callback<MergedAggregationResult> reply)
    : BroadcastRead{{std::move(collection), std::move(options)}},
      query_(std::move(query)),
      reply_(std::move(reply)) {}

Status AggregationOperation::Validate(const cluster::CollectionInfo& info, const Limits&) const {
  const auto* const set = std::get_if<IdSetAggregation>(&query_.spec);
  if (info.config.is_multitenant && set != nullptr && !set->name.empty() &&
      options.tenants.size() != 1) {
    return TenantRequiredError(collection);
  }
  return ValidateAggregation(info.config, query_);
}

Status AggregationOperation::RequireFeatures(ClusterVersion version) const {
  if (std::holds_alternative<StatisticsAggregation>(query_.spec))
    return RequireFeature(kStatistics, version);
  const bool counts_terms = std::holds_alternative<TermAggregation>(query_.spec);
  return counts_terms ? RequireFeature(kTextSearch, version) : OkStatus();
}

void AggregationOperation::Begin(Core& core, const CollectionView& collection) {
  sent_query_ = query_;
  AddIndexOptions(collection->payload_schema, &sent_query_.filter);
  auto* spec = std::get_if<FieldAggregation>(&sent_query_.spec);
  if (spec == nullptr) return;
  spec->merges_uuids = HasUuidIndex(collection->payload_schema, spec->path);
  const bool has_pages = IsEnabled(kPagedFacets, collection.map->cluster_version);
  spec->counts_fractions = has_pages;
  if (HasOnePart(collection) && !spec->from.has_value()) return;
  // Ask each shard for the counts of all values, and apply the limit after merging. A value can be
  // among the most frequent overall without being among the most frequent in any shard.
  spec->limit = 0;
  if (!has_pages) return;
  // The shards, the responses and the merge each hold the values once or twice.
  const size_t bytes_max =
      std::min(core.limits().response_bytes_max, options.budget->memory_bytes_left() / 8);
  const size_t part_count = Split({}, ShardsOfTenants(*collection.info, options.tenants)).size();
  spec->page_bytes_max = bytes_max / part_count + 1;
}

void AggregationOperation::Send(cluster::WorkerApi& worker, const Part<AggregationOperation>& part,
                                Deadline deadline,
                                Callback<cluster::AggregationResponse> done) const {
  worker.Aggregate(
      {part.Route(), ShardReadOptions(part, options, deadline, part.input), sent_query_},
      std::move(done));
}

void AggregationOperation::Finish(Core& core, const std::vector<Part<AggregationOperation>*>& all) {
  std::vector<Part<AggregationOperation>*> parts = all;
  if (options.allow_partial) {
    // `allow_partial` is set when this aggregation is one step of a search that allows partial
    // results. Skip the failed shards; the search reports them as missing.
    std::erase_if(parts, [](const auto* part) { return IsShardFailure(part->outcome.status()); });
    if (parts.empty()) parts = all;
  }
  if (const auto* failed = FirstFailure(parts)) return reply_(failed->outcome.status());
  MergedAggregationResult result;
  result.token = SessionTokenOf(parts);
  const auto* const facet = std::get_if<FieldAggregation>(&query_.spec);
  if (parts.size() == 1) {
    result.aggregation = std::move(parts[0]->outcome->aggregation);
    if (facet != nullptr) KeepMostFrequent(facet->limit, &result.aggregation.counts);
    return reply_(std::move(result));
  }
  if (const auto* spec = std::get_if<TenantAggregation>(&query_.spec)) {
    result.aggregation.tenants = MergeTenants(parts, spec->limit);
    return reply_(std::move(result));
  }
  if (std::holds_alternative<StatisticsAggregation>(query_.spec)) {
    Status merged = MergeStatistics(parts, core.limits().response_bytes_max, &result.aggregation);
    return merged.ok() ? reply_(std::move(result)) : reply_(std::move(merged));
  }
  std::map<AggregationValue, uint64_t> counts;
  std::optional<AggregationValue>& next = result.aggregation.next;
  for (const Part<AggregationOperation>* part : parts) {
    const std::optional<AggregationValue>& own_next = part->outcome->aggregation.next;
    if (own_next.has_value() && (!next.has_value() || *own_next < *next)) next = own_next;
    result.aggregation.point_count += part->outcome->aggregation.point_count;
    result.aggregation.length_sum += part->outcome->aggregation.length_sum;
    for (const auto& [value, count] : part->outcome->aggregation.counts) counts[value] += count;
  }
  // The sums are complete only up to the end of the shortest page.
  result.aggregation.counts.assign(counts.begin(),
                                   next.has_value() ? counts.lower_bound(*next) : counts.end());
  if (facet != nullptr) KeepMostFrequent(facet->limit, &result.aggregation.counts);
  reply_(std::move(result));
}

}  // namespace vectron::gateway
