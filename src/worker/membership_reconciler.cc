#include "worker/membership_reconciler.h"

#include <utility>
#include <vector>

#include "base/logging.h"
#include "consensus/membership_plan.h"
#include "shard/apply/command.h"

namespace vectron::worker {
std::vector<consensus::Member> DesiredMembers(const cluster::ShardInfo& info) {
  std::vector<consensus::Member> members;
  for (const cluster::ShardReplica& replica : info.replicas) {
    if (replica.state == cluster::ReplicaState::kLeaving) continue;
    members.push_back({replica.replica, replica.node, /*learner=*/false});
  }
  for (const cluster::ShardReplica& replica : info.read_replicas) {
    members.push_back({replica.replica, replica.node, /*learner=*/true});
  }
  return members;
}

uint64_t ReachedConfVersion(const cluster::ShardInfo& info, const consensus::GroupStatus& status) {
  const bool has_desired_members =
      status.is_leader && HasDesiredMembers(status, DesiredMembers(info));
  return has_desired_members ? info.epoch.conf_version : 0;
}

void MembershipReconciler::Reconcile(const HostedShardPtr& hosted,
                                     const consensus::GroupStatus& status) {
  const ShardId shard = hosted->info.id;
  auto next = NextMembershipStep(status, DesiredMembers(hosted->info));
  const TimePoint now = clock_->Now();
  {
    MutexLock lock(mutex_);
    if (!next.has_value()) {
      const auto step_state = steps_.find(shard);
      if (step_state != steps_.end() && !step_state->second.is_in_progress)
        steps_.erase(step_state);
      return;
    }
    StepState& step_state = steps_[shard];
    if (step_state.is_in_progress || now < step_state.not_before) return;
    step_state.is_in_progress = true;
  }
  const Deadline deadline = now + options_.step_timeout;
  // A new replica that receives no snapshot can learn the shard's descriptor (its configuration)
  // only from the Raft log. If the log lacks the descriptor, propose it before changing members.
  const shard::AppliedState state = hosted->shard->applied();
  if (state.descriptor != nullptr && !state.is_descriptor_in_log) {
    consensus::Proposal proposal;
    proposal.command = shard::EncodeDescriptorCommand(state.descriptor);
    proposal.space_use = DiskSpaceUse::kEssential;
    return host_->Propose(hosted->group(), std::move(proposal), deadline,
                          [self = shared_from_this(), shard](const auto& applied) {
                            self->OnStepDone(shard, "proposing the descriptor", applied.status());
                          });
  }
  host_->ChangeMembers(hosted->group(), {*std::move(next), status.membership_index}, deadline,
                       [self = shared_from_this(), shard](const auto& index) {
                         self->OnStepDone(shard, "changing membership", index.status());
                       });
}

void MembershipReconciler::OnStepDone(ShardId shard, const char* step, const Status& status) {
  MutexLock lock(mutex_);
  StepState& step_state = steps_[shard];
  step_state.is_in_progress = false;
  if (status.ok()) return;
  step_state.not_before = clock_->Now() + options_.retry_delay;
  VECTRON_LOG_DEBUG("worker: shard {}: {}: {}", shard.value(), step, status.ToString());
}

bool MembershipReconciler::IsIdle() const {
  MutexLock lock(mutex_);
  return steps_.empty();
}

void MembershipReconciler::TransferLeadership(const cluster::LeaderTransfer& transfer) {
  const GroupId group = GroupOf(transfer.shard);
  const auto status = host_->GetStatus(group);
  if (!status.ok() || !status->is_leader || status->term != transfer.term) return;
  host_->TransferLeadership(group, transfer.to);
}

}  // namespace vectron::worker
