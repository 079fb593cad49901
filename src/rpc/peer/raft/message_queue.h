#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "common/error.h"
#include "common/mutex.h"
#include "consensus/transport.h"
#include "rpc/peer/raft/stream_messages.h"

namespace vectron::rpc {

// Messages for one process that wait for its stream. Bounded; what comes when it is full is
// dropped, not what waits: followers can use entries up to a gap, and none behind one. Small
// messages, which keep groups alive, find room for longer. Thread-safe.
class MessageQueue {
 public:
  struct Limits {
    size_t message_bytes_max = 256 << 20;  // of one message: the other side takes no more
    size_t bytes_max = 64 << 20;           // of all; one alone may have more
    size_t count_max = 1 << 16;
  };

  explicit MessageQueue(const Limits& limits) : limits_(limits) {}

  struct Pushed {
    size_t dropped_count = 0;
    // TakeFrame found nothing before, and is to be called again.
    bool wakes = false;
  };
  Pushed Push(std::vector<consensus::GroupMessage> messages);

  // What is to be sent next; false if there is nothing.
  bool TakeFrame(MessageFrame* frame);

  // While closed, messages are dropped: nobody would get them before they are out of date.
  void Open();
  void Close();

 private:
  bool IsLargeDuplicate(const consensus::GroupMessage& message) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool HasRoomFor(const consensus::GroupMessage& message) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Limits limits_;
  Mutex mutex_;
  bool is_open_ ABSL_GUARDED_BY(mutex_) = true;
  bool is_awaited_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<consensus::GroupMessage> urgent_ ABSL_GUARDED_BY(mutex_);
  std::deque<consensus::GroupMessage> others_ ABSL_GUARDED_BY(mutex_);
  size_t sent_bytes_ ABSL_GUARDED_BY(mutex_) = 0;  // of the first of the others, as its parts
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
};

// Puts the messages of one stream together again. Not thread-safe.
class FrameReader {
 public:
  // A message may have at most `message_bytes_max`.
  explicit FrameReader(size_t message_bytes_max) : message_bytes_max_(message_bytes_max) {}

  // The messages that are complete with this frame. INVALID_ARGUMENT for what no MessageQueue
  // gives out.
  StatusOr<std::vector<consensus::GroupMessage>> Take(MessageFrame frame);

 private:
  Status TakePart(MessageFrame::Part part, std::vector<consensus::GroupMessage>* messages);

  const size_t message_bytes_max_;
  consensus::GroupMessage partial_;
  uint64_t missing_bytes_ = 0;  // of it
};

}  // namespace vectron::rpc
