#include "worker/write_queue.h"

#include <algorithm>

namespace vectron::worker {

void WriteQueue::Enter(ShardId shard, const Tenants& tenants, uint64_t cost, Deadline deadline,
                       Start start) {
  const auto write = std::make_shared<Write>();
  write->cost = std::clamp<uint64_t>(cost, 1, kCostMax);
  write->start = std::move(start);
  bool may_start = false;
  {
    MutexLock lock(mutex_);
    if (tenants.empty()) write->queues.push_back(queues_.try_emplace({shard, ""}).first);
    for (const std::string& tenant : tenants)
      write->queues.push_back(queues_.try_emplace({shard, tenant}).first);
    may_start = MayStart(*write);
    if (may_start) {
      for (const Queues::iterator& entry : write->queues)
        entry->second.cost_in_flight += write->cost;
    } else if (TryEnqueue(write)) {
      write->timer =
          timers_.RunAt(deadline, [self = shared_from_this(), write] { self->Expire(write); });
      return;
    } else {
      AdvanceAfter(*write);  // Only removes the queues that were just created.
    }
  }
  if (may_start) return GiveTurn(write, /*has_waited=*/false);
  write->start(MakeError(Reason::kOverloaded, "too many writes are waiting for their turn",
                         {{"retry_after_ms", "100"}}),
               /*has_waited=*/false);
}

bool WriteQueue::MayStart(const Write& write) {
  return std::all_of(write.queues.begin(), write.queues.end(), [&](const Queues::iterator& entry) {
    const Queue& queue = entry->second;
    return (queue.waiting.empty() || queue.waiting.front().get() == &write) &&
           queue.cost_in_flight + write.cost <= kCostMax;
  });
}

bool WriteQueue::TryEnqueue(const WritePtr& write) {
  // For each kind of write, so that a tenant cannot get the mixed ones rejected.
  constexpr size_t kWaitingWritesMax = 1024;
  for (const Queues::iterator& entry : write->queues) {
    const Queue& queue = entry->second;
    const size_t own_count = queue.waiting.size() - queue.mixed_count;
    if ((write->is_mixed() ? queue.mixed_count : own_count) == kWaitingWritesMax) return false;
  }
  for (const Queues::iterator& entry : write->queues) {
    Queue& queue = entry->second;
    auto position = queue.waiting.end();
    // All mixed writes are ahead of the tenant's second.
    if (write->is_mixed() && queue.waiting.size() > queue.mixed_count)
      position = std::next(queue.waiting.begin(), static_cast<ptrdiff_t>(queue.mixed_count) + 1);
    queue.waiting.insert(position, write);
    queue.mixed_count += write->is_mixed() ? 1 : 0;
  }
  write->is_waiting = true;
  return true;
}

void WriteQueue::Dequeue(Write* write) {
  for (const Queues::iterator& entry : write->queues) {
    Queue& queue = entry->second;
    queue.waiting.erase(std::find_if(queue.waiting.begin(), queue.waiting.end(),
                                     [&](const WritePtr& other) { return other.get() == write; }));
    queue.mixed_count -= write->is_mixed() ? 1 : 0;
  }
  write->is_waiting = false;
}

std::vector<WriteQueue::WritePtr> WriteQueue::AdvanceAfter(const Write& write) {
  std::vector<WritePtr> starting;
  for (std::vector<Queues::iterator> changed = write.queues; !changed.empty();) {
    const Queue& queue = changed.back()->second;
    changed.pop_back();
    if (queue.waiting.empty() || !MayStart(*queue.waiting.front())) continue;
    Write& next = *starting.emplace_back(queue.waiting.front());
    Dequeue(&next);
    timers_.Cancel(next.timer);
    for (const Queues::iterator& entry : next.queues) {
      entry->second.cost_in_flight += next.cost;
      changed.push_back(entry);
    }
  }
  for (const Queues::iterator& entry : write.queues) {
    if (entry->second.cost_in_flight == 0 && entry->second.waiting.empty()) queues_.erase(entry);
  }
  return starting;
}

void WriteQueue::GiveTurn(const WritePtr& write, bool has_waited) {
  // `start` may own what keeps the turn, so the turn must not own `start`.
  Start start = std::exchange(write->start, nullptr);
  start(Turn(nullptr, [self = shared_from_this(), write](void*) { self->EndTurn(*write); }),
        has_waited);
}

void WriteQueue::EndTurn(const Write& write) {
  std::vector<WritePtr> starting;
  {
    MutexLock lock(mutex_);
    for (const Queues::iterator& entry : write.queues) entry->second.cost_in_flight -= write.cost;
    starting = AdvanceAfter(write);
  }
  for (const WritePtr& next : starting) GiveTurn(next, /*has_waited=*/true);
}

void WriteQueue::Expire(const WritePtr& write) {
  std::vector<WritePtr> starting;
  {
    MutexLock lock(mutex_);
    if (!write->is_waiting) return;
    Dequeue(write.get());
    starting = AdvanceAfter(*write);
  }
  write->start(MakeError(Reason::kDeadlineExceeded, "the write did not get its turn in time"),
               /*has_waited=*/true);
  for (const WritePtr& next : starting) GiveTurn(next, /*has_waited=*/true);
}

}  // namespace vectron::worker
