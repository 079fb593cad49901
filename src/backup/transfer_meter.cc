#include "backup/transfer_meter.h"

#include <algorithm>
#include <chrono>

namespace vectron::backup {
namespace {

// Reads are short enough that a job notices its cancellation between them.
constexpr uint64_t kReadsPerSecondMin = 20;
// A stream may make up for a pause of this length, such as the sync of a file.
constexpr std::chrono::milliseconds kBurstTime{100};

}  // namespace

StatusOr<size_t> TransferMeter::Source::Read(std::span<char> buffer) {
  if (meter_ == nullptr) return source_.Read(buffer);
  if (const uint64_t rate = meter_->bytes_per_second_max_; rate != 0)
    buffer = buffer.first(std::min<uint64_t>(buffer.size(), rate / kReadsPerSecondMin + 1));
  VECTRON_ASSIGN_OR_RETURN(const size_t count, source_.Read(buffer));
  meter_->Add(direction_, count);
  return count;
}

TransferMeter::TransferMeter(uint64_t bytes_per_second_max, Runtime* runtime,
                             MetricsRegistry* metrics)
    : bytes_per_second_max_(bytes_per_second_max),
      runtime_(*runtime),
      counters_(prometheus::BuildCounter()
                    .Name("vectron_backup_transferred_bytes_total")
                    .Help("Bytes of files that this node has uploaded to or downloaded from "
                          "backup targets")
                    .Register(*metrics)),
      uploaded_counter_(counters_.Add({{"direction", "upload"}})),
      downloaded_counter_(counters_.Add({{"direction", "download"}})),
      paid_until_(runtime->Now()) {}

void TransferMeter::Add(Direction direction, uint64_t bytes) {
  (direction == Direction::kUpload ? uploaded_counter_ : downloaded_counter_)
      .Increment(static_cast<double>(bytes));
  if (bytes_per_second_max_ == 0) return;
  const std::chrono::duration<double> cost(static_cast<double>(bytes) /
                                           static_cast<double>(bytes_per_second_max_));
  Duration delay;
  {
    MutexLock lock(mutex_);
    const TimePoint now = runtime_.Now();
    paid_until_ =
        std::max<TimePoint>(paid_until_, now - kBurstTime) + std::chrono::ceil<Duration>(cost);
    delay = paid_until_ - now;
  }
  runtime_.SleepFor(delay);
}

}  // namespace vectron::backup
