#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/timer_queue.h"
#include "model/tenant.h"

namespace vectron::worker {

// Limits how much of a shard's log one tenant can occupy. Entries are applied in order, so a write
// waits for all that were proposed before it. With this limit, that is at most kCostMax for each
// other tenant, however many requests they send.
//
// Each shard and tenant has its own queue, first in, first out. A *mixed* write, which is for
// several tenants, waits in all their queues, and holds up each. It therefore goes ahead of all but
// the first of a tenant's own writes: otherwise one tenant's backlog would become everyone's. Mixed
// writes have the same order in every queue, so they cannot deadlock.
//
// Thread-safe.
class WriteQueue : public std::enable_shared_from_this<WriteQueue> {
 public:
  // Roughly in bytes to apply. A write with this cost is the only one of its queues in flight.
  static constexpr uint64_t kCostMax = 1 << 20;

  // The write counts as in flight until its turn is destroyed.
  using Turn = std::shared_ptr<void>;
  // Receives the turn, OVERLOADED if a queue is full, or DEADLINE_EXCEEDED. If the write had to
  // wait, this is called on the thread that ends another turn. It must then neither block nor end
  // its own turn on that thread.
  using Start = absl::AnyInvocable<void(StatusOr<Turn> turn, bool has_waited)>;

  // `timers` must outlive the waiting writes.
  explicit WriteQueue(TimerQueue* timers) : timers_(*timers) {}

  // Calls `start` now or later. `tenants` are distinct, and may be none. `cost` counts for each.
  void Enter(ShardId shard, const Tenants& tenants, uint64_t cost, Deadline deadline, Start start);

 private:
  struct Write;
  using WritePtr = std::shared_ptr<Write>;
  struct Queue {
    uint64_t cost_in_flight = 0;
    std::list<WritePtr> waiting;
    size_t mixed_count = 0;  // Of those waiting.
  };
  using Queues = std::map<std::pair<ShardId, std::string>, Queue>;
  struct Write {
    std::vector<Queues::iterator> queues;
    uint64_t cost = 0;
    Start start;
    bool is_waiting = false;
    TimerQueue::TimerId timer = 0;

    bool is_mixed() const { return queues.size() > 1; }
  };

  // Returns whether the write fits into all its queues, and no other is ahead of it.
  static bool MayStart(const Write& write);
  // Returns false if a queue is full.
  static bool TryEnqueue(const WritePtr& write);
  static void Dequeue(Write* write);
  // Returns the writes that may start because `write` is gone, and counts them as in flight.
  std::vector<WritePtr> AdvanceAfter(const Write& write) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void GiveTurn(const WritePtr& write, bool has_waited);
  void EndTurn(const Write& write);
  void Expire(const WritePtr& write);

  TimerQueue& timers_;
  Mutex mutex_;                            // Also guards a Write while it waits.
  Queues queues_ ABSL_GUARDED_BY(mutex_);  // Only those in use.
};

}  // namespace vectron::worker
