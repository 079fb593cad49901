#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "placement/catalog.h"
#include "placement/liveness.h"

namespace vectron::placement {

// The Raft status of the placement group, which is the Raft group that stores the cluster's
// metadata. This node is the group's leader.
struct PlacementLeadership {
  NodeId node;  // this node
  Term term;
  uint64_t conf_version = 0;  // version of the group's current Raft membership
  LogIndex applied = {};
};

struct ClusterViewOptions {
  // A node's replicas are replaced after it has been unreachable for this long.
  std::chrono::milliseconds repair_after{30'000};
  // A replica is replaced after it has reported a failure for this long. The delay lets transient
  // failures clear.
  std::chrono::milliseconds replace_failed_after{5'000};
};

// What one replica of a shard takes.
struct Footprint {
  static Footprint Of(const ShardStats& stats) {
    return {stats.index_bytes, stats.store_bytes,
            stats.index_bytes - std::min(stats.index_bytes, stats.shrinkable_index_bytes)};
  }

  uint64_t memory_bytes = 0;  // Of its vector and payload indexes.
  uint64_t disk_bytes = 0;
  uint64_t memory_bytes_min = 0;  // With the smallest kinds of index that its settings allow.

  Footprint& operator+=(const Footprint& other) {
    memory_bytes += other.memory_bytes;
    disk_bytes += other.disk_bytes;
    memory_bytes_min += other.memory_bytes_min;
    return *this;
  }
  Footprint Times(double factor) const {
    return {static_cast<uint64_t>(factor * static_cast<double>(memory_bytes)),
            static_cast<uint64_t>(factor * static_cast<double>(disk_bytes)),
            static_cast<uint64_t>(factor * static_cast<double>(memory_bytes_min))};
  }
};

// A snapshot that combines the desired state (the catalog) with the observed state (heartbeats),
// used by the scheduler, admin commands and the cluster status. Holds pointers into the Catalog and
// Liveness that it was built from, which must stay alive and unchanged.
class ClusterView {
 public:
  struct Node {
    const cluster::NodeInfo* info = nullptr;
    bool alive = false;            // in contact recently; a new leader presumes this at first
    bool confirmed_alive = false;  // alive, and has contacted this leader since its election
    bool dead = false;             // unreachable for longer than repair_after, or removed
    bool stable = false;           // continuously alive for a while; see Liveness::IsStable
    // Has a full, stalled or failing disk, or is out of memory. It gets no new replicas or leaders.
    bool has_resource_alarm = false;
    bool was_short_of_memory = false;  // See Liveness::WasShortOfMemory.
    // The number of shard replicas and read replicas, excluding leaving ones.
    size_t replica_count = 0;
    size_t joining_count = 0;  // how many of those are joining
    size_t leader_count = 0;
    cluster::NodeResources resources;
    uint64_t load = 0;   // The sum of LoadOf over the replicas that are going to stay.
    Footprint incoming;  // What its new replicas have yet to receive.

    // Whether the node is neither draining nor removed, and has the required role: `placement` for
    // a replica of the placement group, or `worker` for a shard replica. It need not be alive.
    bool IsEligible(bool for_placement) const {
      const bool has_role = for_placement ? info->roles.placement : info->roles.worker;
      return has_role && info->state == cluster::NodeState::kUp;
    }
    // Whether the node may get a new replica of the placement group, or of a shard.
    bool AcceptsReplicas(bool for_placement) const { return alive && IsEligible(for_placement); }
  };

  struct Replica {
    cluster::ShardReplica info;
    size_t node = 0;  // index in nodes()
    const cluster::ReplicaReport* report = nullptr;
    const cluster::ReplicaReport* previous_report = nullptr;  // from the preceding heartbeat
    bool live = false;               // its node is alive, and the replica has not failed
    bool needs_replacement = false;  // its node is dead, or the replica has been failing too long

    // Neither joining nor leaving.
    bool is_stable_voter() const { return info.state == cluster::ReplicaState::kMember; }
    bool is_leaving() const { return info.state == cluster::ReplicaState::kLeaving; }
  };

  struct Leader {
    size_t replica = 0;  // index in Group::replicas
    Term term;
    uint64_t conf_version = 0;
    LogIndex applied = {};
  };

  struct Group {
    GroupId group;
    const cluster::CollectionInfo* collection = nullptr;  // null for the placement group
    const cluster::ShardInfo* shard = nullptr;
    uint64_t conf_version = 0;
    uint32_t target_size = 0;  // desired replica count
    std::vector<Replica> replicas;
    std::optional<Leader> leader;
    std::vector<Replica> read_replicas;
    // That of the largest replica. For the target of a resharding, at least the expected one.
    Footprint footprint;

    bool is_placement() const { return collection == nullptr; }
    bool is_source() const { return shard != nullptr && collection->IsSource(shard->id); }
    bool is_target() const { return shard != nullptr && collection->IsTarget(shard->id); }
    // Null if there is no leader, or this is the placement group.
    const cluster::ReplicaReport* leader_report() const {
      return leader.has_value() ? replicas[leader->replica].report : nullptr;
    }
    // Whether `node` has the label of the collection's read replicas. Voters avoid such a node.
    bool Reserves(const Node& node) const;
    const Replica* ReadReplicaOn(size_t node) const;
    // Whether the live `replica` has applied what the leader had applied one heartbeat ago, but for
    // `tolerance` entries. The leader's latest heartbeat is not used, because it may be newer than
    // the replica's, which would make an up-to-date replica appear to lag. Requires a leader.
    bool IsUpToDate(const Replica& replica, uint64_t tolerance) const;
    // Whether `replica` is about as fit to serve reads as the leader, which must exist.
    bool IsReadyToServe(const Replica& replica) const;
    bool is_changing() const;
    // Whether a membership change may begin. The leader must have applied the previous one. Before
    // a shard's first change, each replica must exist or be lost: only at conf_version 1 does a
    // worker take a member without data for a new one (ShardLifecycle::CheckLocalState).
    bool is_ready_for_change() const;
    // The number of current voters, as far as the catalog shows, and how many of them are live.
    size_t voter_count() const;
    size_t live_voter_count() const;
    // Considers the replicas that remain after the current membership change, that is, all but the
    // leaving ones. Returns whether a majority of them do not need replacement.
    bool has_quorum_after_change() const;
  };

  ClusterView(const Catalog& catalog, const Liveness& liveness, TimePoint now,
              const PlacementLeadership& leadership, const ClusterViewOptions& options);

  const Catalog& catalog() const { return *catalog_; }
  const std::vector<Node>& nodes() const { return nodes_; }     // sorted by id
  const std::vector<Group>& groups() const { return groups_; }  // the placement group is first
  // The number of workers that accept replicas.
  size_t CountWorkers() const;
  // The catalog keeps a tombstone for each removed replica. Returns the tombstones for which the
  // replica's node has reported that it deleted the data.
  const std::vector<cluster::Tombstone>& destroyed() const { return destroyed_; }
  // Returns null if not found.
  const Node* Find(NodeId node) const;
  const Group* Find(GroupId group) const;
  // The share of a node that a replica with `footprint` takes, in billionths: of its memory or of
  // its disk, whichever is higher.
  uint64_t LoadOf(const Footprint& footprint, size_t node) const;
  // The median memory capacity of the live workers, or 0 if none has reported it.
  uint64_t typical_memory_bytes() const { return typical_memory_bytes_; }

  // The number of labels that the nodes at indexes `a` and `b` in nodes() have in common. Each such
  // label is a shared failure domain.
  size_t SharedLabelCount(size_t a, size_t b) const {
    return shared_labels_[a * nodes_.size() + b];
  }

 private:
  size_t IndexOf(NodeId node) const;
  void AddNodes(const Liveness& liveness, TimePoint now, NodeId self,
                const ClusterViewOptions& options);
  // Returns a replica of `group` with the state that its node has reported.
  Replica MakeReplica(const cluster::ShardReplica& info, const Liveness& liveness, TimePoint now,
                      const ClusterViewOptions& options, GroupId group) const;
  void AddPlacementGroup(const PlacementLeadership& leadership, const Liveness& liveness,
                         TimePoint now, const ClusterViewOptions& options);
  void AddShard(const cluster::CollectionInfo& collection, const cluster::ShardInfo& shard,
                const Liveness& liveness, TimePoint now, const ClusterViewOptions& options);
  // Counts the replicas of `group` toward their nodes.
  void AddLoads(const Group& group);

  const Catalog* catalog_;
  uint64_t typical_memory_bytes_ = 0;
  std::vector<uint64_t> disk_capacities_;  // By node: free space plus that of its replicas.
  std::vector<Node> nodes_;
  std::vector<size_t> shared_labels_;
  std::vector<Group> groups_;
  std::vector<cluster::Tombstone> destroyed_;
};

}  // namespace vectron::placement
