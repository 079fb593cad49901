#include "consensus/leader_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <spdlog/sinks/ostream_sink.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <sstream>
#include <string>

#include "base/logging.h"

namespace vectron::consensus {
namespace {

class LeaderLogTest : public ::testing::Test {
 protected:
  LeaderLogTest() {
    auto sink = std::make_shared<spdlog::sinks::ostream_sink_mt>(output_);
    spdlog::set_default_logger(std::make_shared<spdlog::logger>("leader-log-test", sink));
  }
  ~LeaderLogTest() override { spdlog::set_default_logger(original_); }

  size_t LineCount() const {
    const std::string text = output_.str();
    return static_cast<size_t>(std::count(text.begin(), text.end(), '\n'));
  }

  const std::shared_ptr<spdlog::logger> original_ = spdlog::default_logger();
  std::ostringstream output_;
  LeaderLog log_;
};

TEST_F(LeaderLogTest, SummarizesABurstAndThenLogsEachChangeAgain) {
  const TimePoint start;
  for (uint64_t group = 2; group < 3'002; ++group) {
    log_.Add({GroupId(group), Term(2), NodeId(3)}, start);
    log_.Tick(start);
  }
  EXPECT_EQ(LineCount(), LeaderLog::kLinesPerPeriod);
  log_.Add({kPlacementGroup, Term(5), NodeId()}, start);
  EXPECT_THAT(output_.str(),
              ::testing::EndsWith("group 1: this node became the leader in term 5\n"));

  const TimePoint later = start + LeaderLog::kPeriod;
  log_.Tick(later);
  EXPECT_THAT(output_.str(), ::testing::HasSubstr("won 3001 leader elections"));
  log_.Add({GroupId(7), Term(4), NodeId(2)}, later);
  log_.Tick(later + LeaderLog::kPeriod);
  EXPECT_EQ(LineCount(), LeaderLog::kLinesPerPeriod + 3);
  EXPECT_THAT(output_.str(), ::testing::EndsWith(
                                 "group 7: this node became the leader in term 4, after node 2\n"));
}

}  // namespace
}  // namespace vectron::consensus
