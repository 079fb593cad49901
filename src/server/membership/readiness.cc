#include "server/membership/readiness.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "model/resharding.h"
#include "placement/scheduler.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::server {
namespace {

using Group = v1::GroupStatus;
using Replica = v1::GroupStatus::Replica;

// How long a node stays ready while its probes fail. This is longer than the placement driver needs
// to detect a dead worker. Before that detection, a node cannot tell whether a probe failed because
// the shard is down or because the node itself is partitioned.
constexpr std::chrono::seconds kProbeFailureGrace{8};
// A group with a live quorum that elects no leader in this time counts as unavailable.
constexpr std::chrono::seconds kLeaderlessTimeout{30};
constexpr size_t kServingProbesMax = 32;

Status NotReady(const std::string& reason) { return MakeError(Reason::kUnavailable, reason); }

GroupId IdOf(const Group& group) {
  return cluster::IsPlacementGroup(group) ? kPlacementGroup : GroupOf(ShardId(group.shard_id()));
}

std::string NameOf(GroupId group) {
  return group == kPlacementGroup ? "the placement group" : fmt::format("shard {}", group.value());
}

bool IsVoter(const Replica& replica) { return replica.state() != v1::MEMBER_STATE_JOINING; }

// A summary of a group's voters from one node's perspective.
struct Voters {
  size_t count = 0;
  size_t live_count = 0;
  bool includes_self = false;

  bool has_quorum() const { return 2 * live_count > count; }
};

Voters VotersOf(const Group& group, NodeId self) {
  Voters voters;
  for (const Replica& replica : group.replicas()) {
    if (!IsVoter(replica)) continue;
    ++voters.count;
    voters.live_count += replica.live() ? 1 : 0;
    voters.includes_self |= NodeId(replica.node_id()) == self;
  }
  return voters;
}

// Whether a voter's node was removed, or another node has taken over its address (for example, the
// same machine after its disk was wiped).
bool HasReplacedVoter(const Group& group, const cluster::ClusterStatus& status) {
  for (const v1::WorkerStatus& node : status.workers()) {
    const bool is_replaced = node.state() == v1::WORKER_STATE_REMOVED ||
                             (!node.alive() && node.internal_address().empty());
    if (!is_replaced) continue;
    const bool is_voter = VotersOf(group, NodeId(node.node_id())).includes_self;
    if (is_voter) return true;
  }
  return false;
}

// Whether the group lacks a replica that `self`, which is not a voter, could host.
bool NeedsRepair(const Group& group, const cluster::ClusterStatus& status, NodeId self) {
  const v1::Role role = cluster::IsPlacementGroup(group) ? v1::ROLE_PLACEMENT : v1::ROLE_WORKER;
  size_t eligible_count = 0;
  bool is_eligible = false;
  for (const v1::WorkerStatus& node : status.workers()) {
    if (!cluster::HasRole(node, role) || node.state() != v1::WORKER_STATE_UP) continue;
    is_eligible |= NodeId(node.node_id()) == self;
    eligible_count += node.alive() ? 1 : 0;
  }
  const size_t target = placement::AchievableReplicaCount(group.replica_count(), eligible_count);
  return is_eligible && (VotersOf(group, self).count < target || HasReplacedVoter(group, status));
}

// Called when no shard responded to this node's probes. Returns an error if some shard has a
// leader, because this node is then probably partitioned, or if this node needs a worker and none
// is alive. Otherwise returns OK: the outage affects all nodes, so this node should stay ready.
Status DiagnoseProbeFailure(const cluster::ClusterStatus& status, const cluster::Roles& roles,
                            const Status& failure) {
  bool has_shards = false;
  for (const Group& group : status.groups()) {
    if (cluster::IsPlacementGroup(group)) continue;
    has_shards = true;
    if (!group.has_leader_node_id()) continue;
    return NotReady(
        fmt::format("no shard is reachable from this node: {}", std::string(failure.message())));
  }
  const bool has_worker = std::any_of(
      status.workers().begin(), status.workers().end(),
      [](const auto& node) { return node.alive() && cluster::HasRole(node, v1::ROLE_WORKER); });
  // A node with the placement role must become ready before any worker exists, because the first
  // worker joins the cluster through it.
  const bool needs_worker = roles.gateway && (has_shards || !roles.placement);
  return needs_worker && !has_worker ? NotReady("no worker is alive") : OkStatus();
}

std::string FormatWarnings(const cluster::ClusterStatus& local) {
  std::string text;
  if (!local.placement_error().empty()) {
    text = fmt::format("collections cannot be created or changed: {}\n", local.placement_error());
  }
  for (const Group& group : local.groups()) {
    if (cluster::IsPlacementGroup(group) || group.blocked_reason().empty()) continue;
    text += fmt::format("{} cannot serve: {}\n", NameOf(IdOf(group)), group.blocked_reason());
  }
  return text;
}

}  // namespace

