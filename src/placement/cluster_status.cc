#include "placement/cluster_status.h"

#include <absl/strings/escaping.h>
#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "placement/divergence.h"
#include "placement/shard_recovery.h"

namespace vectron::placement {
namespace {

// A replica is reported as lagging only after it has been behind its leader for this long. Shorter
// lags are normal: heartbeat intervals, elections and full queues cause them.
constexpr std::chrono::seconds kLagReportThreshold{10};

// Protobuf refuses to parse a string field that is not UTF-8, so one such byte in a node's report,
// for example in a file name, would make the whole status unreadable.
std::string EscapeUnlessUtf8(const std::string& text) {
  return simdjson::validate_utf8(text) ? text : absl::CHexEscape(text);
}

void DescribeReplica(const ClusterView::Group& group, const ClusterView::Replica& replica,
                     v1::GroupStatus::Replica* out) {
  out->set_live(replica.live);
  const bool is_leader =
      group.leader.has_value() && &replica == &group.replicas[group.leader->replica];
  if (is_leader) out->set_applied_index(group.leader->applied.value());
  if (replica.report == nullptr) return;
  out->set_applied_index(replica.report->stats.applied.value());
  out->set_store_bytes(replica.report->stats.store_bytes);
  out->set_point_count(replica.report->stats.point_count);
  out->set_failure(EscapeUnlessUtf8(replica.report->failure));
  if (group.leader.has_value()) {
    const uint64_t leader_applied = group.leader->applied.value();
    out->set_lag(leader_applied - std::min(leader_applied, out->applied_index()));
  }
}

void DescribeGroup(const ClusterView::Group& group, v1::GroupStatus* out) {
  out->mutable_epoch()->set_conf_version(group.conf_version);
  out->set_replica_count(group.target_size);
  if (!group.is_placement()) FillShardStatus(*group.collection, *group.shard, out);
  if (group.leader.has_value()) {
    out->set_leader_node_id(group.replicas[group.leader->replica].info.node.value());
    out->set_term(group.leader->term.value());
  }
  const size_t live = group.live_voter_count();
  if (!group.leader.has_value() && 2 * live <= group.voter_count()) {
    out->set_blocked_reason(
        fmt::format("no quorum: only {} of {} members are alive", live, group.voter_count()));
  } else if (!group.leader.has_value() && !group.has_quorum_after_change()) {
    out->set_blocked_reason(
        "a membership change is in progress, and the new members have no quorum: restart their "
        "nodes, or see `vectron admin recover-shard`");
  }
  for (const ClusterView::Replica& replica : group.replicas) {
    DescribeReplica(group, replica, FillReplicaStatus(replica.info, out->add_replicas()));
  }
  for (const ClusterView::Replica& replica : group.read_replicas) {
    DescribeReplica(group, replica, FillReplicaStatus(replica.info, out->add_read_replicas()));
  }
}

// Says which settings would let a busy collection use the workers that it leaves idle.
void AddAdvice(const ClusterView& view, cluster::ClusterStatus* status) {
  constexpr uint64_t kBusyRequestsPerSecond = 50;
  struct Usage {
    std::set<size_t> voter_nodes;
    std::set<size_t> nodes;
    uint64_t searches_per_second = 0;  // Summed over the shards.
    uint64_t writes_per_second = 0;
  };
  std::map<std::string, Usage> usages;
  for (const ClusterView::Group& group : view.groups()) {
    if (group.leader_report() == nullptr || group.is_placement() || group.is_target()) continue;
    Usage& usage = usages[group.collection->config.name];
    usage.writes_per_second += group.leader_report()->stats.writes_per_second;
    for (const ClusterView::Replica& replica : group.replicas)
      usage.voter_nodes.insert(replica.node);
    for (const auto* replicas : {&group.replicas, &group.read_replicas}) {
      for (const ClusterView::Replica& replica : *replicas) {
        usage.nodes.insert(replica.node);
        if (replica.report != nullptr)
          usage.searches_per_second += replica.report->stats.searches_per_second;
      }
    }
  }
  const size_t worker_count = view.CountWorkers();
  for (const auto& [name, usage] : usages) {
    const cluster::CollectionInfo& info = view.catalog().collections.at(name);
    const uint64_t searches_per_second = usage.searches_per_second / info.shards.size();
    if (searches_per_second >= kBusyRequestsPerSecond && usage.nodes.size() < worker_count &&
        info.config.read_replicas.count != ReadReplicaConfig::kAll) {
      status->add_advice(fmt::format(
          "Collection '{0}' serves {1} searches a second on {2} of {3} workers. To use them all, "
          "run `vectron admin read-replicas --collection {0} --count all`.",
          name, searches_per_second, usage.nodes.size(), worker_count));
    }
    const size_t factor = info.config.replication_factor;
    const size_t shard_count = (worker_count + factor - 1) / factor;
    if (usage.writes_per_second >= kBusyRequestsPerSecond &&
        usage.voter_nodes.size() < worker_count &&
        shard_count > std::max<size_t>(info.shards.size(), info.requested_shard_count)) {
      status->add_advice(fmt::format(
          "Collection '{0}' takes {1} writes a second on {2} of {3} workers. To use them all, run "
          "`vectron admin reshard --collection {0} --shards {4}`.",
          name, usage.writes_per_second, usage.voter_nodes.size(), worker_count, shard_count));
    }
  }
}

// Describes the first of the group's nodes that has a disk or memory problem; empty if none has.
// The placement group reports every node in service, because such a node may have no replica left.
std::string DescribeResourceAlarm(const ClusterView::Group& group, const ClusterView& view) {
  for (const ClusterView::Node& node : view.nodes()) {
    if (!node.has_resource_alarm) continue;
    const auto is_on_node = [&](const auto& replica) {
      return replica.info.node == node.info->node;
    };
    if ((group.is_placement() && node.info->state == cluster::NodeState::kUp) ||
        std::any_of(group.replicas.begin(), group.replicas.end(), is_on_node)) {
      return fmt::format(
          "node {} has a full, stalled or failing disk, or is out of memory: fix the node or drain "
          "it",
          node.info->node.value());
    }
  }
  return {};
}

// Describes the first replica that has no memory for its indexes; empty if there is none.
std::string DescribeUnsearchableReplica(const ClusterView::Group& group) {
  for (const auto* replicas : {&group.replicas, &group.read_replicas}) {
    for (const ClusterView::Replica& replica : *replicas) {
      if (!replica.live || replica.report == nullptr || !replica.report->stats.lacks_index_memory)
        continue;
      return fmt::format(
          "the replica on node {} cannot be searched, because its indexes do not fit into memory",
          replica.info.node.value());
    }
  }
  return {};
}

// Describes the first lagging replica; empty if there is none.
std::string DescribeLag(GroupId id, const v1::GroupStatus& group, const LagMeter& lags,
                        TimePoint now) {
  for (const v1::GroupStatus::Replica& replica : group.replicas()) {
    const Duration lag = lags.LagOf(id, ReplicaId(replica.replica_id()), now);
    if (lag < kLagReportThreshold) continue;
    return fmt::format(
        "the replica on node {} has lagged behind its leader for {} s and is {} entries behind",
        replica.node_id(), std::chrono::duration_cast<std::chrono::seconds>(lag).count(),
        replica.lag());
  }
  return {};
}

}  // namespace

cluster::ClusterStatus DescribeCluster(const ClusterView& view, const Plan& plan,
                                       const Liveness& liveness, const LagMeter& lags,
                                       TimePoint now) {
  cluster::ClusterStatus status;
  status.set_cluster_id(view.catalog().cluster_id);
  status.set_map_version(view.catalog().map_version);
  status.set_cluster_version(view.catalog().cluster_version);
  for (const ClusterView::Node& node : view.nodes()) {
    v1::WorkerStatus* out = AddNodeStatus(*node.info, liveness.Replicas(node.info->node), &status);
    out->set_alive(node.alive);
    if (const auto last_contact = liveness.LastContact(node.info->node)) {
      out->set_last_heartbeat_ms_ago(
          std::chrono::duration_cast<std::chrono::milliseconds>(now - *last_contact).count());
    }
  }
  std::map<GroupId, const std::string*> reasons;
  for (const BlockedGroup& blocked : plan.blocked) reasons[blocked.group] = &blocked.reason;
  for (const ClusterView::Group& group : view.groups()) {
    v1::GroupStatus* out = status.add_groups();
    DescribeGroup(group, out);
    std::string& reason = *out->mutable_blocked_reason();
    const auto planned = reasons.find(group.group);
    if (planned != reasons.end()) reason = EscapeUnlessUtf8(*planned->second);
    if (reason.empty()) reason = DescribeResourceAlarm(group, view);
    if (reason.empty()) reason = DescribeUnsearchableReplica(group);
    if (reason.empty()) reason = DescribeLag(group.group, *out, lags, now);
    if (group.is_placement() && out->has_leader_node_id()) {
      status.set_placement_leader_node_id(out->leader_node_id());
    }
  }
  for (const v1::ReshardingStatus& resharding : plan.reshardings) {
    v1::ReshardingStatus* out = status.add_reshardings();
    *out = resharding;
    out->set_blocked_reason(EscapeUnlessUtf8(resharding.blocked_reason()));
  }
  for (const std::string& advice : ShardRecoveryAdvice(view)) status.add_advice(advice);
  if (const std::string advice = FindDivergence(view).Advice(); !advice.empty())
    status.add_advice(advice);
  AddAdvice(view, &status);
  return status;
}

void AddExpiryAdvice(const ClusterView& view, const std::vector<std::string>& clock_problems,
                     cluster::ClusterStatus* status) {
  std::map<const cluster::CollectionInfo*, uint64_t> unreadable_counts;
  for (const ClusterView::Group& group : view.groups()) {
    if (group.is_placement() || group.leader_report() == nullptr) continue;
    unreadable_counts[group.collection] += group.leader_report()->unreadable_time_count;
  }
  bool uses_time = false;
  for (const auto& [name, info] : view.catalog().collections) {
    const model::Expiry& rule = info.attributes.policies.expiry();
    if (!HasRule(rule)) continue;
    uses_time = true;
    if (rule.paused()) {
      status->add_advice(fmt::format(
          "Expiry is paused for collection '{0}'. To resume it, which deletes the points that have "
          "expired, run `vectron admin resume-expiry --collection {0}`.",
          name));
    } else if (const uint64_t count = unreadable_counts[&info]; count > 0) {
      status->add_advice(fmt::format(
          "In collection '{}', the expiry field '{}' has a value that is not a time in {} of the "
          "points, so they never expire.{}",
          name, EscapeUnlessUtf8(rule.field()), count,
          rule.reads_numbers() ? "" : " For Unix timestamps to count, set `expiry.field` again."));
    }
  }
  if (!uses_time) return;
  for (const std::string& problem : clock_problems) status->add_advice(problem);
}

v1::WorkerStatus* AddNodeStatus(const cluster::NodeInfo& info,
                                const std::vector<cluster::ReplicaReport>& reports,
                                cluster::ClusterStatus* status) {
  v1::WorkerStatus* out = status->add_workers();
  out->set_node_id(info.node.value());
  out->set_internal_address(EscapeUnlessUtf8(info.addresses.internal));
  out->set_http_address(EscapeUnlessUtf8(info.addresses.http));
  out->set_grpc_address(EscapeUnlessUtf8(info.addresses.grpc));
  if (info.roles.placement) out->add_roles(v1::ROLE_PLACEMENT);
  if (info.roles.worker) out->add_roles(v1::ROLE_WORKER);
  if (info.roles.gateway) out->add_roles(v1::ROLE_GATEWAY);
  out->set_state(static_cast<v1::WorkerState>(info.state));
  for (const auto& [key, value] : info.labels) (*out->mutable_labels())[key] = value;
  out->set_version_min(info.versions.min);
  out->set_version_max(info.versions.max);
  for (const cluster::ReplicaReport& report : reports) {
    if (GroupOf(report.shard) == kPlacementGroup) continue;
    v1::ReplicaStatus* replica = out->add_replicas();
    replica->set_shard_id(report.shard.value());
    replica->set_replica_id(report.replica.value());
    replica->set_is_leader(report.is_leader);
    replica->set_term(report.term.value());
    replica->set_applied_index(report.stats.applied.value());
    replica->set_failure(EscapeUnlessUtf8(report.failure));
    cluster::FillStats(report.stats, replica->mutable_stats());
  }
  return out;
}

void FillShardStatus(const cluster::CollectionInfo& collection, const cluster::ShardInfo& shard,
                     v1::GroupStatus* out) {
  out->set_collection(collection.config.name);
  out->set_shard_id(shard.id.value());
  out->set_hash_first(shard.range.first);
  out->set_hash_last(shard.range.last);
  out->mutable_epoch()->set_version(shard.epoch.version);
  out->mutable_epoch()->set_conf_version(shard.epoch.conf_version);
  out->set_is_resharding_target(collection.IsTarget(shard.id));
  *out->mutable_read_replica_config() = cluster::ToMessage(collection.config.read_replicas);
}

v1::GroupStatus::Replica* FillReplicaStatus(const cluster::ShardReplica& info,
                                            v1::GroupStatus::Replica* out) {
  out->set_replica_id(info.replica.value());
  out->set_node_id(info.node.value());
  out->set_state(static_cast<v1::MemberState>(info.state));
  return out;
}

}  // namespace vectron::placement
