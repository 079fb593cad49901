#pragma once

#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "gateway/fan_out.h"

namespace vectron::gateway {

// A request to every replica of a shard (see FanOut): the leader puts a mark into the log, and then
// each replica is verified or compacted as of that mark.
class MarkKind : public RequestBase {
 public:
  using Cargo = ShardId;
  using Response = rpc::MarkResult;
  // As a write it goes to the leader. Two marks do no harm.
  static constexpr bool kIsWrite = true;

  // Its type selects what the replicas do.
  using AnyReply = std::variant<Reply<VerifyReport>, Reply<CompactReport>>;

  // The mark has until the options' deadline, the rest until `end`.
  MarkKind(std::string collection, ShardId shard, Deadline end, RequestOptions options,
           AnyReply reply);

  Status Validate(const rpc::CollectionInfo& info, const Limits& limits) const;
  void Begin(Core&, const CollectionView&) {}
  ShardId TakeWhole() const { return shard_; }
  std::vector<std::pair<const rpc::ShardInfo*, ShardId>> Split(ShardId wanted,
                                                               const ShardPointers& shards) const;
  void Send(rpc::WorkerApi& worker, const Part<MarkKind>& part, Deadline deadline,
            Callback<rpc::MarkResult> done) const;
  void Finish(Core& core, const std::vector<Part<MarkKind>*>& parts);
  void Fail(Core&, Status status) {
    std::visit([&](auto& reply) { reply(std::move(status)); }, reply_);
  }

 private:
  const ShardId shard_;
  const Deadline end_;
  AnyReply reply_;
};

}  // namespace vectron::gateway
