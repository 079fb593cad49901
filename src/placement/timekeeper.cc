#include "placement/timekeeper.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "base/logging.h"

namespace vectron::placement {
namespace {

constexpr int64_t InMs(Duration duration) { return duration / std::chrono::milliseconds(1); }

// A record's time is stored in 32 bits, as seconds.
constexpr int64_t kWallTimeMsMax = int64_t{UINT32_MAX} * 1000;
// Network delays and drift cause differences up to this size.
constexpr int64_t kClockJitterMs = 2'000;
// Smaller differences are not worth an operator's attention.
constexpr int64_t kClockErrorMinMs = 60'000;
constexpr std::chrono::seconds kClockReadingLifetime{10};
// The trusted time follows drift by one millisecond in this period.
constexpr std::chrono::seconds kSlewPeriod{1};
constexpr int kTimeStepsMax = 16;

bool IsWellFormed(const cluster::TimeRecord& record) {
  const auto fits = [](int64_t ms) { return ms >= 0 && ms <= 16 * kWallTimeMsMax; };
  return fits(record.trusted_ms()) && record.lead_ms() >= -kWallTimeMsMax &&
         record.lead_ms() <= kWallTimeMsMax && fits(record.downtime_ms()) &&
         fits(record.probation_lead_ms()) && fits(record.probation_end_ms()) &&
         record.steps_size() <= kTimeStepsMax &&
         std::all_of(record.steps().begin(), record.steps().end(),
                     [&](const auto& step) { return fits(step.size_ms()); });
}

bool ClocksAgree(const cluster::TimeBounds& medians) {
  return medians.latest_ms - medians.earliest_ms < kClockErrorMinMs;
}

std::string TimeSpanText(int64_t ms) {
  const int64_t minutes = std::max<int64_t>(1, (ms + 30'000) / 60'000);
  if (minutes < 120) return fmt::format("{} min", minutes);
  const int64_t hours = (minutes + 30) / 60;
  return hours < 48 ? fmt::format("{} hours", hours) : fmt::format("{} days", (hours + 12) / 24);
}

}  // namespace

void Timekeeper::OnHeartbeat(const cluster::HeartbeatRequest& request, bool is_alone, TimePoint now,
                             cluster::HeartbeatResponse* response) {
  is_alone_ = is_alone;
  readings_[request.node] = {now, std::clamp<int64_t>(request.wall_time_ms, 0, kWallTimeMsMax)};
  saved_revision_ = std::max(saved_revision_, request.saved_time_revision);
  Advance(now);
  if (request.time_record.has_value()) AdoptIfNewer(*request.time_record, now);

  const std::optional<cluster::TimeBounds> medians = Medians(now);
  if (!record_.has_value() && medians.has_value() && ClocksAgree(*medians)) {
    record_.emplace().set_revision(1);
    record_->set_trusted_ms(medians->earliest_ms);
    advanced_to_ = now;
  }
  if (!record_.has_value()) {
    response->time = medians;
    return;
  }
  if (medians.has_value()) {
    MeasureLead(*medians, now);
    if (!is_alone && !record_->is_confirmed() && ClocksAgree(*medians)) {
      // The nodes that have joined overrule the clock with which the first one started.
      record_->set_is_confirmed(true);
      Accept(record_->lead_ms(), /*elapsed_ms=*/0);
    }
    // A new leader may have heard only from the node with the wrong clock and one other.
    if (ClocksAgree(*medians)) RunProbation();
  }
  if (record_->is_interrupted()) return;
  if (const State state = GetState(); std::exchange(logged_state_, state) != state)
    VECTRON_LOG_WARN("expiry: {}", DescribeState());
  response->time = Bounds(now);
  response->time_record = record_;
}

std::optional<cluster::TimeBounds> Timekeeper::Bounds(TimePoint now) const {
  if (!record_.has_value() || record_->is_interrupted()) return std::nullopt;
  const int64_t trusted_ms = record_->trusted_ms() + InMs(now - advanced_to_);
  const int64_t clock_ms = trusted_ms + record_->lead_ms();
  return cluster::TimeBounds{std::min(trusted_ms, clock_ms), std::max(trusted_ms, clock_ms)};
}

std::optional<int64_t> Timekeeper::LatestMs(TimePoint now) const {
  const std::optional<cluster::TimeBounds> bounds = Bounds(now);
  return bounds.has_value() ? std::optional(bounds->latest_ms) : std::nullopt;
}

std::optional<int64_t> Timekeeper::CutoffMs(Duration age, TimePoint now) const {
  const std::optional<cluster::TimeBounds> bounds = Bounds(now);
  if (!bounds.has_value()) return std::nullopt;
  return cluster::TrustedTimeBefore(*record_, bounds->earliest_ms, InMs(age));
}

std::vector<std::pair<int64_t, NodeId>> Timekeeper::Clocks(TimePoint now) const {
  std::vector<std::pair<int64_t, NodeId>> clocks;
  for (const auto& [node, reading] : readings_) {
    const Duration age = now - reading.received_at;
    if (age <= kClockReadingLifetime) clocks.emplace_back(reading.wall_time_ms + InMs(age), node);
  }
  std::sort(clocks.begin(), clocks.end());
  return clocks;
}

std::optional<cluster::TimeBounds> Timekeeper::Medians(TimePoint now) const {
  const auto clocks = Clocks(now);
  if (clocks.size() < (is_alone_ ? 1u : 2u)) return std::nullopt;
  return cluster::TimeBounds{clocks[(clocks.size() - 1) / 2].first,
                             clocks[clocks.size() / 2].first};
}

void Timekeeper::Advance(TimePoint now) {
  if (!record_.has_value()) return;
  const int64_t elapsed_ms = InMs(now - advanced_to_);
  record_->set_trusted_ms(record_->trusted_ms() + elapsed_ms);
  advanced_to_ += std::chrono::milliseconds(elapsed_ms);
}

void Timekeeper::AdoptIfNewer(const cluster::TimeRecord& record, TimePoint now) {
  if (!IsWellFormed(record)) return;
  // An estimate rests on one clock, so the other nodes' clocks are better evidence.
  if (record.revision() == 0 && !is_alone_) return;
  // The only node has been suspended, and this object with it.
  if (is_alone_ && record_.has_value() && record.is_interrupted())
    record_->set_is_interrupted(true);
  // Of two equal revisions, the later one has missed less time in reboots.
  const bool is_newer = !record_.has_value() || record.revision() > record_->revision() ||
                        (record.revision() == record_->revision() &&
                         record.trusted_ms() > record_->trusted_ms() + kClockJitterMs);
  if (!is_newer) return;
  record_ = record;
  record_->set_revision(std::max<uint64_t>(record.revision(), 1));
  advanced_to_ = now;
  next_slew_ = now + kSlewPeriod;
}

void Timekeeper::MeasureLead(const cluster::TimeBounds& medians, TimePoint now) {
  cluster::TimeRecord& record = *record_;
  const int64_t trusted_ms = record.trusted_ms();
  int64_t lead_ms = medians.earliest_ms - trusted_ms;
  if (lead_ms <= kClockJitterMs && now >= next_slew_) {
    const int64_t slew_ms = std::clamp<int64_t>(lead_ms, -1, 1);
    record.set_trusted_ms(trusted_ms + slew_ms);
    lead_ms -= slew_ms;
    next_slew_ = now + kSlewPeriod;
  }
  int64_t downtime_ms = record.downtime_ms();
  if (record.is_interrupted() && !record.is_suspect())
    downtime_ms += std::max<int64_t>(0, lead_ms - std::max<int64_t>(0, record.lead_ms()));
  record.set_downtime_ms(std::min(downtime_ms, std::max<int64_t>(0, lead_ms)));
  record.set_lead_ms(lead_ms);
  record.set_is_interrupted(false);
  record.set_is_suspect(lead_ms <= -kClockErrorMinMs || !ClocksAgree(medians));
}

// A lead that grows during its probation, as after another night, does not restart it. Otherwise a
// machine that never runs for long would fall further and further behind.
void Timekeeper::RunProbation() {
  cluster::TimeRecord& record = *record_;
  const int64_t lead_ms = record.lead_ms();
  if (lead_ms <= kClockJitterMs) {
    record.clear_probation_lead_ms();
    record.clear_probation_end_ms();
  } else if (record.probation_end_ms() != 0) {
    const int64_t held_ms = std::min(record.probation_lead_ms(), lead_ms);
    record.set_probation_lead_ms(held_ms);
    if (record.trusted_ms() >= record.probation_end_ms())
      Accept(held_ms, std::min(held_ms, record.downtime_ms()));
  } else if (lead_ms <= InMs(cluster::kDowntimeMax)) {
    record.set_probation_lead_ms(lead_ms);
    record.set_probation_end_ms(record.trusted_ms() + InMs(kProbation));
  }
}

void Timekeeper::Accept(int64_t lead_ms, int64_t elapsed_ms) {
  cluster::TimeRecord& record = *record_;
  record.set_revision(record.revision() + 1);
  record.set_trusted_ms(record.trusted_ms() + lead_ms);
  record.set_lead_ms(record.lead_ms() - lead_ms);
  record.set_downtime_ms(std::max<int64_t>(0, record.downtime_ms() - elapsed_ms));
  record.clear_probation_lead_ms();
  record.clear_probation_end_ms();

  auto& steps = *record.mutable_steps();
  for (auto& step : steps) step.set_to_ms(std::min(step.to_ms(), record.trusted_ms()));
  if (lead_ms <= elapsed_ms) return;
  cluster::TimeRecord::Step& step = *steps.Add();
  step.set_to_ms(record.trusted_ms());
  step.set_size_ms(lead_ms - elapsed_ms);
  if (steps.size() > kTimeStepsMax) {
    // Two steps at the time of the later one can only keep points for longer.
    steps[1].set_size_ms(steps[0].size_ms() + steps[1].size_ms());
    steps.DeleteSubrange(0, 1);
  }
}

Status Timekeeper::Resume(const v1::ResumeExpiry& request, TimePoint now) {
  const std::optional<cluster::TimeBounds> medians = Medians(now);
  if (medians.has_value() && !ClocksAgree(*medians)) {
    return InvalidArgument(
        "the nodes' clocks disagree: correct them first; `vectron admin status` names the nodes");
  }
  if (!medians.has_value() || !record_.has_value())
    return MakeError(Reason::kUnavailable, "too few nodes have sent the time on their clocks");
  Advance(now);
  MeasureLead(*medians, now);
  if (const int64_t lead_ms = record_->lead_ms(); std::abs(lead_ms) > kClockJitterMs) {
    VECTRON_LOG_WARN("expiry: an operator has moved the trusted time by {} s", lead_ms / 1000);
    Accept(lead_ms, request.time_has_passed() ? std::max<int64_t>(0, lead_ms) : 0);
  }
  if (saved_revision_ >= record_->revision()) return OkStatus();
  return MakeError(Reason::kUnavailable, "no node has saved the new time yet");
}

Timekeeper::State Timekeeper::GetState() const {
  const int64_t lead_ms = record_->lead_ms();
  if (lead_ms <= -kClockErrorMinMs) return State::kBehind;
  if (lead_ms < kClockErrorMinMs) return State::kNormal;
  return lead_ms <= InMs(cluster::kDowntimeMax) ? State::kProbation : State::kFarAhead;
}

std::string Timekeeper::DescribeState() const {
  const std::string span = TimeSpanText(std::abs(record_->lead_ms()));
  switch (GetState()) {
    case State::kNormal:
      break;
    case State::kProbation:
      return fmt::format(
          "Expiry by the clock is paused, because the clock is {} ahead of the trusted time, as it "
          "is after a time with the machines off. It resumes by itself in {}, so correct the clock "
          "if it is wrong. If that much time has passed, you can resume it now with `vectron admin "
          "resume-expiry --time-has-passed`.",
          span,
          TimeSpanText(record_->probation_end_ms() == 0
                           ? InMs(kProbation)
                           : record_->probation_end_ms() - record_->trusted_ms()));
    case State::kFarAhead:
      return fmt::format(
          "Expiry by the clock is paused, because the clock is {} ahead of the trusted time. If "
          "the "
          "clock is wrong, correct it. If that much time has passed, run `vectron admin "
          "resume-expiry --time-has-passed`. If the clock was wrong before and is right now, run "
          "`vectron admin resume-expiry`.",
          span);
    case State::kBehind:
      return fmt::format(
          "Expiry by the clock is paused, because the clock is {} behind the trusted time. If the "
          "clock is wrong, correct it. If it is right, run `vectron admin resume-expiry`.",
          span);
  }
  return "The clock agrees with the trusted time again.";
}

bool Timekeeper::IsPaused(TimePoint now) const {
  if (record_.has_value() && !record_->is_interrupted()) return GetState() != State::kNormal;
  return Clocks(now).size() == 1;
}

std::vector<std::string> Timekeeper::Describe(TimePoint now) const {
  std::vector<std::string> texts;
  const auto clocks = Clocks(now);
  if (!clocks.empty() && clocks.back().first - clocks.front().first >= kClockErrorMinMs) {
    texts.push_back(fmt::format(
        "The clock of node {} is {} ahead of that of node {}. Correct the wrong one: until then, "
        "points may expire late.",
        clocks.back().second.value(), TimeSpanText(clocks.back().first - clocks.front().first),
        clocks.front().second.value()));
  }
  if (!IsPaused(now)) return texts;
  if (record_.has_value() && !record_->is_interrupted()) {
    texts.push_back(DescribeState());
  } else {
    texts.emplace_back(
        "Expiry by the clock is paused until a second node confirms the time. Start the other "
        "nodes, or remove them with `vectron admin remove-worker`.");
  }
  return texts;
}

}  // namespace vectron::placement
