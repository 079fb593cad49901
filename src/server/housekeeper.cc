#include "server/housekeeper.h"

#include <dirent.h>
#include <malloc.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <fstream>
#include <string>

#include "base/logging.h"
#include "base/thread.h"

namespace vectron::server {
namespace {

constexpr std::chrono::seconds kInterval{1};
// Counting open files and free heap blocks is too slow to do in every run.
constexpr uint64_t kRunsPerMetricsUpdate = 5;
// TrimHeap returns free heap memory to the kernel with malloc_trim. For fewer free bytes than this,
// the system calls are not worthwhile, unless they are this fraction of the memory limit. Until
// then, the caches cannot use that memory.
constexpr size_t kTrimBytesMin = 64 << 20;
constexpr uint64_t kTrimLimitDivisor = 64;
// Trim again only after the free heap size or the resident size has grown by this fraction of that
// minimum. Both must be checked, because glibc counts trimmed pages as free heap. When such pages
// are reused and freed again, the resident size grows but the free heap size ends up unchanged.
constexpr size_t kGrowthDivisor = 4;

prometheus::Gauge& AddGauge(MetricsRegistry* metrics, const std::string& name,
                            const std::string& help) {
  return prometheus::BuildGauge().Name(name).Help(help).Register(*metrics).Add({});
}

double ResidentBytes() {
  // The second field of statm is the resident set in pages (proc(5)).
  std::ifstream file("/proc/self/statm");
  int64_t total = 0;
  int64_t resident = 0;
  file >> total >> resident;
  return static_cast<double>(resident) * static_cast<double>(sysconf(_SC_PAGESIZE));
}

double OpenFiles() {
  DIR* dir = opendir("/proc/self/fd");
  if (dir == nullptr) return 0;
  int count = -3;  // exclude ".", ".." and the descriptor of `dir`
  while (readdir(dir) != nullptr) ++count;
  closedir(dir);
  return count;
}

double CpuSeconds() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  return static_cast<double>(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
         static_cast<double>(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) * 1e-6;
}

}  // namespace

Housekeeper::Housekeeper(Runtime* runtime, MemoryGovernor* memory, MetricsRegistry* metrics)
    : start_(runtime->Now()),
      clock_(runtime),
      memory_(*memory),
      used_bytes_(
          AddGauge(metrics, "vectron_memory_used_bytes", "Memory that counts against the limit")),
      cached_bytes_(
          AddGauge(metrics, "vectron_memory_cached_bytes",
                   "Memory for cached vectors and IVF lists, which is given back when needed")),
      pressure_(AddGauge(metrics, "vectron_memory_pressure",
                         "0: normal; 1: writes that add data are rejected; 2: critical")),
      resident_bytes_(AddGauge(metrics, "vectron_process_resident_memory_bytes",
                               "Resident memory of the process")),
      cpu_seconds_(prometheus::BuildCounter()
                       .Name("vectron_process_cpu_seconds_total")
                       .Help("Total user and system CPU time of the process")
                       .Register(*metrics)
                       .Add({})),
      open_files_(AddGauge(metrics, "vectron_process_open_files", "Open file descriptors")),
      uptime_seconds_(
          AddGauge(metrics, "vectron_process_uptime_seconds", "Time since the process started")),
      memory_task_(runtime, {.name = "memory", .period = MemoryGovernor::kTickPeriod},
                   [this] { memory_.Tick(); }),
      task_(runtime,
            {.name = "housekeeper",
             .period = kInterval,
             .runs_at_start = true,
             .priority = ThreadPriority::kBackground},
            [this] { Run(); }) {
  AddGauge(metrics, "vectron_memory_limit_bytes", "The memory limit of the process")
      .Set(static_cast<double>(memory_.limit_bytes()));
  AddGauge(metrics, "vectron_memory_full_bytes",
           "Memory usage at which writes that add data are rejected")
      .Set(static_cast<double>(memory_.high_watermark_bytes()));
}

void Housekeeper::Run() {
  CheckMemoryPressure();
  if (run_count_++ % kRunsPerMetricsUpdate != 0) return;
  UpdateMetrics();
  TrimHeap();
}

void Housekeeper::CheckMemoryPressure() {
  if (memory_.Pressure() != MemoryPressure::kNormal) ReleaseFreeHeap();
  const MemoryPressure pressure = memory_.Pressure();
  const uint64_t used = memory_.UsedBytes();
  const bool is_full = pressure != MemoryPressure::kNormal;
  if (is_full != (pressure_.Value() > 0)) {
    VECTRON_LOG_WARN("{} of {} MiB of memory are in use: writes that add data are {}", used >> 20,
                     memory_.limit_bytes() >> 20, is_full ? "rejected" : "accepted again");
  }
  used_bytes_.Set(static_cast<double>(used));
  cached_bytes_.Set(static_cast<double>(memory_.caches().cached_bytes()));
  pressure_.Set(static_cast<int>(pressure));
}

void Housekeeper::TrimHeap() {
#if defined(__GLIBC__)
  const size_t free_bytes = mallinfo2().fordblks;
  const double resident = resident_bytes_.Value();
  baseline_free_bytes_ = std::min(baseline_free_bytes_, free_bytes);
  baseline_resident_bytes_ = std::min(baseline_resident_bytes_, resident);
  size_t free_bytes_min = kTrimBytesMin;
  memory_.ClampToFraction(&free_bytes_min, kTrimLimitDivisor);
  if (free_bytes < free_bytes_min) return;
  const size_t growth_bytes = free_bytes_min / kGrowthDivisor;
  const bool has_grown = free_bytes >= baseline_free_bytes_ + growth_bytes ||
                         resident >= baseline_resident_bytes_ + static_cast<double>(growth_bytes);
  if (!has_grown) return;
  ReleaseFreeHeap();
  baseline_free_bytes_ = free_bytes;
  baseline_resident_bytes_ = ResidentBytes();
#endif
}

void Housekeeper::UpdateMetrics() {
  resident_bytes_.Set(ResidentBytes());
  cpu_seconds_.Increment(std::max(0.0, CpuSeconds() - cpu_seconds_.Value()));
  open_files_.Set(OpenFiles());
  uptime_seconds_.Set(std::chrono::duration<double>(clock_->Now() - start_).count());
}

void SetUpProcess() {
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < files.rlim_max) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
  std::signal(SIGPIPE, SIG_IGN);
#if defined(__GLIBC__)
  // Limit the number of malloc arenas. By default, most threads get their own arena, and each arena
  // accumulates free blocks that the other threads cannot reuse.
  mallopt(M_ARENA_MAX, std::max(2, UsableCores()));
  // Set a fixed mmap threshold. Otherwise glibc raises it to the size of the largest freed block,
  // and large batches of vectors are then allocated on the heap and fragment it.
  mallopt(M_MMAP_THRESHOLD, 1 << 20);
  mallopt(M_TRIM_THRESHOLD, 16 << 20);
#endif
}

}  // namespace vectron::server
