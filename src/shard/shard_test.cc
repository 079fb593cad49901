#include "shard/shard.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "base/testing/eventually.h"
#include "model/testing/json_filter.h"
#include "shard/apply/command.h"
#include "shard/store/store.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

std::string Message(const Status& status) { return std::string(status.message()); }

NamedVector DefaultVector(float x, float y = 0) { return {"", {x, y, 0, 0, 0, 0, 0, 0}}; }
NamedVector SmallVector(float x, float y, float z) { return {"small", {x, y, z}}; }

// ExpectEqualToModel compares the shard with a simple in-memory reference implementation.
class ShardTest : public ShardFixture {
 protected:
  ShardTest() { Start(); }

  static std::vector<uint64_t> Ids(const std::vector<ScoredRecord>& results) {
    std::vector<uint64_t> ids;
    for (const ScoredRecord& result : results) ids.push_back(result.record.id.number());
    return ids;
  }

  StatusOr<std::vector<ScoredRecord>> Search(SearchQuery query, const Select& select = {}) {
    return SearchIn(*shard_, query, select);
  }
  SearchQuery QueryNear(float x, uint32_t k = 3) {
    SearchQuery query;
    query.vector = DefaultVector(x).values;
    query.k = k;
    return query;
  }
  Record GetOne(PointId id) {
    const auto records = GetFrom(*shard_, std::vector<PointId>{id}, kSelectAll);
    EXPECT_TRUE(records.ok()) << records.status();
    EXPECT_EQ(records->size(), 1u);
    return records->empty() ? Record{} : records->front();
  }
};

TEST_F(ShardTest, PointIsReadBackBitForBitAndIsSearchable) {
  Point point{PointId(7), {DefaultVector(-0.0f, 1e-42f), SmallVector(1, 2, 3)}, "{ \"a\" : 1.50 }"};
  point.vectors[0].values[2] = std::numeric_limits<float>::denorm_min();
  EXPECT_EQ(*Upsert({point}), 1u);
  EXPECT_TRUE(shard_->applied().descriptor != nullptr);
  const Record record = GetOne(PointId(7));
  EXPECT_EQ(record.version, 1u);
  EXPECT_EQ(record.payload, point.payload);
  ASSERT_EQ(record.vectors.size(), 2u);
  EXPECT_TRUE(std::signbit(record.vectors[0].values[0]));
  EXPECT_EQ(record.vectors, point.vectors);
  EXPECT_EQ(Ids(*Search(QueryNear(0))), std::vector<uint64_t>{7});
  ExpectEqualToModel();
}

TEST_F(ShardTest, SearchFindsPointsBeforeAndAfterIndexing) {
  std::vector<Point> points;
  for (int i = 0; i < 50; ++i) {
    points.push_back(
        {PointId(static_cast<uint64_t>(i)), {DefaultVector(static_cast<float>(i))}, ""});
  }
  ASSERT_TRUE(Upsert(points).ok());
  EXPECT_EQ(shard_->Stats().unindexed_vector_count, 50u);
  EXPECT_THAT(Ids(*Search(QueryNear(20.1f))), ElementsAre(20, 21, 19));
  EXPECT_GT(shard_->backlog().scan_fraction, 0);
  IndexAllVectors();
  EXPECT_EQ(shard_->Stats().indexed_vector_count, 50u);
  EXPECT_EQ(shard_->backlog().scan_fraction, 0);
  EXPECT_THAT(Ids(*Search(QueryNear(20.1f))), ElementsAre(20, 21, 19));
}

TEST_F(ShardTest, ScoresFollowMetricAndTiesBreakById) {
  ASSERT_TRUE(Upsert({{PointId(5), {DefaultVector(3), SmallVector(1, 0, 0)}, ""},
                      {PointId(4), {DefaultVector(-3), SmallVector(0, 2, 0)}, ""},
                      {PointId(9), {DefaultVector(1), SmallVector(3, 3, 0)}, ""}})
                  .ok());
  const auto l2 = *Search(QueryNear(0));
  EXPECT_THAT(Ids(l2), ElementsAre(9, 4, 5));
  EXPECT_FLOAT_EQ(l2[0].score, 1);
  EXPECT_FLOAT_EQ(l2[1].score, 3);

  SearchQuery cosine;
  cosine.vector_name = "small";
  cosine.vector = {2, 0, 0};
  const auto similar = *Search(cosine);
  EXPECT_THAT(Ids(similar), ElementsAre(5, 9, 4));
  EXPECT_NEAR(similar[0].score, 1, 1e-5);
  EXPECT_NEAR(similar[1].score, std::sqrt(0.5), 1e-5);
  EXPECT_NEAR(similar[2].score, 0, 1e-5);

  cosine.params.set_score_threshold(0.5f);
  EXPECT_THAT(Ids(*Search(cosine)), ElementsAre(5, 9));
  SearchQuery near = QueryNear(0);
  near.params.set_score_threshold(2);
  EXPECT_THAT(Ids(*Search(near)), ElementsAre(9));
}

