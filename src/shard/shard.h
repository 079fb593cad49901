#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/memory_limit.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread_pool.h"
#include "consensus/session_table.h"
#include "consensus/state_machine.h"
#include "model/collection.h"
#include "model/data_ops.h"
#include "model/fence.h"
#include "model/payload/filter.h"
#include "shard/background_runner.h"
#include "shard/batch_tracker.h"
#include "shard/batch_wait_policy.h"
#include "shard/checkpointer.h"
#include "shard/expiry_scan.h"
#include "shard/garbage_stats.h"
#include "shard/index_rebuilder.h"
#include "shard/payload_indexer.h"
#include "shard/rate_meter.h"
#include "shard/shard_descriptor.h"
#include "shard/shard_options.h"
#include "shard/shard_reader.h"
#include "shard/state_directory.h"
#include "shard/state_hash.h"
#include "shard/state_holder.h"
#include "storage/database.h"
#include "storage/shared_resources.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {

struct Command;
struct ShardState;
class WriteStage;
class WriteOutcome;

// One shard of a collection, as a replicated state machine. Points are kept in a RocksDB database
// ("the store"), whose write-ahead log is disabled because the Raft log serves as one. Each vector
// field has a vector index (an HNSW graph for a dense field). "The index" below refers to these
// indexes together, but names such as AppliedIndex refer to positions in the Raft log.
//
// After a crash, the store and the index may have applied the log up to different entries.
// AppliedIndex() is the earlier of the two. The log is replayed from there, and the store and the
// index each skip the entries that they already have. Until replay reaches ServeableIndex(), the
// index may lack vectors and reads fail with UNAVAILABLE.
//
// If a read, Apply or Scrub detects corruption in the store, the shard stops serving. All later
// calls fail with CORRUPTION, even after a restart, until all files are intact again.
//
// Shard itself applies log entries and saves and restores snapshots. It owns these parts:
// - StateHolder: the current ShardState (store and indexes), and the synchronization of its users.
// - ShardReader: search, get, scroll, count and aggregation.
// - PayloadIndexer: builds the payload indexes and prepares filters.
// - IndexRebuilder: rebuilds vector indexes whose settings have changed.
// - Checkpointer: flushes the store and checkpoints the vector index.
// - BackgroundRunner: runs one background task at a time.
//
// Thread safety: Apply and RestoreSnapshot must be called by one thread at a time
// (consensus/state_machine.h). All other methods may be called from any thread. See StateHolder for
// the lock order, and ShardReader for which reads may block.
class Shard : public consensus::StateMachine {
 public:
  // Opens the shard. If it does not exist, creates it, unless `options.must_exist` is set. If the
  // index is missing or corrupt, logs a warning and rebuilds the index from the store. Errors:
  // - CORRUPTION: names the corrupt or missing file.
  // - INCOMPATIBLE_FORMAT: the shard was written by a newer version.
  // - UNAVAILABLE: the shard is already open.
  static StatusOr<std::shared_ptr<Shard>> Open(const ShardOptions& options,
                                               const ShardEnvironment& environment);
  // Waits for background work but does not flush. See Close.
  ~Shard() override;

  // --- consensus::StateMachine ---
  LogIndex AppliedIndex() const override;
  LogIndex DurableIndex() const override;
  // Results are encoded with EncodeWriteResult (shard/command.h). On DISK_FULL, the entries after
  // AppliedIndex() had no effect. The caller may retry with the same entries once there is free
  // space, and then also receives the results of the entries that were already applied.
  StatusOr<std::vector<consensus::ApplyResult>> Apply(
      std::span<const consensus::CommittedEntry> entries) override;
  void RequestFlush() override;
  // Verifies the snapshot as its receiver will. A failure is recorded in CorruptionStatus().
  StatusOr<LogIndex> SaveSnapshot(const std::string& dir) override;
  // If the old and new indexes do not both fit in memory, frees the old one first and rejects reads
  // until the restore completes. Returns MEMORY_FULL if the new one still does not fit; the shard
  // must then be reopened.
  Status RestoreSnapshot(const std::string& dir) override;

  // --- Backups ---

  // Saves a snapshot without verifying it. Returns its StateHash, with its log index and point
  // count.
  StatusOr<StateHash> ExportSnapshot(const std::string& dir);
  // Verifies the checksums of all of the store's files. Calls `check_cancelled` every few megabytes
  // and stops if it returns an error. CORRUPTION is recorded in CorruptionStatus().
  Status VerifyFiles(const std::function<Status()>& check_cancelled) const;

