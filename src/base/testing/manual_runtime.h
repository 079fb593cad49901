#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <thread>
#include <utility>

#include "base/random.h"
#include "base/runtime.h"

namespace vectron::testing {

// A runtime whose clock moves only through Advance and SleepFor, and whose seeds are the same in
// every run. Its threads are real, and Advance does not wake those that wait for a timer.
// Thread-safe.
class ManualRuntime final : public Runtime {
 public:
  explicit ManualRuntime(Duration start = std::chrono::seconds(1)) : now_ns_(start.count()) {}

  void Advance(Duration duration) {
    now_ns_.fetch_add(duration.count(), std::memory_order_relaxed);
  }

  TimePoint Now() const override {
    return TimePoint(Duration(now_ns_.load(std::memory_order_relaxed)));
  }
  int64_t WallTimeMs() const override {
    return now_ns_.load(std::memory_order_relaxed) / 1'000'000;
  }
  void SleepFor(Duration duration) override {
    if (duration > Duration::zero()) Advance(duration);
    std::this_thread::yield();  // The caller may be polling for the work of another thread.
  }
  uint64_t NewSeed() override { return Random(seed_count_++).Next(); }
  Thread StartThread(const std::string& name, ThreadPriority priority,
                     std::function<void()> body) override {
    return Thread(name, priority, std::move(body));
  }

 private:
  std::atomic<int64_t> now_ns_;
  std::atomic<uint64_t> seed_count_{0};
};

}  // namespace vectron::testing
