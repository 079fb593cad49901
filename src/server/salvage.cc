#include "server/salvage.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <set>
#include <utility>

#include "consensus/log/log_store.h"
#include "consensus/salvage.h"
#include "placement/salvage.h"
#include "server/data_dir.h"
#include "server/membership/cached_map.h"
#include "server/membership/identity.h"
#include "server/stray_replicas.h"
#include "storage/files.h"
#include "storage/quarantine.h"
#include "worker/replica_directories.h"
#include "worker/salvage.h"

namespace vectron::server {
namespace {

using consensus::LogStore;

// Returns the only node of `map`, or the only one that has replicas in `shards_dir`, or null.
const cluster::NodeInfo* FindOwner(const cluster::ClusterMap& map, const std::string& shards_dir) {
  const worker::ReplicaDirectories directories(shards_dir);
  std::set<NodeId> owners;
  for (const auto& [name, collection] : map.collections) {
    for (const cluster::ShardInfo* shard : collection.AllShards()) {
      for (const cluster::ShardReplica& replica : shard->Copies()) {
        if (directories.Exists({shard->id, replica.replica})) owners.insert(replica.node);
      }
    }
  }
  for (const cluster::NodeInfo& info : map.nodes) {
    if (map.nodes.size() == 1 || owners == std::set{info.node}) return &info;
  }
  return nullptr;
}

Identity IdentityInMap(const cluster::ClusterMap& map, const cluster::NodeInfo& self) {
  Identity identity;
  identity.store = self.store;
  identity.node = self.node;
  identity.cluster_id = map.cluster_id;
  identity.address = self.addresses.internal;
  identity.is_bootstrapped = true;
  identity.cluster_version = map.cluster_version;
  for (const cluster::ShardReplica& replica : map.placement.replicas) {
    if (replica.node == self.node) identity.placement_replica = replica.replica;
  }
  for (const cluster::NodeInfo& info : map.nodes) {
    if (info.state == cluster::NodeState::kRemoved || info.addresses.internal.empty()) continue;
    identity.last_seen_nodes.push_back({info.node, info.store, info.addresses.internal});
  }
  return identity;
}

bool IsRemoved(const cluster::ClusterMap& map, NodeId node) {
  return std::any_of(map.nodes.begin(), map.nodes.end(), [node](const cluster::NodeInfo& info) {
    return info.node == node && info.state == cluster::NodeState::kRemoved;
  });
}

// Returns a map without collections, of a cluster whose only node has `identity`. Invents what that
// lacks. `old` is the newest map, and may be empty.
cluster::ClusterMap MapOfOneNode(const Identity& identity, const cluster::ClusterMap& old,
                                 std::string cluster_id) {
  cluster::ClusterMap map;
  map.version = old.version;
  map.cluster_id = std::move(cluster_id);
  map.api_keys = old.api_keys;
  cluster::NodeInfo& self = map.nodes.emplace_back();
  self.node = std::max(identity.node, NodeId(1));
  self.store = std::max(identity.store, StoreId(1));
  self.versions = kSupportedVersions;
  ReplicaId member = std::max(identity.placement_replica, ReplicaId(1));
  for (const cluster::ShardReplica& replica : old.placement.replicas)
    member = std::max(member, replica.replica);
  map.placement.replicas = {{member, self.node}};
  return map;
}

// One run of Salvage.
class Salvager {
 public:
  Salvager(const SalvageOptions& options, const DataDir& dir)
      : options_(options),
        dir_(dir),
        quarantine_(dir.quarantine_path()),
        scratch_(dir.salvage_path()) {}

