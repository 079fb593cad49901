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
// entries that come after a missing one. Small messages, such as heartbeats and votes, are accepted
// up to higher queue limits.
class MessageQueue {
 public:
  struct Limits {
    size_t message_bytes_max = 256 << 20;  // Per message. The receiver rejects larger ones.
    size_t bytes_max = 64 << 20;  // Total size. A single message in an empty queue may exceed it.
    size_t count_max = 1 << 16;
  };

  explicit MessageQueue(const Limits& limits) : limits_(limits) {}

  struct PushResult {
    size_t dropped_count = 0;
    // True if the last TakeFrame found the queue empty, so the consumer must be woken.
    bool wake_consumer = false;
  };
  PushResult Push(std::vector<consensus::GroupMessage> messages);

  // Fills `frame` with the next data to send. Returns false if the queue is empty.
  bool TakeFrame(MessageFrame* frame);

  // A closed queue drops all messages, because they would be stale by the time they are delivered.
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
  std::vector<consensus::GroupMessage> urgent_ ABSL_GUARDED_BY(mutex_);
  std::deque<consensus::GroupMessage> regular_ ABSL_GUARDED_BY(mutex_);
  // Bytes of `regular_.front()` already sent as fragments.
  size_t sent_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
};

// Reassembles the Raft messages of one stream from its frames. Not thread-safe.
class FrameReader {
 public:
  explicit FrameReader(size_t message_bytes_max) : message_bytes_max_(message_bytes_max) {}

  // Returns the messages that `frame` completes. Returns INVALID_ARGUMENT for a frame that a
  // MessageQueue could not have produced.
  StatusOr<std::vector<consensus::GroupMessage>> Take(MessageFrame frame);

 private:
  Status TakePart(MessageFrame::Part part, std::vector<consensus::GroupMessage>* messages);

  const size_t message_bytes_max_;
  consensus::GroupMessage partial_;
  uint64_t remaining_bytes_ = 0;  // Bytes still missing from `partial_`.
};

}  // namespace vectron::cluster
