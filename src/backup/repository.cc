#include "backup/repository.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <set>
#include <tuple>
#include <utility>

#include "backup/encrypted_store.h"
#include "backup/streams.h"
#include "base/logging.h"
#include "base/sha256.h"

namespace vectron::backup {
namespace {

constexpr char kManifestsPrefix[] = "manifests/";
constexpr char kFilesPrefix[] = "files/";
constexpr char kDamagedPrefix[] = "damaged/";

constexpr std::string_view kNoKeyError = "it is encrypted, but the target's URL has no key_file";

constexpr std::chrono::milliseconds kLockRetryDelay{250};
constexpr std::chrono::minutes kLockWaitMax{15};

// Whether the manifest was fetched but could not be decoded, as opposed to an I/O error.
bool IsUnreadable(const Status& status) {
  return ReasonOf(status) == Reason::kCorruption || ReasonOf(status) == Reason::kIncompatibleFormat;
}

}  // namespace

// Verifies a stored file while reading it.
class Repository::FileReader final : public ByteSource {
 public:
  FileReader(Repository* repository, const BackupFile& file, std::string name,
             std::unique_ptr<ByteSource> object)
      : repository_(*repository),
        name_(std::move(name)),
        object_(std::move(object)),
        metered_(repository->meter_, TransferMeter::Direction::kDownload, object_.get()),
        verified_(file, &metered_) {}

  StatusOr<size_t> Read(std::span<char> buffer) override {
    const StatusOr<size_t> count = verified_.Read(buffer);
    if (count.ok()) return *count;
    if (!IsUnreadable(count.status())) return repository_.AnnotateWithTarget(count.status());
    StringSource empty("");
    // The target may be read-only. The caller reports the damage in any case.
    repository_.store_->Put(kDamagedPrefix + name_, 0, &empty).IgnoreError();
    // The file's name comes from a known key, so an unknown key in its contents is damage too.
    return repository_.AnnotateWithTarget(Corruption(std::string(count.status().message())));
  }

