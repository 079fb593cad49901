#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"

namespace vectron::placement {

// Decides the time by which points expire (ADR 83).
//
// The *trusted time* advances with the monotonic clock, so it ignores what is done to wall clocks.
// The *lead* is how far the lower median of the nodes' clocks is ahead of it.
// Writes are stamped with the later of the two times, and points expire by the earlier.
//
// - A lead of up to cluster::kDowntimeMax is accepted once it has lasted for kProbation.
// - A larger lead, or a negative one, is accepted only by Resume.
// - An accepted lead adds to the age of points only if it appeared while the machines were off.
//
// Only the placement driver's leader has this state. The nodes save copies, and a new leader
// continues from the newest one that they send. Not thread-safe.
class Timekeeper {
 public:
  static constexpr std::chrono::hours kProbation{1};

  // Takes the time from `request`, and sets it in `response` if it is known. `is_alone` means that
  // the cluster has no other node.
  void OnHeartbeat(const cluster::HeartbeatRequest& request, bool is_alone, TimePoint now,
                   cluster::HeartbeatResponse* response);

  // Accepts the lead. Returns UNAVAILABLE until a node has saved the result, and is then called
  // again. Returns INVALID_ARGUMENT if the clocks disagree.
  Status Resume(const v1::ResumeExpiry& request, TimePoint now);

  // Returns a Unix time in milliseconds that has not passed yet, or nullopt if none is known.
  std::optional<int64_t> LatestMs(TimePoint now) const;
  // Returns the highest result of LatestMs that is certainly `age` old by now, if one is known.
  std::optional<int64_t> CutoffMs(Duration age, TimePoint now) const;

  // Whether expiry by the clock is paused.
  bool IsPaused(TimePoint now) const;
  // Returns a sentence or two for each problem with the time, with its remedy.
  std::vector<std::string> Describe(TimePoint now) const;

 private:
  enum class State : uint8_t { kNormal, kProbation, kFarAhead, kBehind };

  // Returns the times on the clocks of the live nodes, in ascending order.
  std::vector<std::pair<int64_t, NodeId>> Clocks(TimePoint now) const;
  // Returns the lower and the upper median, which enclose the true time even if one clock is wrong.
  std::optional<cluster::TimeBounds> Medians(TimePoint now) const;
  // Returns the trusted time and the clocks' time, in ascending order.
  std::optional<cluster::TimeBounds> Bounds(TimePoint now) const;
  void Advance(TimePoint now);
  void AdoptIfNewer(const cluster::TimeRecord& record, TimePoint now);
  void MeasureLead(const cluster::TimeBounds& medians, TimePoint now);
  void RunProbation();
  // Moves the trusted time by `lead_ms`, of which `elapsed_ms` add to the age of points.
  void Accept(int64_t lead_ms, int64_t elapsed_ms);
  State GetState() const;
  std::string DescribeState() const;

  struct Reading {
    TimePoint received_at;
    int64_t wall_time_ms = 0;
  };
  std::map<NodeId, Reading> readings_;
  bool is_alone_ = false;
  std::optional<cluster::TimeRecord> record_;
  TimePoint advanced_to_;  // When record_->trusted_ms() was the trusted time.
  TimePoint next_slew_;
  uint64_t saved_revision_ = 0;  // The highest that a node has saved.
  State logged_state_ = State::kNormal;
};

}  // namespace vectron::placement
