#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>

#include "base/runtime.h"
#include "gateway/shard_views.h"
#include "gateway/testing/gateway_fixture.h"

namespace vectron::gateway {
namespace {

using std::chrono::milliseconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

// A search or scroll over several shards has two phases. First, every shard returns the ids of its
// best matches. Then the gateway merges them and fetches the payloads and vectors of the points
// that it will return. In these tests, "fetch" means the second phase.
using GatewayReadsTest = GatewayFixture;

TEST_F(GatewayReadsTest, MergesSearchResultsAcrossShards) {
  for (Metric metric : {Metric::kL2, Metric::kCosine, Metric::kDot}) {
    Create(Config(5, metric));
    ASSERT_TRUE(Write(PointsOnLine(1, 200))->status.ok());
    const auto result = Search({{.vector = {50.2f, 1}, .k = 7}, {.vector = {0, 1}, .k = 3}},
                               {.payload = true, .vectors = true});
    ASSERT_TRUE(result.ok()) << result.status();
    ASSERT_THAT(result->results, SizeIs(2));
    ASSERT_THAT(result->results[0], SizeIs(7));
    ASSERT_THAT(result->results[1], SizeIs(3));
    if (metric == Metric::kL2) {
      std::vector<uint64_t> ids;
      for (const auto& hit : result->results[0]) ids.push_back(hit.record.id.number());
      EXPECT_EQ(ids, (std::vector<uint64_t>{50, 51, 49, 52, 48, 53, 47}));
    } else if (metric == Metric::kDot) {
      EXPECT_EQ(result->results[0][0].record.id, PointId(uint64_t{200}));
    } else {
      EXPECT_EQ(result->results[1][0].record.id, PointId(uint64_t{1}));
    }
    for (const auto& hits : result->results) {
      for (const ScoredRecord& hit : hits) {
        const Point expected = PointsOnLine(hit.record.id.number(), 1).points[0];
        EXPECT_EQ(hit.record.payload, expected.payload);
        EXPECT_EQ(hit.record.vectors, expected.vectors);
      }
    }
    EXPECT_THAT(result->token.seen, SizeIs(5));
    ASSERT_TRUE(*Await<bool>(
        [&](auto done) { gateway_->DropCollection(kName, kNoDeadline, std::move(done)); }));
  }
}

TEST_F(GatewayReadsTest, EqualScoresAreOrderedById) {
  Create(Config(4));
  UpsertPoints op;
  for (uint64_t id = 0; id < 50; ++id) op.points.push_back(MakePoint(id, {1, 1}));
  ASSERT_TRUE(Write(op)->status.ok());
  const auto result = Search({{.vector = {0, 0}, .k = 20}});
  for (size_t i = 0; i < 20; ++i) {
    EXPECT_EQ(result->results[0][i].record.id, PointId(static_cast<uint64_t>(i)));
  }
}

TEST_F(GatewayReadsTest, SingleShardSearchTakesOneRoundTrip) {
  Create(Config(1));
  ASSERT_TRUE(Write(PointsOnLine(0, 20))->status.ok());
  const auto result = Search({{.vector = {3, 1}, .k = 2}}, {.payload = true});
  EXPECT_EQ(result->results[0][0].record.payload, R"({"n":3})");
  EXPECT_EQ(cluster_.search_count(), 1);
  EXPECT_THAT(cluster_.Reads(), SizeIs(1));
}

TEST_F(GatewayReadsTest, PartialSearchListsMissingShards) {
  const cluster::CollectionInfo info = Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 60))->status.ok());
  const ShardId dead = info.shards[1].id;
  cluster_.Inject(dead, {MakeError(Reason::kUnavailable, "gone")}, 1000);
  RequestOptions options = WithTimeout(milliseconds(2000));
  options.allow_partial = true;
  const auto result = Search({{.vector = {1, 1}, .k = 60}}, {.payload = true}, options);
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_EQ(result->missing_shards, std::vector<ShardId>{dead});
  EXPECT_EQ(result->results[0].size(), 60 - cluster_.IdsOnShard(dead).size());

  EXPECT_EQ(ReasonOf(Search({{.vector = {1, 1}}}, {}, WithTimeout(milliseconds(50))).status()),
            Reason::kUnavailable);
  // An invalid request is not a shard failure, so allow_partial does not hide it.
  EXPECT_EQ(ReasonOf(Search({{.vector = {1}}}, {}, options).status()), Reason::kInvalidArgument);
  for (const cluster::ShardInfo& shard : info.shards) {
    cluster_.Inject(shard.id, {MakeError(Reason::kUnavailable, "gone")}, 1000);
  }
  EXPECT_EQ(ReasonOf(Search({{.vector = {1, 1}}}, {}, options).status()), Reason::kUnavailable);
}

