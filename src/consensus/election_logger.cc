#include "consensus/election_logger.h"

#include <fmt/format.h>

#include <string>

#include "base/logging.h"

namespace vectron::consensus {

void ElectionLogger::Add(const LeaderChange& change, TimePoint now) {
  Tick(now);
  if (change_count_++ == 0) period_end_ = now + kPeriod;
  std::string line = fmt::format("group {}: this node became the leader in term {}",
                                 change.group.value(), change.term.value());
  if (change.previous != NodeId()) line += fmt::format(", after node {}", change.previous.value());
  if (change_count_ <= kLinesPerPeriod || change.group == kPlacementGroup) {
    VECTRON_LOG_INFO("{}", line);
  } else {
    VECTRON_LOG_DEBUG("{}", line);
  }
}

void ElectionLogger::Tick(TimePoint now) {
  if (now < period_end_) return;
  if (change_count_ > kLinesPerPeriod) {
    VECTRON_LOG_INFO(
        "this node won {} leader elections within {} s; use --log-level=debug to log each one",
        change_count_, kPeriod.count());
  }
  change_count_ = 0;
}

}  // namespace vectron::consensus
