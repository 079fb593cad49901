#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <memory>
#include <utility>

#include "base/callback.h"
#include "base/error.h"
#include "base/mutex.h"
#include "base/task.h"

namespace vectron::gateway {

// Tracks a set of concurrent asynchronous calls. Once all have completed, `on_done` is called with
// the first error, or OK:
//
//   auto calls = WaitGroup::Begin(on_done);
//   gateway->Get(..., calls->AddCall(&response));
//   calls->DoneAdding();
//
// One thread must start all calls. Their callbacks may run on any thread.
class WaitGroup : public std::enable_shared_from_this<WaitGroup> {
 public:
  using DoneCallback = absl::AnyInvocable<void(Status)>;

  static std::shared_ptr<WaitGroup> Begin(DoneCallback on_done) {
    return std::shared_ptr<WaitGroup>(new WaitGroup(std::move(on_done)));
  }

  // Adds a call and returns its callback, which stores the result in `slot`. `slot` must remain
  // valid until `on_done` is called.
  template <typename T>
  Callback<T> AddCall(T* slot) {
    return AddCall(slot, [](const Status& status) { return status; });
  }
  // Like the above, but passes the call's error through `map_error` before recording it.
  template <typename T, typename MapError>
  Callback<T> AddCall(T* slot, MapError map_error) {
    pending_.fetch_add(1, std::memory_order_relaxed);
    return [self = shared_from_this(), slot,
            map_error = std::move(map_error)](StatusOr<T> result) mutable {
      if (result.ok()) {
        *slot = *std::move(result);
      } else {
        self->Fail(map_error(result.status()));
      }
      self->Decrement();
    };
  }

  // Declares that all calls have been added. Does not block.
  void DoneAdding() { Decrement(); }

 private:
  explicit WaitGroup(DoneCallback on_done) : on_done_(std::move(on_done)) {}

  void Fail(Status status) {
    MutexLock lock(mutex_);
    if (status_.ok()) status_ = std::move(status);
  }
  void Decrement() {
    if (pending_.fetch_sub(1, std::memory_order_acq_rel) != 1) return;
    Status status;
    {
      MutexLock lock(mutex_);
      status = std::move(status_);
    }
    std::exchange(on_done_, nullptr)(std::move(status));
  }

  std::atomic<size_t> pending_{1};  // Unfinished calls, plus one until DoneAdding is called.
  DoneCallback on_done_;
  Mutex mutex_;
  Status status_ ABSL_GUARDED_BY(mutex_);
};

// `co_await AwaitAll(start)` runs start(calls) with a WaitGroup*, and evaluates to the group's
// Status once the calls that it added have completed.
template <typename Start>
auto AwaitAll(Start start) {
  return AwaitCall([start](WaitGroup::DoneCallback done) {
    const auto calls = WaitGroup::Begin(std::move(done));
    start(calls.get());
    calls->DoneAdding();
  });
}

}  // namespace vectron::gateway
