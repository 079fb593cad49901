#include "consensus/testing/fake_host.h"

#include <fmt/format.h>

#include <utility>

#include "base/check.h"

namespace vectron::consensus {

Status FakeHost::StartGroup(const GroupOptions& options, std::shared_ptr<StateMachine> machine) {
  auto group = std::make_shared<Group>();
  group->options = options;
  group->machine = std::move(machine);
  {
    MutexLock lock(mutex_);
    if (stopped_) return MakeError(Reason::kShuttingDown, "the host is stopped");
    if (!groups_.emplace(options.group, group).second)
      return Internal("the group is already running");
  }
  std::vector<LogEntry> log;
  {
    MutexLock lock(disk_->mutex);
    log = disk_->logs[options.group];
  }
  MutexLock lock(group->mutex);
  const uint64_t applied = group->machine->AppliedIndex().value();
  if (applied > log.size()) return Corruption("the state is ahead of the log");
  for (uint64_t i = applied; i < log.size(); ++i) {
    const CommittedEntry entry{LogIndex(i + 1), log[i].term, log[i].session, log[i].command};
    VECTRON_RETURN_IF_ERROR(group->machine->Apply({&entry, 1}).status());
  }
  group->term = Term(log.empty() ? 1 : log.back().term.value() + 1);
  return Append(group.get(), {group->term, {}, ""}).status();  // A new leader's no-op entry.
}

Status FakeHost::StopGroup(GroupId id) {
  GroupPtr group;
  {
    MutexLock lock(mutex_);
    const auto found = groups_.find(id);
    if (found == groups_.end()) return NotRunningError(id);
    group = found->second;
    groups_.erase(found);
  }
  MutexLock lock(group->mutex);  // Waits for any call in flight.
  group->machine.reset();
  return OkStatus();
}

Status FakeHost::DestroyGroup(GroupId group) {
  const Status stopped = StopGroup(group);
  MutexLock lock(disk_->mutex);
  return disk_->logs.erase(group) > 0 ? OkStatus() : stopped;
}

StatusOr<ProposalResult> FakeHost::Append(Group* group, LogEntry entry) {
  LogIndex index;
  {
    MutexLock lock(disk_->mutex);
    std::vector<LogEntry>& log = disk_->logs[group->options.group];
    log.push_back(entry);
    index = LogIndex(log.size());
  }
  const CommittedEntry committed{index, entry.term, entry.session, entry.command};
  VECTRON_ASSIGN_OR_RETURN(auto results, group->machine->Apply({&committed, 1}));
  VECTRON_CHECK(results.size() == 1);
  if (!results[0].ok()) return results[0].status();
  return ProposalResult{index, *std::move(results[0])};
}

void FakeHost::Propose(GroupId id, Proposal proposal, Deadline, Callback<ProposalResult> done) {
  const GroupPtr group = Find(id);
  if (group == nullptr) return done(NotRunningError(id));
  StatusOr<ProposalResult> result = ProposalResult{};
  {
    MutexLock lock(group->mutex);
    Status failure;
    if (!group->failures.empty()) {
      failure = group->failures.front();
      group->failures.pop_front();
    }
    const bool should_apply = failure.ok() || ReasonOf(failure) == Reason::kOutcomeUnknown;
    if (group->machine == nullptr) {
      result = NotRunningError(id);
    } else if (!group->is_leader) {
      result = NotLeader(id, std::nullopt);
    } else if (should_apply) {
      result = Append(group.get(), {group->term, proposal.session, std::move(proposal.command)});
    }
    if (!failure.ok()) result = failure;
  }
  done(std::move(result));
}

std::optional<LogIndex> FakeHost::TryReadIndex(GroupId id) const {
  const GroupPtr group = Find(id);
  if (group == nullptr || !fast_reads_) return std::nullopt;
  MutexLock lock(group->mutex);
  if (!group->is_leader || group->machine == nullptr) return std::nullopt;
  return group->machine->AppliedIndex();
}

void FakeHost::HoldReads() {
  MutexLock lock(mutex_);
  held_reads_.emplace();
}

void FakeHost::ReleaseReads() {
  auto reads = [this] {
    MutexLock lock(mutex_);
    return *std::exchange(held_reads_, std::nullopt);
  }();
  for (auto& [id, done] : reads) ReadIndex(id, kNoDeadline, std::move(done));
}

void FakeHost::ReadIndex(GroupId id, Deadline, Callback<LogIndex> done) {
  if (MutexLock lock(mutex_); held_reads_.has_value())
    return held_reads_->push_back({id, std::move(done)});
  const GroupPtr group = Find(id);
  if (group == nullptr) return done(NotRunningError(id));
  StatusOr<LogIndex> index = LogIndex();
  {
    MutexLock lock(group->mutex);
    if (!group->is_leader || group->machine == nullptr) {
      index = MakeError(Reason::kUnavailable, "the group has no leader");
    } else {
      index = group->machine->AppliedIndex();
    }
  }
  done(std::move(index));
}

void FakeHost::WaitApplied(GroupId id, LogIndex index, Deadline, Callback<LogIndex> done) {
  const GroupPtr group = Find(id);
  if (group == nullptr) return done(NotRunningError(id));
  StatusOr<LogIndex> applied = LogIndex();
  {
    MutexLock lock(group->mutex);
    if (group->machine == nullptr) {
      applied = NotRunningError(id);
    } else if (applied = group->machine->AppliedIndex(); *applied < index) {
      // This fake applies every entry immediately, so `index` is beyond the end of the log. Return
      // the error that a real host would return after waiting until the deadline.
      applied = MakeError(Reason::kDeadlineExceeded, "the index is not applied");
    }
  }
  done(std::move(applied));
}

StatusOr<GroupStatus> FakeHost::GetStatus(GroupId id) const {
  const GroupPtr group = Find(id);
  if (group == nullptr) return NotRunningError(id);
  MutexLock lock(group->mutex);
  if (group->machine == nullptr) return NotRunningError(id);
  GroupStatus status;
  status.self = group->options.self;
  status.is_leader = group->is_leader;
  if (group->is_leader) status.leader = Member{group->options.self, self_, false};
  status.term = group->term;
  status.first_index = LogIndex(1);
  status.applied = group->machine->AppliedIndex();
  status.last_index = status.committed = status.applied;
  status.members = group->options.initial_members;
  return status;
}

void FakeHost::TransferLeadership(GroupId, ReplicaId) {}

void FakeHost::ChangeMembers(GroupId, MembershipChange, Deadline, Callback<LogIndex> done) {
  done(MakeError(Reason::kUnsupported, "the group has one voter"));
}

void FakeHost::Stop() {
  std::vector<GroupId> running;
  {
    MutexLock lock(mutex_);
    stopped_ = true;
    for (const auto& [id, group] : groups_) running.push_back(id);
  }
  for (const GroupId id : running) StopGroup(id).IgnoreError();
}

void FakeHost::FailProposals(GroupId id, std::vector<Status> errors) {
  const GroupPtr group = Find(id);
  VECTRON_CHECK(group != nullptr);
  MutexLock lock(group->mutex);
  group->failures.insert(group->failures.end(), errors.begin(), errors.end());
}

void FakeHost::SetIsLeader(GroupId id, bool is_leader) {
  const GroupPtr group = Find(id);
  VECTRON_CHECK(group != nullptr);
  MutexLock lock(group->mutex);
  if (is_leader && !group->is_leader) group->term = Term(group->term.value() + 1);
  group->is_leader = is_leader;
}

std::vector<LocalReplica> FakeHost::LocalReplicas() const {
  std::vector<LocalReplica> replicas;
  MutexLock lock(disk_->mutex);
  for (const auto& [group, log] : disk_->logs) replicas.push_back({group, ReplicaId()});
  return replicas;
}

bool FakeHost::HasLog(GroupId group) const {
  MutexLock lock(disk_->mutex);
  return disk_->logs.contains(group);
}

bool FakeHost::IsRunning(GroupId group) const { return Find(group) != nullptr; }

FakeHost::GroupPtr FakeHost::Find(GroupId group) const {
  MutexLock lock(mutex_);
  const auto found = groups_.find(group);
  return found == groups_.end() ? nullptr : found->second;
}

Status FakeHost::NotRunningError(GroupId group) const {
  return MakeError(Reason::kShardNotFound,
                   fmt::format("group {} is not running on this node", group.value()));
}

}  // namespace vectron::consensus
