#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "consensus/session_table.h"
#include "consensus/state_machine.h"
#include "shard/apply/command.h"
#include "shard/rate_meter.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {

class WriteOutcome;
class WriteStage;

// Compares the version of the hash range that a request was routed with to the shard's. Returns
// STALE_EPOCH if it is older, and UNAVAILABLE if it is newer. `descriptor` may be null.
Status CheckRangeVersion(ShardId shard, const ShardDescriptorPtr& descriptor, uint64_t version);

// Is called with the state's `apply_mutex` held, right after a certain entry has been applied.
using MarkerHook = std::function<void(ShardState&)>;

// Applies a shard's log entries, as many at a time as fit in one WriteStage. It needs only the
// store: an index that is behind gets the points later. Calls of Apply must not overlap.
class Applier {
 public:
  // `writes` counts the clients' writes, and must outlive this object.
  Applier(const ShardOptions& options, RateMeter* writes)
      : shard_id_(options.shard), yield_bytes_(options.scan_bytes_before_yield), writes_(*writes) {}

  // See Shard::Apply.
  StatusOr<std::vector<consensus::ApplyResult>> Apply(
      ShardState& state, std::span<const consensus::CommittedEntry> entries);
  // Calls `hook`, if it still exists by then, at the next entry that has this Command::seed_id.
  void AddMarkerHook(uint64_t seed_id, std::weak_ptr<MarkerHook> hook);

 private:
  using Entries = std::span<const consensus::CommittedEntry>;
  using Results = std::vector<consensus::ApplyResult>;

  // One write batch in the making.
  struct Batch;

  // Applies a prefix of `entries` and returns its results. If the first entry requires a different
  // descriptor, only installs that descriptor, and returns no results.
  StatusOr<Results> ApplyBatch(ShardState& state, Entries entries)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(state.apply_mutex);
  void CallMarkerHook(uint64_t seed_id, ShardState& state);
  Status StageEntries(Entries entries, Batch* batch);
  Status StageCommand(const consensus::CommittedEntry& entry, Command command,
                      const std::string& earlier_outcome, Batch* batch,
                      consensus::ApplyResult* result);
  // Stages what remains of a client's write, given the `outcome` of its earlier attempts, and
  // records the new outcome in the session table.
  Status StageWrite(const consensus::CommittedEntry& entry, Command command, WriteOutcome outcome,
                    Batch* batch, consensus::ApplyResult* result);

  const ShardId shard_id_;
  const uint64_t yield_bytes_;
  RateMeter& writes_;
  // Results of the entries that the last call completed before it failed.
  std::map<LogIndex, consensus::ApplyResult> unreported_results_;
  uint64_t scan_bytes_ = 0;  // Of the current call. See scan_bytes.h.
  Status failure_;           // Set if the session table is lost. Reopening the shard repairs it.
  Mutex mutex_;
  std::map<uint64_t, std::weak_ptr<MarkerHook>> hooks_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::shard
