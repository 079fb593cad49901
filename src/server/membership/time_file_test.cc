#include "server/membership/time_file.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <ctime>
#include <deque>
#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/atomic_file.h"
#include "base/random.h"
#include "base/testing/temp_dir.h"
#include "placement/timekeeper.h"
#include "worker/cluster_time.h"

// These tests connect the three parts that keep the time for expiry: the placement driver's
// Timekeeper, and each node's ClusterTime and TimeFile.

namespace vectron::server {
namespace {

using std::chrono::days;
using std::chrono::hours;
using std::chrono::minutes;
using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr days kTenYears{3650};

// A node whose machine can be turned off, and whose wall clock can be wrong.
class ClockedNode final : public Clock {
 public:
  ClockedNode(const Duration* true_time, Duration first_error)
      : error(first_error), true_time_(*true_time) {
    Boot();
  }

  TimePoint Now() const override { return TimePoint(true_time_ - booted_at_); }
  int64_t WallTimeMs() const override {
    return (true_time_ + error) / std::chrono::milliseconds(1);
  }

  void Kill() { time.reset(); }
  void StartProcess() {
    file.emplace(dir.path(), this, std::to_string(boot_count_));
    time.emplace(this, file->Saved(), [this] { return suspended_s; });
  }
  void Boot() {
    ++boot_count_;
    booted_at_ = true_time_;
    StartProcess();
  }

  // The monotonic clock stands still for `duration`, which the caller adds to the true time.
  void Suspend(Duration duration) {
    booted_at_ += duration;
    suspended_s += (duration + error) / seconds(1);
  }

  Duration error;
  int64_t suspended_s = 0;
  const vectron::testing::TempDir dir;
  std::optional<TimeFile> file;
  std::optional<worker::ClusterTime> time;  // Unset while the node is down.

 private:
  const Duration& true_time_;
  Duration booted_at_{};
  int boot_count_ = 0;
};

class ExpiryTimeTest : public ::testing::Test {
 protected:
  void Start(const std::vector<Duration>& errors = {Duration()}) {
    for (const Duration error : errors) nodes_.emplace_back(&now_, error);
    Pass({});
  }
  ClockedNode& node(size_t i = 0) { return nodes_[i]; }

  // Lets time pass, and then two rounds of heartbeats.
  void Pass(Duration duration) {
    now_ += duration;
    for (size_t i = 0; i < 2 * nodes_.size(); ++i) {
      ClockedNode& sender = node(i % nodes_.size());
      if (!sender.time.has_value()) continue;
      cluster::HeartbeatRequest request;
      request.node = NodeId(i % nodes_.size() + 1);
      request.wall_time_ms = sender.WallTimeMs();
      request.time_record = sender.time->Record();
      request.saved_time_revision = sender.file->saved_revision();
      cluster::HeartbeatResponse response;
      keeper_.OnHeartbeat(request, nodes_.size() == 1, TimePoint(now_ - suspended_), &response);
      sender.time->Update(response, sender.Now());
      sender.file->RunMaintenance(sender.time->Record());
    }
  }
  // Stops all nodes for `downtime`. The first one's clock then has `error`.
  void Restart(void (ClockedNode::*start)(), Duration downtime, Duration error) {
    now_ += downtime;
    node().error = error;
    for (ClockedNode& each : nodes_) (each.*start)();
    keeper_ = {};
    Pass({});
  }
  void Reboot(Duration downtime, Duration error = {}) {
    Restart(&ClockedNode::Boot, downtime, error);
  }
  // Suspends the only node, whose clock then has `error`.
  void Suspend(Duration duration, Duration error) {
    node().error = error;
    node().Suspend(duration);
    now_ += duration;
    suspended_ += duration;
  }
  void SetClock(Duration error) {
    node().error = error;
    Pass({});
  }
  Status Resume(bool time_has_passed) {
    v1::ResumeExpiry request;
    request.set_time_has_passed(time_has_passed);
    const Status first = keeper_.Resume(request, TimePoint(now_));
    EXPECT_FALSE(first.ok()) << "no node has saved the result";
    Pass({});
    return keeper_.Resume(request, TimePoint(now_));
  }

  uint32_t Write(size_t i = 0) { return node(i).time->LatestSeconds(); }
  bool HasExpired(uint32_t written_s, Duration ttl, size_t i = 0) {
    model::Expiry rule;
    rule.set_ttl_seconds(ttl / seconds(1));
    return node(i).time->CutoffSeconds(rule) >= int64_t{written_s};
  }
  // Whether a point expires whose field has the true time plus `offset`.
  bool IsDue(Duration offset, size_t i = 0) {
    model::Expiry rule;
    rule.set_field("until");
    return node(i).time->CutoffSeconds(rule) >= (now_ + offset) / seconds(1);
  }
  std::vector<std::string> Problems() const {
    return keeper_.Describe(TimePoint(now_ - suspended_));
  }

