// A library for LD_PRELOAD that makes reads, writes and syncs fail with EIO. It maps the file that
// the environment variable FAILING_DISK names, which disk_faults.FailingDisk writes.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <sys/uio.h>

static struct {
  uint64_t unreadable_device;
  uint64_t unreadable_inode;  // 0 if all files are readable
  int64_t sync_failure_count;
  char sync_suffix[16];  // of the paths whose syncs fail
  char unwritable[16];   // writes and syncs fail for the paths that contain this, unless it is empty
} * faults;

__attribute__((constructor)) static void MapFaults(void) {
  const int fd = open(getenv("FAILING_DISK"), O_RDWR);
  faults = mmap(NULL, sizeof(*faults), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  close(fd);
}

static int IsUnreadable(int fd) {
  struct stat info;
  return faults != NULL && faults->unreadable_inode != 0 && fstat(fd, &info) == 0 &&
         info.st_ino == faults->unreadable_inode && info.st_dev == faults->unreadable_device;
}

// `path` must hold PATH_MAX zeros. Returns the length of the path, or -1.
static ssize_t ReadPath(int fd, char* path) {
  char link[32];
  snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
  return readlink(link, path, PATH_MAX - 1);
}

static int IsUnwritable(int fd) {
  if (faults == NULL || faults->unwritable[0] == 0) return 0;
  char path[PATH_MAX] = {0};
  return ReadPath(fd, path) > 0 && strstr(path, faults->unwritable) != NULL &&
         faults->unwritable[0] != 0;  // it may have been healed meanwhile
}

static int TakeSyncFailure(int fd) {
  if (IsUnwritable(fd)) return 1;
  if (faults == NULL || faults->sync_failure_count <= 0) return 0;
  char path[PATH_MAX] = {0};
  const ssize_t start = ReadPath(fd, path) - (ssize_t)strlen(faults->sync_suffix);
  return start >= 0 && strcmp(path + start, faults->sync_suffix) == 0 &&
         __atomic_fetch_sub(&faults->sync_failure_count, 1, __ATOMIC_SEQ_CST) > 0;
}

static int Fail(void) {
  errno = EIO;
  return -1;
}

ssize_t read(int fd, void* data, size_t size) {
  return IsUnreadable(fd) ? Fail() : syscall(SYS_read, fd, data, size);
}

ssize_t pread(int fd, void* data, size_t size, off_t offset) {
  return IsUnreadable(fd) ? Fail() : syscall(SYS_pread64, fd, data, size, offset);
}

ssize_t pread64(int fd, void* data, size_t size, off64_t offset) {
  return pread(fd, data, size, offset);
}

// Nothing is in the page cache, so the server goes on to call pread.
ssize_t preadv2(int fd, const struct iovec* buffers, int count, off_t offset, int flags) {
  (void)fd, (void)buffers, (void)count, (void)offset, (void)flags;
  errno = EAGAIN;
  return -1;
}

// RocksDB reads its manifest through stdio, whose internal calls to read cannot be replaced.
FILE* fdopen(int fd, const char* mode) {
  FILE* (*const next)(int, const char*) = dlsym(RTLD_NEXT, "fdopen");
  if (!IsUnreadable(fd)) return next(fd, mode);
  Fail();
  return NULL;
}

ssize_t write(int fd, const void* data, size_t size) {
  return IsUnwritable(fd) ? Fail() : syscall(SYS_write, fd, data, size);
}

ssize_t pwrite(int fd, const void* data, size_t size, off_t offset) {
  return IsUnwritable(fd) ? Fail() : syscall(SYS_pwrite64, fd, data, size, offset);
}

ssize_t pwrite64(int fd, const void* data, size_t size, off64_t offset) {
  return pwrite(fd, data, size, offset);
}

int fsync(int fd) { return TakeSyncFailure(fd) ? Fail() : (int)syscall(SYS_fsync, fd); }

int fdatasync(int fd) { return TakeSyncFailure(fd) ? Fail() : (int)syscall(SYS_fdatasync, fd); }
