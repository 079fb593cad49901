#include "server/salvage.h"

#include <fmt/format.h>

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

// One run of Salvage.
class Salvager {
 public:
  Salvager(const SalvageOptions& options, const DataDir& dir)
      : options_(options),
        dir_(dir),
        quarantine_(dir.quarantine_path()),
        scratch_(dir.path() + "/salvage-scratch") {}

  StatusOr<std::vector<std::string>> Run() {
    VECTRON_RETURN_IF_ERROR(storage::RemoveTree(scratch_));
    VECTRON_RETURN_IF_ERROR(OpenLogs());
    VECTRON_RETURN_IF_ERROR(LoadOrRebuildIdentity());
    VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, SalvagePlacement());
    for (const auto& [name, collection] : map->collections) {
      for (const cluster::ShardInfo* shard : collection.AllShards()) {
        VECTRON_RETURN_IF_ERROR(SalvageShard(collection, *shard));
      }
    }
    if (log_ != nullptr) {
      AcceptTornTail(*map);
      log_->Close();
    }
    VECTRON_RETURN_IF_ERROR(storage::RemoveTree(scratch_));
    return std::move(report_);
  }

 private:
  Status OpenLogs() {
    consensus::LogFileSystem* const file_system = &consensus::SystemLogFileSystem();
    VECTRON_ASSIGN_OR_RETURN(const bool has_log, dir_.HasLog());
    auto log = has_log ? LogStore::Open({.dir = dir_.raft_path()}, file_system)
                       : Corruption(dir_.raft_path() + " has no log file");
    const bool is_damaged = ReasonOf(log.status()) == Reason::kCorruption;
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

  Status LoadOrRebuildIdentity() {
    const StatusOr<Identity> stored = LoadIdentity(dir_.path());
    if (stored.ok()) identity_ = *stored;
    if (ReasonOf(stored.status()) != Reason::kCorruption) return stored.status();
    VECTRON_ASSIGN_OR_RETURN(
        const cluster::ClusterMapPtr map,
        placement::FindNewestMap(dir_.placement_path(), scratch_ + "/map", LogOf(kPlacementGroup),
                                 LoadCachedMap(dir_.path())));
    const cluster::NodeInfo* const self = FindOwner(*map, dir_.shards_path());
    if (self == nullptr) {
      return Corruption(
          "the identity is lost, and no shard shows which node this was: add it to its cluster "
          "again with an empty data directory");
    }
    identity_ = IdentityInMap(*map, *self);
    report_.push_back(fmt::format("the identity: it is rebuilt as node {} of cluster {}",
                                  identity_.node.value(), identity_.cluster_id));
    if (!options_.accept_data_loss) return OkStatus();
    for (const char* name : {"/identity", "/identity.copy"})
      VECTRON_RETURN_IF_ERROR(quarantine_.Keep(dir_.path() + name, stored.status()));
    return SaveIdentity(dir_.path(), identity_);
  }

  // Salvages the catalog if that is needed and allowed. Returns the newest known cluster map.
  StatusOr<cluster::ClusterMapPtr> SalvagePlacement() {
    const cluster::ClusterMapPtr cached_map = LoadCachedMap(dir_.path());
    if (identity_.placement_replica == ReplicaId()) {
      if (options_.abandon_peers) {
        return InvalidArgument(
            "--abandon-peers needs a node that is a member of the placement group");
      }
      if (cached_map == nullptr)
        return Corruption("the cached cluster map is lost: start the node once");
      return cached_map;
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
                                  cached_map, identity_.node, options_.abandon_peers));
    if (catalog.map->placement.replicas.size() > 1 && !options_.abandon_peers) return catalog.map;
    report_.push_back(fmt::format(
        "the catalog: map version {} with {} collections is intact; later changes of metadata and "
        "API keys may be LOST{}",
        catalog.map->version, catalog.map->collections.size(),
        options_.abandon_peers ? "; all other nodes are removed, and their data is LOST" : ""));
    if (!options_.accept_data_loss) return catalog.map;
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
    report_.emplace_back(
        "the Raft log: its last record was incomplete; if that record was acknowledged, its writes "
        "may be LOST when this node votes without the peers that have them");
    if (!options_.accept_data_loss) return;
    for (const GroupId group : groups) log_->MarkComplete(group);
  }

  Status SalvageShard(const cluster::CollectionInfo& collection, const cluster::ShardInfo& shard) {
    const auto local =
        std::find_if(shard.replicas.begin(), shard.replicas.end(),
                     [this](const auto& replica) { return replica.node == identity_.node; });
    const bool is_replicated = shard.replicas.size() > 1;
    if (local == shard.replicas.end() || local->state == cluster::ReplicaState::kJoining ||
        (is_replicated && !options_.abandon_peers)) {
      return OkStatus();
    }
    const LogStore* const log = LogOf(GroupOf(shard.id));
    VECTRON_ASSIGN_OR_RETURN(
        const std::string text,
        worker::SalvageReplica(collection, shard, local->replica,
                               {.shards_dir = dir_.shards_path(),
                                .scratch_dir = scratch_ + "/replica",
                                .quarantine_dir = quarantine_.dir(),
                                .source_log = log,
                                .is_source_log_damaged = log != log_.get(),
                                .target_log = options_.accept_data_loss ? log_.get() : nullptr}));
    const std::string name =
        fmt::format("shard {} of '{}'", shard.id.value(), collection.config.name);
    if (!text.empty()) report_.push_back(fmt::format("{}: {}", name, text));
    if (is_replicated) {
      report_.push_back(
          fmt::format("{}: needs `vectron admin recover-shard` once the node runs", name));
    }
    return OkStatus();
  }

  const SalvageOptions& options_;
  const DataDir& dir_;
  const storage::Quarantine quarantine_;
  const std::string scratch_;
  Identity identity_;
  std::unique_ptr<LogStore> log_;  // Null in a dry run if the log is damaged.
  std::vector<std::unique_ptr<const LogStore>> damaged_logs_;  // Oldest first.
  std::vector<std::string> report_;
};

}  // namespace

StatusOr<std::vector<std::string>> Salvage(const SalvageOptions& options) {
  if (std::error_code error; !HasIdentity(options.data_dir) &&
                             !std::filesystem::exists(options.data_dir + "/raft", error)) {
    return InvalidArgument(fmt::format(
        "{} is not the data directory of a node: it has no identity file and no Raft log",
        options.data_dir));
  }
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<DataDir> dir, DataDir::Open(options.data_dir));
  return Salvager(options, *dir).Run();
}

}  // namespace vectron::server