TEST_F(ShardTest, TiesReturnLowestIdsForAnyLimit) {
  // Insert many points with equal scores, in descending id order. Only some are added to the graph.
  constexpr uint64_t kCount = 600;
  for (uint64_t id = kCount; id > 0; id -= 100) {
    std::vector<Point> points;
    for (uint64_t i = 0; i < 100; ++i) points.push_back({PointId(id - i), {DefaultVector(5)}, ""});
    ASSERT_TRUE(Upsert(points).ok());
    if (id == kCount / 2) IndexAllVectors();
  }
  ASSERT_TRUE(Upsert({{PointId(1000), {DefaultVector(4.5f)}, ""}}).ok());
  for (const bool exact : {false, true}) {
    for (const uint32_t k : {1u, 2u, 12u, 13u, 100u, 599u}) {
      SearchQuery query = QueryNear(4.5f, k + 1);
      query.params.set_exact(exact);
      const auto results = Search(query);
      ASSERT_TRUE(results.ok()) << results.status();
      std::vector<uint64_t> expected = {1000};
      for (uint64_t id = 1; id <= k; ++id) expected.push_back(id);
      EXPECT_EQ(Ids(*results), expected) << "k " << k << ", exact " << exact;
    }
  }
}

TEST_F(ShardTest, TiesBreakByIdForStringIds) {
  std::vector<Point> points;
  std::vector<PointId> ids;
  for (int i = 0; i < 40; ++i) ids.emplace_back(fmt::format("p{:02}", (i * 17) % 40));
  ids.emplace_back(~uint64_t{0});
  ids.emplace_back(uint64_t{3});
  for (const PointId& id : ids) points.push_back({id, {DefaultVector(5)}, ""});
  ASSERT_TRUE(Upsert(points).ok());
  std::sort(ids.begin(), ids.end());
  for (uint32_t k = 1; k <= ids.size(); ++k) {
    const auto results = Search(QueryNear(5, k));
    ASSERT_TRUE(results.ok()) << results.status();
    ASSERT_EQ(results->size(), k);
    for (uint32_t i = 0; i < k; ++i) EXPECT_EQ((*results)[i].record.id, ids[i]);
  }
}

// The client passes the last hit of each page as the cursor for the next.
TEST_F(ShardTest, SearchPaginatesAfterCursor) {
  std::vector<Point> points;
  std::vector<PointId> expected;
  for (int i = 0; i < 200; ++i) {
    // Groups of equal scores, with both integer and string ids.
    const PointId id = i % 3 == 0 ? PointId(fmt::format("p{:03}", i)) : PointId(uint64_t(i));
    points.push_back({id, {DefaultVector(static_cast<float>(i / 40))}, ""});
  }
  ASSERT_TRUE(Upsert(points).ok());
  IndexAllVectors();
  std::stable_sort(points.begin(), points.end(), [](const Point& a, const Point& b) {
    const float a_value = a.vectors[0].values[0];
    const float b_value = b.vectors[0].values[0];
    return a_value != b_value ? a_value < b_value : a.id < b.id;
  });
  for (const Point& point : points) expected.push_back(point.id);

  SearchQuery query = QueryNear(0, 7);
  std::vector<PointId> returned_ids;
  for (;;) {
    const auto page = *Search(query, {.payload = returned_ids.size() % 2 == 0});
    for (const ScoredRecord& hit : page) returned_ids.push_back(hit.record.id);
    if (page.size() < query.k) break;
    query.after = {.score = page.back().score, .id = page.back().record.id};
    // The cursor stays valid if its point is deleted.
    if (returned_ids.size() < 100) {
      ASSERT_TRUE(Write(DeletePoints{{returned_ids.back()}}).ok());
    }
  }
  EXPECT_EQ(returned_ids, expected);
  query.params.set_score_threshold(1);
  query.after = {.score = 1, .id = PointId(uint64_t{50})};
  // 52 and 62 were deleted above.
  EXPECT_THAT(Ids(*Search(query)), ElementsAre(53, 55, 56, 58, 59, 61, 64));
}

