#include "standby/standby_service.h"

#include <fmt/format.h>
#include <prometheus/gauge.h>

#include <algorithm>
#include <chrono>
#include <limits>
#include <optional>
#include <utility>

#include "base/logging.h"
#include "base/responder.h"
#include "cluster/catalog_proto.h"
#include "standby/content_hash.h"
#include "standby/follower.h"
#include "standby/role_change.h"

namespace vectron::standby {
namespace {

// A value of the catalog, and since when this node has seen it, by its monotonic clock.
template <typename T>
struct Observed {
  std::optional<T> value;
  TimePoint since;

  // Returns for how long the value has been `current`.
  Duration Update(T current, TimePoint now) {
    if (std::exchange(value, current) != current) since = now;
    return now - since;
  }
};

class Service final : public StandbyService {
 public:
  explicit Service(MetricsRegistry* metrics)
      : is_standby_gauge_(prometheus::BuildGauge()
                              .Name("vectron_standby")
                              .Help("1 while the cluster is a standby of another")
                              .Register(*metrics)
                              .Add({})),
        lag_gauge_(prometheus::BuildGauge()
                       .Name("vectron_standby_lag_seconds")
                       .Help("A standby has all writes of its primary that are older than this; "
                             "+Inf until its first copy is complete, and 0 on a primary")
                       .Register(*metrics)
                       .Add({})) {}
  ~Service() override { Service::Stop(); }

  void Start(Environment environment) override {
    static_cast<Environment&>(context_) = std::move(environment);
    // A node that restarts is still the owner.
    context_.owner_id =
        context_.node != NodeId() ? context_.node.value() : context_.runtime->NewSeed();
    context_.executor = std::make_shared<TimerQueue>(context_.runtime, "standby");
    context_.executor->Post([this] { Tick(); });
  }

  void Stop() override {
    if (context_.executor != nullptr) context_.executor->Stop();
    if (loop_ != nullptr) loop_->Stop();
  }

  void Describe(const peer::DescribeRequest& request, Callback<peer::Description> done) override {
    StartOnExecutor(RunDescribe(request.known_map_version()), std::move(done));
  }

  void ReadChanges(const peer::ReadChangesRequest& request,
                   Callback<internal::FeedPage> done) override {
    if (request.cluster_id() != context_.cluster_id)
      return done(InvalidArgument("the request is for another cluster"));
    context_.gateway->ReadChanges(request.collection(), request.feed(), {},
                                  [hashes = request.hashes_content(), done = std::move(done)](
                                      StatusOr<gateway::ChangesResult> result) mutable {
                                    if (!result.ok()) return done(result.status());
                                    if (hashes) HashContents(&result->page);
                                    done(std::move(result->page));
                                  });
  }

  void GetPositions(const peer::GetPositionsRequest& request,
                    Callback<internal::FeedProgress> done) override {
    StartOnExecutor(RunGetPositions(request.collection()), std::move(done));
  }

  void ChangeRole(const peer::ChangeRoleRequest& request,
                  Callback<peer::Description> done) override {
    StartOnExecutor(RunChangeRole(request), std::move(done));
  }

 private:
  template <typename T>
  void StartOnExecutor(Task<T> task, Callback<T> done) {
    context_.executor->Post(
        [task = std::move(task), respond = Responder(std::move(done))]() mutable {
          std::move(task).Start(std::move(respond));
        });
  }

  // A node that is never a standby has no such thread.
  Status StartLoop() {
    if (loop_ != nullptr) return OkStatus();
    VECTRON_ASSIGN_OR_RETURN(loop_,
                             net::EventLoop::Start(context_.runtime, {.name = "standby-net"}));
    return OkStatus();
  }

  // Returns nullopt if the lag is not known.
  std::optional<double> LagSecondsOf(const Standby& standby) {
    // The owner's wall clock may differ this much from this node's.
    constexpr double kSkewSecondsMax = 5;
    // No wall clock can hide how long the standby has made no progress.
    const Duration stalled = complete_at_.Update(standby.complete_at_ms(), context_.Now());
    const double age =
        static_cast<double>(context_.runtime->WallTimeMs() - standby.complete_at_ms()) / 1e3;
    if (standby.complete_at_ms() == 0 || age < -kSkewSecondsMax) return std::nullopt;
    return std::max(age, std::chrono::duration<double>(stalled).count());
  }

  void Tick() {
    constexpr std::chrono::milliseconds kTickPeriod{500};
    context_.executor->RunAfter(kTickPeriod, [this] { Tick(); });
    const cluster::ClusterMapPtr map = context_.cached_map();
    if (map == nullptr) return;
    const bool is_standby = map->standby.is_standby();
    is_standby_gauge_.Set(is_standby ? 1 : 0);
    lag_gauge_.Set(
        is_standby
            ? LagSecondsOf(map->standby.message).value_or(std::numeric_limits<double>::infinity())
            : 0);
    if (is_standby) StartFollowerIfDue(map);
  }