ReadinessChecker::ReadinessChecker(NodeId self, cluster::Roles roles, Environment environment)
    : self_(self), roles_(roles), environment_(std::move(environment)) {}

StatusOr<std::string> ReadinessChecker::Check() {
  const cluster::ClusterStatus local = environment_.local_status();
  if (local.groups().empty()) return NotReady("the cluster map has not arrived yet");
  const bool has_quorum =
      std::any_of(local.groups().begin(), local.groups().end(),
                  [this](const Group& group) { return VotersOf(group, self_).has_quorum(); });
  if (!has_quorum && !local.placement_error().empty()) return NotReady(local.placement_error());
  VECTRON_RETURN_IF_ERROR(CheckRecovered(local));

  const Status serving_status = CheckServing(local);
  const TimePoint now = environment_.clock->Now();
  if (serving_status.ok()) last_served_ = now;
  if (!last_served_.has_value() || now - *last_served_ > kProbeFailureGrace) return serving_status;
  was_ready_ = true;
  return FormatWarnings(local);
}

Status ReadinessChecker::CheckRecovered(const cluster::ClusterStatus& local) {
  if (self_ == NodeId() || (recovering_.has_value() && recovering_->empty())) return OkStatus();
  const cluster::ClusterStatus status =
      local.placement_error().empty() ? environment_.placement_status().value_or(local) : local;
  const TimePoint now = environment_.clock->Now();
  std::map<GroupId, TimePoint> recovering;
  std::vector<std::string> reasons;
  std::vector<Probe> probes;
  for (const Group& group : status.groups()) {
    const GroupId id = IdOf(group);
    if (recovering_.has_value() && !recovering_->contains(id)) continue;
    if (group.is_resharding_target()) continue;
    const Voters voters = VotersOf(group, self_);
    // Do not wait for a group whose only voter is this node: that replica replays its log before
    // the node starts serving. If this node is not a voter, wait only if it could host a replica
    // that the group lacks.
    if (voters.includes_self ? voters.count == 1 : !NeedsRepair(group, status, self_)) continue;
    const bool has_leader = group.has_leader_node_id();
    const TimePoint last_had_leader =
        has_leader || !recovering_.has_value() ? now : recovering_->at(id);
    recovering[id] = last_had_leader;
    if (was_ready_ && !has_leader) continue;
    if (voters.includes_self) {
      if (!voters.has_quorum() || now - last_had_leader > kLeaderlessTimeout) continue;
      if (const Status searchable = CheckSearchable(group); searchable.ok()) {
        probes.push_back({id, self_, group.epoch().version()});
      } else {
        reasons.emplace_back(searchable.message());
      }
    } else if (voters.has_quorum()) {
      reasons.push_back(fmt::format("{} is being re-replicated", NameOf(id)));
    } else if (HasReplacedVoter(group, status) &&
               NodeId(status.workers().rbegin()->node_id()) == self_) {
      // Reporting not ready pauses a rolling replacement of nodes before more replicas are lost.
      // Only the most recently added node reports not ready, so the others keep receiving requests.
      reasons.push_back(
          fmt::format("{} has lost its quorum and cannot be re-replicated: see `vectron admin "
                      "status`",
                      NameOf(id)));
    }
  }
  const std::vector<Status> results = environment_.probe(probes);
  for (size_t i = 0; i < probes.size(); ++i) {
    if (results[i].ok()) {
      recovering.erase(probes[i].group);
    } else {
      reasons.push_back(fmt::format("the replica of {} has not caught up: {}",
                                    NameOf(probes[i].group), std::string(results[i].message())));
    }
  }
  recovering_ = std::move(recovering);
  if (reasons.empty()) return OkStatus();
  return NotReady(fmt::format("recovering, {} of {} groups left; {}", reasons.size(),
                              status.groups().size(), reasons.front()));
}

