#pragma once

#include <cstdint>
#include <span>

#include "backup/object_store.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "base/runtime.h"

namespace vectron::backup {

// Counts the bytes of the files that this node writes to and reads from all backup targets, and
// limits their total rate. Thread-safe.
class TransferMeter {
 public:
  enum class Direction { kUpload, kDownload };

  // Passes on the bytes of another source, no faster than the meter allows.
  class Source final : public ByteSource {
   public:
    // `meter` may be null. It and `source` must outlive this object.
    Source(TransferMeter* meter, Direction direction, ByteSource* source)
        : meter_(meter), direction_(direction), source_(*source) {}

    StatusOr<size_t> Read(std::span<char> buffer) override;

   private:
    TransferMeter* const meter_;
    const Direction direction_;
    ByteSource& source_;
  };

  // A `bytes_per_second_max` of 0 means no limit. `runtime` and `metrics` must outlive the meter.
  TransferMeter(uint64_t bytes_per_second_max, Runtime* runtime, MetricsRegistry* metrics);

 private:
  // Counts the bytes, and sleeps until the rate is within the limit.
  void Add(Direction direction, uint64_t bytes);

  const uint64_t bytes_per_second_max_;
  Runtime& runtime_;
  prometheus::Family<prometheus::Counter>& counters_;
  prometheus::Counter& uploaded_counter_;
  prometheus::Counter& downloaded_counter_;
  Mutex mutex_;
  TimePoint paid_until_ ABSL_GUARDED_BY(mutex_);  // When the bytes so far are within the limit.
};

}  // namespace vectron::backup
