#include "storage/file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

namespace vectron::storage {

StatusOr<File> File::OpenForReading(const std::string& path) { return Open(path, O_RDONLY); }

StatusOr<File> File::OpenForWriting(const std::string& path) {
  return Open(path, O_WRONLY | O_CREAT);
}

StatusOr<File> File::Open(const std::string& path, int flags) {
  File file(path, -1);
  // Without O_NONBLOCK, opening a named pipe would hang.
  file.fd_ = open(path.c_str(), flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0644);
  if (file.fd_ < 0 && errno == ENOENT && (flags & O_CREAT) == 0) {
    return absl::NotFoundError(path + " does not exist");
  }
  struct stat info;
  if (file.fd_ < 0 || fstat(file.fd_, &info) != 0) return file.LastError("open");
  if (!S_ISREG(info.st_mode)) return Internal(path + " is not a regular file");
  return file;
}

File::~File() {
  if (fd_ >= 0) close(fd_);
}

StatusOr<size_t> File::ReadAt(uint64_t offset, std::span<char> buffer) const {
  while (true) {
    const ssize_t count = pread(fd_, buffer.data(), buffer.size(), static_cast<off_t>(offset));
    if (count >= 0) return static_cast<size_t>(count);
    if (errno != EINTR) return LastError("read");
  }
}

Status File::WriteAt(uint64_t offset, std::string_view bytes) const {
  while (!bytes.empty()) {
    const ssize_t count = pwrite(fd_, bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return LastError("write");
    bytes.remove_prefix(static_cast<size_t>(count));
    offset += static_cast<uint64_t>(count);
  }
  return OkStatus();
}

Status File::Sync() const { return fsync(fd_) == 0 ? OkStatus() : LastError("sync"); }

Status File::LastError(std::string_view action) const {
  const int error = errno;
  const bool is_full = error == ENOSPC || error == EDQUOT || error == EFBIG;
  return MakeError(
      is_full ? Reason::kDiskFull : Reason::kInternal,
      fmt::format("cannot {} {}: {}", action, path_, std::generic_category().message(error)));
}

Status RequireFreeSpace(const std::string& dir, uint64_t bytes) {
  std::error_code error;
  const uint64_t free_bytes = std::filesystem::space(dir, error).available;
  if (error) return Internal(fmt::format("cannot stat {}: {}", dir, error.message()));
  if (free_bytes >= bytes) return OkStatus();
  return MakeError(Reason::kDiskFull, fmt::format("{} has {} MiB free, but {} MiB are needed", dir,
                                                  free_bytes >> 20, (bytes >> 20) + 1));
}

}  // namespace vectron::storage
