#include "gateway/embedding/backfiller.h"

#include <absl/cleanup/cleanup.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <future>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/coverage_mark.h"
#include "base/logging.h"
#include "base/task.h"
#include "gateway/core.h"
#include "gateway/embedding/fill.h"
#include "gateway/embedding/model_change.h"
#include "gateway/fan_out.h"
#include "gateway/guards.h"
#include "gateway/read_requests.h"
#include "gateway/settings_change.h"
#include "model/derived_vectors.h"

namespace vectron::gateway {
namespace {

using std::chrono::seconds;

constexpr std::chrono::milliseconds kBackfillTick{500};
// Each collection is polled this often, or less often if there are hundreds.
constexpr seconds kPollPeriod{1};
constexpr std::chrono::milliseconds kPollPeriodPerCollection{20};
constexpr seconds kLeaseRenewalPeriod{3};
constexpr seconds kLeaseTimeout{10};
constexpr seconds kMetadataTimeout{5};
constexpr seconds kPageTimeout{120};
constexpr seconds kFailurePauseMax{30};
// How often a pass looks for pending points if the counts alone suggest that there are none.
constexpr seconds kRecheckPeriod{60};
constexpr uint32_t kBackfillPagePoints = 512;
constexpr size_t kRunningPassesMax = 8;

// Searches scan the vectors that are not indexed yet, and under constant writes there always are
// some.
bool IsIndexedEnough(const ShardStats& stats) {
  return stats.unindexed_vector_count <= std::max<uint64_t>(1'000, stats.point_count / 100);
}

}  // namespace

// The work on one collection. At most one step and one pass run at a time. The pass writes only
// `findings_` and `rejected_`, and a step uses them only after the pass has ended.
class Backfiller::Job {
 public:
  explicit Job(Backfiller* owner)
      : owner_(*owner), core_(owner->core_), gateway_(owner->gateway_) {}
  ~Job() {
    Cancel();
    if (step_.valid()) step_.wait();
    if (pass_.valid()) pass_.wait();
  }

  void Cancel() { is_cancelled_ = true; }

  // Starts the next step, if one is due. Does not block.
  void Poll(const CollectionView& view, Duration period) {
    if (IsRunning(step_)) return;
    const bool has_pass_ended = pass_.valid() && !IsRunning(pass_);
    const bool is_changed = fence_version_ != view->fence_version();
    fence_version_ = view->fence_version();
    if (is_changed) next_pass_at_ = {};
    if (Now() < next_poll_at_ && !has_pass_ended && !is_changed) return;
    next_poll_at_ = Now() + period;
    step_ = Launch(Step(view));
  }

 private:
  using Findings = google::protobuf::Map<std::string, model::Backfill::Field>;

  static bool IsRunning(const std::future<void>& task) {
    return task.valid() && task.wait_for(seconds(0)) != std::future_status::ready;
  }
  // An error leaves the work due, so a later step repeats it.
  static std::future<void> Launch(Task<> task) {
    std::promise<void> ended;
    std::future<void> future = ended.get_future();
    std::move(task).Start([ended = std::move(ended)](const Status&) mutable { ended.set_value(); });
    return future;
  }

  TimePoint Now() const { return core_.clock().Now(); }
  int64_t WallSeconds() const { return core_.clock().WallTimeMs() / 1000; }

  Task<> Step(CollectionView view) {
    if (pass_.valid()) {
      if (!IsRunning(pass_)) co_return co_await Conclude(view);
      if (Now() < renewed_at_ + kLeaseRenewalPeriod) co_return OkStatus();
      co_return co_await TakeLease(view, owner_.id_);
    }
    const model::Backfill& backfill = view->attributes.policies.backfill();
    if (IsLeasedByAnother(backfill) || Now() < next_pass_at_) co_return OkStatus();
    VECTRON_CO_RETURN_IF_ERROR(co_await RemoveReplacedFields(view));
    VECTRON_CO_ASSIGN_OR_RETURN(const ShardStats stats, co_await ReadStats(view));
    const bool is_due = NeedsPass(*view.info, stats);
    // Writes embed their own texts, so points that are pending only for a moment are left to them.
    if (!std::exchange(was_due_, is_due) || !is_due) co_return OkStatus();
    if (owner_.pass_count_ >= kRunningPassesMax) co_return OkStatus();
    VECTRON_CO_RETURN_IF_ERROR(co_await TakeLease(view, backfill.owner()));
    was_due_ = false;
    pass_view_ = view;
    pass_stats_ = stats;
    pass_ = Launch(Pass());
    co_return OkStatus();
  }

