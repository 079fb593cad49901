#pragma once

#include <utility>

#include "base/check.h"
#include "base/mutex.h"

namespace vectron::cluster {

// A replaceable pointer from a service to the component that it exposes. The component is created
// after the service and destroyed before it. Thread-safe.
template <typename T>
class Attached {
 public:
  // A guard that keeps the component attached during a call. Empty if none is attached.
  class Use {
   public:
    Use(Attached* from, T* part) : from_(from), part_(part) {}
    ~Use() {
      if (part_ != nullptr) from_->Leave();
    }
    Use(const Use&) = delete;
    Use& operator=(const Use&) = delete;

    explicit operator bool() const { return part_ != nullptr; }
    T* operator->() const { return part_; }
    T& operator*() const { return *part_; }

   private:
    Attached* const from_;
    T* const part_;
  };

  // Attaches `part`. Passing null detaches, and blocks until all current uses have ended.
  void Set(T* part) {
    MutexLock lock(mutex_);
    part_ = part;
    while (part == nullptr && use_count_ > 0) unused_.Wait(mutex_);
  }

  Use Enter() {
    MutexLock lock(mutex_);
    if (part_ != nullptr) ++use_count_;
    return Use(this, part_);
  }

 private:
  void Leave() {
    MutexLock lock(mutex_);
    if (--use_count_ == 0) unused_.NotifyAll();
  }

  Mutex mutex_;
  CondVar unused_;
  T* part_ ABSL_GUARDED_BY(mutex_) = nullptr;
  int use_count_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::cluster