TEST_F(GatewayReadsTest, PartialSearchSkipsShardWithIncompatibleFormat) {
  const cluster::CollectionInfo info = Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 60))->status.ok());
  const ShardId unreadable = info.shards[1].id;
  cluster_.Inject(unreadable, {MakeError(Reason::kIncompatibleFormat, "newer format")}, 1000);
  RequestOptions options = WithTimeout(milliseconds(2000));
  options.allow_partial = true;
  const auto result = Search({{.vector = {1, 1}, .k = 60}}, {.payload = true}, options);
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_THAT(result->missing_shards, ElementsAre(unreadable));
}

TEST_F(GatewayReadsTest, EnforcesResponseSizeLimitAcrossShards) {
  GatewayOptions options = cluster_.OptionsFor(SystemRuntime());
  options.limits.response_bytes_max = 10 * 2 * sizeof(float);
  gateway_ = MakeGateway(std::move(options));
  Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  std::vector<PointId> seen;
  std::optional<PointId> next;
  do {
    const auto page = Await<RecordsResult>([&](auto done) {
      gateway_->Scroll(kName, {.from = next, .limit = 60}, {.vectors = true}, {}, std::move(done));
    });
    ASSERT_TRUE(page.ok()) << page.status();
    ASSERT_FALSE(page->records.empty());
    EXPECT_LE(page->records.size(), 10u);
    for (const Record& record : page->records) seen.push_back(record.id);
    next = page->next;
  } while (next.has_value());
  EXPECT_EQ(seen, Ids(0, 100));

  const auto get = [&](uint64_t count) {
    return ReasonOf(Await<RecordsResult>([&](auto done) {
                      gateway_->Get(kName, Ids(0, count), {.vectors = true}, {}, std::move(done));
                    }).status());
  };
  EXPECT_EQ(get(10), Reason::kNone);
  EXPECT_EQ(get(11), Reason::kResponseTooLarge);
  const auto search = [&](uint32_t k, size_t times) {
    SearchQuery query{.vector = {1, 1}, .k = k};
    return ReasonOf(Await<SearchResult>([&](auto done) {
                      gateway_->Search(kName, std::vector<SearchQuery>(times, query),
                                       {.vectors = true}, {}, std::move(done));
                    }).status());
  };
  EXPECT_EQ(search(10, 1), Reason::kNone);
  EXPECT_EQ(search(11, 1), Reason::kResponseTooLarge);
  EXPECT_EQ(search(10, 2), Reason::kResponseTooLarge);
}

TEST_F(GatewayReadsTest, ReadOfRecreatedCollectionUsesNewCollection) {
  Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  cluster_.HoldWatchers();
  for (int round = 1; round <= 4; ++round) {
    ASSERT_TRUE(*Await<bool>(
        [&](auto done) { cluster_.DropCollection(kName, kNoDeadline, std::move(done)); }));
    ASSERT_TRUE(Await<cluster::CollectionInfo>([&](auto done) {
                  cluster_.CreateCollection({Config(2)}, kNoDeadline, std::move(done));
                }).ok());
    // HoldWatchers keeps the gateway from being notified of the change, so each read starts with
    // stale routing metadata that still describes the dropped collection.
    switch (round) {
      case 1: {
        const auto found = Search({{.vector = {0, 1}}});
        ASSERT_TRUE(found.ok()) << found.status();
        EXPECT_THAT(found->results, ElementsAre(IsEmpty()));
        break;
      }
      case 2: {
        const auto records = Get(Ids(0, 10));
        ASSERT_TRUE(records.ok()) << records.status();
        EXPECT_THAT(records->records, IsEmpty());
        break;
      }
      case 3: {
        const auto page = Scroll({.limit = 10});
        ASSERT_TRUE(page.ok()) << page.status();
        EXPECT_THAT(page->records, IsEmpty());
        break;
      }
      default:
        EXPECT_EQ(Count(), 0u);
    }
  }
  cluster_.ReleaseWatchers();
}