  bool IsLeasedByAnother(const model::Backfill& backfill) {
    const std::pair lease(backfill.owner(), backfill.renewal_count());
    if (std::exchange(seen_lease_, lease) != lease) lease_seen_at_ = Now();
    return lease.first != 0 && lease.first != owner_.id_ && Now() < lease_seen_at_ + kLeaseTimeout;
  }

  bool NeedsPass(const cluster::CollectionInfo& info, const ShardStats& stats) const {
    const cluster::CollectionAttributes& attributes = info.attributes;
    const bool has_new_points = stats.points_hash != attributes.policies.backfill().points_hash();
    for (const VectorConfig& field : info.config.vectors) {
      if (!field.is_derived()) continue;
      const model::Backfill::Field& found = BackfillOf(attributes, field.name);
      const uint64_t missing_count =
          stats.point_count - ProgressOf(attributes, stats, field.name).embedded_count;
      if (missing_count != found.textless_count() + found.rejected_count()) return true;
      if (!found.error().empty()) return true;
      // A pending point may have taken the place of one that cannot be embedded.
      if (missing_count > 0 && has_new_points && Now() >= passed_at_ + kRecheckPeriod) return true;
      if (!IsAlternateName(field.name)) continue;
      const model::ModelChange& change = ModelChangeOf(attributes, field.name);
      if (!change.is_filled()) return true;
      const bool may_lose = found.lost_count() > 0 && !change.accepts_loss() && !has_new_points;
      if (change.switches() && !may_lose && IsIndexedEnough(stats)) return true;
    }
    return false;
  }

  Task<ShardStats> ReadStats(CollectionView view) {
    const auto report = co_await AwaitCall<CollectionInfoWithStats>([&](auto done) {
      RunOperation(&core_, StatsOperation(view->config.name, FilterRef(),
                                          {.deadline = Now() + kMetadataTimeout,
                                           .cancelled = &is_cancelled_,
                                           .consistency = Consistency::kEventual,
                                           .origin = RequestOptions::Origin::kInternalRead,
                                           .guard = OnlyCollection(view->id)},
                                          std::move(done)));
    });
    VECTRON_CO_RETURN_IF_ERROR(report.status());
    co_return report->stats;
  }

  Task<> Modify(CollectionView view, std::function<Status(cluster::CollectionSettings*)> modify) {
    if (is_cancelled_) co_return MakeError(Reason::kCancelled, "the backfill has stopped");
    const auto version = co_await AwaitCall<uint64_t>([&](auto done) {
      ChangeSettings(&gateway_, view->config.name, modify, Now() + kMetadataTimeout,
                     std::move(done));
    });
    co_return version.status();
  }

  // Takes or renews the lease, if it is free or still belongs to `holder`.
  Task<> TakeLease(CollectionView view, uint64_t holder) {
    const auto take = [&](cluster::CollectionSettings* settings) {
      model::Backfill& backfill = *settings->attributes.policies.mutable_backfill();
      has_lost_lease_ = backfill.owner() != holder && backfill.owner() != owner_.id_;
      if (has_lost_lease_) return MakeError(Reason::kCancelled, "another gateway has the lease");
      if (holder != 0 && holder != owner_.id_) CoverageMark("backfill_taken_over");
      backfill.set_owner(owner_.id_);
      backfill.set_renewal_count(backfill.renewal_count() + 1);
      return OkStatus();
    };
    VECTRON_CO_RETURN_IF_ERROR(co_await Modify(view, take));
    renewed_at_ = Now();
    co_return OkStatus();
  }

  Task<> RemoveReplacedFields(CollectionView view) {
    const auto is_due = [now_s = WallSeconds()](const auto& entry) {
      return entry.second.has_removed_at_s() && entry.second.removed_at_s() <= now_s;
    };
    const auto& changes = view->attributes.policies.model_changes();
    if (std::none_of(changes.begin(), changes.end(), is_due)) co_return OkStatus();
    const auto remove = [&](cluster::CollectionSettings* settings) {
      for (const auto& entry : settings->attributes.policies.model_changes()) {
        if (is_due(entry)) RemoveVectorField(entry.first, &settings->config);
      }
      return OkStatus();
    };
    co_return co_await Modify(view, remove);
  }

