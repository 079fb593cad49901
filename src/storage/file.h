#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "base/error.h"

namespace vectron::storage {

// An open regular file. Errors are DISK_FULL or INTERNAL unless noted, and their messages include
// the path. Thread-safe.
class File {
 public:
  // Rejects symbolic links and special files. If the file does not exist, returns a plain NOT_FOUND
  // status, with no error reason attached.
  static StatusOr<File> OpenForReading(const std::string& path);
  // Creates the file if it is missing, and keeps its contents otherwise.
  static StatusOr<File> OpenForWriting(const std::string& path);

  File(File&& other) noexcept : path_(std::move(other.path_)), fd_(std::exchange(other.fd_, -1)) {}
  File& operator=(File&&) = delete;
  ~File();

  // Reads at most `buffer.size()` bytes and returns the number of bytes read, or 0 at end of file.
  StatusOr<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const;
  Status WriteAt(uint64_t offset, std::string_view bytes) const;
  Status Sync() const;

 private:
  File(std::string path, int fd) : path_(std::move(path)), fd_(fd) {}
  static StatusOr<File> Open(const std::string& path, int flags);
  // Converts errno to a Status whose message names `action` and the path.
  Status LastError(std::string_view action) const;

  std::string path_;
  int fd_;
};

// Returns DISK_FULL unless the file system of `dir` has `bytes` of free space.
Status RequireFreeSpace(const std::string& dir, uint64_t bytes);

}  // namespace vectron::storage
