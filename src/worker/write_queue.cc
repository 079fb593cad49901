#include "worker/write_queue.h"

#include <algorithm>

namespace vectron::worker {

Status WriteQueue::Enter(ShardId shard, std::string tenant, uint64_t cost, Start start) {
  constexpr size_t kWaitingWritesMax = 1024;
  const Key key(shard, std::move(tenant));
  cost = std::clamp<uint64_t>(cost, 1, kCostMax);
  {
    MutexLock lock(mutex_);
    Queue& queue = queues_[key];
    if (queue.waiting.size() == kWaitingWritesMax) {
      return MakeError(Reason::kOverloaded, "too many writes are waiting for their turn",
                       {{"retry_after_ms", "100"}});
    }
    if (!queue.waiting.empty() || queue.cost_in_flight + cost > kCostMax) {
      queue.waiting.emplace_back(cost, std::move(start));
      return OkStatus();
    }
    queue.cost_in_flight += cost;
  }
  start(MakeTurn(key, cost), /*has_waited=*/false);
  return OkStatus();
}

WriteQueue::Turn WriteQueue::MakeTurn(const Key& key, uint64_t cost) {
  return Turn(nullptr, [self = shared_from_this(), key, cost](void*) { self->Leave(key, cost); });
}

void WriteQueue::Leave(const Key& key, uint64_t cost) {
  std::list<std::pair<uint64_t, Start>> starting;
  {
    MutexLock lock(mutex_);
    Queue& queue = queues_.at(key);
    queue.cost_in_flight -= cost;
    while (!queue.waiting.empty() &&
           queue.cost_in_flight + queue.waiting.front().first <= kCostMax) {
      queue.cost_in_flight += queue.waiting.front().first;
      starting.splice(starting.end(), queue.waiting, queue.waiting.begin());
    }
    if (queue.cost_in_flight == 0) queues_.erase(key);
  }
  for (auto& [next_cost, start] : starting) start(MakeTurn(key, next_cost), /*has_waited=*/true);
}

}  // namespace vectron::worker
