#include "server/membership/time_file.h"

#include <sys/stat.h>

#include <chrono>
#include <optional>
#include <string_view>
#include <tuple>
#include <utility>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "base/uptime.h"

namespace vectron::server {
namespace {

constexpr std::string_view kTimeMagic = "VTRNTIME";
constexpr uint32_t kTimeFormat = 1;
constexpr std::chrono::milliseconds kTimeSavePeriod = std::chrono::minutes(1);

// Returns whether the file exists.
StatusOr<bool> ReadTimeFile(const std::string& path, internal::SavedTime* saved) {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> file, ReadWholeFile(path));
  if (!file.has_value()) return false;
  VECTRON_ASSIGN_OR_RETURN(const std::string_view payload,
                           VerifyChecksumAndUnwrap(kTimeMagic, kTimeFormat, *file, path));
  if (saved->ParseFromArray(payload.data(), static_cast<int>(payload.size()))) return true;
  return Corruption(path + " is malformed");
}

cluster::TimeRecord EstimateLastRun(const std::string& dir, const Clock& clock) {
  // A running node writes its generation every few minutes.
  struct stat file {};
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
    : path_(dir + "/time"), clock_(*clock), boot_id_(std::move(boot_id)) {
  const StatusOr<bool> exists = ReadTimeFile(path_, &saved_);
  if (!exists.ok()) VECTRON_LOG_WARN("replacing the saved time: {}", exists.status().ToString());
  if (exists.ok() && *exists) {
    saved_revision_ = saved_.record().revision();
    return;
  }
  // Save the estimate at once, because the next start could find a generation that was written by a
  // wrong clock.
  saved_.Clear();
  *saved_.mutable_record() = EstimateLastRun(dir, clock_);
  Save(saved_.record());
}

cluster::TimeRecord TimeFile::Saved() const {
  cluster::TimeRecord record = saved_.record();
  const std::chrono::milliseconds elapsed(UptimeMs(clock_) - saved_.uptime_ms());
  // A long gap needs an operator, even if the uptime confirms it.
  if (saved_.boot_id() == boot_id_ && elapsed.count() >= 0 && elapsed <= cluster::kDowntimeMax) {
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
  saved.set_boot_id(boot_id_);
  saved.set_uptime_ms(UptimeMs(clock_));
  const Status status = WriteFileAtomically(
      path_, WrapWithChecksum(kTimeMagic, kTimeFormat, saved.SerializeAsString()));
  if (!std::exchange(has_failed_, !status.ok()) && has_failed_)
    VECTRON_LOG_WARN("failed to save the time: {}", status.ToString());
  if (has_failed_) return;
  saved_ = std::move(saved);
  saved_revision_ = saved_.record().revision();
  next_save_ = clock_.Now() + kTimeSavePeriod;
}

}  // namespace vectron::server
