#include "placement/dropped_collections.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace vectron::placement {
namespace {

using cluster::DroppedCollection;

// Returns 0 if the node has enough free disk space, or has not reported it.
uint64_t MissingDiskBytes(const ClusterView::Node& node) {
  if (!node.alive || node.resources.memory_capacity_bytes == 0) return 0;
  return kDiskBytesBesideDroppedMin -
         std::min(kDiskBytesBesideDroppedMin, node.resources.disk_free_bytes);
}

size_t CountReplicasOn(NodeId node, const cluster::CollectionInfo& collection) {
  size_t count = 0;
  for (const cluster::ShardInfo* shard : collection.AllShards()) {
    for (const cluster::ShardReplica& replica : shard->Copies()) count += replica.node == node;
  }
  return count;
}

bool HasLostShard(const cluster::CollectionInfo& collection, const ClusterView& view) {
  const auto is_lost = [&](const cluster::ShardReplica& replica) {
    return view.Find(replica.node)->info->state == cluster::NodeState::kRemoved;
  };
  return std::any_of(collection.shards.begin(), collection.shards.end(), [&](const auto& shard) {
    return std::ranges::all_of(shard.Copies(), is_lost);
  });
}

}  // namespace

std::optional<DroppedCollection::Record> PlanKeeping(const cluster::CollectionInfo& collection,
                                                     const ClusterView& view, int64_t time_ms) {
  DroppedCollection::Record record{time_ms};
  for (const cluster::ShardInfo& shard : collection.shards) {
    const ClusterView::Group& group = *view.Find(GroupOf(shard.id));
    const ShardStats* newest = nullptr;
    for (const ClusterView::Replica& replica : group.replicas) {
      if (MissingDiskBytes(view.nodes()[replica.node]) > 0) return std::nullopt;
      if (replica.report == nullptr) continue;
      const ShardStats& stats = replica.report->stats;
      if (newest == nullptr || stats.applied > newest->applied) newest = &stats;
    }
    record.point_count += newest == nullptr ? 0 : newest->point_count;
    record.size_bytes += group.footprint.disk_bytes;
  }
  return record;
}

std::vector<PlannedPurge> PlanPurges(const ClusterView& view, std::optional<int64_t> cutoff_ms) {
  std::vector<PlannedPurge> purges;
  std::vector<const DroppedCollection*> kept;
  for (const DroppedCollection& dropped : view.catalog().dropped) {
    if (cutoff_ms.has_value() && dropped.record.dropped_at_ms <= *cutoff_ms) {
      purges.push_back({&dropped.collection, ""});
    } else if (HasLostShard(dropped.collection, view)) {
      purges.push_back({&dropped.collection, "the nodes that had one of its shards were removed"});
    } else {
      kept.push_back(&dropped);
    }
  }
  const auto purge = [&](auto position, std::string reason) {
    purges.push_back({&(*position)->collection, std::move(reason)});
    return kept.erase(position);
  };
  while (kept.size() > kDroppedCollectionsMax) {
    // The points decide, because a small shard's size on disk is mostly overhead.
    const auto has_fewer_points = [](const DroppedCollection* a, const DroppedCollection* b) {
      return a->record.point_count < b->record.point_count;
    };
    purge(std::min_element(kept.begin(), kept.end() - kDroppedCollectionsMax / 2, has_fewer_points),
          fmt::format("at most {} dropped collections are kept", kDroppedCollectionsMax));
  }
  for (const ClusterView::Node& node : view.nodes()) {
    const NodeId id = node.info->node;
    uint64_t missing_bytes = MissingDiskBytes(node);
    // Wait for the space that earlier purges are going to free.
    if (missing_bytes == 0 || !purges.empty() ||
        std::ranges::any_of(view.catalog().tombstones,
                            [id](const auto& tombstone) { return tombstone.node == id; })) {
      continue;
    }
    for (auto it = kept.begin(); it != kept.end() && missing_bytes > 0;) {
      const size_t count = CountReplicasOn(id, (*it)->collection);
      const uint64_t bytes = (*it)->record.size_bytes / (*it)->collection.shards.size() * count;
      missing_bytes -= std::min(missing_bytes, bytes);
      it = count == 0 ? it + 1
                      : purge(it, fmt::format("node {} is short of disk space", id.value()));
    }
  }
  return purges;
}

void ListDropped(const Catalog& catalog, std::chrono::milliseconds retention,
                 cluster::ClusterStatus* status) {
  for (const auto& [collection, record] : catalog.dropped) {
    v1::DroppedCollection* const out = status->add_dropped_collections();
    out->set_name(collection.config.name);
    out->set_id(collection.id.value());
    out->set_dropped_at_ms(record.dropped_at_ms);
    out->set_purge_at_ms(record.dropped_at_ms + retention.count());
    out->set_point_count(record.point_count);
    out->set_size_bytes(record.size_bytes);
  }
}

}  // namespace vectron::placement
