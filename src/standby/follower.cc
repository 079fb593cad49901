#include "standby/follower.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/logging.h"

namespace vectron::standby {

Duration ProgressPeriodOf(const cluster::ClusterMap& map) {
  // Each commit sends the whole map to every node.
  constexpr std::chrono::milliseconds kPeriodPerCollection{10};
  return std::max<Duration>(std::chrono::seconds(1),
                            std::ssize(map.collections) * kPeriodPerCollection);
}

Task<> Follower::Run(cluster::ClusterMapPtr map) {
  constexpr std::chrono::milliseconds kPollPeriod{100};
  // Writes wait during a switch.
  constexpr std::chrono::milliseconds kSwitchPollPeriod{10};
  map_ = std::move(map);
  while (true) {
    if (const auto cached = context_.cached_map(); cached && cached->version > map_->version)
      map_ = cached;
    if (may_have_newer_map_) {
      const StatusOr<cluster::ClusterMapPtr> current = co_await context_.ReadMap();
      may_have_newer_map_ = !current.ok();
      map_ = current.value_or(map_);
    }
    if (!map_->standby.is_standby() || standby().owner() != context_.owner_id) break;
    const StatusOr<bool> has_changed = co_await Step();
    if (has_changed.value_or(false) && context_.Now() < next_record_ + kCallTimeout) continue;
    if (context_.Now() >= next_record_)
      (co_await RecordProgress(has_changed.status())).IgnoreError();
    const bool is_switching = has_changed.ok() && (standby().stage() != Standby::FOLLOWING ||
                                                   catalog_.standby.stage() == Standby::DEMOTED);
    VECTRON_CO_RETURN_IF_ERROR(
        co_await context_.Sleep(is_switching ? kSwitchPollPeriod : kPollPeriod));
  }
  for (const auto& entry : shards_) entry.second->Assign(std::nullopt);
  co_return OkStatus();
}

Task<bool> Follower::Step() {
  const Status read = co_await ReadRemoteCatalog();
  if (standby().stage() == Standby::DEMOTED) {
    VECTRON_CO_ASSIGN_OR_RETURN(const bool is_cancelled, co_await CancelSwitchIfOverdue());
    if (is_cancelled) co_return true;
  }
  VECTRON_CO_RETURN_IF_ERROR(read);
  if (standby().stage() == Standby::DEMOTED) co_return co_await HandOver();
  co_return co_await Follow();
}

Task<> Follower::ReadRemoteCatalog() {
  Standby settings;
  *settings.mutable_remote() = standby().remote();
  *settings.mutable_collections() = standby().collections();
  if (remote_ == nullptr || connected_as_ != settings.SerializeAsString()) {
    VECTRON_CO_ASSIGN_OR_RETURN(remote_,
                                RemoteCluster::Open(standby().remote(), context_.runtime, loop_));
    connected_as_ = settings.SerializeAsString();
    catalog_ = {};
    complete_at_.reset();
  }
  peer::DescribeRequest request;
  request.set_known_map_version(catalog_.map_version);
  const TimePoint sent_at = context_.Now();
  VECTRON_CO_ASSIGN_OR_RETURN(const peer::Description description,
                              co_await context_.Await<peer::Description>([&](auto done) {
                                remote_->Call<peer::Description>(kDescribeMethod, request,
                                                                 kCallTimeout, std::move(done));
                              }));
  // Mirroring an empty cluster that has taken the address would drop every collection.
  if (description.cluster_id() != standby().remote_id()) {
    co_return InvalidArgument(
        fmt::format("the address {} belongs to cluster {}, and no longer to {}",
                    standby().remote().address(), description.cluster_id(), standby().remote_id()));
  }
  if (description.map_version() != catalog_.map_version) {
    VECTRON_CO_ASSIGN_OR_RETURN(catalog_, RemoteCatalog::Of(description));
  }
  catalog_read_at_ = sent_at;
  co_return OkStatus();
}

Task<bool> Follower::Follow() {
  const Standby& other = catalog_.standby;
  const bool is_paired =
      other.stage() != Standby::PRIMARY && other.remote_id() == context_.cluster_id;
  const bool is_handing_over = is_paired && other.stage() == Standby::DEMOTED;
  if (standby().stage() == Standby::DRAINED) {
    if (!is_paired || other.switch_id() != standby().switch_id())
      co_return co_await EnterStage(Standby::FOLLOWING);
    if (is_handing_over) co_return false;
    VECTRON_LOG_INFO("standby: this cluster is now the primary");
    cluster::ChangeStandby promotion = PlanPromotion(*map_);
    promotion.standby.message.clear_complete_at_ms();  // Nothing was lost.
    co_return co_await Commit(std::move(promotion));
  }
  const Status shard_error = CollectResults();
  if (results_.has_lost_writes || catalog_.map_version < standby().remote_map_version() ||
      standby().is_ahead()) {
    co_return co_await StayAhead();
  }
  MirrorPlan plan = PlanMirrors(*map_, catalog_, results_);
  AssignFeeds(plan, internal::FeedRead::NOWHERE);
  if (plan.has_change() || plan.creation.has_value()) co_return co_await Carry(std::move(plan));
  if (other.stage() != Standby::PRIMARY && !is_handing_over) {
    co_return InvalidArgument(fmt::format(
        "the primary is now a standby of {}; promote this cluster, and let it follow that one",
        other.remote().address()));
  }
  if (plan.is_complete()) {
    const std::optional<TimePoint> complete_at = CompleteAt(plan, /*is_exact=*/false);
    if (complete_at > recorded_complete_at_) complete_at_ = complete_at;
    const auto is_read_only = [](const MirrorFeed& feed) { return feed.source->is_mirror(); };
    if (is_handing_over && std::all_of(plan.feeds.begin(), plan.feeds.end(), is_read_only) &&
        CompleteAt(plan, /*is_exact=*/true).has_value()) {
      co_return co_await EnterStage(Standby::DRAINED);
    }
  }
  VECTRON_CO_RETURN_IF_ERROR(plan.conflict);
  VECTRON_CO_RETURN_IF_ERROR(shard_error);
  co_return false;
}

Task<bool> Follower::StayAhead() {
  AssignFeeds(MirrorPlan(), internal::FeedRead::NOWHERE);
  if (!standby().is_ahead()) {
    cluster::ChangeStandby change{map_->standby};
    change.standby.message.set_is_ahead(true);
    co_return co_await Commit(std::move(change));
  }
  co_return InvalidArgument(
      "the primary has gone back to an earlier state, and lacks data that this cluster has; either "
      "promote this cluster, or discard its data with `vectron standby follow --replace`");
}

Task<bool> Follower::CancelSwitchIfOverdue() {
  if (std::exchange(switch_id_, standby().switch_id()) != standby().switch_id())
    switch_seen_at_ = context_.Now();
  // If the standby was promoted by hand, this cluster must not take writes again.
  const bool is_promoted =
      catalog_.map_version != 0 && catalog_.standby.stage() == Standby::PRIMARY;
  if (is_promoted ||
      context_.Now() - switch_seen_at_ < std::chrono::milliseconds(standby().switch_timeout_ms()))
    co_return false;
  VECTRON_LOG_WARN("standby: cancelling the switch, which has not ended in time");
  co_return co_await Commit(PlanCancellation(*map_));
}

Task<bool> Follower::HandOver() {
  const Standby& other = catalog_.standby;
  if (other.stage() == Standby::PRIMARY || other.remote_id() != context_.cluster_id) {
    AssignFeeds(MirrorPlan(), internal::FeedRead::NOW);
    co_return InvalidArgument(
        "the other cluster was promoted before the switch ended, and may lack writes of this one; "
        "promote this cluster, and treat it as a primary that has returned");
  }
  MirrorPlan plan = PlanDemotion(*map_, context_.cluster_id, catalog_);
  // Until then, the ends of its logs are not where this cluster's data is.
  const bool is_drained =
      other.stage() == Standby::DRAINED && other.switch_id() == standby().switch_id();
  if (!is_drained) plan.feeds.clear();
  AssignFeeds(plan, internal::FeedRead::NOW);
  if (plan.has_change()) co_return co_await Carry(std::move(plan));
  if (is_drained && CompleteAt(plan, /*is_exact=*/true).has_value())
    co_return co_await EnterStage(Standby::FOLLOWING);
  VECTRON_CO_RETURN_IF_ERROR(CollectResults());
  co_return false;
}

Task<bool> Follower::Carry(MirrorPlan plan) {
  if (plan.has_change()) {
    if (!plan.change.drop.empty() && !IsStagingName(plan.change.drop))
      VECTRON_LOG_INFO("standby: dropping or replacing collection '{}'", plan.change.drop);
    plan.change.standby = map_->standby;
    for (const std::string& name : plan.new_names)
      plan.change.standby.message.add_collections(name);
    co_return co_await Commit(std::move(plan.change));
  }
  const std::string name =
      std::exchange(plan.creation->config.name, MakeStagingName(context_.runtime->NewSeed()));
  VECTRON_LOG_INFO("standby: copying collection '{}'", name);
  may_have_newer_map_ = true;
  const auto created = co_await context_.Await<cluster::CollectionInfo>([&](auto done) {
    context_.placement->CreateCollection(*std::move(plan.creation), context_.Now() + kCallTimeout,
                                         std::move(done));
  });
  VECTRON_CO_RETURN_IF_ERROR(Annotate(created.status(), fmt::format("creating '{}'", name)));
  co_return true;
}

Task<bool> Follower::Commit(cluster::ChangeStandby change) {
  if (Standby& next = change.standby.message;
      change.standby.is_standby() && next.remote_id() == catalog_.cluster_id)
    next.set_remote_map_version(std::max(next.remote_map_version(), catalog_.map_version));
  const StatusOr<uint64_t> version = co_await context_.Commit(map_, std::move(change));
  may_have_newer_map_ = true;
  if (ReasonOf(version.status()) != Reason::kConditionFailed)
    VECTRON_CO_RETURN_IF_ERROR(version.status());
  co_return true;
}

Task<bool> Follower::EnterStage(Standby::Stage stage) {
  VECTRON_LOG_INFO("standby: entering the stage {}", Standby::Stage_Name(stage));
  cluster::ChangeStandby change{map_->standby};
  change.standby.message.set_stage(stage);
  if (stage == Standby::DRAINED) change.standby.message.set_switch_id(catalog_.standby.switch_id());
  co_return co_await Commit(std::move(change));
}

Task<bool> Follower::RecordProgress(Status problem) {
  constexpr size_t kErrorBytesMax = 1'000;
  next_record_ = context_.Now() + ProgressPeriodOf(*map_);
  if (may_have_newer_map_) {
    VECTRON_CO_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr current, co_await context_.ReadMap());
    // An operator may have changed what the progress refers to.
    Standby before = standby();
    Standby after = current->standby.message;
    before.set_revision(after.revision());
    if (before.SerializeAsString() != after.SerializeAsString()) co_return false;
    map_ = current;
  }
  cluster::ChangeStandby change{map_->standby};
  Standby& next = change.standby.message;
  next.set_error(std::string(problem.message().substr(0, kErrorBytesMax)));
  if (!problem.ok() && next.error() != standby().error())
    VECTRON_LOG_WARN("standby: {}", next.error());
  if (const std::optional<TimePoint> complete_at = std::exchange(complete_at_, std::nullopt)) {
    const auto age = std::chrono::ceil<std::chrono::milliseconds>(context_.Now() - *complete_at);
    next.set_complete_at_ms(context_.runtime->WallTimeMs() - age.count());
    recorded_complete_at_ = *complete_at;
  }
  co_return co_await Commit(std::move(change));
}

