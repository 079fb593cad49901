#include "consensus/log/log_monitor.h"

#include <chrono>

#include "base/logging.h"

namespace vectron::consensus {
namespace {

// After a power loss, the durable watermark lags behind the log by about this long.
constexpr std::chrono::milliseconds kMonitorPeriod{250};
constexpr uint64_t kScrubBytesPerPeriod = 256 << 10;
constexpr std::chrono::seconds kPauseBetweenScrubs{10};

}  // namespace

LogMonitor::LogMonitor(LogStore* log, Runtime* runtime)
    : log_(*log),
      clock_(*runtime),
      next_scrub_(clock_.Now() + kPauseBetweenScrubs),
      task_(runtime, {"raft-scrub", kMonitorPeriod}, [this] { Run(); }) {}

Status LogMonitor::corruption() const {
  MutexLock lock(mutex_);
  return corruption_;
}

void LogMonitor::Run() {
  // If this fails, the previous position remains a valid lower bound.
  log_.SyncWatermark().IgnoreError();
  if (clock_.Now() < next_scrub_) return;
  const StatusOr<bool> is_complete = log_.Scrub(kScrubBytesPerPeriod);
  if (is_complete.value_or(true)) next_scrub_ = clock_.Now() + kPauseBetweenScrubs;
  if (is_complete.ok()) return;
  VECTRON_LOG_ERROR("cannot verify the raft log: {}", std::string(is_complete.status().message()));
  MutexLock lock(mutex_);
  if (ReasonOf(is_complete.status()) == Reason::kCorruption) corruption_ = is_complete.status();
}

}  // namespace vectron::consensus
