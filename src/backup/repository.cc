#include "backup/repository.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <tuple>
#include <utility>

#include "backup/streams.h"
#include "base/logging.h"
#include "base/random.h"
#include "base/sha256.h"

namespace vectron::backup {
namespace {

constexpr char kManifestsPrefix[] = "manifests/";
constexpr char kFilesPrefix[] = "files/";
constexpr char kCorruptPrefix[] = "corrupt/";

constexpr std::chrono::milliseconds kLockRetryDelay{250};
constexpr std::chrono::minutes kLockWaitMax{15};

// Whether the manifest was fetched but could not be decoded, as opposed to an I/O error.
bool IsUnreadable(const Status& status) {
  return ReasonOf(status) == Reason::kCorruption || ReasonOf(status) == Reason::kIncompatibleFormat;
}

}  // namespace

// Verifies a stored file while reading it, and writes a corrupt/<sha256> marker on a mismatch.
class Repository::FileReader final : public ByteSource {
 public:
  FileReader(Repository* repository, const BackupFile& file, std::unique_ptr<ByteSource> object)
      : repository_(*repository),
        sha256_(file.sha256),
        object_(std::move(object)),
        verified_(file, object_.get()) {}

  StatusOr<size_t> Read(std::span<char> buffer) override {
    const StatusOr<size_t> count = verified_.Read(buffer);
    if (count.ok()) return *count;
    if (ReasonOf(count.status()) == Reason::kCorruption) {
      repository_.PutMarker(kCorruptPrefix + sha256_);
    }
    return repository_.AnnotateWithTarget(count.status());
  }

 private:
  Repository& repository_;
  const std::string sha256_;
  const std::unique_ptr<ByteSource> object_;
  VerifyingSource verified_;
};

Repository::Writer::Writer(Repository* repository, std::string name,
                           std::unique_ptr<TargetLock> lock)
    : repository_(*repository), name_(std::move(name)), lock_(std::move(lock)) {}

Repository::Writer::~Writer() {
  if (has_uncommitted_files_) repository_.RequestGc();
}

bool Repository::Writer::Has(const BackupFile& file) const {
  const auto stored = stored_sizes_.find(file.sha256);
  return stored != stored_sizes_.end() && stored->second == file.size_bytes &&
         !corrupt_hashes_.contains(file.sha256);
}

Status Repository::Writer::Add(const BackupFile& file, ByteSource* source) {
  VECTRON_RETURN_IF_ERROR(repository_.AnnotateWithTarget(lock_->CheckLease()));
  VerifyingSource verified(file, source);
  // The hash is verified as the source is read, but ObjectStore::Put may skip reading if the size
  // is 0. Read the source here, or an empty object with a wrong hash could overwrite a file that
  // other backups share.
  if (file.size_bytes == 0) VECTRON_RETURN_IF_ERROR(ReadAll(&verified, 0).status());
  has_uncommitted_files_ = true;
  ObjectStore& store = *repository_.store_;
  VECTRON_RETURN_IF_ERROR(
      Annotate(store.Put(kFilesPrefix + file.sha256, file.size_bytes, &verified),
               fmt::format("copying {} to backup target '{}'", file.path, repository_.target_)));
  stored_sizes_[file.sha256] = file.size_bytes;
  if (corrupt_hashes_.erase(file.sha256) == 0) return OkStatus();
  return repository_.AnnotateWithTarget(store.Delete(kCorruptPrefix + file.sha256));
}

Status Repository::Writer::Commit(const Manifest& manifest) {
  // List the files again, in case a garbage collection deleted some. If the store's clock jumped or
  // this machine was suspended, the lock can look expired to others but valid to this process.
  VECTRON_ASSIGN_OR_RETURN(stored_sizes_, repository_.ListObjects(kFilesPrefix));
  for (const BackupFile& file : DistinctFiles(manifest)) {
    if (Has(file)) continue;
    return Corruption(fmt::format("the backup is missing file {} ({})", file.sha256, file.path));
  }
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
  has_uncommitted_files_ = false;
  return OkStatus();
}

Repository::Repository(std::string target, std::unique_ptr<ObjectStore> store, const Clock* clock,
                       Duration lease)
    : target_(std::move(target)), store_(std::move(store)), clock_(*clock), lease_(lease) {}

StatusOr<std::vector<BackupInfo>> Repository::List() {
  VECTRON_ASSIGN_OR_RETURN(const auto manifests, ListObjects(kManifestsPrefix));
  std::vector<BackupInfo> backups;
  for (const auto& [name, size_bytes] : manifests) {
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
    return std::tie(a.created_at_ms, a.backup.name) < std::tie(b.created_at_ms, b.backup.name);
  });
  return backups;
}

