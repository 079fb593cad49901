#pragma once

#include <utility>

#include "base/check.h"
#include "base/mutex.h"

namespace vectron::cluster {

// A non-owning pointer from an RPC service to the component that handles its calls. The component
// is created after the service and destroyed before the service, so the pointer must be set and
// cleared while calls may be arriving. Thread-safe.
template <typename T>
class DetachablePtr {
 public:
  // A guard that keeps the component attached during a call. Empty if none is attached.
  class Guard {
   public:
    Guard(DetachablePtr* owner, T* component) : owner_(owner), component_(component) {}
    ~Guard() {
      if (component_ != nullptr) owner_->Release();
    }
    Guard(const Guard&) = delete;
    Guard& operator=(const Guard&) = delete;

    explicit operator bool() const { return component_ != nullptr; }
    T* operator->() const { return component_; }
    T& operator*() const { return *component_; }

   private:
    DetachablePtr* const owner_;
    T* const component_;
  };

  // Attaches `component`. Passing null detaches, and blocks until every Guard is destroyed.
  void Set(T* component) {
    MutexLock lock(mutex_);
    component_ = component;
    while (component == nullptr && use_count_ > 0) unused_.Wait(mutex_);
  }

  Guard Acquire() {
    MutexLock lock(mutex_);
    if (component_ != nullptr) ++use_count_;
    return Guard(this, component_);
  }

 private:
  void Release() {
    MutexLock lock(mutex_);
    if (--use_count_ == 0) unused_.NotifyAll();
  }

  Mutex mutex_;
  CondVar unused_;
  T* component_ ABSL_GUARDED_BY(mutex_) = nullptr;
  int use_count_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::cluster
