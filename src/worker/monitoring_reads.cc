#include "worker/monitoring_reads.h"

#include <string>
#include <variant>

#include "model/payload/filter_ref.h"

namespace vectron::worker {
namespace {

using shard::ReadPurpose;

// Returns the path of which `filter` is the NonEmptyFieldFilter, if there is one.
std::optional<std::string> CountedField(const FilterRef& filter) {
  if (filter.size_stats().condition_count != 1 || filter.message().must_not().empty())
    return std::nullopt;
  const std::string& path = filter.message().must_not(0).field().path();
  return filter == NonEmptyFieldFilter(path) ? std::optional(path) : std::nullopt;
}

// Whether the read is one of several that share a view, as those of a query are.
bool SharesView(const cluster::ReadOptions& read) {
  return read.view_lease != ViewLease::kNone || read.view_index.has_value();
}

}  // namespace

ReadPurpose PurposeOf(const cluster::CountRequest& request) {
  if (SharesView(request.read) || request.expired_by.has_value()) return ReadPurpose::kUse;
  const bool is_monitoring = request.filter.empty() || CountedField(request.filter).has_value();
  return is_monitoring ? ReadPurpose::kMonitoring : ReadPurpose::kUse;
}

ReadPurpose PurposeOf(const cluster::AggregationRequest& request) {
  const bool is_list = std::holds_alternative<TenantAggregation>(request.query.spec) ||
                       std::holds_alternative<IdSetAggregation>(request.query.spec);
  return is_list && !SharesView(request.read) ? ReadPurpose::kMonitoring : ReadPurpose::kUse;
}

std::optional<StatusOr<cluster::CountResponse>> CountFromSummary(
    const cluster::CountRequest& request, const shard::Shard& shard) {
  if (PurposeOf(request) != ReadPurpose::kMonitoring || !request.read.tenant.empty())
    return std::nullopt;
  if (Status status = shard.CorruptionStatus(); !status.ok()) return status;
  ShardStats stats = shard.Stats();
  if (const std::optional<std::string> field = CountedField(request.filter)) {
    const std::optional<uint64_t> count = shard.SummarizedFieldCount(*field);
    if (!count.has_value()) return std::nullopt;
    stats.point_count = *count;
  }
  return cluster::CountResponse{.seen_index = stats.applied, .stats = stats};
}

}  // namespace vectron::worker
