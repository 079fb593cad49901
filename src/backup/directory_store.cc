#include "backup/directory_store.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <atomic>
#include <cerrno>
#include <filesystem>
#include <system_error>
#include <utility>

#include "backup/streams.h"
#include "base/atomic_file.h"
#include "base/logging.h"
#include "storage/file.h"
#include "storage/files.h"

namespace vectron::backup {
namespace {

// Name prefix of temporary files. It cannot collide with a key, because no key starts with a dot.
constexpr std::string_view kIncompletePrefix = ".incomplete-";
constexpr char kMarkerName[] = "VECTRON_BACKUPS";

// The file system layer reports an I/O error as INTERNAL, but an ObjectStore must report it as
// UNAVAILABLE. Any other status is returned unchanged.
Status ToObjectStoreError(const Status& status) {
  if (ReasonOf(status) != Reason::kInternal) return status;
  return MakeError(Reason::kUnavailable, std::string(status.message()));
}

class DirectoryObject final : public ByteSource {
 public:
  explicit DirectoryObject(storage::File file) : file_(std::move(file)) {}

  StatusOr<size_t> Read(std::span<char> buffer) override {
    const StatusOr<size_t> count = file_.ReadAt(offset_, buffer);
    if (!count.ok()) return ToObjectStoreError(count.status());
    offset_ += *count;
    return *count;
  }

 private:
  const storage::File file_;
  uint64_t offset_ = 0;
};

class DirectoryStore final : public ObjectStore {
 public:
  DirectoryStore(Runtime* runtime, std::string dir, DirectoryStoreOptions options)
      : runtime_(runtime), dir_(std::move(dir)), options_(std::move(options)) {
    std::error_code error;
    was_marker_seen_ = std::filesystem::exists(options_.record_path, error);
  }

  StatusOr<std::string> CreateIfMissing() override {
    VECTRON_ASSIGN_OR_RETURN(const bool exists, Exists());
    if (!exists) VECTRON_RETURN_IF_ERROR(ToObjectStoreError(MakeDirectories(dir_)));
    if (options_.is_in_data_dir) return std::string();
    if (!was_marker_seen_) {
      VECTRON_RETURN_IF_ERROR(ToObjectStoreError(CreateEmptyFile(PathOf(kMarkerName))));
      RecordMarker();
    }
    if (exists) return std::string();
    return fmt::format(
        "the directory {} did not exist and was created; check that it is on the intended file "
        "system",
        dir_);
  }

  Status Put(const std::string& key, uint64_t size_bytes, ByteSource* source) override {
    VECTRON_ASSIGN_OR_RETURN(const bool exists, Exists());
    if (!exists) return MissingError();
    const std::string directory = std::filesystem::path(PathOf(key)).parent_path();
    const std::string temporary =
        fmt::format("{}/{}{:016x}", directory, kIncompletePrefix, runtime_->NewSeed());
    Status status = MakeDirectories(directory);
    if (status.ok() && size_bytes > 0)
      status = storage::RequireFreeSpace(directory, size_bytes + options_.reserve_bytes);
    if (status.ok()) status = WriteDurably(temporary, source);
    if (status.ok()) status = storage::RenameDurably(temporary, PathOf(key));
    if (!status.ok()) storage::RemoveTree(temporary).IgnoreError();
    return ToObjectStoreError(status);
  }

  StatusOr<std::unique_ptr<ByteSource>> Get(const std::string& key) override {
    StatusOr<storage::File> file = storage::File::OpenForReading(PathOf(key));
    if (absl::IsNotFound(file.status())) {
      return MakeError(Reason::kBackupNotFound, std::string(file.status().message()));
    }
    if (!file.ok()) return ToObjectStoreError(file.status());
    return std::make_unique<DirectoryObject>(*std::move(file));
  }

