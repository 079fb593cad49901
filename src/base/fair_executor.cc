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

Tenant TenantOf(std::string_view collection) {
  return std::hash<std::string_view>()(collection) | 1;
}

FairExecutor::FairExecutor(Options options) : options_(std::move(options)) {
  MutexLock lock(mutex_);
  for (int i = 0; i < options_.concurrency; ++i) AddThread();
}

FairExecutor::~FairExecutor() { Stop(); }

void FairExecutor::AddThread() {
  threads_.push_back(std::make_unique<Thread>(options_.name + "-" + std::to_string(threads_.size()),
                                              options_.priority, [this] { Run(); }));
}

FairExecutor::Slot FairExecutor::TryAcquireSlot() {
  MutexLock lock(mutex_);
  if (running_task_count_ + slot_count_ >= options_.concurrency || !waiting_tenants_.empty())
    return Slot();
  ++slot_count_;
  return Slot(this);
}

void FairExecutor::ReleaseSlot() {
  MutexLock lock(mutex_);
  --slot_count_;
  if (NeedsThread()) wake_.NotifyOne();
}

bool FairExecutor::TrySubmit(Tenant tenant, Task&& task, IsAbandoned is_abandoned) {
  MutexLock lock(mutex_);
  if (stopping_) return false;
  std::list<QueuedTask>& queue = tenants_[tenant].queue;
  if (queue.size() >= options_.queue_length_max) return false;
  if (queue.empty()) waiting_tenants_.push_back(tenant);
  queue.push_back({std::move(task), std::move(is_abandoned)});
  // Notify under the lock, because the executor may be destroyed as soon as the task has run.
  if (NeedsThread()) wake_.NotifyOne();
  return true;
}

std::optional<Tenant> FairExecutor::NextTenant() const {
  if (waiting_tenants_.empty()) return std::nullopt;
  if (running_task_count_ + slot_count_ < options_.concurrency) return waiting_tenants_.front();
  // The concurrency limit is reached. Callers hold a Slot only briefly, so if one is held, wait for
  // its release. Otherwise, a tenant that has no running task may use an extra thread. The last
  // extra thread is reserved for kSystemTenant.
  if (slot_count_ > 0) return std::nullopt;
  const int threads_left =
      options_.concurrency + options_.extra_thread_count_max - running_task_count_;
  for (const Tenant tenant : waiting_tenants_) {
    const int reserved = tenant == kSystemTenant ? 0 : 1;
    if (threads_left > reserved && tenants_.at(tenant).running_count == 0) return tenant;
  }
  return std::nullopt;
}

bool FairExecutor::NeedsThread() const {
  return !waiting_tenants_.empty() && (!has_poller_ || NextTenant().has_value());
}

void FairExecutor::Run() {
  MutexLock lock(mutex_);
  Tenant tenant = kSystemTenant;
  while (Task task = Take(&tenant)) {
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
    TenantState& state = tenants_.at(tenant);
    if (--state.running_count == 0 && state.queue.empty()) tenants_.erase(tenant);
  }
  wake_.NotifyAll();
}

FairExecutor::Task FairExecutor::Take(Tenant* tenant) {
  std::optional<Tenant> next;
  while (!(next = NextTenant()).has_value()) {
    if (waiting_tenants_.empty() && stopping_) return nullptr;
    if (waiting_tenants_.empty() || has_poller_) {
      wake_.Wait(mutex_);
    } else if (const TimePoint now = SystemClock().Now(); now >= next_poll_) {
      next_poll_ = now + kAbandonedPollPeriod;
      RunAbandoned();
    } else {
      has_poller_ = true;
      wake_.WaitFor(mutex_, next_poll_ - now);
      has_poller_ = false;
    }
  }
  *tenant = *next;
  TenantState& state = tenants_.at(*tenant);
  Task task = std::move(state.queue.front().task);
  state.queue.pop_front();
  waiting_tenants_.erase(std::find(waiting_tenants_.begin(), waiting_tenants_.end(), *tenant));
  if (!state.queue.empty()) waiting_tenants_.push_back(*tenant);
  ++state.running_count;
  ++running_task_count_;
  return task;
}

void FairExecutor::RunAbandoned() {
  std::list<QueuedTask> abandoned;
  for (const Tenant tenant : std::exchange(waiting_tenants_, {})) {
    TenantState& state = tenants_.at(tenant);
    for (auto next = state.queue.begin(); next != state.queue.end();) {
      const auto it = next++;
      if (it->is_abandoned && it->is_abandoned())
        abandoned.splice(abandoned.end(), state.queue, it);
    }
    if (!state.queue.empty()) {
      waiting_tenants_.push_back(tenant);
    } else if (state.running_count == 0) {
      tenants_.erase(tenant);
    }
  }
  mutex_.Unlock();
  for (; !abandoned.empty(); abandoned.pop_front()) abandoned.front().task();
  mutex_.Lock();
}

void FairExecutor::Stop() {
  std::vector<std::unique_ptr<Thread>> threads;
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    threads.swap(threads_);  // Run adds no spare thread once threads_ is empty.
    wake_.NotifyAll();
  }
  for (const auto& thread : threads) thread->Join();
}

size_t FairExecutor::running_count() const {
  MutexLock lock(mutex_);
  return static_cast<size_t>(running_task_count_ + slot_count_);
}

size_t FairExecutor::queue_length() const {
  MutexLock lock(mutex_);
  size_t length = 0;
  for (const auto& [tenant, state] : tenants_) length += state.queue.size();
  return length;
}

}  // namespace vectron
