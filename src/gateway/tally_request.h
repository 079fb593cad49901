#pragma once

#include <string>
#include <utility>
#include <vector>

#include "gateway/read_requests.h"

namespace vectron::gateway {

// Every shard's counts, added up (see FanOut).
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
  TallyQuery sent_query_;  // with the index options of the current attempt
  Reply<TallyReport> reply_;
  uint32_t limit_ = 0;  // of a FieldTally; 0: none
};

}  // namespace vectron::gateway