TEST_F(ShardTest, SelectControlsReturnedFields) {
  ASSERT_TRUE(Upsert({{PointId(1), {DefaultVector(1), SmallVector(1, 1, 1)}, "{\"k\":1}"}}).ok());
  const auto without_payload = *Search(QueryNear(1));
  EXPECT_EQ(without_payload[0].record.payload, "");
  EXPECT_TRUE(without_payload[0].record.vectors.empty());
  const auto payload = *Search(QueryNear(1), {.payload = true});
  EXPECT_EQ(payload[0].record.payload, "{\"k\":1}");
  EXPECT_EQ(payload[0].record.version, 1u);
  EXPECT_TRUE(payload[0].record.vectors.empty());
  const auto one = *Search(QueryNear(1), {.vectors = true, .vector_names = {"small"}});
  EXPECT_THAT(one[0].record.vectors, ElementsAre(SmallVector(1, 1, 1)));
  EXPECT_EQ(one[0].record.payload, "");
}

TEST_F(ShardTest, UpsertReplacesPointAndDropsOmittedVectors) {
  ASSERT_TRUE(Upsert({{PointId(1), {DefaultVector(1), SmallVector(1, 0, 0)}, "{\"a\":1}"}}).ok());
  EXPECT_EQ(*Upsert({{PointId(1), {DefaultVector(100)}, ""}}), 1u);
  const Record record = GetOne(PointId(1));
  EXPECT_EQ(record.version, 2u);
  EXPECT_EQ(record.payload, "");
  EXPECT_THAT(record.vectors, ElementsAre(DefaultVector(100)));
  SearchQuery small;
  small.vector_name = "small";
  small.vector = {1, 0, 0};
  EXPECT_TRUE(Search(small)->empty());
  EXPECT_FLOAT_EQ((*Search(QueryNear(0)))[0].score, 100);
  EXPECT_EQ(shard_->Stats().point_count, 1u);
  ExpectEqualToModel();
}

TEST_F(ShardTest, LastDuplicateIdInBatchWins) {
  EXPECT_EQ(*Upsert({{PointId(1), {DefaultVector(1), SmallVector(1, 1, 1)}, "{\"v\":1}"},
                     {PointId(2), {DefaultVector(2)}, ""},
                     {PointId(1), {DefaultVector(5)}, "{\"v\":2}"}}),
            2u);
  EXPECT_EQ(GetOne(PointId(1)).payload, "{\"v\":2}");
  ExpectEqualToModel();
}

TEST_F(ShardTest, DeleteIgnoresMissingIdsAndCountsDeletedPoints) {
  ASSERT_TRUE(
      Upsert({{PointId(1), {DefaultVector(1)}, ""}, {PointId(2), {DefaultVector(2)}, ""}}).ok());
  EXPECT_EQ(*Write(DeletePoints{{PointId(2), PointId(3), PointId(2)}}), 1u);
  EXPECT_EQ(*Write(DeletePoints{{PointId(3)}}), 0u);
  EXPECT_THAT(Ids(*Search(QueryNear(2))), ElementsAre(1));
  EXPECT_TRUE(GetFrom(*shard_, std::vector<PointId>{PointId(2)}, kSelectAll)->empty());
  ASSERT_TRUE(Upsert({{PointId(2), {DefaultVector(7)}, ""}}).ok());
  ExpectEqualToModel();
}

