#include "index/memory/file_slab.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <system_error>

#include "index/memory/slab.h"

namespace vectron::index {
namespace {

Status FileError(std::string_view what, const std::string& dir, int error) {
  const bool is_full = error == ENOSPC || error == EDQUOT || error == EFBIG;
  return MakeError(is_full ? Reason::kDiskFull : Reason::kInternal,
                   fmt::format("cannot {} a file for vectors in {}: {}", what, dir,
                               std::generic_category().message(error)));
}

// Returns a file descriptor, or -1 with errno set.
int OpenUnnamed(const std::string& dir) {
  const int file = open(dir.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
  if (file >= 0 || (errno != EOPNOTSUPP && errno != EISDIR)) return file;
  // Some file systems do not support O_TMPFILE. Create a uniquely named file and unlink it instead.
  std::string path = dir + "/.vectors-XXXXXX";
  const int named_fd = mkostemp(path.data(), O_CLOEXEC);
  if (named_fd >= 0) unlink(path.c_str());
  return named_fd;
}

bool CanFillHoles() {
  static const bool is_supported = static_cast<size_t>(sysconf(_SC_PAGESIZE)) == kPageBytes &&
                                   madvise(nullptr, 0, MADV_POPULATE_WRITE) == 0;
  return is_supported;
}

}  // namespace

FileSlab::FileSlab(size_t bytes) : bytes_(RoundUp(bytes, kPageBytes)) {
  void* mapped =
      mmap(nullptr, bytes_, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (mapped != MAP_FAILED) start_ = static_cast<std::byte*>(mapped);
}

FileSlab::~FileSlab() {
  if (start_ != nullptr) munmap(start_, bytes_);
}

// Each extension uses a new file. Keeping one file open would cost a scarce file descriptor per
// index.
Status FileSlab::Extend(size_t bytes, const std::string& dir) {
  const size_t target_bytes = std::min(RoundUp(bytes, kPageBytes), bytes_);
  if (target_bytes <= mapped_bytes_) return OkStatus();
  const size_t added = target_bytes - mapped_bytes_;
  const int file = OpenUnnamed(dir);
  if (file < 0) return FileError("create", dir, errno);
  // posix_fallocate returns the error code instead of setting errno.
  int error = posix_fallocate(file, 0, static_cast<off_t>(added));
  std::byte* const to = start_ + mapped_bytes_;
  if (error == 0 &&
      mmap(to, added, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, file, 0) == MAP_FAILED) {
    error = errno;
  }
  close(file);
  if (error != 0) return FileError("allocate", dir, error);
  // Vectors are accessed randomly, so disable readahead.
  madvise(to, added, MADV_RANDOM);
  mapped_bytes_ = target_bytes;
  return OkStatus();
}

void PunchHole(std::byte* start, size_t bytes) {
  const auto address = reinterpret_cast<uintptr_t>(start);
  const size_t before = RoundUp(address, kPageBytes) - address;
  if (before >= bytes || !CanFillHoles()) return;
  madvise(start + before, (bytes - before) / kPageBytes * kPageBytes, MADV_REMOVE);
}

bool FillHole(std::byte* start, size_t bytes) {
  const size_t before = reinterpret_cast<uintptr_t>(start) % kPageBytes;
  return !CanFillHoles() || madvise(start - before, before + bytes, MADV_POPULATE_WRITE) == 0;
}

void ReadAhead(const std::byte* start, size_t bytes) {
  constexpr size_t kChunkSize = size_t{128} << 10;  // The kernel may truncate larger requests.
  const auto address = reinterpret_cast<uintptr_t>(start);
  const uintptr_t end = address + bytes;
  for (uintptr_t page = address / kPageBytes * kPageBytes; page < end; page += kChunkSize) {
    madvise(reinterpret_cast<void*>(page), std::min<size_t>(kChunkSize, end - page), MADV_WILLNEED);
  }
}

}  // namespace vectron::index
