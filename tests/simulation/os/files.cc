// Files are real. The simulator learns of each write and sync before it happens, so that it can
// delay it, fail it, or undo it in a power loss.

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <ctime>

#include "scheduler.h"
#include "simulator.h"

using namespace vectron::simulation;

namespace {

constexpr off_t kCurrentOffset = -1;

// Whether `fd` is a file or a directory, unlike a socket or what machine.cc opens.
bool IsOnDisk(int fd, struct stat* info) {
  return fstat(fd, info) == 0 && (S_ISREG(info->st_mode) || S_ISDIR(info->st_mode)) &&
         info->st_nlink > 0;
}

// The kernel has used the real time, but a backup compares the node's clock with that of a new
// file.
void StampWithSimulatedTime(int fd) {
  timespec times[2] = {{0, UTIME_OMIT}, {}};  // Of the last access, and of the last change.
  clock_gettime(CLOCK_REALTIME, &times[1]);
  futimens(fd, times);
}

// Asks the simulator whether `operation` may run, runs it, and waits as long as the disk needs.
template <typename Operation>
auto RunOnDisk(Request::Kind kind, int fd, off_t offset, size_t size, Operation operation)
    -> decltype(operation()) {
  struct stat info;
  if (!IsOnDisk(fd, &info)) return operation();
  if (offset == kCurrentOffset) {
    offset = fcntl(fd, F_GETFL) & O_APPEND ? info.st_size : lseek(fd, 0, SEEK_CUR);
  }
  const Reply reply = Ask({kind, fd, offset, static_cast<int64_t>(size), info.st_ino});
  errno = static_cast<int>(reply.error);
  const auto result = reply.error == 0 ? operation() : -1;
  // An empty file has had no write.
  if (result >= 0 && (kind != Request::Kind::kSync || info.st_size == 0))
    StampWithSimulatedTime(fd);
  if (reply.latency_ns > 0) Sleep(reply.latency_ns);
  return result;
}

size_t TotalSize(const iovec* parts, int count) {
  size_t size = 0;
  for (int i = 0; i < count; ++i) size += parts[i].iov_len;
  return size;
}

bool FailsRead(int fd) {
  const auto period = static_cast<uint64_t>(LatestReply().read_failure_period);
  struct stat info;
  if (period == 0 || !IsOnDisk(fd, &info) || NextRandom() % period != 0) return false;
  errno = EIO;
  return true;
}

}  // namespace

extern "C" {

ssize_t write(int fd, const void* data, size_t size) {
  return RunOnDisk(Request::Kind::kWrite, fd, kCurrentOffset, size,
                   [&] { return REAL(write)(fd, data, size); });
}

ssize_t writev(int fd, const iovec* parts, int count) {
  return RunOnDisk(Request::Kind::kWrite, fd, kCurrentOffset, TotalSize(parts, count),
                   [&] { return REAL(writev)(fd, parts, count); });
}

ssize_t pwritev(int fd, const iovec* parts, int count, off_t offset) {
  return RunOnDisk(Request::Kind::kWrite, fd, offset, TotalSize(parts, count),
                   [&] { return REAL(pwritev)(fd, parts, count, offset); });
}

ssize_t pwrite(int fd, const void* data, size_t size, off_t offset) {
  const iovec part{const_cast<void*>(data), size};
  return pwritev(fd, &part, 1, offset);
}

int ftruncate(int fd, off_t size) noexcept {
  return RunOnDisk(Request::Kind::kTruncate, fd, size, 0,
                   [&] { return REAL(ftruncate)(fd, size); });
}

// Allocates nothing, which saves time and memory.
int fallocate(int fd, int mode, off_t offset, off_t size) {
  struct stat info;
  const bool grows = mode == 0 && fstat(fd, &info) == 0 && info.st_size < offset + size;
  return grows ? ftruncate(fd, offset + size) : 0;
}

int fsync(int fd) {
  return RunOnDisk(Request::Kind::kSync, fd, 0, 0, [] { return 0; });
}

int fdatasync(int fd) { return fsync(fd); }

ssize_t read(int fd, void* data, size_t size) {
  return FailsRead(fd) ? -1 : REAL(read)(fd, data, size);
}

ssize_t pread(int fd, void* data, size_t size, off_t offset) {
  UpdateMemoryUsageFile();  // The server keeps it open.
  return FailsRead(fd) ? -1 : REAL(pread)(fd, data, size, offset);
}

// Whether a read would wait must not depend on the real page cache. Half of the pages are missing.
ssize_t preadv2(int fd, const iovec* buffers, int, off_t offset, int) {
  if (offset / 4096 % 2 == 0) return pread(fd, buffers->iov_base, buffers->iov_len, offset);
  errno = EAGAIN;
  return -1;
}

int statvfs(const char*, struct statvfs* info) noexcept {
  constexpr uint64_t kDiskBytes = uint64_t{1} << 40;
  *info = {.f_bsize = 1, .f_frsize = 1, .f_blocks = kDiskBytes};
  info->f_bfree = info->f_bavail = static_cast<uint64_t>(LatestReply().disk_free_bytes);
  return 0;
}

}  // extern "C"