TEST_F(GatewayReadsTest, SearchRestartsIfItsViewIsLostBeforeFetch) {
  const cluster::CollectionInfo info = Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  // Point 0 is the nearest. Each change is applied after the last shard has been searched.
  const std::vector<WriteOp> changes = {UpsertPoints{{MakePoint(0, {1000, 1})}},
                                        DeletePoints{Ids(0, 1)}};
  for (const WriteOp& change : changes) {
    ASSERT_TRUE(Write(PointsOnLine(0, 1))->status.ok());
    cluster_.AfterRead(info.shards.back().id, [&] {
      ASSERT_TRUE(Write(change)->status.ok());
      for (const cluster::ShardInfo& shard : info.shards) cluster_.DropViews(shard.id);
    });
    const auto found = Search({{.vector = {0, 1}, .k = 3}}, {.payload = true, .vectors = true});
    ASSERT_TRUE(found.ok()) << found.status();
    ASSERT_THAT(found->results[0], SizeIs(3));
    for (size_t i = 0; i < 3; ++i) {
      const ScoredRecord& hit = found->results[0][i];
      EXPECT_EQ(hit.record.id, PointId(i + 1));
      EXPECT_EQ(hit.score, hit.record.vectors[0].values[0]);
    }
  }
}

TEST_F(GatewayReadsTest, ScoresMatchReturnedVectorsUnderContinuousUpdates) {
  const cluster::CollectionInfo info = Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  float position = 0;
  std::function<void()> move = [&] {
    cluster_.AfterRead(info.shards.back().id, move);
    position = 0.25f - position;
    ASSERT_TRUE(Write(UpsertPoints{{MakePoint(0, {position, 1})}})->status.ok());
  };
  cluster_.AfterRead(info.shards.back().id, move);
  const auto found = Search({{.vector = {0, 1}, .k = 3}}, {.vectors = true});
  cluster_.AfterRead(info.shards.back().id, nullptr);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(cluster_.search_count(), 3);
  ASSERT_THAT(found->results[0], SizeIs(3));
  for (const ScoredRecord& hit : found->results[0]) {
    EXPECT_EQ(hit.score, hit.record.vectors[0].values[0]);
  }
}

TEST_F(GatewayReadsTest, OverlappingFirstReadsAgreeOnOneView) {
  const cluster::CollectionInfo info = Create(Config(1));
  ASSERT_TRUE(Write(PointsOnLine(0, 1))->status.ok());
  const RequestOptions options{.views = std::make_shared<ShardViews>()};
  // The outer read is sent first, but the inner one responds first.
  cluster_.BeforeRead(info.shards[0].id, [&](NodeId) {
    EXPECT_THAT(Get(Ids(0, 2), {}, options)->records, SizeIs(1));
    ASSERT_TRUE(Write(PointsOnLine(1, 1))->status.ok());
  });
  const auto outer = Get(Ids(0, 2), {}, options);
  ASSERT_TRUE(outer.ok()) << outer.status();
  EXPECT_THAT(outer->records, SizeIs(1));
}

TEST_F(GatewayReadsTest, HitsAreNotFetchedFromRecreatedCollection) {
  const cluster::CollectionInfo info = Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  const auto replace = [&] {
    ASSERT_TRUE(*Await<bool>(
        [&](auto done) { gateway_->DropCollection(kName, kNoDeadline, std::move(done)); }));
    Create(Config(3));
    ASSERT_TRUE(Write(UpsertPoints{{MakePoint(0, {7, 1})}})->status.ok());
  };
  cluster_.AfterRead(info.shards.back().id, replace);
  const auto found = Search({{.vector = {0, 1}, .k = 3}}, {.vectors = true});
  ASSERT_TRUE(found.ok()) << found.status();
  ASSERT_THAT(found->results[0], SizeIs(1));
  EXPECT_EQ(found->results[0][0].score, 7);

  const ShardId last = cluster_.Info(kName).shards.back().id;
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  cluster_.AfterRead(last, replace);
  const auto page = Await<RecordsResult>([&](auto done) {
    gateway_->Scroll(kName, {.limit = 10}, {.vectors = true}, {}, std::move(done));
  });
  ASSERT_TRUE(page.ok()) << page.status();
  ASSERT_THAT(page->records, SizeIs(1));
  EXPECT_EQ(page->records[0].vectors[0].values[0], 7);
}

