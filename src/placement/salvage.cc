#include "placement/salvage.h"

#include <absl/functional/function_ref.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "consensus/applier.h"
#include "consensus/salvage.h"
#include "placement/catalog_machine.h"
#include "placement/commands.h"
#include "placement/shard_recovery.h"

namespace vectron::placement {
namespace {

// Applies the log up to its first lost entry. Later ones are useless, because the ids that a
// command allocates depend on all earlier commands.
Status ApplyIntactPrefix(const consensus::LogStore* log, CatalogMachine* machine) {
  const consensus::SalvagedEntries salvaged =
      consensus::SalvageEntries(log, kPlacementGroup, machine->AppliedIndex());
  std::vector<consensus::CommittedEntry> entries;
  consensus::EntryReader reader(Next(salvaged.after), salvaged.block);
  for (auto entry = reader.Next(); entry && entry->index != salvaged.first_lost;
       entry = reader.Next()) {
    entries.push_back(
        {entry->index, entry->term, consensus::DecodeSession(entry->context), entry->data});
  }
  return machine->Apply(entries).status();
}

// Loads the checkpoint in `dir` and the log into the empty `machine`. Returns its map, or
// `cached_map` if that is newer.
StatusOr<cluster::ClusterMapPtr> LoadRemains(const std::string& dir, const consensus::LogStore* log,
                                             const cluster::ClusterMapPtr& cached_map,
                                             CatalogMachine* machine) {
  // A checkpoint has the format of a snapshot. If it is damaged, the catalog starts empty.
  machine->RestoreSnapshot(dir).IgnoreError();
  ApplyIntactPrefix(log, machine).IgnoreError();
  cluster::ClusterMapPtr map = machine->Map();
  if (cached_map != nullptr && cached_map->version > map->version) map = cached_map;
  if (!map->cluster_id.empty()) return map;
  return Corruption(
      "the catalog, its log and the cached cluster map are all lost: restore a backup, or "
      "salvage with --abandon-peers, which makes collections from the shards' files");
}

// Returns the next command that lets `node` serve the shard without other nodes, if there is one.
std::optional<Command> NextTakeoverStep(const cluster::ClusterMap& map,
                                        const cluster::CollectionInfo& collection,
                                        const cluster::ShardInfo& shard, NodeId node) {
  for (const cluster::ShardReplica& copy : shard.Copies()) {
    if (copy.node != node) continue;
    // Only the running node knows whether a joining replica has received anything.
    if (copy.state == cluster::ReplicaState::kJoining || shard.replicas == std::vector{copy})
      return std::nullopt;
    return commands::RecoverShard(shard, copy.replica);
  }
  const std::optional<cluster::Resharding>& resharding = collection.resharding;
  if (!resharding.has_value() || resharding->sources == std::vector{shard.id})
    return NextReplacementStep(collection, shard, LogIndex(), node).value_or(AdminPlan()).command;
  // Do not abort: a source may be sealed, and the targets may have the points of a lost one.
  if (collection.IsSource(shard.id) && !resharding->is_switching) {
    pb::UpdateReplicas update;
    *update.add_advanced() = commands::AdvanceResharding(collection, ReshardingStep::kSwitch);
    return commands::UpdateReplicas(std::move(update));
  }
  const bool has_former_replica =
      std::any_of(map.tombstones.begin(), map.tombstones.end(), [&](const auto& removed) {
        return removed.group == GroupOf(shard.id) && removed.node == node;
      });
  if (has_former_replica ||
      !(CanStartEmpty(collection, shard.id) || IsEnabled(kEmptiedSources, map.cluster_version))) {
    return std::nullopt;
  }
  return commands::RefillShard(shard, node);
}

// Applies such commands until none of them changes the catalog.
Status TakeOverShards(NodeId node, const CatalogMachine& machine,
                      absl::FunctionRef<Status(const Command&)> apply) {
  for (cluster::ClusterMapPtr map; map == nullptr || map->version != machine.Map()->version;) {
    map = machine.Map();
    for (const auto& [name, collection] : map->collections) {
      for (const cluster::ShardInfo* shard : collection.AllShards()) {
        const auto command = NextTakeoverStep(*map, collection, *shard, node);
        if (!command.has_value()) continue;
        VECTRON_RETURN_IF_ERROR(apply(*command));
        break;  // `collection` is out of date.
      }
    }
  }
  return OkStatus();
}

}  // namespace

cluster::ClusterMapPtr LoadIntactMap(const std::string& dir, const consensus::LogStore& log,
                                     ReplicaId self) {
  std::error_code error;
  if (!std::filesystem::exists(dir, error)) return nullptr;
  const auto machine = CatalogMachine::Open({.dir = dir});
  const bool is_intact =
      machine.ok() &&
      consensus::CanResumeFrom(log, kPlacementGroup, self, (*machine)->AppliedIndex()) &&
      ApplyIntactPrefix(&log, machine->get()).ok();
  return is_intact ? (*machine)->Map() : nullptr;
}

StatusOr<cluster::ClusterMapPtr> FindNewestMap(const std::string& dir, const std::string& new_dir,
                                               const consensus::LogStore* log,
                                               const cluster::ClusterMapPtr& cached_map) {
  VECTRON_ASSIGN_OR_RETURN(const std::shared_ptr<CatalogMachine> machine,
                           CatalogMachine::Open({.dir = new_dir}));
  return LoadRemains(dir, log, cached_map, machine.get());
}

StatusOr<SalvagedCatalog> SalvageCatalog(const std::string& dir, const std::string& new_dir,
                                         const consensus::LogStore* log,
                                         const cluster::ClusterMapPtr& cached_map, NodeId node,
                                         bool remove_other_nodes) {
  VECTRON_ASSIGN_OR_RETURN(const std::shared_ptr<CatalogMachine> machine,
                           CatalogMachine::Open({.dir = new_dir}));
  SalvagedCatalog salvaged;
  VECTRON_ASSIGN_OR_RETURN(salvaged.map, LoadRemains(dir, log, cached_map, machine.get()));
  for (const cluster::ShardReplica& replica : salvaged.map->placement.replicas) {
    salvaged.member =
        std::max(salvaged.member, ReplicaId(replica.replica.value() + kRecoveryIdGap));
  }
  std::vector<NodeId> lost_nodes;
  for (const cluster::NodeInfo& info : salvaged.map->nodes) {
    if (remove_other_nodes && info.node != node) lost_nodes.push_back(info.node);
  }
  // Use an index beyond the old log. If a crash leaves that log in place, it is then found damaged.
  salvaged.applied = consensus::SalvageEntries(log, kPlacementGroup, machine->AppliedIndex()).last;
  const auto apply = [&](const Command& command) -> Status {
    salvaged.applied = Next(salvaged.applied);
    const std::string encoded = EncodeCommand(command);
    const consensus::CommittedEntry entry{salvaged.applied, Term(1), {}, encoded};
    VECTRON_ASSIGN_OR_RETURN(const auto results, machine->Apply({&entry, 1}));
    return results.front().status();
  };
  const cluster::ClusterMap* newer_map = salvaged.map == cached_map ? cached_map.get() : nullptr;
  VECTRON_RETURN_IF_ERROR(
      apply(commands::RecoverPlacement({salvaged.member, node}, lost_nodes, newer_map)));
  if (remove_other_nodes) VECTRON_RETURN_IF_ERROR(TakeOverShards(node, *machine, apply));
  VECTRON_RETURN_IF_ERROR(machine->WriteCheckpoint());
  return salvaged;
}

}  // namespace vectron::placement
