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

void Expirer::Run() {
  std::erase_if(findings_,
                [this](const auto& entry) { return !environment_.table->Find(entry.first); });
  for (const HostedShardPtr& hosted : environment_.table->All()) {
    if (!IsActive(hosted->expiry)) continue;
    const std::optional<int64_t> now_s = environment_.time->EarliestSeconds();
    if (!now_s.has_value() || !IsDue(*hosted, *now_s)) continue;
    // After an error, such as a change of leader, the shard is still due at the next run.
    StatusOr<Finding> finding = Expire(*hosted, *now_s);
    if (finding.ok()) findings_[hosted->info.id] = *std::move(finding);
  }
}

bool Expirer::IsDue(const HostedShard& hosted, int64_t now_s) const {
  const auto found = findings_.find(hosted.info.id);
  if (found != findings_.end() && found->second.rule == hosted.expiry) {
    const Finding& last = found->second;
    if (environment_.runtime->Now() < last.pause_end) return false;
    // With a field, a new point can expire at any time.
    const bool may_have_new =
        !hosted.expiry.field().empty() && hosted.shard->StoreAppliedIndex() != last.read_index;
    if (now_s < last.next_expiry_s && !may_have_new) return false;
  }
  const auto group = environment_.host->GetStatus(hosted.group());
  return group.ok() && group->is_leader && hosted.shard->CheckOwnsRange().ok();
}

StatusOr<Expirer::Finding> Expirer::Expire(const HostedShard& hosted, int64_t now_s) {
  const Clock& clock = *environment_.runtime;
  Finding finding{
      .rule = hosted.expiry, .read_index = hosted.shard->StoreAppliedIndex(), .pause_end = {}};
  if (hosted.expiry.field().empty()) {
    // For the points that are written from now on.
    finding.next_expiry_s = now_s + static_cast<int64_t>(hosted.expiry.ttl_seconds());
  }
  Duration scan_time{};
  for (std::optional<PointId> from = PointId(); from.has_value();) {
    if (is_stopping_) return ShuttingDown();
    const TimePoint start = clock.Now();
    VECTRON_ASSIGN_OR_RETURN(shard::ExpiryScan scan,
                             hosted.shard->ScanForExpired(hosted.expiry, now_s, *from));
    scan_time += clock.Now() - start;
    finding.next_expiry_s = std::min(finding.next_expiry_s, scan.next_expiry_s);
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

}  // namespace vectron::worker
