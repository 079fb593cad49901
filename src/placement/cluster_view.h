#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/ids.h"
#include "placement/catalog.h"
#include "placement/liveness.h"

namespace vectron::placement {

// What the placement leader knows of its own group from the host.
struct PlacementLeadership {
  NodeId node;  // this process
  Term term;
  uint64_t conf_version = 0;  // that the group has reached
  LogIndex applied = {};
};

struct ViewOptions {
  // A node that was silent for this long is replaced.
  std::chrono::milliseconds repair_after{30'000};
  // So is a replica that could not serve for this long: what passes by itself takes less.
  std::chrono::milliseconds failed_after{5'000};
};

// What shall be (the catalogue) beside what is (heartbeats), at one moment, in the form in which
// the scheduler, operators' orders and the cluster's status need it. Refers to the catalogue and
// the liveness that it was made of.
class ClusterView {
 public:
  struct Node {
    const rpc::NodeInfo* info = nullptr;
    bool alive = false;
    bool heard = false;             // and not only taken for it, by a leader that is new
    bool gone = false;              // silent for so long, or removed
    bool settled = false;           // has been heard of for a while
    bool has_disk_trouble = false;  // it is given neither replicas nor leaders
    // Of shards. Those that leave count where they came from no more.
    size_t replica_count = 0;
    size_t joining_count = 0;  // of them
    size_t leader_count = 0;

    // Is there for such groups, alive or not.
    bool Serves(bool of_placement) const {
      const bool has_role = of_placement ? info->roles.placement : info->roles.worker;
      return has_role && info->state == rpc::NodeState::kUp;
    }
    // May get new replicas of such a group.
    bool Takes(bool of_placement) const { return alive && Serves(of_placement); }
  };

  struct Replica {
    rpc::ShardReplica info;
    size_t node = 0;  // index in nodes()
    const rpc::ReplicaReport* report = nullptr;
    const rpc::ReplicaReport* earlier_report = nullptr;  // a heartbeat before
    bool live = false;  // its node is alive, and it serves as far as is known
    bool lost = false;  // to be replaced: its node is gone, or it is damaged

    bool is_member() const { return info.state == rpc::ReplicaState::kMember; }
    bool is_leaving() const { return info.state == rpc::ReplicaState::kLeaving; }
  };

  struct Leader {
    size_t replica = 0;  // index in the group's
    Term term;
    uint64_t conf_version = 0;
    LogIndex applied = {};
  };

  struct Group {
    GroupId group;
    const rpc::CollectionInfo* collection = nullptr;  // null: placement's own
    const rpc::ShardInfo* shard = nullptr;
    uint64_t conf_version = 0;
    uint32_t size = 0;  // that it shall have
    std::vector<Replica> replicas;
    std::optional<Leader> leader;

    bool is_placement() const { return collection == nullptr; }
    bool is_changing() const;
    // The members that vote now, as far as is known, and those of them that live.
    size_t voter_count() const;
    size_t live_voter_count() const;
    // Whether most of those are not lost who are its members once it has changed.
    bool has_quorum_after_change() const;
  };

  ClusterView(const Catalog& catalog, const Liveness& liveness, TimePoint now,
              const PlacementLeadership& leadership, const ViewOptions& options);

  const Catalog& catalog() const { return *catalog_; }
  const std::vector<Node>& nodes() const { return nodes_; }     // by id
  const std::vector<Group>& groups() const { return groups_; }  // placement's is the first
  // Tombstones of the catalogue whose nodes are done with them.
  const std::vector<rpc::Tombstone>& destroyed() const { return destroyed_; }
  // Null if there is none.
  const Node* Find(NodeId node) const;
  const Group* Find(GroupId group) const;
  // How many labels two nodes have in common: each is a failure that takes both.
  size_t SharedLabels(size_t a, size_t b) const { return shared_labels_[a * nodes_.size() + b]; }

 private:
  size_t IndexOf(NodeId node) const;
  void AddNodes(const Liveness& liveness, TimePoint now, NodeId self, const ViewOptions& options);
  void AddPlacement(const PlacementLeadership& leadership);
  void AddShard(const rpc::CollectionInfo& collection, const rpc::ShardInfo& shard,
                const Liveness& liveness, TimePoint now, const ViewOptions& options);

  const Catalog* catalog_;
  std::vector<Node> nodes_;
  std::vector<size_t> shared_labels_;
  std::vector<Group> groups_;
  std::vector<rpc::Tombstone> destroyed_;
};

}  // namespace vectron::placement
