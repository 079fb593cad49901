#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/runtime.h"

namespace vectron {

// Tasks with the same key share one queue of a FairExecutor. A key usually stands for a collection,
// or for one tenant of it.
using SchedulingKey = uint64_t;
// The key for the placement driver's tasks. Callers that do not need fairness between collections
// also use it for all their tasks.
inline constexpr SchedulingKey kSystemSchedulingKey = 0;
// Hashes the names to an odd number, so the result is never kSystemSchedulingKey. Those whose
// hashes collide merely share a queue.
SchedulingKey SchedulingKeyOf(std::string_view collection, std::string_view tenant = {});

// A thread pool in which long tasks with one scheduling key cannot starve tasks with another key.
//
// Each key has its own queue, and the queues are served round robin while fewer than
// `concurrency` tasks run. Once that limit is reached, a key with no running task may still
// start one task on an extra thread, and the OS scheduler shares the cores among the threads. One
// extra thread is reserved for kSystemSchedulingKey. Extra threads are created on demand.
// Thread-safe. Tasks must not throw.
class FairExecutor {
 public:
  struct Options {
    std::string name;
    int concurrency = 1;  // With 0, there are no threads, and tasks run only in RunOne.
    size_t queue_length_max = SIZE_MAX;  // per key
    int extra_thread_count_max = 64;
    ThreadPriority priority = ThreadPriority::kNormal;
  };
  using Task = absl::AnyInvocable<void()>;
  using IsAbandoned = absl::AnyInvocable<bool()>;

  FairExecutor(Runtime* runtime, Options options);
  // Calls Stop.
  ~FairExecutor();

  // Permission to run a short task on the caller's thread. It counts towards `concurrency`.
  class Slot {
   public:
    Slot() = default;
    ~Slot() {
      if (executor_ != nullptr) executor_->ReleaseSlot();
    }
    Slot(Slot&& other) noexcept : executor_(std::exchange(other.executor_, nullptr)) {}

    explicit operator bool() const { return executor_ != nullptr; }

   private:
    friend class FairExecutor;
    explicit Slot(FairExecutor* executor) : executor_(executor) {}

    FairExecutor* executor_ = nullptr;
  };
  // Returns an empty Slot if the executor is saturated or tasks are queued.
  Slot TryAcquireSlot();

  // Returns false, leaving `task` with the caller, if the key's queue is full or the executor
  // has stopped.
  //
  // `is_abandoned` should return true if the task's request has timed out or been cancelled. It is
  // polled under the executor's lock while the task is queued. An abandoned task runs without
  // waiting for its turn, so it should only report the timeout or cancellation and return.
  [[nodiscard]] bool TrySubmit(SchedulingKey key, Task&& task, IsAbandoned is_abandoned = nullptr);

  // For an executor without a queue limit. The task is dropped if the executor has stopped.
  void Submit(SchedulingKey key, Task task) { (void)TrySubmit(key, std::move(task)); }

  // Runs the next task on the calling thread, for deterministic tests. Returns false if none is
  // queued or the executor has threads.
  bool RunOne();

  // Runs the queued tasks, then joins the threads. Idempotent; not to be called from a task.
  void Stop();

  size_t running_count() const;
  size_t queue_length() const;

 private:
  struct QueuedTask {
    Task task;
    IsAbandoned is_abandoned;
  };
  // Exists while its key has queued or running tasks.
  struct KeyState {
    std::list<QueuedTask> queue;
    int running_count = 0;
  };

  void ReleaseSlot();
  void Run();
  // Blocks until a task may start, and returns its key. Returns nullopt after Stop, once no task is
  // left.
  std::optional<SchedulingKey> AwaitNextKey() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Runs the first task of `key`. Releases the lock while it runs.
  void RunNext(SchedulingKey key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // The first waiting key that may start a task.
  std::optional<SchedulingKey> NextKey() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Runs the queued tasks whose `is_abandoned` returns true. Releases the lock while they run.
  void RunAbandoned() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Whether an idle thread should be woken, either to start a task or to poll `is_abandoned`.
  bool NeedsThread() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void AddThread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Runtime& runtime_;
  const Options options_;
  mutable Mutex mutex_;
  CondVar wake_;
  std::map<SchedulingKey, KeyState> keys_ ABSL_GUARDED_BY(mutex_);
  // Keys with queued tasks, in serving order.
  std::deque<SchedulingKey> waiting_keys_ ABSL_GUARDED_BY(mutex_);
  int running_task_count_ ABSL_GUARDED_BY(mutex_) = 0;  // Tasks running on the executor's threads.
  int slot_count_ ABSL_GUARDED_BY(mutex_) = 0;
  // Whether an idle thread is already waiting to poll `is_abandoned` at `next_poll_`.
  bool has_poller_ ABSL_GUARDED_BY(mutex_) = false;
  TimePoint next_poll_ ABSL_GUARDED_BY(mutex_);
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<Thread> threads_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron
