#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "backup/backup_service.h"
#include "backup/manifest.h"
#include "backup/object_store.h"
#include "backup/target_lock.h"
#include "backup/transfer_meter.h"
#include "backup/unfinished_uploads.h"
#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"

namespace vectron::backup {

// The backups in one backup target, which is a directory or an S3 bucket (ADR 61). Its objects are:
//
//   manifests/<name>  Written last, so a backup exists if and only if its manifest does.
//   files/<sha256>    File contents, shared by all backups.
//   damaged/<sha256>  Marks a file that failed its checksum, until it is found or made intact.
//   unfinished/...    See UnfinishedUploads.
//   locks/...         TargetLock objects, and markers for a pending garbage collection.
//
// In an encrypted store, EncryptionKey::NameOf takes the place of the hash. A backup's files are
// stored with the key of its manifest, so backups with different keys share nothing. The manifest
// is authenticated and has the hash of each file, so it vouches for the whole backup.
//
// Garbage collection holds the exclusive lock, so a shared lock protects the files that a job reads
// or reuses. All methods block. Thread-safe.
class Repository {
 public:
  static constexpr std::chrono::hours kVerificationLifetime{7 * 24};
  // Clocks that differ by no more than this count as equal.
  static constexpr int64_t kClockToleranceMs = 300'000;

  // Writes one backup. Must not outlive its repository. Thread-safe, except that no call may
  // overlap with Commit.
  class Writer {
   public:
    // Unless Commit succeeded, the next garbage collection deletes the added files, except those
    // of the shards that were passed to BeginShard.
    ~Writer();

    // Whether the target has an intact copy of the file, so that it need not be added. Reads the
    // copy, unless this process has read or written it within kVerificationLifetime and it has not
    // been modified since. Fails only if `check` does. `verify` replaces VerifyFile, unless null.
    StatusOr<bool> HasIntact(const BackupFile& file, const CancellationCheck& check,
                             const std::function<Status()>& verify = nullptr);
    // Returns CORRUPTION, and stores nothing, if `source` does not match `file`.
    Status Add(const BackupFile& file, ByteSource* source);
    // Like Add, but calls `put`, which must have PutFile run on some node.
    Status AddWith(const BackupFile& file, const std::function<Status()>& put);
    // Keeps the shard's files for the next backup, in case this one is interrupted.
    Status BeginShard(const std::string& cluster_id, CollectionId collection,
                      const ShardBackup& shard);
    // Lets the next garbage collection delete the files of all interrupted backups.
    Status DiscardUnfinished() { return repository_.unfinished_.RemoveAll(); }
    // Makes the backup visible. Returns CORRUPTION unless each of its files was added or found
    // intact.
    Status Commit(Manifest manifest);

    // The Unix time at which the writer began. If this node's clock differs from the target's, it
    // is the target's time, which is the same for all nodes.
    int64_t started_at_ms() const { return started_at_ms_; }

    // What the operator should know about the target, such as that it had damaged files.
    std::vector<std::string> warnings() const;
    const TargetLock& lock() const { return *lock_; }

   private:
    friend class Repository;
    Writer(Repository* repository, std::string name, std::unique_ptr<TargetLock> lock);
    Status CheckKeys(const std::vector<BackupInfo>& backups);
    void ChooseStartTime();
    void RecordVerifications();

    Repository& repository_;
    const std::string name_;
    const std::unique_ptr<TargetLock> lock_;
    uint64_t sequence_ = 1;
    int64_t started_at_ms_ = 0;
    mutable Mutex mutex_;  // For the members below, between BeginWrite and Commit.
    std::map<std::string, ObjectInfo> stored_;      // By FileName.
    std::map<std::string, TimePoint> verified_at_;  // Of the intact files, by FileName.
    std::vector<std::string> warnings_;
    std::atomic<bool> has_uncommitted_files_{false};
  };

  // `runtime` must outlive the repository. `lease` is how long a lock stays valid without renewal.
  // It must be the same in all processes that use the target.
  Repository(std::string target, std::unique_ptr<ObjectStore> store, Runtime* runtime,
             Duration lease);

