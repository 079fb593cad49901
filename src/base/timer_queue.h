#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/thread.h"

namespace vectron {

// Runs short tasks at scheduled times on a single thread, for deadlines, retries and periodic work.
// Thread-safe. Tasks must not block or throw, and may call any TimerQueue method except Stop().
// The queue is unbounded, so callers must limit the number of pending tasks.
class TimerQueue {
 public:
  // `clock` must outlive the queue.
  TimerQueue(const std::string& name, const Clock& clock);
  // Calls Stop.
  ~TimerQueue();

  using TimerId = uint64_t;

  // Runs `task` once, at `when` or soon after. The task is dropped if `when` is kNoDeadline or the
  // queue has stopped. Tasks scheduled for the same time run in submission order.
  TimerId RunAt(TimePoint when, std::function<void()> task);
  TimerId RunAfter(Duration delay, std::function<void()> task);

  // Returns false if the task has already run, is running, or was already cancelled.
  bool Cancel(TimerId id);

  // Drops the pending tasks, waits for the running task, and joins the thread. Idempotent.
  void Stop();

 private:
  struct Key {
    TimePoint when;
    TimerId id;
    auto operator<=>(const Key&) const = default;
  };

  void Run();

  const Clock& clock_;
  Mutex mutex_;
  CondVar wake_;
  std::map<Key, std::function<void()>> tasks_ ABSL_GUARDED_BY(mutex_);
  std::map<TimerId, TimePoint> times_ ABSL_GUARDED_BY(mutex_);
  TimerId next_id_ ABSL_GUARDED_BY(mutex_) = 1;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  Thread thread_;  // Declared last because it uses the other members.
};

}  // namespace vectron
