#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "consensus/log/log_record.h"
#include "consensus/replica.h"
#include "consensus/transport.h"

namespace vectron::consensus {

// The output of one round, that is, one iteration of a StepWorker's event loop. The worker collects
// the messages and log writes of all its Raft groups here and then flushes them together.
struct RoundContext {
  // A replica that is waiting for its Ready `number` to become durable.
  struct PendingPersist {
    std::shared_ptr<Replica> replica;
    uint64_t number = 0;
  };

  TimePoint now;
  // Messages that can be sent without waiting for the log write.
  std::map<NodeId, std::vector<GroupMessage>> messages;
  // Log writes. The groups in `persists` are notified once the batch is durable.
  LogBatch batch;
  std::vector<PendingPersist> persists;
  // Callbacks for removed groups, run once `batch` has been queued for writing. A callback may then
  // destroy its group's log, which must be ordered after `batch`.
  std::vector<std::function<void()>> removed;
};

}  // namespace vectron::consensus