TEST_F(ShardTest, PayloadSetOverwriteDeleteKeysAndClear) {
  ASSERT_TRUE(Upsert({{PointId(1), {DefaultVector(1)}, "{\"a\":1,\"b\":2}"},
                      {PointId(2), {DefaultVector(2)}, ""}})
                  .ok());
  const std::vector<PointId> both = {PointId(1), PointId(2), PointId(1)};
  EXPECT_EQ(*Write(SetPayload{both, "{\"b\":3.0,\"c\":{\"d\":null}}"}), 2u);
  ExpectEqualToModel();
  EXPECT_EQ(GetOne(PointId(2)).payload, "{\"b\":3.0,\"c\":{\"d\":null}}");
  EXPECT_EQ(GetOne(PointId(2)).version, 2u);
  EXPECT_EQ(*Write(SetPayload{both, R"({"d":null,"e":1})", *PayloadPath::Parse("c")}), 2u);
  ExpectEqualToModel();
  EXPECT_EQ(GetOne(PointId(2)).payload, R"({"b":3.0,"c":{"e":1}})");
  EXPECT_EQ(*Write(DeletePayloadKeys{both, {"b", "none"}}), 2u);
  ExpectEqualToModel();
  EXPECT_EQ(*Write(OverwritePayload{{PointId(1)}, "{\"z\":[1,2]}"}), 1u);
  EXPECT_EQ(GetOne(PointId(1)).payload, "{\"z\":[1,2]}");
  EXPECT_EQ(*Write(ClearPayload{both}), 2u);
  EXPECT_EQ(GetOne(PointId(1)).payload, "");
  EXPECT_EQ(*Write(DeletePayloadKeys{both, {"b"}}), 2u);
  EXPECT_THAT(GetOne(PointId(1)).vectors, ElementsAre(DefaultVector(1)));
  ExpectEqualToModel();
}

TEST_F(ShardTest, SettingKeyToNullRemovesIt) {
  const std::vector<PointId> ids = {PointId(1), PointId(2)};
  ASSERT_TRUE(Upsert({{ids[0], {DefaultVector(1)}, R"({"a":1,"b":null})"},
                      {ids[1], {DefaultVector(2)}, ""}})
                  .ok());
  EXPECT_EQ(*Write(SetPayload{ids, R"({"a":null,"c":null})"}), 2u);
  EXPECT_EQ(GetOne(ids[0]).payload, R"({"b":null})");
  EXPECT_EQ(GetOne(ids[1]).payload, "{}");
  ExpectEqualToModel();
}

TEST_F(ShardTest, PayloadWriteWithMissingIdFailsAtomically) {
  ASSERT_TRUE(Upsert({{PointId(1), {DefaultVector(1)}, "{\"a\":1}"}}).ok());
  const std::vector<PointId> ids = {PointId(1), PointId("gone"), PointId(8)};
  const std::vector<WriteOp> ops = {SetPayload{ids, "{\"a\":2}"}, OverwritePayload{ids, "{}"},
                                    DeletePayloadKeys{ids, {"a"}}, ClearPayload{ids}};
  for (const WriteOp& op : ops) {
    const auto outcome = Write(op);
    EXPECT_EQ(ReasonOf(outcome.status()), Reason::kPointNotFound);
    EXPECT_THAT(Message(outcome.status()), HasSubstr("\"gone\""));
  }
  EXPECT_EQ(GetOne(PointId(1)).payload, "{\"a\":1}");
  EXPECT_EQ(GetOne(PointId(1)).version, 1u);
  EXPECT_EQ(shard_->AppliedIndex(), LogIndex(5));
  ExpectEqualToModel();
}

TEST_F(ShardTest, PayloadGrowthBeyondLimitIsRejected) {
  ASSERT_TRUE(Upsert({{PointId(1), {DefaultVector(1)}, ""}}).ok());
  const std::string half(600 << 10, 'x');
  ASSERT_TRUE(Write(SetPayload{{PointId(1)}, "{\"a\":\"" + half + "\"}"}).ok());
  log_.push_back({{}, EncodeCommand(SetPayload{{PointId(1)}, "{\"b\":\"" + half + "\"}"})});
  const auto applied = ApplyLog(3, 3);
  ASSERT_TRUE(applied.ok());
  EXPECT_EQ(ReasonOf(applied->front().status()), Reason::kLimitExceeded);
  ExpectEqualToModel();
}