  Duration now_ = seconds(1'800'000'000);
  Duration suspended_{};
  std::deque<ClockedNode> nodes_;
  placement::Timekeeper keeper_;
};

TEST_F(ExpiryTimeTest, RestartWithoutRebootLosesNoTime) {
  Start();
  const uint32_t point = Write();
  Restart(&ClockedNode::StartProcess, days(2), {});
  EXPECT_TRUE(HasExpired(point, days(2) - seconds(3)));
  EXPECT_FALSE(HasExpired(point, days(2) + seconds(1)));
  EXPECT_THAT(Problems(), IsEmpty());
}

TEST_F(ExpiryTimeTest, HolidayCountsAfterProbation) {
  Start();
  const uint32_t before = Write();
  Reboot(days(21));
  const uint32_t after = Write();
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("resumes by itself in 60 min")));
  Pass(minutes(59));
  EXPECT_FALSE(HasExpired(before, days(7)));
  Pass(minutes(2));
  EXPECT_TRUE(HasExpired(before, days(21)));
  EXPECT_FALSE(HasExpired(after, minutes(62)));
  EXPECT_TRUE(IsDue(-seconds(3)));
  EXPECT_THAT(Problems(), IsEmpty());
}

TEST_F(ExpiryTimeTest, SuspendIsTrustedNoMoreThanAReboot) {
  Start();
  const uint32_t point = Write();
  Suspend(days(2), {});
  Pass({});
  EXPECT_FALSE(HasExpired(point, days(1)));
  Pass(minutes(61));
  EXPECT_TRUE(HasExpired(point, days(2)));
  Suspend(hours(8), kTenYears);
  EXPECT_FALSE(HasExpired(point, days(3)));
  Pass(hours(2));
  EXPECT_FALSE(HasExpired(point, days(3)));
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("3650 days ahead")));
}

TEST_F(ExpiryTimeTest, MachineThatRunsBrieflyEachDayKeepsUp) {
  Start();
  for (int day = 0; day < 60; ++day) {
    Reboot(days(1) - minutes(25));
    Pass(minutes(25));
  }
  EXPECT_TRUE(IsDue(-days(7)));
}

TEST_F(ExpiryTimeTest, ClockThatIsFarAheadIsNeverTrusted) {
  Start();
  const uint32_t point = Write();
  for (int i = 0; i < 3; ++i) {
    Reboot(minutes(1), kTenYears);
    Pass(days(2));
    EXPECT_FALSE(HasExpired(point, days(7)));
    EXPECT_FALSE(IsDue(seconds(1)));
    EXPECT_THAT(Problems(), ElementsAre(HasSubstr("admin resume-expiry --time-has-passed")));
  }
  EXPECT_TRUE(HasExpired(point, days(5))) << "the time that it has run still counts";
  Reboot(minutes(1));
  Pass(minutes(61));
  EXPECT_THAT(Problems(), IsEmpty());
  EXPECT_TRUE(IsDue(-seconds(3)));
}

TEST_F(ExpiryTimeTest, OperatorConfirmsLongOutage) {
  Start();
  const uint32_t before = Write();
  Reboot(days(200));
  const uint32_t after = Write();
  EXPECT_TRUE(Resume(/*time_has_passed=*/true).ok());
  Restart(&ClockedNode::StartProcess, seconds(1), {});
  EXPECT_TRUE(HasExpired(before, days(199)));
  EXPECT_FALSE(HasExpired(after, seconds(5)));
}

TEST_F(ExpiryTimeTest, CorrectingTheFirstClockDoesNotAgePoints) {
  Start({-kTenYears});
  const uint32_t point = Write();
  Reboot(minutes(1));
  EXPECT_TRUE(Resume(/*time_has_passed=*/false).ok());
  EXPECT_TRUE(IsDue(-seconds(3)));
  Pass(days(89));
  EXPECT_FALSE(HasExpired(point, days(90)));
  Pass(days(2));
  EXPECT_TRUE(HasExpired(point, days(90)));
}

TEST_F(ExpiryTimeTest, FirstClockThatWasAheadIsNotTrustedOnceCorrected) {
  Start({kTenYears});
  Reboot(minutes(1));
  EXPECT_FALSE(IsDue(seconds(1)));
  EXPECT_THAT(Problems(), ElementsAre(HasSubstr("3650 days behind")));
  EXPECT_TRUE(Resume(/*time_has_passed=*/false).ok());
  const uint32_t point = Write();
  Pass(minutes(1));
  EXPECT_TRUE(HasExpired(point, seconds(55)));
}

TEST_F(ExpiryTimeTest, WritesUnderSlowClockKeepTheirFullLifetime) {
  Start();
  const uint32_t before = Write();
  Reboot(days(20), -kTenYears);
  const uint32_t point = Write();
  EXPECT_GE(point, before);
  Reboot(minutes(1));
  Pass(hours(2));
  EXPECT_TRUE(IsDue(-seconds(3)));
  EXPECT_FALSE(HasExpired(point, hours(3)));
}

