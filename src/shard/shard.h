#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "base/scheduler.h"
#include "consensus/state_machine.h"
#include "model/data_ops.h"
#include "model/view_lease.h"
#include "model/write_op.h"
#include "shard/applied_state.h"
#include "shard/index/batch_wait_policy.h"
#include "shard/index/declared_indexes.h"
#include "shard/rate_meter.h"
#include "shard/recovery/state_directory.h"
#include "shard/residency.h"
#include "shard/shard_options.h"
#include "shard/state/scrub.h"
#include "storage/database.h"

namespace vectron::shard {

class Applier;
class ShardLoader;
class ShardReader;
struct ReadView;
class ShardState;

// The vectors that are not in a graph yet, which a search scans. Each figure is that of the vector
// field with the highest.
struct IndexingBacklog {
  uint64_t vector_count = 0;
  // The estimated time of the scan, divided by ShardOptions::unindexed_scan_max. The worker delays
  // writes as this approaches 1, and rejects them once it reaches 1.
  double scan_fraction = 0;
};

// One shard of a collection, as a replicated state machine. Its points are in a RocksDB database,
// the *store*, whose write-ahead log is disabled because the Raft log serves as one. The store
// holds everything. Each index follows it (index/index.h), and can be built again from it.
//
// This class only connects the parts, which are in the directories beside it, and gives their
// background work to the Scheduler. ShardState holds what the parts share. Backups, verification,
// compaction, expiry and resharding are functions of a Shard, in maintenance/.
//
// An idle shard can be unloaded. Every method still works: those that describe the shard use its
// summary, and the others load what they need (shard_loader.h).
//
// If the store is found to be corrupt, the shard stops serving. All later calls fail with
// CORRUPTION, even after a restart, until all files are intact again.
//
// Thread safety: Apply and RestoreSnapshot must be called by one thread at a time
// (consensus/state_machine.h). All other methods may be called from any thread.
class Shard : public consensus::StateMachine {
 public:
  // Opens the shard and loads its dense indexes, unless `options.opens_on_demand` puts that off. If
  // it does not exist, creates it, unless `options.must_exist` is set. Errors:
  // - CORRUPTION: names the corrupt or missing file.
  // - INCOMPATIBLE_FORMAT: the shard was written by a newer version.
  // - UNAVAILABLE: the shard is already open.
  static StatusOr<std::shared_ptr<Shard>> Open(const ShardOptions& options,
                                               const ShardEnvironment& environment);
  // Waits for background work but does not flush. See Close.
  ~Shard() override;
  // Expires when the destructor has finished, after which nothing writes to the shard's directory.
  // A weak pointer to the shard itself expires earlier, while background work may still run.
  std::weak_ptr<const void> lifetime() const { return lifetime_; }
  // Makes all applied entries durable, and saves the indexes where that spares the next Open
  // noticeable work. Call after the last Apply.
  Status Close();

  // --- consensus::StateMachine ---

  // A read that has returned saw no entry after this one.
  LogIndex AppliedIndex() const override;
  LogIndex DurableIndex() const override;
  // Results are encoded with EncodeWriteResult (apply/command.h). On DISK_FULL, the entries after
  // AppliedIndex() had no effect. The caller may retry with the same entries once there is free
  // space, and then also receives the results of the entries that were already applied.
  StatusOr<std::vector<consensus::ApplyResult>> Apply(
      std::span<const consensus::CommittedEntry> entries) override;
  void RequestFlush() override { flusher_.Wake(); }
  // Verifies the snapshot as its receiver will. A failure is recorded in CorruptionStatus().
  StatusOr<LogIndex> SaveSnapshot(const std::string& dir) override;
  // If the old and new indexes do not both fit in memory, frees the old ones first. Returns
  // MEMORY_FULL if the new ones still do not fit, not even as the smallest kind of index.
  Status RestoreSnapshot(const std::string& dir) override;
  struct ImportHooks {
    // Called regularly while indexes are loaded or built. An error stops the import.
    std::function<Status()> on_progress = [] { return OkStatus(); };
    // Called once that is done, and must stop the calls to Apply. Until then, an error or a crash
    // leaves the shard as it was.
    std::function<Status()> before_switch = [] { return OkStatus(); };
  };
  // Like RestoreSnapshot, for a snapshot from a backup, whose files have been verified already.
  Status Import(const std::string& dir, const ImportHooks& hooks);

  // --- Reads ---

  // Calls `read` with a reader of the current view. If it needs an index that is behind or damaged,
  // waits for the index and calls it again, so it must not keep anything from a failed call.
  // Returns UNAVAILABLE without a descriptor, and instead of waiting for a large shard to be
  // loaded.
  //
  // See model/view_lease.h for `view_index` and `lease`. Returns ViewLostError if the named view is
  // gone, or if it lacks an index that the current view has by now.
  Status Read(absl::FunctionRef<Status(ShardReader&)> read, std::optional<LogIndex> view_index = {},
              ViewLease lease = ViewLease::kNone, ReadPurpose purpose = ReadPurpose::kUse) const;
  // Returns how many points have a value at the payload path `field`, if the shard is not loaded
  // and its summary has that count. Opens nothing.
  std::optional<uint64_t> SummarizedFieldCount(const std::string& field) const;
  // For ShardStats::searches_per_second.
  void CountSearches(size_t count) const { searches_.Add(count); }

  // --- State ---

  AppliedState applied() const;
  ShardStats Stats() const;
  storage::DatabaseStats StoreStats() const;
  // See cluster::ReplicaReport::hash_quantiles. They are updated in the background.
  std::vector<uint64_t> HashQuantiles() const;

