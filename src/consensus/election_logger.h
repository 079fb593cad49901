#pragma once

#include <chrono>
#include <cstddef>

#include "base/clock.h"
#include "base/ids.h"

namespace vectron::consensus {

// A local replica became the leader of its group.
struct LeaderChange {
  GroupId group;
  Term term;
  NodeId previous;  // The node of the previous leader, or 0 if unknown.
};

// Logs the leader elections that this node wins. One failed node can cause thousands of elections,
// so only the first kLinesPerPeriod elections in each kPeriod are logged at the info level. The
// others are logged at the debug level, and a summary line reports their number when the period
// ends. Not thread-safe.
class ElectionLogger {
 public:
  static constexpr size_t kLinesPerPeriod = 20;
  static constexpr std::chrono::seconds kPeriod{10};

  void Add(const LeaderChange& change, TimePoint now);
  // Ends the period if it is over. Call regularly.
  void Tick(TimePoint now);

 private:
  TimePoint period_end_;
  // Elections won in the current period. The first election starts the period.
  size_t change_count_ = 0;
};

}  // namespace vectron::consensus