  // --- Reads ---
  //
  // Reads return UNAVAILABLE until ServeableIndex() is applied. They may also fail with
  // DEADLINE_EXCEEDED, CANCELLED, or RESPONSE_TOO_LARGE as soon as the records read exceed
  // `limits`.

  // Returns hits best first, with ties broken by id. Reads the store, and sets each hit's
  // `version`, only if `select` requests payloads or vectors. Returns INVALID_ARGUMENT for an
  // invalid query. If `explanation` is not null, it receives the plan and timings.
  StatusOr<std::vector<ScoredRecord>> Search(const SearchQuery& query, const Select& select,
                                             const ReadLimits& limits = {},
                                             SearchExplanation* explanation = nullptr,
                                             const PinnedState* pinned = nullptr) const;
  // Calls `search`, which passes its argument to each of its calls to Search, so that these
  // searches together see all or nothing of each AtomicBatch of `tenant`. The first call gets null.
  // If a batch overlaps it, there is a second call with a pinned state: its searches score their
  // hits, and the points of the overlapping batches, in one snapshot of the store. Writes never
  // wait.
  Status SearchAtomically(std::string_view tenant,
                          absl::FunctionRef<Status(const PinnedState*)> search) const;
  // Returns whether a search of the tenant can start without waiting for Apply.
  bool IsTenantWarm(std::string_view tenant) const;
  // Returns the points that exist, in the order of `ids`.
  StatusOr<std::vector<Record>> Get(std::span<const PointId> ids, const Select& select,
                                    const ReadLimits& limits = {}) const;
  // Returns one page, read from a consistent snapshot. The page ends early at the byte limit.
  StatusOr<ScrollPage> Scroll(const ScrollQuery& query, const Select& select,
                              const ReadLimits& limits = {}) const;
  // Counts the points that match `filter`.
  StatusOr<uint64_t> Count(const FilterRef& filter, std::string_view tenant = {}) const;
  // Returns RESPONSE_TOO_LARGE if the values exceed `limits`.
  StatusOr<AggregationResult> Aggregate(const AggregationQuery& query,
                                        const ReadLimits& limits = {}) const;
  ShardStats Stats() const;
  // See cluster::ReplicaReport::hash_quantiles. They are as of the last update.
  std::vector<uint64_t> HashQuantiles() const;
  // Starts an update in the background if the number of points has changed by much.
  void UpdateHashQuantiles();
  StatusOr<ExpiryScan> ScanForExpired(const model::Expiry& rule, const ExpiryCutoff& cutoff,
                                      const PointId& from) const;

  // Returns the log index of the last entry written to the store, which is ahead of AppliedIndex()
  // while Apply is updating the vector index. Get and Scroll see all entries up to this log index.
  // A Search that selects neither payloads nor vectors sees no entry after it.
  LogIndex StoreAppliedIndex() const;
  // The shard's descriptor (vector configs and hash range) as of the last applied entry. Null for
  // an uninitialized replica: one that has joined its Raft group but has not yet received the
  // descriptor from the log or a snapshot. Such a replica serves no reads.
  ShardDescriptorPtr descriptor() const;
  // Checks the version of the hash range that a request was routed with. Returns STALE_EPOCH if it
  // is older than the shard's, and UNAVAILABLE if it is newer.
  Status CheckRoute(uint64_t range_version) const;
  // Returns SealedError for a sealed source, UNAVAILABLE for a target that is filling, and
  // otherwise OK: the shard serves its hash range (model/resharding.h).
  Status CheckOwnsRange() const;
  // Returns false until the store of a target has flushed the last batch of its feeds.
  bool IsFillDurable() const;
  internal::ReshardingState resharding() const;
  // See ReadFeedBatch in change_feed.h. Reads up to a few megabytes.
  Status ReadFeedBatch(const HashRange& range, internal::FeedBatch* batch) const;

  // The highest fence applied so far. A fence is the minimum cluster map version that a request
  // must be based on (model/fence.h).
  Fence fence() const;
  // Returns true if the log is known to contain the descriptor. While this is false, new
  // entries should include the descriptor, because a new replica that receives no snapshot has no
  // other way to learn it.
  bool IsDescriptorInLog() const;

  // Upper bound on the log index that any completed read has observed.
  LogIndex MaxVisibleIndex() const;
  // Reads are served once the log has been applied up to this log index.
  LogIndex ServeableIndex() const;
  bool Serveable() const { return AppliedIndex() >= ServeableIndex(); }

  // --- admission of writes, before they are proposed ---

