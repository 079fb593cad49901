#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "consensus/host.h"
#include "consensus/raw_node.h"
#include "consensus/replica.h"
#include "consensus/waiter.h"

namespace vectron::consensus {

// The pending linearizable reads of one replica (Raft thesis section 6.4). A read is queued, then
// issued to the RawNode in a batch, and then waits in the Replica until its read index is applied.
//
// Invariants:
// - A read is in only one of these three stages. A retry moves it back to the queue.
// - A read gets its read index from a ReadIndex request that was issued after the read arrived. To
//   ensure this, reads never join a batch that is in flight, and each request has a unique context
//   (the id that Raft echoes in the response).
//
// Not thread-safe. The constructor's arguments must outlive it.
class ReadIndexQueue {
 public:
  // `incarnation` is LogStore::incarnation(), which increases each time the log is opened.
  ReadIndexQueue(RawNode* node, Replica* replica, const HostOptions* options, uint64_t incarnation)
      : node_(node), replica_(replica), options_(options), incarnation_(incarnation) {}

  // Returns true if any read has no read index yet.
  bool HasUnconfirmed() const { return !queued_.empty() || !in_flight_.empty(); }
  // Likewise, for the reads that were added by `time`.
  bool HasUnconfirmedSince(TimePoint time) const;
  // Highest read index received. It is committed, but may not be in the local log yet.
  LogIndex last_read_index() const { return last_read_index_; }

  void Add(WaiterPtr<LogIndex> waiter, TimePoint now);
  // Requests one read index for all queued reads. Returns the RawNode's error, if any, in which
  // case the reads stay queued.
  Status RequestReadIndex(TimePoint now);
  void OnReadState(const RawNode::ReadState& state);
  // Requeues all reads that are in flight.
  void RetryAll() { RequeueTimedOut(TimePoint::max()); }

  // Fails the reads in all stages.
  void Reject(const Status& error);
  // Requeues the reads whose ReadIndex request got no response in time. Then fails the queued reads
  // that have waited too long for a leader or are past their deadline.
  void Expire(TimePoint now);

 private:
  struct QueuedRead {
    WaiterPtr<LogIndex> waiter;
    TimePoint since;
  };
  struct ReadBatch {
    std::vector<QueuedRead> reads;
    TimePoint issued;
  };

  void RequeueTimedOut(TimePoint now);

  RawNode* const node_;
  Replica* const replica_;
  const HostOptions* const options_;
  const uint64_t incarnation_;

  std::vector<QueuedRead> queued_;
  std::map<std::string, ReadBatch> in_flight_;  // Keyed by the request's context.
  // Reads that have a read index and are waiting for it to be applied.
  std::vector<WaiterPtr<LogIndex>> awaiting_apply_;
  LogIndex last_read_index_;
  uint64_t next_request_ = 1;
};

}  // namespace vectron::consensus
