#include "consensus/testing/randomized_simulation.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace vectron::testing {
namespace {

using consensus::CommittedEntry;
using consensus::GroupStatus;
using consensus::Member;
using consensus::ProposalResult;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr uint64_t kMembersMax = 5;
constexpr uint64_t kNodesMax = 5;
constexpr milliseconds kStep{5};
constexpr seconds kFaultPhaseDuration{7};

template <typename T>
const T& Pick(const std::vector<T>& from, Random* random) {
  return from[random->Below(from.size())];
}

}  // namespace

SimCluster::Options RandomizedSimulation::OptionsOf(uint64_t seed) {
  Random random(seed);
  SimCluster::Options options;
  options.node_count = Pick<int>({1, 3, 3, 3, 5}, &random);
  options.seed = seed;
  options.step_max = kStep;
  options.network.seed = seed;
  options.network.loss_percent = Pick<int>({0, 0, 2, 8}, &random);
  options.network.duplicate_percent = Pick<int>({0, 5}, &random);
  options.network.delay_max = milliseconds(1 + random.Below(8));
  // Use small logs, so that the leader soon truncates entries that an unreachable follower needs.
  options.host.flush_threshold_bytes = Pick<uint64_t>({5'000, 20'000, 80'000}, &random);
  options.host.log_segment_bytes = 10'000;
  options.host.maintenance_interval = milliseconds(100);
  return options;
}

std::string RandomizedSimulation::FormatMembers(std::vector<Member> members) {
  std::sort(members.begin(), members.end(),
            [](const Member& a, const Member& b) { return a.replica < b.replica; });
  std::string out;
  for (const Member& m : members) {
    out += fmt::format(" {}{}@{}", m.learner ? "l" : "v", m.replica.value(), m.node.value());
  }
  return out;
}

RandomizedSimulation::RandomizedSimulation(uint64_t seed) : random_(seed) {
  SimCluster::Options options = OptionsOf(seed);
  log_bytes_max_ = 100'000 + 8 * options.host.flush_threshold_bytes;
  options.on_apply = [this](const CommittedEntry& entry) { OnApply(entry); };
  cluster_ = std::make_unique<SimCluster>(options);
  for (uint64_t i = 1; i <= 4; ++i) clients_.push_back({.session = i});
  ChooseFaultKinds();
}

// Ignore the responses produced while the cluster is destroyed.
RandomizedSimulation::~RandomizedSimulation() { ignores_responses_ = true; }

std::optional<std::string> RandomizedSimulation::Run() {
  const TimePoint end = cluster_->clock().Now() + kFaultPhaseDuration;
  next_fault_time_ = cluster_->clock().Now() + RandomDuration(500);
  while (!failure_.has_value() && cluster_->clock().Now() < end) {
    if (cluster_->clock().Now() >= next_fault_time_) {
      next_fault_time_ = cluster_->clock().Now() + RandomDuration(fault_interval_ms_max_);
      InjectFault();
    }
    Step();
  }
  if (!failure_.has_value()) Recover();
  if (!failure_.has_value()) CheckResponsiveness();
  if (!failure_.has_value()) CheckHibernation();
  if (!failure_.has_value()) CheckWrites();
  if (!failure_.has_value()) CheckHistory();
  return failure_;
}

RandomizedSimulation::Stats RandomizedSimulation::GetStats() const {
  return {acknowledged_.size(), leaders_.size(), memberships_.size(),
          cluster_->network().snapshot_count(), cluster_->network().message_count()};
}

void RandomizedSimulation::Fail(const std::string& message) {
  if (!failure_.has_value()) failure_ = message;
}

Duration RandomizedSimulation::RandomDuration(uint64_t ms_max) {
  return milliseconds(1 + static_cast<int64_t>(random_.Below(ms_max)));
}

int RandomizedSimulation::RandomNode() {
  std::vector<int> up;
  for (const int node : cluster_->Nodes()) {
    if (cluster_->IsUp(node) && cluster_->ReplicaOn(node, kGroup) != ReplicaId()) {
      up.push_back(node);
    }
  }
  return up.empty() ? 0 : Pick(up, &random_);
}

void RandomizedSimulation::Step() {
  const TimePoint now = cluster_->clock().Now();
  std::vector<Fault> expired;
  std::erase_if(faults_, [&](Fault& fault) {
    if (fault.end > now) return false;
    expired.push_back(std::move(fault));
    return true;
  });
  for (const Fault& fault : expired) fault.undo();
  for (Client& client : clients_) {
    if (client.is_waiting || client.next_request_time > now) continue;
    if (!is_recovering_ && random_.Below(3) == 0) Read();
    if (!is_recovering_ || !client.attempts.empty()) Write(&client);
  }
  cluster_->Run(kStep);
  CheckInvariants();
}

void RandomizedSimulation::CheckInvariants() {
  for (const int node : cluster_->Nodes()) {
    if (!cluster_->IsUp(node)) continue;
    const auto status = cluster_->host(node).GetStatus(kGroup);
    if (!status.ok()) continue;
    if (!status->health.ok()) {
      Fail(fmt::format("node {} stopped: {}", node, std::string(status->health.message())));
    }
    if (status->is_leader) {
      const auto [first, is_new] = leaders_.emplace(status->term, node);
      if (first->second != node) {
        Fail(fmt::format("nodes {} and {} are both leaders in term {}", first->second, node,
                         status->term.value()));
      }
      if (is_new) MaybeInjectFaultSoon(node);
      if (first == std::prev(leaders_.end())) current_members_ = status->members;
    }
    if (seen_members_[node] == status->members) continue;
    seen_members_[node] = status->members;
    for (const Member& member : status->members) seen_replicas_.insert(member.replica);
    const std::string membership = FormatMembers(status->members);
    if (memberships_.insert(membership).second) MaybeInjectFaultSoon(node);
    if (rejected_memberships_.contains(membership)) {
      Fail("a rejected membership change took effect:" + membership);
    }
  }
  for (const std::string& membership : std::exchange(expected_memberships_, {})) {
    if (memberships_.contains(membership)) continue;
    Fail("an acknowledged membership change never took effect:" + membership);
  }
  const uint64_t snapshots = cluster_->network().snapshot_count();
  if (std::exchange(seen_snapshots_, snapshots) != snapshots) MaybeInjectFaultSoon(PickVictim());
}

void RandomizedSimulation::OnApply(const CommittedEntry& entry) {
  const auto [pos, is_new] =
      entries_.emplace(entry.index, Entry{entry.term, std::string(entry.command)});
  const Entry& first = pos->second;
  if (first.term != entry.term || first.command != entry.command) {
    Fail(fmt::format("entry {} differs: '{:.40}' of term {} and '{:.40}' of term {}",
                     entry.index.value(), first.command, first.term.value(), entry.command,
                     entry.term.value()));
  }
  if (rejected_commands_.contains(std::string(entry.command))) {
    Fail(fmt::format("'{:.20}' was rejected but applied", entry.command));
  }
}

void RandomizedSimulation::Write(Client* client) {
  const int leader = cluster_->LeaderOf(kGroup);
  const int node = leader != 0 && random_.Below(5) > 0 ? leader : RandomNode();
  if (node == 0) return;
  if (client->attempts.empty()) {
    ++client->sequence;
    client->begin = ++event_count_;
  }
  const std::string command =
      fmt::format("{}.{}.{} {}", client->session, client->sequence, client->attempts.size(),
                  std::string(random_.Below(2000), 'x'));
  client->attempts.push_back(command);
  client->is_waiting = true;
  const int restores = cluster_->machine(node, kGroup).restore_count();
  cluster_->host(node).Propose(
      kGroup, {{client->session, client->sequence, client->sequence}, command},
      cluster_->clock().Now() + milliseconds(200) + RandomDuration(1500),
      [this, client, node, restores, command](const StatusOr<ProposalResult>& result) {
        OnWritten(client, command, result);
        // A node that has applied the write may report an unknown outcome only if it received the
        // write through a snapshot.
        if (ignores_responses_ || ReasonOf(result.status()) != Reason::kOutcomeUnknown) return;
        const TestMachine& machine = cluster_->machine(node, kGroup);
        if (machine.restore_count() == restores && machine.CountOf(command) > 0) {
          Fail(fmt::format("'{:.20}' was applied at node {} but not acknowledged", command, node));
        }
      });
}

void RandomizedSimulation::OnWritten(Client* client, const std::string& command,
                                     const StatusOr<ProposalResult>& result) {
  client->is_waiting = false;
  client->next_request_time = cluster_->clock().Now() + RandomDuration(30);
  if (result.ok()) {
    acknowledged_index_ = std::max(acknowledged_index_, result->index);
    const auto [point, value] = TestMachine::PointWriteOf({client->session, client->sequence});
    history_[point].push_back(
        {history::Operation::Kind::kWrite, value, client->begin, ++event_count_});
    acknowledged_.push_back(std::exchange(client->attempts, {}));
  } else if (!ignores_responses_ && ReasonOf(result.status()) != Reason::kOutcomeUnknown) {
    rejected_commands_.insert(command);
  }
}

void RandomizedSimulation::Read() {
  const int node = RandomNode();
  if (node == 0) return;
  const LogIndex acknowledged = acknowledged_index_;
  const LogIndex already_read = highest_read_index_;
  const auto check = [this, node, acknowledged, already_read,
                      begin = ++event_count_](LogIndex index) {
    const TestMachine::Points points = cluster_->machine(node, kGroup).points();
    const int64_t end = ++event_count_;
    for (size_t point = 0; point < points.size(); ++point) {
      history_[point].push_back({history::Operation::Kind::kRead, points[point], begin, end});
    }
    const LogIndex seen = cluster_->machine(node, kGroup).AppliedIndex();
    if (index < acknowledged || seen < std::max(index, already_read)) {
      Fail(fmt::format(
          "a read at node {} got read index {} and saw index {}, but index {} was "
          "acknowledged and index {} was already read",
          node, index.value(), seen.value(), acknowledged.value(), already_read.value()));
    }
    highest_read_index_ = std::max(highest_read_index_, seen);
  };
  if (const auto index = cluster_->host(node).TryReadIndex(kGroup)) check(*index);
  cluster_->host(node).ReadIndex(kGroup, cluster_->clock().Now() + RandomDuration(2000),
                                 [this, check](const StatusOr<LogIndex>& index) {
                                   if (index.ok() && !ignores_responses_) check(*index);
                                 });
}

void RandomizedSimulation::Recover() {
  is_recovering_ = true;
  for (const Fault& fault : std::exchange(faults_, {})) fault.undo();
  cluster_->network().Heal();
  const uint64_t snapshots = cluster_->network().snapshot_count();
  const TimePoint end = cluster_->clock().Now() + seconds(30);
  // A leadership transfer may be in progress, so the group must stay healthy for a while.
  for (int healthy_steps = 0; !failure_.has_value() && healthy_steps < 100;
       healthy_steps = IsHealthy() ? healthy_steps + 1 : 0) {
    Step();
    if (cluster_->clock().Now() > end) Fail("the group did not recover:" + Describe());
  }
  const uint64_t sent = cluster_->network().snapshot_count() - snapshots;
  if (sent > 3 * kMembersMax) Fail(fmt::format("{} snapshots were sent to recover", sent));
}

// Returns true if no client has a pending write and all members have the leader's state.
bool RandomizedSimulation::IsHealthy() const {
  for (const Client& client : clients_) {
    if (client.is_waiting || !client.attempts.empty()) return false;
  }
  const int leader = cluster_->LeaderOf(kGroup);
  if (leader == 0 || pending_membership_changes_ > 0) return false;
  const GroupStatus leader_status = *cluster_->host(leader).GetStatus(kGroup);
  std::set<ReplicaId> members;
  for (const Member& member : leader_status.members) {
    members.insert(member.replica);
    const int node = NodeOf(member);
    if (cluster_->ReplicaOn(node, kGroup) != member.replica) return false;
    const GroupStatus status = *cluster_->host(node).GetStatus(kGroup);
    if (!status.leader.has_value() || status.leader->replica != leader_status.self ||
        status.applied != leader_status.last_index || status.members != leader_status.members ||
        cluster_->machine(node, kGroup).hash() != cluster_->machine(leader, kGroup).hash()) {
      return false;
    }
  }
  // A removed replica learns of its removal from its peers, so it must report `is_removed` if any
  // of them still exists. The exception is a replica that was removed before it applied the entry
  // that added it. Such a replica keeps waiting to join until it is destroyed.
  for (const int node : cluster_->Nodes()) {
    const ReplicaId replica = cluster_->ReplicaOn(node, kGroup);
    if (replica == ReplicaId() || members.contains(replica)) continue;
    const GroupStatus status = *cluster_->host(node).GetStatus(kGroup);
    const bool has_peers =
        std::any_of(status.members.begin(), status.members.end(), [&](const Member& member) {
          return cluster_->ReplicaOn(NodeOf(member), kGroup) == member.replica &&
                 member.replica != replica;
        });
    const bool was_member =
        std::any_of(status.members.begin(), status.members.end(),
                    [&](const Member& member) { return member.replica == replica; });
    if (has_peers && was_member && !status.is_removed) return false;
  }
  return true;
}

std::string RandomizedSimulation::Describe() const {
  std::string out;
  for (const int node : cluster_->Nodes()) {
    const auto status = cluster_->host(node).GetStatus(kGroup);
    if (!status.ok()) continue;
    out += fmt::format(
        "\n  node {}: replica {}{}{} follows {} in term {}; log {} to {}, "
        "committed {}, applied {}; "
        "members{}",
        node, status->self.value(), status->is_leader ? " (leader)" : "",
        status->is_removed ? " (removed)" : "",
        status->leader.has_value() ? status->leader->replica.value() : 0, status->term.value(),
        status->first_index.value(), status->last_index.value(), status->committed.value(),
        status->applied.value(), FormatMembers(status->members));
  }
  for (const Client& client : clients_) {
    if (!client.attempts.empty()) {
      out += fmt::format("\n  client {} is writing {:.10}", client.session, client.attempts.back());
    }
  }
  return out;
}

void RandomizedSimulation::CheckResponsiveness() {
  const int leader = cluster_->LeaderOf(kGroup);
  const GroupStatus status = *cluster_->host(leader).GetStatus(kGroup);
  for (const Member& member : status.members) {
    if (!cluster_->Read(NodeOf(member), kGroup).has_value()) {
      Fail(fmt::format("a read at node {} failed", NodeOf(member)));
    }
  }
  std::optional<StatusOr<ProposalResult>> response;
  cluster_->host(leader).Propose(
      kGroup, {{}, "last"}, cluster_->clock().Now() + seconds(1),
      [&](StatusOr<ProposalResult> result) { response = std::move(result); });
  cluster_->RunUntil([&] { return response.has_value(); });
  if (!response->ok()) Fail("the last write failed: " + std::string(response->status().message()));
}

void RandomizedSimulation::CheckHibernation() {
  cluster_->Run(seconds(4));
  for (const int node : cluster_->Nodes()) {
    const consensus::LogStore& log = cluster_->host(node).log();
    if (log.disk_bytes() <= log_bytes_max_) continue;
    Fail(fmt::format("the log of node {} has {} bytes in {} segments, with {} entry bytes:{}", node,
                     log.disk_bytes(), log.segment_count(), log.GroupBytes(kGroup), Describe()));
  }
  const uint64_t messages = cluster_->network().message_count();
  cluster_->Run(seconds(2));
  const uint64_t new_messages = cluster_->network().message_count() - messages;
  if (new_messages > 0)
    Fail(fmt::format("{} messages in an idle group:{}", new_messages, Describe()));
}

void RandomizedSimulation::CheckWrites() {
  const int leader = cluster_->LeaderOf(kGroup);
  if (leader == 0) return Fail("the leader is gone");
  const TestMachine& machine = cluster_->machine(leader, kGroup);
  for (const std::vector<std::string>& attempts : acknowledged_) {
    int count = 0;
    for (const std::string& attempt : attempts) count += machine.CountOf(attempt);
    if (count != 1) Fail(fmt::format("'{:.20}' was applied {} times", attempts.front(), count));
  }
}

void RandomizedSimulation::CheckHistory() {
  if (const auto violation = history::FindViolation(history_)) Fail(violation->what);
}

void RandomizedSimulation::ChooseFaultKinds() {
  for (int kind = 0; kind <= static_cast<int>(FaultKind::kIdlePeriod); ++kind) {
    const uint64_t weight = random_.Below(2) * random_.Below(6);
    fault_kinds_.insert(fault_kinds_.end(), weight, static_cast<FaultKind>(kind));
  }
  fault_kinds_.push_back(FaultKind::kCrash);
  fault_kinds_.push_back(FaultKind::kChangeMembers);
  constexpr uint64_t kFaultIntervalsMs[] = {50, 200, 600};
  fault_interval_ms_max_ = kFaultIntervalsMs[random_.Below(3)];
  constexpr uint64_t kFaultDurationsMs[] = {300, 1500, 5000};
  fault_duration_ms_max_ = kFaultDurationsMs[random_.Below(3)];
  if (random_.Below(2) == 0) return;
  normal_latencies_ = {.log = RandomDuration(20),
                       .apply = RandomDuration(50),
                       .reads = RandomDuration(20),
                       .snapshots = RandomDuration(500)};
  for (const int node : cluster_->Nodes()) cluster_->SetLatencies(node, normal_latencies_);
}

// Returns the node for the next fault. Often picks the previous node again, because several faults
// on one node find the most bugs.
int RandomizedSimulation::PickVictim() {
  const bool is_usable = victim_ != 0 && cluster_->IsUp(victim_) &&
                         cluster_->ReplicaOn(victim_, kGroup) != ReplicaId();
  if (!is_usable || random_.Below(5) < 2) {
    const int leader = cluster_->LeaderOf(kGroup);
    victim_ = leader != 0 && random_.Below(3) == 0 ? leader : RandomNode();
  }
  return victim_;
}

// Called after an election, membership change, snapshot or restart. Sometimes injects the next
// fault soon, on `node`.
void RandomizedSimulation::MaybeInjectFaultSoon(int node) {
  if (is_recovering_ || random_.Below(2) == 0) return;
  victim_ = node;
  next_fault_time_ = std::min(next_fault_time_, cluster_->clock().Now() + RandomDuration(50));
}

void RandomizedSimulation::InjectFault() {
  const int node = PickVictim();
  if (node == 0) return;
  const int leader = cluster_->LeaderOf(kGroup);
  const FaultKind kind = fault_kinds_[random_.Below(fault_kinds_.size())];
  if (kind <= FaultKind::kSlow && WouldLoseQuorum(node) && random_.Below(5) > 0)
    return ChangeMembers();
  switch (kind) {
    case FaultKind::kCrash:
      return CrashFor(node, RandomDuration(fault_duration_ms_max_));
    case FaultKind::kCrashAll:
      for (const int victim : cluster_->Nodes()) CrashFor(victim, RandomDuration(500));
      return;
    case FaultKind::kIsolate:
      return Isolate(node);
    case FaultKind::kCutLink:
      return CutLink(node);
    case FaultKind::kPause:
      return Pause(node);
    case FaultKind::kSlow:
      return SlowDown(node);
    case FaultKind::kStaleLeader:
      // Partition the leader while it has uncommitted writes and possibly a membership change.
      if (leader == 0) return;
      ChangeMembers();
      WriteBurst(leader);
      return Isolate(leader);
    case FaultKind::kTransferLeadership:
      if (leader != 0) {
        cluster_->host(leader).TransferLeadership(
            kGroup, random_.Below(2) == 0 ? ReplicaId() : cluster_->ReplicaOn(node, kGroup));
      }
      return;
    case FaultKind::kChangeMembers:
      return ChangeMembers();
    case FaultKind::kFlushStateMachine:
      cluster_->machine(node, kGroup).RequestFlush();
      return random_.Below(2) == 0 ? CrashFor(node, RandomDuration(fault_duration_ms_max_))
                                   : void();
    case FaultKind::kWriteBurst:
      return WriteBurst(node);
    case FaultKind::kIdlePeriod:
      // Pause faults and requests long enough for the group to hibernate (stop its heartbeats).
      next_fault_time_ = cluster_->clock().Now() + seconds(1) + RandomDuration(1000);
      for (Client& client : clients_)
        client.next_request_time = next_fault_time_ + RandomDuration(1000);
  }
}

bool RandomizedSimulation::WouldLoseQuorum(int node) const {
  std::set<int> faulty = {node};
  for (const Fault& fault : faults_) faulty.insert(fault.node);
  int voters = 0;
  int healthy_voters = 0;
  for (const Member& member : current_members_) {
    if (member.learner) continue;
    ++voters;
    if (!faulty.contains(NodeOf(member))) ++healthy_voters;
  }
  return 2 * healthy_voters <= voters;
}

void RandomizedSimulation::ScheduleUndo(int node, std::function<void()> undo) {
  faults_.push_back(
      {node, cluster_->clock().Now() + RandomDuration(fault_duration_ms_max_), std::move(undo)});
}

void RandomizedSimulation::Isolate(int node) {
  const NodeId id(static_cast<uint64_t>(node));
  cluster_->network().Isolate(id, true);
  ScheduleUndo(node, [this, id] { cluster_->network().Isolate(id, false); });
}

void RandomizedSimulation::CutLink(int node) {
  const std::vector<int> nodes = cluster_->Nodes();
  const NodeId from(static_cast<uint64_t>(node));
  const NodeId to(static_cast<uint64_t>(nodes[random_.Below(nodes.size())]));
  cluster_->network().SetLinkCut(from, to, true);
  ScheduleUndo(node, [this, from, to] { cluster_->network().SetLinkCut(from, to, false); });
}

void RandomizedSimulation::Pause(int node) {
  cluster_->SetPaused(node, true);
  ScheduleUndo(node, [this, node] { cluster_->SetPaused(node, false); });
}

void RandomizedSimulation::SlowDown(int node) {
  const auto duration = [&](uint64_t ms_max) -> Duration {
    if (random_.Below(2) == 0) return Duration(0);
    return random_.Below(3) == 0 ? SimCluster::kForever : RandomDuration(ms_max);
  };
  cluster_->SetLatencies(node, {.log = duration(30),
                                .apply = duration(300),
                                .reads = duration(100),
                                .snapshots = duration(3000)});
  ScheduleUndo(node, [this, node] { cluster_->SetLatencies(node, normal_latencies_); });
}

// Sends writes without waiting for them. If `node` is a stale leader, this leaves a long
// uncommitted suffix in its log.
void RandomizedSimulation::WriteBurst(int node) {
  for (uint64_t i = 0; i < 50; ++i) {
    const std::string command = fmt::format("burst {}", burst_count_++);
    cluster_->host(node).Propose(
        kGroup, {{}, command}, cluster_->clock().Now() + RandomDuration(1000),
        [this, command](const StatusOr<ProposalResult>& result) {
          if (result.ok()) {
            acknowledged_.push_back({command});
          } else if (!ignores_responses_ && ReasonOf(result.status()) != Reason::kOutcomeUnknown) {
            rejected_commands_.insert(command);
          }
        });
  }
}

void RandomizedSimulation::CrashFor(int node, Duration time) {
  if (!cluster_->IsUp(node)) return;
  ignores_responses_ = true;  // Ignore the responses produced during shutdown.
  cluster_->Crash(node);
  ignores_responses_ = false;
  const auto restart = [this, node] {
    const Status started = cluster_->TryRestart(node);
    if (started.ok()) return MaybeInjectFaultSoon(node);
    Fail(fmt::format("node {} failed to restart: {}", node, std::string(started.message())));
  };
  faults_.push_back({node, cluster_->clock().Now() + time, restart});
}

// Picks a random node and, if necessary, starts a replica on it that waits to join the group.
// Returns the node, or 0 if it is in `members` or cannot take a new replica now.
int RandomizedSimulation::FindSpareNode(const std::vector<Member>& members) {
  const int node = 1 + static_cast<int>(random_.Below(kNodesMax));
  for (const Member& member : members) {
    if (NodeOf(member) == node) return 0;
  }
  const std::vector<int> nodes = cluster_->Nodes();
  if (std::ranges::contains(nodes, node)) {
    if (!cluster_->IsUp(node)) return 0;
    const ReplicaId replica = cluster_->ReplicaOn(node, kGroup);
    if (replica != ReplicaId()) {
      if (!seen_replicas_.contains(replica)) return node;
      if (!cluster_->host(node).GetStatus(kGroup)->is_removed) return 0;
      cluster_->Destroy(node, kGroup);
    }
  }
  cluster_->StartJoiningReplica(node, kGroup, ReplicaId(next_replica_++));
  return node;
}

void RandomizedSimulation::ChangeMembers() {
  const int leader = cluster_->LeaderOf(kGroup);
  if (leader == 0 || pending_membership_changes_ >= 3) return;
  const GroupStatus status = *cluster_->host(leader).GetStatus(kGroup);
  std::vector<Member> members = status.members;
  const auto is_learner = [](const Member& member) { return member.learner; };
  const bool has_learners = std::any_of(members.begin(), members.end(), is_learner);
  if (has_learners && random_.Below(3) > 0) {
    for (Member& member : members) member.learner = false;
  } else if (const int node = random_.Below(2) == 0 ? 0 : FindSpareNode(members); node != 0) {
    members.push_back(
        {cluster_->ReplicaOn(node, kGroup), NodeId(static_cast<uint64_t>(node)), true});
  }
  if (members.size() > 2 && random_.Below(2) == 0) {
    members.erase(members.begin() + static_cast<std::ptrdiff_t>(random_.Below(members.size())));
  }
  const std::string target = FormatMembers(members);
  // Whether the change took effect can be checked only if `target` has never occurred before.
  const bool is_new = ++requested_memberships_[target] == 1 && !memberships_.contains(target);
  rejected_memberships_.erase(target);
  ++pending_membership_changes_;
  cluster_->host(leader).ChangeMembers(
      kGroup, {members, status.membership_index},
      cluster_->clock().Now() + milliseconds(200) + RandomDuration(3000),
      [this, target, is_new](const StatusOr<LogIndex>& result) {
        --pending_membership_changes_;
        if (ignores_responses_) return;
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
