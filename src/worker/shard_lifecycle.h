#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/thread_pool.h"
#include "base/timer_queue.h"
#include "cluster/placement_api.h"
#include "consensus/host.h"
#include "shard/shard.h"
#include "worker/replica_directories.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Returns the directory of the file transfer with this id (see FileTransfers).
std::string TransferPath(const std::string& transfers_dir, uint64_t id);
// Returns where that transfer keeps the seed (see shard::CloneSeed) of the shard with `range`.
std::string SeedPath(const std::string& transfers_dir, uint64_t id, const HashRange& range);

// Reconciles this node's replicas with the cluster map. Opens the replicas that the map assigns to
// the node, and destroys those that the map marks as removed with a tombstone. Those of a dropped
// collection that can be undeleted are closed. Replicas that the map does not mention are left
// untouched. Replicas that can serve requests are listed in the
// ShardTable ("the table"). Runs at most one task per shard at a time, on its own thread pool.
//
// Every step is safe to repeat after a crash. Opening creates the directory, then the store, then
// the Raft group. Destroying deletes the directory first, to free disk space, and then the Raft
// log, because deleting the log requires a disk write. The tombstone stays until both are gone. A
// new replica waits until any other replica of the same shard has been removed from the node.
//
// A group member that has lost its log or its directory is not recreated, because it would have
// forgotten the votes it cast and the entries it acknowledged. The failure is reported to the
// placement driver (ReplicaReport::failure), which replaces the replica. So is any other failure
// that reopening the replica does not resolve. The files of a replaced replica are quarantined.
// So are those of a replica that an unsafe recovery has removed.
//
// Unsafe recovery restores a shard that has permanently lost its quorum. One surviving replica is
// converted into the recovered replica, which has a new id and the same data, and is the only
// member of the Raft group (cluster::ShardReplica::recovered_from). The old replica stops, its
// directory is renamed, and the recovered replica takes over its log.
//
// Thread-safe. Apply never blocks.
class ShardLifecycle : public std::enable_shared_from_this<ShardLifecycle> {
 public:
  struct Options {
    NodeId node;
    std::string dir;
    int thread_count = 2;
    // Maximum time a search should spend scanning vectors that are not in the graph index yet.
    std::chrono::microseconds unindexed_scan_max = shard::kDefaultUnindexedScanMax;
    std::chrono::milliseconds retry_delay{2000};  // After a transient failure.
    std::string quarantine_dir = {};  // If empty, the files of failed replicas are deleted.
    std::string transfers_dir = {};   // See FileTransfers::Options::dir.
  };
  struct Environment {
    consensus::Host* host = nullptr;
    TimerQueue* timers = nullptr;
    ShardTable* table = nullptr;
    shard::ShardEnvironment shard;
    // Returns an error if the disk has no space for new data.
    std::function<Status()> check_disk_space = [] { return OkStatus(); };
    std::function<void(const cluster::ClusterMapPtr&)> save_map =
        nullptr;  // See WorkerEnvironment.
  };

  ShardLifecycle(Options options, const Environment& environment);

  // Finds the replicas on disk. Returns INVALID_ARGUMENT for an unexpected subdirectory and
  // INTERNAL for I/O errors.
  Status Scan();

  // Applies a newer map, which the caller has verified to be from this cluster. On return,
  // tombstoned replicas have been removed from the table.
  void Apply(const cluster::ClusterMapPtr& map);
  // Returns the version of the last map applied, or 0.
  uint64_t map_version() const;
  // Returns the version in the last map, which the cluster may have passed.
  ClusterVersion cluster_version() const { return *cluster_version_; }

  // Opens the existing replicas using the map cached before a restart. Has no effect after the
  // first Apply. The map may be stale, so nothing is created or destroyed. Reopening a replica that
  // has since been removed is harmless, because its group ignores it. Recreating a deleted replica
  // is not, because it could vote twice in one term.
  void ServeFromCachedMap(const cluster::ClusterMapPtr& map);
  bool HasLoadedCachedMap() const;

