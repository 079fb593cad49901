#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <memory>
#include <set>
#include <thread>

#include "base/runtime.h"
#include "base/testing/eventually.h"
#include "base/testing/manual_runtime.h"
#include "base/thread.h"
#include "cluster/testing/admin_request.h"
#include "gateway/testing/gateway_fixture.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::gateway {
namespace {

using std::chrono::milliseconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

// `cluster_` is a fake cluster. Inject makes upcoming requests to a shard fail. HoldWatchers stops
// it from pushing updates of the cluster map (the routing table), so that the gateway's cached copy
// becomes stale.
using GatewayTest = GatewayFixture;

TEST_F(GatewayTest, RoutesPointsToShardsByHash) {
  const cluster::CollectionInfo info = Create(Config(4));
  const auto result = Write(PointsOnLine(0, 1000));
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_TRUE(result->status.ok()) << result->status;
  EXPECT_EQ(result->changed_count, 1000u);
  EXPECT_THAT(result->done, IsEmpty());
  EXPECT_THAT(result->token.seen, SizeIs(4));
  size_t total = 0;
  for (const cluster::ShardInfo& shard : info.shards) {
    const auto ids = cluster_.IdsOnShard(shard.id);
    EXPECT_GT(ids.size(), 150u);
    total += ids.size();
    for (const PointId& id : ids) EXPECT_TRUE(shard.range.Contains(id.ShardingHash()));
  }
  EXPECT_EQ(total, 1000u);
  EXPECT_EQ(Count(), 1000u);
}

TEST_F(GatewayTest, InvalidPointRejectsWholeBatch) {
  Create(Config(4));
  UpsertPoints op = PointsOnLine(0, 100);
  op.points.back().vectors[0].values.push_back(3);
  const auto result = Write(op);
  EXPECT_EQ(ReasonOf(result.status()), Reason::kInvalidArgument);
  EXPECT_EQ(result.status().message(), "point 99 (id 99): vector: dimension 3, expected 2");
  EXPECT_THAT(cluster_.Writes(), IsEmpty());
}

TEST_F(GatewayTest, RejectsSmallRequestThatWouldWriteTooManyBytes) {
  Create(Config(4));
  const std::string payload = R"({"a":")" + std::string(1'000'000, 'x') + R"("})";
  const auto result = Write(SetPayload{Ids(0, 100), payload});
  EXPECT_EQ(ReasonOf(result.status()), Reason::kLimitExceeded);
  EXPECT_EQ(result.status().message(),
            "a payload of 1000008 bytes for 100 points would write 100000800 bytes, the limit is "
            "67108864; change fewer points per request");
  EXPECT_THAT(cluster_.Writes(), IsEmpty());
}

TEST_F(GatewayTest, LastDuplicateIdWins) {
  Create(Config(2));
  UpsertPoints op = PointsOnLine(0, 10);
  op.points.push_back(MakePoint(3, {42, 42}));
  ASSERT_TRUE(Write(op)->status.ok());
  const auto found = Get(Ids(3, 1), {.vectors = true});
  ASSERT_THAT(found->records, SizeIs(1));
  EXPECT_EQ(found->records[0].vectors[0].values, (std::vector<float>{42, 42}));
}

TEST_F(GatewayTest, RetriesUseSameSessionAndSequence) {
  const ShardId shard = Create(Config(1)).shards[0].id;
  cluster_.Inject(shard, {NotLeader(GroupOf(shard), std::nullopt)});
  cluster_.Inject(shard, {MakeError(Reason::kUnavailable, "electing")});
  cluster_.Inject(shard, {MakeError(Reason::kOutcomeUnknown, "connection lost"), true});
  const auto result = Write(PointsOnLine(0, 5));
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_TRUE(result->status.ok()) << result->status;
  // The attempt whose response was lost applied the write, and the final retry did not apply it
  // again.
  EXPECT_EQ(result->token.seen[0].second, LogIndex(1));
  const auto attempts = cluster_.Writes();
  ASSERT_THAT(attempts, SizeIs(4));
  for (const cluster::WriteRequest& attempt : attempts) {
    EXPECT_NE(attempt.session.session, 0u);
    EXPECT_EQ(attempt.session.session, attempts[0].session.session);
    EXPECT_EQ(attempt.session.sequence, attempts[0].session.sequence);
    EXPECT_EQ(std::get<UpsertPoints>(attempt.op).points, PointsOnLine(0, 5).points);
  }
}

// The gateway has received the results of all writes with a sequence number below `acked_below`.
TEST_F(GatewayTest, SequenceNumbersAreUniqueAndAcknowledged) {
  Create(Config(1));
  constexpr int kWriters = 4;
  constexpr int kWritesPerWriter = 50;
  std::vector<std::unique_ptr<Thread>> writers;
  for (int w = 0; w < kWriters; ++w) {
    writers.push_back(std::make_unique<Thread>("writer", ThreadPriority::kNormal, [this, w] {
      for (int i = 0; i < kWritesPerWriter; ++i) {
        EXPECT_TRUE(
            Write(PointsOnLine(static_cast<uint64_t>(w * kWritesPerWriter + i), 1))->status.ok());
      }
    }));
  }
  for (auto& writer : writers) writer->Join();
  std::set<std::pair<uint64_t, uint64_t>> seen;
  for (const cluster::WriteRequest& write : cluster_.Writes()) {
    EXPECT_TRUE(seen.emplace(write.session.session, write.session.sequence).second);
    EXPECT_LE(write.session.acked_below, write.session.sequence);
  }
  EXPECT_THAT(seen, SizeIs(kWriters * kWritesPerWriter));
  ASSERT_TRUE(Write(PointsOnLine(0, 1))->status.ok());
  // No other write is in flight, so all earlier sequence numbers are acknowledged.
  const WriteSession last = cluster_.Writes().back().session;
  EXPECT_EQ(last.acked_below, last.sequence);
}

TEST_F(GatewayTest, ForwardsClientWriteSession) {
  Create(Config(2));
  const WriteSession session{.session = 99, .sequence = 7, .acked_below = 5};
  ASSERT_TRUE(Write(PointsOnLine(0, 10), {.write_session = session})->status.ok());
  const uint64_t changed = Write(PointsOnLine(0, 10), {.write_session = session})->changed_count;
  EXPECT_EQ(changed, 10u);
  for (const cluster::WriteRequest& write : cluster_.Writes()) {
    EXPECT_EQ(write.session.session, 99u);
    EXPECT_EQ(write.session.sequence, 7u);
    EXPECT_EQ(write.session.acked_below, 5u);
  }
  // The second write was deduplicated, so no point has a newer version.
  const auto records = Get(Ids(0, 10))->records;
  for (const Record& record : records) EXPECT_EQ(record.version, 1u);
  EXPECT_EQ(ReasonOf(Write(PointsOnLine(0, 1), {.write_session = {.session = 1}}).status()),
            Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Write(PointsOnLine(0, 1),
                           {.write_session = {.session = 1, .sequence = 2, .acked_below = 3}})
                         .status()),
            Reason::kInvalidArgument);
}

