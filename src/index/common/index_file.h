#pragma once

#include <unistd.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/error.h"

namespace vectron::index {

// Index files store numbers in the byte order of the machine, without alignment.
template <typename T>
T LoadUnaligned(const char* bytes) {
  T value;
  std::memcpy(&value, bytes, sizeof(T));
  return value;
}

template <typename T>
void AppendBytesOf(const T& value, std::string* bytes) {
  bytes->append(reinterpret_cast<const char*>(&value), sizeof(T));
}

// Owns the path of an immutable file of an index. The file is deleted when its last user lets go,
// unless it is kept for the next start. Thread-safe.
class IndexFile {
 public:
  explicit IndexFile(std::string path) : path_(std::move(path)) {}
  ~IndexFile() {
    if (!is_kept_) unlink(path_.c_str());
  }
  IndexFile(const IndexFile&) = delete;
  IndexFile& operator=(const IndexFile&) = delete;

  const std::string& path() const { return path_; }
  std::string name() const { return path_.substr(path_.rfind('/') + 1); }
  void set_is_kept(bool is_kept) { is_kept_ = is_kept; }

 private:
  const std::string path_;
  std::atomic<bool> is_kept_{false};
};

using IndexFilePtr = std::shared_ptr<IndexFile>;

// Keeps an index file open. Reads fail with OVERLOADED if the process is out of descriptors or
// memory, and otherwise with CORRUPTION or INCOMPATIBLE_FORMAT.
class IndexFileReader {
 public:
  // A file ends with a directory (see WrapWithChecksum), and then the offset of that.
  struct Directory {
    std::string bytes;
    uint64_t offset = 0;
    uint64_t file_bytes = 0;
  };

  // `file` must outlive this object.
  explicit IndexFileReader(const IndexFile& file);
  ~IndexFileReader();
  IndexFileReader(const IndexFileReader&) = delete;
  IndexFileReader& operator=(const IndexFileReader&) = delete;

  // Starts to read a range into the operating system's cache.
  void Prefetch(uint64_t offset, size_t size_bytes) const;
  // Appends `padding_bytes` zeros.
  StatusOr<std::string> Read(uint64_t offset, size_t size_bytes, size_t padding_bytes = 0) const;
  StatusOr<Directory> ReadDirectory(std::string_view magic, uint32_t format) const;

 private:
  Status LastError() const;

  const std::string& path_;
  const int fd_;
  Status status_;
};

}  // namespace vectron::index