StatusOr<BackupInfo> Repository::Describe(const std::string& name) {
  VECTRON_ASSIGN_OR_RETURN(const Manifest manifest, ReadManifest(name));
  BackupInfo info;
  info.backup = {target_, name};
  info.created_at_ms = manifest.created_at_ms;
  info.label = manifest.label;
  for (const BackupFile& file : DistinctFiles(manifest)) info.size_bytes += file.size_bytes;
  for (const CollectionBackup& collection : manifest.collections) {
    BackupInfo::Collection& summary = info.collections.emplace_back();
    summary.name = collection.settings.config.name;
    summary.shard_count = collection.settings.config.shard_count;
    for (const ShardBackup& shard : collection.shards) summary.point_count += shard.point_count;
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
  return AnnotateWithTarget(Annotate(manifest.status(), fmt::format("backup '{}'", name)));
}

StatusOr<std::unique_ptr<ByteSource>> Repository::OpenFile(const BackupFile& file) {
  StatusOr<std::unique_ptr<ByteSource>> object = store_->Get(kFilesPrefix + file.sha256);
  if (ReasonOf(object.status()) == Reason::kBackupNotFound) {
    return AnnotateWithTarget(
        Corruption(fmt::format("file {} ({}) is missing", file.sha256, file.path)));
  }
  if (!object.ok()) return AnnotateWithTarget(object.status());
  return std::make_unique<FileReader>(this, file, *std::move(object));
}

StatusOr<std::unique_ptr<Repository::Writer>> Repository::BeginWrite(
    const std::string& name, const CancellationCheck& check) {
  VECTRON_RETURN_IF_ERROR(CheckNameUnused(name));
  for (const Deadline deadline = clock_.Now() + kLockWaitMax; clock_.Now() < deadline;) {
    auto lock = TargetLock::TryAcquire(store_.get(), TargetLock::Mode::kShared, &clock_, lease_);
    if (!lock.ok()) return AnnotateWithTarget(lock.status());
    if (*lock == nullptr) {
      VECTRON_RETURN_IF_ERROR(check());
      SleepUntil(SystemClock().Now() + kLockRetryDelay);
      continue;
    }
    // No file is deleted while the lock is held, so the listing stays valid.
    std::unique_ptr<Writer> writer(new Writer(this, name, *std::move(lock)));
    VECTRON_ASSIGN_OR_RETURN(writer->stored_sizes_, ListObjects(kFilesPrefix));
    VECTRON_ASSIGN_OR_RETURN(const auto corrupt, ListObjects(kCorruptPrefix));
    for (const auto& [hash, size_bytes] : corrupt) writer->corrupt_hashes_.insert(hash);
    return writer;
  }
  return AnnotateWithTarget(
      MakeError(Reason::kUnavailable, "it is locked by a garbage collection"));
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

Status Repository::ApplyRetention(const std::string& name, uint32_t keep_count) {
  VECTRON_ASSIGN_OR_RETURN(const BackupInfo kept, Describe(name));
  VECTRON_ASSIGN_OR_RETURN(std::vector<BackupInfo> others, List());
  std::erase_if(others, [&](const BackupInfo& other) {
    return !other.error.ok() || other.label != kept.label || other.backup.name == name;
  });
  for (size_t i = 0; i < others.size() && others.size() - i >= keep_count; ++i) {
    const Status deleted = Delete(others[i].backup.name);
    if (ReasonOf(deleted) != Reason::kBackupNotFound) VECTRON_RETURN_IF_ERROR(deleted);
  }
  return OkStatus();
}

Status Repository::CollectGarbage(const CancellationCheck& check) {
  if (is_gc_marker_missing_.exchange(false)) RequestGc();
  // Every operation that may leave garbage also leaves an object under locks/: the marker that
  // RequestGc writes or, if the operation crashed, the lock that it held.
  VECTRON_ASSIGN_OR_RETURN(const auto markers, ListObjects(kLocksPrefix));
  if (markers.empty()) return OkStatus();
  const auto lock =
      TargetLock::TryAcquire(store_.get(), TargetLock::Mode::kExclusive, &clock_, lease_);
  if (!lock.ok() || *lock == nullptr) return AnnotateWithTarget(lock.status());
  if ((*lock)->stale_keys().empty()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(DeleteUnusedFiles(**lock, check));
  for (const std::string& key : (*lock)->stale_keys()) {
    VECTRON_RETURN_IF_ERROR(AnnotateWithTarget(store_->Delete(key)));
  }
  return OkStatus();
}

Status Repository::DeleteUnusedFiles(const TargetLock& lock, const CancellationCheck& check) {
  VECTRON_ASSIGN_OR_RETURN(const auto manifests, ListObjects(kManifestsPrefix));
  std::set<std::string> used;
  for (const auto& [name, size_bytes] : manifests) {
    VECTRON_RETURN_IF_ERROR(check());
    const StatusOr<Manifest> manifest = ReadManifest(name);
    if (ReasonOf(manifest.status()) == Reason::kBackupNotFound) continue;
    if (IsUnreadable(manifest.status())) {
      return Annotate(manifest.status(), "unused files are kept until this backup is deleted");
    }
    if (!manifest.ok()) return manifest.status();
    for (BackupFile& file : DistinctFiles(*manifest)) used.insert(std::move(file.sha256));
  }
  for (const std::string prefix : {kFilesPrefix, kCorruptPrefix}) {
    VECTRON_ASSIGN_OR_RETURN(const auto objects, ListObjects(prefix));
    for (const auto& [hash, size_bytes] : objects) {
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
  return OkStatus();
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

StatusOr<std::map<std::string, uint64_t>> Repository::ListObjects(const std::string& prefix) {
  const StatusOr<std::vector<ObjectInfo>> objects = store_->List(prefix);
  if (!objects.ok()) return AnnotateWithTarget(objects.status());
  std::map<std::string, uint64_t> sizes;
  for (const ObjectInfo& object : *objects) {
    if (!object.key.starts_with(prefix)) continue;
    std::string name = object.key.substr(prefix.size());
    if (IsPortableFileName(name)) sizes.emplace(std::move(name), object.size_bytes);
  }
  return sizes;
}

bool Repository::PutMarker(const std::string& key) {
  StringSource empty("");
  const Status stored = AnnotateWithTarget(store_->Put(key, 0, &empty));
  if (!stored.ok()) VECTRON_LOG_WARN("backup: {}", stored.ToString());
  return stored.ok();
}

void Repository::RequestGc() {
  if (!PutMarker(fmt::format("{}{:016x}", kGcMarkerPrefix, RandomSeed())))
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