 private:
  Repository& repository_;
  const std::string name_;
  const std::unique_ptr<ByteSource> object_;
  TransferMeter::Source metered_;
  VerifyingSource verified_;
};

Repository::Writer::Writer(Repository* repository, std::string name,
                           std::unique_ptr<TargetLock> lock)
    : repository_(*repository), name_(std::move(name)), lock_(std::move(lock)) {}

Repository::Writer::~Writer() {
  if (has_uncommitted_files_) repository_.RequestGc();
}

StatusOr<bool> Repository::Writer::HasIntact(const BackupFile& file, const CancellationCheck& check,
                                             const std::function<Status()>& verify) {
  const std::string name = repository_.FileName(file);
  {
    MutexLock lock(mutex_);
    const auto stored = stored_.find(name);
    if (stored == stored_.end()) return false;
    if (stored->second.size_bytes == file.size_bytes && verified_at_.contains(name)) return true;
  }
  const Status verified = verify ? verify() : repository_.VerifyFile(file, check);
  VECTRON_RETURN_IF_ERROR(check());
  MutexLock lock(mutex_);
  if (verified.ok()) {
    verified_at_[name] = repository_.runtime_.Now();
  } else {
    warnings_.push_back(fmt::format("{}; uploading it again", std::string(verified.message())));
  }
  return verified.ok();
}

Status Repository::Writer::Add(const BackupFile& file, ByteSource* source) {
  return AddWith(file, [&] { return repository_.PutFile(file, source); });
}

Status Repository::Writer::AddWith(const BackupFile& file, const std::function<Status()>& put) {
  VECTRON_RETURN_IF_ERROR(repository_.AnnotateWithTarget(lock_->CheckLease()));
  has_uncommitted_files_ = true;
  VECTRON_RETURN_IF_ERROR(put());
  MutexLock lock(mutex_);
  const std::string name = repository_.FileName(file);
  stored_[name].size_bytes = file.size_bytes;
  verified_at_[name] = repository_.runtime_.Now();
  return OkStatus();
}

Status Repository::Writer::BeginShard(const std::string& cluster_id, CollectionId collection,
                                      const ShardBackup& shard) {
  has_uncommitted_files_ = true;
  return repository_.AnnotateWithTarget(repository_.unfinished_.Add(cluster_id, collection, shard));
}

std::vector<std::string> Repository::Writer::warnings() const {
  MutexLock lock(mutex_);
  return warnings_;
}

Status Repository::PutFile(const BackupFile& file, ByteSource* source) {
  TransferMeter::Source metered(meter_, TransferMeter::Direction::kUpload, source);
  VerifyingSource verified(file, &metered);
  // The hash is verified as the source is read, but ObjectStore::Put may skip reading if the size
  // is 0. Read the source here, or an empty object with a wrong hash could overwrite a file that
  // other backups share.
  if (file.size_bytes == 0) VECTRON_RETURN_IF_ERROR(ReadAll(&verified, 0).status());
  return Annotate(store_->Put(kFilesPrefix + FileName(file), file.size_bytes, &verified),
                  fmt::format("copying {} to backup target '{}'", file.path, target_));
}

Status Repository::Writer::Commit(Manifest manifest) {
  manifest.sequence = sequence_;
  const std::span<const EncryptionKey> keys = repository_.store_->keys();
  manifest.key_id = keys.empty() ? "" : keys.front().id;
  // List the files again, in case a garbage collection deleted some. If the store's clock jumped or
  // this machine was suspended, the lock can look expired to others but valid to this process.
  VECTRON_ASSIGN_OR_RETURN(stored_, repository_.ListObjects(kFilesPrefix));
  for (const BackupFile& file : DistinctFiles(manifest)) {
    const auto stored = stored_.find(repository_.FileName(file));
    if (stored != stored_.end() && stored->second.size_bytes == file.size_bytes &&
        verified_at_.contains(stored->first)) {
      continue;
    }
    return Corruption(fmt::format("the backup is missing file {} ({})", file.sha256, file.path));
  }
  VECTRON_RETURN_IF_ERROR(repository_.MarkIntact(DistinctFiles(manifest)));
  std::string bytes = EncodeManifest(manifest);
  // Do not commit a manifest that a restore would reject.
  VECTRON_RETURN_IF_ERROR(DecodeManifest(bytes).status());
  VECTRON_RETURN_IF_ERROR(repository_.CheckNameUnused(name_));
  VECTRON_RETURN_IF_ERROR(repository_.AnnotateWithTarget(lock_->CheckLease()));
  const size_t size_bytes = bytes.size();
  StringSource source(std::move(bytes));
  VECTRON_RETURN_IF_ERROR(repository_.AnnotateWithTarget(
      repository_.store_->Put(kManifestsPrefix + name_, size_bytes, &source)));
  // If the lock's lease expired during the Put, a garbage collection may have run before the
  // manifest existed, and deleted the backup's files.
  if (const Status held = lock_->CheckLease(); !held.ok()) {
    repository_.Delete(name_).IgnoreError();
    return repository_.AnnotateWithTarget(held);
  }
  // If this fails, a garbage collection removes the records once they have expired.
  has_uncommitted_files_ = !repository_.unfinished_.RemoveFinished(manifest).ok();
  RecordVerifications();
  return OkStatus();
}

Status Repository::Writer::CheckKeys(const std::vector<BackupInfo>& backups) {
  for (const BackupInfo& info : backups) {
    if (std::string(info.error.message()).ends_with(kNoKeyError)) {
      return Annotate(info.error, "refusing to add a backup without encryption");
    }
  }
  if (repository_.store_->keys().empty()) return OkStatus();
  // Either the key file is not the intended one, or someone has tampered with the target.
  const auto unreadable = std::find_if(backups.begin(), backups.end(),
                                       [](const BackupInfo& info) { return !info.error.ok(); });
  if (unreadable != backups.end()) warnings_.emplace_back(unreadable->error.message());
  return OkStatus();
}

void Repository::Writer::ChooseStartTime() {
  started_at_ms_ = repository_.runtime_.WallTimeMs();
  const int64_t lead_ms = started_at_ms_ - lock_->acquired_at_ms();
  if (std::abs(lead_ms) <= kClockToleranceMs) return;
  started_at_ms_ = lock_->acquired_at_ms();
  warnings_.push_back(fmt::format(
      "this node's clock is {} that of backup target '{}', so the backup has the target's time",
      lead_ms > 0 ? "ahead of" : "behind", repository_.target_));
}

void Repository::Writer::RecordVerifications() {
  // A change to one of the newest objects might not change its time, which is coarse.
  int64_t newest_ms = 0;
  for (const auto& [hash, object] : stored_) newest_ms = std::max(newest_ms, object.modified_at_ms);
  MutexLock lock(repository_.mutex_);
  repository_.verifications_.clear();
  for (const auto& [hash, time] : verified_at_) {
    const auto stored = stored_.find(hash);
    if (stored != stored_.end() && stored->second.modified_at_ms < newest_ms)
      repository_.verifications_[hash] = {time, stored->second.modified_at_ms};
  }
}

Repository::Repository(std::string target, std::unique_ptr<ObjectStore> store, Runtime* runtime,
                       Duration lease)
    : target_(std::move(target)), store_(std::move(store)), runtime_(*runtime), lease_(lease) {}

StatusOr<std::vector<BackupInfo>> Repository::List() {
  VECTRON_ASSIGN_OR_RETURN(const auto manifests, ListObjects(kManifestsPrefix));
  std::vector<BackupInfo> backups;
  for (const auto& [name, object] : manifests) {
    StatusOr<BackupInfo> info = Describe(name);
    if (info.ok()) {
      backups.push_back(*std::move(info));
    } else if (IsUnreadable(info.status())) {
      backups.push_back({.backup = {target_, name}, .error = info.status()});
    } else if (ReasonOf(info.status()) != Reason::kBackupNotFound) {
      return info.status();
    }
  }
  std::sort(backups.begin(), backups.end(), [](const BackupInfo& a, const BackupInfo& b) {
    return std::tie(a.sequence, a.created_at_ms, a.backup.name) <
           std::tie(b.sequence, b.created_at_ms, b.backup.name);
  });
  return backups;
}

StatusOr<BackupInfo> Repository::Describe(const std::string& name) {
  VECTRON_ASSIGN_OR_RETURN(const Manifest manifest, ReadManifest(name));
  BackupInfo info;
  info.backup = {target_, name};
  info.created_at_ms = manifest.created_at_ms;
  info.sequence = manifest.sequence;
  info.key_id = manifest.key_id;
  info.label = manifest.label;
  info.cluster_id = manifest.cluster_id;
  info.missing_collections = manifest.missing_collections;
  info.api_key_count = manifest.api_keys.size();
  for (const BackupFile& file : DistinctFiles(manifest)) info.size_bytes += file.size_bytes;
  for (const CollectionBackup& collection : manifest.collections) {
    BackupInfo::Collection& summary = info.collections.emplace_back();
    summary.name = collection.settings.config.name;
    summary.shard_count = static_cast<uint32_t>(collection.shards.size());
    summary.aliases = collection.aliases;
    summary.point_count = collection.point_count();
  }
  return info;
}

StatusOr<Manifest> Repository::ReadManifest(const std::string& name) {
  const StatusOr<std::unique_ptr<ByteSource>> object = store_->Get(kManifestsPrefix + name);
  if (ReasonOf(object.status()) == Reason::kBackupNotFound) return NotFound(name);
  if (!object.ok()) return AnnotateWithTarget(object.status());
  const StatusOr<std::string> bytes = ReadAll(object->get(), kManifestBytesMax);
  StatusOr<Manifest> manifest = bytes.ok() ? DecodeManifest(*bytes) : bytes.status();
  if (manifest.ok()) return manifest;
  if (bytes.ok() && bytes->starts_with(kEncryptedObjectMagic))
    manifest = MakeError(Reason::kIncompatibleFormat, std::string(kNoKeyError));
  return AnnotateWithTarget(Annotate(manifest.status(), fmt::format("backup '{}'", name)));
}

StatusOr<std::unique_ptr<ByteSource>> Repository::OpenFile(const BackupFile& file) {
  for (const std::string& name : FileNames(file)) {
    StatusOr<std::unique_ptr<ByteSource>> object = store_->Get(kFilesPrefix + name);
    if (ReasonOf(object.status()) == Reason::kBackupNotFound) continue;
    if (!object.ok()) return AnnotateWithTarget(object.status());
    return std::make_unique<FileReader>(this, file, name, *std::move(object));
  }
  return AnnotateWithTarget(
      Corruption(fmt::format("file {} ({}) is missing", FileName(file), file.path)));
}

Status Repository::VerifyFile(const BackupFile& file, const CancellationCheck& check) {
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<ByteSource> source, OpenFile(file));
  return ForEachChunk(source.get(), [&](uint64_t, std::string_view) { return check(); });
}

