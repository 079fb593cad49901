#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "standby/context.h"
#include "standby/mirror_plan.h"
#include "standby/remote_cluster.h"
#include "standby/shard_follower.h"

namespace vectron::standby {

// How often the owner commits its progress, which also renews its lease.
Duration ProgressPeriodOf(const cluster::ClusterMap& map);

// Does a standby's work (model/standby.h) while this node is its owner: mirrors the primary's
// catalog, runs a ShardFollower for each shard, records the progress, and takes the steps of a
// planned switch. Two owners at once do no harm, because each of their writes is conditional on the
// state that it was made for. Runs on the executor.
class Follower {
 public:
  // The pointees must outlive the executor's thread.
  Follower(const Context* context, net::EventLoop* loop, ShardFollower::Turns* turns)
      : context_(*context), loop_(loop), turns_(turns) {}

  // Returns once the cluster is no longer a standby, or has another owner.
  Task<> Run(cluster::ClusterMapPtr map);

 private:
  const Standby& standby() const { return map_->standby.message; }

  // Returns whether it has changed the catalog.
  Task<bool> Step();
  Task<> ReadRemoteCatalog();
  Task<bool> Follow();
  // Stops following a primary that has lost data.
  Task<bool> StayAhead();
  Task<bool> CancelSwitchIfOverdue();
  Task<bool> HandOver();
  Task<bool> Carry(MirrorPlan plan);
  Task<bool> Commit(cluster::ChangeStandby change);
  Task<bool> EnterStage(Standby::Stage stage);
  Task<bool> RecordProgress(Status problem);

  // Runs the feeds of `plan`, and pauses all others.
  void AssignFeeds(const MirrorPlan& plan, internal::FeedRead::Start start);
  // Brings `results_` up to date, and returns an error that a shard has, if any.
  Status CollectResults();
  // Returns since when the feeds have had all changes, or nullopt if one has never caught up. If
  // `is_exact`, a feed counts only if it has done so under the current fence of its source.
  std::optional<TimePoint> CompleteAt(const MirrorPlan& plan, bool is_exact) const;

  const Context& context_;
  net::EventLoop* const loop_;
  ShardFollower::Turns* const turns_;

  cluster::ClusterMapPtr map_;
  bool may_have_newer_map_ = false;
  std::string connected_as_;  // The settings that `remote_` and the members after it are for.
  std::shared_ptr<RemoteCluster> remote_;
  RemoteCatalog catalog_;
  TimePoint catalog_read_at_;
  std::map<ShardId, std::shared_ptr<ShardFollower>> shards_;
  FeedResults results_;
  std::optional<TimePoint> complete_at_;  // Absent if it has not advanced since it was recorded.
  TimePoint recorded_complete_at_;
  TimePoint next_record_;
  uint64_t switch_id_ = 0;
  TimePoint switch_seen_at_;
};

}  // namespace vectron::standby
