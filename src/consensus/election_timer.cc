#include "consensus/election_timer.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/random.h"

namespace vectron::consensus {
namespace {

// After a leader crash, followers campaign one after another, this far apart, to avoid split votes.
constexpr std::chrono::milliseconds kFailoverStep{12};
// Campaigns are retried until there is a leader, at random intervals of 1 to 2 times this value.
constexpr std::chrono::milliseconds kFailoverRetry{10};
// After a new term starts, wait at least this long before campaigning again, so that voters can
// persist their votes. Starting another term too early would invalidate those votes. The wait
// doubles with every further term that starts before a leader is elected.
constexpr std::chrono::milliseconds kVoteWait{50};

uint64_t Hash(GroupId group, ReplicaId replica) {
  return Random(group.value() * 0x9e3779b97f4a7c15u + replica.value()).Next();
}

}  // namespace

Duration ElectionTimer::FailoverDelay(NodeId lost, bool is_behind) const {
  // A lagging replica campaigns last. If it became the leader, it could not serve requests until it
  // had applied all committed entries.
  uint64_t rank = is_behind ? node_->membership().voters.size() : 0;
  for (const ReplicaId other : node_->membership().voters) {
    if (other == self_ || peers_->NodeOf(other) == lost) continue;
    if (std::pair(Hash(group_, other), other) < std::pair(Hash(group_, self_), self_)) ++rank;
  }
  return rank * kFailoverStep;
}

Status ElectionTimer::CampaignSoon(Duration delay, TimePoint now) {
  campaign_at_ = now + delay;
  campaign_until_ = now + election_max_;
  campaign_term_ = node_->GetStatus().term;
  vote_wait_ = kVoteWait;
  return CampaignIfDue(now);
}

Status ElectionTimer::OnMembershipApplied(TimePoint now) {
  if (campaign_at_.has_value()) campaign_at_ = now;
  return CampaignIfDue(now);
}

Status ElectionTimer::CampaignIfDue(TimePoint now) {
  if (!campaign_at_.has_value()) return OkStatus();
  const RawNode::Status status = node_->GetStatus();
  if (status.leader != ReplicaId() || now > campaign_until_) {
    campaign_at_.reset();
    return OkStatus();
  }
  Random random(Hash(group_, self_) ^ static_cast<uint64_t>(now.time_since_epoch().count()));
  const auto with_jitter = [&](Duration time) {
    return time + Duration(random.Below(static_cast<uint64_t>(time.count())));
  };
  if (std::exchange(campaign_term_, status.term) != status.term) {
    campaign_at_ = now + with_jitter(vote_wait_);
    vote_wait_ *= 2;
  }
  if (*campaign_at_ > now) return OkStatus();
  const Status campaign_status = node_->Campaign();
  campaign_at_ = now + with_jitter(kFailoverRetry);
  return campaign_status;
}

bool ElectionTimer::IsCongested() const {
  const RawNode::Status status = node_->GetStatus();
  if (!status.is_leader()) return detector_->IsCongested(peers_->NodeOf(status.leader));
  const std::vector<ReplicaId>& voters = node_->membership().voters;
  return std::any_of(voters.begin(), voters.end(), [&](ReplicaId voter) {
    return detector_->IsCongested(peers_->NodeOf(voter));
  });
}

// While a network link to or from the leader is congested, only one in kCongestionFactor ticks is
// passed to Raft. This extends both a follower's election timeout and the period of the leader's
// quorum check (Raft thesis section 6.2). The leader still sends heartbeats at the normal interval,
// because followers on uncongested links keep their normal election timeout.
Status ElectionTimer::Tick() {
  if (!IsCongested()) return node_->Tick();
  if (++congested_ticks_ % heartbeat_ticks_ == 0)
    VECTRON_RETURN_IF_ERROR(node_->BroadcastHeartbeat());
  return congested_ticks_ % FailureDetector::kCongestionFactor == 0 ? node_->Tick() : OkStatus();
}

}  // namespace vectron::consensus