  // Replaces the data and the log of a shard with the snapshot in `dir`. The shard must belong to a
  // staging collection, the temporary collection that a backup is restored into. Blocks. Returns
  // UNAVAILABLE unless this is the only replica that the shard ever had. An error or a crash leaves
  // the replica as it was, except in the last moments: it then stays failed until its collection is
  // dropped. An error of `on_progress` stops the import. Does nothing if the shard has points.
  // Must not overlap with Stop.
  Status Import(ShardId shard, const std::string& dir, const std::function<Status()>& on_progress);
  // Returns the version of the last map that Apply has received, or 0.
  uint64_t MapVersion() const;

  // Removes a serving shard from the table because it is corrupt or its Raft group stopped. A
  // corrupt shard stays failed until it is replaced or the node restarts, and meanwhile votes as a
  // witness if it can (WitnessFallback). After other errors, the shard is reopened.
  void Fail(ShardId shard, const Status& error);
  // Fails the replica as corrupt, if it is serving.
  void FailAsDiverged(const cluster::DivergedReplica& diverged);

  // Returns the error for a request to a shard that is not in the table.
  Status NotServingError(ShardId shard) const;
  // Returns OK if all replicas that the map assigns to this node are in the table.
  Status Ready() const;
  // Like Ready, but ignores replicas that will not become ready on their own: those that need disk
  // space, and those returned by Failures(). The error is always UNAVAILABLE.
  Status StartupComplete() const;

  // A replica that cannot serve. Transient failures are reported only after several attempts.
  struct Failure {
    ReplicaKey key;
    Status error;
  };
  std::vector<Failure> Failures() const;
  // Returns the I/O error that makes the disk unfit for new replicas, or OK. The alarm is raised
  // when a replica fails with such an error. It ends after a hold-off, once a test write succeeds.
  Status DiskAlarm() const;
  // Returns the tombstones in the last map whose replicas have been completely removed.
  std::vector<cluster::Tombstone> DestroyedReplicas() const;
  // Returns UNAVAILABLE if the node keeps points that no compaction or tombstone will erase: in the
  // quarantine, or in a replica that the map does not mention. Reads a directory.
  Status CheckNoStrayFiles() const;

  struct Counts {
    size_t opening = 0;
    size_t failed = 0;
    size_t destroying = 0;
  };
  Counts CountByState() const;

  enum class StopMode { kMakeDurable, kNoFlush };
  // Waits for running tasks, stops all groups and clears the table.
  void Stop(StopMode mode);

 private:
  enum class State {
    kIdle,
    kOpening,
    kServing,
    kClosing,  // Its collection was dropped.
    kFailed,
    kDestroying,
    kConverting,  // Unsafe recovery is converting it into a replica with a new id.
  };
  struct DesiredState {
    cluster::ShardInfo info;
    cluster::ReplicaState state = cluster::ReplicaState::kMember;
    std::shared_ptr<const CollectionConfig> collection;
    ReplicaId recovered_from = {};
    std::shared_ptr<const shard::DeclaredIndexes> indexes = nullptr;
    ReshardingRole role = ReshardingRole::kNone;
    model::Expiry expiry = {};
    bool is_read_only = false;

    HostedShardPtr Host(ReplicaId replica, std::shared_ptr<shard::Shard> shard) const {
      shard->Declare(*indexes);
      return std::make_shared<const HostedShard>(
          HostedShard{info, replica, collection, std::move(shard), role, expiry, is_read_only});
    }
  };
  struct Entry {
    State state = State::kIdle;
    bool exists = false;  // The replica may have data on disk or in the log.
    bool is_tombstoned = false;
    bool is_shard_in_map = false;
    bool is_dropped = false;  // It belongs to a cluster::DroppedCollection.
    HostedShardPtr closing;   // Set in kClosing, while its Raft group runs.
    bool is_kept = false;     // See cluster::Tombstone::kept_for.
    bool has_diverged = false;
    bool logged_unassigned = false;  // The replica's absence from the map has been logged.
    std::optional<DesiredState> desired;
    ReplicaId recovered_id;  // The replica that takes over its data in an unsafe recovery, or 0.
    Status failure;
    int failure_count = 0;  // Failures since it last opened successfully.
    int stop_count = 0;     // How many times in close succession it has stopped serving.
    TimePoint last_stop;
    bool is_witness = false;  // It has failed, but its Raft group is running.

    // Whether the replica has failed permanently, or repeatedly.
    bool HasFailed() const;
  };
  using Entries = std::map<ReplicaKey, Entry>;

