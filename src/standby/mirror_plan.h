// Decides what a standby must change in its catalog to mirror its primary's (model/standby.h). The
// functions are pure.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/error.h"
#include "cluster/placement_api.h"
#include "vectron/peer/standby.pb.h"

namespace vectron::standby {

using Standby = internal::placement::Standby;

// What another cluster has said about itself.
struct RemoteCatalog {
  std::string cluster_id;
  uint64_t map_version = 0;
  Standby standby;
  std::vector<cluster::CollectionInfo> collections;  // Without staging collections.

  // Fails if the description is malformed.
  static StatusOr<RemoteCatalog> Of(const peer::Description& description);
};

// A local collection, and the remote one whose changes it should get now.
struct MirrorFeed {
  const cluster::CollectionInfo* mirror = nullptr;
  const cluster::CollectionInfo* source = nullptr;
};

// Its pointers are into the arguments of the function that has made it.
struct MirrorPlan {
  // The next steps, if there are any. The caller sets `change.standby`, and the name of `creation`.
  cluster::ChangeStandby change;
  std::optional<cluster::CollectionSettings> creation;
  // The names that listed collections have got by a rename. They join the list.
  std::vector<std::string> new_names;

  std::vector<MirrorFeed> feeds;
  std::vector<std::string> copying;  // The remote collections whose mirrors are not ready.
  Status conflict;                   // A name that the standby cannot give to a mirror.

  bool has_change() const {
    return !change.drop.empty() || !change.collections.empty() || !new_names.empty();
  }
  // Whether the standby has all the metadata, so that it lacks only what `feeds` will bring.
  bool is_complete() const { return !has_change() && copying.empty() && conflict.ok(); }
};

// What the feeds have found, by the ids of the local collections.
struct FeedResults {
  std::set<CollectionId> caught_up;  // All shards have done so at some time.
  std::set<CollectionId> expired;
  bool has_lost_writes = false;  // The primary lacks writes that a serving mirror has.
};

// Returns whether `standby` is to follow, or was to follow, a collection of this name.
bool IsListed(const Standby& standby, const std::string& name);

MirrorPlan PlanMirrors(const cluster::ClusterMap& map, const RemoteCatalog& primary,
                       const FeedResults& results);

// For a planned switch: makes each collection that `successor` mirrors a mirror of that mirror.
// `cluster_id` is the local cluster's.
MirrorPlan PlanDemotion(const cluster::ClusterMap& map, const std::string& cluster_id,
                        const RemoteCatalog& successor);

// Returns the change that makes the cluster a primary, and its mirrors ordinary collections.
cluster::ChangeStandby PlanPromotion(const cluster::ClusterMap& map);

// Returns the change that makes a demoted cluster the primary again.
cluster::ChangeStandby PlanCancellation(const cluster::ClusterMap& map);

// Adds to `change` what its list of collections requires. A mirror that is no longer listed becomes
// an ordinary collection. An ordinary one that has a name or an alias of a listed collection is an
// error, unless `replaces` is set. It then becomes a mirror without a source, which serves reads
// until its successor is ready. So do all mirrors of a standby that is ahead of its primary.
Status PlanFollowing(const cluster::ClusterMap& map, const RemoteCatalog& primary, bool replaces,
                     cluster::ChangeStandby* change);

}  // namespace vectron::standby