  StatusOr<SalvageReport> Run() {
    VECTRON_RETURN_IF_ERROR(OpenLogs());
    if (options_.abandon_peers) VECTRON_RETURN_IF_ERROR(CompleteCachedMap());
    VECTRON_RETURN_IF_ERROR(LoadOrRebuildIdentity());
    VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, SalvagePlacement());
    for (const auto& [name, collection] : map->collections) {
      for (const cluster::ShardInfo* shard : collection.AllShards()) {
        VECTRON_RETURN_IF_ERROR(SalvageShard(*map, collection, *shard));
      }
    }
    if (was_log_damaged_ && report_.lines.empty()) {
      ReportRepair(
          "the Raft log: is damaged, and is replaced by an empty one; every replica has peers, so "
          "start the node, and follow `vectron admin status` on one of those; only if they are "
          "all damaged or lost too, add --abandon-peers");
    }
    if (log_ != nullptr) {
      AcceptTornTail(*map);
      log_->Close();
    }
    VECTRON_RETURN_IF_ERROR(storage::RemoveTree(scratch_));
    return std::move(report_);
  }

 private:
  void ReportRepair(std::string line) {
    report_.lines.push_back(std::move(line));
    report_.has_repairs = true;
  }

  Status OpenLogs() {
    consensus::LogFileSystem* const file_system = &consensus::SystemLogFileSystem();
    VECTRON_ASSIGN_OR_RETURN(const bool has_log, dir_.HasLog());
    auto log = has_log ? LogStore::Open({.dir = dir_.raft_path()}, file_system)
                       : Corruption(dir_.raft_path() + " has no log file");
    const bool is_damaged = ReasonOf(log.status()) == Reason::kCorruption;
    was_log_damaged_ = is_damaged;
    if (is_damaged && options_.accept_data_loss) {
      VECTRON_RETURN_IF_ERROR(quarantine_.Keep(dir_.raft_path(), log.status()));
      log = LogStore::Open({.dir = dir_.raft_path()}, file_system);
    }
    if (log.ok()) {
      log_ = *std::move(log);
    } else if (!is_damaged || options_.accept_data_loss) {
      return log.status();
    }
    VECTRON_ASSIGN_OR_RETURN(std::vector<std::string> paths, quarantine_.List());
    std::erase_if(paths, [](const std::string& path) { return !path.ends_with("-raft"); });
    if (log_ == nullptr && has_log) paths.push_back(dir_.raft_path());
    for (const std::string& path : paths) {
      VECTRON_ASSIGN_OR_RETURN(damaged_logs_.emplace_back(),
                               LogStore::OpenDamaged(path, file_system));
    }
    return OkStatus();
  }

  // Returns the newest log that has the group, or null.
  const LogStore* LogOf(GroupId group) const {
    if (log_ != nullptr && log_->GetState(group).has_value()) return log_.get();
    const auto found =
        std::find_if(damaged_logs_.rbegin(), damaged_logs_.rend(),
                     [group](const auto& log) { return log->GetState(group).has_value(); });
    return found == damaged_logs_.rend() ? nullptr : found->get();
  }

  StatusOr<cluster::ClusterMapPtr> FindNewestMap() const {
    VECTRON_RETURN_IF_ERROR(storage::RemoveTree(scratch_ + "/map"));
    return placement::FindNewestMap(dir_.placement_path(), scratch_ + "/map",
                                    LogOf(kPlacementGroup), cached_map_);
  }

