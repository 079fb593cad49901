#include "backup/clone_collection.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <utility>

#include "backup/staging_collection.h"
#include "model/cluster_version.h"

namespace vectron::backup {
namespace {

// Has the replicas of a collection write the seeds of one clone. They are deleted with this object.
class Seeder {
 public:
  Seeder(const ClusterAccess& cluster, Job* job)
      : cluster_(cluster), job_(*job), id_(cluster.runtime->NewSeed() | 1) {}

  // Returns UNAVAILABLE unless a majority of each shard's replicas have a seed.
  StatusOr<cluster::CloneCollection> Run(const cluster::CollectionInfo& source,
                                         const cluster::ClusterMap& map) {
    // A node that is being drained takes no new replicas.
    for (const cluster::NodeInfo& node : map.nodes) {
      if (node.state != cluster::NodeState::kUp)
        failures_[node.node] =
            MakeError(Reason::kUnavailable,
                      fmt::format("node {} is being drained or was removed", node.node.value()));
    }
    cluster::CloneCollection change{.source = source.id, .seed_id = id_};
    for (const cluster::ShardInfo& shard : source.shards) {
      job_.SetPhase(fmt::format("linking the files of shard {} of {}", change.shards.size() + 1,
                                source.shards.size()));
      VECTRON_ASSIGN_OR_RETURN(change.shards.emplace_back(), WriteSeeds(shard));
      job_.Update([&](JobInfo& info) {
        info.done_shard_count = static_cast<uint32_t>(change.shards.size());
      });
    }
    // A failure has ended the node's transfer, and so has deleted its earlier seeds too.
    for (size_t i = 0; i < change.shards.size(); ++i)
      VECTRON_RETURN_IF_ERROR(RemoveFailedNodes(source.shards[i], &change.shards[i].nodes));
    return change;
  }

 private:
  StatusOr<cluster::CloneCollection::Shard> WriteSeeds(const cluster::ShardInfo& shard) {
    cluster::CloneCollection::Shard copy{.source = shard.id};
    for (const cluster::ShardReplica& replica : shard.replicas) {
      if (replica.state == cluster::ReplicaState::kJoining) continue;
      copy.nodes.push_back(replica.node);
      if (!failures_[replica.node].ok()) continue;
      ShardTransfer& transfer =
          transfers_.try_emplace(replica.node, &cluster_, &job_, replica.node, id_).first->second;
      failures_[replica.node] = transfer.BeginSeed(shard.id);
    }
    VECTRON_RETURN_IF_ERROR(RemoveFailedNodes(shard, &copy.nodes));
    VECTRON_ASSIGN_OR_RETURN(copy.start_index, AppendMarker(shard));
    for (const NodeId node : copy.nodes) {
      const StatusOr<LogIndex> index = transfers_.at(node).FinishSeed(copy.start_index);
      failures_[node] = index.status();
      // An attempt to append the marker may have had an effect although it failed.
      if (index.ok() && *index != copy.start_index)
        return MakeError(Reason::kUnavailable, "the shard's leader changed during the clone");
    }
    VECTRON_RETURN_IF_ERROR(RemoveFailedNodes(shard, &copy.nodes));
    return copy;
  }

  StatusOr<LogIndex> AppendMarker(const cluster::ShardInfo& shard) {
    constexpr std::chrono::seconds kTimeout{5};
    Status error = MakeError(Reason::kUnavailable, "the shard has no leader");
    for (const cluster::ShardReplica& replica : shard.replicas) {
      cluster::WorkerApi* const worker = cluster_.find_worker(replica.node);
      if (worker == nullptr) continue;
      const auto marker = job_.Await<cluster::AppendMarkerResult>([&](auto done) {
        worker->AppendMarker(
            {{shard.id, shard.epoch.version}, cluster_.runtime->Now() + kTimeout, id_},
            std::move(done));
      });
      if (marker.ok()) return marker->index;
      if (ReasonOf(marker.status()) != Reason::kNotLeader) error = marker.status();
    }
    return Annotate(error, fmt::format("shard {}", shard.id.value()));
  }