  // A search scans the vectors that are not in the graph yet. Returns the estimated time of that
  // scan divided by ShardOptions::unindexed_scan_max, for the vector field where it takes longest.
  // The worker delays writes as this ratio approaches 1 and rejects them once it reaches 1.
  double IndexingBacklog() const;
  // Returns the number of unindexed vectors of the vector field that has the most.
  uint64_t UnindexedVectorCount() const;
  // Returns OK if the store accepts writes, otherwise the reason (such as DISK_FULL).
  Status CheckStoreWritable() const;
  // Returns CORRUPTION, with the file and offset, once corruption has been detected. Returns
  // UNAVAILABLE after a disk fault, which reopening the shard may resolve. Otherwise OK.
  Status CorruptionStatus() const;

  // --- background work, called by the worker's threads ---

  // Inserts up to `count_max` unindexed vectors into the HNSW graphs and repairs the edges around
  // deleted vectors. Returns false if there was no work. May run on several threads concurrently.
  bool DoIndexWork(size_t count_max);
  // Returns true if DoIndexWork should be put off briefly, because a load is filling a batch that
  // will be cheaper to index (see BatchWaitPolicy).
  bool IsWaitingForBatch();
  // Starts a checkpoint if one is due. If a full disk has stopped the store's writes, tries to
  // resume them. If that does not work although the disk has space again, CorruptionStatus() asks
  // for the shard to be reopened. Call about once a second.
  void Tick();
  // Returns the amount of data that a Compaction would reclaim.
  GarbageStats garbage() const;
  // The parts that a Compaction works with. They are valid for the lifetime of the shard.
  struct CompactionDependencies {
    Runtime* runtime = nullptr;
    const StateHolder* states = nullptr;
    Checkpointer* checkpointer = nullptr;
    const MemoryLimit* memory = nullptr;  // Null means unlimited.
  };
  CompactionDependencies compaction_dependencies() {
    return {environment_.runtime, &states_, &checkpointer_, environment_.memory};
  }
  // Builds the payload indexes for the fields in `filter` in the background, and drops the indexes
  // that were needed only for the filter of the previous call. An empty filter needs no indexes.
  // Call about once a second; it is cheap if the indexes are up to date.
  void SyncPayloadIndexes(const FilterRef& filter);
  bool HasPayloadIndexes(const FilterRef& filter) const;
  // Returns the number of points that must still be read to build the indexes for `filter`.
  uint64_t CountUnindexedPayloads(const FilterRef& filter) const;
  // Rebuilds, in the background, the vector indexes whose settings differ from those in `desired`.
  // Call about once a second; it is cheap if the indexes are up to date.
  void SyncVectorIndexes(const std::vector<VectorConfig>& desired) {
    rebuilder_.Reconcile(desired);
  }
  // Returns the number of vectors that these rebuilds have yet to index.
  uint64_t CountVectorsToRebuild(const std::vector<VectorConfig>& desired) const {
    return rebuilder_.CountRemaining(desired);
  }
  struct ScrubProgress {
    uint64_t read_bytes = 0;
    bool is_pass_complete = false;  // If true, the next call starts a new pass.
  };
  // Verifies the checksums of roughly the next `bytes_max` bytes of the store's files. CORRUPTION
  // is recorded in CorruptionStatus(). After other errors, such as a temporarily unreadable file,
  // the file is left to the next pass.
  StatusOr<ScrubProgress> Scrub(uint64_t bytes_max);
  // Makes all applied entries durable in both the store and the index, so that the next Open has
  // nothing to replay. Call after the last Apply.
  Status Close();

  // --- replica consistency checks ---

  // Returns the incrementally maintained hash of all points. Replicas at the same applied index
  // (StateHash::index) have the same hash.
  StateHash CurrentStateHash() const;
  // Recomputes the hash from the stored data. Slow.
  StatusOr<StateHash> ComputeStateHash() const;
  // Reads all stored data and returns CORRUPTION if it does not match the maintained hash.
  // Otherwise returns the hash that this replica had at log index `marker_index`, for comparison
  // with other replicas. Replicas record their hash only when they apply an entry created by
  // EncodeDescriptorCommand, so `marker_index` must refer to such an entry. Returns UNAVAILABLE if
  // this replica has no hash for that entry: only the most recent hashes are kept, and none survive
  // a restart. Calls `check_cancelled` every few points and stops if it returns an error.
  StatusOr<StateHash> Verify(LogIndex marker_index,
                             const std::function<Status()>& check_cancelled) const;

  // For metrics.
  storage::DatabaseStats StoreStats() const;

  const ShardOptions& options() const { return options_; }

 private:
  Shard(ShardOptions options, ShardEnvironment environment, StateDirectory directory);

