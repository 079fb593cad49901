#pragma once

#include <cstddef>
#include <cstdint>

#include "base/memory_governor.h"
#include "base/metrics.h"
#include "base/periodic_task.h"
#include "base/runtime.h"

namespace vectron::server {

// Runs process-wide maintenance on its own thread: updates the vectron_process_* metrics (memory,
// CPU time, open files) and returns free heap memory to the operating system. A bulk load leaves
// hundreds of megabytes of free heap, which would otherwise stay resident indefinitely. A second
// thread, of normal priority, calls MemoryGovernor::Tick.
class Housekeeper {
 public:
  // The arguments are not owned and must outlive this object.
  Housekeeper(Runtime* runtime, MemoryGovernor* memory, MetricsRegistry* metrics);

 private:
  void Run();
  void UpdateMetrics();
  void TrimHeap();
  void CheckMemoryPressure();

  const TimePoint start_;
  const Clock* const clock_;
  MemoryGovernor& memory_;
  prometheus::Gauge& used_bytes_;
  prometheus::Gauge& cached_bytes_;
  prometheus::Gauge& pressure_;
  prometheus::Gauge& resident_bytes_;
  prometheus::Counter& cpu_seconds_;
  prometheus::Gauge& open_files_;
  prometheus::Gauge& uptime_seconds_;
  // The lowest amounts of free heap and of resident memory seen at or after the last heap trim.
  // TrimHeap trims again only when one of them has grown well above its baseline.
  size_t baseline_free_bytes_ = 0;
  double baseline_resident_bytes_ = 0;
  uint64_t run_count_ = 0;
  PeriodicTask memory_task_;
  PeriodicTask task_;  // declared last because it uses the other members
};

// Applies process-wide settings: raises the open file limit to the maximum, ignores SIGPIPE, limits
// the number of malloc arenas, and makes free() return large blocks to the operating system at
// once. Must be called before any other thread starts.
void SetUpProcess();

}  // namespace vectron::server
