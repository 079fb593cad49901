#pragma once

#include <optional>

#include "base/error.h"
#include "cluster/worker_api.h"
#include "shard/residency.h"
#include "shard/shard.h"

// Monitoring must not load a shard or keep it in memory. Besides heartbeats and metrics, which use
// only a shard's statistics, it consists of these reads:
// - The count of all points, and of the points that have a value in one payload field. Collection
//   info asks for both.
// - The lists of tenants and of id sets.
//
// A read is recognized by what it asks for, not by who sends it, so the rule also holds for the
// requests of an older gateway.

namespace vectron::worker {

shard::ReadPurpose PurposeOf(const cluster::CountRequest& request);
shard::ReadPurpose PurposeOf(const cluster::AggregationRequest& request);
// The change feed needs no index.
inline shard::ReadPurpose PurposeOf(const cluster::ChangesRequest&) {
  return shard::ReadPurpose::kMonitoring;
}
template <typename OtherRequest>
shard::ReadPurpose PurposeOf(const OtherRequest&) {
  return shard::ReadPurpose::kUse;
}

// Responds to a count from the shard's statistics or summary, or returns nullopt if they do not
// have it. The error of a damaged shard is a response too.
std::optional<StatusOr<cluster::CountResponse>> CountFromSummary(
    const cluster::CountRequest& request, const shard::Shard& shard);

}  // namespace vectron::worker
