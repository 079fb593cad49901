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
  // A replica that is waiting for the log writes of one Raft Ready to become durable.
  struct PendingPersist {
    std::shared_ptr<Replica> replica;
    uint64_t number = 0;  // The sequence number of the Ready.
  };

  TimePoint now;
  // Messages that can be sent without waiting for the log write.
  std::map<NodeId, std::vector<GroupMessage>> messages;
  // Log writes. The replicas in `persists` are notified once the batch is durable.
  LogBatch batch;
  std::vector<PendingPersist> persists;
  // One callback for each group that was removed in this round. A callback may delete its group's
  // log, and that deletion must come after the writes in `batch`. The callbacks therefore run only
  // after `batch` has been queued for writing.
  std::vector<std::function<void()>> removal_callbacks;
};

}  // namespace vectron::consensus