  StatusOr<std::vector<ObjectInfo>> List(const std::string& prefix) override {
    VECTRON_RETURN_IF_ERROR(Exists().status());
    const StatusOr<std::vector<std::string>> names = storage::ListDirectory(PathOf(prefix));
    if (!names.ok()) return ToObjectStoreError(names.status());
    std::vector<ObjectInfo> objects;
    for (const std::string& name : *names) {
      if (!IsPortableFileName(name)) continue;
      const std::string path = PathOf(prefix + name);
      struct stat info;
      if (lstat(path.c_str(), &info) == 0) {
        objects.push_back({prefix + name, static_cast<uint64_t>(info.st_size),
                           info.st_mtim.tv_sec * 1000 + info.st_mtim.tv_nsec / 1'000'000});
      } else if (const int error = errno; error != ENOENT) {
        return MakeError(Reason::kUnavailable, fmt::format("cannot stat {}: {}", path,
                                                           std::generic_category().message(error)));
      }
    }
    return objects;
  }

  Status Delete(const std::string& key) override {
    const std::filesystem::path path = PathOf(key);
    std::error_code error;
    const bool existed = std::filesystem::remove(path, error);
    if (error) {
      return MakeError(Reason::kUnavailable,
                       fmt::format("cannot delete {}: {}", path.string(), error.message()));
    }
    // Make the deletion durable. Otherwise, a backup's manifest could reappear after a power loss,
    // although the data files that it lists have been deleted.
    return existed ? ToObjectStoreError(storage::SyncDirectory(path.parent_path())) : OkStatus();
  }

  Status DeleteIncomplete(const std::string& prefix) override {
    const StatusOr<std::vector<std::string>> names = storage::ListDirectory(PathOf(prefix));
    if (!names.ok()) return ToObjectStoreError(names.status());
    for (const std::string& name : *names) {
      if (name.starts_with(kIncompletePrefix)) VECTRON_RETURN_IF_ERROR(Delete(prefix + name));
    }
    return OkStatus();
  }

 private:
  // Fails if the directory is missing and must not be created.
  StatusOr<bool> Exists() {
    std::error_code error;
    std::filesystem::path path = dir_;
    const bool expects_marker = was_marker_seen_;
    if (std::filesystem::exists(PathOf(kMarkerName), error)) {
      RecordMarker();
    } else if (expects_marker) {
      return MakeError(Reason::kUnavailable,
                       fmt::format("{} does not exist any more: mount the file system of the "
                                   "backups, or create that file to start again without them",
                                   PathOf(kMarkerName)));
    }
    if (std::filesystem::exists(path, error)) {
      was_seen_ = true;
      return true;
    }
    if (!path.has_filename()) path = path.parent_path();  // Strip a trailing slash.
    if (options_.is_in_data_dir ||
        (!was_seen_ && std::filesystem::is_directory(path.parent_path(), error))) {
      return false;
    }
    return MissingError();
  }

  void RecordMarker() {
    if (was_marker_seen_.exchange(true) || options_.record_path.empty()) return;
    // A full data disk must not prevent a backup.
    const Status recorded = CreateEmptyFile(options_.record_path);
    if (!recorded.ok()) VECTRON_LOG_WARN("backup: {}", std::string(recorded.message()));
  }

  static Status CreateEmptyFile(const std::filesystem::path& path) {
    VECTRON_RETURN_IF_ERROR(MakeDirectories(path.parent_path()));
    VECTRON_RETURN_IF_ERROR(storage::File::OpenForWriting(path).status());
    return storage::SyncDirectory(path.parent_path());
  }

  Status MissingError() const {
    return MakeError(Reason::kUnavailable,
                     fmt::format("the directory {} does not exist: mount or create it", dir_));
  }

  static Status WriteDurably(const std::string& path, ByteSource* source) {
    VECTRON_ASSIGN_OR_RETURN(const storage::File file, storage::File::OpenForWriting(path));
    VECTRON_RETURN_IF_ERROR(ForEachChunk(source, [&](uint64_t offset, std::string_view chunk) {
      return file.WriteAt(offset, chunk);
    }));
    return file.Sync();
  }

  std::string PathOf(const std::string& key) const { return dir_ + "/" + key; }

  Runtime* const runtime_;
  const std::string dir_;
  const DirectoryStoreOptions options_;
  std::atomic<bool> was_seen_{false};
  std::atomic<bool> was_marker_seen_{false};
};

}  // namespace

std::unique_ptr<ObjectStore> MakeDirectoryStore(Runtime* runtime, std::string dir,
                                                DirectoryStoreOptions options) {
  return std::make_unique<DirectoryStore>(runtime, std::move(dir), std::move(options));
}

}  // namespace vectron::backup
