#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "consensus/testing/random_run.h"

// Faults and admin operations injected by RandomRun.

namespace vectron::testing {
namespace {

using consensus::Applied;
using consensus::GroupStatus;
using consensus::Member;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr uint64_t kNodesMax = 5;

}  // namespace

void RandomRun::ChooseFaultKinds() {
  for (int kind = 0; kind <= static_cast<int>(Kind::kQuiet); ++kind) {
    const uint64_t weight = random_.Below(2) * random_.Below(6);
    kinds_.insert(kinds_.end(), weight, static_cast<Kind>(kind));
  }
  kinds_.push_back(Kind::kCrash);
  kinds_.push_back(Kind::kMembers);
  constexpr uint64_t kPauses[] = {50, 200, 600};
  pause_ms_max_ = kPauses[random_.Below(3)];
  constexpr uint64_t kFaults[] = {300, 1500, 5000};
  fault_ms_max_ = kFaults[random_.Below(3)];
  if (random_.Below(2) == 0) return;
  durations_ = {.log = RandomDuration(20),
                .apply = RandomDuration(50),
                .reads = RandomDuration(20),
                .snapshots = RandomDuration(500)};
  for (const int node : cluster_->Nodes()) cluster_->SetDurations(node, durations_);
}

// Often picks the previous victim again, because combined faults find the most bugs.
int RandomRun::PickVictim() {
  const bool is_usable = victim_ != 0 && cluster_->IsUp(victim_) &&
                         cluster_->ReplicaOn(victim_, kGroup) != ReplicaId();
  if (!is_usable || random_.Below(5) < 2) {
    const int leader = cluster_->LeaderOf(kGroup);
    victim_ = leader != 0 && random_.Below(3) == 0 ? leader : RandomNode();
  }
  return victim_;
}

// Sometimes aims the next fault at `node` and injects it soon.
void RandomRun::OnRareEvent(int node) {
  if (is_recovering_ || random_.Below(2) == 0) return;
  victim_ = node;
  next_fault_ = std::min(next_fault_, cluster_->clock().Now() + RandomDuration(50));
}

void RandomRun::InjectFault() {
  const int node = PickVictim();
  if (node == 0) return;
  const int leader = cluster_->LeaderOf(kGroup);
  const Kind kind = kinds_[random_.Below(kinds_.size())];
  if (kind <= Kind::kSlow && WouldLoseQuorum(node) && random_.Below(5) > 0) return ChangeMembers();
  switch (kind) {
    case Kind::kCrash:
      return CrashFor(node, RandomDuration(fault_ms_max_));
    case Kind::kCrashAll:
      for (const int victim : cluster_->Nodes()) CrashFor(victim, RandomDuration(500));
      return;
    case Kind::kIsolate:
      return Isolate(node);
    case Kind::kCutLink:
      return CutLink(node);
    case Kind::kPause:
      return Pause(node);
    case Kind::kSlow:
      return SlowDown(node);
    case Kind::kStaleLeader:
      // Create a stale leader that does not know yet that it is partitioned.
      if (leader == 0) return;
      ChangeMembers();
      WriteBurst(leader);
      return Isolate(leader);
    case Kind::kTransfer:
      if (leader != 0) {
        cluster_->host(leader).TransferLeadership(
            kGroup, random_.Below(2) == 0 ? ReplicaId() : cluster_->ReplicaOn(node, kGroup));
      }
      return;
    case Kind::kMembers:
      return ChangeMembers();
    case Kind::kFlush:
      cluster_->machine(node, kGroup).RequestFlush();
      return random_.Below(2) == 0 ? CrashFor(node, RandomDuration(fault_ms_max_)) : void();
    case Kind::kBurst:
      return WriteBurst(node);
    case Kind::kQuiet:
      // Let the group hibernate before the next event.
      next_fault_ = cluster_->clock().Now() + seconds(1) + RandomDuration(1000);
      for (Client& client : clients_) client.next = next_fault_ + RandomDuration(1000);
  }
}

bool RandomRun::WouldLoseQuorum(int node) const {
  std::set<int> faulty = {node};
  for (const Fault& fault : faults_) faulty.insert(fault.node);
  int voters = 0;
  int left = 0;
  for (const Member& member : current_members_) {
    if (member.learner) continue;
    ++voters;
    if (!faulty.contains(NodeOf(member))) ++left;
  }
  return 2 * left <= voters;
}

void RandomRun::ScheduleUndo(int node, std::function<void()> undo) {
  faults_.push_back(
      {node, cluster_->clock().Now() + RandomDuration(fault_ms_max_), std::move(undo)});
}

void RandomRun::Isolate(int node) {
  const NodeId id(static_cast<uint64_t>(node));
  cluster_->network().Isolate(id, true);
  ScheduleUndo(node, [this, id] { cluster_->network().Isolate(id, false); });
}

void RandomRun::CutLink(int node) {
  const std::vector<int> nodes = cluster_->Nodes();
  const NodeId from(static_cast<uint64_t>(node));
  const NodeId to(static_cast<uint64_t>(nodes[random_.Below(nodes.size())]));
  cluster_->network().CutLink(from, to, true);
  ScheduleUndo(node, [this, from, to] { cluster_->network().CutLink(from, to, false); });
}

void RandomRun::Pause(int node) {
  cluster_->SetPaused(node, true);
  ScheduleUndo(node, [this, node] { cluster_->SetPaused(node, false); });
}

void RandomRun::SlowDown(int node) {
  const auto duration = [&](uint64_t ms_max) -> Duration {
    if (random_.Below(2) == 0) return Duration(0);
    return random_.Below(3) == 0 ? SimCluster::kForever : RandomDuration(ms_max);
  };
  cluster_->SetDurations(node, {.log = duration(30),
                                .apply = duration(300),
                                .reads = duration(100),
                                .snapshots = duration(3000)});
  ScheduleUndo(node, [this, node] { cluster_->SetDurations(node, durations_); });
}

// Sends writes without waiting for them. A stale leader accumulates a long uncommitted suffix.
void RandomRun::WriteBurst(int node) {
  for (uint64_t i = 0; i < 50; ++i) {
    const std::string command = MakeCommand(fmt::format("burst {}", burst_count_++));
    cluster_->host(node).Propose(
        kGroup, {{}, command}, cluster_->clock().Now() + RandomDuration(1000),
        [this, command](const StatusOr<Applied>& result) {
          if (result.ok()) {
            acknowledged_.push_back({command});
            responses_[result->index] = result->result;
          } else if (!is_crashing_ && ReasonOf(result.status()) != Reason::kOutcomeUnknown) {
            rejected_.insert(command);
          }
        });
  }
}

void RandomRun::CrashFor(int node, Duration time) {
  if (!cluster_->IsUp(node)) return;
  is_crashing_ = true;  // Ignore the responses produced during shutdown.
  cluster_->Crash(node);
  is_crashing_ = false;
  const auto restart = [this, node] {
    const Status started = cluster_->TryRestart(node);
    if (started.ok()) return OnRareEvent(node);
    Fail(fmt::format("node {} failed to restart: {}", node, std::string(started.message())));
  };
  faults_.push_back({node, cluster_->clock().Now() + time, restart});
}

// Returns a node outside `members` with a replica that is waiting to join, or 0 if none is found.
int RandomRun::FreeNode(const std::vector<Member>& members) {
  const int node = 1 + static_cast<int>(random_.Below(kNodesMax));
  for (const Member& member : members) {
    if (NodeOf(member) == node) return 0;
  }
  const std::vector<int> nodes = cluster_->Nodes();
  if (std::find(nodes.begin(), nodes.end(), node) != nodes.end()) {
    if (!cluster_->IsUp(node)) return 0;
    const ReplicaId replica = cluster_->ReplicaOn(node, kGroup);
    if (replica != ReplicaId()) {
      if (!seen_replicas_.contains(replica)) return node;
      if (!cluster_->host(node).GetStatus(kGroup)->is_removed) return 0;
      cluster_->Destroy(node, kGroup);
    }
  }
  cluster_->StartJoining(node, kGroup, ReplicaId(next_replica_++));
  return node;
}

void RandomRun::ChangeMembers() {
  const int leader = cluster_->LeaderOf(kGroup);
  if (leader == 0 || changes_ >= 3) return;
  const GroupStatus status = *cluster_->host(leader).GetStatus(kGroup);
  std::vector<Member> members = status.members;
  const auto is_learner = [](const Member& member) { return member.learner; };
  const bool has_learners = std::any_of(members.begin(), members.end(), is_learner);
  if (has_learners && random_.Below(3) > 0) {
    for (Member& member : members) member.learner = false;
  } else if (const int node = random_.Below(2) == 0 ? 0 : FreeNode(members); node != 0) {
    members.push_back(
        {cluster_->ReplicaOn(node, kGroup), NodeId(static_cast<uint64_t>(node)), true});
  }
  if (members.size() > 2 && random_.Below(2) == 0) {
    members.erase(members.begin() + static_cast<std::ptrdiff_t>(random_.Below(members.size())));
  }
  const std::string target = Name(members);
  // The outcome of the change is observable only if this membership has never occurred before.
  const bool is_new = ++requested_memberships_[target] == 1 && !memberships_.contains(target);
  rejected_memberships_.erase(target);
  ++changes_;
  cluster_->host(leader).ChangeMembers(
      kGroup, {members, status.members_index},
      cluster_->clock().Now() + milliseconds(200) + RandomDuration(3000),
      [this, target, is_new](const StatusOr<LogIndex>& result) {
        --changes_;
        if (is_crashing_) return;
        if (result.ok()) {
          expected_memberships_.push_back(target);
        } else if (is_new && requested_memberships_[target] == 1 &&
                   ReasonOf(result.status()) != Reason::kOutcomeUnknown) {
          if (memberships_.contains(target)) {
            Fail(fmt::format("a membership change took effect but was rejected:{} ({})", target,
                             std::string(result.status().message())));
          }
          rejected_memberships_.insert(target);
        }
      });
}

}  // namespace vectron::testing