TEST_F(GatewayReadsTest, PartialSearchSkipsShardThatFailsDuringFetch) {
  const cluster::CollectionInfo info = Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  const ShardId failed_shard = info.shards.front().id;
  cluster_.AfterRead(info.shards.back().id, [&] {
    cluster_.Inject(failed_shard, {MakeError(Reason::kUnavailable, "gone")}, 100'000);
  });
  RequestOptions options;
  options.allow_partial = true;
  options.deadline = SystemRuntime().Now() + milliseconds(500);
  const auto found = Search({{.vector = {0, 1}, .k = 90}}, {.vectors = true}, options);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_THAT(found->missing_shards, ElementsAre(failed_shard));
  EXPECT_GT(found->results[0].size(), 30u);
}

TEST_F(GatewayReadsTest, DoesNotRestartAfterPersistentFetchError) {
  const cluster::CollectionInfo info = Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  for (const Reason reason :
       {Reason::kLimitExceeded, Reason::kInvalidArgument, Reason::kInternal, Reason::kOverloaded,
        Reason::kCorruption, Reason::kIncompatibleFormat}) {
    const auto fail_fetch = [&] {
      cluster_.AfterRead(info.shards.back().id, [&] {
        cluster_.Inject(info.shards.back().id, {MakeError(reason, "refused")});
      });
    };
    const int searches = cluster_.search_count();
    fail_fetch();
    EXPECT_EQ(ReasonOf(Search({{.vector = {0, 1}, .k = 90}}, {.payload = true}).status()), reason);
    EXPECT_EQ(cluster_.search_count(), searches + 3) << ReasonName(reason);
    const int scrolls = cluster_.scroll_count();
    fail_fetch();
    EXPECT_EQ(ReasonOf(Scroll({.limit = 90}, {.payload = true}).status()), reason);
    EXPECT_EQ(cluster_.scroll_count(), scrolls + 3) << ReasonName(reason);
  }
}

TEST_F(GatewayReadsTest, PartialSearchSkipsShardOverloadedDuringFetch) {
  const cluster::CollectionInfo info = Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  const ShardId busy = info.shards.front().id;
  cluster_.AfterRead(info.shards.back().id,
                     [&] { cluster_.Inject(busy, {MakeError(Reason::kOverloaded, "busy")}, 2); });
  RequestOptions options;
  options.allow_partial = true;
  const auto found = Search({{.vector = {0, 1}, .k = 90}}, {.vectors = true}, options);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_THAT(found->missing_shards, ElementsAre(busy));
}

TEST_F(GatewayReadsTest, ScrollRestartsAreBounded) {
  GatewayOptions options = cluster_.OptionsFor(SystemRuntime());
  options.limits.response_bytes_max = 10 * 2 * sizeof(float);
  gateway_ = MakeGateway(std::move(options));
  const cluster::CollectionInfo info = Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  const ShardId last = info.shards.back().id;
  std::function<void()> fail_fetch = [&] {
    cluster_.AfterRead(last, [&] {
      cluster_.Inject(last, {MakeError(Reason::kShuttingDown, "stopping")});
      // Fail the fetch of the next scroll attempt too.
      fail_fetch();
    });
  };
  fail_fetch();
  const auto page = Scroll({.limit = 60}, {.vectors = true});
  cluster_.AfterRead(last, nullptr);
  // The second attempt has no fetch phase: the shards return the vectors together with the
  // ids, and the gateway truncates the page to the response size limit.
  ASSERT_TRUE(page.ok()) << page.status();
  EXPECT_EQ(cluster_.scroll_count(), 6);
  ASSERT_THAT(page->records, SizeIs(10));
  EXPECT_EQ(page->next, PointId(uint64_t{10}));
  for (const Record& record : page->records) {
    EXPECT_EQ(record.vectors, PointsOnLine(record.id.number(), 1).points[0].vectors);
  }
}

// Each shard has three replicas, none on the gateway's node, so reads are spread over all three.
class GatewayReplicasTest : public GatewayFixture {
 protected:
  void SetUp() override {
    GatewayOptions options = cluster_.OptionsFor(SystemRuntime());
    options.node = NodeId(4);
    gateway_ = MakeGateway(std::move(options));
    CollectionConfig config = Config(2);
    config.replication_factor = 3;
    info_ = Create(config);
    ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  }

  // Returns the shard that holds point 0.
  ShardId ShardOfPointZero() {
    const std::vector<PointId> ids = cluster_.IdsOnShard(info_.shards[0].id);
    const bool is_first = std::ranges::contains(ids, PointId(uint64_t{0}));
    return info_.shards[is_first ? 0 : 1].id;
  }

  // Applies `op` during the next read of the shard that holds point 0, after the read has obtained
  // its Raft read index. Only the replica that serves the read applies `op`; the others lag behind.
  void ApplyDuringNextRead(WriteOp op) {
    const ShardId shard = ShardOfPointZero();
    cluster_.BeforeRead(shard, [this, shard, op = std::move(op)](NodeId node) {
      cluster_.FreezeOtherReplicas(shard, node);
      ASSERT_TRUE(Write(op)->status.ok());
    });
  }

  cluster::CollectionInfo info_;
};

TEST_F(GatewayReplicasTest, FetchUsesTheReplicaThatWasRead) {
  const size_t shard = ShardOfPointZero() == info_.shards[0].id ? 0 : 1;
  for (int i = 0; i < 20; ++i) {
    const size_t before = cluster_.Reads().size();
    if (i % 2 == 0) {
      ASSERT_TRUE(Search({{.vector = {0, 1}, .k = 1}}, {.payload = true}).ok());
    } else {
      ASSERT_TRUE(Scroll({.limit = 1}, {.payload = true}).ok());
    }
    const auto reads = cluster_.Reads();
    ASSERT_THAT(reads, SizeIs(before + 3));
    EXPECT_EQ(reads.back().first, reads[before + shard].first);
    EXPECT_EQ(reads.back().second.consistency, Consistency::kSession);
  }
}

TEST_F(GatewayReplicasTest, FetchIsAtLeastAsFreshAsSearch) {
  ASSERT_TRUE(Write(UpsertPoints{{MakePoint(0, {0.25f, 1})}})->status.ok());
  ApplyDuringNextRead(UpsertPoints{{MakePoint(0, {0.5f, 1})}});
  // The searched replica then fails, so the fetch goes to one that lacks the write.
  const ShardId shard = ShardOfPointZero();
  cluster_.AfterRead(shard,
                     [&] { cluster_.Inject(shard, {MakeError(Reason::kUnavailable, "gone")}); });
  const auto found = Search({{.vector = {0, 1}, .k = 1}}, {.vectors = true});
  ASSERT_TRUE(found.ok()) << found.status();
  ASSERT_THAT(found->results[0], SizeIs(1));
  EXPECT_EQ(found->results[0][0].score, 0.5f);
  EXPECT_EQ(found->results[0][0].record.vectors[0].values[0], 0.5f);
}

TEST_F(GatewayReplicasTest, SessionTokenCoversWritesThatTheReadObserved) {
  // Point 0 is deleted during a read and must not reappear in later session reads.
  const auto expect_deleted_then_reinsert = [&](const SessionToken& token) {
    RequestOptions options{.consistency = Consistency::kSession, .session = token};
    for (int replica = 0; replica < 3; ++replica) {
      const auto records = Get(Ids(0, 1), {}, options);
      ASSERT_TRUE(records.ok()) << records.status();
      EXPECT_THAT(records->records, IsEmpty());
    }
    ASSERT_TRUE(Write(PointsOnLine(0, 1))->status.ok());
  };
  ApplyDuringNextRead(DeletePoints{Ids(0, 1)});
  const auto found = Search({{.vector = {0, 1}, .k = 1}});
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(found->results[0][0].record.id, PointId(uint64_t{1}));
  expect_deleted_then_reinsert(found->token);

  ApplyDuringNextRead(DeletePoints{Ids(0, 1)});
  const auto records = Get(Ids(0, 1));
  ASSERT_TRUE(records.ok()) << records.status();
  EXPECT_THAT(records->records, IsEmpty());
  expect_deleted_then_reinsert(records->token);

  ApplyDuringNextRead(DeletePoints{Ids(0, 1)});
  const auto page = Scroll({.limit = 1});
  ASSERT_TRUE(page.ok()) << page.status();
  EXPECT_EQ(page->records[0].id, PointId(uint64_t{1}));
  expect_deleted_then_reinsert(page->token);
}

TEST_F(GatewayReplicasTest, ReportsLeaderErrorInsteadOfRedirect) {
  const ShardId shard = ShardOfPointZero();
  const Status redirect = NotLeader(GroupOf(shard), NodeId(1));
  cluster_.Inject(shard, {MakeError(Reason::kUnavailable, "the disk is stalled")});
  cluster_.Inject(shard, {redirect}, 10'000);
  RequestOptions options;
  options.deadline = SystemRuntime().Now() + std::chrono::milliseconds(200);
  const auto result = Write(DeletePoints{Ids(0, 1)}, options);
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_THAT(std::string(result->status.message()), ::testing::HasSubstr("the disk is stalled"));
}

TEST_F(GatewayReplicasTest, CompactRetriesOnlyTheReplicaThatWasUnavailable) {
  const ShardId shard = ShardOfPointZero();
  cluster_.Inject(shard, {MakeError(Reason::kUnavailable, "reconnecting")});
  cluster_.Inject(shard, {Corruption("bad block")});
  const auto report = Await<CompactReport>(
      [&](auto done) { gateway_->CompactShard(kName, shard, {}, std::move(done)); });
  ASSERT_TRUE(report.ok()) << report.status();
  ASSERT_THAT(report->replicas, SizeIs(3));
  EXPECT_TRUE(report->replicas[0].result.ok());
  EXPECT_EQ(ReasonOf(report->replicas[1].result.status()), Reason::kCorruption);
  EXPECT_TRUE(report->replicas[2].result.ok());
}

TEST_F(GatewayReplicasTest, VerifyRetriesAReplicaThatHasJustRestarted) {
  const ShardId shard = ShardOfPointZero();
  cluster_.Inject(shard, {MakeError(Reason::kUnavailable, "Connection refused")});
  const auto report = Await<VerifyReport>(
      [&](auto done) { gateway_->VerifyShard(kName, shard, {}, std::move(done)); });
  ASSERT_TRUE(report.ok()) << report.status();
  ASSERT_THAT(report->replicas, SizeIs(3));
  for (const auto& replica : report->replicas) EXPECT_TRUE(replica.content.ok());
}

TEST_F(GatewayReplicasTest, VerifyComparesReplicasAtOneLogIndex) {
  const ShardId shard = ShardOfPointZero();
  ASSERT_TRUE(Write(UpsertPoints{{MakePoint(0, {1, 1})}})->status.ok());
  const auto verify = [&](ShardId shard_id) {
    return Await<VerifyReport>(
        [&](auto done) { gateway_->VerifyShard(kName, shard_id, {}, std::move(done)); });
  };
  const auto equal = verify(shard);
  ASSERT_TRUE(equal.ok()) << equal.status();
  ASSERT_THAT(equal->replicas, SizeIs(3));
  const cluster::ContentHash content = *equal->replicas[0].content;
  // In the `high` field of the hash, the fake replicas return the log index they were asked for.
  EXPECT_EQ(content.high, equal->index.value());
  for (const VerifyReport::Replica& replica : equal->replicas) EXPECT_EQ(*replica.content, content);

  // The gateway must discover the new leader.
  const NodeId other = equal->replicas[1].info.node;
  cluster_.SetLeader(shard, other);
  cluster_.FreezeOtherReplicas(shard, other);
  ASSERT_TRUE(Write(DeletePoints{Ids(0, 1)})->status.ok());
  const auto mismatch = verify(shard);
  ASSERT_TRUE(mismatch.ok()) << mismatch.status();
  EXPECT_EQ(mismatch->replicas[1].content->point_count, content.point_count - 1);
  EXPECT_EQ(mismatch->replicas[2].content->point_count, content.point_count);
  EXPECT_EQ(ReasonOf(verify(ShardId(9999)).status()), Reason::kInvalidArgument);
}

TEST_F(GatewayReadsTest, ScrollPagesCoverAllShardsInOrder) {
  Create(Config(4));
  ASSERT_TRUE(Write(PointsOnLine(0, 97))->status.ok());
  std::vector<PointId> seen;
  ScrollQuery query{.limit = 10};
  int pages = 0;
  do {
    const auto page = Scroll(query, {.payload = true});
    ASSERT_TRUE(page.ok()) << page.status();
    for (const Record& record : page->records) {
      seen.push_back(record.id);
      EXPECT_EQ(record.payload, R"({"n":)" + std::to_string(record.id.number()) + "}");
    }
    query.from = page->next;
    ++pages;
  } while (query.from.has_value());
  EXPECT_EQ(seen, Ids(0, 97));
  EXPECT_EQ(pages, 10);
}

TEST_F(GatewayReadsTest, GetKeepsRequestOrderAndDeduplicates) {
  Create(Config(4));
  ASSERT_TRUE(Write(PointsOnLine(0, 20))->status.ok());
  std::vector<PointId> ids = {PointId(uint64_t{9}), PointId(uint64_t{500}), PointId(uint64_t{2}),
                              PointId(uint64_t{9}), PointId(uint64_t{17})};
  const auto result = Get(ids);
  std::vector<uint64_t> found;
  for (const Record& record : result->records) found.push_back(record.id.number());
  EXPECT_EQ(found, (std::vector<uint64_t>{9, 2, 17}));
  EXPECT_EQ(ReasonOf(Get({}).status()), Reason::kInvalidArgument);
  EXPECT_TRUE(Get(Ids(0, 10'001)).ok());
  RequestOptions options;
  options.budget = std::make_shared<Budget>(Budget::Options{.memory_bytes_max = 1 << 20});
  EXPECT_EQ(ReasonOf(Get(Ids(1'000, 10'001), {}, options).status()), Reason::kLimitExceeded);
}

TEST_F(GatewayReadsTest, SessionTokensReachTheirShards) {
  const cluster::CollectionInfo info = Create(Config(2));
  RequestOptions options{.consistency = Consistency::kSession};
  options.session.seen = {{info.shards[0].id, LogIndex(5)}};
  ASSERT_TRUE(Search({{.vector = {1, 1}}}, {}, options).ok());
  const auto reads = cluster_.Reads();
  ASSERT_THAT(reads, SizeIs(2));
  EXPECT_EQ(reads[0].second.consistency, Consistency::kSession);
  EXPECT_EQ(reads[0].second.min_index, LogIndex(5));
  // The token has no entry for the second shard. That shard may have been split off from one that
  // is in the token, and so may hold the session's writes. Only a linearizable read is sure to see
  // those writes.
  EXPECT_EQ(reads[1].second.consistency, Consistency::kLinearizable);
}

TEST_F(GatewayReadsTest, RejectsInvalidSearches) {
  Create(Config(2));
  const auto reason = [&](std::vector<SearchQuery> queries) {
    return ReasonOf(Search(std::move(queries)).status());
  };
  EXPECT_EQ(reason({}), Reason::kInvalidArgument);
  EXPECT_EQ(reason(std::vector<SearchQuery>(1025, {.vector = {1, 1}})), Reason::kLimitExceeded);
  EXPECT_EQ(Search({{.vector = {1, 1}}, {.vector = {1, 1}, .k = 0}}).status().message(),
            "query 1: k is 0, it must be at least 1");
  const Select select{.vectors = true, .vector_names = {"x"}};
  EXPECT_EQ(ReasonOf(Search({{.vector = {1, 1}}}, select).status()), Reason::kInvalidArgument);
  EXPECT_EQ(cluster_.search_count(), 0);
  // The memory budget counts the hits that are found, not the number requested.
  EXPECT_EQ(reason(std::vector<SearchQuery>(100, {.vector = {1, 1}, .k = 16'000})), Reason::kNone);
}

}  // namespace
}  // namespace vectron::gateway
