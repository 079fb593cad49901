// Randomness, and facts about the machine that would differ between runs or between machines.

#include <fcntl.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <random>
#include <string>
#include <string_view>
#include <thread>

#include "simulator.h"

using namespace vectron::simulation;

namespace {

constexpr unsigned kCoreCount = 2;

bool IsKernelFile(std::string_view path) {
  return path.starts_with("/sys/") ||
         (path.starts_with("/proc/") && !path.starts_with("/proc/self/cwd"));
}

// Returns a descriptor for a substitute of the kernel's file. Most have none.
int OpenKernelFile(std::string_view path) {
  std::string content;
  if (path == "/proc/self/statm") content = "20000 20000 10000\n";
  if (path == "/proc/sys/kernel/random/boot_id") content = Setting("SIMULATION_BOOT_ID");
  if (content.empty()) {
    errno = ENOENT;
    return -1;
  }
  const int fd = memfd_create("kernel", MFD_CLOEXEC);
  if (fd >= 0 && pwrite(fd, content.data(), content.size(), 0) < 0) _exit(EXIT_FAILURE);
  return fd;
}

}  // namespace

// It would use the processor's random number instructions.
unsigned std::random_device::_M_getval() { return static_cast<unsigned>(NextRandom()); }

unsigned std::thread::hardware_concurrency() noexcept { return kCoreCount; }

extern "C" {

ssize_t getrandom(void* buffer, size_t size, unsigned) {
  for (size_t i = 0; i < size; ++i) static_cast<char*>(buffer)[i] = static_cast<char>(NextRandom());
  return static_cast<ssize_t>(size);
}

int getentropy(void* buffer, size_t size) { return getrandom(buffer, size, 0) < 0 ? -1 : 0; }

int open(const char* path, int flags, ...) {
  va_list list;
  va_start(list, flags);
  const mode_t mode = va_arg(list, mode_t);
  va_end(list);
  return IsKernelFile(path) ? OpenKernelFile(path) : REAL(open)(path, flags, mode);
}

// std::ifstream calls this.
FILE* fopen64(const char* path, const char* mode) {
  if (!IsKernelFile(path)) return REAL(fopen64)(path, mode);
  const int fd = OpenKernelFile(path);
  return fd < 0 ? nullptr : fdopen(fd, mode);
}

// Keeps the data directory's real path, which differs between runs, out of the server's messages.
char* realpath(const char* path, char* resolved) noexcept {
  if (!std::string_view(path).starts_with("/proc/self/cwd")) return REAL(realpath)(path, resolved);
  return resolved == nullptr ? strdup(path) : std::strcpy(resolved, path);
}

pid_t getpid() noexcept { return 1000; }

int gethostname(char* name, size_t size) noexcept {
  std::snprintf(name, size, "%s", Setting("SIMULATION_IP"));
  return 0;
}

int getrlimit(__rlimit_resource_t resource, rlimit* limit) noexcept {
  if (resource != RLIMIT_NOFILE) return REAL(getrlimit)(resource, limit);
  *limit = {.rlim_cur = 65'536, .rlim_max = 65'536};
  return 0;
}

int sched_getcpu() noexcept { return 0; }

int sched_getaffinity(pid_t, size_t size, cpu_set_t* cores) noexcept {
  CPU_ZERO_S(size, cores);
  for (unsigned core = 0; core < kCoreCount; ++core) CPU_SET_S(core, size, cores);
  return 0;
}

// A thread with a low priority would hold up the whole simulation on a busy machine.
int setpriority(__priority_which_t, id_t, int) noexcept { return 0; }
int sched_setscheduler(pid_t, int, const sched_param*) noexcept { return 0; }

}  // extern "C"
