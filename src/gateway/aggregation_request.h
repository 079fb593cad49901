#pragma once

#include <string>
#include <utility>
#include <vector>

#include "gateway/read_requests.h"

namespace vectron::gateway {

// Runs an aggregation on every shard and sums the counts (see FanOut). For a facet over several
// shards, it returns the most frequent values of one page (see CountFacet).
class AggregationOperation : public BroadcastRead {
 public:
  using Response = cluster::AggregationResponse;
  static std::string_view StageName() { return "aggregate"; }

  AggregationOperation(std::string collection, AggregationQuery query, RequestOptions options,
                       Callback<MergedAggregationResult> reply);

  Status CheckStrictMode(const StrictModeChecker& strict) const {
    return strict.CheckAggregation(query_);
  }
  Status Validate(const cluster::CollectionInfo& info, const Limits& limits) const;
  Status RequireFeatures(ClusterVersion version) const;
  void Begin(Core& core, const CollectionView& collection);
  void Send(cluster::WorkerApi& worker, const Part<AggregationOperation>& part, Deadline deadline,
            Callback<cluster::AggregationResponse> done) const;
  size_t MemoryBytesPerShard() const { return query_.filter.ByteSize(); }
  void Finish(Core& core, const std::vector<Part<AggregationOperation>*>& parts);
  void Fail(Core&, Status status) { reply_(std::move(status)); }

 private:
  AggregationQuery query_;
  AggregationQuery sent_query_;  // `query_` as sent to the shards in the current attempt.
  Callback<MergedAggregationResult> reply_;
};

}  // namespace vectron::gateway
