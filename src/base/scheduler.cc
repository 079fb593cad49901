#include "base/scheduler.h"

namespace vectron {

void Scheduler::Job::Wake() { scheduler_.WakeJob(this); }
void Scheduler::Job::Stop() { scheduler_.StopJob(this); }

Scheduler::Scheduler(Runtime* runtime, const Options& options) : runtime_(*runtime) {
  const auto start = [this](const char* name, Priority priority, int count) {
    const ThreadPriority of_thread =
        priority == Priority::kHigh ? ThreadPriority::kNormal : ThreadPriority::kBackground;
    for (int i = 0; i < count; ++i)
      threads_.push_back(
          runtime_.StartThread(name, of_thread, [this, priority] { Run(priority); }));
  };
  start("work-high", Priority::kHigh, options.high_thread_count);
  start("work-disk", Priority::kDisk, options.disk_thread_count);
  start("work-low", Priority::kLow, options.low_thread_count);
}

void Scheduler::Stop() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
    for (Queue& queue : queues_) queue.changed.NotifyAll();
  }
  for (Thread& thread : threads_) thread.Join();
}

void Scheduler::Submit(Priority priority, std::function<void()> task) {
  MutexLock lock(mutex_);
  if (is_stopping_) return;
  Queue& queue = QueueOf(priority);
  queue.turns.push_back({.task = std::move(task)});
  queue.changed.NotifyOne();
}

void Scheduler::WakeJob(Job* job) {
  MutexLock lock(mutex_);
  if (job->is_stopped_ || job->is_queued_) return;
  if (job->running_count_ > 0 && job->threads_ == Job::Threads::kOne) {
    job->is_woken_ = true;
    return;
  }
  Enqueue(job);
  QueueOf(job->priority_).changed.NotifyOne();
}

void Scheduler::StopJob(Job* job) {
  MutexLock lock(mutex_);
  job->is_stopped_ = true;
  EndPause(job);
  if (std::exchange(job->is_queued_, false))
    QueueOf(job->priority_).turns.remove_if([job](const Turn& turn) { return turn.job == job; });
  while (job->running_count_ > 0) step_ended_.Wait(mutex_);
}

void Scheduler::Enqueue(Job* job) {
  EndPause(job);
  if (!std::exchange(job->is_queued_, true)) QueueOf(job->priority_).turns.push_back({job});
}

void Scheduler::EndPause(Job* job) {
  if (job->pause_.has_value()) QueueOf(job->priority_).pauses.erase(*job->pause_);
  job->pause_.reset();
}

void Scheduler::Run(Priority priority) {
  while (const std::optional<Turn> turn = TakeTurn(priority))
    turn->job != nullptr ? EndStep(turn->job, turn->job->step_()) : turn->task();
}

std::optional<Scheduler::Turn> Scheduler::TakeTurn(Priority priority) {
  MutexLock lock(mutex_);
  Queue& queue = QueueOf(priority);
  for (;;) {
    while (!queue.pauses.empty() && queue.pauses.begin()->first <= runtime_.Now())
      Enqueue(queue.pauses.begin()->second);
    if (is_stopping_) queue.turns.remove_if([](const Turn& turn) { return turn.job != nullptr; });
    if (!queue.turns.empty()) break;
    if (is_stopping_) return std::nullopt;
    if (queue.pauses.empty()) {
      queue.changed.Wait(mutex_);
    } else {
      queue.changed.WaitUntil(mutex_, runtime_, queue.pauses.begin()->first);
    }
  }
  Turn turn = std::move(queue.turns.front());
  queue.turns.pop_front();
  if (Job* const job = turn.job) {
    job->is_queued_ = false;
    ++job->running_count_;
    if (job->has_more_ && job->threads_ == Job::Threads::kAll) Enqueue(job);
  }
  // This thread may have been the only one that was waiting for a pause to end.
  if (!queue.turns.empty() || !queue.pauses.empty()) queue.changed.NotifyOne();
  return turn;
}

// The calling thread takes a turn next, so no other thread has to be notified.
void Scheduler::EndStep(Job* job, Duration pause) {
  MutexLock lock(mutex_);
  --job->running_count_;
  job->has_more_ = pause == Job::kAtOnce;
  if (job->is_stopped_) {
    step_ended_.NotifyAll();
  } else if (std::exchange(job->is_woken_, false) || job->has_more_) {
    Enqueue(job);
  } else if (pause != Job::kIdle && !job->is_queued_ && !job->pause_.has_value()) {
    job->pause_ = QueueOf(job->priority_).pauses.emplace(runtime_.Now() + pause, job);
  }
}

}  // namespace vectron
