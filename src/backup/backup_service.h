#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "backup/manifest.h"
#include "backup/object_store.h"
#include "base/callback.h"
#include "base/error.h"

namespace vectron::backup {

// A target is a named storage location for backups: a directory or an S3 bucket. An empty target
// name selects kDefaultTarget.
inline constexpr char kDefaultTarget[] = "default";

struct BackupRef {
  std::string target;  // The name of a configured target, or a URL (EngineOptions::allows_urls).
  std::string name;    // See ValidateBackupName.
};

struct CreateOptions {
  BackupRef backup;                      // If the name is empty, one is generated from the time.
  std::vector<std::string> collections;  // Names or aliases. Empty means all collections.
  std::string label;                     // Groups backups for retention (`keep_count`). Optional.
  // If nonzero, the job calls ApplyRetention after a successful backup. Requires a `label`.
  uint32_t keep_count = 0;
  // Whether to compute Manifest::archive_sha256, the hash of the backup when exported as a single
  // archive. Computing it requires an extra pass over the backup's files.
  bool compute_archive_hash = false;
  bool api_keys =
      false;  // Whether to include the named API keys, with the hashes of their secrets.
};

struct RestoreOptions {
  BackupRef backup;
  // A name or an alias in the backup, or else a present alias. Empty means all collections.
  std::string collection;
  // Empty keeps the name. If set, exactly one collection must be restored. Either name stands for
  // the present collection whose alias it is, if there is one.
  std::string new_name;
  // 0 keeps the backup's shard count. A different count rewrites and reindexes all points.
  uint32_t shard_count = 0;
  // 0 keeps the backup's replication factor, capped at the number of workers.
  uint32_t replication_factor = 0;
  // What to do if a collection with the same name exists. If true, the restored collection replaces
  // it atomically and takes over its aliases. If false, the job fails with COLLECTION_EXISTS.
  bool replace = false;
  // Fails with INVALID_ARGUMENT instead of replacing a collection that has other vector fields.
  bool requires_same_vectors = false;
  // Whether points that are due are kept until expiry is resumed in the collection's settings.
  bool pauses_expiry = false;
  bool api_keys = false;  // Whether to restore the named API keys whose names are not in use.
};

struct CloneOptions {
  std::string collection;  // A name or an alias.
  std::string new_name;
};

enum class JobKind : uint8_t { kCreate, kRestore, kVerify, kDelete, kClone };
// Returns "create", "restore" and so on.
std::string_view JobKindName(JobKind kind);

enum class JobState : uint8_t { kQueued, kRunning, kSucceeded, kFailed };

struct JobInfo {
  std::string id;
  JobKind kind = JobKind::kCreate;
  BackupRef backup;  // With the defaults filled in. Empty for a clone.
  JobState state = JobState::kQueued;
  Status error;       // OK unless the state is kFailed.
  std::string phase;  // What the job is doing, for display.
  int64_t started_at_ms = 0;
  int64_t finished_at_ms = 0;  // 0 until the job ends.
  uint64_t total_bytes = 0;    // In a kCreate job, this grows as shards are processed.
  uint64_t done_bytes = 0;
  // The part of done_bytes that the target already had, or that an interrupted restore had copied.
  uint64_t reused_bytes = 0;
  uint32_t total_shard_count = 0;
  uint32_t done_shard_count = 0;
  std::vector<std::string> collections;  // The collections backed up or restored so far.
  std::vector<std::string> warnings;     // For example, an alias that was already in use.
  // For the audit log: what was requested, and what the job has replaced, deleted or granted.
  std::string description;
  std::vector<std::string> changes;
};

struct BackupInfo {
  BackupRef backup;
  Status error;  // Why the manifest is unreadable. If not OK, the fields below are empty.
  int64_t created_at_ms = 0;
  uint64_t sequence = 0;  // See Manifest::sequence.
  std::string key_id;     // Empty unless the backup is encrypted.
  std::string label;
  // Total size of the backup's distinct files, including those shared with other backups.
  uint64_t size_bytes = 0;
  struct Collection {
    std::string name;
    uint64_t point_count = 0;
    uint32_t shard_count = 0;
    std::vector<std::string> aliases;
  };
  std::vector<Collection> collections;
  std::string cluster_id;
  std::vector<std::string> missing_collections;
  size_t api_key_count = 0;
};

// Imports a previously exported backup into a target. If this object is destroyed before Commit, no
// backup is created. All methods block. Not thread-safe.
class BackupImport {
 public:
  virtual ~BackupImport() = default;

