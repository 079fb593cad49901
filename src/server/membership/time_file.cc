#include "server/membership/time_file.h"

#include <sys/stat.h>

#include <chrono>
#include <optional>
#include <string_view>
#include <tuple>
#include <utility>

#include "base/logging.h"
#include "base/uptime.h"

namespace vectron::server {
namespace {

constexpr std::string_view kTimeMagic = "VTRNTIME";
constexpr uint32_t kTimeFormat = 1;
constexpr std::chrono::milliseconds kTimeSavePeriod = std::chrono::minutes(1);

// Returns whether the file exists.
StatusOr<bool> ReadTimeFile(const MirroredFile& file, internal::SavedTime* saved) {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> payload, file.Read());
  if (!payload.has_value()) return false;
  if (saved->ParseFromString(*payload)) return true;
  return Corruption(file.path() + " is malformed");
}

int64_t UptimeMs(const Clock& clock) {
  return clock.Now().time_since_epoch() / std::chrono::milliseconds(1);
}

cluster::TimeRecord EstimateLastRun(const std::string& dir, const Clock& clock) {
  // A running node writes its generation every few minutes.
  struct stat file{};
  const bool has_run = stat((dir + "/generation").c_str(), &file) == 0;
  cluster::TimeRecord record;
  record.set_trusted_ms(has_run ? int64_t{file.st_mtim.tv_sec} * 1000 : clock.WallTimeMs());
  record.set_is_interrupted(has_run);
  return record;
}

// What a crash must not lose.
auto DecisionsIn(const cluster::TimeRecord& record) {
  return std::tuple(record.revision(), record.probation_end_ms(), record.is_interrupted(),
                    record.is_suspect(), record.lead_ms() / kTimeSavePeriod.count());
}

}  // namespace

TimeFile::TimeFile(const std::string& dir, const Clock* clock, std::string boot_id)
    : file_(dir, "time", kTimeMagic, kTimeFormat), clock_(*clock), boot_id_(std::move(boot_id)) {
  const StatusOr<bool> exists = ReadTimeFile(file_, &saved_);
  if (!exists.ok()) VECTRON_LOG_WARN("replacing the saved time: {}", exists.status().ToString());
  if (exists.ok() && *exists) {
    saved_revision_ = saved_.record().revision();
    return;
  }
  // Save the estimate at once, because the next start could find a generation that was written by a
  // wrong clock.
  saved_.Clear();
  cluster::TimeRecord& record = *saved_.mutable_record() = EstimateLastRun(dir, clock_);
  if (!exists.ok()) {
    // The steps are lost, so the earlier writes count as made now.
    cluster::TimeRecord::Step& step = *record.add_steps();
    step.set_to_ms(record.trusted_ms());
    step.set_size_ms(record.trusted_ms());
  }
  Save(record);
}

std::string TimeFile::RunId() const { return boot_id_ + "+" + std::to_string(SuspendedSeconds()); }

cluster::TimeRecord TimeFile::Saved() const {
  cluster::TimeRecord record = saved_.record();
  const std::chrono::milliseconds elapsed(UptimeMs(clock_) - saved_.uptime_ms());
  // A long gap needs an operator, even if the uptime confirms it.
  if (saved_.boot_id() == RunId() && elapsed.count() >= 0 && elapsed <= cluster::kDowntimeMax) {
    record.set_trusted_ms(record.trusted_ms() + elapsed.count());
  } else {
    record.set_is_interrupted(true);
  }
  return record;
}

void TimeFile::RunMaintenance(const cluster::TimeRecord& record) {
  if (clock_.Now() >= next_save_ || DecisionsIn(record) != DecisionsIn(saved_.record()))
    Save(record);
}

void TimeFile::Save(const cluster::TimeRecord& record) {
  internal::SavedTime saved;
  *saved.mutable_record() = record;
  saved.set_boot_id(RunId());
  saved.set_uptime_ms(UptimeMs(clock_));
  const Status status = file_.Write(saved.SerializeAsString());
  if (!std::exchange(has_failed_, !status.ok()) && has_failed_)
    VECTRON_LOG_WARN("failed to save the time: {}", status.ToString());
  if (has_failed_) return;
  saved_ = std::move(saved);
  saved_revision_ = saved_.record().revision();
  next_save_ = clock_.Now() + kTimeSavePeriod;
}

}  // namespace vectron::server
