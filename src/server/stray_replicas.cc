#include "server/stray_replicas.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <span>
#include <utility>

#include "placement/catalog.h"

namespace vectron::server {
namespace {

bool WereCreatedTogether(const StrayReplica& first, const StrayReplica& second) {
  const worker::ReplicaDescription& a = first.description;
  const worker::ReplicaDescription& b = second.description;
  return first.key.shard.value() + 1 == second.key.shard.value() && b.range.first != 0 &&
         a.range.last == b.range.first - 1 &&
         std::equal(a.vectors.begin(), a.vectors.end(), b.vectors.begin(), b.vectors.end(),
                    IsSameVectorSpace);
}

// One run of AdoptStrayReplicas.
class Adopter {
 public:
  Adopter(const std::vector<StrayReplica>& strays, NodeId node, cluster::ClusterMap* map)
      : node_(node), map_(*map) {
    for (const auto& [name, collection] : map_.collections) {
      last_id_ = std::max(last_id_, collection.id.value());
      for (const cluster::ShardInfo* shard : collection.AllShards()) {
        last_id_ = std::max(last_id_, shard->id.value());
        for (const cluster::ShardReplica& copy : shard->Copies())
          last_id_ = std::max(last_id_, copy.replica.value());
      }
    }
    for (const StrayReplica& stray : strays) {
      last_id_ = std::max({last_id_, stray.key.shard.value(), stray.key.replica.value()});
      map_.version = std::max(map_.version, stray.description.fence_version);
    }
    last_id_ += placement::kRecoveryIdGap;  // Beyond the ids of what was dropped.
    ++map_.version;
  }

  // Returns false if the map lacks the shard.
  bool AddToItsShard(const StrayReplica& stray) {
    for (auto& [name, collection] : map_.collections) {
      for (auto* shards :
           {&collection.shards, collection.resharding.has_value() ? &collection.resharding->targets
                                                                  : &collection.shards}) {
        for (cluster::ShardInfo& shard : *shards) {
          if (shard.id != stray.key.shard) continue;
          MakeOnlyMember(stray, &shard);
          return true;
        }
      }
    }
    return false;
  }

  std::string AddCollection(std::span<const StrayReplica> strays) {
    cluster::CollectionInfo collection;
    collection.id = CollectionId(++last_id_);
    CollectionConfig& config = collection.config;
    config.name = fmt::format("recovered-{}", strays.front().key.shard.value());
    config.vectors = strays.front().description.vectors;
    config.replication_factor = 1;
    const auto add_empty_shard = [&](const HashRange& range) {
      const ShardId id(++last_id_);
      collection.shards.push_back(
          {id, collection.id, range, Epoch{1, 1}, {{ReplicaId(++last_id_), node_}}});
    };
    if (const uint64_t first = strays.front().description.range.first; first != 0)
      add_empty_shard({0, first - 1});
    for (const StrayReplica& stray : strays) {
      config.is_multitenant |= stray.description.is_multitenant;
      cluster::ShardInfo shard{stray.key.shard, collection.id, stray.description.range, {1, 1}, {}};
      shard.epoch.version = stray.description.range_version;
      MakeOnlyMember(stray, &shard);
      collection.shards.push_back(std::move(shard));
    }
    if (const uint64_t last = strays.back().description.range.last; last != UINT64_MAX)
      add_empty_shard({last + 1, UINT64_MAX});
    config.shard_count = static_cast<uint32_t>(collection.shards.size());
    std::string name = config.name;
    map_.collections[name] = std::move(collection);
    return name;
  }

 private:
  // Its log may list other members, so this is an unsafe recovery.
  void MakeOnlyMember(const StrayReplica& stray, cluster::ShardInfo* shard) {
    shard->replicas = {
        {ReplicaId(++last_id_), node_, cluster::ReplicaState::kMember, stray.key.replica}};
    shard->read_replicas.clear();
    ++shard->epoch.conf_version;
  }

  const NodeId node_;
  cluster::ClusterMap& map_;
  uint64_t last_id_ = 0;  // Of collections, shards and replicas alike.
};

}  // namespace

std::vector<worker::ReplicaKey> FindStrayReplicas(const cluster::ClusterMap& map,
                                                  std::vector<worker::ReplicaKey> on_disk) {
  std::set<worker::ReplicaKey> known;
  const auto add_replicas = [&known](const cluster::CollectionInfo& collection) {
    for (const cluster::ShardInfo* shard : collection.AllShards()) {
      for (const cluster::ShardReplica& copy : shard->Copies())
        for (const ReplicaId id : {copy.replica, copy.recovered_from})
          known.insert(worker::ReplicaKey{shard->id, id});
    }
  };
  for (const auto& [name, collection] : map.collections) add_replicas(collection);
  for (const cluster::DroppedCollection& dropped : map.dropped) add_replicas(dropped.collection);
  for (const cluster::Tombstone& removed : map.tombstones)
    known.insert(worker::ReplicaKey{ShardId(removed.group.value()), removed.replica});
  std::erase_if(on_disk, [&](const worker::ReplicaKey& key) { return known.contains(key); });
  std::sort(on_disk.begin(), on_disk.end());
  return on_disk;
}

std::vector<std::string> AdoptStrayReplicas(const std::vector<StrayReplica>& strays, NodeId node,
                                            cluster::ClusterMap* map) {
  Adopter adopter(strays, node, map);
  std::vector<std::string> names;
  for (auto first = strays.begin(); first != strays.end();) {
    auto last = first + 1;
    if (!adopter.AddToItsShard(*first)) {
      while (last != strays.end() && WereCreatedTogether(last[-1], *last)) ++last;
      names.push_back(adopter.AddCollection({first, last}));
    }
    first = last;
  }
  return names;
}

}  // namespace vectron::server