TEST_F(GatewayTest, ReportsOutcomeOfEachPoint) {
  const cluster::CollectionInfo info = Create(Config(3));
  cluster_.Inject(info.shards[1].id, {MakeError(Reason::kDiskFull, "disk full")});
  cluster_.Inject(info.shards[2].id, {MakeError(Reason::kOutcomeUnknown, "lost")}, 1000);
  const auto result = Write(PointsOnLine(0, 90), WithTimeout(milliseconds(150)));
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_EQ(ReasonOf(result->status), Reason::kOutcomeUnknown);
  EXPECT_EQ(result->done.size() + result->not_done.size() + result->unknown.size(), 90u);
  EXPECT_EQ(result->changed_count, result->done.size());
  const auto all_in = [&](const std::vector<PointId>& ids, const cluster::ShardInfo& shard) {
    return !ids.empty() && std::all_of(ids.begin(), ids.end(), [&](const PointId& id) {
      return shard.range.Contains(id.ShardingHash());
    });
  };
  EXPECT_TRUE(all_in(result->done, info.shards[0]));
  EXPECT_TRUE(all_in(result->not_done, info.shards[1]));
  EXPECT_TRUE(all_in(result->unknown, info.shards[2]));
  EXPECT_THAT(MessageOf(result->status), HasSubstr("of 90 points applied"));
}

