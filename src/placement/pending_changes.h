#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "common/answer.h"
#include "common/clock.h"
#include "common/ids.h"
#include "placement/catalog.h"
#include "placement/liveness.h"
#include "rpc/placement_api.h"

namespace vectron::placement {

// Creations that wait until every shard has a leader, metadata changes that wait for
// their fences, and transfers of leadership that wait until they are made. Not
// thread-safe: its owner calls Collect when something changed, and runs what it returns without
// holding locks.
class PendingChanges {
 public:
  using Answers = std::vector<std::function<void()>>;

  void AddCreation(std::string name, CollectionId id, Deadline deadline,
                   Callback<rpc::CollectionInfo> done);
  // Until every shard of the collections enforces its fence; answers with those fences.
  // STALE_EPOCH if a collection loses its mark. FenceFailed at `deadline`, or from
  // `leaderless_deadline` on if an outstanding shard has no leader.
  void AddFences(FenceScopes scopes, Deadline leaderless_deadline, Deadline deadline,
                 Callback<FenceVersions> done);
  // Collections that are marked as changing although no change waits for them.
  FenceVersions AbandonedFences(const Catalog& catalog) const;
  // Takes out all changes that wait for fences, to fail with `status`.
  Answers FailFences(const Status& status);

  // Until `node` leads the shard. Answers with the map's version then.
  void AddTransfer(ShardId shard, NodeId node, Deadline deadline, Callback<uint64_t> done);

  // Takes out what is complete or at its deadline.
  Answers Collect(const Catalog& catalog, const Liveness& liveness, TimePoint now);

  size_t size() const { return creations_.size() + fence_waits_.size() + transfers_.size(); }

 private:
  struct Creation {
    std::string name;
    CollectionId id;
    Deadline deadline;
    Answer<rpc::CollectionInfo> answer;
  };
  struct FenceWait {
    FenceScopes scopes;
    Deadline leaderless_deadline;
    Deadline deadline;
    Answer<FenceVersions> answer;
  };

  struct Transfer {
    ShardId shard;
    NodeId node;
    Deadline deadline;
    Answer<uint64_t> answer;
  };

  std::vector<Creation> creations_;
  std::vector<FenceWait> fence_waits_;
  std::vector<Transfer> transfers_;
};

}  // namespace vectron::placement