TEST_F(ShardTest, PayloadLimitComesFromLogEntry) {
  const auto text = [](char key, size_t bytes) {
    return fmt::format(R"({{"{}":"{}"}})", key, std::string(bytes, 'x'));
  };
  const std::vector<PointId> ids = {PointId(1)};
  ASSERT_TRUE(Upsert({{ids[0], {DefaultVector(1)}, text('a', 2 << 20)}}).ok());
  const auto apply = [&](const WriteOp& op, uint64_t bytes_max) {
    log_.push_back({{}, EncodeCommand(op, {.payload_bytes_max = bytes_max})});
    const auto applied = ApplyLog(last().value(), last().value());
    EXPECT_TRUE(applied.ok()) << applied.status();
    return ReasonOf(applied->front().status());
  };
  EXPECT_EQ(apply(OverwritePayload{ids, text('b', 3 << 20)}, 4 << 20), Reason::kNone);
  EXPECT_EQ(apply(SetPayload{ids, text('c', 10)}, 4 << 20), Reason::kNone);
  EXPECT_EQ(apply(SetPayload{ids, text('d', 2 << 20)}, 4 << 20), Reason::kLimitExceeded);
  // With a lower limit, an oversized payload may shrink but not grow.
  EXPECT_EQ(apply(SetPayload{ids, text('d', 10)}, 1000), Reason::kLimitExceeded);
  EXPECT_EQ(apply(SetPayload{ids, text('b', 1 << 20)}, 1000), Reason::kNone);
  EXPECT_EQ(apply(DeletePayloadKeys{ids, {"c"}}, 1000), Reason::kNone);
  EXPECT_EQ(apply(OverwritePayload{ids, text('b', 900)}, 1000), Reason::kNone);
  EXPECT_EQ(apply(SetPayload{ids, text('c', 90)}, 1000), Reason::kLimitExceeded);
  EXPECT_EQ(GetOne(ids[0]).payload, text('b', 900));
}

TEST_F(ShardTest, EntryInBatchSeesEffectsOfEarlierEntries) {
  const auto outcomes = WriteInOneBatch({
      SetPayload{{PointId(1)}, "{\"early\":1}"},
      UpsertPoints{
          {{PointId(1), {DefaultVector(1)}, "{\"a\":1}"}, {PointId(2), {DefaultVector(2)}, ""}}},
      SetPayload{{PointId(1)}, "{\"b\":2}"},
      DeletePoints{{PointId(2)}},
      ClearPayload{{PointId(2)}},
      UpsertPoints{{{PointId(3), {SmallVector(1, 1, 1)}, ""}}},
      UpsertPoints{{{PointId(3), {DefaultVector(3)}, ""}}},
      DeletePoints{{PointId(3), PointId(1)}},
      UpsertPoints{{{PointId(3), {DefaultVector(4)}, ""}}},
  });
  ASSERT_EQ(outcomes.size(), 9u);
  EXPECT_EQ(ReasonOf(outcomes[0].status()), Reason::kPointNotFound);
  EXPECT_EQ(ReasonOf(outcomes[4].status()), Reason::kPointNotFound);
  EXPECT_EQ(*outcomes[7], 2u);
  EXPECT_EQ(GetOne(PointId(3)).version, 9u);
  ExpectEqualToModel();
}

TEST_F(ShardTest, RetryIsAppliedOnceAcrossRestart) {
  const WriteOp op = UpsertPoints{{{PointId(1), {DefaultVector(1)}, ""}}};
  const WriteSession session{.session = 77, .sequence = 1};
  ASSERT_EQ(*Write(op, session), 1u);
  EXPECT_EQ(*Write(DeletePoints{{PointId(1)}}, {.session = 77, .sequence = 2}), 1u);
  log_.push_back({session, EncodeCommand(op)});
  auto replayed = ApplyLog(3, 3);
  ASSERT_TRUE(replayed.ok());
  EXPECT_EQ(*DecodeWriteResult(*replayed->front()), 1u);
  EXPECT_EQ(shard_->Stats().point_count, 0u);

  MakeDurable();
  Kill();
  Start();
  log_.push_back({{.session = 77, .sequence = 2}, EncodeCommand(DeletePoints{{PointId(1)}})});
  replayed = ApplyLog(4, 4);
  EXPECT_EQ(*DecodeWriteResult(*replayed->front()), 1u);
  ExpectEqualToModel();
}

TEST_F(ShardTest, ScrollOrdersIntegerIdsBeforeStringIds) {
  const std::string long_id(kPointIdBytesMax, 'z');
  std::vector<Point> points;
  for (const PointId& id : {PointId("b"), PointId(300), PointId(long_id), PointId(~uint64_t{0}),
                            PointId("a"), PointId(2), PointId("2"), PointId(uint64_t{1} << 63)}) {
    points.push_back({id, {DefaultVector(1)}, ""});
  }
  ASSERT_TRUE(Upsert(points).ok());
  ExpectEqualToModel();
  const auto page = *ScrollIn(*shard_, {.from = PointId(3), .limit = 4}, {});
  ASSERT_EQ(page.records.size(), 4u);
  EXPECT_EQ(page.records[0].id, PointId(300));
  EXPECT_EQ(page.records[3].id, PointId("2"));
  EXPECT_EQ(page.next, PointId("a"));
  const auto rest = *ScrollIn(*shard_, {.from = page.next, .limit = 3}, {});
  EXPECT_EQ(rest.records.size(), 3u);
  EXPECT_EQ(rest.records[2].id, PointId(long_id));
  EXPECT_EQ(rest.next, std::nullopt);
}