TEST_F(GatewayTest, OutcomeStaysUnknownIfRetryFails) {
  const ShardId shard = Create(Config(1)).shards[0].id;
  cluster_.Inject(shard, {MakeError(Reason::kOutcomeUnknown, "lost"), true});
  cluster_.Inject(shard, {MakeError(Reason::kOverloaded, "busy")});
  const auto result = Write(PointsOnLine(0, 3));
  EXPECT_EQ(ReasonOf(result->status), Reason::kOutcomeUnknown);
  EXPECT_EQ(result->unknown, Ids(0, 3));
  EXPECT_THAT(result->not_done, IsEmpty());
}

// kOutcomeForgotten means that an earlier attempt may have been applied, but the shard no longer
// stores its result.
TEST_F(GatewayTest, DoesNotRetryAfterOutcomeForgottenError) {
  const ShardId shard = Create(Config(1)).shards[0].id;
  cluster_.Inject(shard, {MakeError(Reason::kOutcomeUnknown, "lost"), true});
  cluster_.Inject(shard, {MakeError(Reason::kOutcomeForgotten, "its outcome is no longer kept")},
                  1000);
  const auto result = Write(PointsOnLine(0, 3));
  EXPECT_EQ(ReasonOf(result->status), Reason::kOutcomeForgotten) << result->status;
  EXPECT_THAT(MessageOf(result->status), HasSubstr("no longer kept"));
  EXPECT_EQ(result->unknown, Ids(0, 3));
  EXPECT_THAT(cluster_.Writes(), SizeIs(2));
}

