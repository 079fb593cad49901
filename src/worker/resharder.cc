#include "worker/resharder.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "base/logging.h"
#include "model/resharding.h"
#include "model/write_codec.h"
#include "shard/apply/command.h"
#include "shard/maintenance/feed_reader.h"

namespace vectron::worker {
namespace {

using internal::FeedCursor;
using internal::Handover;

constexpr std::chrono::milliseconds kFeedPollPeriod{20};
constexpr std::chrono::milliseconds kFeedProbePeriod{100};
// Each attempt reads a whole batch, and a target that refuses it has seconds of work left.
constexpr std::chrono::milliseconds kFeedBacklogPeriod{250};
constexpr std::chrono::seconds kFeedTimeout{3};
// While a feed is behind, clients may make one change for this many points or changes that it
// sends. A source therefore grows by at most a third before it is replaced.
constexpr uint64_t kFeedWorkPerChange = 4;

uint64_t WorkOf(const FeedCursor& cursor) { return cursor.scanned_count() + cursor.change(); }

uint64_t LagOf(const FeedCursor& cursor, const internal::ReshardingState& state) {
  if (cursor.phase() == FeedCursor::ENDED) return 0;
  return state.change_count() - std::min(state.change_count(), cursor.change());
}

bool HasCaughtUp(const FeedCursor& cursor, const internal::ReshardingState& state,
                 uint64_t lag_max) {
  // After the points, the key is set only in the middle of an id set.
  return cursor.phase() != FeedCursor::POINTS && cursor.key().empty() &&
         LagOf(cursor, state) <= lag_max;
}

// Returns the targets that overlap `range`.
google::protobuf::RepeatedPtrField<Handover::Target> TargetsOf(
    const cluster::CollectionInfo& collection, const HashRange& range) {
  google::protobuf::RepeatedPtrField<Handover::Target> targets;
  for (const cluster::ShardInfo& shard : collection.resharding->targets) {
    if (!shard.range.Overlaps(range)) continue;
    Handover::Target* target = targets.Add();
    target->set_shard(shard.id.value());
    ToProto(shard.range, target->mutable_range());
    for (const cluster::ShardReplica& replica : shard.replicas)
      target->add_nodes(replica.node.value());
    target->set_source_count(static_cast<uint32_t>(
        std::count_if(collection.shards.begin(), collection.shards.end(),
                      [&](const auto& source) { return source.range.Overlaps(shard.range); })));
  }
  return targets;
}

// Returns a batch that makes a filling shard filled: it ends the feed of a source that does not
// exist, and counts only the sources that have ended. It has no effect on a filled shard.
internal::FeedBatch EndOfFeeds(const internal::ReshardingState& state) {
  internal::FeedBatch batch;
  batch.mutable_to()->set_phase(FeedCursor::ENDED);
  batch.set_source_count(1);
  ToProto(HashRange(), batch.mutable_range());  // No cursor of a source is valid any more.
  for (const auto& [source, cursor] : state.cursors()) {
    if (source == batch.source()) {
      *batch.mutable_from() = cursor;  // An earlier attempt raced with a source's last batch.
    } else if (cursor.phase() == FeedCursor::ENDED) {
      batch.set_source_count(batch.source_count() + 1);
    }
  }
  return batch;
}

}  // namespace

Resharder::Resharder(Environment environment)
    : environment_(std::move(environment)),
      executor_(std::make_shared<TimerQueue>(environment_.runtime, "reshard")) {}

void Resharder::SetMap(cluster::ClusterMapPtr map) {
  executor_->Post([this, map = std::move(map)] { map_ = map; });
}

void Resharder::Wake(ShardId source) {
  executor_->Post([this, source] {
    if (sources_.try_emplace(source).second) Poll(source);
  });
}

cluster::FeedReport Resharder::ReportOf(ShardId source) const {
  MutexLock lock(mutex_);
  const auto found = progress_.find(source);
  return found == progress_.end() ? cluster::FeedReport() : found->second.report;
}

bool Resharder::ShouldSlowWrites(ShardId source) const {
  MutexLock lock(mutex_);
  const auto found = progress_.find(source);
  return found != progress_.end() && found->second.should_slow_writes;
}

void Resharder::Poll(ShardId id) {
  if (Advance(id, &sources_.at(id))) {
    executor_->RunAfter(kFeedPollPeriod, [this, id] { Poll(id); });
    return;
  }
  sources_.erase(id);
  MutexLock lock(mutex_);
  progress_.erase(id);
}

bool Resharder::Advance(ShardId id, Source* source) {
  const HostedShardPtr hosted = environment_.table->Find(id);
  const StatusOr<consensus::GroupStatus> group = environment_.host->GetStatus(GroupOf(id));
  if (hosted == nullptr || !group.ok() || !group->is_leader) return false;
  const shard::AppliedState applied = hosted->shard->applied();
  const internal::ReshardingState& state = applied.resharding;
  const shard::ShardDescriptorPtr& descriptor = applied.descriptor;
  if (descriptor == nullptr) return false;
  if (state.is_filling() && hosted->role != ReshardingRole::kTarget && !source->is_proposing) {
    Propose(*hosted, shard::EncodeFeedCommand(EndOfFeeds(state), *descriptor), source);
  }
  const auto& targets = state.handover().targets();
  std::erase_if(source->feeds, [&](const auto& entry) {
    return targets.empty() || entry.first.value() < targets[0].shard();
  });
  for (const Handover::Target& target : targets) source->feeds.try_emplace(ShardId(target.shard()));

  Handover next = NextHandover(*hosted, state, *source);
  if (!next.targets().empty() && hosted->MayHaveLostSeal(applied)) next.set_is_sealed(true);
  if (!source->is_proposing && next.SerializeAsString() != state.handover().SerializeAsString()) {
    Propose(*hosted, shard::EncodeHandoverCommand(std::move(next), *descriptor), source);
  }
  for (const Handover::Target& target : targets) {
    Send(*hosted, target, &source->feeds.at(ShardId(target.shard())));
  }
  MutexLock lock(mutex_);
  progress_[id] = ProgressOf(state, *source);
  return !targets.empty() || source->is_proposing;
}

Handover Resharder::NextHandover(const HostedShard& hosted, const internal::ReshardingState& state,
                                 const Source& source) const {
  const Handover& current = state.handover();
  Handover next = current;
  bool is_switching = false;
  if (map_ != nullptr && map_->version >= current.map_version()) {
    next.clear_targets();
    const auto* const collection = map_->FindSame(hosted.collection->name, hosted.info.collection);
    if (collection == nullptr) return current;  // If it is undeleted, the resharding continues.
    if (collection->IsSource(hosted.info.id)) {
      *next.mutable_targets() = TargetsOf(*collection, hosted.info.range);
      is_switching = collection->resharding->is_switching;
    }
    if (current.is_sealed() && next.targets().empty()) return current;  // about to be deleted
    if (next.SerializeAsString() != current.SerializeAsString()) {
      next.set_map_version(map_->version);
      return next;
    }
  }
  const bool has_sealed_sibling =
      std::any_of(source.feeds.begin(), source.feeds.end(),
                  [](const auto& entry) { return entry.second.has_sealed_source; });
  if (has_sealed_sibling || (is_switching && ProgressOf(state, source).report.has_caught_up)) {
    next.set_is_sealed(true);
  }
  return next;
}

void Resharder::Propose(const HostedShard& hosted, std::string command, Source* source) {
  source->is_proposing = true;
  environment_.host->Propose(hosted.group(), {{}, std::move(command), DiskSpaceUse::kEssential},
                             environment_.runtime->Now() + kFeedTimeout,
                             PostingTo<consensus::ProposalResult>(
                                 executor_, [this, id = hosted.info.id](const auto& result) {
                                   const auto found = sources_.find(id);
                                   if (found == sources_.end()) return;
                                   found->second.is_proposing = false;
                                   if (result.ok()) Advance(id, &found->second);
                                 }));
}

void Resharder::Send(const HostedShard& hosted, const Handover::Target& target, Feed* feed) {
  const TimePoint now = environment_.runtime->Now();
  if (feed->is_in_flight || now < feed->not_before) return;
  const HashRange range = DecodeRange(target.range()).Intersection(hosted.info.range);
  internal::FeedBatch batch;
  batch.set_source(hosted.info.id.value());
  batch.set_source_count(target.source_count());
  ToProto(range, batch.mutable_range());
  if (feed->cursor.has_value() && feed->cursor->phase() != FeedCursor::ENDED) {
    *batch.mutable_from() = *feed->cursor;
    Status read = shard::ReadFeedBatch(*hosted.shard, range, &batch);
    if (ReasonOf(read) == Reason::kStaleEpoch && hosted.role == ReshardingRole::kSwitchingSource) {
      batch.mutable_to();  // An empty cursor is the start of the feed.
      batch.set_is_sealed(true);
    } else if (!read.ok()) {
      feed->error = std::move(read);
      feed->not_before = now + kFeedProbePeriod;
      return;
    }
  }
  if (!batch.has_to() && now < feed->next_probe) return;

  const NodeId node(target.nodes(static_cast<int>(feed->node % target.nodes().size())));
  auto done = PostingTo<cluster::FeedResponse>(
      executor_, [this, id = hosted.info.id, target](const auto& response) {
        OnResponse(id, target, response);
      });
  feed->is_in_flight = true;
  cluster::WorkerApi* const worker = environment_.find_worker(node);
  if (worker == nullptr) return done(MakeError(Reason::kUnavailable, "the node is unknown"));
  worker->Feed({ShardId(target.shard()), batch.SerializeAsString(), now + kFeedTimeout},
               std::move(done));
}

void Resharder::OnResponse(ShardId id, const Handover::Target& target,
                           const StatusOr<cluster::FeedResponse>& response) {
  const auto source = sources_.find(id);
  if (source == sources_.end() || !source->second.feeds.contains(ShardId(target.shard()))) return;
  Feed& feed = source->second.feeds.at(ShardId(target.shard()));
  const TimePoint now = environment_.runtime->Now();
  feed.is_in_flight = false;
  feed.error = response.status();
  internal::FeedProgress progress;
  if (response.ok() && !progress.ParseFromString(response->progress)) {
    feed.error = Internal("the target's response is malformed");
  }

  if (ReasonOf(feed.error) == Reason::kOverloaded) {
    feed.error = OkStatus();  // The target is indexing.
    feed.not_before = now + kFeedBacklogPeriod;
  } else if (!feed.error.ok()) {
    VECTRON_LOG_DEBUG("worker: feed of shard {}: {}", target.shard(), feed.error.ToString());
    const auto& nodes = target.nodes();
    const auto leader =
        std::find(nodes.begin(), nodes.end(), LeaderHint(feed.error).value_or(NodeId()).value());
    feed.node = leader == nodes.end() ? feed.node + 1 : static_cast<size_t>(leader - nodes.begin());
    feed.not_before = now + kFeedPollPeriod;
  } else {
    const HostedShardPtr hosted = environment_.table->Find(id);
    if (hosted == nullptr) return;
    const internal::ReshardingState state = hosted->shard->applied().resharding;
    if (!feed.cursor.has_value()) {
      feed.first_work = WorkOf(progress.cursor());
      feed.first_change_count = state.change_count();
    }
    feed.cursor = progress.cursor();
    feed.has_sealed_source = progress.has_sealed_source();
    feed.next_probe = now + kFeedProbePeriod;
    // A feed that has caught up waits for the next poll, instead of sending a batch for each write.
    if (state.handover().is_sealed() || !HasCaughtUp(*feed.cursor, state, kFeedLagMax / 10)) {
      Advance(id, &source->second);
    }
  }
}

Resharder::Progress Resharder::ProgressOf(const internal::ReshardingState& state,
                                          const Source& source) {
  if (source.feeds.empty()) return {};
  Progress progress{{.first_target = source.feeds.begin()->first,
                     .has_caught_up = true,
                     .scanned_count = UINT64_MAX}};
  cluster::FeedReport& report = progress.report;
  bool is_outpaced = false;

  bool is_failing = false;
  for (const auto& [target, feed] : source.feeds) {
    const FeedCursor cursor = feed.cursor.value_or(FeedCursor());
    report.has_caught_up &= feed.error.ok() && HasCaughtUp(cursor, state, kFeedLagMax);
    report.is_broken |= ReasonOf(feed.error) == Reason::kStaleEpoch;
    report.scanned_count = std::min(report.scanned_count, cursor.scanned_count());
    is_failing |= !feed.error.ok();
    if (!feed.error.ok() && ReasonOf(feed.error) != Reason::kNotLeader) {
      report.error = std::string(feed.error.message());
    }
    is_outpaced |= feed.cursor.has_value() && LagOf(cursor, state) > kFeedLagMax &&
                   kFeedWorkPerChange * state.change_count() + feed.first_work >
                       kFeedWorkPerChange * feed.first_change_count + WorkOf(cursor);
  }
  // Slowing clients down does not help a feed that fails.
  progress.should_slow_writes = is_outpaced && !is_failing;
  return progress;
}

}  // namespace vectron::worker
