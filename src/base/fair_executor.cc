#include "base/fair_executor.h"

#include <algorithm>
#include <system_error>

#include "base/logging.h"

namespace vectron {
namespace {

// How often an idle thread (the poller) looks for abandoned tasks: queued tasks whose request has
// timed out or was cancelled.
constexpr std::chrono::milliseconds kAbandonedPollPeriod{25};

}  // namespace

SchedulingKey SchedulingKeyOf(std::string_view collection, std::string_view tenant) {
  const std::hash<std::string_view> hash;
  return (hash(collection) + 31 * hash(tenant)) | 1;
}

FairExecutor::FairExecutor(Runtime* runtime, Options options)
    : runtime_(*runtime), options_(std::move(options)) {
  MutexLock lock(mutex_);
  for (int i = 0; i < options_.concurrency; ++i) AddThread();
}

FairExecutor::~FairExecutor() { Stop(); }

void FairExecutor::AddThread() {
  threads_.push_back(runtime_.StartThread(options_.name + "-" + std::to_string(threads_.size()),
                                          options_.priority, [this] { Run(); }));
}

FairExecutor::Slot FairExecutor::TryAcquireSlot() {
  MutexLock lock(mutex_);
  if (running_task_count_ + slot_count_ >= options_.concurrency || !waiting_keys_.empty())
    return Slot();
  ++slot_count_;
  return Slot(this);
}

void FairExecutor::ReleaseSlot() {
  MutexLock lock(mutex_);
  --slot_count_;
  if (NeedsThread()) wake_.NotifyOne();
}

bool FairExecutor::TrySubmit(SchedulingKey key, Task&& task, IsAbandoned is_abandoned) {
  MutexLock lock(mutex_);
  if (stopping_) return false;
  std::list<QueuedTask>& queue = keys_[key].queue;
  if (queue.size() >= options_.queue_length_max) return false;
  if (queue.empty()) waiting_keys_.push_back(key);
  queue.push_back({std::move(task), std::move(is_abandoned)});
  // Notify under the lock, because the executor may be destroyed as soon as the task has run.
  if (NeedsThread()) wake_.NotifyOne();
  return true;
}

std::optional<SchedulingKey> FairExecutor::NextKey() const {
  if (waiting_keys_.empty()) return std::nullopt;
  if (running_task_count_ + slot_count_ < options_.concurrency) return waiting_keys_.front();
  // The concurrency limit is reached. Callers hold a Slot only briefly, so if one is held, wait for
  // its release. Otherwise, a key that has no running task may use an extra thread. The last
  // extra thread is reserved for kSystemSchedulingKey.
  if (slot_count_ > 0) return std::nullopt;
  const int threads_left =
      options_.concurrency + options_.extra_thread_count_max - running_task_count_;
  for (const SchedulingKey key : waiting_keys_) {
    const int reserved = key == kSystemSchedulingKey ? 0 : 1;
    if (threads_left > reserved && keys_.at(key).running_count == 0) return key;
  }
  return std::nullopt;
}

bool FairExecutor::NeedsThread() const {
  return !waiting_keys_.empty() && (!has_poller_ || NextKey().has_value());
}

void FairExecutor::Run() {
  MutexLock lock(mutex_);
  while (const std::optional<SchedulingKey> key = AwaitNextKey()) RunNext(*key);
  wake_.NotifyAll();
}

bool FairExecutor::RunOne() {
  MutexLock lock(mutex_);
  if (options_.concurrency > 0 || waiting_keys_.empty()) return false;
  RunNext(waiting_keys_.front());
  return true;
}

std::optional<SchedulingKey> FairExecutor::AwaitNextKey() {
  std::optional<SchedulingKey> next;
  while (!(next = NextKey()).has_value()) {
    if (waiting_keys_.empty() && stopping_) break;
    if (waiting_keys_.empty() || has_poller_) {
      wake_.Wait(mutex_);
    } else if (const TimePoint now = runtime_.Now(); now >= next_poll_) {
      next_poll_ = now + kAbandonedPollPeriod;
      RunAbandoned();
    } else {
      has_poller_ = true;
      wake_.WaitFor(mutex_, next_poll_ - now);
      has_poller_ = false;
    }
  }
  return next;
}

void FairExecutor::RunNext(SchedulingKey key) {
  KeyState& state = keys_.at(key);  // Stays valid while the key has a running task.
  Task task = std::move(state.queue.front().task);
  state.queue.pop_front();
  waiting_keys_.erase(std::find(waiting_keys_.begin(), waiting_keys_.end(), key));
  if (!state.queue.empty()) waiting_keys_.push_back(key);
  ++state.running_count;
  ++running_task_count_;
  // If all threads are now busy, start a spare one. TrySubmit cannot do this, because the new
  // thread would inherit the scheduling priority of the submitting thread.
  if (running_task_count_ == std::ssize(threads_) && options_.extra_thread_count_max > 0) {
    try {
      AddThread();
    } catch (const std::system_error& error) {
      VECTRON_LOG_WARN("cannot start another {} thread: {}", options_.name, error.what());
    }
  }
  if (NeedsThread()) wake_.NotifyOne();
  mutex_.Unlock();
  task();
  task = nullptr;
  mutex_.Lock();
  --running_task_count_;
  if (--state.running_count == 0 && state.queue.empty()) keys_.erase(key);
}

void FairExecutor::RunAbandoned() {
  std::list<QueuedTask> abandoned;
  for (const SchedulingKey key : std::exchange(waiting_keys_, {})) {
    KeyState& state = keys_.at(key);
    for (auto next = state.queue.begin(); next != state.queue.end();) {
      const auto it = next++;
      if (it->is_abandoned && it->is_abandoned())
        abandoned.splice(abandoned.end(), state.queue, it);
    }
    if (!state.queue.empty()) {
      waiting_keys_.push_back(key);
    } else if (state.running_count == 0) {
      keys_.erase(key);
    }
  }
  mutex_.Unlock();
  for (; !abandoned.empty(); abandoned.pop_front()) abandoned.front().task();
  mutex_.Lock();
}

void FairExecutor::Stop() {
  std::vector<Thread> threads;
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    threads.swap(threads_);  // Run adds no spare thread once threads_ is empty.
    wake_.NotifyAll();
  }
  for (Thread& thread : threads) thread.Join();
}

size_t FairExecutor::running_count() const {
  MutexLock lock(mutex_);
  return static_cast<size_t>(running_task_count_ + slot_count_);
}

size_t FairExecutor::queue_length() const {
  MutexLock lock(mutex_);
  size_t length = 0;
  for (const auto& [key, state] : keys_) length += state.queue.size();
  return length;
}

}  // namespace vectron