  Task<> Pass() {
    ++owner_.pass_count_;
    const absl::Cleanup uncount = [this] { --owner_.pass_count_; };
    findings_.clear();
    idle_scan_time_ = {};
    // The main fields come first, because searches are waiting for them.
    for (const bool is_alternate : {false, true}) {
      for (const VectorConfig& field : pass_view_->config.vectors) {
        if (!field.is_derived() || IsAlternateName(field.name) != is_alternate) continue;
        model::Backfill::Field found;
        const Status status = co_await PassOverField(field.name, &found);
        if (!status.ok()) found.set_error(std::string(status.message()));
        findings_[field.name] = std::move(found);
      }
    }
    co_return OkStatus();
  }

  Task<> PassOverField(std::string field, model::Backfill::Field* found) {
    const std::string& collection = pass_view_->config.name;
    FillRequest request{.field = field, .limit = kBackfillPagePoints};
    do {
      if (has_lost_lease_) co_return MakeError(Reason::kCancelled, "another gateway has the lease");
      const TimePoint start = Now();
      const RequestOptions options{.deadline = start + kPageTimeout,
                                   .cancelled = &is_cancelled_,
                                   .must_offload = true,
                                   .origin = RequestOptions::Origin::kFill,
                                   .is_background = true,
                                   .guard = OnlyCollection(pass_view_->id),
                                   .client = ClientIdOf("backfill of " + collection)};
      VECTRON_CO_ASSIGN_OR_RETURN(FillResult page, co_await FillPage(&core_, &gateway_, collection,
                                                                     request, options, &rejected_));
      if (page.embedded_count > 0) {
        CoverageMark("backfill_stored_vectors");
        failure_pause_ = {};
      } else {
        idle_scan_time_ += Now() - start;
      }
      found->set_textless_count(found->textless_count() + page.textless.size());
      found->set_rejected_count(found->rejected_count() + page.rejections.size());
      std::vector<PointId> skipped = std::move(page.textless);
      for (const FillResult::Rejection& rejection : page.rejections)
        skipped.push_back(rejection.id);
      if (IsAlternateName(field) && !skipped.empty()) {
        const FilterRef lost =
            AllOf(HasIdFilter(skipped), HasVectorFilter(std::string(MainNameOf(field))));
        const auto counted = co_await AwaitCall<CountResult>(
            [&](auto done) { gateway_.Count(collection, lost, options, std::move(done)); });
        VECTRON_CO_RETURN_IF_ERROR(counted.status());
        found->set_lost_count(found->lost_count() + counted->count);
      }
      request.from = page.next;
    } while (request.from.has_value());
    co_return OkStatus();
  }

  // Records what the pass has found, gives up the lease, and takes the next step of each change.
  Task<> Conclude(CollectionView view) {
    pass_ = {};
    passed_at_ = Now();
    const auto has_failed = [](const auto& entry) { return entry.second.has_error(); };
    const bool is_failure = std::any_of(findings_.begin(), findings_.end(), has_failed);
    failure_pause_ = is_failure
                         ? std::clamp<Duration>(2 * failure_pause_, seconds(1), kFailurePauseMax)
                         : Duration();
    // Points without a text are read by every pass, which must not keep the shards busy.
    next_pass_at_ =
        Now() + std::max<Duration>(failure_pause_,
                                   std::min<Duration>(10 * idle_scan_time_, kRecheckPeriod));
    VECTRON_CO_ASSIGN_OR_RETURN(const ShardStats stats, co_await ReadStats(view));
    std::vector<std::string> switched;
    const auto record = [&](cluster::CollectionSettings* settings) {
      switched.clear();
      return Record(stats, settings, &switched);
    };
    VECTRON_CO_RETURN_IF_ERROR(co_await Modify(view, record));
    for (const std::string& name : switched) {
      CoverageMark("model_switched");
      VECTRON_LOG_INFO("vector field '{}' of collection '{}' has switched to its other model", name,
                       view->config.name);
    }
    co_return OkStatus();
  }