  // Call these two before any other method. `meter` must outlive the repository.
  void set_meter(TransferMeter* meter) { meter_ = meter; }
  void SetUrl(const std::string& url);
  // A hash of the URL and of the ids of the keys. See cluster::TargetRef.
  const std::string& fingerprint() const { return fingerprint_; }

  // See the methods of BackupService with these names.
  StatusOr<std::vector<BackupInfo>> List();
  StatusOr<BackupInfo> Describe(const std::string& name);
  StatusOr<Manifest> ReadManifest(const std::string& name);
  StatusOr<std::unique_ptr<ByteSource>> OpenFile(const BackupFile& file);
  // Reads the whole file. Returns CORRUPTION if it is damaged or missing.
  Status VerifyFile(const BackupFile& file, const CancellationCheck& check);
  // Stores a file for a Writer, which may be on another node. Returns CORRUPTION, and stores
  // nothing, if `source` does not match `file`.
  Status PutFile(const BackupFile& file, ByteSource* source);
  // Whether the target has the lock with this TargetLock::key.
  StatusOr<bool> HasLock(const std::string& key);

  // Records that these files are intact. Reading a damaged file records the opposite.
  Status MarkIntact(const std::vector<BackupFile>& files);
  // Returns a test for whether a file was stored and not known to be damaged at the time of the
  // call. The repository must outlive it.
  StatusOr<std::function<bool(const BackupFile&)>> ListUsableFiles();

  // Takes a shared lock, after waiting for a running garbage collection. Needs write access.
  StatusOr<std::unique_ptr<TargetLock>> LockShared(const CancellationCheck& check);
  // Starts writing a backup under a shared lock. Returns BACKUP_EXISTS if the name is in use, and
  // INCOMPATIBLE_FORMAT if the target has encrypted backups but this store has no key.
  StatusOr<std::unique_ptr<Writer>> BeginWrite(const std::string& name,
                                               const CancellationCheck& check);

  // Deletes a manifest, even an unreadable one. The files are left to CollectGarbage.
  Status Delete(const std::string& name);

  // Stores a marker that signals to the next CollectGarbage, in any process, that there may be
  // unused files.
  void RequestGc();
  // Deletes the files that no backup uses. Runs only if RequestGc has stored a marker or a crashed
  // process has left its lock behind. Does nothing while another process holds a lock on the
  // target. Fails without deleting anything if a manifest is unreadable.
  Status CollectGarbage(const CancellationCheck& check);

 private:
  class FileReader;
  struct Verification {
    TimePoint time;
    int64_t modified_at_ms = 0;  // Of the object that was intact then.
  };

  // Returns the names that the file has with each key. A read uses the first one that exists.
  std::vector<std::string> FileNames(const BackupFile& file) const;
  // Returns the first of them, which a write uses.
  std::string FileName(const BackupFile& file) const;
  // Returns the name in `stored` that a read would use, or "" if there is none.
  std::string FindFile(const BackupFile& file,
                       const std::map<std::string, ObjectInfo>& stored) const;
  Status CheckNameUnused(const std::string& name);
  StatusOr<bool> Exists(const std::string& name);
  // Returns the objects under `prefix`, by the rest of their keys.
  StatusOr<std::map<std::string, ObjectInfo>> ListObjects(const std::string& prefix);
  Status DeleteUnusedFiles(const TargetLock& lock, const CancellationCheck& check);
  // Adds the target's name to an error.
  Status AnnotateWithTarget(const Status& status) const;
  Status NotFound(const std::string& name) const;

  const std::string target_;
  const std::unique_ptr<ObjectStore> store_;
  Runtime& runtime_;
  const Duration lease_;
  UnfinishedUploads unfinished_{store_.get()};
  TransferMeter* meter_ = nullptr;
  std::string fingerprint_;
  // Set if RequestGc could not write its marker, for example because the target was full or
  // unreachable. CollectGarbage retries the write.
  std::atomic<bool> is_gc_marker_missing_{false};
  Mutex mutex_;
  std::map<std::string, Verification> verifications_ ABSL_GUARDED_BY(mutex_);  // By FileName.
};

}  // namespace vectron::backup
