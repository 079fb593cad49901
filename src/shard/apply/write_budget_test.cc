#include <absl/strings/str_join.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <numeric>

#include "base/budget.h"
#include "model/testing/json_filter.h"
#include "shard/apply/command.h"
#include "shard/testing/shard_fixture.h"

// Tests the limits that a log entry carries with it. `scan_bytes_max` limits the bytes that
// applying the entry scans, and `change_bytes_max` the total size of the payloads that it writes.

namespace vectron::shard {
namespace {

class WriteBudgetTest : public ShardFixture {
 protected:
  // Whether FitsBudget applies its two log entries in separate batches or in one.
  enum class Batching { kSeparate, kTogether };

  WriteBudgetTest() { Start(); }

  static std::vector<Point> TwoPoints(const std::string& payload, float component) {
    const std::vector<NamedVector> vectors = {{"", std::vector<float>(8, component)}};
    return {{PointId(1), vectors, payload}, {PointId(2), vectors, payload}};
  }
  static WriteOp UpsertIf(const std::string& filter) {
    return UpsertPoints{TwoPoints("{}", 2), UpdateMode::kUpsert, JsonFilter(filter)};
  }

  // Resets two points, applies `op` to them and returns true if it succeeds within `bytes_max`.
  // Checks that a rejected write changes nothing.
  bool FitsBudget(const WriteOp& op, uint64_t bytes_max, Batching batching) {
    const UpsertPoints reset{TwoPoints(
        R"({"t":"red green pear","a":[{"n":1},{"n":2}],"g":{"lat":1,"lon":2},"d":"2024-03-01"})",
        1)};
    log_.push_back({{}, EncodeCommand(reset)});
    const uint64_t reset_index = last().value();
    uint64_t first = reset_index;
    if (batching == Batching::kSeparate) {
      EXPECT_TRUE(ApplyLog(first, first).ok());
      ++first;
    }
    log_.push_back({{}, EncodeCommand(op, {.scan_bytes_max = bytes_max})});
    const Status status = ApplyLog(first, last().value()).value().back().status();
    EXPECT_EQ(ReasonOf(status), status.ok() ? Reason::kNone : Reason::kLimitExceeded) << status;
    for (const Record& record : ScrollAll(*shard_)) {
      EXPECT_EQ(record.version, status.ok() ? last().value() : reset_index);
    }
    return status.ok();
  }

