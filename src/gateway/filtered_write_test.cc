#include "gateway/filtered_write.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gateway/batch_write.h"
#include "gateway/testing/gateway_fixture.h"
#include "model/testing/json_filter.h"

namespace vectron::gateway {
namespace {

void ExpectPartial(const Status& status, uint64_t changed_count) {
  EXPECT_THAT(DetailsOf(status),
              ::testing::IsSupersetOf(ErrorDetails{
                  {"applied", "partial"}, {"changed_count", std::to_string(changed_count)}}))
      << status;
}

class FilteredWriteTest : public GatewayFixture {
 protected:
  StatusOr<MergedWriteResult> WriteWhere(const FilterRef& filter, WriteOp op) {
    return Await<MergedWriteResult>([&](auto done) {
      WriteByFilter(gateway_.get(), kName, std::move(op), filter, {}, std::move(done));
    });
  }
};

TEST_F(FilteredWriteTest, WritesAllMatchingPointsInPages) {
  Create(Config(2));
  ASSERT_TRUE(Write(PointsOnLine(0, 5'000)).ok());
  const FilterRef small = JsonFilter(R"({"must":{"key":"n","range":{"lt":3500}}})");
  const auto changed = WriteWhere(small, OverwritePayload{{}, R"({"n":1,"new":true})"});
  ASSERT_TRUE(changed.ok()) << changed.status();
  EXPECT_EQ(changed->changed_count, 3'500u);
  EXPECT_EQ(changed->token.seen.size(), 2u);
  const auto deleted =
      WriteWhere(JsonFilter(R"({"must":{"key":"new","match":{"value":true}}})"), DeletePoints{});
  ASSERT_TRUE(deleted.ok()) << deleted.status();
  EXPECT_EQ(deleted->changed_count, 3'500u);
  EXPECT_EQ(Count(), 1'500u);
  EXPECT_EQ(WriteWhere(MatchAll(), DeletePoints{})->changed_count, 1'500u);
  EXPECT_EQ(WriteWhere(MatchAll(), DeletePoints{})->changed_count, 0u);
}

TEST_F(FilteredWriteTest, RetryAfterAConflictCountsEachPointOnce) {
  const ShardId shard = Create(Config(1)).shards[0].id;
  for (const bool still_matches : {true, false}) {
    ASSERT_TRUE(Write(PointsOnLine(0, 10)).ok());
    cluster_.AfterRead(shard, [&] {
      const char* const payload = still_matches ? R"({"n":3})" : R"({"n":100})";
      ASSERT_TRUE(Write(OverwritePayload{{PointId(3)}, payload}).ok());
    });
    // The write to point 3 above happens after the filter is evaluated, which forces a retry. The
    // payload written below also matches the filter, so the retry finds the updated points again.
    const auto result = WriteWhere(JsonFilter(R"({"must":{"key":"n","range":{"lt":50}}})"),
                                   OverwritePayload{{}, R"({"n":1})"});
    ASSERT_TRUE(result.ok()) << result.status();
    EXPECT_EQ(result->changed_count, still_matches ? 10u : 9u);
  }
}

TEST_F(FilteredWriteTest, StopsAtFirstError) {
  Create(Config(1));
  ASSERT_TRUE(Write(PointsOnLine(0, 10)).ok());
  EXPECT_EQ(ReasonOf(WriteWhere(NonEmptyFieldFilter("a..b"), DeletePoints{}).status()),
            Reason::kInvalidArgument);
  const auto rejected = WriteWhere(MatchAll(), ClearPayload{});  // Not supported by FakeCluster.
  EXPECT_EQ(ReasonOf(rejected.ok() ? rejected->status : rejected.status()), Reason::kUnsupported);
  EXPECT_EQ(Count(), 10u);
}

TEST_F(FilteredWriteTest, FailedBatchCountsThePointsWrittenOnOtherShards) {
  const cluster::CollectionInfo info = Create(Config(2));
  const auto fail_after_first =
      [&](Callback<MergedWriteResult> next) -> Callback<MergedWriteResult> {
    return [&, next = std::move(next)](StatusOr<MergedWriteResult> result) mutable {
      if (result->status.ok()) cluster_.Inject(info.shards[1].id, {Internal("injected")});
      next(std::move(result));
    };
  };
  const auto result = Await<BatchResult>([&](auto done) {
    RunWrites(gateway_.get(), kName, {.writes = {{PointsOnLine(0, 10)}, {PointsOnLine(10, 50)}}},
              {}, std::move(done), fail_after_first);
  });
  ASSERT_TRUE(result.ok());
  EXPECT_GT(Count(), 10u);
  ExpectPartial(result->status, Count());
}

TEST_F(FilteredWriteTest, ReportsPartialOnlyIfDataChanged) {
  const cluster::CollectionInfo info = Create(Config(2));
  for (const auto& shard : info.shards) cluster_.Inject(shard.id, {Internal("injected")});
  EXPECT_THAT(DetailsOf(Write(PointsOnLine(0, 40))->status), ::testing::IsEmpty());
  cluster_.Inject(info.shards[0].id, {Internal("injected")});
  const Status status = Write(PointsOnLine(0, 40))->status;
  ExpectPartial(status, Count());
}

// A write session deduplicates retries, which is not possible for a write by filter.
TEST_F(FilteredWriteTest, RejectsWriteSession) {
  Create(Config(1));
  const auto result = Await<MergedWriteResult>([&](auto done) {
    RunWrite(gateway_.get(), kName, {DeletePoints{}, MatchAll()},
             {.write_session = {.session = 1, .sequence = 1}}, std::move(done));
  });
  EXPECT_EQ(ReasonOf(result.status()), Reason::kInvalidArgument);
}

}  // namespace
}  // namespace vectron::gateway
