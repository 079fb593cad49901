#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "cluster/raft/stream_messages.h"
#include "consensus/transport.h"

namespace vectron::cluster {

// A bounded queue of outgoing Raft messages for one peer. Thread-safe.
//
// A full queue drops new messages and keeps the older ones, because a follower cannot append
// entries that come after a missing one. Small messages, such as heartbeats and votes, are still
// accepted until the queue reaches twice its limits.
class MessageQueue {
 public:
  struct Limits {
    size_t message_bytes_max = 256 << 20;  // Per message. The receiver rejects larger ones.
    // Total size of the queued messages. An empty queue accepts one message larger than this.
    size_t bytes_max = 64 << 20;
    size_t count_max = 1 << 16;
  };

  explicit MessageQueue(const Limits& limits) : limits_(limits) {}

  struct PushResult {
    size_t dropped_count = 0;
    // True if the last PopFrame found the queue empty, so the consumer must be woken.
    bool wake_consumer = false;
  };
  PushResult Push(std::vector<consensus::GroupMessage> messages);

  // Fills `frame` with the next messages to send. A large message is split into fragments, one per
  // frame. Returns false if the queue is empty.
  bool PopFrame(MessageFrame* frame);

  // Close drops the queued messages, and Push drops new ones until Open is called. Messages kept
  // for a disconnected peer would be stale by the time they were delivered.
  void Open();
  void Close();

 private:
  bool IsLargeDuplicate(const consensus::GroupMessage& message) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool HasCapacityFor(const consensus::GroupMessage& message) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Limits limits_;
  Mutex mutex_;
  bool is_open_ ABSL_GUARDED_BY(mutex_) = true;
  bool consumer_waiting_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<consensus::GroupMessage> high_priority_ ABSL_GUARDED_BY(mutex_);
  std::deque<consensus::GroupMessage> regular_ ABSL_GUARDED_BY(mutex_);
  // Bytes of `regular_.front()` already sent as fragments.
  size_t sent_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
};

// Reassembles the Raft messages of one stream from its frames. Not thread-safe.
class FrameReader {
 public:
  explicit FrameReader(size_t message_bytes_max) : message_bytes_max_(message_bytes_max) {}

  // Returns the whole messages in `frame`, plus the reassembled message if `frame` holds its last
  // fragment. Returns INVALID_ARGUMENT for an oversized message or an invalid fragment.
  StatusOr<std::vector<consensus::GroupMessage>> Reassemble(MessageFrame frame);

 private:
  Status AppendPart(MessageFrame::Part part, std::vector<consensus::GroupMessage>* messages);

  const size_t message_bytes_max_;
  consensus::GroupMessage partial_;
  uint64_t remaining_bytes_ = 0;  // Bytes still missing from `partial_`.
};

}  // namespace vectron::cluster