  // Call before accepting a write. Fails if the store rejects writes, for example with DISK_FULL.
  // If the write has vectors, and the indexes are not loaded and would fill the memory, starts
  // loading them and returns UNAVAILABLE. Otherwise the shard could outgrow the node unnoticed.
  // Such a write also gets UNAVAILABLE if it has to wait for a smaller index (CheckIndexesMayGrow).
  Status CheckWritable(const WriteOp& op);

  // Returns CORRUPTION, with the file and offset, once corruption has been detected. Returns
  // UNAVAILABLE after a disk fault, which reopening the shard may resolve. Otherwise OK.
  Status CorruptionStatus() const;
  // Records a corruption that only a comparison with other replicas can find.
  void MarkCorrupt(const Status& corruption);

  // --- Indexes ---

  // Builds the indexes that are missing in the background, and drops those no longer declared.
  void Declare(const DeclaredIndexes& declared);
  IndexingBacklog backlog() const;
  // Calls Index::Optimize for each current index, as the shard's own job of low priority does.
  // Returns false if there was no work.
  bool DoIndexWork(size_t count_max);

  // --- Memory ---

  ShardUsage usage() const;
  // Returns MEMORY_FULL if the shard cannot be searched because its indexes do not fit.
  Status CheckIndexesFit() const;
  // Saves the shard and frees all but its summary. Returns false if it is unloaded already, is in
  // use, has failed, or has indexing to do. Calls must not overlap.
  StatusOr<bool> Unload();
  // All sizes are 0 unless the indexes are loaded.
  IndexSizes index_sizes() const;
  // If the indexes are loaded, replaces them in the background, except where a setting pins the
  // kind.
  Status SetIndexSize(IndexSize size);

  // --- Maintenance ---

  // Starts the background work that is due. If a full disk has stopped the store's writes, tries to
  // resume them. If that does not work although the disk has space again, CorruptionStatus() asks
  // for the shard to be reopened. Call about once a second, from one thread.
  void Tick();
  // See ShardScrub::Step.
  StatusOr<ScrubProgress> Scrub(uint64_t bytes_max);

  // For the rest of src/shard. The shard stays loaded while they hold the state.
  std::shared_ptr<ShardState> loaded_state() const;  // Null if it is unloaded.
  StatusOr<std::shared_ptr<ShardState>> Load(Residency residency) const;
  Applier& applier() const { return *applier_; }

 private:
  Shard(ShardOptions options, ShardEnvironment environment, StateDirectory directory);

  // Wakes the indexer if the indexes have to be loaded, built or replaced.
  void StartIndexing() const;
  // Has the indexes loaded and built in the background, even if the request that needs them gives
  // up.
  void AwaitIndexes() const;
  // Calls AwaitIndexes, and returns the error that makes the request try again.
  Status DeferUntilLoaded() const;
  // Wakes the optimizer, and has it look for more work a few times if it finds none.
  void StartOptimizing() const;

  // Under critical memory pressure, frees deleted vectors before more entries are applied.
  void ReclaimMemory();
  Status InstallSnapshot(const std::string& dir, bool is_verified, const ImportHooks& hooks);
  // Frees the dense indexes without changing any files.
  void UnloadDenseIndexes(ShardState& state) const;
  // Returns whether the store accepts writes.
  bool CheckOnStore(ShardState& state, TimePoint now);
  // The steps of the jobs. See Scheduler::Job::Step.
  Duration IndexerStep() const;
  Duration OptimizerStep();
  Duration Flush() const;
  Duration Save();
  bool AreHashQuantilesDue(const ReadView& view) const;
  void UpdateHashQuantiles(ShardState& state);
  void StopBackgroundWork();

  const std::shared_ptr<const void> lifetime_ = std::make_shared<char>();  // Destroyed last.
  const ShardOptions options_;
  const ShardEnvironment environment_;
  const std::unique_ptr<ShardLoader> loader_;
  std::atomic<bool> is_scrubbing_{false};  // A pass has begun.
  std::atomic<bool> is_save_due_{false};
  mutable RateMeter searches_;
  RateMeter writes_;
  BatchWaitPolicy batch_wait_policy_;

  // For the caller of Apply and RestoreSnapshot.
  const std::unique_ptr<Applier> applier_;
  StateDirectory directory_;

  // For the caller of Tick.
  TimePoint store_checked_at_ = environment_.runtime->Now();  // It had no error, or a good reason.
  TimePoint next_save_at_ = {};
  LogIndex merged_as_of_;

  mutable Mutex mutex_;
  std::vector<uint64_t> hash_quantiles_ ABSL_GUARDED_BY(mutex_);
  uint64_t point_count_of_quantiles_ ABSL_GUARDED_BY(mutex_) = 0;

  mutable std::atomic<Duration> optimizer_pause_{};  // Its next pause, if it finds no work.
  // Loads the indexes, lets them catch up, and maintains them.
  mutable Scheduler::Job indexer_;
  mutable Scheduler::Job optimizer_;  // Calls DoIndexWork.
  Scheduler::Job saver_;              // Saves the indexes, and updates the hash quantiles.
  // Flushes the store. It is a job of its own, because a resharding and the truncation of the Raft
  // log must not wait for a checkpoint.
  Scheduler::Job flusher_;
};

// Like Shard::Read, for a `call` that returns a StatusOr.
template <typename Call>
auto ReadOnce(const Shard& shard, const Call& call) {
  decltype(call(std::declval<ShardReader&>())) result;
  const Status status = shard.Read([&](ShardReader& reader) {
    result = call(reader);
    return result.status();
  });
  if (!status.ok()) result = status;
  return result;
}

}  // namespace vectron::shard
