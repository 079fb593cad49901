#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>

#include "base/periodic_task.h"
#include "gateway/gateway.h"

namespace vectron::gateway {

class Core;

// Computes the derived vectors that are missing, and carries changes of model through (ADR 109). It
// runs in the gateways, because only they have the providers' credentials.
//
// Each gateway polls the shards' statistics, which loads no shard. If points lack vectors, one
// gateway takes a lease in the collection's settings (model::Backfill), and makes a *pass*: it goes
// through those points once, in pages. The lease only saves money. Two passes at once, or one that
// stops at any point, do no harm, so a lease is simply taken over if it has not been renewed for a
// while, as measured by the observer's own clock.
class Backfiller {
 public:
  // `gateway` must be the one that owns `core`, which must have an embedder.
  Backfiller(Core* core, Gateway* gateway);
  // Calls Stop.
  ~Backfiller();

  // Cancels the passes, and waits until they have ended. Idempotent.
  void Stop();

 private:
  class Job;

  void Poll();

  Core& core_;
  Gateway& gateway_;
  const uint64_t id_;                  // For leases. Not 0.
  std::atomic<size_t> pass_count_{0};  // Those that are running.
  // For the collections with derived fields. Only `task_` uses it, until that has stopped.
  std::map<CollectionId, std::unique_ptr<Job>> jobs_;
  std::unique_ptr<PeriodicTask> task_;
};

}  // namespace vectron::gateway
