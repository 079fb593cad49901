#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/check.h"
#include "common/mutex.h"
#include "rpc/placement_api.h"

namespace vectron::worker::testing {

// A fake placement driver whose map the test controls. It records workers' requests and reacts like
// the real one: it finalizes a membership change when the leader reports it, and keeps a tombstone
// for a removed replica until its node has destroyed it. Thread-safe.
class FakePlacement : public rpc::PlacementApi {
 public:
  explicit FakePlacement(std::string cluster_id = "c1") { map_.cluster_id = cluster_id; }

  // Replaces the collections and notifies watchers.
  void SetCollections(std::vector<rpc::CollectionInfo> collections) {
    Change([&](rpc::ClusterMap* map) {
      std::set<rpc::Tombstone> gone = ReplicasOf(*map);
      map->collections.clear();
      for (rpc::CollectionInfo& info : collections) {
        const std::string name = info.config.name;
        map->collections.emplace(name, std::move(info));
      }
      for (const rpc::Tombstone& replica : ReplicasOf(*map)) gone.erase(replica);
      // A replica with a successor gets no tombstone.
      for (const auto& [name, info] : map->collections) {
        for (const rpc::ShardInfo& shard : info.shards) {
          for (const rpc::ShardReplica& successor : shard.replicas) {
            gone.erase({GroupOf(shard.id), successor.successor_of, successor.node});
          }
        }
      }
      map->tombstones.insert(map->tombstones.end(), gone.begin(), gone.end());
    });
  }

  void SetNodes(const std::vector<NodeId>& nodes) {
    Change([&](rpc::ClusterMap* map) {
      map->nodes.clear();
      for (const NodeId node : nodes) map->nodes.emplace_back().node = node;
    });
  }

  // These change the shard's desired members and increment its conf_version.
  void AddReplica(ShardId shard, ReplicaId replica, NodeId node) {
    ChangeMembers(shard, [&](std::vector<rpc::ShardReplica>* replicas) {
      replicas->push_back({replica, node, rpc::ReplicaState::kJoining});
    });
  }
  void RemoveReplica(ShardId shard, ReplicaId replica) {
    ChangeMembers(shard, [&](std::vector<rpc::ShardReplica>* replicas) {
      for (rpc::ShardReplica& known : *replicas) {
        if (known.replica == replica) known.state = rpc::ReplicaState::kLeaving;
      }
    });
  }

  // While down, every call fails.
  void SetDown(bool down) {
    MutexLock lock(mutex_);
    down_ = down;
  }
  // Stops notifying watchers.
  void Mute() {
    MutexLock lock(mutex_);
    is_mute_ = true;
  }
  // Simulates placement losing all worker registrations.
  void ForgetWorkers() {
    MutexLock lock(mutex_);
    registered_.clear();
  }
  // Returns the transfer in the next heartbeat response.
  void RequestTransfer(const rpc::LeaderTransfer& transfer) {
    MutexLock lock(mutex_);
    transfers_.push_back(transfer);
  }

  int register_count() const {
    MutexLock lock(mutex_);
    return register_count_;
  }
  rpc::RegisterRequest last_register() const {
    MutexLock lock(mutex_);
    return last_register_;
  }
  rpc::HeartbeatRequest last_heartbeat() const {
    MutexLock lock(mutex_);
    return last_heartbeat_;
  }
  int heartbeat_count() const {
    MutexLock lock(mutex_);
    return heartbeat_count_;
  }
  uint64_t map_version() const {
    MutexLock lock(mutex_);
    return map_.version;
  }
  rpc::ClusterMap map() const {
    MutexLock lock(mutex_);
    return map_;
  }
  // Returns true if all membership changes are complete and all removed replicas are destroyed.
  bool IsSettled() const {
    MutexLock lock(mutex_);
    bool is_settled = map_.tombstones.empty();
    for (const auto& [name, collection] : map_.collections) {
      for (const rpc::ShardInfo& shard : collection.shards) {
        for (const rpc::ShardReplica& replica : shard.replicas) {
          is_settled &= replica.state == rpc::ReplicaState::kMember;
        }
      }
    }
    return is_settled;
  }

