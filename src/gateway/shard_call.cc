#include "gateway/shard_call.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "gateway/retry.h"
#include "model/derived_vectors.h"
#include "model/resharding.h"

namespace vectron::gateway {

Status MetadataChangedError(std::string_view collection) {
  return MakeError(
      Reason::kUnavailable,
      fmt::format("collection '{}' was changed or replaced during the request; retry the request",
                  collection));
}

ShardCall::ShardCall(const Context* context, CollectionView collection,
                     const cluster::ShardInfo* shard, CatalogLookup lookup)
    : context_(context),
      collection_(std::move(collection)),
      shard_(shard),
      lookup_(lookup),
      range_(shard->range),
      derived_fields_hash_(HashDerivedFields(collection_->config.vectors)) {}

void ShardCall::ChooseReadReplica(uint64_t ranking_seed) {
  if (AdoptView()) return;
  first_replica_ = core().replica_selector().Choose(*shard_, ranking_seed, core().clock().Now());
}

bool ShardCall::AdoptView() {
  if (context_->views == nullptr || view_index_.has_value()) return false;
  const std::optional<ShardViews::View> view = context_->views->Find(*shard_);
  if (!view.has_value()) return false;
  view_index_ = view->index;
  attempt_count_ = 0;
  leader_.reset();
  for (size_t i = 0; i < replica_count(); ++i) {
    if (shard_->copy(i).node == view->node) first_replica_ = i;
  }
  return true;
}

void ShardCall::RestartUnfenced() {
  lookup_ = {};
  stale_reason_ = StaleReason::kNone;
  Send();
}

// Whether the latency is reported to the ReplicaSelector as a measure of node load. The fetch phase
// of a search is excluded, because it is much cheaper than other reads and would make the node look
// faster than it is.
bool ShardCall::ShouldRecordLatency() const {
  return !context_->is_write && replica_count() > 1 && !context_->is_fetch_phase;
}

void ShardCall::Send() {
  if (context_->options->cancelled != nullptr && *context_->options->cancelled) {
    return OnError(MakeError(Reason::kCancelled, "the client cancelled the request"));
  }
  if (replica_count() == 0) {
    return OnError(MakeError(Reason::kUnavailable, "the shard has no replicas"));
  }
  AdoptView();
  target_ = NextTarget();
  ++attempt_count_;
  cluster::WorkerApi* worker = core().options().find_worker(target_);
  if (worker == nullptr) {
    return OnError(
        MakeError(Reason::kUnavailable, fmt::format("unknown node {}", target_.value())));
  }
  sent_at_ = core().clock().Now();
  owner()->SendAttempt(this, *worker);
}

NodeId ShardCall::NextTarget() {
  const auto& replicas = shard_->replicas;
  if (replica_count() == 1) return replicas[0].node;
  std::optional<NodeId> leader = std::exchange(leader_, std::nullopt);
  if (!leader.has_value() && context_->is_write && attempt_count_ == 0) {
    leader = core().leaders().Find(shard_->id);
  }
  for (const cluster::ShardReplica& replica : replicas) {
    if (replica.node == leader) return replica.node;
  }
  return shard_->copy((first_replica_ + attempt_count_) % replica_count()).node;
}

void ShardCall::OnResponse(Status status, LogIndex seen_index) {
  if (ShouldRecordLatency()) {
    core().replica_selector().RecordLatency(target_, sent_at_, core().clock().Now());
  }
  if (status.ok() && context_->views != nullptr) {
    status = context_->views->Record(*shard_, {seen_index, target_});
    if (!status.ok() && AdoptView()) return Send();
  }
  if (!status.ok()) return OnError(std::move(status));
  if (context_->is_write && replica_count() > 1) core().leaders().Set(shard_->id, target_);
  owner()->OnFinished(this, OkStatus());
}

void ShardCall::OnError(Status error) {
  error_ = std::move(error);
  if (IsFenced(error_)) {
    core().metrics().RecordRetry(error_);
    maybe_applied_ = false;
    stale_reason_ = StaleReason::kFenced;
    return owner()->OnFinished(this, MetadataChangedError(context_->collection));
  }
  if (context_->is_write && IsOutcomeUnknown(error_)) maybe_applied_ = true;
  if (ReasonOf(error_) == Reason::kDiskFull ||
      (ReasonOf(error_) == Reason::kUnavailable && ReasonOf(cause_) != Reason::kDiskFull)) {
    cause_ = error_;
  }
  retry_window_.RecordFailure(error_, core().clock().Now());
  const RetryAction action = ClassifyError(error_, context_->is_write, replica_count());
  if (action == RetryAction::kDoNotRetry) return Fail();
  core().metrics().RecordRetry(error_);
  if (action == RetryAction::kRetry) return Retry();
  if (!TurnToTargets(core().routing().Map())) Reroute();
}

bool ShardCall::TurnToTargets(const cluster::ClusterMapPtr& map) {
  if (!IsSealed(error_)) return false;
  const CollectionView latest = FindSameCollection(map, *collection_.info);
  if (!latest || !latest->IsSource(shard_->id)) return false;
  owner()->OnResharded(this, WithShardsOf(collection_, latest, /*is_switched=*/true));
  return true;
}

void ShardCall::Retry() {
  corruption_count_ = IsDataCorruption(error_) ? corruption_count_ + 1 : 0;
  if (corruption_count_ > replica_count()) return Fail();
  if (context_->options->allow_partial && attempt_count_ > replica_count()) return GiveUp();
  const std::optional<NodeId> leader = LeaderHint(error_);
  if (leader.has_value() && *leader != target_) leader_ = leader;
  // Try each replica without delay, and back off between rounds.
  if (replica_count() > 1 && attempt_count_ % replica_count() != 0) return Send();
  BackOff();
}

void ShardCall::BackOff() {
  const size_t rounds = attempt_count_ / std::max<size_t>(replica_count(), 1);
  const TimePoint when = core().clock().Now() + core().Backoff(static_cast<uint32_t>(rounds));
  if (when >= context_->deadline || retry_window_.IsExhausted()) return GiveUp();
  core().timers().RunAt(when, [self = KeepAlive()] { self->Send(); });
}

void ShardCall::Reroute() {
  if (context_->options->allow_partial && attempt_count_ > replica_count() + 2) return GiveUp();
  // Limit the wait for a new cluster map. If the placement driver is down, a retry with the old
  // map may still succeed on another replica.
  constexpr std::chrono::seconds kRefreshTimeout{1};
  const Deadline deadline = std::min(context_->deadline, core().clock().Now() + kRefreshTimeout);
  core().routing().RefreshIfStale(
      collection_.map->version, deadline,
      [self = KeepAlive()](const StatusOr<cluster::ClusterMapPtr>& map) {
        map.ok() ? self->OnNewMap(*map) : self->BackOff();
      });
}

void ShardCall::OnNewMap(const cluster::ClusterMapPtr& map) {
  CollectionView latest = FindSameCollection(map, *collection_.info);
  if (!latest) {
    stale_reason_ = StaleReason::kDropped;
    const std::string_view name = context_->collection;
    error_ = FindCollectionInMap(map, name) ? MetadataChangedError(name) : CollectionNotFound(name);
    return Fail();
  }
  if (TurnToTargets(map)) return;
  const cluster::ShardInfo* const shard = latest->FindShard(shard_->id);
  if (shard == nullptr) {
    return owner()->OnResharded(this, WithShardsOf(collection_, latest, /*is_switched=*/false));
  }

  const bool replicas_changed =
      shard->epoch != shard_->epoch || shard->replicas != shard_->replicas;
  shard_ = shard;
  collection_ = std::move(latest);
  replicas_changed ? Send() : BackOff();
}

void ShardCall::Fail() {
  // If an earlier attempt of a write got no response, a later error normally leaves the outcome
  // unknown. These are the exceptions. The shard returns them only after applying the write's log
  // entry, and retries are deduplicated, so they are the result of all attempts.
  const Reason reason = ReasonOf(error_);
  const bool is_outcome = reason == Reason::kPointNotFound || reason == Reason::kQuotaExceeded ||
                          reason == Reason::kConditionFailed || !RejectedTenantsOf(error_).empty();
  if (maybe_applied_ && !is_outcome) return GiveUp();
  maybe_applied_ = false;
  owner()->OnFinished(this, AnnotateWithShard(*shard_, error_));
}

void ShardCall::GiveUp() {
  // A follower's redirect does not explain why the request failed, so report the earlier error.
  const Status& last = LeaderHint(error_) && !cause_.ok() ? cause_ : error_;
  owner()->OnFinished(this,
                      RetriesExhaustedError(*shard_, last, context_->is_write, maybe_applied_));
}

}  // namespace vectron::gateway
