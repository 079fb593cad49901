#pragma once

#include <string>
#include <utility>
#include <vector>

#include "gateway/read_requests.h"

namespace vectron::gateway {

// Runs an aggregation on every shard and sums the counts (see FanOut).
class TallyKind : public RequestBase {
 public:
  using Cargo = Everything;
  using Response = rpc::TallyResponse;
  static constexpr bool kIsWrite = false;

  TallyKind(std::string collection, TallyQuery query, RequestOptions options,
            Reply<TallyReport> reply);

  Status Validate(const rpc::CollectionInfo& info, const Limits& limits) const;
  void Begin(Core& core, const CollectionView& collection);
  Everything TakeWhole() const { return {}; }
  std::vector<std::pair<const rpc::ShardInfo*, Everything>> Split(
      Everything, const ShardPointers& shards) const {
    return ToEveryShard(shards);
  }
  void Send(rpc::WorkerApi& worker, const Part<TallyKind>& part, Deadline deadline,
            Callback<rpc::TallyResponse> done) const;
  size_t BytesPerShard() const { return query_.filter.size(); }
  void Finish(Core& core, const std::vector<Part<TallyKind>*>& parts);
  void Fail(Core&, Status status) { reply_(std::move(status)); }

 private:
  TallyQuery query_;
  TallyQuery sent_query_;  // With the current attempt's index options.
  Reply<TallyReport> reply_;
  uint32_t limit_ = 0;  // The number of facet values to keep. 0 means all.
};

}  // namespace vectron::gateway
