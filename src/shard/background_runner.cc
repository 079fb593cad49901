#include "shard/background_runner.h"

namespace vectron::shard {

void BackgroundRunner::Start() {
  MutexLock lock(mutex_);
  is_wanted_ = true;
  if (!is_submitted_) Submit();
}

void BackgroundRunner::Submit() {
  is_submitted_ = is_wanted_ && !is_stopping_ && pool_.TrySubmit([this] { Run(); });
  if (!is_submitted_) done_.NotifyAll();
}

void BackgroundRunner::Run() {
  {
    MutexLock lock(mutex_);
    is_wanted_ = false;
    if (is_stopping_) return Submit();
  }
  const bool has_more = task_();
  MutexLock lock(mutex_);
  is_wanted_ |= has_more;
  Submit();
}

void BackgroundRunner::Stop() {
  MutexLock lock(mutex_);
  is_stopping_ = true;
  while (is_submitted_) done_.Wait(mutex_);
}

}  // namespace vectron::shard
