#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>

#include "base/error.h"
#include "base/runtime.h"

namespace vectron::index {

// Writes a new checkpoint file at a limited rate. Errors are DISK_FULL or INTERNAL and include the
// path. A partial file is not removed. Not thread-safe.
class RateLimitedFile {
 public:
  // A `bytes_per_second_max` of 0 means no limit.
  RateLimitedFile(std::string path, Runtime* runtime, uint64_t bytes_per_second_max)
      : path_(std::move(path)),
        runtime_(*runtime),
        bytes_per_second_max_(bytes_per_second_max),
        start_(runtime->Now()) {}
  ~RateLimitedFile();
  RateLimitedFile(const RateLimitedFile&) = delete;
  RateLimitedFile& operator=(const RateLimitedFile&) = delete;

  // Creates or truncates the file.
  Status Open();
  Status Write(std::initializer_list<std::span<const std::byte>> parts);
  // Sleeps until the average write rate is within the limit. Call it between calls to Write.
  void Throttle();
  Status Sync();

 private:
  Status Error(const char* what) const;

  const std::string path_;
  Runtime& runtime_;
  const uint64_t bytes_per_second_max_;
  const TimePoint start_;
  uint64_t bytes_written_ = 0;
  int fd_ = -1;
};

// Returns a view of the raw bytes of `value`.
template <typename T>
std::span<const std::byte> BytesOf(const T& value) {
  return std::as_bytes(std::span<const T, 1>(&value, 1));
}

}  // namespace vectron::index
