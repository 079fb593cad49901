#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/retry_window.h"
#include "cluster/placement_api.h"
#include "cluster/worker_api.h"
#include "gateway/core.h"
#include "gateway/data_gateway.h"
#include "gateway/routing.h"
#include "gateway/shard_views.h"
#include "gateway/tenancy.h"
#include "model/fence.h"

namespace vectron::gateway {

// The error for a request whose metadata became outdated while it ran.
Status MetadataChangedError(std::string_view collection);

// Delivers one part of a request to its shard. It chooses a replica for each attempt, and decides
// what follows a failed one. It does not know what the request or the response contains.
//
//   State       Event                                    Next
//   sending     success, final error, or fenced          finished
//               a concurrent call has fixed another view sending, to the replica that has that view
//               retryable error, replicas left to try    sending, to the next replica or the leader
//               retryable error, round complete          backing off
//               STALE_EPOCH or SHARD_NOT_FOUND           rerouting
//               sealed, and the map has the targets      replaced (Owner::OnResharded)
//   backing off the timer fires                          sending
//               no time is left (see RetryWindow)        finished
//   rerouting   the shard's replicas have changed        sending
//               they have not, or there is no new map    backing off
//               the shard was split or merged            replaced (Owner::OnResharded)
//               the collection was dropped               finished
//
// Only one event is pending at a time, so a call needs no lock. It must not be moved after Start.
class ShardCall {
 public:
  // The request that the call is a part of. A pending event keeps the owner alive, and the owner
  // keeps its calls alive.
  class Owner : public std::enable_shared_from_this<Owner> {
   public:
    virtual ~Owner() = default;

    // Sends the part to `worker`, and passes the status of the response to call->OnResponse.
    virtual void SendAttempt(ShardCall* call, cluster::WorkerApi& worker) = 0;
    // Ends `call`, whose shard has been replaced by others in `collection`.
    virtual void OnResharded(ShardCall* call, const CollectionView& collection) = 0;
    virtual void OnFinished(ShardCall* call, Status status) = 0;
  };

  // What the calls of one request share. It and everything it points to must outlive the calls.
  struct Context {
    Owner* owner = nullptr;
    Core* core = nullptr;
    std::string_view collection;  // The name or alias that the client sent.
    const RequestOptions* options = nullptr;
    bool is_write = false;
    bool is_fetch_phase = false;  // See OperationBase.
    ShardViews* views = nullptr;  // Null if each call may read any view.
    Deadline deadline = kNoDeadline;
  };

  // Why the request's metadata turned out to be outdated.
  enum class StaleReason : uint8_t {
    kNone,
    kFenced,   // The CatalogLookup is below the shard's fence.
    kDropped,  // The collection was dropped.
  };

  // `shard` points into `collection`, which was found by `lookup`.
  ShardCall(const Context* context, CollectionView collection, const cluster::ShardInfo* shard,
            CatalogLookup lookup);

  // Chooses the replica for the first attempt of a read. See ReplicaSelector::Choose.
  void ChooseReadReplica(uint64_t ranking_seed);
  // `parent` is the call to a shard that this shard replaces.
  void TakeOverFrom(const ShardCall& parent) {
    maybe_applied_ = parent.maybe_applied_;
    range_ = range_.Intersection(parent.range_);
  }

  // Sends the first attempt. The call may finish before this returns.
  void Start() { Send(); }
  // Starts a call again that finished with StaleReason::kFenced, and bypasses the fence.
  void RestartUnfenced();
  // `seen_index` is that of a read's response.
  void OnResponse(Status status, LogIndex seen_index = {});

  Owner* owner() const { return context_->owner; }
  const CollectionView& collection() const { return collection_; }
  const cluster::ShardInfo& shard() const { return *shard_; }
  // The hashes that the call is for. After a merge, the shard has others too.
  const HashRange& range() const { return range_; }
  cluster::ShardRoute Route() const { return {shard_->id, shard_->epoch.version, lookup_}; }
  // For a read that involves vectors. See ShardRoute::derived_fields_hash.
  cluster::ShardRoute RouteForVectors() const {
    return {shard_->id, shard_->epoch.version, lookup_, derived_fields_hash_,
            shard_->fence.version()};
  }
  // These are for cluster::ReadOptions.
  std::optional<LogIndex> view_index() const { return view_index_; }
  ViewLease view_lease() const {
    return context_->views != nullptr ? context_->views->lease() : ViewLease::kNone;
  }
  // The node and the time of the latest attempt.
  NodeId target() const { return target_; }
  TimePoint sent_at() const { return sent_at_; }
  // Writes only: an attempt ended without a response, so the write may have been applied or may
  // still be applied.
  bool maybe_applied() const { return maybe_applied_; }
  StaleReason stale_reason() const { return stale_reason_; }

 private:
  Core& core() const { return *context_->core; }
  // The number of replicas that can serve the call. They are the first of ShardInfo::copy.
  size_t replica_count() const {
    return context_->is_write ? shard_->replicas.size() : shard_->copy_count();
  }
  std::shared_ptr<ShardCall> KeepAlive() { return {owner()->shared_from_this(), this}; }
  bool ShouldRecordLatency() const;

  void Send();
  // If the request has a view of the shard that this call does not use yet, directs the next
  // attempt to it and returns true.
  bool AdoptView();
  NodeId NextTarget();
  void OnError(Status error);
  void Retry();
  void BackOff();
  void Reroute();
  void OnNewMap(const cluster::ClusterMapPtr& map);
  // Ends the call if its shard is sealed and `map` lists the targets. Returns whether it has.
  bool TurnToTargets(const cluster::ClusterMapPtr& map);
  // Both finish the call with `error_`. GiveUp is for an error that more time might have resolved.
  void Fail();
  void GiveUp();

  const Context* context_;
  CollectionView collection_;
  const cluster::ShardInfo* shard_;
  CatalogLookup lookup_;
  HashRange range_;
  uint64_t derived_fields_hash_;  // As the request began with. `collection_` may become newer.

  std::optional<LogIndex> view_index_;
  size_t first_replica_ = 0;  // An index for ShardInfo::copy.
  uint32_t attempt_count_ = 0;
  uint32_t corruption_count_ = 0;  // Consecutive attempts that failed with corruption.
  NodeId target_;
  TimePoint sent_at_;
  std::optional<NodeId> leader_;  // The leader hint from the last error.
  RetryWindow retry_window_;
  Status error_;  // Of the latest attempt that failed.
  // The error to report if the last attempt ends in a redirect to the leader. It is the last
  // DISK_FULL error if there was one, and otherwise the last UNAVAILABLE error.
  Status cause_;
  bool maybe_applied_ = false;
  StaleReason stale_reason_ = StaleReason::kNone;
};

}  // namespace vectron::gateway
