#pragma once

#include <absl/functional/any_invocable.h>

#include <memory>

namespace vectron {

// A thread that receives requests and sends their responses, such as a network thread of a server.
// A short request that had to wait is cheapest to continue there, because its response must pass
// through that thread anyway.
class RequestThread : public std::enable_shared_from_this<RequestThread> {
 public:
  using Task = absl::AnyInvocable<void()>;

  // Returns null if the calling thread is not such a thread.
  static std::shared_ptr<RequestThread> Current() {
    return current_ == nullptr ? nullptr : current_->shared_from_this();
  }

  // Runs `task` on the thread, after the running one. The task must not block. If the thread has
  // stopped, drops the task and returns false. Thread-safe.
  virtual bool Post(Task task) = 0;

 protected:
  ~RequestThread() = default;

  // Makes this the Current of the calling thread. A shared_ptr must own it.
  void MakeCurrent() { current_ = this; }

 private:
  static inline thread_local RequestThread* current_ = nullptr;
};

}  // namespace vectron
