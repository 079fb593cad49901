#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "consensus/state_machine.h"
#include "model/data_ops.h"
#include "model/view_lease.h"
#include "model/write_op.h"
#include "shard/applied_state.h"
#include "shard/background_runner.h"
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
// This class only connects the parts, which are in the directories beside it: store/, apply/,
// index/, read/ and recovery/. ShardState holds what they share. Backups, verification, compaction,
// expiry and resharding are functions of a Shard in those directories.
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
  void RequestFlush() override { flushes_.Start(); }
  // Verifies the snapshot as its receiver will. A failure is recorded in CorruptionStatus().
  StatusOr<LogIndex> SaveSnapshot(const std::string& dir) override;
  // If the old and new indexes do not both fit in memory, frees the old ones first. Returns
  // MEMORY_FULL if the new ones still do not fit, and cannot be IVF indexes instead.
  Status RestoreSnapshot(const std::string& dir) override;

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
  // Inserts up to `count_max` unindexed vectors into the HNSW graphs and repairs the edges around
  // deleted vectors. Returns false if there was no work. May run on several threads concurrently.
  bool DoIndexWork(size_t count_max);
  // Returns true if DoIndexWork should be put off briefly (see BatchWaitPolicy).
  bool IsWaitingForBatch();

  // --- Memory ---

  ShardUsage usage() const;
  // Saves the shard and frees all but its summary. Returns false if it is unloaded already, is in
  // use, has failed, or has indexing to do. Calls must not overlap.
  StatusOr<bool> Unload();
  // Only the graphs of a loaded shard count.
  IndexChoices index_choices() const;
  // Replaces the indexes of a loaded shard in the background, except where a setting pins the kind.
  void ChooseIndexKind(model::IndexSettings::Kind kind);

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

 private:
  Shard(ShardOptions options, ShardEnvironment environment, StateDirectory directory);

  // Starts loading the indexes if they have changes to catch up with, or else the indexer.
  void StartIndexing() const;
  // Under critical memory pressure, frees deleted vectors before more entries are applied.
  void ReclaimMemory();
  // Frees the dense indexes without changing any files.
  void UnloadDenseIndexes(ShardState& state) const;
  // Returns whether the store accepts writes.
  bool CheckOnStore(ShardState& state, TimePoint now);
  void Flush() const;
  void SaveDueIndexes() const;
  void UpdateHashQuantiles();
  void StopBackgroundWork();

  const ShardOptions options_;
  const ShardEnvironment environment_;
  const std::unique_ptr<ShardLoader> loader_;
  std::atomic<bool> is_scrubbing_{false};  // A pass has begun.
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

  BackgroundRunner flushes_;
  BackgroundRunner saves_;
  BackgroundRunner quantiles_;
  mutable BackgroundRunner indexer_;
  mutable BackgroundRunner loads_;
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
