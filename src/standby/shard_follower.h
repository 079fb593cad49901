#pragma once

#include <deque>
#include <memory>
#include <optional>

#include "model/change_feed.h"
#include "standby/context.h"
#include "standby/remote_cluster.h"

namespace vectron::standby {

// Sends a batch to the leader of a mirror's shard, and returns the shard's positions. An empty
// batch only asks for them. `leader` is an index into the shard's replicas, where it starts to
// look, and which it updates.
Task<FeedPositions> SendToShard(const Context* context, cluster::ShardInfo shard,
                                internal::FeedBatch batch, size_t* leader);

// Brings the primary's changes to one shard of a mirror: reads a page, applies it, and repeats.
// All that a successor needs is in the shard, so it can stop at any time. Runs on the executor.
class ShardFollower : public std::enable_shared_from_this<ShardFollower> {
 public:
  // Bounds the pages that the followers of a node hold in memory. They take turns.
  struct Turns {
    size_t free_count = 16;
    std::deque<std::weak_ptr<ShardFollower>> waiting;
  };
  struct Assignment {
    cluster::ShardInfo shard;
    std::shared_ptr<RemoteCluster> primary;
    peer::ReadChangesRequest request;  // Without the positions.
  };
  // The last page that has caught up.
  struct Completion {
    TimePoint requested_at;
    uint64_t fence_version = 0;  // Of the primary's collection.
  };

  // The pointees must outlive the executor's thread.
  ShardFollower(const Context* context, Turns* turns) : context_(*context), turns_(*turns) {}

  // Starts or continues to follow, or pauses if `assignment` is empty.
  void Assign(std::optional<Assignment> assignment);

  const std::optional<Completion>& completion() const { return completion_; }
  const Status& error() const { return error_; }  // Of the last attempt.

 private:
  void Schedule(Duration delay);
  void StartWaiting();
  // Reads and applies one page, and returns how long to wait before the next.
  Task<Duration> Step(Assignment assignment);
  Task<> Apply(const cluster::ShardInfo& shard, internal::FeedBatch received);

  const Context& context_;
  Turns& turns_;
  std::optional<Assignment> assignment_;
  bool is_active_ = false;  // It is waiting for its turn, or has it.
  bool has_new_settings_ = false;
  TimerQueue::TimerId timer_ = 0;

  std::optional<FeedPositions> positions_;  // As the shard last reported them.
  size_t leader_ = 0;
  Duration idle_pause_ = {};
  std::optional<Completion> completion_;
  Status error_;
};

}  // namespace vectron::standby
