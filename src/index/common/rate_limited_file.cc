#include "index/common/rate_limited_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace vectron::index {

RateLimitedFile::~RateLimitedFile() {
  if (fd_ >= 0) close(fd_);
}

Status RateLimitedFile::Open() {
  fd_ = open(path_.c_str(), O_CREAT | O_TRUNC | O_WRONLY | O_CLOEXEC, 0644);
  return fd_ >= 0 ? OkStatus() : Error("create");
}

Status RateLimitedFile::Write(std::initializer_list<std::span<const std::byte>> parts) {
  for (std::span<const std::byte> part : parts) {
    while (!part.empty()) {
      const ssize_t written = write(fd_, part.data(), part.size());
      if (written < 0) {
        if (errno == EINTR) continue;
        return Error("write");
      }
      part = part.subspan(static_cast<size_t>(written));
      bytes_written_ += static_cast<uint64_t>(written);
    }
  }
  return OkStatus();
}

void RateLimitedFile::Throttle() {
  if (bytes_per_second_max_ == 0) return;
  const double seconds =
      static_cast<double>(bytes_written_) / static_cast<double>(bytes_per_second_max_);
  const TimePoint due =
      start_ + std::chrono::duration_cast<Duration>(std::chrono::duration<double>(seconds));
  runtime_.SleepFor(due - runtime_.Now());
}

Status RateLimitedFile::Sync() { return fdatasync(fd_) == 0 ? OkStatus() : Error("sync"); }

Status RateLimitedFile::Error(const char* what) const {
  const Reason reason = errno == ENOSPC || errno == EDQUOT ? Reason::kDiskFull : Reason::kInternal;
  return MakeError(reason,
                   fmt::format("cannot {} checkpoint {}: {}", what, path_, std::strerror(errno)));
}

}  // namespace vectron::index
