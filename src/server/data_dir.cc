#include "server/data_dir.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "server/membership/identity.h"
#include "server/membership/mirrored_file.h"
#include "storage/files.h"
#include "storage/quarantine.h"

namespace vectron::server {
namespace {

namespace fs = std::filesystem;

// Covers every file in the directory. Format 1 was written by builds before the first release.
constexpr int kFormatVersion = 3;
constexpr int kFormatOfVersion1 = 2;
constexpr std::string_view kFormatPrefix = "vectron data, format ";

Status SystemError(const std::string& path, std::string_view what, int error) {
  const std::string message = fmt::format("{}: {}: {}", path, what, std::strerror(error));
  if (error == ENOSPC || error == EDQUOT) return MakeError(Reason::kDiskFull, message);
  return MakeError(Reason::kUnavailable, message);
}

// Locks `dir`, or returns an error that names the process holding the lock. The LOCK file remains
// after the process exits; the directory is locked only while a process holds an flock on the file.
StatusOr<int> TakeLock(const std::string& dir) {
  const std::string path = dir + "/LOCK";
  const int fd = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  if (fd < 0) return SystemError(path, "cannot open", errno);
  if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
    const int error = errno;
    close(fd);
    if (error != EWOULDBLOCK) return SystemError(path, "cannot lock", error);
    const auto holder = ReadWholeFile(path);
    std::string_view pid = holder.ok() && holder->has_value() ? **holder : std::string_view();
    while (!pid.empty() && pid.back() == '\n') pid.remove_suffix(1);
    return absl::AlreadyExistsError(
        fmt::format("{} is in use by another process, pid {}; stop that process or choose another "
                    "directory with --data-dir",
                    dir, pid.empty() ? "unknown" : pid));
  }
  // Write before truncating, so that the write reuses the file's block and succeeds on a full disk.
  // The pid is informational: the lock is valid even if the pid cannot be written.
  const std::string pid = fmt::format("{}\n", getpid());
  const bool written = pwrite(fd, pid.data(), pid.size(), 0) >= 0;
  std::ignore = ftruncate(fd, written ? static_cast<off_t>(pid.size()) : 0);
  return fd;
}

StatusOr<int> ReadFormat(const std::string& dir) {
  const std::string path = dir + "/FORMAT";
  VECTRON_ASSIGN_OR_RETURN(const auto text, ReadWholeFile(path));
  std::string_view rest = text.has_value() ? *text : std::string_view();
  int version = 0;
  if (rest.substr(0, kFormatPrefix.size()) != kFormatPrefix) {
    return Corruption(fmt::format("{}: does not begin with '{}'", path, kFormatPrefix));
  }
  rest.remove_prefix(kFormatPrefix.size());
  const auto [end, error] = std::from_chars(rest.data(), rest.data() + rest.size(), version);
  if (error != std::errc() || version < 1 ||
      std::string_view(end, rest.data() + rest.size() - end) != "\n") {
    return Corruption(fmt::format("{}: the format version is malformed", path));
  }
  if (version > kFormatVersion) {
    return MakeError(Reason::kIncompatibleFormat,
                     fmt::format("{}: the data directory has format {}, written by a newer version "
                                 "of vectron; this version supports formats up to {}",
                                 path, version, kFormatVersion));
  }
  if (version < kFormatOfVersion1) {
    return MakeError(
        Reason::kIncompatibleFormat,
        fmt::format(
            "{}: the data directory has format {}, which this version of vectron no longer reads; "
            "serve it with the old binary, export the collections with `vectron export`, and "
            "import them into a new data directory",
            path, version));
  }
  return version;
}

// Changes the one digit in place, because the file's inode identifies the directory
// (membership/address_file.cc). Each shard converts itself when it is opened.
Status RaiseFormat(const std::string& path) {
  const int fd = open(path.c_str(), O_WRONLY | O_CLOEXEC);
  if (fd < 0) return SystemError(path, "cannot open", errno);
  const char digit = '0' + kFormatVersion;
  const bool is_written = pwrite(fd, &digit, 1, kFormatPrefix.size()) == 1 && fsync(fd) == 0;
  const int error = errno;
  close(fd);
  return is_written ? OkStatus() : SystemError(path, "cannot write", error);
}

// Whether a file system, Git or a file manager puts a file with this name into empty directories.
bool IsIgnoredFile(std::string_view name) {
  return name == "lost+found" || name == ".gitkeep" || name == ".gitignore" || name == ".DS_Store";
}

// Whether a node writes this file before it has an identity, or keeps it when its data is erased.
// None of them depends on the directory's format.
bool IsFileOfEmptyNode(std::string_view name) {
  return name == "ports.json" || name == "ports.json.tmp" || name == "identity.tmp" ||
         name == "identity.copy.tmp" || name == "ERASE" || name == "backups";
}

// Returns whether the directory has files whose format matters. A gateway's directory never has
// any. Fails if it has such files but no FORMAT file.
StatusOr<bool> HoldsData(const std::string& dir) {
  VECTRON_ASSIGN_OR_RETURN(std::vector<std::string> names, storage::ListDirectory(dir));
  const bool has_format = std::erase(names, "FORMAT") > 0;
  const bool has_lock = std::erase(names, "LOCK") > 0;
  std::erase_if(names, [&](const std::string& name) {
    // In a directory that no node has used, a file such as ports.json belongs to someone else.
    return IsIgnoredFile(name) || name == "FORMAT.tmp" ||
           ((has_format || has_lock) && IsFileOfEmptyNode(name));
  });
  if (names.empty() || has_format) return !names.empty();
  // FORMAT is created before the subdirectories, so if they exist, FORMAT has been lost. Report
  // corruption only if at least two exist, because an unrelated directory could contain one of
  // these names by coincidence.
  std::vector<std::string> known_dirs;
  for (const char* name : {"placement", "raft", "shards"}) {
    if (std::count(names.begin(), names.end(), name) > 0) known_dirs.emplace_back(name);
  }
  if (known_dirs.size() > 1) {
    return Corruption(fmt::format("{}/FORMAT is missing, but the directory contains {}", dir,
                                  fmt::join(known_dirs, " and ")));
  }
  return InvalidArgument(
      fmt::format("{} is not a vectron data directory: it contains '{}' but no FORMAT file", dir,
                  names.front()));
}

// Checks the FORMAT file of the locked directory. A directory without data counts as new, whatever
// that file says.
Status CheckOrWriteFormat(const std::string& dir) {
  const std::string path = dir + "/FORMAT";
  const StatusOr<bool> holds_data = HoldsData(dir);
  const StatusOr<int> format = holds_data.ok() ? ReadFormat(dir) : holds_data.status();
  if (format.ok()) return *format == kFormatOfVersion1 ? RaiseFormat(path) : OkStatus();
  if (holds_data.value_or(true)) {
    Status status = format.status();
    // An identity that this version can read shows that the directory is in this version's format.
    if (ReasonOf(status) != Reason::kCorruption || !LoadIdentity(dir).ok()) {
      return status;
    }
    VECTRON_LOG_WARN("{}; writing it again", std::string(status.message()));
    VECTRON_RETURN_IF_ERROR(storage::Quarantine(QuarantinePathOf(dir)).Keep(path, status));
  } else {
    // The directory may have existed. This fails if it is a volume that belongs to another user, in
    // which case the modes of the subdirectories protect the data.
    std::error_code error;
    fs::permissions(dir, fs::perms::owner_all, error);
  }
  return WriteFileAtomically(path, fmt::format("{}{}\n", kFormatPrefix, kFormatVersion));
}

}  // namespace

