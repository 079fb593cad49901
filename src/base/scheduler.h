#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/runtime.h"

namespace vectron {

// Runs the background work of a node's shards. Work is divided into *jobs*, and a job into *steps*.
// The jobs of one priority take turns, one step each, so a job with much work cannot starve
// another. A step may block for some seconds, and keeps its thread meanwhile.
//
// Each priority has its own threads, because an unprivileged thread cannot raise its operating
// system priority again after lowering it. A step therefore never waits for a step of another
// priority.
//
// Thread-safe. Steps must not throw.
class Scheduler {
 public:
  enum class Priority : uint8_t {
    kHigh,  // Work that requests may wait for. It competes for the CPU with the requests.
    kDisk,  // Work that mostly waits for the disk, so its steps may be long. It yields the CPU.
    kLow,   // Work that no request waits for. It uses the CPU time that is left.
  };
  // The number of threads for each priority. With 0, the jobs of that priority never run.
  struct Options {
    int high_thread_count = 1;
    int disk_thread_count = 1;
    int low_thread_count = 1;
  };

  // Recurring work. It is idle until it is woken, and then runs until a step returns kIdle.
  class Job {
   public:
    // Does a bounded amount of work, and returns how long the job should pause before its next
    // step.
    using Step = std::function<Duration()>;
    static constexpr Duration kAtOnce = Duration::zero();
    static constexpr Duration kIdle = Duration::max();
    enum class Threads : uint8_t {
      kOne,
      kAll,  // While its steps return kAtOnce, idle threads run further steps at the same time.
    };

    // `scheduler` must outlive the job.
    Job(Scheduler* scheduler, Priority priority, Step step, Threads threads = Threads::kOne)
        : scheduler_(*scheduler), priority_(priority), step_(std::move(step)), threads_(threads) {}
    ~Job() { Stop(); }

    // Makes sure that a step begins after this call, even if the job is pausing. Does not wait.
    void Wake();
    // Waits for the running steps, and prevents further ones. A step must not call it. Idempotent.
    void Stop();

   private:
    friend class Scheduler;

    Scheduler& scheduler_;
    const Priority priority_;
    const Step step_;
    const Threads threads_;

    // The scheduler's mutex guards the rest.
    int running_count_ = 0;
    bool is_queued_ = false;
    bool is_woken_ = false;  // Wake was called while its only step was running.
    bool has_more_ = false;  // The last step that ended returned kAtOnce.
    bool is_stopped_ = false;
    std::optional<std::multimap<TimePoint, Job*>::iterator> pause_;
  };

  // `runtime` must outlive this object.
  Scheduler(Runtime* runtime, const Options& options);
  ~Scheduler() { Stop(); }

  // Runs the tasks that Submit has queued, and joins the threads. No further step begins.
  // Idempotent.
  void Stop();

  // Runs `task` once, when the jobs that are waiting have had their turn. The caller must limit the
  // number of its tasks. After Stop, the task is dropped.
  void Submit(Priority priority, std::function<void()> task);

 private:
  // One step of `job`, or else `task`.
  struct Turn {
    Job* job = nullptr;
    std::function<void()> task = nullptr;
  };
  struct Queue {
    std::list<Turn> turns;
    std::multimap<TimePoint, Job*> pauses;  // By the time at which they end.
    CondVar changed;
  };

  Queue& QueueOf(Priority priority) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return queues_[static_cast<size_t>(priority)];
  }
  void WakeJob(Job* job);
  void StopJob(Job* job);
  void Enqueue(Job* job) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void EndPause(Job* job) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Run(Priority priority);
  // Blocks until there is a turn. Returns nullopt once the thread should end.
  std::optional<Turn> TakeTurn(Priority priority);
  void EndStep(Job* job, Duration pause);

  Runtime& runtime_;
  Mutex mutex_;
  CondVar step_ended_;
  std::array<Queue, 3> queues_ ABSL_GUARDED_BY(mutex_);
  bool is_stopping_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<Thread> threads_;
};

}  // namespace vectron