void Repository::SetUrl(const std::string& url) {
  // Key files with the same path may differ, for example during a rotation.
  std::string configuration = url;
  for (const EncryptionKey& key : store_->keys()) configuration += "\n" + key.id;
  fingerprint_ = Sha256Hex(configuration);
}

StatusOr<bool> Repository::HasLock(const std::string& key) {
  VECTRON_ASSIGN_OR_RETURN(const auto locks, ListObjects(kLocksPrefix));
  return std::any_of(locks.begin(), locks.end(),
                     [&](const auto& lock) { return lock.second.key == key; });
}

Status Repository::MarkIntact(const std::vector<BackupFile>& files) {
  VECTRON_ASSIGN_OR_RETURN(const auto damaged, ListObjects(kDamagedPrefix));
  if (damaged.empty()) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const auto stored, ListObjects(kFilesPrefix));
  for (const BackupFile& file : files) {
    const std::string name = FindFile(file, stored);
    if (!damaged.contains(name)) continue;
    VECTRON_RETURN_IF_ERROR(AnnotateWithTarget(store_->Delete(kDamagedPrefix + name)));
  }
  return OkStatus();
}

StatusOr<std::function<bool(const BackupFile&)>> Repository::ListUsableFiles() {
  VECTRON_ASSIGN_OR_RETURN(auto files, ListObjects(kFilesPrefix));
  VECTRON_ASSIGN_OR_RETURN(auto damaged, ListObjects(kDamagedPrefix));
  return std::function<bool(const BackupFile&)>(
      [this, files = std::move(files), damaged = std::move(damaged)](const BackupFile& file) {
        const std::string name = FindFile(file, files);
        return !name.empty() && !damaged.contains(name) &&
               files.at(name).size_bytes == file.size_bytes;
      });
}

