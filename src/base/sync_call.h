#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "base/callback.h"
#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"

namespace vectron {

// Makes an asynchronous call and blocks until its callback runs. Intended for startup, tools and
// tests.
//
//   StatusOr<T> result = SyncCall<T>([&](Callback<T> done) { api.Do(x, std::move(done)); });
//
// Returns DEADLINE_EXCEEDED after `timeout` of real time. A later result is discarded.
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
  const Deadline deadline = SystemRuntime().Now() + timeout;
  MutexLock lock(shared->mutex);
  while (!shared->result.has_value()) {
    if (!shared->completed.WaitUntil(shared->mutex, SystemRuntime(), deadline)) {
      return MakeError(Reason::kDeadlineExceeded, "timed out waiting for a response");
    }
  }
  return *std::move(shared->result);
}

}  // namespace vectron
