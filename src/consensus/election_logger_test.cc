#include "consensus/election_logger.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <sstream>
#include <string>

#include "base/logging.h"

namespace vectron::consensus {
namespace {

class ElectionLoggerTest : public ::testing::Test {
 protected:
  ElectionLoggerTest() {
    auto sink = std::make_shared<spdlog::sinks::ostream_sink_mt>(output_);
    spdlog::set_default_logger(std::make_shared<spdlog::logger>("election-logger-test", sink));
  }
  ~ElectionLoggerTest() override { spdlog::set_default_logger(original_); }

  size_t LineCount() const {
    const std::string text = output_.str();
    return static_cast<size_t>(std::count(text.begin(), text.end(), '\n'));
  }

  const std::shared_ptr<spdlog::logger> original_ = spdlog::default_logger();
  std::ostringstream output_;
  ElectionLogger logger_;
};

TEST_F(ElectionLoggerTest, SummarizesABurstOfElectionsAndThenResumesLoggingEachOne) {
  const TimePoint start;
  for (uint64_t group = 2; group < 3'002; ++group) {
    logger_.Add({GroupId(group), Term(2), NodeId(3)}, start);
    logger_.Tick(start);
  }
  EXPECT_EQ(LineCount(), ElectionLogger::kLinesPerPeriod);
  // Elections in the placement driver's group (group 1) are logged even beyond the limit.
  logger_.Add({kPlacementGroup, Term(5), NodeId()}, start);
  EXPECT_THAT(output_.str(),
              ::testing::EndsWith("group 1: this node became the leader in term 5\n"));

  const TimePoint later = start + ElectionLogger::kPeriod;
  logger_.Tick(later);
  EXPECT_THAT(output_.str(), ::testing::HasSubstr("won 3001 leader elections"));
  logger_.Add({GroupId(7), Term(4), NodeId(2)}, later);
  logger_.Tick(later + ElectionLogger::kPeriod);
  EXPECT_EQ(LineCount(), ElectionLogger::kLinesPerPeriod + 3);
  EXPECT_THAT(output_.str(), ::testing::EndsWith(
                                 "group 7: this node became the leader in term 4, after node 2\n"));
}

}  // namespace
}  // namespace vectron::consensus