  Status Record(const ShardStats& stats, cluster::CollectionSettings* settings,
                std::vector<std::string>* switched) const {
    model::Policies& policies = settings->attributes.policies;
    if (policies.backfill().owner() != owner_.id_)
      return MakeError(Reason::kCancelled, "another gateway has the lease");
    policies.mutable_backfill()->clear_owner();
    // The findings are about other fields if one has been added, removed or replaced since.
    if (settings->config.vectors != pass_view_->config.vectors) return OkStatus();
    policies.mutable_backfill()->set_points_hash(pass_stats_.points_hash);
    *policies.mutable_backfill()->mutable_fields() = findings_;
    for (const auto& entry : findings_) {
      const std::string& name = entry.first;
      if (!IsAlternateName(name)) continue;
      model::ModelChange& change = (*policies.mutable_model_changes())[name];
      // Writes do not wait for a provider that has failed, so they must be caught up with again.
      change.set_is_filled(!entry.second.has_error());
      const bool was_filled = ModelChangeOf(pass_view_->attributes, name).is_filled();
      const auto count_of = [&](std::string_view field) {
        return ProgressOf(settings->attributes, stats, std::string(field)).embedded_count;
      };
      // A write during the pass may have failed to embed its text for this field.
      const bool is_behind =
          count_of(name) + entry.second.lost_count() < count_of(MainNameOf(name));
      const bool is_complete =
          change.accepts_loss() || (!is_behind && entry.second.lost_count() == 0);
      if (change.switches() && was_filled && change.is_filled() && is_complete &&
          IsIndexedEnough(stats))
        switched->emplace_back(MainNameOf(name));
    }
    for (const std::string& name : *switched) SwitchModels(name, WallSeconds(), settings);
    return OkStatus();
  }

  Backfiller& owner_;
  Core& core_;
  Gateway& gateway_;
  std::atomic<bool> is_cancelled_{false};
  std::atomic<bool> has_lost_lease_{false};

  uint64_t fence_version_ = 0;  // As last polled. It rises when the collection's settings change.
  TimePoint next_poll_at_;
  TimePoint next_pass_at_;
  bool was_due_ = false;
  std::pair<uint64_t, uint64_t> seen_lease_;  // Its owner and its renewal count.
  TimePoint lease_seen_at_;
  TimePoint renewed_at_;
  TimePoint passed_at_ = Now();

  // The current or the last pass.
  CollectionView pass_view_;
  ShardStats pass_stats_;  // At its start.
  Findings findings_;
  Duration idle_scan_time_{};  // Spent on pages that had nothing to embed.
  Duration failure_pause_{};
  RejectedTexts rejected_;

  std::future<void> step_;
  std::future<void> pass_;
};

Backfiller::Backfiller(Core* core, Gateway* gateway)
    : core_(*core),
      gateway_(*gateway),
      id_(core->options().runtime->NewSeed() | 1),
      task_(std::make_unique<PeriodicTask>(
          core->options().runtime,
          PeriodicTask::Options{.name = "backfill", .period = kBackfillTick}, [this] { Poll(); })) {
}

Backfiller::~Backfiller() { Stop(); }

void Backfiller::Stop() {
  task_.reset();
  for (const auto& entry : jobs_) entry.second->Cancel();
  jobs_.clear();
}

void Backfiller::Poll() {
  const cluster::ClusterMapPtr map = core_.routing().Map();
  if (map == nullptr) return;
  const Duration period =
      std::max<Duration>(kPollPeriod, std::ssize(jobs_) * kPollPeriodPerCollection);
  std::map<CollectionId, std::unique_ptr<Job>> gone = std::exchange(jobs_, {});
  for (const auto& [name, info] : map->collections) {
    if (IsStagingName(name) || info.is_mirror() || !HasDerivedFields(info.config.vectors)) continue;
    jobs_.insert(gone.extract(info.id));
    std::unique_ptr<Job>& job = jobs_[info.id];
    if (job == nullptr) job = std::make_unique<Job>(this);
    job->Poll({map, &info}, period);
  }
  for (const auto& entry : gone) entry.second->Cancel();
}

}  // namespace vectron::gateway
