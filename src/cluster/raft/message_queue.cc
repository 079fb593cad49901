#include "cluster/raft/message_queue.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace vectron::cluster {
namespace {

using consensus::GroupMessage;

// Messages are sent in batches called frames. A frame of this size is small enough to be decoded on
// the receiver's event loop thread, and delays high-priority messages only briefly.
constexpr size_t kFrameBytes = 60 << 10;
// Messages up to this size may fill the queue to twice its limits.
constexpr size_t kSmallMessageBytes = 1 << 10;
// Estimated memory per message, in addition to its payload.
constexpr size_t kMessageOverhead = 64;

size_t BytesOf(const GroupMessage& message) { return message.bytes.size() + kMessageOverhead; }

}  // namespace

// While a follower is in the probe state, the leader resends the same append message after every
// heartbeat response. Heartbeats are sent ahead of queued appends, so the responses keep coming
// even on a slow link. Unless duplicates are dropped, they are queued faster than they can be sent.
bool MessageQueue::IsLargeDuplicate(const GroupMessage& message) const {
  return message.bytes.size() > kFrameBytes &&
         std::any_of(regular_.begin(), regular_.end(), [&](const GroupMessage& queued) {
           return queued.group == message.group && queued.bytes == message.bytes;
         });
}

bool MessageQueue::HasCapacityFor(const GroupMessage& message) const {
  const size_t count = high_priority_.size() + regular_.size();
  if (message.bytes.size() > limits_.message_bytes_max) return false;
  if (count == 0) return true;
  const size_t factor = message.bytes.size() <= kSmallMessageBytes ? 2 : 1;
  return count < factor * limits_.count_max &&
         bytes_ + BytesOf(message) <= factor * limits_.bytes_max;
}

MessageQueue::PushResult MessageQueue::Push(std::vector<GroupMessage> messages) {
  PushResult pushed;
  MutexLock lock(mutex_);
  for (GroupMessage& message : messages) {
    if (!is_open_ || !HasCapacityFor(message) || IsLargeDuplicate(message)) {
      ++pushed.dropped_count;
      continue;
    }
    bytes_ += BytesOf(message);
    if (message.is_high_priority) {
      high_priority_.push_back(std::move(message));
    } else {
      regular_.push_back(std::move(message));
    }
  }
  pushed.wake_consumer =
      pushed.dropped_count < messages.size() && std::exchange(consumer_waiting_, false);
  return pushed;
}

bool MessageQueue::PopFrame(MessageFrame* frame) {
  MutexLock lock(mutex_);
  frame->messages = std::exchange(high_priority_, {});
  size_t frame_bytes = 0;
  for (const GroupMessage& message : frame->messages) frame_bytes += BytesOf(message);
  bytes_ -= frame_bytes;
  while (!regular_.empty() && !frame->part.has_value() && frame_bytes < kFrameBytes) {
    GroupMessage& next = regular_.front();
    const size_t space_left = kFrameBytes - frame_bytes;
    const size_t left = next.bytes.size() - sent_bytes_;
    const bool fits_in_frame = sent_bytes_ == 0 && left <= space_left;
    // Do not fragment a message that would fit into an empty frame. Leave it for the next frame.
    if (!fits_in_frame && sent_bytes_ == 0 && left <= kFrameBytes) break;
    if (!fits_in_frame) {
      const size_t part = std::min(left, space_left);
      frame->part = {next.group, next.bytes.substr(sent_bytes_, part), left - part};
      sent_bytes_ += part;
      if (part < left) break;
      sent_bytes_ = 0;
    }
    frame_bytes += BytesOf(next);
    bytes_ -= BytesOf(next);
    if (fits_in_frame) frame->messages.push_back(std::move(next));
    regular_.pop_front();
  }
  consumer_waiting_ = frame->messages.empty() && !frame->part.has_value();
  return !consumer_waiting_;
}

void MessageQueue::Open() {
  MutexLock lock(mutex_);
  is_open_ = true;
}

void MessageQueue::Close() {
  MutexLock lock(mutex_);
  is_open_ = false;
  consumer_waiting_ = false;
  high_priority_.clear();
  regular_.clear();
  sent_bytes_ = 0;
  bytes_ = 0;
}

StatusOr<std::vector<GroupMessage>> FrameReader::Reassemble(MessageFrame frame) {
  std::vector<GroupMessage> messages = std::move(frame.messages);
  for (const GroupMessage& message : messages) {
    if (message.bytes.size() > message_bytes_max_) {
      return InvalidArgument(fmt::format("oversized message of {} bytes for group {}",
                                         message.bytes.size(), message.group.value()));
    }
  }
  if (frame.part.has_value()) {
    VECTRON_RETURN_IF_ERROR(AppendPart(*std::move(frame.part), &messages));
  }
  return messages;
}

Status FrameReader::AppendPart(MessageFrame::Part part, std::vector<GroupMessage>* messages) {
  const bool is_first = remaining_bytes_ == 0;
  const uint64_t bytes = part.bytes.size() + part.remaining_bytes;
  const bool is_in_sequence = is_first ? bytes <= message_bytes_max_ && part.group != GroupId()
                                       : part.group == partial_.group && bytes == remaining_bytes_;
  if (!is_in_sequence || part.bytes.empty() || part.remaining_bytes > message_bytes_max_) {
    return InvalidArgument(
        fmt::format("message fragment of {} bytes for group {} ({} bytes remaining) is invalid or "
                    "out of sequence",
                    part.bytes.size(), part.group.value(), part.remaining_bytes));
  }
  if (is_first) partial_ = {part.group, {}};
  partial_.bytes += part.bytes;
  remaining_bytes_ = part.remaining_bytes;
  if (remaining_bytes_ == 0) messages->push_back(std::exchange(partial_, {}));
  return OkStatus();
}

}  // namespace vectron::cluster