  void CreateCollection(rpc::CollectionSettings, Deadline,
                        Callback<rpc::CollectionInfo> done) override {
    done(Unsupported());
  }
  void DropCollection(std::string, Deadline, Callback<bool> done) override { done(Unsupported()); }
  void GetMap(Deadline, Callback<rpc::ClusterMapPtr> done) override {
    StatusOr<rpc::ClusterMapPtr> map = Down();
    {
      MutexLock lock(mutex_);
      if (!down_) map = std::make_shared<rpc::ClusterMap>(map_);
    }
    done(std::move(map));
  }
  void WatchMap(uint64_t known, Deadline, Callback<rpc::ClusterMapPtr> done) override {
    StatusOr<rpc::ClusterMapPtr> map = Down();
    {
      MutexLock lock(mutex_);
      if (!down_ && (is_mute_ || map_.version <= known)) {
        watchers_.push_back(std::move(done));
        return;
      }
      if (!down_) map = std::make_shared<rpc::ClusterMap>(map_);
    }
    done(std::move(map));
  }
  void ChangeCluster(rpc::ClusterChange, Deadline, Callback<uint64_t> done) override {
    done(Unsupported());
  }
  void Register(rpc::RegisterRequest request, Deadline,
                Callback<rpc::RegisterResponse> done) override {
    StatusOr<rpc::RegisterResponse> response = Down();
    {
      MutexLock lock(mutex_);
      ++register_count_;
      last_register_ = request;
      if (!request.cluster_id.empty() && request.cluster_id != map_.cluster_id) {
        response = InvalidArgument("the worker's data directory belongs to another cluster");
      } else if (!down_) {
        registered_.insert(request.node);
        response = rpc::RegisterResponse{request.node, map_.cluster_id};
      }
    }
    done(std::move(response));
  }
  void Heartbeat(rpc::HeartbeatRequest request, Callback<rpc::HeartbeatResponse> done) override {
    StatusOr<rpc::HeartbeatResponse> response = Down();
    bool has_changes = false;
    {
      MutexLock lock(mutex_);
      if (!down_ && !registered_.contains(request.node)) {
        response = InvalidArgument("not registered");
      } else if (!down_) {
        ++heartbeat_count_;
        last_heartbeat_ = request;
        has_changes = HasChanges(request);
        response = rpc::HeartbeatResponse{map_.version, std::exchange(transfers_, {})};
      }
    }
    if (has_changes) Change([&](rpc::ClusterMap* map) { Settle(request, map); });
    done(std::move(response));
  }
  void GetStatus(Deadline, Callback<rpc::ClusterStatus> done) override { done(Unsupported()); }

 private:
  static Status Down() { return MakeError(Reason::kUnavailable, "placement is down"); }
  static Status Unsupported() {
    return MakeError(Reason::kUnsupported, "workers do not use this call");
  }

  static std::set<rpc::Tombstone> ReplicasOf(const rpc::ClusterMap& map) {
    std::set<rpc::Tombstone> replicas;
    for (const auto& [name, collection] : map.collections) {
      for (const rpc::ShardInfo& shard : collection.shards) {
        for (const auto& replica : shard.replicas) {
          replicas.insert({GroupOf(shard.id), replica.replica, replica.node});
        }
      }
    }
    return replicas;
  }

  static rpc::ShardInfo* Find(ShardId shard, rpc::ClusterMap* map) {
    for (auto& [name, collection] : map->collections) {
      for (rpc::ShardInfo& info : collection.shards) {
        if (info.id == shard) return &info;
      }
    }
    return nullptr;
  }

  void Change(const std::function<void(rpc::ClusterMap*)>& change) {
    std::vector<Callback<rpc::ClusterMapPtr>> watchers;
    rpc::ClusterMapPtr map;
    {
      MutexLock lock(mutex_);
      change(&map_);
      ++map_.version;
      map = std::make_shared<rpc::ClusterMap>(map_);
      if (!is_mute_) watchers.swap(watchers_);
    }
    for (auto& watcher : watchers) watcher(map);
  }

  void ChangeMembers(ShardId shard,
                     const std::function<void(std::vector<rpc::ShardReplica>*)>& change) {
    Change([&](rpc::ClusterMap* map) {
      rpc::ShardInfo* info = Find(shard, map);
      VECTRON_CHECK(info != nullptr);
      change(&info->replicas);
      ++info->epoch.conf_version;
    });
  }

  static bool IsReached(const rpc::ReplicaReport& report, const rpc::ShardInfo* info) {
    return info != nullptr && report.is_leader && report.conf_version == info->epoch.conf_version &&
           std::any_of(info->replicas.begin(), info->replicas.end(), [](const auto& replica) {
             return replica.state != rpc::ReplicaState::kMember;
           });
  }

  bool HasChanges(const rpc::HeartbeatRequest& request) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return !request.destroyed.empty() ||
           std::any_of(request.replicas.begin(), request.replicas.end(), [&](const auto& report) {
             return IsReached(report, Find(report.shard, &map_));
           });
  }

  static void Settle(const rpc::HeartbeatRequest& request, rpc::ClusterMap* map) {
    for (const rpc::Tombstone& destroyed : request.destroyed)
      std::erase(map->tombstones, destroyed);
    for (const rpc::ReplicaReport& report : request.replicas) {
      rpc::ShardInfo* info = Find(report.shard, map);
      if (!IsReached(report, info)) continue;
      std::vector<rpc::ShardReplica> members;
      for (rpc::ShardReplica replica : info->replicas) {
        if (replica.state == rpc::ReplicaState::kLeaving) {
          map->tombstones.push_back({GroupOf(info->id), replica.replica, replica.node});
          continue;
        }
        replica.state = rpc::ReplicaState::kMember;
        members.push_back(replica);
      }
      info->replicas = std::move(members);
    }
  }

  mutable Mutex mutex_;
  rpc::ClusterMap map_ ABSL_GUARDED_BY(mutex_);
  bool down_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_mute_ ABSL_GUARDED_BY(mutex_) = false;
  std::set<NodeId> registered_ ABSL_GUARDED_BY(mutex_);
  int register_count_ ABSL_GUARDED_BY(mutex_) = 0;
  int heartbeat_count_ ABSL_GUARDED_BY(mutex_) = 0;
  rpc::RegisterRequest last_register_ ABSL_GUARDED_BY(mutex_);
  rpc::HeartbeatRequest last_heartbeat_ ABSL_GUARDED_BY(mutex_);
  std::vector<rpc::LeaderTransfer> transfers_ ABSL_GUARDED_BY(mutex_);
  std::vector<Callback<rpc::ClusterMapPtr>> watchers_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::worker::testing
