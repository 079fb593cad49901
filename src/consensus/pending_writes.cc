#include "consensus/pending_writes.h"

#include <chrono>
#include <utility>

namespace vectron::consensus {
namespace {

// A log sync slower than this is a disk stall. If the other replicas can form a quorum, a stalled
// leader transfers leadership and a stalled follower rejects requests (see Group::HandleDiskStall).
constexpr std::chrono::seconds kStallTime{2};

}  // namespace

void PendingWrites::Add(uint64_t number, std::vector<RawNode::Message> messages, TimePoint now) {
  unpersisted_.push_back({number, std::move(messages), now});
}

void PendingWrites::HoldMessages(std::vector<RawNode::Message> messages) {
  UnpersistedWrite& last = unpersisted_.back();
  for (RawNode::Message& message : messages) last.messages.push_back(std::move(message));
}

void PendingWrites::OnPersisted(uint64_t number,
                                absl::FunctionRef<void(std::vector<RawNode::Message>)> send) {
  while (!unpersisted_.empty() && unpersisted_.front().number <= number) {
    send(std::move(unpersisted_.front().messages));
    unpersisted_.pop_front();
  }
}

void PendingWrites::ResetToSnapshot(const HardState& hard_state) {
  unpersisted_.clear();
  written_hard_state_ = hard_state;
}

void PendingWrites::FlushHardState(LogBatch* batch) {
  if (!deferred_hard_state_.has_value()) return;
  batch->SetHardState(group_, *deferred_hard_state_);
  written_hard_state_ = *deferred_hard_state_;
  deferred_hard_state_.reset();
}

void PendingWrites::CheckForStall(TimePoint now) {
  is_stalled_ = !unpersisted_.empty() && now - unpersisted_.front().since > kStallTime;
}

}  // namespace vectron::consensus