Status ReadinessChecker::CheckSearchable(const Group& group) const {
  const Status status = environment_.check_indexes_fit(ShardId(group.shard_id()));
  if (status.ok()) return status;
  std::vector<Probe> probes;
  for (const Replica& replica : group.replicas()) {
    const NodeId node(replica.node_id());
    if (replica.live() && node != self_)
      probes.push_back({IdOf(group), node, group.epoch().version(), /*needs_indexes=*/true});
  }
  // A replica that does not respond may be the last one that can be searched.
  const auto lacks_indexes = [](const Status& s) { return ReasonOf(s) == Reason::kMemoryFull; };
  const std::vector<Status> results = environment_.probe(probes);
  return std::all_of(results.begin(), results.end(), lacks_indexes) ? OkStatus() : status;
}

Status ReadinessChecker::CheckServing(const cluster::ClusterStatus& local) {
  const Status probe_status = ProbeShards(local);
  if (probe_status.ok()) return probe_status;
  const StatusOr<cluster::ClusterStatus> status = environment_.placement_status();
  if (status.ok()) return DiagnoseProbeFailure(*status, roles_, probe_status);
  return NotReady(fmt::format("neither a shard nor the placement driver is reachable: {}",
                              std::string(status.status().message())));
}

Status ReadinessChecker::ProbeShards(const cluster::ClusterStatus& status) {
  // Try the last successful probe first, so that a check in a healthy cluster costs one read.
  if (last_good_probe_.has_value() && environment_.probe({*last_good_probe_}).front().ok()) {
    return OkStatus();
  }
  last_good_probe_.reset();
  std::vector<Probe> probes;
  for (const Group& group : status.groups()) {
    if (cluster::IsPlacementGroup(group) || !VotersOf(group, self_).has_quorum()) continue;
    for (const Replica& replica : group.replicas()) {
      if (!replica.live() || !IsVoter(replica)) continue;
      probes.push_back({IdOf(group), NodeId(replica.node_id()), group.epoch().version()});
    }
  }
  if (probes.empty()) return NotReady("no shard has a quorum");
  // Rotate the starting point, so that successive checks cover all replicas.
  const auto first = static_cast<ptrdiff_t>(next_probe_ % probes.size());
  std::rotate(probes.begin(), probes.begin() + first, probes.end());
  probes.resize(std::min(probes.size(), kServingProbesMax));
  next_probe_ += probes.size();
  const std::vector<Status> results = environment_.probe(probes);
  for (size_t i = 0; i < probes.size(); ++i) {
    const bool is_better = !last_good_probe_.has_value() || probes[i].node == self_;
    // A sealed shard has responded, and refers requests to its successors.
    if ((results[i].ok() || IsSealed(results[i])) && is_better) last_good_probe_ = probes[i];
  }
  return last_good_probe_.has_value() ? OkStatus() : results.back();
}

}  // namespace vectron::server