void Follower::AssignFeeds(const MirrorPlan& plan, internal::FeedRead::Start start) {
  auto previous = std::exchange(shards_, {});
  for (const auto& [mirror, source] : plan.feeds) {
    peer::ReadChangesRequest request;
    request.set_cluster_id(catalog_.cluster_id);
    request.set_collection(source->config.name);
    internal::FeedRead& read = *request.mutable_feed();
    read.set_collection_id(source->id.value());
    read.set_start(IsStagingName(mirror->config.name) ? internal::FeedRead::COPY : start);
    read.set_map_version(catalog_.map_version);
    read.set_fence_version(source->fence_version());
    for (const cluster::ShardInfo& shard : mirror->shards) {
      shards_.insert(previous.extract(shard.id));
      std::shared_ptr<ShardFollower>& follower = shards_[shard.id];
      if (follower == nullptr) follower = std::make_shared<ShardFollower>(&context_, turns_);
      follower->Assign(ShardFollower::Assignment{shard, remote_, request});
    }
  }
  for (const auto& entry : previous) entry.second->Assign(std::nullopt);
}

Status Follower::CollectResults() {
  Status first_error;
  FeedResults results;
  for (const auto& [name, info] : map_->collections) {
    if (!info.is_mirror()) continue;
    bool has_caught_up = true;
    bool has_expired = results_.expired.contains(info.id);
    for (const cluster::ShardInfo& shard : info.shards) {
      const auto found = shards_.find(shard.id);
      has_caught_up &= found != shards_.end() && found->second->completion().has_value();
      if (found == shards_.end()) continue;
      const Status& error = found->second->error();
      if (ReasonOf(error) == Reason::kCursorExpired && !std::exchange(has_expired, true))
        VECTRON_LOG_WARN("standby: collection '{}': {}", name, std::string(error.message()));
      results.has_lost_writes |= !IsStagingName(name) && IsLostWritesError(error);
      first_error.Update(Annotate(error, fmt::format("shard {}", shard.id.value())));
    }
    if (has_caught_up) results.caught_up.insert(info.id);
    if (has_expired) results.expired.insert(info.id);
  }
  results_ = std::move(results);
  return first_error;
}

std::optional<TimePoint> Follower::CompleteAt(const MirrorPlan& plan, bool is_exact) const {
  TimePoint complete_at = catalog_read_at_;
  for (const auto& [mirror, source] : plan.feeds) {
    for (const cluster::ShardInfo& shard : mirror->shards) {
      const auto& completion = shards_.at(shard.id)->completion();
      if (!completion.has_value()) return std::nullopt;
      if (is_exact && completion->fence_version != source->fence_version()) return std::nullopt;
      complete_at = std::min(complete_at, completion->requested_at);
    }
  }
  return complete_at;
}

}  // namespace vectron::standby
