#include "consensus/executor.h"

#include <deque>
#include <utility>
#include <vector>

#include "base/mutex.h"

namespace vectron::consensus {
namespace {

class ThreadedExecutor final : public Executor {
 public:
  explicit ThreadedExecutor(FairExecutor::Options options) : threads_(std::move(options)) {}

  void SubmitFor(SchedulingKey scheduling_key, std::function<void()> task) override {
    (void)threads_.TrySubmit(scheduling_key, std::move(task));  // Fails only after Stop.
  }
  void Stop() override { threads_.Stop(); }
  bool RunOne() override { return false; }
  size_t QueueLength() const override { return threads_.queue_length(); }

 private:
  FairExecutor threads_;
};

class ManualExecutor final : public Executor {
 public:
  void SubmitFor(SchedulingKey, std::function<void()> task) override {
    MutexLock lock(mutex_);
    if (!stopping_) queue_.push_back(std::move(task));
  }

  void Stop() override {
    MutexLock lock(mutex_);
    stopping_ = true;
  }

  bool RunOne() override {
    std::function<void()> task;
    {
      MutexLock lock(mutex_);
      if (queue_.empty()) return false;
      task = std::move(queue_.front());
      queue_.pop_front();
    }
    task();
    return true;
  }

  size_t QueueLength() const override {
    MutexLock lock(mutex_);
    return queue_.size();
  }

 private:
  mutable Mutex mutex_;
  std::deque<std::function<void()>> queue_ ABSL_GUARDED_BY(mutex_);
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace

std::unique_ptr<Executor> MakeExecutor(const std::string& name, int thread_count,
                                       ThreadPriority priority) {
  if (thread_count == 0) return std::make_unique<ManualExecutor>();
  return std::make_unique<ThreadedExecutor>(
      FairExecutor::Options{.name = name, .concurrency = thread_count, .priority = priority});
}

}  // namespace vectron::consensus
