#pragma once

#include <atomic>
#include <cstdint>

#include "base/fair_executor.h"

namespace vectron::worker {

// Tells whether recent reads have had more than one scheduling key, and so have to take turns.
// Thread-safe. Concurrent calls may miscount, which only moves the end of the window a little.
class ContentionDetector {
 public:
  // The number of reads that count as recent: some seconds' worth on a busy node.
  static constexpr uint32_t kWindow = 1 << 16;

  // Records a read, and returns true if a recent one had another key.
  bool Record(SchedulingKey key) {
    const SchedulingKey last = last_key_.load(std::memory_order_relaxed);
    uint32_t remaining = remaining_.load(std::memory_order_relaxed);
    if (key != last) {
      last_key_.store(key, std::memory_order_relaxed);
      if (last != kSystemSchedulingKey) remaining = kWindow;
    }
    if (remaining == 0) return false;
    remaining_.store(remaining - 1, std::memory_order_relaxed);
    return true;
  }

 private:
  std::atomic<SchedulingKey> last_key_{kSystemSchedulingKey};  // No read has this key.
  std::atomic<uint32_t> remaining_{0};  // Reads until the last change of key is no longer recent.
};

}  // namespace vectron::worker
