#include "base/timer_queue.h"

#include <utility>

namespace vectron {

TimerQueue::TimerQueue(Runtime* runtime, const std::string& name)
    : clock_(*runtime),
      thread_(runtime->StartThread(name, ThreadPriority::kNormal, [this] { Run(); })) {}

TimerQueue::~TimerQueue() { Stop(); }

TimerQueue::TimerId TimerQueue::RunAt(TimePoint when, Task task) {
  bool is_first = false;
  TimerId id = 0;
  {
    MutexLock lock(mutex_);
    id = next_id_++;
    if (stopping_ || when == kNoDeadline) return id;
    times_.emplace(id, when);
    tasks_.emplace(Key{when, id}, std::move(task));
    is_first = tasks_.begin()->first.id == id;
  }
  if (is_first) wake_.NotifyOne();
  return id;
}

TimerQueue::TimerId TimerQueue::RunAfter(Duration delay, Task task) {
  return RunAt(clock_.Now() + delay, std::move(task));
}

bool TimerQueue::Cancel(TimerId id) {
  // Destroyed after the lock is released, because destroying its captures may run arbitrary code.
  Task dropped;
  MutexLock lock(mutex_);
  const auto time = times_.find(id);
  if (time == times_.end()) return false;
  const auto task = tasks_.find(Key{time->second, id});
  dropped = std::move(task->second);
  tasks_.erase(task);
  times_.erase(time);
  return true;
}

void TimerQueue::Stop() {
  std::map<Key, Task> dropped;
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    dropped.swap(tasks_);
    times_.clear();
  }
  wake_.NotifyAll();
  thread_.Join();
}

bool TimerQueue::is_stopped() const {
  MutexLock lock(mutex_);
  return stopping_;
}

void TimerQueue::Run() {
  for (;;) {
    Task task;
    {
      MutexLock lock(mutex_);
      while (!stopping_) {
        if (tasks_.empty()) {
          wake_.Wait(mutex_);
        } else if (!wake_.WaitUntil(mutex_, clock_, tasks_.begin()->first.when)) {
          break;
        }
      }
      if (stopping_) return;
      const auto first = tasks_.begin();
      task = std::move(first->second);
      times_.erase(first->first.id);
      tasks_.erase(first);
    }
    task();
  }
}

}  // namespace vectron
