#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "base/callback.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/mutex.h"

namespace vectron {

// Makes an asynchronous call and blocks until its callback runs. Intended for startup, tools and
// tests.
//
//   StatusOr<T> result = SyncCall<T>([&](Callback<T> done) { api.Do(x, std::move(done)); });
//
// Returns DEADLINE_EXCEEDED after `timeout`. A result that arrives after that is discarded.
template <typename T, typename Call>
StatusOr<T> SyncCall(Call&& call, Duration timeout = std::chrono::seconds(30)) {
  struct Shared {
    Mutex mutex;
    CondVar completed;
    std::optional<StatusOr<T>> result ABSL_GUARDED_BY(mutex);
  };
  auto shared = std::make_shared<Shared>();
  std::forward<Call>(call)(Callback<T>([shared](StatusOr<T> result) {
    MutexLock lock(shared->mutex);
    shared->result = std::move(result);
    shared->completed.NotifyAll();
  }));
  const Deadline deadline = SystemClock().Now() + timeout;
  MutexLock lock(shared->mutex);
  while (!shared->result.has_value()) {
    const Duration remaining = deadline - SystemClock().Now();
    if (remaining <= Duration::zero()) {
      return MakeError(Reason::kDeadlineExceeded, "timed out waiting for a response");
    }
    shared->completed.WaitFor(shared->mutex, remaining);
  }
  return *std::move(shared->result);
}

}  // namespace vectron
