#include "cluster/raft/snapshot_files.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <string_view>

#include "base/string_map.h"

namespace vectron::cluster {
namespace {

namespace fs = std::filesystem;

constexpr size_t kFilesMax = 100'000;
constexpr size_t kPathBytesMax = 1'024;
constexpr size_t kNameBytesMax = 255;
constexpr uint64_t kTotalBytesMax = uint64_t{1} << 50;

Status ErrnoStatus(std::string_view what, const std::string& path, int error) {
  const std::string message = fmt::format("cannot {} {}: {}", what, path, std::strerror(error));
  if (error == ENOSPC || error == EDQUOT) return MakeError(Reason::kDiskFull, message);
  return Internal(message);
}

bool IsValidFileName(std::string_view name) {
  return !name.empty() && name.size() <= kNameBytesMax && name != "." && name != ".." &&
         std::all_of(name.begin(), name.end(), [](char c) { return c > ' ' && c < '\x7f'; });
}

// Returns true for valid names separated by '/', with an optional trailing '/'.
bool IsValidRelativePath(std::string_view path) {
  if (path.ends_with('/')) path.remove_suffix(1);
  for (;;) {
    const size_t end = path.find('/');
    if (!IsValidFileName(path.substr(0, end))) return false;
    if (end == std::string_view::npos) return true;
    path.remove_prefix(end + 1);
  }
}

Status FsyncSnapshotDir(const std::string& path) {
  const net::OwnedFd fd(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!fd || fsync(fd.get()) != 0) return ErrnoStatus("sync", path, errno);
  return OkStatus();
}

}  // namespace

StatusOr<std::vector<SnapshotFile>> ListSnapshot(const std::string& dir) {
  std::vector<SnapshotFile> files;
  std::error_code error;
  for (fs::recursive_directory_iterator entry(dir, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string path = fs::relative(entry->path(), dir, error).string();
    const fs::file_status status = entry->symlink_status(error);
    if (fs::is_directory(status)) {
      if (fs::is_empty(entry->path(), error)) files.push_back({path + "/", 0});
    } else if (fs::is_regular_file(status)) {
      files.push_back({path, entry->file_size(error)});
    } else if (!error) {
      return Internal(
          fmt::format("{} is neither a regular file nor a directory", entry->path().string()));
    }
    if (error) break;
  }
  if (error) return Internal(fmt::format("cannot list {}: {}", dir, error.message()));
  std::sort(files.begin(), files.end(),
            [](const SnapshotFile& a, const SnapshotFile& b) { return a.path < b.path; });
  return files;
}

Status CheckSnapshotFiles(const std::vector<SnapshotFile>& files) {
  if (files.size() > kFilesMax) {
    return InvalidArgument(fmt::format("snapshot has too many files: {}", files.size()));
  }
  uint64_t total_bytes = 0;
  StringSet paths;
  for (const SnapshotFile& file : files) {
    if (file.path.size() > kPathBytesMax || !IsValidRelativePath(file.path)) {
      return InvalidArgument(fmt::format("snapshot contains the invalid path '{}'",
                                         std::string_view(file.path).substr(0, kPathBytesMax)));
    }
    if (!paths.insert(file.path).second) {
      return InvalidArgument(fmt::format("snapshot contains the path '{}' twice", file.path));
    }
    if (file.path.ends_with('/') && file.size_bytes > 0) {
      return InvalidArgument(fmt::format("snapshot directory '{}' has a nonzero size", file.path));
    }
    if (file.size_bytes > kTotalBytesMax || (total_bytes += file.size_bytes) > kTotalBytesMax) {
      return InvalidArgument(fmt::format("snapshot exceeds the limit of {} bytes", kTotalBytesMax));
    }
  }
  return OkStatus();
}

uint64_t TotalBytes(const std::vector<SnapshotFile>& files) {
  uint64_t total = 0;
  for (const SnapshotFile& file : files) total += file.size_bytes;
  return total;
}

// Reading ----------------------------------------------------------------------------

// position_ is a byte offset in the concatenation of all files. offset_ is within the current file.
void SnapshotReader::SeekTo(uint64_t position) {
  position_ = position;
  offset_ = position;
  fd_ = net::OwnedFd();
  for (file_index_ = 0; file_index_ < files_.size() && offset_ >= files_[file_index_].size_bytes;
       ++file_index_) {
    offset_ -= files_[file_index_].size_bytes;
  }
}

StatusOr<SnapshotChunk> SnapshotReader::Next(size_t bytes_max) {
  SnapshotChunk chunk;
  chunk.set_offset(position_);
  if (file_index_ < files_.size()) {
    const SnapshotFile& file = files_[file_index_];
    const std::string path = dir_ + "/" + file.path;
    if (!fd_) fd_ = net::OwnedFd(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
    if (!fd_) return ErrnoStatus("open", path, errno);
    std::string& data = *chunk.mutable_data();
    data.resize(std::min<uint64_t>(bytes_max, file.size_bytes - offset_));
    for (size_t read = 0; read < data.size();) {
      const ssize_t bytes_read = pread(fd_.get(), data.data() + read, data.size() - read,
                                       static_cast<off_t>(offset_ + read));
      if (bytes_read < 0 && errno == EINTR) continue;
      if (bytes_read < 0) return ErrnoStatus("read", path, errno);
      if (bytes_read == 0)
        return Internal(fmt::format("{} was truncated while it was being read", path));
      read += static_cast<size_t>(bytes_read);
    }
    offset_ += data.size();
    position_ += data.size();
    while (file_index_ < files_.size() && offset_ == files_[file_index_].size_bytes) {
      ++file_index_;
      offset_ = 0;
      fd_ = net::OwnedFd();
    }
  }
  chunk.set_checksum(ChecksumOf(chunk));
  chunk.set_is_last(file_index_ == files_.size());
  return chunk;
}

// Writing ----------------------------------------------------------------------------

Status SnapshotWriter::Begin() {
  std::error_code error;
  fs::create_directories(dir_, error);
  if (error) return ErrnoStatus("create", dir_, error.value());
  return NextFile();
}

Status SnapshotWriter::NextFile() {
  for (;;) {
    if (fd_ && fdatasync(fd_.get()) != 0) return ErrnoStatus("sync", dir_, errno);
    fd_ = net::OwnedFd();
    if (next_file_ == files_.size()) return OkStatus();
    const SnapshotFile& file = files_[next_file_++];
    VECTRON_RETURN_IF_ERROR(MakeFile(file));
    file_bytes_remaining_ = file.size_bytes;
    if (file_bytes_remaining_ > 0) return OkStatus();
  }
}

Status SnapshotWriter::MakeFile(const SnapshotFile& file) {
  const std::string path = dir_ + "/" + file.path;
  std::error_code error;
  fs::create_directories(fs::path(path).parent_path(), error);
  if (error) return ErrnoStatus("create the parent directory of", path, error.value());
  if (file.path.ends_with('/')) return OkStatus();
  fd_ =
      net::OwnedFd(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0644));
  return fd_ ? OkStatus() : ErrnoStatus("create", path, errno);
}

Status SnapshotWriter::Write(const SnapshotChunk& chunk) {
  const bool is_valid = chunk.offset() == received_bytes_ &&
                        chunk.data().size() <= file_bytes_remaining_ &&
                        chunk.is_last() == (chunk.data().size() == remaining_bytes());
  if (!is_valid || (chunk.data().empty() && !chunk.is_last())) {
    return InvalidArgument(fmt::format(
        "unexpected snapshot chunk of {} bytes at offset {}; {} bytes were received so far",
        chunk.data().size(), chunk.offset(), received_bytes_));
  }
  if (chunk.checksum() != ChecksumOf(chunk)) {
    return InvalidArgument(
        fmt::format("snapshot chunk at offset {} is corrupt (checksum mismatch)", chunk.offset()));
  }
  for (std::string_view unwritten = chunk.data(); !unwritten.empty();) {
    const ssize_t written = write(fd_.get(), unwritten.data(), unwritten.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return ErrnoStatus("write to", dir_, errno);
    unwritten.remove_prefix(static_cast<size_t>(written));
  }
  received_bytes_ += chunk.data().size();
  file_bytes_remaining_ -= chunk.data().size();
  if (file_bytes_remaining_ == 0) VECTRON_RETURN_IF_ERROR(NextFile());
  return chunk.is_last() ? SyncDirectories() : OkStatus();
}

Status SnapshotWriter::SyncDirectories() const {
  VECTRON_RETURN_IF_ERROR(FsyncSnapshotDir(dir_));
  std::error_code error;
  for (fs::recursive_directory_iterator entry(dir_, error), end; !error && entry != end;
       entry.increment(error)) {
    if (entry->is_directory(error))
      VECTRON_RETURN_IF_ERROR(FsyncSnapshotDir(entry->path().string()));
  }
  return error ? ErrnoStatus("list", dir_, error.value()) : OkStatus();
}

}  // namespace vectron::cluster
