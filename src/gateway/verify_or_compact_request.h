#pragma once

#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "gateway/fan_out.h"

namespace vectron::gateway {

// Verifies or compacts every replica of a shard. The leader first appends a marker entry to the
// Raft log. Each replica then verifies or compacts its data as of that log index.
// FanOut (fan_out.h) runs the operation and documents the methods below.
class VerifyOrCompactOperation : public OperationBase {
 public:
  using Input = ShardId;
  using Response = cluster::AppendMarkerResult;
  static std::string_view StageName() { return "mark"; }
  // Treated as a write so that it is routed to the leader. A duplicate marker is harmless.
  static constexpr bool kIsWrite = true;

  // The type of the reply selects verification or compaction.
  using AnyReply = std::variant<Callback<VerifyReport>, Callback<CompactReport>>;

  // `options.deadline` applies to appending the marker, and `replica_deadline` applies to the
  // replicas' work.
  VerifyOrCompactOperation(std::string collection, ShardId shard, Deadline replica_deadline,
                           RequestOptions options, AnyReply reply);

  Status CheckStrictMode(const StrictModeChecker&) const { return OkStatus(); }
  Status Validate(const cluster::CollectionInfo& info, const Limits& limits) const;
  void Begin(Core&, const CollectionView& collection) { collection_ = collection; }
  ShardId TakeInput() const { return shard_; }
  std::vector<std::pair<const cluster::ShardInfo*, ShardId>> Split(
      ShardId shard_id, const ShardPointers& shards) const;
  void Send(cluster::WorkerApi& worker, const Part<VerifyOrCompactOperation>& part,
            Deadline deadline, Callback<cluster::AppendMarkerResult> done) const;
  void Finish(Core& core, const std::vector<Part<VerifyOrCompactOperation>*>& parts);
  void Fail(Core&, Status status) {
    std::visit([&](auto& reply) { reply(std::move(status)); }, reply_);
  }

 private:
  const ShardId shard_;
  const Deadline replica_deadline_;
  AnyReply reply_;
  CollectionView collection_;
};

}  // namespace vectron::gateway
