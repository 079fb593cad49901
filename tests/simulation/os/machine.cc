// Randomness, and facts about the machine that would differ between runs or between machines.

#include <fcntl.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>
#include <ucontext.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>

#include "scheduler.h"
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
  if (path == "/proc/self/statm") {
    const int fd = fcntl(UpdateMemoryUsageFile(), F_DUPFD_CLOEXEC, 0);
    lseek(fd, 0, SEEK_SET);
    return fd;
  }
  std::string content;
  if (path == "/proc/sys/kernel/random/boot_id") content = Setting("SIMULATION_BOOT_ID");
  if (content.empty()) {
    errno = ENOENT;
    return -1;
  }
  const int fd = memfd_create("kernel", MFD_CLOEXEC);
  if (fd >= 0 && pwrite(fd, content.data(), content.size(), 0) < 0) _exit(EXIT_FAILURE);
  return fd;
}

#if defined(__x86_64__)
// Abseil reads the processor's time stamp counter, and asks for the time whenever the counter has
// advanced far enough. With PR_TSC_SIGSEGV, the instruction traps and this function stands in.
void EmulateTimeStampCounter(int, siginfo_t*, void* context) {
  constexpr std::string_view kRdtsc = "\x0f\x31";
  greg_t* const registers = static_cast<ucontext_t*>(context)->uc_mcontext.gregs;
  if (std::string_view(reinterpret_cast<const char*>(registers[REG_RIP]), 2) != kRdtsc) {
    signal(SIGSEGV, SIG_DFL);  // A real fault, which now repeats and ends the process.
    return;
  }
  const auto cycles = static_cast<uint64_t>(NowNs());
  registers[REG_RAX] = static_cast<greg_t>(cycles & UINT32_MAX);
  registers[REG_RDX] = static_cast<greg_t>(cycles >> 32);
  registers[REG_RIP] += kRdtsc.size();
}

[[gnu::constructor]] void TrapTimeStampCounter() {
  struct sigaction action = {};
  action.sa_sigaction = EmulateTimeStampCounter;
  action.sa_flags = SA_SIGINFO;
  sigaction(SIGSEGV, &action, nullptr);
  prctl(PR_SET_TSC, PR_TSC_SIGSEGV);
}
#endif

}  // namespace

int vectron::simulation::UpdateMemoryUsageFile() {
  static const int fd = memfd_create("statm", MFD_CLOEXEC);
  static int64_t shown_bytes = -1;
  const int64_t bytes = LatestReply().memory_used_bytes;
  if (std::exchange(shown_bytes, bytes) == bytes) return fd;
  const std::string pages = std::to_string(bytes / sysconf(_SC_PAGESIZE));
  const std::string content = pages + " " + pages + " 0\n";  // Total, resident, and of files.
  if (pwrite(fd, content.data(), content.size(), 0) < 0) _exit(EXIT_FAILURE);
  return fd;
}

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

// File streams call one of the two, depending on how the C++ runtime was built.
FILE* fopen(const char* path, const char* mode) { return fopen64(path, mode); }

// Keeps the data directory's real path, which differs between runs, out of the server's messages.
char* realpath(const char* path, char* resolved) noexcept {
  if (!std::string_view(path).starts_with("/proc/self/cwd")) return REAL(realpath)(path, resolved);
  return resolved == nullptr ? strdup(path) : std::strcpy(resolved, path);
}

pid_t getpid() noexcept { return 1000; }

// RocksDB derives its cache keys from this, and so the cache's evictions depend on it.
pid_t gettid() noexcept {
  static pid_t next_id = 1000;
  thread_local const pid_t id = next_id++;
  return id;
}

int gethostname(char* name, size_t size) noexcept {
  std::snprintf(name, size, "%s", Setting("SIMULATION_IP"));
  return 0;
}

int getrlimit(__rlimit_resource_t resource, rlimit* limit) noexcept {
  if (resource != RLIMIT_NOFILE) return REAL(getrlimit)(resource, limit);
  *limit = {.rlim_cur = 65'536, .rlim_max = 65'536};
  return 0;
}

int get_nprocs() noexcept { return kCoreCount; }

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
