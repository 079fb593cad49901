#include "shard/background_runner.h"

#include <utility>

namespace vectron::shard {

void BackgroundRunner::Start(std::function<void()> task, ThreadPool* pool) {
  MutexLock lock(mutex_);
  if (running_ || closing_) return;
  running_ = pool->TrySubmit([this, task = std::move(task)] {
    task();
    MutexLock done_lock(mutex_);
    running_ = false;
    done_.NotifyAll();
  });
}

void BackgroundRunner::Stop() {
  MutexLock lock(mutex_);
  closing_ = true;
  while (running_) done_.Wait(mutex_);
}

void BackgroundRunner::SetFlushWanted() {
  MutexLock lock(mutex_);
  flush_wanted_ = true;
}

bool BackgroundRunner::TakeFlushWanted() {
  MutexLock lock(mutex_);
  if (!flush_wanted_ || closing_) return false;
  flush_wanted_ = false;
  return true;
}

}  // namespace vectron::shard
