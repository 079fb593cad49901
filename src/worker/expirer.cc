#include "worker/expirer.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <utility>

#include "model/settings.h"
#include "worker/request_handler.h"

namespace vectron::worker {

Expirer::Expirer(const Environment& environment)
    : environment_(environment),
      task_(environment.runtime,
            {.name = "expiry",
             .period = std::chrono::seconds(1),
             .priority = ThreadPriority::kBackground},
            [this] { Run(); }) {}

uint64_t Expirer::UnreadableTimeCount(ShardId shard) const {
  MutexLock lock(mutex_);
  const auto found = unreadable_time_counts_.find(shard);
  return found == unreadable_time_counts_.end() ? 0 : found->second;
}

void Expirer::Run() {
  std::map<ReplicaId, ReplicaState> previous = std::exchange(replicas_, {});
  std::map<ShardId, uint64_t> unreadable_time_counts;
  for (const HostedShardPtr& hosted : environment_.table->All()) {
    // A mirror gets the primary's deletes.
    if (!IsActive(hosted->expiry) || hosted->is_read_only) continue;
    replicas_.insert(previous.extract(hosted->replica));
    ReplicaState& state = replicas_[hosted->replica];
    const shard::ExpiryCutoff cutoff = CutoffOf(*hosted, &state.ages);
    if (IsDue(*hosted, state.finding, cutoff)) {
      // After an error, such as a change of leader, the shard is still due at the next run.
      StatusOr<Finding> finding = Expire(*hosted, cutoff);
      if (finding.ok()) state.finding = *std::move(finding);
    }
    if (state.finding.has_value())
      unreadable_time_counts[hosted->info.id] = state.finding->unreadable_time_count;
  }
  MutexLock lock(mutex_);
  unreadable_time_counts_ = std::move(unreadable_time_counts);
}

shard::ExpiryCutoff Expirer::CutoffOf(const HostedShard& hosted, LogAges* ages) const {
  shard::ExpiryCutoff cutoff;
  cutoff.time_s = environment_.time->CutoffSeconds(hosted.expiry).value_or(cutoff.time_s);
  if (hosted.expiry.field().empty()) {
    const LogIndex applied = hosted.shard->AppliedIndex();
    cutoff.index = ages->Update(applied, environment_.runtime->Now(),
                                std::chrono::seconds(hosted.expiry.ttl_seconds()));
  }
  return cutoff;
}

bool Expirer::IsDue(const HostedShard& hosted, const std::optional<Finding>& last,
                    const shard::ExpiryCutoff& cutoff) const {
  if (cutoff.time_s == INT64_MIN && cutoff.index == LogIndex()) return false;
  // A scan would load the shard.
  const bool has_nothing_to_report = !last.has_value() || last->unreadable_time_count == 0;
  if (has_nothing_to_report && hosted.shard->applied().hash.point_count == 0) return false;
  if (last.has_value() && last->rule == hosted.expiry) {
    if (environment_.runtime->Now() < last->pause_end) return false;
    // With a field, a new point can expire at any time.
    const bool may_have_new =
        !hosted.expiry.field().empty() && hosted.shard->AppliedIndex() != last->read_index;
    const shard::ExpiryCutoff& next = last->next_cutoff;
    if (cutoff.time_s < next.time_s && cutoff.index < next.index && !may_have_new) return false;
  }
  const auto group = environment_.host->GetStatus(hosted.group());
  return group.ok() && group->is_leader && hosted.CheckOwnsRange(hosted.shard->applied()).ok();
}

StatusOr<Expirer::Finding> Expirer::Expire(const HostedShard& hosted,
                                           const shard::ExpiryCutoff& cutoff) {
  const Clock& clock = *environment_.runtime;
  Finding finding;
  finding.rule = hosted.expiry;
  finding.read_index = hosted.shard->AppliedIndex();
  // For the points that are written from now on.
  shard::ExpiryCutoff& next = finding.next_cutoff;
  next = {INT64_MAX, LogIndex(finding.read_index.value() + 1)};
  if (hosted.expiry.field().empty())
    next.time_s = cutoff.time_s + static_cast<int64_t>(hosted.expiry.ttl_seconds());
  Duration scan_time{};
  for (std::optional<PointId> from = PointId(); from.has_value();) {
    if (is_stopping_) return ShuttingDown();
    const TimePoint start = clock.Now();
    VECTRON_ASSIGN_OR_RETURN(shard::ExpiryScan scan,
                             shard::ScanForExpired(*hosted.shard, hosted.expiry, cutoff, *from));
    scan_time += clock.Now() - start;
    next = {std::min(next.time_s, scan.next_cutoff.time_s),
            std::min(next.index, scan.next_cutoff.index)};
    finding.unreadable_time_count += scan.unreadable_time_count;
    from = std::move(scan.next);
    if (!scan.expired.empty())
      VECTRON_RETURN_IF_ERROR(Delete(hosted, std::move(scan.expired), scan.read_index));
  }
  // At background priority, a scan on a busy node takes far longer than the CPU time that it uses.
  constexpr Duration kPauseMax = std::chrono::minutes(1);
  finding.pause_end = clock.Now() + std::min(kPausePerScanTime * scan_time, kPauseMax);
  return finding;
}

Status Expirer::Delete(const HostedShard& hosted, std::vector<PointId> ids, LogIndex read_index) {
  // A change of the rule raises the shard's fence, which then rejects deletes by the old rule.
  const CatalogLookup lookup{.version = std::max<uint64_t>(hosted.info.fence.version(), 1)};
  const auto promise = std::make_shared<std::promise<Status>>();
  std::future<Status> status = promise->get_future();
  environment_.worker->Write(
      {.route = {hosted.info.id, hosted.info.epoch.version, lookup},
       .session = {},
       .op = DeletePoints{std::move(ids)},
       .deadline = environment_.runtime->Now() + std::chrono::seconds(5),
       .max_mod_index = read_index.value()},
      [promise](const StatusOr<WriteResult>& result) { promise->set_value(result.status()); });
  return status.get();
}

StatusOr<uint64_t> CountExpired(const shard::Shard& shard, const model::Expiry& rule,
                                const ClusterTime& time) {
  constexpr int64_t kAtOnceSeconds = 2;
  const auto ttl_s = static_cast<int64_t>(std::min<uint64_t>(rule.ttl_seconds(), UINT32_MAX));
  const shard::ExpiryCutoff cutoff{int64_t{time.LatestSeconds()} + kAtOnceSeconds - ttl_s};
  uint64_t count = 0;
  for (std::optional<PointId> from = PointId(); from.has_value();) {
    VECTRON_ASSIGN_OR_RETURN(shard::ExpiryScan scan,
                             shard::ScanForExpired(shard, rule, cutoff, *from));
    count += scan.expired.size();
    from = std::move(scan.next);
  }
  return count;
}

}  // namespace vectron::worker