  // If the node has stray replicas or no map, makes cached_map_ the newest map, and one with them.
  Status CompleteCachedMap() {
    const Identity stored = LoadIdentity(dir_.path()).value_or(Identity());
    // Such a map may no longer have this node's shards.
    if (cached_map_ != nullptr && IsRemoved(*cached_map_, stored.node)) cached_map_ = nullptr;
    const StatusOr<cluster::ClusterMapPtr> newest = FindNewestMap();
    if (!newest.ok() && ReasonOf(newest.status()) != Reason::kCorruption) return newest.status();
    cluster::ClusterMap map = newest.ok() ? **newest : cluster::ClusterMap();
    const worker::ReplicaDirectories directories(dir_.shards_path());
    const auto on_disk = directories.List().value_or(std::vector<worker::ReplicaKey>());
    const cluster::NodeInfo* const owner = FindOwner(map, dir_.shards_path());
    NodeId self = stored.node == NodeId() && owner != nullptr ? owner->node : stored.node;
    if (std::none_of(map.nodes.begin(), map.nodes.end(), [self](const cluster::NodeInfo& info) {
          return info.node == self && info.state != cluster::NodeState::kRemoved;
        })) {
      std::string cluster_id = OriginalClusterId(stored.cluster_id);
      for (const worker::ReplicaKey& key : on_disk) {
        if (cluster_id.empty()) cluster_id = directories.ReadClusterId(key).value_or("");
      }
      map = MapOfOneNode(stored, map, cluster_id.empty() ? "salvaged" : cluster_id);
      self = map.nodes.front().node;
    }
    VECTRON_ASSIGN_OR_RETURN(const auto strays, DescribeReplicas(FindStrayReplicas(map, on_disk)));
    if (strays.empty() && newest.ok()) return OkStatus();
    for (const std::string& name : AdoptStrayReplicas(strays, self, &map)) {
      ReportRepair(fmt::format(
          "collection '{}': is made from shards that no catalog lists; their collection's name, "
          "settings and other shards are LOST",
          name));
    }
    cached_map_ = std::make_shared<const cluster::ClusterMap>(std::move(map));
    return OkStatus();
  }

  void ReportStrayReplicas(const cluster::ClusterMap& map) {
    const worker::ReplicaDirectories directories(dir_.shards_path());
    const auto on_disk = directories.List().value_or(std::vector<worker::ReplicaKey>());
    for (const worker::ReplicaKey& key : FindStrayReplicas(map, on_disk)) {
      report_.lines.push_back(fmt::format(
          "shard {0}: is not in that map, and will not be served; to read its stored points, run "
          "`vectron export recovered-{0} OUTPUT --data-dir {1}`",
          key.shard.value(), directories.PathOf(key)));
    }
  }

  StatusOr<std::vector<StrayReplica>> DescribeReplicas(
      const std::vector<worker::ReplicaKey>& keys) {
    std::vector<StrayReplica> strays;
    for (const worker::ReplicaKey& key : keys) {
      auto description = worker::DescribeReplica(key, ReplicaOptions(key.shard, nullptr));
      if (ReasonOf(description.status()) == Reason::kCorruption) {
        report_.lines.push_back(fmt::format("shard {}: no catalog lists it, and {}",
                                            key.shard.value(),
                                            std::string(description.status().message())));
        continue;
      }
      VECTRON_RETURN_IF_ERROR(description.status());
      if (!strays.empty() && strays.back().key.shard == key.shard) strays.pop_back();  // Older.
      strays.push_back({key, *std::move(description)});
    }
    return strays;
  }

  Status LoadOrRebuildIdentity() {
    const StatusOr<Identity> stored = LoadIdentity(dir_.path());
    if (stored.ok()) identity_ = *stored;
    if (ReasonOf(stored.status()) != Reason::kCorruption) return stored.status();
    VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, FindNewestMap());
    const cluster::NodeInfo* const self = FindOwner(*map, dir_.shards_path());
    if (self == nullptr) {
      return Corruption(
          "the identity is lost, and no shard shows which node this was: add it to its cluster "
          "again with an empty data directory");
    }
    identity_ = IdentityInMap(*map, *self);
    ReportRepair(fmt::format("the identity: it is rebuilt as node {} of cluster {}",
                             identity_.node.value(), identity_.cluster_id));
    if (!options_.accept_data_loss) return OkStatus();
    for (const char* name : {"/identity", "/identity.copy"})
      VECTRON_RETURN_IF_ERROR(quarantine_.Keep(dir_.path() + name, stored.status()));
    return SaveIdentity(dir_.path(), identity_);
  }

