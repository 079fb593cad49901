#pragma once

#include <mutex>
#include <shared_mutex>

namespace vectron::index {

// A shared mutex that does not starve writers. With std::shared_mutex, a continuous stream of
// readers can block a writer forever. Not reentrant.
class FairSharedMutex {
 public:
  void lock() {
    const std::lock_guard queue_lock(queue_mutex_);
    mutex_.lock();
  }
  void unlock() { mutex_.unlock(); }
  void lock_shared() {
    const std::lock_guard queue_lock(queue_mutex_);
    mutex_.lock_shared();
  }
  void unlock_shared() { mutex_.unlock_shared(); }

 private:
  std::mutex queue_mutex_;  // Held while acquiring mutex_, so that later arrivals queue up.
  std::shared_mutex mutex_;
};

}  // namespace vectron::index