  // Logs the startup timings when the shard becomes ready to serve reads.
  void LogReady(const ShardState& state) const;
  // Brings the index up to date with entries that the store has already applied.
  Status Replay(ShardState& state, std::span<const consensus::CommittedEntry> entries)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(states_.apply_mutex());
  // Updates these points in the index to match the store.
  Status ReconcileIndex(ShardState& state, std::span<const PointId> ids)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(states_.apply_mutex());
  // Applies a prefix of `entries` and returns its results. If `*state` is uninitialized, the first
  // entry with a command initializes the shard and replaces `*state`.
  StatusOr<std::vector<consensus::ApplyResult>> ApplyNext(
      std::shared_ptr<ShardState>* state, std::span<const consensus::CommittedEntry> entries)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(states_.apply_mutex());
  Status InitializeFromLog(const ShardState& uninitialized, const consensus::CommittedEntry& entry)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(states_.apply_mutex());
  StatusOr<Command> Decode(const consensus::CommittedEntry& entry) const;
  Status CheckRouteIn(const ShardState& state, uint64_t range_version) const;
  // Applies as many entries as fit in one write batch and returns their results. If the first entry
  // requires a different descriptor, only installs that descriptor, which replaces the
  // ShardState, and returns no results.
  StatusOr<std::vector<consensus::ApplyResult>> ApplyBatch(
      ShardState& state, std::span<const consensus::CommittedEntry> entries)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(states_.apply_mutex());
  // Adds the writes of a prefix of `entries` to `stage` and returns their results. If the first
  // entry requires a different descriptor, stages nothing and stores that descriptor in
  // `*required_descriptor`.
  StatusOr<std::vector<consensus::ApplyResult>> StageBatch(
      ShardState& state, std::span<const consensus::CommittedEntry> entries, WriteStage* stage,
      ShardDescriptorPtr* required_descriptor) ABSL_EXCLUSIVE_LOCKS_REQUIRED(states_.apply_mutex());
  // Stages what remains of a client's write, given the `outcome` of its earlier attempts, and
  // records the new outcome in the session table.
  Status StageWrite(ShardState& state, const consensus::CommittedEntry& entry, Command command,
                    WriteOutcome outcome, WriteStage* stage,
                    std::vector<consensus::SessionChange>* session_changes,
                    consensus::ApplyResult* result)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(states_.apply_mutex());
  // Searches read the vectors of `on_disk` vector fields from the store. If `stage` overwrites such
  // vectors, this keeps the old values readable for concurrent searches.
  static Status RetainVectors(ShardState& state, const WriteStage& stage);
  // Returns MEMORY_FULL if the sparse vectors in `stage` would exceed the process's memory limit.
  Status CheckSparseMemory(const ShardState& state, const WriteStage& stage) const;
  Status ApplyToIndex(ShardState& state, const WriteStage& stage)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(states_.apply_mutex());
  using StateFactory =
      std::function<StatusOr<std::shared_ptr<ShardState>>(const std::string& path)>;
  // Atomically replaces the current state, on disk and in memory, with the one that `make` creates.
  Status ReplaceState(const StateFactory& make)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(states_.apply_mutex());

  // Frees the index without changing any files. The shard serves nothing until a snapshot is
  // restored.
  Status UnloadIndex();
  // Under critical memory pressure, frees deleted vectors before more entries are applied. Returns
  // false if log replay must pause until more memory is freed.
  bool ReclaimMemoryBeforeApply();

  uint64_t UnindexedCountMax(const VectorConfig& config) const;

  const ShardOptions options_;
  const ShardEnvironment environment_;

  StateHolder states_{environment_.runtime};
  BackgroundRunner background_;
  Checkpointer checkpointer_;
  PayloadIndexer payload_indexer_;
  IndexRebuilder rebuilder_;
  const ShardReader reader_;
  BatchWaitPolicy batch_wait_policy_;
  BatchTracker batches_;
  mutable RateMeter searches_;
  RateMeter writes_;
  // When Tick last saw that the store had no error, or a good reason for one.
  std::atomic<TimePoint> store_checked_at_{environment_.runtime->Now()};

  StateDirectory directory_ ABSL_GUARDED_BY(states_.apply_mutex());
  // Results of the entries that the last Apply call completed before it failed.
  std::map<LogIndex, consensus::ApplyResult> unreported_results_
      ABSL_GUARDED_BY(states_.apply_mutex());
  // Scan bytes (shard/scan_bytes.h) of the current Apply call.
  uint64_t apply_scan_bytes_ ABSL_GUARDED_BY(states_.apply_mutex()) = 0;
};

}  // namespace vectron::shard
