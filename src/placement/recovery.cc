#include "placement/recovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <system_error>
#include <utility>

#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/timer_queue.h"
#include "placement/catalog_machine.h"
#include "placement/commands.h"
#include "placement/group_client.h"

namespace vectron::placement {
namespace {

constexpr std::chrono::seconds kRecoveryAttemptTimeout{10};
constexpr int kRecoveryAttemptsMax = 5;

// Whether a majority of the replicas is on nodes that are not lost. Replicas in state `excluded`
// are not counted.
bool KeepsMajority(const std::vector<cluster::ShardReplica>& replicas,
                   cluster::ReplicaState excluded, const std::set<NodeId>& lost) {
  size_t voters = 0;
  size_t remaining = 0;
  for (const cluster::ShardReplica& replica : replicas) {
    if (replica.state == excluded) continue;
    ++voters;
    remaining += lost.contains(replica.node) ? 0 : 1;
  }
  return 2 * remaining > voters;
}

// During a membership change, a Raft group may need a majority of both the old members (all but the
// joining ones) and the new members (all but the leaving ones).
bool KeepsQuorum(const std::vector<cluster::ShardReplica>& replicas, const std::set<NodeId>& lost) {
  return KeepsMajority(replicas, cluster::ReplicaState::kJoining, lost) &&
         KeepsMajority(replicas, cluster::ReplicaState::kLeaving, lost);
}

Status CheckLostNodes(const RecoveryInput& input) {
  const std::vector<cluster::NodeInfo>& nodes = input.newest_map->nodes;
  for (const NodeId node : input.lost) {
    if (std::none_of(nodes.begin(), nodes.end(),
                     [node](const cluster::NodeInfo& info) { return info.node == node; })) {
      return InvalidArgument(fmt::format("node {} does not exist", node.value()));
    }
    if (node == input.survivor.node || input.running.contains(node)) {
      return InvalidArgument(
          fmt::format("node {} is running, so it cannot be in --lost-nodes", node.value()));
    }
  }
  if (!KeepsQuorum(input.newest_map->placement.replicas, input.lost)) return OkStatus();
  return InvalidArgument(
      "the placement group keeps its quorum without the lost nodes: start its other members, and "
      "then remove the lost nodes with `vectron admin remove-worker`");
}

StatusOr<std::shared_ptr<CatalogMachine>> OpenExistingCatalog(const std::string& dir,
                                                              Runtime* runtime) {
  std::error_code error;
  if (!std::filesystem::exists(dir, error)) return Corruption(fmt::format("{} is missing", dir));
  return CatalogMachine::Open({.dir = dir, .runtime = runtime});
}

// Proposes `command`, with retries, because the surviving replica must first elect itself leader
// and replay its log. Retrying is safe because the command is idempotent.
Status ProposeRecovery(Command command, const Clock& clock, TimerQueue* executor,
                       GroupClient* client) {
  command.set_time_ms(clock.WallTimeMs());
  Status status;
  for (int attempt = 0; attempt < kRecoveryAttemptsMax; ++attempt) {
    status = SyncCall<CommandResult>([&](Callback<CommandResult> done) {
               executor->Post([&command, &clock, client, done = std::move(done)]() mutable {
                 client->Propose(command, clock.Now() + kRecoveryAttemptTimeout, std::move(done));
               });
             }).status();
    if (status.ok()) break;
  }
  return status;
}

}  // namespace

std::vector<cluster::NodeInfo> NodesWithoutResponse(const RecoveryInput& input) {
  std::vector<cluster::NodeInfo> nodes = input.newest_map->nodes;
  std::erase_if(nodes, [&](const cluster::NodeInfo& info) {
    return info.state == cluster::NodeState::kRemoved || info.node == input.survivor.node ||
           input.lost.contains(info.node) || input.responded.contains(info.node);
  });
  return nodes;
}

StatusOr<Command> PlanRecovery(const RecoveryInput& input) {
  const cluster::ClusterMap& map = *input.newest_map;
  bool is_member = false;
  NodeId surviving_member;
  ReplicaId highest;
  for (const cluster::ShardReplica& replica : map.placement.replicas) {
    is_member |= replica.replica == input.survivor.replica && replica.node == input.survivor.node;
    highest = std::max(highest, replica.replica);
    if (replica.state != cluster::ReplicaState::kJoining && !input.lost.contains(replica.node))
      surviving_member = replica.node;
  }
  // A member's log may have changes that no cached map has.
  if (!is_member && surviving_member != NodeId()) {
    return InvalidArgument(
        fmt::format("node {} is not a member of the placement group: recover from node {}, or add "
                    "that node to --lost-nodes if it is permanently lost",
                    input.survivor.node.value(), surviving_member.value()));
  }
  VECTRON_RETURN_IF_ERROR(CheckLostNodes(input));
  if (const auto missing = NodesWithoutResponse(input); !missing.empty()) {
    return InvalidArgument(
        fmt::format("node {} ({}) did not send its cluster map, which may be newer: start it, or "
                    "add it to --lost-nodes if it is permanently lost",
                    missing.front().node.value(), missing.front().addresses.internal));
  }
  const cluster::ShardReplica member{ReplicaId(highest.value() + kRecoveryIdGap),
                                     input.survivor.node};
  // If the newest cluster map is newer than the survivor's checkpoint, restore the catalog from
  // that map. The comparison uses the checkpoint because it contains only committed entries. The
  // survivor's log may reach a higher map version, but its last entries may be uncommitted ones
  // that a later leader overwrote on the other members.
  return commands::RecoverPlacement(member, {input.lost.begin(), input.lost.end()},
                                    map.version > input.checkpoint_version ? &map : nullptr);
}

std::string DescribeRecovery(const RecoveryInput& input) {
  const cluster::ClusterMap& map = *input.newest_map;
  std::string text = fmt::format(
      "node {} becomes the only member of the placement group, with map version {} and {} "
      "collections. Later changes of metadata and API keys may be lost.",
      input.survivor.node.value(), map.version, map.collections.size());
  for (const cluster::NodeInfo& info : map.nodes) {
    if (!input.lost.contains(info.node)) continue;
    text += fmt::format("\n  node {} ({}) is removed, and can never rejoin with its data",
                        info.node.value(), info.addresses.internal);
  }
  for (const auto& [name, info] : CatalogFromMap(map).collections) {
    for (const cluster::ShardInfo& shard : info.shards) {
      if (KeepsQuorum(shard.replicas, input.lost)) continue;
      const std::vector<cluster::ShardReplica> copies = shard.Copies();
      const bool has_copy = std::any_of(copies.begin(), copies.end(), [&](const auto& replica) {
        return replica.state != cluster::ReplicaState::kJoining &&
               !input.lost.contains(replica.node);
      });
      text += fmt::format(
          "\n  shard {0} of collection '{1}' {2}needs `vectron admin recover-shard "
          "--shard {0}`",
          shard.id.value(), name, has_copy ? "" : "loses all its data, and ");
    }
  }
  return text;
}

StatusOr<cluster::ClusterMapPtr> LoadCheckpointedMap(const std::string& dir) {
  VECTRON_ASSIGN_OR_RETURN(const std::shared_ptr<CatalogMachine> machine,
                           OpenExistingCatalog(dir, /*runtime=*/nullptr));
  return machine->Map();
}

Status CommitRecovery(const Command& command, const PlacementOptions& options,
                      const PlacementEnvironment& environment) {
  const bool has_log = options.self != ReplicaId();
  VECTRON_ASSIGN_OR_RETURN(
      const std::shared_ptr<CatalogMachine> machine,
      has_log ? OpenExistingCatalog(options.dir, environment.runtime)
              : CatalogMachine::Open({.dir = options.dir, .runtime = environment.runtime}));
  consensus::GroupOptions group;
  group.group = kPlacementGroup;
  group.self = ReplicaId(command.recover_placement().member().replica());
  group.recovered_from = options.self;
  if (!has_log) group.initial_members = {{group.self, options.node}};
  // Start only the Raft group, without the rest of the placement driver, so that no cluster map is
  // published and no replica is moved on the basis of the old catalog.
  VECTRON_RETURN_IF_ERROR(environment.host->StartGroup(group, machine));
  const auto executor = std::make_shared<TimerQueue>(environment.runtime, "recovery");
  GroupClient client({environment.runtime, environment.host, executor, machine, options.node});
  Status status = ProposeRecovery(command, *environment.runtime, executor.get(), &client);
  executor->Stop();
  client.Stop();
  status.Update(environment.host->StopGroup(kPlacementGroup));
  return status.ok() ? machine->WriteCheckpoint() : status;
}

}  // namespace vectron::placement
