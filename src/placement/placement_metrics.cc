#include "placement/placement_metrics.h"

#include <algorithm>
#include <chrono>

namespace vectron::placement {
namespace {

prometheus::Gauge& MakeGauge(MetricsRegistry* registry, const char* name, const char* help) {
  return prometheus::BuildGauge().Name(name).Help(help).Register(*registry).Add({});
}

}  // namespace

PlacementMetrics::PlacementMetrics(MetricsRegistry* registry)
    : is_leader_(MakeGauge(registry, "vectron_placement_leader",
                           "1 if this node leads the placement driver's Raft group")),
      map_version_(MakeGauge(registry, "vectron_placement_map_version",
                             "Version of the cluster map (routing table) on this node")),
      collections_(
          MakeGauge(registry, "vectron_placement_collections", "Collections in the catalog")),
      workers_(MakeGauge(registry, "vectron_placement_workers",
                         "Workers in the catalog, excluding removed ones")),
      workers_alive_(MakeGauge(registry, "vectron_placement_workers_alive",
                               "Workers with a recent heartbeat; 0 on followers")),
      watchers_(MakeGauge(registry, "vectron_placement_map_watchers",
                          "Calls waiting for a newer cluster map")),
      shards_leaderless_(MakeGauge(registry, "vectron_placement_shards_without_leader",
                                   "Shards without a reported leader; 0 on followers")),
      replicas_missing_(
          MakeGauge(registry, "vectron_placement_replicas_missing",
                    "Desired shard replicas that are missing or not live; 0 on followers")),
      lag_seconds_(
          MakeGauge(registry, "vectron_placement_replica_lag_seconds",
                    "Longest time that any shard replica has been missing a log entry that its "
                    "leader has applied; 0 on followers")),
      membership_changes_in_progress_(
          MakeGauge(registry, "vectron_placement_changes",
                    "Groups with a membership change in progress; 0 on followers")),
      shards_(MakeGauge(registry, "vectron_placement_shards", "Shards in the catalog")),
      read_replicas_(
          MakeGauge(registry, "vectron_placement_read_replicas", "Read replicas in the catalog")),
      reshardings_(
          MakeGauge(registry, "vectron_placement_reshardings", "Splits and merges in progress")),
      reshardings_blocked_(
          MakeGauge(registry, "vectron_placement_reshardings_blocked",
                    "Splits and merges that cannot begin or proceed; 0 on followers")),
      shards_diverged_(
          MakeGauge(registry, "vectron_placement_shards_diverged",
                    "Shards whose replicas differ while no majority agrees; 0 on followers")),
      expiry_paused_(MakeGauge(registry, "vectron_placement_expiry_paused",
                               "Collections whose expiry is paused, by their rule or because of "
                               "the clock; 0 on followers")) {}

void PlacementMetrics::Update(const Catalog& catalog, size_t watcher_count,
                              const Liveness* liveness, TimePoint now) {
  const bool is_leader = liveness != nullptr;
  is_leader_.Set(is_leader ? 1 : 0);
  map_version_.Set(static_cast<double>(catalog.map_version));
  collections_.Set(static_cast<double>(catalog.collections.size()));
  watchers_.Set(static_cast<double>(watcher_count));
  if (!is_leader) {
    shards_leaderless_.Set(0);
    replicas_missing_.Set(0);
    lag_seconds_.Set(0);
    membership_changes_in_progress_.Set(0);
    reshardings_blocked_.Set(0);
    shards_diverged_.Set(0);
    expiry_paused_.Set(0);
  }
  size_t shard_count = 0;
  size_t read_replica_count = 0;
  size_t resharding_count = 0;
  for (const auto& [name, collection] : catalog.collections) {
    shard_count += collection.shards.size();
    resharding_count += collection.resharding.has_value() ? 1 : 0;
    for (const cluster::ShardInfo& shard : collection.shards)
      read_replica_count += shard.read_replicas.size();
  }
  shards_.Set(static_cast<double>(shard_count));
  read_replicas_.Set(static_cast<double>(read_replica_count));
  reshardings_.Set(static_cast<double>(resharding_count));
  size_t workers = 0;
  size_t alive = 0;
  for (const auto& [node, info] : catalog.nodes) {
    if (!info.roles.worker || info.state == cluster::NodeState::kRemoved) continue;
    ++workers;
    if (is_leader && liveness->IsAlive(node, now)) ++alive;
  }
  workers_.Set(static_cast<double>(workers));
  workers_alive_.Set(static_cast<double>(alive));
}

void PlacementMetrics::UpdateShards(const ClusterView& view, const Plan& plan, Duration lag,
                                    const Divergence& divergence) {
  shards_diverged_.Set(static_cast<double>(divergence.undecided.size()));
  size_t leaderless = 0;
  size_t missing = 0;
  size_t change_count = plan.update.changes_size();
  for (const ClusterView::Group& group : view.groups()) {
    change_count += group.is_changing() ? 1 : 0;
    if (group.is_placement()) continue;
    leaderless += group.leader.has_value() ? 0 : 1;
    missing += group.target_size - std::min<size_t>(group.target_size, group.live_voter_count());
  }
  shards_leaderless_.Set(static_cast<double>(leaderless));
  replicas_missing_.Set(static_cast<double>(missing));
  lag_seconds_.Set(std::chrono::duration<double>(lag).count());
  membership_changes_in_progress_.Set(static_cast<double>(change_count));
  reshardings_blocked_.Set(static_cast<double>(
      std::count_if(plan.reshardings.begin(), plan.reshardings.end(),
                    [](const auto& resharding) { return !resharding.blocked_reason().empty(); })));
}

void PlacementMetrics::UpdateExpiry(const Catalog& catalog, bool is_clock_distrusted) {
  size_t count = 0;
  for (const auto& [name, info] : catalog.collections) {
    const model::Expiry& rule = info.attributes.policies.expiry();
    count += HasRule(rule) && (rule.paused() || is_clock_distrusted) ? 1 : 0;
  }
  expiry_paused_.Set(static_cast<double>(count));
}

}  // namespace vectron::placement