StatusOr<std::unique_ptr<DataDir>> DataDir::Open(const std::string& path, Upgrade upgrade) {
  VECTRON_RETURN_IF_ERROR(MakeDirectories(path));
  std::error_code error;
  const std::string absolute = fs::canonical(path, error);
  if (error) return SystemError(path, "cannot open the data directory", error.value());
  // Locking writes to the directory. One in another format or with unrelated files must stay
  // untouched.
  const StatusOr<bool> holds_data = HoldsData(absolute);
  if (ReasonOf(holds_data.status()) == Reason::kInvalidArgument) return holds_data.status();
  const StatusOr<int> format = ReadFormat(absolute);
  if (holds_data.value_or(true) && ReasonOf(format.status()) == Reason::kIncompatibleFormat)
    return format.status();
  if (upgrade == Upgrade::kRefused && format.value_or(0) == kFormatOfVersion1) {
    return MakeError(Reason::kIncompatibleFormat,
                     fmt::format("{}: version 1.0 wrote this data directory, and could not open it "
                                 "after this version has; to upgrade without a way back, take a "
                                 "backup and remove --cluster-version-max",
                                 absolute));
  }
  VECTRON_ASSIGN_OR_RETURN(const int lock_fd, TakeLock(absolute));
  std::unique_ptr<DataDir> dir(new DataDir(absolute, lock_fd));
  if (upgrade != Upgrade::kNotNeeded || !format.ok())
    VECTRON_RETURN_IF_ERROR(CheckOrWriteFormat(absolute));
  VECTRON_RETURN_IF_ERROR(storage::RemoveTree(dir->salvage_path()));
  if (fs::exists(absolute + "/ERASE", error)) VECTRON_RETURN_IF_ERROR(dir->Erase());
  return dir;
}

DataDir::~DataDir() { close(lock_fd_); }

std::string DataDir::quarantine_path() const { return QuarantinePathOf(path_); }

StatusOr<bool> DataDir::HasLog() const {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names,
                           storage::ListDirectory(raft_path()));
  return std::any_of(names.begin(), names.end(),
                     [](const std::string& name) { return name.ends_with(".log"); });
}

Status DataDir::WritePortsFile(const std::string& json) {
  return WriteFileAtomically(path_ + "/ports.json", json);
}

Status DataDir::Erase() {
  const std::string marker = path_ + "/ERASE";
  VECTRON_RETURN_IF_ERROR(WriteFileAtomically(marker, ""));
  std::error_code error;
  for (fs::directory_iterator it(path_, error), end; !error && it != end; it.increment(error)) {
    const std::string name = it->path().filename();
    if (name == "LOCK" || name == "FORMAT" || name == "ERASE" || IsIgnoredFile(name)) continue;
    if (it->path() == backups_path()) continue;
    fs::remove_all(it->path(), error);
    if (error) return SystemError(it->path(), "cannot delete", error.value());
  }
  if (error) return SystemError(path_, "cannot list", error.value());
  VECTRON_RETURN_IF_ERROR(storage::SyncDirectory(path_));
  if (unlink(marker.c_str()) != 0) return SystemError(marker, "cannot delete", errno);
  return storage::SyncDirectory(path_);
}

bool IsDataDirInUse(const Status& status) {
  return status.code() == absl::StatusCode::kAlreadyExists && ReasonOf(status) == Reason::kNone;
}

}  // namespace vectron::server