  // Salvages the catalog if that is needed and allowed. Returns the newest known cluster map.
  StatusOr<cluster::ClusterMapPtr> SalvagePlacement() {
    if (identity_.placement_replica == ReplicaId() && !options_.abandon_peers) {
      if (cached_map_ != nullptr) return cached_map_;
      return Corruption("the cached cluster map is lost: start the node once");
    }
    if (log_ != nullptr && !options_.abandon_peers) {
      auto map =
          placement::LoadIntactMap(dir_.placement_path(), *log_, identity_.placement_replica);
      if (map != nullptr) return map;
    }
    const std::string new_dir = scratch_ + "/placement";
    VECTRON_ASSIGN_OR_RETURN(
        const placement::SalvagedCatalog catalog,
        placement::SalvageCatalog(dir_.placement_path(), new_dir, LogOf(kPlacementGroup),
                                  cached_map_, identity_.node, options_.abandon_peers));
    if (catalog.map->placement.replicas.size() > 1 && !options_.abandon_peers) return catalog.map;
    if (IsRemoved(*catalog.map, identity_.node)) {
      return InvalidArgument("this node has no cluster map from before it was removed");
    }
    ReportRepair(fmt::format(
        "the catalog: map version {} with {} collections is intact; later changes of metadata and "
        "API keys may be LOST{}",
        catalog.map->version, catalog.map->collections.size(),
        options_.abandon_peers ? "; all other nodes are removed, and what only they have is LOST"
                               : ""));
    if (!options_.abandon_peers) ReportStrayReplicas(*catalog.map);
    if (!options_.accept_data_loss) return catalog.map;
    VECTRON_RETURN_IF_ERROR(SaveCachedMap(dir_.path(), catalog.map));
    VECTRON_RETURN_IF_ERROR(quarantine_.Keep(dir_.placement_path(), Corruption("it was salvaged")));
    VECTRON_RETURN_IF_ERROR(storage::RenameDurably(new_dir, dir_.placement_path()));
    VECTRON_RETURN_IF_ERROR(consensus::ReplaceGroupLog(
        kPlacementGroup, catalog.member, {{catalog.member, identity_.node}},
        {catalog.applied, catalog.applied}, log_.get()));
    identity_.placement_replica = catalog.member;
    if (options_.abandon_peers) {
      std::erase_if(identity_.last_seen_nodes,
                    [this](const Peer& peer) { return peer.node != identity_.node; });
    }
    VECTRON_RETURN_IF_ERROR(SaveIdentity(dir_.path(), identity_));
    return catalog.map;
  }

  // After a torn write, a replica does not vote until it has heard from its peers, which may be
  // gone.
  void AcceptTornTail(const cluster::ClusterMap& map) {
    const std::vector<GroupId> groups = log_->Groups();
    const auto is_torn = [this](GroupId group) { return log_->GetState(group)->is_torn; };
    if (map.nodes.size() == 1 || std::none_of(groups.begin(), groups.end(), is_torn)) return;
    ReportRepair(
        "the Raft log: its last record was incomplete; if that record was acknowledged, its writes "
        "may be LOST when this node votes without the peers that have them");
    if (!options_.accept_data_loss) return;
    for (const GroupId group : groups) log_->MarkComplete(group);
  }