  // Stores the file with this hash. May leave `source` unread if the target already has the file.
  // Returns INVALID_ARGUMENT if the manifest has no such file, and CORRUPTION if the bytes from
  // `source` do not match the hash.
  virtual Status AddFile(const std::string& sha256, ByteSource* source) = 0;
  // Makes the backup visible. Returns CORRUPTION if a file is missing.
  virtual Status Commit() = 0;
};

// Creates, restores and manages backups (ADR 61). Only the node that receives a request tracks
// the job. Performs no authorization. Thread-safe.
//
// Errors of all methods: STARTING, SHUTTING_DOWN, and INVALID_ARGUMENT for an unknown target or an
// invalid name. Methods that access a target can also return BACKUP_NOT_FOUND, CORRUPTION,
// INCOMPATIBLE_FORMAT, UNAVAILABLE and DISK_FULL.
class BackupService {
 public:
  virtual ~BackupService() = default;

  // --- Methods that never block ---

  virtual std::vector<std::string> Targets() const = 0;

  // The next five methods queue a job and return its initial state, or OVERLOADED if
  // too many jobs are queued. If a job was queued and `done` is not null, `done` receives the job's
  // final state, even if the job fails.

  // The backup contains every write that was acknowledged before the call. The job fails with
  // BACKUP_EXISTS if the name is in use. If only some collections are unavailable, it stores a
  // backup of the others and then fails.
  virtual StatusOr<JobInfo> Create(CreateOptions options, Callback<JobInfo> done) = 0;
  // Each restored collection becomes visible atomically, with its payload indexes, id sets (named
  // sets of point ids) and aliases. An alias is skipped if its name is already in use.
  virtual StatusOr<JobInfo> Restore(RestoreOptions options, Callback<JobInfo> done) = 0;
  // Reads every file of the backup and checks its size and hash.
  virtual StatusOr<JobInfo> Verify(BackupRef backup, Callback<JobInfo> done) = 0;
  // Deletes the backup, and then the files that no other backup uses.
  virtual StatusOr<JobInfo> Delete(BackupRef backup, Callback<JobInfo> done) = 0;
  // Copies a collection within the cluster, without its aliases. The clone appears atomically, and
  // has every write that was acknowledged before the call. It involves no target, and does not wait
  // for the other kinds of job.
  virtual StatusOr<JobInfo> Clone(CloneOptions options, Callback<JobInfo> done) = 0;

  // The unfinished and the most recently finished jobs since this node started, oldest first.
  virtual std::vector<JobInfo> Jobs() const = 0;
  virtual std::optional<JobInfo> FindJob(const std::string& id) const = 0;
  // Makes the job fail with CANCELLED soon, unless it finishes first. False if the id is unknown.
  virtual bool Cancel(const std::string& id) = 0;

  // --- Methods that block on the target. Do not call them on a network thread. ---

  // Returns the target's backups in the order in which they were made, whatever their times.
  virtual StatusOr<std::vector<BackupInfo>> List(const std::string& target) = 0;
  virtual StatusOr<BackupInfo> Describe(const BackupRef& backup) = 0;

  // To export a backup, send EncodeManifest(manifest) and then each file that DistinctFiles lists.
  virtual StatusOr<Manifest> ReadManifest(const BackupRef& backup) = 0;
  // The stream yields exactly `file.size_bytes` bytes. If they do not match the hash, it fails
  // with CORRUPTION before it yields the last byte. The service must outlive the stream.
  virtual StatusOr<std::unique_ptr<ByteSource>> OpenFile(const std::string& target,
                                                         const BackupFile& file) = 0;
  // `manifest` must come from DecodeManifest. Returns BACKUP_EXISTS if the name is in use. The
  // service must outlive the import.
  virtual StatusOr<std::unique_ptr<BackupImport>> BeginImport(const BackupRef& backup,
                                                              Manifest manifest) = 0;
};

}  // namespace vectron::backup