TEST_F(ExpiryTimeTest, NoSequenceOfJumpsShortensTimeToLive) {
  const Duration spans[] = {seconds(5), minutes(10), hours(3), days(2), days(30), kTenYears};
  Random random(1);
  const auto any_span = [&](size_t count) { return spans[random.Below(count)]; };
  Start();
  std::vector<std::pair<uint32_t, Duration>> points;
  for (int i = 0; i < 200; ++i) {
    const Duration error = (static_cast<int>(random.Below(3)) - 1) * any_span(6);
    if (random.Below(2) == 0) {
      SetClock(error);
    } else {
      Restart(&ClockedNode::StartProcess, any_span(4), error);
    }
    points.emplace_back(Write(), now_);
    Pass(any_span(4));
    for (const auto& [point, written_at] : points)
      ASSERT_FALSE(HasExpired(point, now_ - written_at + seconds(1))) << i;
  }
}

TEST_F(ExpiryTimeTest, SavedTimeIsEstimatedIfTheFileIsMissing) {
  now_ = seconds(std::time(nullptr));
  Start();
  const uint32_t point = Write();
  ASSERT_TRUE(WriteFileAtomically(node().dir.path() + "/generation", "").ok());
  for (const char* name : {"/time", "/time.copy"})
    std::filesystem::remove(node().dir.path() + name);
  Reboot(minutes(1), kTenYears);
  EXPECT_FALSE(HasExpired(point, days(1)));
}

TEST_F(ExpiryTimeTest, DamagedFilesDoNotForgetThatTheClockWasCorrected) {
  now_ = seconds(std::time(nullptr));
  Start({-kTenYears});
  const uint32_t point = Write();
  Reboot(minutes(1));
  ASSERT_TRUE(Resume(/*time_has_passed=*/false).ok());
  ASSERT_TRUE(WriteFileAtomically(node().dir.path() + "/generation", "").ok());
  for (const std::vector<std::string>& names :
       {std::vector<std::string>{"/time"}, {"/time", "/time.copy"}}) {
    for (const std::string& name : names)
      ASSERT_TRUE(WriteFileAtomically(node().dir.path() + name, "damaged").ok());
    Reboot(minutes(1));
    Pass(hours(2));
    EXPECT_FALSE(HasExpired(point, days(1)));
  }
  Pass(days(1));
  EXPECT_TRUE(HasExpired(point, days(1)));
}

TEST_F(ExpiryTimeTest, OneWrongClockAmongOthersDeletesNothingEarly) {
  for (const size_t count : {2, 3, 4}) {
    for (const Duration error : std::vector<Duration>{-kTenYears, -days(1), days(1), kTenYears}) {
      nodes_.clear();
      keeper_ = {};
      std::vector<Duration> errors(count);
      errors[0] = error;
      Start(errors);
      const uint32_t first = Write();
      Reboot(minutes(1), error);
      Pass(hours(2));
      const uint32_t second = Write();
      EXPECT_THAT(Problems(), ::testing::Contains(HasSubstr("node 1")));
      EXPECT_FALSE(IsDue(seconds(1)));
      if (count > 2) {
        EXPECT_TRUE(IsDue(-seconds(3)));
      }
      Reboot(minutes(1));
      Pass(hours(2));
      EXPECT_FALSE(HasExpired(first, hours(5), 1));
      EXPECT_FALSE(HasExpired(second, hours(3), 1));
    }
  }
}

TEST_F(ExpiryTimeTest, NodesThatJoinOverruleTheFirstClock) {
  Start({-kTenYears});
  const uint32_t point = Write();
  Start(std::vector<Duration>(2));
  EXPECT_TRUE(IsDue(-seconds(3)));
  EXPECT_FALSE(HasExpired(point, seconds(5)));
}

TEST_F(ExpiryTimeTest, NodeThatBootsWithoutPlacementDriverDoesNotAgeItsWrites) {
  Start(std::vector<Duration>(3));
  node().Kill();
  Pass(days(10));
  node().error = -days(5);
  node().Boot();
  EXPECT_FALSE(IsDue(-kTenYears));
  const uint32_t point = Write();
  Pass(minutes(1));
  EXPECT_FALSE(HasExpired(point, minutes(2), 1));
  EXPECT_TRUE(IsDue(-seconds(3))) << "it has the time of the others, with no probation";
}

TEST_F(ExpiryTimeTest, NewLeaderAndNewNodeKeepThePause) {
  Start(std::vector<Duration>(2));
  node(0).error = node(1).error = kTenYears;
  Pass(minutes(1));
  nodes_.emplace_front(&now_, kTenYears);
  keeper_ = {};
  Pass(days(1));
  EXPECT_FALSE(IsDue(seconds(1)));
  node(1).error = {};
  node(2).Kill();
  Pass(minutes(1));
  EXPECT_THAT(Resume(/*time_has_passed=*/true).message(), HasSubstr("clocks disagree"));
}

}  // namespace
}  // namespace vectron::server
