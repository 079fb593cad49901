#pragma once

#include <algorithm>
#include <memory>
#include <utility>

#include "base/clock.h"
#include "base/mutex.h"

namespace vectron::worker {

// Counts requests in flight so that shutdown can wait for them. Thread-safe.
class RequestTracker : public std::enable_shared_from_this<RequestTracker> {
 public:
  // Represents one request until destroyed. Enter returns an empty ticket after the tracker is
  // closed.
  class Ticket {
   public:
    Ticket() = default;
    Ticket(Ticket&& other) noexcept = default;
    Ticket& operator=(Ticket&& other) noexcept {
      if (this != &other) {
        End();
        tracker_ = std::move(other.tracker_);
      }
      return *this;
    }
    ~Ticket() { End(); }

    explicit operator bool() const { return tracker_ != nullptr; }

   private:
    friend class RequestTracker;
    explicit Ticket(std::shared_ptr<RequestTracker> tracker) : tracker_(std::move(tracker)) {}
    void End() {
      if (tracker_ != nullptr) std::exchange(tracker_, nullptr)->Leave();
    }
    std::shared_ptr<RequestTracker> tracker_;
  };

  Ticket Enter() {
    MutexLock lock(mutex_);
    if (closed_) return Ticket();
    ++count_;
    return Ticket(shared_from_this());
  }

  bool closed() const {
    MutexLock lock(mutex_);
    return closed_;
  }

  // Stops issuing tickets and waits until all are released or `clock` reaches `deadline`. Returns
  // false on timeout.
  bool CloseAndWait(const Clock& clock, Deadline deadline) {
    MutexLock lock(mutex_);
    closed_ = true;
    while (count_ > 0) {
      if (!drained_.WaitUntil(mutex_, clock, deadline)) return false;
    }
    return true;
  }

 private:
  void Leave() {
    MutexLock lock(mutex_);
    if (--count_ == 0) drained_.NotifyAll();
  }

  mutable Mutex mutex_;
  CondVar drained_;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  size_t count_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::worker