  // Returns the smallest scan budget with which `op` succeeds.
  uint64_t CostOf(const WriteOp& op, Batching batching) {
    uint64_t low = 0;
    for (uint64_t high = 1 << 16; low < high;) {
      const uint64_t middle = std::midpoint(low, high);
      FitsBudget(op, middle, batching) ? high = middle : low = middle + 1;
    }
    return low;
  }
};

// These costs decide whether entries in existing Raft logs succeed or are rejected. If a cost
// changed, replicas that run different releases would diverge. Do not update the expected numbers.
// Introduce a new command format for the new costs instead.
TEST_F(WriteBudgetTest, CostsAreFixedAndIndependentOfBatching) {
  const std::vector<PointId> ids = {PointId(1), PointId(2)};
  const std::vector<std::string> conditions = {
      R"({"key":"t","match":{"text":"pear"}})",
      R"({"key":"t","match":{"phrase":"green pear"}})",
      R"({"key":"d","range":{"gt":"2020-01-01"}})",
      R"({"nested":{"key":"a","filter":{"must":[{"key":"n","match":{"any":[2,3]}}]}}})",
      R"({"key":"g","geo_polygon":{"exterior":{"points":[{"lat":0,"lon":0},)"
      R"({"lat":9,"lon":0},{"lat":0,"lon":9},{"lat":0,"lon":0}]}}})",
      R"({"has_id":[1,2]})",
  };
  const std::vector<WriteOp> writes = {
      SetPayload{ids, R"({"m":1})"},
      SetPayload{ids, R"({"m":1})", *PayloadPath::Parse("a[]")},
      DeletePayloadKeys{ids, {"t"}, {*PayloadPath::Parse("a[].n")}},
      UpdateVectors{TwoPoints("", 2)},
  };
  for (const Batching batching : {Batching::kSeparate, Batching::kTogether}) {
    std::vector<uint64_t> costs;
    for (const std::string& condition : conditions) {
      const std::string filter = R"({"must":[)" + condition + "]}";
      costs.push_back(CostOf(UpsertIf(filter), batching));
    }
    for (const WriteOp& write : writes) costs.push_back(CostOf(write, batching));
    EXPECT_EQ(costs, (std::vector<uint64_t>{792, 990, 198, 396, 198, 166, 180, 920, 300, 230}));
  }
  const StateHash before = shard_->applied().hash;
  Kill();
  Start();
  EXPECT_TRUE(shard_->applied().hash == before);
}

TEST_F(WriteBudgetTest, ApplyYieldsBetweenExpensiveEntriesAndKeepsTheirResults) {
  Kill();
  options_.scan_bytes_before_yield = 1;
  Start();
  ASSERT_TRUE(Upsert(TwoPoints("{}", 1)).ok());
  for (const uint64_t bytes_max : {1'000, 1'000, 1, 1'000}) {
    log_.push_back(
        {{}, EncodeCommand(SetPayload{{PointId(1)}, "{}"}, {.scan_bytes_max = bytes_max})});
  }
  for (const uint64_t applied : {2, 3}) {
    EXPECT_EQ(ReasonOf(ApplyLog(2, 5).status()), Reason::kDeadlineExceeded);
    EXPECT_EQ(shard_->AppliedIndex(), LogIndex(applied));
  }
  const auto results = ApplyLog(2, 5).value();
  EXPECT_EQ(results.at(0).value(), EncodeWriteResult(1));
  EXPECT_EQ(results.at(1).value(), EncodeWriteResult(1));
  EXPECT_EQ(ReasonOf(results.at(2).status()), Reason::kLimitExceeded);
  EXPECT_EQ(results.at(3).value(), EncodeWriteResult(1));
}

TEST_F(WriteBudgetTest, OutcomeDoesNotDependOnChargedWork) {
  ASSERT_TRUE(Upsert(TwoPoints(R"({"t":"pear"})", 1)).ok());
  const WriteOp write = UpsertIf(R"({"must":[{"key":"t","match":{"text":"pear"}}]})");
  log_.push_back({{}, EncodeCommand(write)});
  Budget budget({.work_max = 0});
  const BudgetScope scope(&budget);
  ASSERT_FALSE(ChargeWork(1'000'000));
  EXPECT_EQ(ApplyLog(2, 2).value().back().value(), EncodeWriteResult(2));
}

// Each write and each payload is legal, but the cost of a write is the product of the two sizes.
TEST_F(WriteBudgetTest, DefaultBudgetRejectsSmallWritesWithHugeCosts) {
  const auto repeat = [](const std::string& text, size_t count) {
    return absl::StrJoin(std::vector<std::string>(count, text), ",");
  };
  const auto must = [](const std::string& list) { return R"({"must":[)" + list + "]}"; };
  const std::string origin = R"({"lat":0,"lon":0})";
  const std::vector<PointId> ids = {PointId(1), PointId(2)};
  DeletePayloadKeys indexed_paths{ids, {}};
  indexed_paths.paths.assign(1'000, *PayloadPath::Parse("a[0].b"));
  const std::vector<WriteOp> writes = {
      UpsertIf(must(repeat(R"({"key":"a[].n","range":{"gt":0}})", 1'000))),
      UpsertIf(must(R"({"nested":{"key":"a","filter":)" + must(repeat(must(""), 1'000)) + "}}")),
      UpsertIf(must(R"({"key":"t","match":{"phrase":")" + repeat("aa", 4'000) + "\"}}")),
      UpsertIf(must(R"({"key":"g","geo_polygon":{"exterior":{"points":[)" + repeat(origin, 20'000) +
                    "]}}}")),
      indexed_paths,
  };
  ASSERT_TRUE(Upsert(TwoPoints(R"({"a":[)" + repeat("{}", 100'000) + "]}", 1)).ok());
  for (const WriteOp& write : writes) {
    log_.push_back({{}, EncodeCommand(write)});
    const Status status = ApplyLog(last().value(), last().value()).value().back().status();
    EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr("scan budget"));
  }
}

class ChangeSizeLimitTest : public WriteBudgetTest {
 protected:
  // Stores two points with payloads of 16 bytes, and applies `op` with a total limit of 10 bytes.
  // With `skips_missing`, the write skips points that do not exist instead of failing.
  Reason Apply(const WriteOp& op, bool skips_missing) {
    EXPECT_TRUE(Upsert(TwoPoints(R"({"k":"12345678"})", 1)).ok());
    const CommandHeader header{.change_bytes_max = 10,
                               .max_mod_index = skips_missing ? last().value() : 0};
    log_.push_back({{}, EncodeCommand(op, header)});
    return ReasonOf(ApplyLog(last().value(), last().value()).value().back().status());
  }
};

// The limit does not apply to a write that changes only one point. Point 9 does not exist.
TEST_F(ChangeSizeLimitTest, SkippedPointsDoNotCount) {
  const std::vector<PointId> ids = {PointId(9), PointId(1)};
  EXPECT_EQ(Apply(SetPayload{ids, "{}"}, true), Reason::kNone);
  EXPECT_EQ(Apply(DeleteVectors{ids, {""}}, true), Reason::kNone);
  EXPECT_EQ(Apply(SetPayload{{PointId(2), PointId(1)}, "{}"}, true), Reason::kLimitExceeded);
}

TEST_F(ChangeSizeLimitTest, LimitAppliesToVectorChanges) {
  for (const WriteOp& op : {WriteOp(UpdateVectors{TwoPoints("", 2)}),
                            WriteOp(DeleteVectors{{PointId(1), PointId(2)}, {""}})}) {
    EXPECT_EQ(Apply(op, false), Reason::kLimitExceeded);
  }
}

TEST_F(WriteBudgetTest, PlainUpsertsNeedNoBudget) {
  EXPECT_TRUE(FitsBudget(UpsertPoints{TwoPoints("{}", 2)}, 1, Batching::kSeparate));
}

}  // namespace
}  // namespace vectron::shard
