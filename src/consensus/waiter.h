#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <utility>

#include "base/callback.h"
#include "base/clock.h"
#include "base/error.h"

namespace vectron::consensus {

// Tracks and limits the bytes of in-flight proposals across all Raft groups. Thread-safe.
class InflightBytes {
 public:
  explicit InflightBytes(size_t bytes_max) : bytes_max_(bytes_max) {}

  // Returns false and acquires nothing if the limit would be exceeded. Always succeeds when nothing
  // else is in flight.
  bool TryAcquire(size_t bytes) {
    size_t current = bytes_.load(std::memory_order_relaxed);
    do {
      if (current > 0 && current + bytes > bytes_max_) return false;
    } while (!bytes_.compare_exchange_weak(current, current + bytes, std::memory_order_relaxed));
    return true;
  }
  void Release(size_t bytes) { bytes_.fetch_sub(bytes, std::memory_order_relaxed); }
  size_t Get() const { return bytes_.load(std::memory_order_relaxed); }

 private:
  const size_t bytes_max_;
  std::atomic<size_t> bytes_{0};
};

// A pending request. Its callback runs exactly once, on the first call of Complete. Thread-safe.
template <typename T>
class Waiter {
 public:
  Waiter(Callback<T> done, Deadline deadline) : deadline_(deadline), done_(std::move(done)) {}
  ~Waiter() { Complete(MakeError(Reason::kShuttingDown, "the request was dropped")); }
  Waiter(const Waiter&) = delete;
  Waiter& operator=(const Waiter&) = delete;

  // Takes ownership of `bytes` acquired from `inflight` and releases them on completion.
  void AdoptInflightBytes(InflightBytes* inflight, size_t bytes) {
    inflight_ = inflight;
    bytes_ = bytes;
  }

  // Runs the callback. Returns false if the request was already completed.
  bool Complete(StatusOr<T> result) {
    if (completed_.exchange(true, std::memory_order_acq_rel)) return false;
    if (inflight_ != nullptr) inflight_->Release(bytes_);
    Callback<T> done = std::move(done_);
    done(std::move(result));
    return true;
  }

  bool completed() const { return completed_.load(std::memory_order_acquire); }
  Deadline deadline() const { return deadline_; }

 private:
  const Deadline deadline_;
  Callback<T> done_;
  std::atomic<bool> completed_{false};
  InflightBytes* inflight_ = nullptr;
  size_t bytes_ = 0;
};

template <typename T>
using WaiterPtr = std::shared_ptr<Waiter<T>>;

}  // namespace vectron::consensus
