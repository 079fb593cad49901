#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/runtime.h"
#include "base/timer_queue.h"
#include "cluster/placement_api.h"
#include "cluster/worker_api.h"
#include "consensus/host.h"
#include "shard/apply/change_feed.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Does the work of the sources that this node leads (steps 2 and 4 in model/resharding.h): commits
// their handovers and seals, and sends their feeds. All that a successor needs is in the logs of
// the source and the targets, so a leader can fail at any time.
//
// After an unsafe recovery or a salvage, a shard can be filling although its sources are gone. Its
// leader then ends the feeds, so that it serves the points that it has. A source can also have lost
// its recorded changes when it is too late to abort. It then seals itself at once, and starts its
// feeds again. The targets keep the points that it no longer has.
//
// Thread-safe. The work runs on one thread of its own, with one batch in flight for each feed.
class Resharder {
 public:
  // The pointees must outlive Stop.
  struct Environment {
    Runtime* runtime = nullptr;
    consensus::Host* host = nullptr;
    const ShardTable* table = nullptr;
    std::function<cluster::WorkerApi*(NodeId)> find_worker;  // Returns null for an unknown node.
  };

  explicit Resharder(Environment environment);
  ~Resharder() { Stop(); }
  void Stop() { executor_->Stop(); }

  void SetMap(cluster::ClusterMapPtr map);
  // Call periodically for each shard that this node leads and that is filling, or is or has been a
  // source.
  void Wake(ShardId source);

  cluster::FeedReport ReportOf(ShardId source) const;
  // Returns whether the shard's inserts should wait, because its feeds would otherwise catch up
  // late or never.
  bool ShouldSlowWrites(ShardId source) const;

 private:
  struct Feed {
    std::optional<internal::FeedCursor> cursor;  // As the target last reported it.
    bool has_sealed_source = false;
    bool is_in_flight = false;
    TimePoint not_before;
    TimePoint next_probe;  // When to ask the target for its progress, if there is nothing to send.
    size_t node = 0;       // Index of the target's presumed leader, modulo the number of nodes.
    Status error;
    // The feed's work, and the source's changes, when this leader first learned the cursor.
    uint64_t first_work = 0;
    uint64_t first_change_count = 0;
  };
  struct Source {
    std::map<ShardId, Feed> feeds;  // By target.
    bool is_proposing = false;
  };
  struct Progress {
    cluster::FeedReport report;
    bool should_slow_writes = false;
  };

  // Calls Advance now and periodically, until this node has no more work for the source.
  void Poll(ShardId id);
  // Does what is due. Returns false if there is no more work.
  bool Advance(ShardId id, Source* source);
  // Returns the handover that the source should have.
  internal::Handover NextHandover(const HostedShard& hosted, const internal::ReshardingState& state,
                                  const Source& source) const;
  void Propose(const HostedShard& hosted, std::string command, Source* source);
  void Send(const HostedShard& hosted, const internal::Handover::Target& target, Feed* feed);
  void OnResponse(ShardId id, const internal::Handover::Target& target,
                  const StatusOr<cluster::FeedResponse>& response);
  static Progress ProgressOf(const internal::ReshardingState& state, const Source& source);

  const Environment environment_;

  mutable Mutex mutex_;
  std::map<ShardId, Progress> progress_ ABSL_GUARDED_BY(mutex_);

  // Accessed only by the executor.
  cluster::ClusterMapPtr map_;  // Null until the placement driver has sent one.
  std::map<ShardId, Source> sources_;

  // Shared with callbacks, which may run after this object is destroyed.
  const std::shared_ptr<TimerQueue> executor_;
};

}  // namespace vectron::worker