TEST_F(ShardTest, LargePayloadSurvivesRestart) {
  const std::string payload = "{\"text\":\"" + std::string(900'000, 'q') + "\"}";
  ASSERT_TRUE(Upsert({{PointId(1), {DefaultVector(1)}, payload}}).ok());
  MakeDurable();
  Kill();
  Start();
  EXPECT_EQ(GetOne(PointId(1)).payload, payload);
}

TEST_F(ShardTest, PointsWithoutVectorsAreKeptAndCounted) {
  EXPECT_EQ(*Upsert({{PointId(1), {}, "{\"a\":1}"}, {PointId("s"), {}, ""}}), 2u);
  ExpectEqualToModel();
  EXPECT_EQ(*Write(SetPayload{{PointId(1)}, "{\"b\":1}"}), 1u);
  EXPECT_EQ(*Upsert({{PointId(1), {DefaultVector(1)}, ""}}), 1u);
  EXPECT_EQ(*Upsert({{PointId("s"), {}, "{}"}}), 1u);
  ExpectEqualToModel();
  EXPECT_EQ(*Write(DeletePoints{{PointId("s"), PointId(1)}}), 2u);
  ExpectEqualToModel();
}

TEST_F(ShardTest, InvalidVectorInLogEntryFailsWriteButNotApply) {
  const auto write_invalid = [&](std::vector<NamedVector> vectors) {
    log_.push_back({{},
                    EncodeCommand(UpsertPoints{{{PointId(1), {DefaultVector(1)}, ""},
                                                {PointId(2), std::move(vectors), ""}}})});
    const auto applied = ApplyLog(log_.size(), log_.size());
    EXPECT_TRUE(applied.ok()) << applied.status();
    const Status status = applied->front().status();
    EXPECT_EQ(ReasonOf(status), Reason::kInvalidArgument) << status;
    EXPECT_THAT(Message(status), HasSubstr("point 1 (id 2)"));
    return Message(status);
  };
  EXPECT_THAT(write_invalid({{"", {1, 2}}}), HasSubstr("has 2 dimensions, not 8"));
  EXPECT_THAT(write_invalid({{"other", {1, 2}}}), HasSubstr("there is no vector field \"other\""));
  EXPECT_THAT(write_invalid({SmallVector(1, NAN, 0)}), HasSubstr("not finite"));
  EXPECT_THAT(write_invalid({SmallVector(1, 0, 0), SmallVector(1, 0, 0)}),
              HasSubstr("given twice"));
  EXPECT_EQ(shard_->Stats().point_count, 0u);
  ExpectEqualToModel();
}

TEST_F(ShardTest, InvalidSearchIsRejectedWithReason) {
  SearchQuery query = QueryNear(1);
  query.vector.pop_back();
  EXPECT_EQ(ReasonOf(Search(query).status()), Reason::kInvalidArgument);
  query.vector_name = "none";
  EXPECT_THAT(Message(Search(query).status()),
              HasSubstr("available vector fields: \"\", \"small\""));
}

TEST_F(ShardTest, MalformedLogEntryFailsApplyWithoutChanges) {
  ASSERT_TRUE(Upsert({{PointId(1), {DefaultVector(1)}, ""}}).ok());
  log_.push_back({{}, EncodeCommand(UpsertPoints{{{PointId(2), {DefaultVector(1)}, ""}}})});
  log_.push_back({{}, "\xff\xff not a command"});
  const auto applied = ApplyLog(2, 3);
  EXPECT_EQ(ReasonOf(applied.status()), Reason::kCorruption) << applied.status();
  EXPECT_THAT(Message(applied.status()), HasSubstr("log index 3"));
  EXPECT_EQ(shard_->AppliedIndex(), LogIndex(1));
  log_.resize(1);
  ExpectEqualToModel();
}

// A recommendation query: a point scores higher the closer it is to the positive example vector and
// the farther it is from the negative one. Higher scores are better, whatever the metric.
TEST_F(ShardTest, SearchByExamplesSupportsPagingAndFilter) {
  std::vector<Point> points;
  for (uint64_t id = 0; id < 20; ++id) {
    points.push_back({PointId(id),
                      {DefaultVector(static_cast<float>(id))},
                      R"({"odd":)" + std::to_string(id % 2) + "}"});
  }
  ASSERT_TRUE(Upsert(points).ok());
  SearchQuery query{.k = 3,
                    .filter = JsonFilter(R"({"must":[{"key":"odd","match":{"value":1}}]})")};
  query.examples = {.kind = ExampleScoring::Kind::kSumScores, .positives = {}, .negatives = {}};
  query.examples->positives.push_back({DefaultVector(12).values});
  query.examples->negatives.push_back({DefaultVector(2).values});
  query.params.set_explain(true);
  SearchExplanation explanation;
  // The point with id x scores (x - 2)^2 - (x - 12)^2 = 20 x - 140.
  auto found = SearchIn(*shard_, query, {.payload = true}, {}, &explanation);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_THAT(Ids(*found), ElementsAre(19, 17, 15));
  EXPECT_FLOAT_EQ(found->front().score, 240);
  EXPECT_EQ(found->front().record.payload, R"({"odd":1})");
  EXPECT_EQ(explanation.plan, "scan");
  EXPECT_EQ(explanation.matching_count, 10u);
  EXPECT_GE(explanation.compared_count, 20u);  // each match is compared with both examples
  ASSERT_EQ(explanation.phases_us.size(), 3u);
  EXPECT_EQ(explanation.phases_us[1].first, "index");

  query.after = {found->back().score, found->back().record.id};
  found = Search(query);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_THAT(Ids(*found), ElementsAre(13, 11, 9));
  query.params.set_score_threshold(50.0f);
  EXPECT_THAT(Ids(*Search(query)), ElementsAre(13, 11));
}

TEST_F(ShardTest, EmptyEntriesAdvanceAppliedIndex) {
  log_.resize(3);
  const auto applied = ApplyLog(1, 3);
  ASSERT_TRUE(applied.ok());
  EXPECT_EQ(applied->size(), 3u);
  EXPECT_EQ(shard_->AppliedIndex(), LogIndex(3));
  MakeDurable();
  log_.resize(5);
  ASSERT_TRUE(ApplyLog(4, 5).ok());
  MakeDurable();
  EXPECT_EQ(shard_->DurableIndex(), LogIndex(5));
  Kill();
  Start();
  EXPECT_EQ(shard_->AppliedIndex(), LogIndex(5));
}

TEST_F(ShardTest, ConditionalWriteSkipsPointsModifiedAfterGivenLogIndex) {
  Random random(1);
  for (uint64_t id = 1; id <= 3; ++id) {
    ASSERT_TRUE(Upsert({MakePoint(PointId(id), &random)}).ok());
  }
  const uint64_t read_at = last().value();
  ASSERT_TRUE(Upsert({MakePoint(PointId(2), &random)}).ok());
  const std::vector<PointId> ids{PointId(1), PointId(2), PointId(9)};
  const auto write = [&](const WriteOp& op) {
    log_.push_back({{}, EncodeCommand(op, {.max_mod_index = read_at})});
    const auto applied = ApplyLog(last().value(), last().value());
    EXPECT_TRUE(applied.ok() && applied->front().ok());
    return *DecodeWriteResult(*applied->front());
  };
  EXPECT_EQ(write(SetPayload{ids, R"({"seen":1})"}), 1u);
  EXPECT_TRUE(GetFrom(*shard_, ids, kSelectAll)->at(0).payload.contains("seen"));
  EXPECT_EQ(GetFrom(*shard_, ids, kSelectAll)->at(1).payload.find("seen"), std::string::npos);
  // The SetPayload above rewrote point 1, so it is now skipped too.
  EXPECT_EQ(write(DeletePoints{ids}), 0u);
  EXPECT_EQ(write(DeletePoints{{PointId(3)}}), 1u);
}

// When a replica applies an entry made by EncodeDescriptorCommand, it records the hash of its data,
// so that replicas can be compared at the same log index. `marker_index` is the index of such an
// entry.
TEST_F(ShardTest, VerifyReturnsHashRecordedAtGivenLogIndex) {
  const auto check_cancelled = [] { return OkStatus(); };
  Random random(1);
  ASSERT_TRUE(Upsert({MakePoint(PointId(1), &random), MakePoint(PointId(2), &random)}).ok());
  const StateHash before = shard_->applied().hash;
  log_.push_back({{}, EncodeDescriptorCommand(shard_->applied().descriptor)});
  const LogIndex marker_index = last();
  ASSERT_TRUE(ApplyLog(marker_index.value(), marker_index.value()).ok());
  ASSERT_TRUE(Write(DeletePoints{{PointId(1)}}).ok());
  const auto marked = VerifyShard(*shard_, marker_index, check_cancelled);
  ASSERT_TRUE(marked.ok()) << marked.status();
  EXPECT_EQ(marked->index, marker_index);
  EXPECT_EQ(marked->point_count, 2u);
  EXPECT_EQ(marked->low, before.low);
  EXPECT_NE(marked->low, shard_->applied().hash.low);

  EXPECT_EQ(ReasonOf(VerifyShard(*shard_, last(), check_cancelled).status()), Reason::kUnavailable);
  const auto cancelled = [] { return MakeError(Reason::kCancelled, "cancelled by test"); };
  EXPECT_EQ(ReasonOf(VerifyShard(*shard_, marker_index, cancelled).status()), Reason::kCancelled);
}

TEST_F(ShardTest, VerifyDetectsModifiedRecord) {
  Random random(1);
  const Point point = MakePoint(PointId(1), &random);
  ASSERT_TRUE(Upsert({point}).ok());
  MakeDurable();
  Kill();
  {
    const auto store = Store::Open({.dir = StateDir() + "/store"}, resources_);
    ASSERT_TRUE(store.ok()) << store.status();
    const std::vector<std::string> keys{point.id.Key()};
    std::string record = *(*(*store)->ReadRecords(keys, nullptr))[0];
    record.back() = record.back() == '}' ? ' ' : '}';
    storage::WriteBatch batch((*store)->database());
    batch.Put(Store::kPoints, keys[0], record);
    ASSERT_TRUE((*store)->database().Write(batch).ok());
    ASSERT_TRUE((*store)->database().Flush().ok());
  }
  Start();
  log_.push_back({{}, EncodeDescriptorCommand(shard_->applied().descriptor)});
  ASSERT_TRUE(ApplyLog(last().value(), last().value()).ok());
  const auto corrupted = VerifyShard(*shard_, last(), [] { return OkStatus(); });
  EXPECT_EQ(ReasonOf(corrupted.status()), Reason::kCorruption) << corrupted.status();
  // Verify reports the mismatch but does not take this replica out of service, because the other
  // replicas may have the same mismatch.
  EXPECT_TRUE(shard_->CorruptionStatus().ok());
}

TEST_F(ShardTest, ReportsNoHashQuantilesFromBeforeABulkWrite) {
  shard_->Declare({.is_multitenant = true});
  for (const auto& [tenant, count] : {std::pair("small", 1), std::pair("large", 100)}) {
    UpsertPoints write;
    for (uint64_t id = 0; std::cmp_less(id, count); ++id)
      write.points.push_back({PointId(id).WithTenant(tenant), {DefaultVector(1)}, ""});
    ASSERT_TRUE(Write(write).ok());
    EXPECT_THAT(shard_->HashQuantiles(), ::testing::IsEmpty());
    shard_->Tick();
    ASSERT_TRUE(Eventually([&] { return !shard_->HashQuantiles().empty(); }));
    EXPECT_TRUE(TenantRange(tenant).Contains(shard_->HashQuantiles()[32]));
  }
}

TEST_F(ShardTest, StateHashIsOrderIndependent) {
  StateHash a;
  StateHash b;
  a.Add(HashPoint("k1", "r1"));
  a.Add(HashPoint("k2", "r2"));
  b.Add(HashPoint("k2", "r2"));
  b.Add(HashPoint("k3", "r3"));
  EXPECT_NE(a, b);
  b.Add(HashPoint("k1", "r1"));
  b.Remove(HashPoint("k3", "r3"));
  EXPECT_EQ(a, b);
  b.Remove(HashPoint("k1", "r1"));
  b.Add(HashPoint("k1", "r2"));
  EXPECT_NE(a, b);
}

}  // namespace
}  // namespace vectron::shard
