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
    Use(Attached* owner, T* component) : owner_(owner), component_(component) {}
    ~Use() {
      if (component_ != nullptr) owner_->Leave();
    }
    Use(const Use&) = delete;
    Use& operator=(const Use&) = delete;

    explicit operator bool() const { return component_ != nullptr; }
    T* operator->() const { return component_; }
    T& operator*() const { return *component_; }

   private:
    Attached* const owner_;
    T* const component_;
  };

  // Attaches `component`. Passing null detaches, and blocks until all current uses have ended.
  void Set(T* component) {
    MutexLock lock(mutex_);
    component_ = component;
    while (component == nullptr && use_count_ > 0) unused_.Wait(mutex_);
  }

  Use Enter() {
    MutexLock lock(mutex_);
    if (component_ != nullptr) ++use_count_;
    return Use(this, component_);
  }

 private:
  void Leave() {
    MutexLock lock(mutex_);
    if (--use_count_ == 0) unused_.NotifyAll();
  }

  Mutex mutex_;
  CondVar unused_;
  T* component_ ABSL_GUARDED_BY(mutex_) = nullptr;
  int use_count_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::cluster