  std::string cluster_id() const;
  // Updates entries_ with this node's replicas and tombstones in `map`.
  void LoadDesiredState(const cluster::ClusterMap& map) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool HasEntryOf(ShardId shard) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool HasOtherReplicaOfShard(const ReplicaKey& key) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Status CheckAllServing(bool ignore_blocked) const;

  // Starts the next step toward the entry's desired state.
  void Advance(const ReplicaKey& key, Entry* entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Advances all replicas of the shard, since they may be waiting for each other.
  void AdvanceShard(ShardId shard) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void AdvanceRange(Entries::iterator it, Entries::iterator end)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void RemoveFromTable(const ReplicaKey& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Submit(std::function<void()> task);
  void SubmitAfterSavingMap(std::function<void()> task) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Runs `task` after `delay`, unless this object has been destroyed.
  void ScheduleAfter(Duration delay, std::function<void(ShardLifecycle*)> task);
  void RetryLater(const ReplicaKey& key, Duration delay);
  // Transfers leadership whenever the replica has it, for as long as the replica is a witness.
  void KeepWitnessFromLeading(const ReplicaKey& key);

  // Does nothing unless `error` is an I/O error.
  void RaiseDiskAlarm(const Status& error) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Probes the disk after `delay` and then repeatedly, until it works. Then clears the alarm.
  void ProbeDiskAfter(Duration delay);

  void Open(const ReplicaKey& key, const DesiredState& desired);
  StatusOr<HostedShardPtr> OpenAndStart(const ReplicaKey& key, const DesiredState& desired);
  // Returns an error if the replica can be neither reopened nor safely created from what is on
  // disk.
  Status CheckLocalState(const ReplicaKey& key, const DesiredState& desired, bool has_log) const;
  Status StartImportedGroup(const HostedShard& hosted);
  // Closes the replica of a dropped collection once its log is truncated, or at `deadline`.
  void CloseDropped(const ReplicaKey& key, Deadline deadline);
  void Destroy(const ReplicaKey& key);
  // Deletes the directory once the shard is no longer in use.
  void DeleteFiles(const ReplicaKey& key);
  // Quarantines or deletes the directory.
  Status RemoveDirectory(const ReplicaKey& key) const;
  // Applies a removed replica's whole log, and flushes its store, which is then readable alone.
  Status ApplyRestOfLog(const ReplicaKey& key) const;
  // Blocks until the group has applied its whole log. Returns OVERLOADED if it makes no progress.
  Status AwaitEndOfLog(GroupId id) const;
  void DeleteLog(const ReplicaKey& key);
  // Returns true if a request still holds a shard that was removed from the table.
  bool IsInUse(const ReplicaKey& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ConvertToRecoveredReplica(const ReplicaKey& key, ReplicaId recovered_id);
  StatusOr<std::shared_ptr<shard::Shard>> OpenShard(const shard::ShardOptions& options) const;

  const Options options_;
  const Environment environment_;
  const ReplicaDirectories directories_;
  const std::shared_ptr<std::atomic<ClusterVersion>> cluster_version_ =
      std::make_shared<std::atomic<ClusterVersion>>(kClusterVersionMin);
  mutable Mutex mutex_;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  cluster::ClusterMapPtr map_ ABSL_GUARDED_BY(mutex_);  // Null until the first Apply.
  bool has_loaded_cached_map_ ABSL_GUARDED_BY(mutex_) = false;
  std::string cluster_id_ ABSL_GUARDED_BY(mutex_);  // From the cluster map.
  std::vector<cluster::Tombstone> tombstones_
      ABSL_GUARDED_BY(mutex_);  // This node's tombstones only.
  Entries entries_ ABSL_GUARDED_BY(mutex_);
  // Shards that were removed from the table but may still be in use. See Shard::lifetime.
  std::map<ReplicaKey, std::weak_ptr<const void>> removed_shards_ ABSL_GUARDED_BY(mutex_);
  Status disk_alarm_ ABSL_GUARDED_BY(mutex_);
  Duration disk_hold_off_ ABSL_GUARDED_BY(mutex_){};      // Of the latest alarm.
  TimePoint disk_probation_end_ ABSL_GUARDED_BY(mutex_);  // An alarm before this is a repeated one.
  ThreadPool pool_;  // Declared last because its tasks use the other members.
};

}  // namespace vectron::worker
