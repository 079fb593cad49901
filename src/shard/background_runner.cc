#include "shard/background_runner.h"

#include <utility>

namespace vectron::shard {

void BackgroundRunner::Start(std::function<void()> task, ThreadPool* pool) {
  MutexLock lock(mutex_);
  if (running_ || stopping_) return;
  running_ = pool->TrySubmit([this, task = std::move(task)] {
    task();
    MutexLock done_lock(mutex_);
    running_ = false;
    done_.NotifyAll();
  });
}

void BackgroundRunner::Stop() {
  MutexLock lock(mutex_);
  stopping_ = true;
  while (running_) done_.Wait(mutex_);
}

void BackgroundRunner::RequestFlush() {
  MutexLock lock(mutex_);
  flush_requested_ = true;
}

bool BackgroundRunner::TakeFlushRequest() {
  MutexLock lock(mutex_);
  if (!flush_requested_ || stopping_) return false;
  flush_requested_ = false;
  return true;
}

}  // namespace vectron::shard
