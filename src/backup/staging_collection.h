#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "backup/cluster_access.h"
#include "backup/job.h"
#include "base/periodic_task.h"
#include "cluster/placement_api.h"

namespace vectron::backup {

// Detects a name conflict early. Otherwise, a job would fail only in its last step, Publish.
Status CheckNameIsFree(const std::string& name, bool replace, const cluster::ClusterMap& map);

// Says which restore a staging collection belongs to.
struct ResumeKey {
  std::string hash;  // In hex. The same for two restores if they stage the same collection.
  bool is_whole_backup = false;  // Whether the restore is of all collections in its backup.
};

// Whether `map` has a staging collection with this ResumeKey::hash from a restore of a whole
// backup.
bool HasStagingOfWholeBackup(const cluster::ClusterMap& map, const std::string& hash);

// The hidden collection that a restore or a clone fills and publishes (IsStagingName). This object
// holds a lease on the collection, which a background thread renews by changing the collection's
// metadata. If the process dies, the metadata stops changing, and a StagingReaper drops the
// collection: that of a clone once the lease expires, and that of a restore only after
// kResumeWindow, because the restore may be run again. The methods block. Not thread-safe.
class StagingCollection {
 public:
  static constexpr std::chrono::hours kResumeWindow{6};

  // Takes over the collection that an earlier restore has opened with the same `resume_key.hash`.
  // If there is none, or it has lost a replica, creates one with `settings`, whose name is ignored.
  // `cluster` and `job` must outlive the result.
  static StatusOr<std::unique_ptr<StagingCollection>> Open(const ClusterAccess* cluster, Job* job,
                                                           const ResumeKey& resume_key,
                                                           cluster::CollectionSettings settings,
                                                           Duration lease);
  // Creates one whose shards start from seeds. Fills in `change.staging_name`, and returns once
  // no replica needs its seed any more.
  static StatusOr<std::unique_ptr<StagingCollection>> Clone(const ClusterAccess* cluster, Job* job,
                                                            cluster::CloneCollection change,
                                                            Duration lease);
  // Drops the collection, without waiting, unless it was published, kept or taken over.
  ~StagingCollection();

  // The collection as it was opened.
  const cluster::CollectionInfo& info() const { return info_; }
  // Whether this restore or an earlier one has called MarkImported.
  bool is_imported() const { return is_imported_; }

  // Records that all shards have been imported. Only then may they be split or replicated.
  Status MarkImported();
  // Leaves the collection for a restore to resume.
  void Keep() { is_kept_ = true; }

  Status SetPayloadIndexes(const PayloadSchema& schema);
  // Splits or merges the shards, and waits for that. Returns UNAVAILABLE if it stays blocked.
  Status ReshardAndWait(uint32_t shard_count);
  // Sets the replication factor, and waits until every shard has `voter_count` voters. Returns
  // UNAVAILABLE if a required replica or worker stays down.
  Status ReplicateAndWait(uint32_t replication_factor, size_t voter_count);
  // Makes the collection visible under `change.name`. Fills in `change.staging_name` and
  // `change.id`. Cancelling the job does not interrupt a request that has already been sent.
  Status Publish(cluster::PublishCollection change);

 private:
  StagingCollection(const ClusterAccess* cluster, Job* job, std::string name, ResumeKey resume_key);
  // Returns null unless the collection can be resumed.
  static StatusOr<std::unique_ptr<StagingCollection>> TakeOver(const ClusterAccess* cluster,
                                                               Job* job,
                                                               const cluster::CollectionInfo& info,
                                                               const ResumeKey& resume_key,
                                                               Duration lease);
  std::string MakeMetadata(uint64_t map_version) const;
  bool IsTakenOver(const cluster::ClusterMap& map) const;
  Status WaitUntilOpen();
  Status ApplyChange(const cluster::ClusterChange& change);
  void HoldLease(Duration lease);
  Status RenewLease();
  // Polls the cluster's status until `count_left` returns 0. Fails if it keeps returning errors, or
  // its result does not fall for long.
  Status WaitFor(const std::function<StatusOr<size_t>(const cluster::ClusterStatus&)>& count_left);

  const ClusterAccess& cluster_;
  Job& job_;
  const std::string name_;
  cluster::CollectionInfo info_;
  const ResumeKey resume_key_;  // Its hash is empty for a clone.
  const std::string owner_;     // Identifies this object in the metadata.
  std::atomic<bool> is_imported_{false};
  bool is_kept_ = false;  // Also if it was published.
  std::optional<PeriodicTask> renewal_;
};

// Drops the staging collections whose lease has expired, that is, whose metadata has not changed
// for the lease duration, or for StagingCollection::kResumeWindow, on this node's monotonic clock.
// Every node runs a reaper. Not thread-safe.
class StagingReaper {
 public:
  // `cluster` must outlive the reaper.
  StagingReaper(const ClusterAccess* cluster, Duration lease) : cluster_(*cluster), lease_(lease) {}

  // Call several times per lease duration. Does not block.
  void Run();

 private:
  // A staging collection's metadata, and when this node first saw that value.
  struct Observation {
    std::string metadata;
    TimePoint since;
  };

  const ClusterAccess& cluster_;
  const Duration lease_;
  std::map<std::string, Observation> observed_;
};

}  // namespace vectron::backup