  void StartFollowerIfDue(const cluster::ClusterMapPtr& map) {
    const Standby& standby = map->standby.message;
    const bool has_expired = revision_.Update(standby.revision(), context_.Now()) >
                             ProgressPeriodOf(*map) + kCallTimeout + std::chrono::seconds(1);
    if (is_following_ || (standby.owner() != context_.owner_id && !has_expired)) return;
    is_following_ = true;
    RunFollower(map).Start([this](const Status&) { is_following_ = false; });
  }

  Task<> RunFollower(cluster::ClusterMapPtr map) {
    VECTRON_CO_RETURN_IF_ERROR(StartLoop());
    if (map->standby.message.owner() != context_.owner_id) {
      cluster::ChangeStandby claim{map->standby};
      claim.standby.message.set_owner(context_.owner_id);
      VECTRON_CO_RETURN_IF_ERROR((co_await context_.Commit(map, std::move(claim))).status());
      VECTRON_LOG_INFO("standby: this node now follows the primary");
    }
    VECTRON_CO_ASSIGN_OR_RETURN(map, co_await context_.ReadMap());
    Follower follower(&context_, loop_.get(), &turns_);
    co_return co_await follower.Run(map);
  }

  peer::Description DescriptionOf(const cluster::ClusterMap& map, bool has_collections) {
    peer::Description description;
    description.set_cluster_id(context_.cluster_id);
    description.set_map_version(map.version);
    Standby& standby = *description.mutable_standby() = map.standby.message;
    standby.mutable_remote()->clear_api_key();
    if (const auto lag = LagSecondsOf(standby); lag.has_value() && map.standby.is_standby())
      description.set_lag_seconds(*lag);
    if (!has_collections) return description;
    for (const auto& [name, info] : map.collections) ToProto(info, description.add_collections());
    auto& collections = *description.mutable_collections();
    std::sort(collections.pointer_begin(), collections.pointer_end(),
              [](const auto* a, const auto* b) { return a->id() < b->id(); });
    return description;
  }

  Task<peer::Description> RunDescribe(uint64_t known_map_version) {
    VECTRON_CO_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, co_await context_.ReadMap());
    VECTRON_CO_RETURN_IF_ERROR(RequireFeature(kStandby, map->cluster_version));
    co_return DescriptionOf(*map, map->version != known_map_version);
  }

  Task<internal::FeedProgress> RunGetPositions(std::string collection) {
    VECTRON_CO_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, co_await context_.ReadMap());
    VECTRON_CO_RETURN_IF_ERROR(RequireFeature(kStandby, map->cluster_version));
    const auto found = map->collections.find(collection);
    if (found == map->collections.end()) co_return CollectionNotFound(collection);
    internal::FeedProgress all;
    for (const cluster::ShardInfo& shard : found->second.shards) {
      size_t leader = 0;
      internal::FeedBatch probe;
      VECTRON_CO_ASSIGN_OR_RETURN(
          const FeedPositions positions,
          co_await SendToShard(&context_, shard, std::move(probe), &leader));
      ReplacePositions(shard.range, positions, all.mutable_positions());
    }
    co_return all;
  }

  Task<peer::Description> RunChangeRole(peer::ChangeRoleRequest request) {
    VECTRON_CO_RETURN_IF_ERROR(StartLoop());
    VECTRON_CO_RETURN_IF_ERROR(
        co_await standby::ChangeRole(&context_, loop_.get(), std::move(request)));
    const StatusOr<cluster::ClusterMapPtr> map = co_await context_.ReadMap();
    if (!map.ok())
      co_return MakeError(Reason::kOutcomeUnknown, "the change was made, but cannot be read back");
    if ((*map)->standby.is_standby()) StartFollowerIfDue(*map);
    co_return DescriptionOf(**map, /*has_collections=*/true);
  }

  prometheus::Gauge& is_standby_gauge_;
  prometheus::Gauge& lag_gauge_;
  Context context_;  // Constant after Start.

  // Accessed only by the executor.
  std::unique_ptr<net::EventLoop> loop_;
  ShardFollower::Turns turns_;
  bool is_following_ = false;
  Observed<uint64_t> revision_;
  Observed<int64_t> complete_at_;
};

}  // namespace

std::unique_ptr<StandbyService> StandbyService::Make(MetricsRegistry* metrics) {
  return std::make_unique<Service>(metrics);
}

}  // namespace vectron::standby
