#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/callback.h"
#include "base/mutex.h"
#include "base/runtime.h"

namespace vectron {

// Runs short tasks at scheduled times on a single thread, for deadlines, retries and periodic work.
// It is also a serial executor: state that only its tasks access needs no lock.
//
// Thread-safe. Tasks must not block or throw, and may call any TimerQueue method except Stop().
// The queue is unbounded, so callers must limit the number of pending tasks.
class TimerQueue {
 public:
  TimerQueue(Runtime* runtime, const std::string& name);
  // Calls Stop.
  ~TimerQueue();

  using Task = absl::AnyInvocable<void()>;
  using TimerId = uint64_t;

  // Runs `task` once, at `when` or soon after. The task is dropped if `when` is kNoDeadline or the
  // queue has stopped. Tasks scheduled for the same time run in submission order.
  TimerId RunAt(TimePoint when, Task task);
  TimerId RunAfter(Duration delay, Task task);
  // Runs `task` after the tasks that are already due.
  void Post(Task task) { RunAfter(Duration::zero(), std::move(task)); }
  // Runs `task` ahead of all tasks that are not urgent.
  void PostUrgent(Task task) { RunAt(TimePoint(), std::move(task)); }

  // Returns false if the task has already run, is running, or was already cancelled.
  bool Cancel(TimerId id);

  // Drops the pending tasks, waits for the running task, and joins the thread. Idempotent.
  void Stop();
  bool is_stopped() const;

 private:
  struct Key {
    TimePoint when;
    TimerId id;
    auto operator<=>(const Key&) const = default;
  };

  void Run();

  const Clock& clock_;
  mutable Mutex mutex_;
  CondVar wake_;
  std::map<Key, Task> tasks_ ABSL_GUARDED_BY(mutex_);
  std::map<TimerId, TimePoint> times_ ABSL_GUARDED_BY(mutex_);
  TimerId next_id_ ABSL_GUARDED_BY(mutex_) = 1;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  Thread thread_;  // Declared last because it uses the other members.
};

// Returns a callback that posts `done` to `queue`. If the queue stops first, `done` is destroyed
// without being called, so it may refer to the object that stops the queue.
template <typename T>
Callback<T> PostingTo(std::shared_ptr<TimerQueue> queue, Callback<T> done) {
  return [queue = std::move(queue), done = std::move(done)](absl::StatusOr<T> result) mutable {
    queue->Post([done = std::move(done), result = std::move(result)]() mutable {
      done(std::move(result));
    });
  };
}

}  // namespace vectron
