#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "gateway/fan_out.h"

namespace vectron::gateway {

// A write that FanOut splits into parts, one per shard. The whole write is validated before any
// part is sent. Each shard applies its part atomically. All parts carry the same session id and
// sequence number, which the shards use to deduplicate retries.
//
// If a shard rejects its part because of some tenants (TenantRejection), the points of the others
// are sent again, in another *round*. Its session derives from that of the round before, so a
// client's retry of the whole write is still applied once. The rate limits of tenants
// start a round too.
class WriteOperation : public OperationBase {
 public:
  using Input = WriteOp;
  using Response = WriteResult;
  static std::string_view StageName() { return "write"; }
  static constexpr bool kIsWrite = true;

  WriteOperation(std::string collection, WriteOp op, RequestOptions options,
                 Callback<MergedWriteResult> reply);

  Status CheckStrictMode(const StrictModeChecker& strict) const;
  Status Validate(const cluster::CollectionInfo& info, const Limits& limits) const;
  // Sets the collection's current totals. Without them, strict mode's size limits are not checked.
  void set_stored(const ShardStats& stats) { stored_ = stats; }
  void Begin(Core& core, const CollectionView& collection);
  WriteOp TakeInput() { return std::move(op_); }
  void RestoreInput(std::vector<WriteOp> pieces);
  std::vector<std::pair<const cluster::ShardInfo*, WriteOp>> Split(
      WriteOp op, const ShardPointers& shards) const;
  void Send(cluster::WorkerApi& worker, const Part<WriteOperation>& part, Deadline deadline,
            Callback<WriteResult> done) const;
  size_t MemoryBytesPerShard() const;
  void Finish(Core& core, const std::vector<Part<WriteOperation>*>& parts);
  void Fail(Core& core, Status status);

 private:
  // Moves the points of the tenants that have not caused `error` from `write` to `rest`.
  void TakeBlamelessPoints(const Status& error, WriteOp* write, std::vector<WriteOp>* rest) const;
  void StartNextRound(Core& core, WriteOp op);
  void Reply(Core& core);

  WriteOp op_;
  std::optional<ShardStats> stored_;
  std::vector<FilterRef> original_filters_;  // FiltersOf the write, as the client sent them.
  Callback<MergedWriteResult> reply_;
  WriteSession session_;
  WriteSessionManager::Ticket ticket_;  // Empty if the client supplied its own session.
  // These cover all rounds so far.
  int round_ = 0;
  MergedWriteResult result_;
  Status worst_;  // An unknown outcome takes precedence over a definite failure.
};

}  // namespace vectron::gateway