StatusOr<std::unique_ptr<TargetLock>> Repository::LockShared(const CancellationCheck& check) {
  for (const Deadline deadline = runtime_.Now() + kLockWaitMax; runtime_.Now() < deadline;) {
    auto lock =
        TargetLock::TryAcquire(store_.get(), TargetLock::Mode::kShared, &runtime_, lease_, check);
    if (!lock.ok()) return AnnotateWithTarget(lock.status());
    if (*lock != nullptr) return lock;
    VECTRON_RETURN_IF_ERROR(check());
    runtime_.SleepFor(kLockRetryDelay);
  }
  return AnnotateWithTarget(
      MakeError(Reason::kUnavailable, "it is locked by a garbage collection"));
}

StatusOr<std::unique_ptr<Repository::Writer>> Repository::BeginWrite(
    const std::string& name, const CancellationCheck& check) {
  VECTRON_RETURN_IF_ERROR(CheckNameUnused(name));
  const StatusOr<std::string> warning = store_->CreateIfMissing();
  if (!warning.ok()) return AnnotateWithTarget(warning.status());
  VECTRON_ASSIGN_OR_RETURN(std::unique_ptr<TargetLock> lock, LockShared(check));
  std::unique_ptr<Writer> writer(new Writer(this, name, std::move(lock)));
  if (!warning->empty()) writer->warnings_.push_back(*warning);
  VECTRON_ASSIGN_OR_RETURN(const std::vector<BackupInfo> backups, List());
  if (!backups.empty()) writer->sequence_ = std::min(backups.back().sequence, UINT64_MAX - 1) + 1;
  VECTRON_RETURN_IF_ERROR(writer->CheckKeys(backups));
  writer->ChooseStartTime();
  // No file is deleted while the lock is held, so the listing stays valid.
  VECTRON_ASSIGN_OR_RETURN(writer->stored_, ListObjects(kFilesPrefix));
  VECTRON_ASSIGN_OR_RETURN(const auto damaged, ListObjects(kDamagedPrefix));
  MutexLock verifications_lock(mutex_);
  for (const auto& [hash, verification] : verifications_) {
    const auto stored = writer->stored_.find(hash);
    if (stored != writer->stored_.end() && !damaged.contains(hash) &&
        stored->second.modified_at_ms == verification.modified_at_ms &&
        runtime_.Now() < verification.time + kVerificationLifetime) {
      writer->verified_at_[hash] = verification.time;
    }
  }
  return writer;
}

