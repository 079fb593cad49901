#pragma once

#include <absl/container/node_hash_map.h>
#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <utility>

#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"

namespace vectron::worker {

// Limits how much of a shard's log one tenant can occupy. Entries are applied in order, so a write
// waits for all that were proposed before it. With this limit, that is at most kCostMax for each
// other tenant, however many requests they send.
//
// Each shard and tenant (which may be empty) has its own queue, first in, first out. Thread-safe.
class WriteQueue : public std::enable_shared_from_this<WriteQueue> {
 public:
  // Roughly in bytes to apply. A write with this cost is the only one of its queue in flight.
  static constexpr uint64_t kCostMax = 1 << 20;

  // The write counts as in flight until its turn is destroyed.
  using Turn = std::shared_ptr<void>;
  // If the write had to wait, this is called on the thread that ends another turn. It must then
  // neither block nor end its own turn on that thread.
  using Start = absl::AnyInvocable<void(Turn turn, bool has_waited)>;

  // Calls `start` now or later. Returns OVERLOADED instead if the queue is full.
  Status Enter(ShardId shard, std::string tenant, uint64_t cost, Start start);

 private:
  using Key = std::pair<ShardId, std::string>;
  struct Queue {
    uint64_t cost_in_flight = 0;
    std::list<std::pair<uint64_t, Start>> waiting;
  };

  Turn MakeTurn(const Key& key, uint64_t cost);
  void Leave(const Key& key, uint64_t cost);

  Mutex mutex_;
  absl::node_hash_map<Key, Queue> queues_ ABSL_GUARDED_BY(mutex_);  // Only those in use.
};

}  // namespace vectron::worker