TEST_F(GatewayTest, OutcomeStaysUnknownIfCollectionIsDropped) {
  const ShardId shard = Create(Config(1)).shards[0].id;
  cluster_.Inject(shard, {MakeError(Reason::kOutcomeUnknown, "lost"), true}, 100'000);
  StatusOr<MergedWriteResult> result = Internal("no response");
  Thread writer("writer", ThreadPriority::kNormal, [&] { result = Write(PointsOnLine(0, 3)); });
  while (cluster_.Writes().empty()) std::this_thread::yield();
  ASSERT_TRUE(*Await<bool>(
      [&](auto done) { gateway_->DropCollection(kName, kNoDeadline, std::move(done)); }));
  writer.Join();
  EXPECT_EQ(ReasonOf(result->status), Reason::kOutcomeUnknown);
  EXPECT_EQ(result->unknown, Ids(0, 3));
  EXPECT_THAT(MessageOf(result->status), HasSubstr("was dropped"));
}

TEST_F(GatewayTest, ReturnsOverloadedAndNotFoundErrorsWithoutRetrying) {
  const ShardId shard = Create(Config(1)).shards[0].id;
  cluster_.Inject(shard, {MakeError(Reason::kOverloaded, "busy", {{"retry_after_ms", "20"}})});
  const auto result = Write(PointsOnLine(0, 3));
  EXPECT_EQ(ReasonOf(result->status), Reason::kOverloaded);
  EXPECT_EQ(DetailsOf(result->status), (ErrorDetails{{"retry_after_ms", "20"}}));
  EXPECT_EQ(result->not_done, Ids(0, 3));
  EXPECT_THAT(cluster_.Writes(), SizeIs(1));
  EXPECT_EQ(ReasonOf(Write(OverwritePayload{Ids(0, 1), "{}"})->status), Reason::kPointNotFound);
}

class GatewayDeadlineTest : public GatewayFixture {
 protected:
  void SetUp() override { gateway_ = cluster_.NewGateway(runtime_); }
  void TearDown() override { gateway_.reset(); }

  // Calls start(options, done), then moves the clock to the request's deadline and no further. A
  // request that waits to retry after its deadline therefore never responds.
  template <typename Result, typename Start>
  StatusOr<Result> RunUntilDeadline(const Start& start) {
    const Deadline deadline = runtime_.Now() + milliseconds(100);
    const auto response = std::make_shared<std::promise<StatusOr<Result>>>();
    std::future<StatusOr<Result>> future = response->get_future();
    start(RequestOptions{.deadline = deadline},
          [response](StatusOr<Result> result) { response->set_value(std::move(result)); });
    const bool has_responded = Eventually([&] {
      if (runtime_.Now() < deadline) runtime_.Advance(milliseconds(1));
      return future.wait_for(milliseconds(0)) == std::future_status::ready;
    });
    if (!has_responded) return Internal("no response by the deadline");
    return future.get();
  }

  vectron::testing::ManualRuntime runtime_;
};

TEST_F(GatewayDeadlineTest, StopsRetryingAtDeadline) {
  const ShardId shard = Create(Config(1)).shards[0].id;
  cluster_.Inject(shard, {MakeError(Reason::kUnavailable, "no quorum")}, 1000);
  const auto result = RunUntilDeadline<MergedWriteResult>([&](RequestOptions options, auto done) {
    gateway_->Write(kName, PointsOnLine(0, 3), std::move(options), std::move(done));
  });
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_EQ(ReasonOf(result->status), Reason::kUnavailable);
  EXPECT_THAT(MessageOf(result->status), HasSubstr("no quorum"));
  EXPECT_EQ(result->not_done, Ids(0, 3));
  EXPECT_GT(cluster_.Writes().size(), 1u);

  const std::vector<SearchQuery> queries = {{.vector = {1, 1}}};
  const auto search = RunUntilDeadline<SearchResult>([&](RequestOptions options, auto done) {
    gateway_->Search(kName, queries, {}, std::move(options), std::move(done));
  });
  EXPECT_EQ(ReasonOf(search.status()), Reason::kUnavailable) << search.status();
  EXPECT_GT(cluster_.Reads().size(), 1u);
  EXPECT_EQ(ReasonOf(Search(queries, {}, {.deadline = runtime_.Now() - milliseconds(1)}).status()),
            Reason::kDeadlineExceeded);
}

TEST_F(GatewayTest, ShardErrorsIncludeShardId) {
  const ShardId shard = Create(Config(2)).shards[1].id;
  const std::string name = "shard " + std::to_string(shard.value());
  for (const Reason reason :
       {Reason::kDeadlineExceeded, Reason::kOverloaded, Reason::kUnavailable}) {
    const bool is_repeated = reason == Reason::kUnavailable;
    cluster_.Inject(shard, {MakeError(reason, "no leader")}, is_repeated ? 1000 : 1);
    const auto search = Search({{.vector = {1, 1}}}, {}, WithTimeout(milliseconds(50)));
    EXPECT_THAT(MessageOf(search.status()), HasSubstr(name)) << ReasonName(reason);
    EXPECT_EQ(ReasonOf(search.status()), reason);
  }
}

// The cluster status normally comes from the placement driver (the cluster's metadata service). If
// the placement driver has no quorum, the gateway reports what this node knows locally.
TEST_F(GatewayTest, ClusterStatusFallsBackToLocalView) {
  std::string error;
  GatewayOptions options = cluster_.OptionsFor(SystemRuntime());
  options.local_status = [&] {
    cluster::ClusterStatus local;
    local.set_cluster_id("local view");
    local.set_placement_error(error);
    return local;
  };
  const auto gateway = MakeGateway(std::move(options));
  const auto status = [&] {
    return Await<cluster::ClusterStatus>(
        [&](auto done) { gateway->ClusterStatus(kNoDeadline, std::move(done)); });
  };
  EXPECT_NE(status()->cluster_id(), "local view");
  error = "no majority";
  EXPECT_EQ(status()->cluster_id(), "local view");
  EXPECT_EQ(status()->placement_error(), error);
}

TEST_F(GatewayTest, GetCollectionReportsCorruptShard) {
  const cluster::CollectionInfo info = Create(Config(3));
  ASSERT_TRUE(Write(PointsOnLine(0, 30))->status.ok());
  const auto get = [&] {
    return Await<CollectionInfoWithStats>(
        [&](auto done) { gateway_->GetCollection(kName, kNoDeadline, std::move(done)); });
  };
  EXPECT_EQ(get()->stats.point_count, 30u);
  const ShardId corrupt_shard = info.shards[1].id;
  cluster_.Inject(corrupt_shard, {MakeError(Reason::kCorruption, "a file is corrupt")});
  const auto report = get();
  ASSERT_TRUE(report.ok()) << report.status();
  ASSERT_THAT(report->failed_shards, SizeIs(1));
  EXPECT_EQ(report->failed_shards[0].first, corrupt_shard);
  EXPECT_EQ(ReasonOf(report->failed_shards[0].second), Reason::kCorruption);
  EXPECT_LT(report->stats.point_count, 30u);
  // Count fails instead of returning a total over the remaining shards.
  cluster_.Inject(corrupt_shard, {MakeError(Reason::kCorruption, "a file is corrupt")});
  const auto count = [&](auto done) { gateway_->Count(kName, {}, {}, std::move(done)); };
  EXPECT_EQ(ReasonOf(Await<CountResult>(count).status()), Reason::kCorruption);
  // A transient error fails the request instead of being listed as a failed shard.
  cluster_.Inject(corrupt_shard, {MakeError(Reason::kOverloaded, "busy")});
  EXPECT_EQ(ReasonOf(get().status()), Reason::kOverloaded);
}

TEST_F(GatewayTest, AsksPlacementDriverBeforeReturningCollectionNotFound) {
  EXPECT_EQ(ReasonOf(Write(PointsOnLine(0, 1)).status()), Reason::kCollectionNotFound);
  EXPECT_EQ(cluster_.get_map_count(), 1);
  // Create the collection without going through this gateway, whose cached map stays stale.
  cluster_.HoldWatchers();
  ASSERT_TRUE(Await<cluster::CollectionInfo>([&](auto done) {
                cluster_.CreateCollection({Config(2)}, kNoDeadline, std::move(done));
              }).ok());
  EXPECT_TRUE(Write(PointsOnLine(0, 10))->status.ok());
  EXPECT_EQ(Count(), 10u);
  cluster_.ReleaseWatchers();
}

TEST_F(GatewayTest, FollowsShardSplit) {
  const cluster::CollectionInfo info = Create(Config(2));
  ASSERT_TRUE(Write(PointsOnLine(0, 100))->status.ok());
  cluster_.HoldWatchers();
  cluster_.Split(kName, info.shards[0].id);
  cluster_.Split(kName, info.shards[1].id);
  EXPECT_TRUE(Write(PointsOnLine(100, 100))->status.ok());
  cluster_.Split(kName, cluster_.Info(kName).shards[0].id);
  const auto found = Search({{.vector = {0, 1}, .k = 200}}, {.payload = true});
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_THAT(found->results[0], SizeIs(200));
  cluster_.Split(kName, cluster_.Info(kName).shards[2].id);
  const auto records = Get(Ids(0, 200), {.vectors = true});
  ASSERT_TRUE(records.ok()) << records.status();
  ASSERT_THAT(records->records, SizeIs(200));
  for (uint64_t id = 0; id < 200; ++id) {
    EXPECT_EQ(records->records[id].id, PointId(id));
  }
  EXPECT_EQ(Count(), 200u);
  cluster_.ReleaseWatchers();
}

TEST_F(GatewayTest, WriteDuringShardSplitIsAppliedOnce) {
  const ShardId shard = Create(Config(1)).shards[0].id;
  cluster_.HoldWatchers();
  // The write is applied, its response is lost, and the shard splits before the retry.
  cluster_.Inject(shard, {.status = MakeError(Reason::kOutcomeUnknown, "lost"),
                          .after_applying = true,
                          .before_response = [&] { cluster_.Split(kName, shard); }});
  const auto result = Write(PointsOnLine(0, 50));
  ASSERT_TRUE(result->status.ok()) << result->status;
  EXPECT_THAT(result->token.seen, SizeIs(2));
  const auto records = Get(Ids(0, 50));
  for (const Record& record : records->records) EXPECT_EQ(record.version, 1u);
  EXPECT_EQ(Count(), 50u);
  cluster_.ReleaseWatchers();
}

TEST_F(GatewayTest, DetectsDroppedAndRecreatedCollection) {
  Create(Config(2));
  ASSERT_TRUE(Write(PointsOnLine(0, 10))->status.ok());
  cluster_.HoldWatchers();
  const auto drop = [&](auto done) {
    cluster_.DropCollection(kName, kNoDeadline, std::move(done));
  };
  ASSERT_TRUE(*Await<bool>(drop));
  EXPECT_EQ(ReasonOf(Write(PointsOnLine(0, 1)).status()), Reason::kCollectionNotFound);

  // Recreate the collection twice under the same name, the second time with another dimension. The
  // gateway is not notified of either change.
  CollectionConfig other = Config(2);
  const auto create = [&](auto done) {
    cluster_.CreateCollection({other}, kNoDeadline, std::move(done));
  };
  ASSERT_TRUE(Await<cluster::CollectionInfo>(create).ok());
  ASSERT_TRUE(Write(PointsOnLine(0, 1))->status.ok());
  ASSERT_TRUE(*Await<bool>(drop));
  other.vectors[0].dimension = 3;
  ASSERT_TRUE(Await<cluster::CollectionInfo>(create).ok());
  EXPECT_TRUE(Write(UpsertPoints{{MakePoint(1, {1, 2, 3})}})->status.ok());
  cluster_.ReleaseWatchers();
}

TEST_F(GatewayTest, SeesOwnCollectionChangesImmediately) {
  cluster_.HoldWatchers();
  const auto find = [&](auto done) { gateway_->FindCollection(kName, {}, std::move(done)); };
  EXPECT_EQ(ReasonOf(Await<cluster::CollectionInfo>(find).status()), Reason::kCollectionNotFound);
  Create(Config(2));
  EXPECT_TRUE(Await<cluster::CollectionInfo>(find).ok());
  const auto report = Await<CollectionInfoWithStats>(
      [&](auto done) { gateway_->GetCollection(kName, kNoDeadline, std::move(done)); });
  ASSERT_TRUE(report.ok()) << report.status();
  EXPECT_THAT(report->info.shards, SizeIs(2));
  EXPECT_EQ(report->stats.point_count, 0u);
  const auto repeated = Await<cluster::CollectionInfo>(
      [&](auto done) { gateway_->CreateCollection({Config(2)}, kNoDeadline, std::move(done)); });
  EXPECT_EQ(ReasonOf(repeated.status()), Reason::kCollectionExists);
  const auto drop = [&](auto done) {
    gateway_->DropCollection(kName, kNoDeadline, std::move(done));
  };
  EXPECT_TRUE(*Await<bool>(drop));
  EXPECT_FALSE(*Await<bool>(drop));
  EXPECT_EQ(ReasonOf(Await<cluster::CollectionInfo>(find).status()), Reason::kCollectionNotFound);
  const auto list = Await<std::vector<cluster::CollectionInfo>>(
      [&](auto done) { gateway_->ListCollections(kNoDeadline, std::move(done)); });
  EXPECT_THAT(*list, IsEmpty());
  cluster_.ReleaseWatchers();
}

TEST_F(GatewayTest, PayloadIndexIsVisibleImmediatelyUnderCanonicalPath) {
  cluster_.HoldWatchers();
  Create(Config(1));
  const auto set = [&](const std::string& field, std::optional<PayloadIndex> index) {
    return Await<uint64_t>([&](auto done) {
      gateway_->ChangeCluster(cluster::SetPayloadIndex{kName, field, index}, kNoDeadline,
                              std::move(done));
    });
  };
  const auto schema = [&] {
    const auto report = Await<CollectionInfoWithStats>(
        [&](auto done) { gateway_->GetCollection(kName, kNoDeadline, std::move(done)); });
    EXPECT_TRUE(report.ok()) << report.status();
    return report->info.payload_schema;
  };
  PayloadIndex index{.type = PayloadType::kText};
  index.text.stemmer = "en";
  ASSERT_TRUE(set(R"("a"."b")", index).ok());
  index.text.stemmer = "english";
  EXPECT_EQ(schema(), (PayloadSchema{{"a.b", index}}));
  index.range = true;
  EXPECT_EQ(MessageOf(set("a", index).status()), "an index of type text has no option 'range'");
  EXPECT_EQ(ReasonOf(set("a..b", std::nullopt).status()), Reason::kInvalidArgument);
  ASSERT_TRUE(set("a.b", std::nullopt).ok());
  EXPECT_THAT(schema(), IsEmpty());
  cluster_.ReleaseWatchers();
}

TEST_F(GatewayTest, RejectsInvalidAdminCommandsLocally) {
  const auto change = [&](cluster::ClusterChange command) {
    return MessageOf(Await<uint64_t>([&](auto done) {
                       gateway_->ChangeCluster(std::move(command), kNoDeadline, std::move(done));
                     }).status());
  };
  EXPECT_THAT(change(admin_request::DrainNode(NodeId())), HasSubstr("the node is missing"));
  EXPECT_THAT(change(admin_request::MoveReplica(ShardId(3), NodeId(1), NodeId(2))),
              HasSubstr("there is no shard 3"));
  EXPECT_THAT(change(admin_request::MoveReplica(kFirstShardId, NodeId(2), NodeId(2))),
              HasSubstr("node 2 is both"));
  EXPECT_THAT(change(admin_request::RecoverShard(ShardId(3), true)),
              HasSubstr("there is no shard 3"));
  EXPECT_THAT(change(admin_request::TransferLeadership(kFirstShardId, NodeId())),
              HasSubstr("the target node is missing"));
  EXPECT_THAT(change(admin_request::SetReplicationFactor(kName, 0)), HasSubstr("must be 1 to 7"));
  EXPECT_THAT(change(admin_request::SetReplicationFactor("a/b", 3)), HasSubstr("name"));
  EXPECT_THAT(change(v1::ChangeClusterRequest()), HasSubstr("the change is missing"));
  EXPECT_THAT(cluster_.Changes(), IsEmpty());
  EXPECT_EQ(change(admin_request::RemoveNode(NodeId(2))), "");
  ASSERT_EQ(cluster_.Changes().size(), 1u);
  EXPECT_EQ(std::get<v1::ChangeClusterRequest>(cluster_.Changes()[0]).remove_node().node_id(), 2u);
  EXPECT_EQ(gateway_->node(), NodeId(1));
}

TEST_F(GatewayTest, WritesGoToLeaderAndReadsAreSpread) {
  CollectionConfig config = Config(1);
  config.replication_factor = 3;
  const cluster::CollectionInfo info = Create(config);
  cluster_.SetLeader(info.shards[0].id, info.shards[0].replicas[2].node);
  ASSERT_TRUE(Write(PointsOnLine(0, 1))->status.ok());
  EXPECT_THAT(cluster_.Writes(), SizeIs(2));  // One NOT_LEADER with a hint, then the retry.
  ASSERT_TRUE(Write(PointsOnLine(1, 1))->status.ok());
  EXPECT_THAT(cluster_.Writes(), SizeIs(3));  // The leader is now cached.
  GatewayOptions options = cluster_.OptionsFor(SystemRuntime());
  options.node = NodeId(4);  // This node has no replica.
  gateway_ = MakeGateway(std::move(options));
  std::set<NodeId> readers;
  for (int i = 0; i < 60; ++i) ASSERT_TRUE(Search({{.vector = {1, 1}}}).ok());
  for (const auto& [node, read] : cluster_.Reads()) readers.insert(node);
  EXPECT_THAT(readers, SizeIs(3));
}

TEST_F(GatewayTest, ReadsPreferTheLocalReplicaAndFailOver) {
  CollectionConfig config = Config(4);
  config.replication_factor = 3;
  const cluster::CollectionInfo info = Create(config);
  cluster_.Inject(info.shards.back().id, {MakeError(Reason::kUnavailable, "catching up")});
  ASSERT_TRUE(Search({{.vector = {1, 1}}}).ok());
  const auto reads = cluster_.Reads();
  ASSERT_THAT(reads, SizeIs(5));
  for (size_t i = 0; i < 4; ++i) EXPECT_EQ(reads[i].first, gateway_->node());
  EXPECT_NE(reads[4].first, gateway_->node());
}

}  // namespace
}  // namespace vectron::gateway