Status Repository::Delete(const std::string& name) {
  VECTRON_ASSIGN_OR_RETURN(const bool exists, Exists(name));
  if (!exists) return NotFound(name);
  // Request a garbage collection before the deletion, in case this process crashes right after it.
  // Request another one afterwards, because a concurrent garbage collection may have handled the
  // first request while the manifest still existed.
  RequestGc();
  VECTRON_RETURN_IF_ERROR(AnnotateWithTarget(store_->Delete(kManifestsPrefix + name)));
  RequestGc();
  return OkStatus();
}

Status Repository::CollectGarbage(const CancellationCheck& check) {
  if (is_gc_marker_missing_.exchange(false)) RequestGc();
  // Every operation that may leave garbage also leaves an object under locks/: the marker that
  // RequestGc writes or, if the operation crashed, the lock that it held.
  VECTRON_ASSIGN_OR_RETURN(const auto markers, ListObjects(kLocksPrefix));
  if (markers.empty()) return OkStatus();
  const auto lock =
      TargetLock::TryAcquire(store_.get(), TargetLock::Mode::kExclusive, &runtime_, lease_, check);
  if (!lock.ok() || *lock == nullptr) return AnnotateWithTarget(lock.status());
  if ((*lock)->gc_markers().empty()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(DeleteUnusedFiles(**lock, check));
  for (const std::string& key : (*lock)->gc_markers()) {
    VECTRON_RETURN_IF_ERROR(AnnotateWithTarget(store_->Delete(key)));
  }
  return OkStatus();
}

Status Repository::DeleteUnusedFiles(const TargetLock& lock, const CancellationCheck& check) {
  VECTRON_ASSIGN_OR_RETURN(const auto manifests, ListObjects(kManifestsPrefix));
  const StatusOr<std::set<std::string>> unfinished = unfinished_.Sweep(lock.acquired_at_ms());
  if (!unfinished.ok()) return AnnotateWithTarget(unfinished.status());
  std::set<std::string> used;
  for (const std::string& sha256 : *unfinished) used.insert(FileName({"", 0, sha256}));
  for (const auto& [name, object] : manifests) {
    VECTRON_RETURN_IF_ERROR(check());
    const StatusOr<Manifest> manifest = ReadManifest(name);
    if (ReasonOf(manifest.status()) == Reason::kBackupNotFound) continue;
    if (IsUnreadable(manifest.status())) {
      return Annotate(manifest.status(), "unused files are kept until this backup is deleted");
    }
    if (!manifest.ok()) return manifest.status();
    // Also keep the copies with earlier keys in the ring, which a read of this backup prefers.
    const std::span<const EncryptionKey> keys = store_->keys();
    for (const BackupFile& file : DistinctFiles(*manifest)) {
      const std::vector<std::string> names = FileNames(file);
      for (size_t i = 0; i < names.size(); ++i) {
        used.insert(names[i]);
        if (!keys.empty() && keys[i].id == manifest->key_id) break;
      }
    }
  }
  for (const char* prefix : {kFilesPrefix, kDamagedPrefix}) {
    VECTRON_ASSIGN_OR_RETURN(const auto files, ListObjects(prefix));
    for (const auto& [hash, object] : files) {
      // There may also be unrelated files under the prefix.
      if (!IsSha256Hex(hash) || used.contains(hash)) continue;
      VECTRON_RETURN_IF_ERROR(check());
      VECTRON_RETURN_IF_ERROR(AnnotateWithTarget(lock.CheckLease()));
      VECTRON_RETURN_IF_ERROR(AnnotateWithTarget(store_->Delete(prefix + hash)));
    }
  }
  for (const char* prefix : {kFilesPrefix, kManifestsPrefix}) {
    VECTRON_RETURN_IF_ERROR(AnnotateWithTarget(lock.CheckLease()));
    VECTRON_RETURN_IF_ERROR(AnnotateWithTarget(store_->DeleteIncomplete(prefix)));
  }
  if (!unfinished->empty()) RequestGc();  // For when they have expired.
  return OkStatus();
}

std::vector<std::string> Repository::FileNames(const BackupFile& file) const {
  std::vector<std::string> names;
  for (const EncryptionKey& key : store_->keys()) names.push_back(key.NameOf(file.sha256));
  if (names.empty()) names.push_back(file.sha256);
  return names;
}

std::string Repository::FileName(const BackupFile& file) const {
  return store_->keys().empty() ? file.sha256 : store_->keys().front().NameOf(file.sha256);
}

std::string Repository::FindFile(const BackupFile& file,
                                 const std::map<std::string, ObjectInfo>& stored) const {
  for (const std::string& name : FileNames(file)) {
    if (stored.contains(name)) return name;
  }
  return "";
}

Status Repository::CheckNameUnused(const std::string& name) {
  VECTRON_ASSIGN_OR_RETURN(const bool exists, Exists(name));
  if (!exists) return OkStatus();
  return MakeError(Reason::kBackupExists,
                   fmt::format("backup '{}' already exists in target '{}'", name, target_));
}

StatusOr<bool> Repository::Exists(const std::string& name) {
  VECTRON_ASSIGN_OR_RETURN(const auto manifests, ListObjects(kManifestsPrefix));
  return manifests.contains(name);
}

StatusOr<std::map<std::string, ObjectInfo>> Repository::ListObjects(const std::string& prefix) {
  const StatusOr<std::vector<ObjectInfo>> objects = store_->List(prefix);
  if (!objects.ok()) return AnnotateWithTarget(objects.status());
  std::map<std::string, ObjectInfo> by_name;
  for (const ObjectInfo& object : *objects) {
    if (!object.key.starts_with(prefix)) continue;
    std::string name = object.key.substr(prefix.size());
    if (IsPortableFileName(name)) by_name.emplace(std::move(name), object);
  }
  return by_name;
}

void Repository::RequestGc() {
  StringSource empty("");
  const Status stored =
      store_->Put(fmt::format("{}{:016x}", kGcMarkerPrefix, runtime_.NewSeed()), 0, &empty);
  if (stored.ok()) return;
  VECTRON_LOG_WARN("backup: {}", AnnotateWithTarget(stored).ToString());
  is_gc_marker_missing_ = true;
}

Status Repository::AnnotateWithTarget(const Status& status) const {
  return status.ok() ? status : Annotate(status, fmt::format("backup target '{}'", target_));
}

Status Repository::NotFound(const std::string& name) const {
  return MakeError(Reason::kBackupNotFound,
                   fmt::format("backup '{}' does not exist in target '{}'", name, target_));
}

}  // namespace vectron::backup