  Status SalvageShard(const cluster::ClusterMap& map, const cluster::CollectionInfo& collection,
                      const cluster::ShardInfo& shard) {
    cluster::ShardReplica local;
    std::vector<uint64_t> peers;
    for (const cluster::ShardReplica& copy : shard.Copies()) {
      if (copy.node != identity_.node) {
        if (!IsRemoved(map, copy.node)) peers.push_back(copy.node.value());
      } else {
        local = copy;
      }
    }
    const std::string name =
        fmt::format("shard {} of '{}'", shard.id.value(), collection.config.name);
    const std::string nodes =
        fmt::format("{} {}", peers.size() == 1 ? "node" : "nodes", fmt::join(peers, ", "));
    const std::string recover =
        fmt::format("`vectron admin recover-shard --shard {}`", shard.id.value());
    const bool is_joining = local.state == cluster::ReplicaState::kJoining;
    if (!options_.abandon_peers) {
      if (is_joining || shard.replicas != std::vector{local}) return OkStatus();
    } else if (is_joining || local.replica == ReplicaId()) {
      ReportRepair(is_joining
                       ? fmt::format("{}: this node was still receiving it, so points may be LOST; "
                                     "start the node, and run {}",
                                     name, recover)
                       : fmt::format("{}: this node has no copy, so its points are LOST", name));
      return OkStatus();
    } else if (!peers.empty()) {
      ReportRepair(
          fmt::format("{}: continues from this node's copy; writes that reached only {} "
                      "are LOST",
                      name, nodes));
    }

    // The cluster would overwrite a read replica with the salvaged copy, which may have less.
    const bool has_better_copy = !peers.empty() && !options_.abandon_peers;
    VECTRON_ASSIGN_OR_RETURN(
        const std::string text,
        SalvageAsOnlyReplica(collection, shard, local,
                             options_.accept_data_loss && !has_better_copy ? log_.get() : nullptr));
    if (text.empty()) return OkStatus();
    if (has_better_copy) {
      report_.lines.push_back(
          fmt::format("{}: is damaged, but is left unchanged because it has a read replica on {}; "
                      "start this node, and run {}",
                      name, nodes, recover));
    } else {
      ReportRepair(fmt::format("{}: {}", name, text));
    }
    return OkStatus();
  }

  // See worker::SalvageReplica.
  StatusOr<std::string> SalvageAsOnlyReplica(const cluster::CollectionInfo& collection,
                                             cluster::ShardInfo shard, cluster::ShardReplica local,
                                             LogStore* target_log) const {
    // The node may have yet to give its files the id that an unsafe recovery has assigned.
    if (worker::ReplicaDirectories(dir_.shards_path()).Exists({shard.id, local.recovered_from})) {
      local.replica = local.recovered_from;
    }
    shard.replicas = {{local.replica, local.node}};
    shard.read_replicas.clear();
    return worker::SalvageReplica(collection, shard, local.replica,
                                  ReplicaOptions(shard.id, target_log));
  }

  worker::ReplicaSalvageOptions ReplicaOptions(ShardId shard, LogStore* target_log) const {
    const LogStore* const log = LogOf(GroupOf(shard));
    return {.shards_dir = dir_.shards_path(),
            .scratch_dir = scratch_ + "/replica",
            .quarantine_dir = quarantine_.dir(),
            .source_log = log,
            .is_source_log_damaged = log != log_.get(),
            .target_log = target_log};
  }

  const SalvageOptions& options_;
  const DataDir& dir_;
  const storage::Quarantine quarantine_;
  const std::string scratch_;
  cluster::ClusterMapPtr cached_map_ = LoadCachedMap(dir_.path());  // May be null.
  Identity identity_;
  std::unique_ptr<LogStore> log_;  // Null in a dry run if the log is damaged.
  std::vector<std::unique_ptr<const LogStore>> damaged_logs_;  // Oldest first.
  bool was_log_damaged_ = false;
  SalvageReport report_;
};

}  // namespace

StatusOr<SalvageReport> Salvage(const SalvageOptions& options) {
  if (std::error_code error; !HasIdentity(options.data_dir) &&
                             !std::filesystem::exists(options.data_dir + "/raft", error)) {
    return InvalidArgument(fmt::format(
        "{} is not the data directory of a node: it has no identity file and no Raft log",
        options.data_dir));
  }
  VECTRON_ASSIGN_OR_RETURN(
      const std::unique_ptr<DataDir> dir,
      DataDir::Open(options.data_dir, options.accept_data_loss ? DataDir::Upgrade::kAllowed
                                                               : DataDir::Upgrade::kNotNeeded));
  return Salvager(options, *dir).Run();
}

}  // namespace vectron::server