  // Returns the failure of one of the removed `nodes` unless a majority of the shard's voters is
  // left.
  Status RemoveFailedNodes(const cluster::ShardInfo& shard, std::vector<NodeId>* nodes) {
    Status failure;
    std::erase_if(*nodes, [&](NodeId node) {
      failure.Update(failures_[node]);
      return !failures_[node].ok();
    });
    const auto voter_count = std::ranges::count_if(shard.replicas, [](const auto& replica) {
      return replica.state != cluster::ReplicaState::kJoining;
    });
    return 2 * std::ssize(*nodes) > voter_count ? OkStatus() : failure;
  }

  const ClusterAccess& cluster_;
  Job& job_;
  const uint64_t id_;
  std::map<NodeId, ShardTransfer> transfers_;
  std::map<NodeId, Status> failures_;
};

const cluster::CollectionInfo* FindByNameOrAlias(const cluster::ClusterMap& map,
                                                 const std::string& name) {
  for (const auto& [real_name, info] : map.collections) {
    if (real_name == name || std::ranges::binary_search(info.aliases, name)) return &info;
  }
  return nullptr;
}

StatusOr<std::unique_ptr<StagingCollection>> Stage(const cluster::CollectionInfo& source,
                                                   const cluster::ClusterMap& map,
                                                   const ClusterAccess& cluster, Duration lease,
                                                   Job* job) {
  job->Update(
      [&](JobInfo& info) { info.total_shard_count = static_cast<uint32_t>(source.shards.size()); });
  Seeder seeder(cluster, job);
  VECTRON_ASSIGN_OR_RETURN(cluster::CloneCollection change, seeder.Run(source, map));
  job->SetPhase("opening the shards");
  return StagingCollection::Clone(&cluster, job, std::move(change), lease);
}

}  // namespace

Status CloneCollection(const CloneOptions& options, const ClusterAccess& cluster, Duration lease,
                       Job* job) {
  VECTRON_ASSIGN_OR_RETURN(cluster::ClusterMapPtr map, cluster.ReadMap(job));
  VECTRON_RETURN_IF_ERROR(RequireFeature(kClone, map->cluster_version));
  const cluster::CollectionInfo* source = FindByNameOrAlias(*map, options.collection);
  if (source == nullptr) return CollectionNotFound(options.collection);
  VECTRON_RETURN_IF_ERROR(CheckNameIsFree(options.new_name, /*replace=*/false, *map));
  const CollectionId id = source->id;
  const TransferBackoff backoff(cluster.runtime, job);
  auto staging = Stage(*source, *map, cluster, lease, job);
  // An election, a move or a split makes an attempt fail.
  while (!staging.ok()) {
    const Reason reason = ReasonOf(staging.status());
    if (reason == Reason::kDiskFull || reason == Reason::kLimitExceeded ||
        reason == Reason::kTooManyShards)
      return staging.status();
    VECTRON_RETURN_IF_ERROR(backoff.BackOffOrFail(staging.status()));
    VECTRON_ASSIGN_OR_RETURN(map, cluster.ReadMap(job));
    source = map->FindSame(options.collection, id);
    if (source == nullptr) return CollectionNotFound(options.collection);
    staging = Stage(*source, *map, cluster, lease, job);
  }
  job->SetPhase("publishing the clone");
  VECTRON_RETURN_IF_ERROR(
      (*staging)->Publish({.name = options.new_name, .attributes = source->attributes}));
  job->Update([&](JobInfo& info) { info.collections.push_back(options.new_name); });
  for (size_t i = 0; i < source->shards.size(); ++i) {
    if ((*staging)->info().shards[i].replicas.size() >= source->shards[i].replicas.size()) continue;
    job->Warn(
        "some replicas were unavailable, so the clone gets its other replicas in the background, "
        "and those share no files");
    break;
  }
  return OkStatus();
}

}  // namespace vectron::backup
