#include "standby/shard_follower.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/retry_window.h"
#include "model/write_codec.h"

namespace vectron::standby {
namespace {

// After a page that has caught up. The pause doubles while there are no changes.
constexpr std::chrono::milliseconds kPauseMin{50};
constexpr std::chrono::milliseconds kPauseMax{400};
// A page of some megabytes may cross a slow link. A dead one is noticed sooner, by its pings.
constexpr std::chrono::seconds kPageTimeout{60};

// Whether the error ends as soon as both sides have the same metadata, or the shard has a leader.
bool IsShortLived(const Status& error) {
  const Reason reason = ReasonOf(error);
  return reason == Reason::kConditionFailed || reason == Reason::kCollectionNotFound ||
         reason == Reason::kNotLeader || reason == Reason::kStaleEpoch ||
         reason == Reason::kShardNotFound || IsRecovering(error);
}

// Keeps of the primary's batches only what a page has, and checks that they are for `range`.
Status CheckBatches(const HashRange& range, internal::FeedPage* page) {
  for (internal::FeedBatch& batch : *page->mutable_batches()) {
    const HashRange own = DecodeRange(batch.range());
    if (own.first > own.last || !range.Contains(own))
      return Internal("the primary has sent changes that were not requested");
    internal::FeedBatch checked;
    *checked.mutable_range() = batch.range();
    if (batch.has_id_set_range()) *checked.mutable_id_set_range() = batch.id_set_range();
    checked.mutable_from_positions()->Swap(batch.mutable_from_positions());
    checked.mutable_to_positions()->Swap(batch.mutable_to_positions());
    checked.mutable_writes()->Swap(batch.mutable_writes());
    batch = std::move(checked);
  }
  return OkStatus();
}

// Puts all writes of points into one last batch. The changes to id sets come first, and leave the
// positions at `from`. It does no harm if they are repeated in their order after a failure.
Status JoinBatches(const HashRange& range, const FeedPositions& from, internal::FeedPage* page) {
  constexpr size_t kEntryBytesMax = 48 << 20;
  if (page->lacks_divided_parts() || page->ByteSizeLong() > kEntryBytesMax)
    return CursorExpiredError("a split has divided atomic batches that are far apart");
  internal::FeedBatch empty;
  ToProto(range, empty.mutable_range());
  *empty.mutable_from_positions() = *empty.mutable_to_positions() = from;
  internal::FeedBatch points = empty;
  Advance(*page, points.mutable_to_positions());
  auto batches = std::move(*page->mutable_batches());
  page->clear_batches();
  for (internal::FeedBatch& batch : batches) {
    for (internal::ShardCommand& write : *batch.mutable_writes()) {
      internal::FeedBatch* target = &points;
      if (write.has_change_id_set()) {
        target = &(*page->add_batches() = empty);
        *target->mutable_id_set_range() =
            batch.has_id_set_range() ? batch.id_set_range() : batch.range();
      }
      *target->add_writes() = std::move(write);
    }
  }
  *page->add_batches() = std::move(points);
  return OkStatus();
}

}  // namespace

Task<FeedPositions> SendToShard(const Context* context, cluster::ShardInfo shard,
                                internal::FeedBatch batch, size_t* leader) {
  constexpr std::chrono::seconds kTimeout{10};
  batch.set_fence_version(shard.fence.version());
  const std::string bytes = batch.SerializeAsString();
  const std::vector<cluster::ShardReplica>& replicas = shard.replicas;
  Status error = MakeError(Reason::kUnavailable, "the shard's nodes are unknown");
  for (size_t attempt = 0; attempt <= replicas.size() && !replicas.empty(); ++attempt) {
    cluster::WorkerApi* const worker =
        context->find_worker(replicas[*leader % replicas.size()].node);
    if (worker != nullptr) {
      const auto response = co_await context->Await<cluster::FeedResponse>([&](auto done) {
        worker->Feed({shard.id, bytes, context->Now() + kTimeout}, std::move(done));
      });
      internal::FeedProgress progress;
      if (response.ok() && progress.ParseFromString(response->progress))
        co_return std::move(*progress.mutable_positions());
      error = response.ok() ? Internal("the shard's response is malformed") : response.status();
      if (ReasonOf(error) == Reason::kOverloaded || IsRecovering(error)) break;
    }
    const auto hinted = std::find_if(replicas.begin(), replicas.end(), [&](const auto& replica) {
      return replica.node == LeaderHint(error);
    });
    *leader =
        hinted == replicas.end() ? *leader + 1 : static_cast<size_t>(hinted - replicas.begin());
  }
  co_return error;
}

void ShardFollower::Assign(std::optional<Assignment> assignment) {
  const auto settings_of = [](const Assignment& of) {
    return std::tuple(of.shard.fence, of.shard.epoch, of.request.feed().fence_version(),
                      of.request.feed().start(), of.primary);
  };
  const bool is_new =
      assignment.has_value() &&
      (!assignment_.has_value() || settings_of(*assignment) != settings_of(*assignment_));
  assignment_ = std::move(assignment);
  has_new_settings_ |= is_new;
  if (is_new && !is_active_) Schedule({});
}

void ShardFollower::Schedule(Duration delay) {
  context_.executor->Cancel(timer_);
  timer_ = context_.executor->RunAfter(delay, [weak = weak_from_this()] {
    const std::shared_ptr<ShardFollower> self = weak.lock();
    if (self == nullptr) return;
    self->is_active_ = true;
    self->turns_.waiting.push_back(weak);
    self->StartWaiting();
  });
}

void ShardFollower::StartWaiting() {
  while (turns_.free_count > 0 && !turns_.waiting.empty()) {
    const std::shared_ptr<ShardFollower> next = turns_.waiting.front().lock();
    turns_.waiting.pop_front();
    if (next == nullptr) continue;
    next->is_active_ = next->assignment_.has_value();
    if (!next->is_active_) continue;
    --turns_.free_count;
    next->Step(*next->assignment_).Start([next](const StatusOr<Duration>& pause) {
      ++next->turns_.free_count;
      next->is_active_ = false;
      next->error_ = IsShortLived(pause.status()) ? OkStatus() : pause.status();
      if (!pause.ok()) next->positions_.reset();
      const Duration retry = next->error_.ok() ? kPauseMin : kPauseMax;
      next->Schedule(next->has_new_settings_ ? Duration::zero() : pause.value_or(retry));
      next->StartWaiting();
    });
  }
}

Task<Duration> ShardFollower::Step(Assignment assignment) {
  // A recovery or a change of role may have changed the positions.
  if (std::exchange(has_new_settings_, false) || !positions_.has_value()) {
    internal::FeedBatch probe;
    VECTRON_CO_ASSIGN_OR_RETURN(
        positions_, co_await SendToShard(&context_, assignment.shard, std::move(probe), &leader_));
  }
  internal::FeedRead& read = *assignment.request.mutable_feed();
  ToProto(assignment.shard.range, read.mutable_range());
  *read.mutable_positions() = *positions_;
  read.set_bytes_max(context_.page_bytes);
  // Nobody sees the collection before its copy is complete.
  const bool is_visible = read.start() != internal::FeedRead::COPY;
  if (is_visible) *read.mutable_atomic_range() = read.range();
  const Completion completion{context_.Now(), read.fence_version()};
  VECTRON_CO_ASSIGN_OR_RETURN(
      internal::FeedPage page, co_await context_.Await<internal::FeedPage>([&](auto done) {
        assignment.primary->Call<internal::FeedPage>(kReadChangesMethod, assignment.request,
                                                     kPageTimeout, std::move(done));
      }));
  VECTRON_CO_RETURN_IF_ERROR(CheckBatches(assignment.shard.range, &page));
  if (is_visible && page.has_divided_batches())
    VECTRON_CO_RETURN_IF_ERROR(JoinBatches(assignment.shard.range, *positions_, &page));
  for (internal::FeedBatch& batch : *page.mutable_batches()) {
    const bool is_large = batch.ByteSizeLong() > 2 * context_.page_bytes;
    const Status applied = co_await Apply(assignment.shard, std::move(batch));
    // Sending it again would not help, but a new copy starts after it.
    const Reason reason = ReasonOf(applied);
    if (is_visible &&
        (reason == Reason::kInvalidArgument || (is_large && reason == Reason::kMemoryFull)))
      co_return CursorExpiredError("the standby rejects a change: " +
                                   std::string(applied.message()));
    VECTRON_CO_RETURN_IF_ERROR(applied);
  }
  if (!page.has_caught_up()) co_return Duration::zero();
  completion_ = completion;
  idle_pause_ = page.batches().empty() ? std::clamp<Duration>(2 * idle_pause_, kPauseMin, kPauseMax)
                                       : kPauseMin;
  co_return idle_pause_;
}

Task<> ShardFollower::Apply(const cluster::ShardInfo& shard, internal::FeedBatch received) {
  const FeedPositions& expected = received.to_positions();
  const HashRange range = DecodeRange(received.range());
  while (true) {
    StatusOr<FeedPositions> positions = co_await SendToShard(&context_, shard, received, &leader_);
    if (positions.ok()) {
      positions_ = *std::move(positions);
      break;
    }
    if (ReasonOf(positions.status()) != Reason::kOverloaded || !assignment_.has_value())
      co_return positions.status();
    VECTRON_CO_RETURN_IF_ERROR(co_await context_.Sleep(kPauseMin));  // The shard is indexing.
  }
  if (AreSamePositions(PositionsWithin(*positions_, range), expected)) co_return OkStatus();
  co_return MakeError(Reason::kConditionFailed, "the shard has received another batch");
}

}  // namespace vectron::standby
