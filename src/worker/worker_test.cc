#include "worker/worker.h"

#include <filesystem>
#include <future>
#include <limits>
#include <thread>

#include "base/request_thread.h"
#include "base/runtime.h"
#include "base/testing/eventually.h"
#include "shard/store/shard_descriptor.h"
#include "worker/contention_detector.h"
#include "worker/testing/worker_fixture.h"

namespace vectron::worker {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::Collection;
using testing::kNode;
using testing::MakePoint;

class WorkerTest : public testing::WorkerFixture {};

TEST_F(WorkerTest, WritesAreImmediatelyReadable) {
  StartWith({Collection("a", {16})});
  const auto written = Upsert(16, {MakePoint(1), MakePoint(2), MakePoint(3)});
  ASSERT_TRUE(written.ok()) << written.status();
  EXPECT_EQ(written->changed_count, 3u);
  const auto found = Search(16, {0, 2, 0, 1}, 2);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_GE(found->seen_index, written->index);
  ASSERT_EQ(found->results.size(), 1u);
  ASSERT_EQ(found->results[0].size(), 2u);
  EXPECT_EQ(found->results[0][0].record.id, PointId(uint64_t{2}));

  Select all;
  all.payload = all.vectors = true;
  const std::vector<PointId> ids = {PointId(uint64_t{3}), PointId(uint64_t{9})};
  const auto response = SyncCall<cluster::GetResponse>(
      [&](auto done) { worker_->Get({RouteTo(16), {}, ids, all}, std::move(done)); });
  ASSERT_TRUE(response.ok()) << response.status();
  ASSERT_EQ(response->records.size(), 1u);
  EXPECT_EQ(response->records[0].payload, "{\"id\":1}");
  EXPECT_EQ(response->records[0].vectors, MakePoint(3).vectors);

  const auto page = SyncCall<cluster::ScrollResponse>([&](auto done) {
    worker_->Scroll({RouteTo(16), {}, {PointId(uint64_t{2}), 1}, {}}, std::move(done));
  });
  ASSERT_TRUE(page.ok()) << page.status();
  EXPECT_EQ(page->page.records[0].id, PointId(uint64_t{2}));
  EXPECT_EQ(page->page.next, PointId(uint64_t{3}));
  EXPECT_EQ(*Count(16), 3u);
}

TEST_F(WorkerTest, SmallCollectionUsesScanAndLargeCollectionUsesHnsw) {
  cluster::CollectionInfo large = Collection("large", {32});
  // Both local shards get the same points, but this one is only a 128th of its collection.
  large.shards[0].range = SplitHashSpace(128)[0];
  StartWith({Collection("small", {16}), large});
  std::vector<Point> points;
  for (uint64_t id = 0; points.size() < 1000; ++id) {
    if (large.shards[0].range.Contains(PointId(id).ShardingHash())) points.push_back(MakePoint(id));
  }
  ASSERT_TRUE(Upsert(16, points).ok());
  ASSERT_TRUE(Upsert(32, points).ok());
  const auto plan_of = [&](uint64_t shard) {
    SearchQuery query;
    query.vector = {0, 2, 0, 1};
    query.k = 3;
    query.params.set_ef(8);
    query.params.set_explain(true);
    const auto found = Search({RouteTo(shard), {}, std::vector<SearchQuery>{query}, {}});
    return found.ok() ? found->explanations.at(0).plan : found.status().ToString();
  };
  EXPECT_TRUE(Eventually([&] { return plan_of(32) == "hnsw"; })) << plan_of(32);
  EXPECT_EQ(plan_of(16), "scan");
}

// Covers every consistency level, with and without an immediately available read index.
TEST_F(WorkerTest, ReadsSatisfyTheirConsistencyLevel) {
  StartWith({Collection("a", {16})});
  for (const bool is_fast : {true, false}) {
    if (!is_fast) host_->DisableFastReads();
    for (uint64_t i = 0; i < 50; ++i) {
      const uint64_t id = 2 * i + (is_fast ? 0 : 1);
      const auto written = Upsert(16, {MakePoint(id, 100.f + static_cast<float>(id))});
      ASSERT_TRUE(written.ok());
      for (const Consistency consistency :
           {Consistency::kLinearizable, Consistency::kSession, Consistency::kEventual}) {
        SearchQuery query;
        query.vector = MakePoint(id, 100.f + static_cast<float>(id)).vectors[0].values;
        const auto found = Search({RouteTo(16),
                                   {consistency, written->index, kNoDeadline},
                                   std::vector<SearchQuery>(2, query),
                                   {}});
        ASSERT_TRUE(found.ok()) << found.status();
        ASSERT_EQ(found->results.size(), 2u);
        for (const auto& hits : found->results) {
          ASSERT_EQ(hits[0].record.id, PointId(id));
          ASSERT_EQ(hits[0].score, 0);
        }
        EXPECT_GE(found->seen_index, written->index);
      }
    }
  }
}

TEST_F(WorkerTest, SearchThatRanBeforeItsReadIndexIsRepeatedIfStale) {
  options_.search_concurrency = 1;
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  host_->DisableFastReads();
  const auto search = [&](absl::FunctionRef<void()> before_read_index) {
    SearchQuery query;
    query.vector = {0, 2, 0, 1};
    cluster::SearchRequest request{RouteTo(16), {}, std::vector<SearchQuery>{query}, {}};
    return SyncCall<cluster::SearchResponse>([&](auto done) {
      host_->HoldReads();
      worker_->Search(request, std::move(done));
      // This search is queued behind the first, which has therefore run.
      request.read = {.consistency = Consistency::kEventual, .must_offload = true};
      EXPECT_TRUE(Search(request).ok());
      before_read_index();
      host_->ReleaseReads();
    });
  };
  EXPECT_EQ(search([] {})->results[0].size(), 1u);
  EXPECT_EQ(search([&] { EXPECT_TRUE(Upsert(16, {MakePoint(2)}).ok()); })->results[0].size(), 2u);
  const auto deposed = search([&] { host_->SetIsLeader(GroupOf(ShardId(16)), false); });
  EXPECT_EQ(ReasonOf(deposed.status()), Reason::kUnavailable);
}

// Runs its tasks only when it is told to. Only the thread that makes it may post to it.
class ManualRequestThread final : public RequestThread {
 public:
  ManualRequestThread() { MakeCurrent(); }

  bool Post(Task task) override {
    if (!is_stopped) tasks_.push_back(std::move(task));
    return !is_stopped;
  }
  void RunTasks() {
    while (!tasks_.empty()) {
      for (Task& task : std::exchange(tasks_, {})) task();
    }
  }

  bool is_stopped = false;

 private:
  std::vector<Task> tasks_;
};

TEST_F(WorkerTest, SmallSearchReturnsToItsNetworkThreadAfterItsReadIndex) {
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  host_->DisableFastReads();
  std::thread([&] {
    const auto thread = std::make_shared<ManualRequestThread>();
    // Returns the number of hits, and whether they were delivered on this thread.
    const auto search = [&](cluster::ReadOptions read, uint32_t k, uint64_t id_written_meanwhile) {
      SearchQuery query;
      query.vector = {0, 2, 0, 1};
      query.k = k;
      std::promise<std::pair<size_t, bool>> promise;
      auto result = promise.get_future();
      host_->HoldReads();
      worker_->Search({RouteTo(16), std::move(read), std::vector{query}, {}},
                      [promise = std::move(promise), caller = std::this_thread::get_id()](
                          StatusOr<cluster::SearchResponse> found) mutable {
                        promise.set_value({found.value().results[0].size(),
                                           std::this_thread::get_id() == caller});
                      });
      thread->RunTasks();
      EXPECT_EQ(result.wait_for(seconds(0)), std::future_status::timeout);
      EXPECT_TRUE(Upsert(16, {MakePoint(id_written_meanwhile)}).ok());
      host_->ReleaseReads();
      thread->RunTasks();
      return result.get();
    };
    using Result = std::pair<size_t, bool>;
    EXPECT_EQ(search({}, 10, 2), Result(2, true));
    EXPECT_EQ(search({.is_thread_busy = true}, 10, 3), Result(3, true));
    EXPECT_EQ(search({.must_offload = true}, 10, 4), Result(4, false));
    EXPECT_EQ(search({.is_thread_busy = true}, 5'000, 5), Result(5, false));
    thread->is_stopped = true;
    EXPECT_EQ(search({.is_thread_busy = true}, 10, 6), Result(6, false));
  }).join();
}

// A backup may be based on a newer cluster map (the cluster metadata) than this node has, so it may
// expect a vector field that the shard does not have yet.
TEST_F(WorkerTest, ExportFailsIfShardLacksExpectedVectorField) {
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  shard::ShardDescriptor expected{.vectors = Collection("a", {16}).config.vectors};
  const auto export_shard = [&](uint64_t transfer) {
    cluster::FileTransferRequest request;
    request.route = RouteTo(16);
    request.transfer_id = transfer;
    request.step = cluster::FileTransferRequest::Step::kExport;
    request.data = shard::EncodeDescriptor(expected);
    return SyncCall<cluster::FileTransferResponse>(
               [&](auto done) { worker_->TransferFiles(std::move(request), std::move(done)); })
        .status();
  };
  EXPECT_EQ(export_shard(1), OkStatus());
  expected.vectors.push_back({.name = "added", .dimension = 2});
  EXPECT_EQ(ReasonOf(export_shard(2)), Reason::kUnavailable);
}

TEST_F(WorkerTest, SessionReadWaitsUntilReplicaReachesItsLogIndex) {
  StartWith({Collection("a", {16})});
  const cluster::ReadOptions ahead{Consistency::kSession, LogIndex(1000),
                                   DeadlineIn(milliseconds(50))};
  EXPECT_EQ(ReasonOf(Count(16, ahead).status()), Reason::kDeadlineExceeded);
}

TEST_F(WorkerTest, MisroutedRequestsAreRejected) {
  cluster::CollectionInfo newer = Collection("b", {18});
  newer.shards[0].epoch.version = 2;
  StartWith({Collection("a", {16, 17}), newer});
  cluster::WriteRequest write{RouteTo(18), {}, UpsertPoints{{MakePoint(1)}}, kNoDeadline};
  EXPECT_EQ(ReasonOf(Write(write).status()), Reason::kStaleEpoch);
  write.route.version = 2;
  EXPECT_TRUE(Write(write).ok());
  write.route.version = 3;  // newer than this replica's version
  EXPECT_EQ(ReasonOf(Write(write).status()), Reason::kUnavailable);
  write.route = RouteTo(99);
  EXPECT_EQ(ReasonOf(Write(write).status()), Reason::kShardNotFound);
  EXPECT_EQ(ReasonOf(Search(99, {0, 0, 0, 0}).status()), Reason::kShardNotFound);
  SearchQuery query;
  query.vector = {0, 0, 0, 0};
  cluster::SearchRequest search{RouteTo(18), {}, std::vector<SearchQuery>{query}, {}};
  EXPECT_EQ(ReasonOf(Search(search).status()), Reason::kStaleEpoch);
  search.route.version = 2;
  EXPECT_TRUE(Search(search).ok());

  // Each id belongs to one shard. Any other shard rejects the whole batch.
  const HashRange first = SplitHashSpace(2)[0];
  std::vector<Point> owned_points;
  std::vector<Point> unowned_points;
  for (uint64_t id = 0; id < 40; ++id) {
    (first.Contains(PointId(id).ShardingHash()) ? owned_points : unowned_points)
        .push_back(MakePoint(id));
  }
  ASSERT_TRUE(Upsert(16, owned_points).ok());
  EXPECT_EQ(ReasonOf(Upsert(16, {owned_points[0], unowned_points[0]}).status()),
            Reason::kStaleEpoch);
  EXPECT_EQ(
      ReasonOf(
          Write({RouteTo(16), {}, DeletePoints{{unowned_points[0].id}}, kNoDeadline}).status()),
      Reason::kStaleEpoch);
  const auto response = SyncCall<cluster::GetResponse>([&](auto done) {
    worker_->Get({RouteTo(16), {}, {unowned_points[0].id}, {}}, std::move(done));
  });
  EXPECT_EQ(ReasonOf(response.status()), Reason::kStaleEpoch);
  EXPECT_EQ(*Count(16), owned_points.size());
  EXPECT_EQ(*Count(17), 0u);
}

TEST_F(WorkerTest, BadRequestsChangeNothing) {
  StartWith({Collection("a", {16})});
  const auto point = [](std::vector<float> values) {
    return Point{PointId(uint64_t{7}), {{"", std::move(values)}}, ""};
  };
  const float nan = std::numeric_limits<float>::quiet_NaN();
  const float inf = std::numeric_limits<float>::infinity();
  const auto expect_rejected = [&](WriteOp op) {
    const auto result = Write({RouteTo(16), {}, std::move(op), kNoDeadline});
    EXPECT_FALSE(result.ok());
    EXPECT_EQ(result.status().code(), absl::StatusCode::kInvalidArgument) << result.status();
  };
  expect_rejected(UpsertPoints{{MakePoint(1), point({1, 2, 3})}});
  expect_rejected(UpsertPoints{{MakePoint(1), point({1, 2, 3, nan})}});
  expect_rejected(UpsertPoints{{MakePoint(1), point({1, 2, inf, 3})}});
  expect_rejected(
      UpsertPoints{{MakePoint(1), {PointId(uint64_t{2}), {{"other", {1, 2, 3, 4}}}, ""}}});
  Point invalid_json = MakePoint(1);
  invalid_json.payload = "{\"a\":";
  expect_rejected(UpsertPoints{{invalid_json}});
  expect_rejected(UpsertPoints{});
  expect_rejected(DeletePoints{
      std::vector<PointId>(Limits().request_memory_bytes_max / kMemoryBytesPerWrittenPoint + 1)});
  expect_rejected(DeletePoints{});
  expect_rejected(OverwritePayload{std::vector<PointId>(100),
                                   "{\"a\":\"" + std::string(1'000'000, 'x') + "\"}"});
  EXPECT_EQ(*Count(16), 0u);

  for (const std::vector<float>& vector :
       {std::vector<float>{1, 2, 3}, std::vector<float>{1, 2, 3, nan}, std::vector<float>{}}) {
    EXPECT_EQ(Search(16, vector).status().code(), absl::StatusCode::kInvalidArgument);
  }
  EXPECT_EQ(Search(16, {1, 2, 3, 4}, 0).status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(Search(16, {1, 2, 3, 4}, 1 << 30).status().code(), absl::StatusCode::kOk);
  EXPECT_EQ(ReasonOf(Search({RouteTo(16), {}, {}, {}}).status()), Reason::kInvalidArgument);
  cluster::SearchRequest batch_search{
      RouteTo(16), {}, std::vector<SearchQuery>(Limits().batch_queries_max + 1), {}};
  EXPECT_EQ(ReasonOf(Search(batch_search).status()), Reason::kLimitExceeded);
  std::vector<SearchQuery> queries(2);
  queries[0].vector = {1, 2, 3, 4};
  queries[1].vector = {1, 2};
  batch_search.queries = queries;
  EXPECT_NE(Search(batch_search).status().message().find("query 1"), absl::string_view::npos);
  queries.pop_back();
  batch_search.queries = queries;
  batch_search.select.vectors = true;
  batch_search.select.vector_names = {"nothing"};
  EXPECT_EQ(ReasonOf(Search(batch_search).status()), Reason::kInvalidArgument);
  // Missing ids are detected when the write is applied.
  const auto missing =
      Write({RouteTo(16), {}, SetPayload{{PointId(uint64_t{5})}, "{}"}, kNoDeadline});
  EXPECT_EQ(ReasonOf(missing.status()), Reason::kPointNotFound);
}

TEST_F(WorkerTest, RaftGroupErrorsReachCaller) {
  StartWith({Collection("a", {16})});
  host_->FailProposals(GroupOf(ShardId(16)), {MakeError(Reason::kOutcomeUnknown, "lost")});
  const WriteSession session{5, 1, 0};
  const cluster::WriteRequest write{RouteTo(16), session, UpsertPoints{{MakePoint(1)}},
                                    kNoDeadline};
  EXPECT_EQ(ReasonOf(Write(write).status()), Reason::kOutcomeUnknown);
  // A retry with the same sequence number gets the original result.
  const auto retried = Write(write);
  ASSERT_TRUE(retried.ok()) << retried.status();
  EXPECT_EQ(retried->changed_count, 1u);
  EXPECT_EQ(*Count(16), 1u);

  host_->SetIsLeader(GroupOf(ShardId(16)), false);
  EXPECT_EQ(ReasonOf(Upsert(16, {MakePoint(2)}).status()), Reason::kNotLeader);
  EXPECT_EQ(ReasonOf(Count(16).status()), Reason::kUnavailable);
  EXPECT_EQ(*Count(16, {Consistency::kEventual, LogIndex(0), kNoDeadline}), 1u);
}

TEST_F(WorkerTest, WriteThatTimesOutKeepsItsTurnUntilItIsApplied) {
  struct SlowHost : consensus::FakeHost {
    using FakeHost::FakeHost;
    void WaitApplied(GroupId, LogIndex, Deadline, Callback<LogIndex> done) override {
      on_applied = std::move(done);
    }
    Callback<LogIndex> on_applied;
  };
  host_ = std::make_unique<SlowHost>(kNode, disk_);
  cluster::CollectionInfo collection = Collection("a", {16});
  collection.config.is_multitenant = true;
  StartWith({collection});
  const auto write = [&](const char* tenant, Deadline deadline) {
    return ReasonOf(Write({RouteTo(16), {}, DeleteTenant{tenant}, deadline}).status());
  };
  host_->FailProposals(GroupOf(ShardId(16)),
                       {MakeError(Reason::kOutcomeUnknown, "too slow", {{"log_index", "9"}})});
  EXPECT_EQ(write("noisy", kNoDeadline), Reason::kOutcomeUnknown);
  EXPECT_EQ(write("noisy", DeadlineIn(milliseconds(1))), Reason::kDeadlineExceeded);
  EXPECT_EQ(write("quiet", kNoDeadline), Reason::kNone);
  std::exchange(static_cast<SlowHost&>(*host_).on_applied, nullptr)(LogIndex(9));
  EXPECT_EQ(write("noisy", kNoDeadline), Reason::kNone);
}

TEST_F(WorkerTest, ExpiredRequestsAreNotRun) {
  StartWith({Collection("a", {16})});
  const cluster::ReadOptions late{Consistency::kLinearizable, LogIndex(0), DeadlineIn(-seconds(1))};
  EXPECT_EQ(ReasonOf(Count(16, late).status()), Reason::kDeadlineExceeded);
}

TEST_F(WorkerTest, DataSurvivesACrashAndAStop) {
  StartWith({Collection("a", {16, 17})});
  const HashRange first = SplitHashSpace(2)[0];
  uint64_t counts[2] = {0, 0};
  for (uint64_t round = 0; round < 4; ++round) {
    for (uint64_t id = round * 100; id < round * 100 + 100; ++id) {
      const int part = first.Contains(PointId(id).ShardingHash()) ? 0 : 1;
      ASSERT_TRUE(Upsert(16 + static_cast<uint64_t>(part), {MakePoint(id)}).ok());
      ++counts[part];
    }
    if (round % 2 == 1) worker_->Stop(DeadlineIn(seconds(5)));
    Crash();
    StartWorker();
    WaitReady();
    EXPECT_EQ(*Count(16), counts[0]);
    EXPECT_EQ(*Count(17), counts[1]);
  }
  const auto found =
      Search(first.Contains(PointId(uint64_t{42}).ShardingHash()) ? 16 : 17, {0, 42, 0, 1}, 1);
  ASSERT_TRUE(found.ok());
  EXPECT_EQ(found->results[0][0].record.id, PointId(uint64_t{42}));
}

// A heartbeat reports a new cluster map version only after the shards removed in that version have
// stopped serving.
TEST_F(WorkerTest, ReportsMapVersionAfterApplyingIt) {
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Eventually([&] {
    const auto heartbeat = placement_.last_heartbeat();
    return heartbeat.replicas.size() == 1 && heartbeat.replicas[0].is_leader;
  }));
  EXPECT_EQ(placement_.last_heartbeat().replicas[0].replica, ReplicaId(116));
  placement_.SetCollections({});
  ASSERT_TRUE(Eventually(
      [&] { return placement_.last_heartbeat().map_version == placement_.map_version(); }));
  EXPECT_EQ(ReasonOf(Count(16).status()), Reason::kShardNotFound);
  EXPECT_TRUE(placement_.last_heartbeat().replicas.empty());
}

TEST_F(WorkerTest, LeadershipChangeIsReportedImmediately) {
  options_.heartbeat_interval = seconds(1000);
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Eventually([&] {
    const auto heartbeat = placement_.last_heartbeat();
    return heartbeat.replicas.size() == 1 && heartbeat.replicas[0].is_leader;
  }));
  host_->SetIsLeader(GroupOf(ShardId(16)), false);
  ASSERT_TRUE(Eventually([&] { return !placement_.last_heartbeat().replicas[0].is_leader; }));
}

TEST_F(WorkerTest, HeartbeatsAreSentPeriodically) {
  options_.heartbeat_interval = milliseconds(30);
  StartWith({});
  ASSERT_TRUE(Eventually([&] { return placement_.heartbeat_count() >= 5; }));
}

TEST_F(WorkerTest, HeartbeatDetectsMapUpdateThatTheWatchMissed) {
  options_.heartbeat_interval = milliseconds(30);
  StartWith({});
  placement_.PauseWatches();
  placement_.SetCollections({Collection("a", {16})});
  EXPECT_TRUE(Eventually([&] { return Count(16).ok(); })) << Count(16).status();
}

TEST_F(WorkerTest, ToleratesPlacementDriverOutage) {
  placement_.SetCollections({Collection("a", {16})});
  placement_.SetDown(true);
  StartWorker();
  EXPECT_EQ(ReasonOf(worker_->Ready()), Reason::kUnavailable);
  EXPECT_EQ(ReasonOf(Count(16).status()), Reason::kUnavailable);
  // Registration runs on the timer thread. Keep the placement driver down until one attempt has
  // failed.
  ASSERT_TRUE(Eventually([&] { return placement_.register_count() >= 1; }));
  placement_.SetDown(false);
  WaitReady();
  // Shards keep serving while the placement driver is down.
  placement_.SetDown(true);
  EXPECT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  placement_.SetDown(false);
  placement_.ClearRegistrations();
  ASSERT_TRUE(Eventually([&] { return placement_.register_count() >= 3; }));
  placement_.SetCollections({});
  ASSERT_TRUE(Eventually([&] { return !std::filesystem::exists(ReplicaDirOf(16)); }));
}

TEST_F(WorkerTest, RegistersWithItsIdentity) {
  options_.store = StoreId(77);
  options_.cluster_id = "c1";
  options_.addresses = {.internal = "a:1", .http = "a:2", .grpc = ""};
  options_.roles.placement = false;
  options_.labels = {{"zone", "north"}};
  StartWith({});
  const cluster::RegisterRequest request = placement_.last_register();
  EXPECT_EQ(request.node, kNode);
  EXPECT_EQ(request.store, StoreId(77));
  EXPECT_EQ(request.cluster_id, "c1");
  EXPECT_EQ(request.addresses, options_.addresses);
  EXPECT_EQ(request.roles, options_.roles);
  EXPECT_EQ(request.labels, options_.labels);
}

// A data directory's generation is a counter that lets the placement driver detect that the
// directory was restored from an old copy.
TEST_F(WorkerTest, ReportsEachDirectoryGenerationToPlacementDriver) {
  std::atomic<uint64_t> number = 1;
  std::atomic<uint64_t> acked = 0;
  placement_.SetCollections({});
  host_ = std::make_unique<consensus::FakeHost>(kNode, disk_);
  worker_ = *Worker::Start(
      options_,
      {.runtime = &SystemRuntime(),
       .host = host_.get(),
       .placement = &placement_,
       .metrics = &metrics_,
       .generation = [&] { return cluster::StoreGeneration{number, 7, 0}; },
       .on_generation_acknowledged = [&](const auto& generation) { acked = generation.number; }});
  ASSERT_TRUE(Eventually([&] { return acked == 1; }));
  number = 2;
  ASSERT_TRUE(Eventually([&] { return acked == 2; }));
  EXPECT_EQ(placement_.last_register().generation, (cluster::StoreGeneration{2, 7, 0}));
  worker_.reset();
}

// The process may also run a replica of the placement driver. The worker does not manage that
// replica, but passes each new cluster map to it through `on_cluster_map_change`. If that replica
// is destroyed, the worker's heartbeats report its tombstone (the record that marks a replica as
// removed).
TEST_F(WorkerTest, CallsOnMapAndReportsDestroyedPlacementDriverReplicas) {
  const cluster::Tombstone tombstone{kPlacementGroup, ReplicaId(4), kNode};
  std::atomic<uint64_t> seen_version = 0;
  placement_.SetCollections({});
  host_ = std::make_unique<consensus::FakeHost>(kNode, disk_);
  worker_ = *Worker::Start(
      options_, {.runtime = &SystemRuntime(),
                 .host = host_.get(),
                 .placement = &placement_,
                 .metrics = &metrics_,
                 .on_cluster_map_change = [&](const auto& map) { seen_version = map->version; },
                 .destroyed_placement_replicas = [&] { return std::vector{tombstone}; }});
  EXPECT_TRUE(Eventually([&] {
    return placement_.last_heartbeat().destroyed == std::vector{tombstone} &&
           seen_version == placement_.map_version();
  }));
  Crash();  // The callbacks refer to local variables.
}

// The other cluster's map has a tombstone whose ids match the local replica. Applying that map
// would delete the replica's data.
TEST_F(WorkerTest, IgnoresTombstonesFromAnotherCluster) {
  options_.cluster_id = "c1";
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  Crash();
  testing::FakePlacement other("c2");
  other.SetCollections({Collection("a", {16})});
  other.SetCollections({});
  host_ = std::make_unique<consensus::FakeHost>(kNode, disk_);
  worker_ = *Worker::Start(options_, {&SystemRuntime(), host_.get(), &other, &metrics_});
  ASSERT_TRUE(Eventually([&] { return other.register_count() >= 2; }));
  EXPECT_EQ(ReasonOf(worker_->Ready()), Reason::kInvalidArgument);
  EXPECT_TRUE(std::filesystem::exists(ReplicaDirOf(16)));
  Crash();
  StartWorker();
  WaitReady();
  EXPECT_EQ(*Count(16), 1u);
}

// --- limits ---

TEST_F(WorkerTest, WritesStopWhileTheDiskIsNearlyFull) {
  StartWith({Collection("a", {16})});
  Crash();
  options_.disk_reserve_bytes = uint64_t{1} << 62;
  StartWorker();
  WaitReady();
  EXPECT_EQ(ReasonOf(Upsert(16, {MakePoint(1)}).status()), Reason::kDiskFull);
  EXPECT_EQ(*Count(16), 0u);  // reads still work
  Crash();
  options_.disk_reserve_bytes = 0;
  StartWorker();
  WaitReady();
  EXPECT_TRUE(Upsert(16, {MakePoint(1)}).ok());
}

// Waits for as long as indexing makes progress, and returns the number of indexed vectors. Indexing
// has a low priority, so it can take minutes under a sanitizer on a busy machine.
uint64_t WaitForIndexing(Worker& worker, const cluster::CountRequest& request) {
  const auto stats = [&] {
    const auto count = [&](auto done) { worker.Count(request, std::move(done)); };
    return SyncCall<cluster::CountResponse>(count).value().stats;
  };
  while (const uint64_t backlog = stats().unindexed_vector_count) {
    if (!Eventually([&] { return stats().unindexed_vector_count < backlog; })) break;
  }
  EXPECT_EQ(stats().unindexed_vector_count, 0u) << "indexing has stalled";
  return stats().indexed_vector_count;
}

TEST_F(WorkerTest, InsertsAreRejectedWhileIndexingBacklogIsFull) {
  options_.unindexed_scan_max = std::chrono::microseconds(1);
  StartWith({Collection("a", {16})});
  std::vector<Point> points;
  for (uint64_t id = 0; id < 3'000; ++id) points.push_back(MakePoint(id));
  ASSERT_TRUE(Upsert(16, points).ok());
  const Status rejected = Upsert(16, {MakePoint(1)}).status();
  EXPECT_EQ(ReasonOf(rejected), Reason::kOverloaded) << rejected;
  EXPECT_EQ(DetailsOf(rejected)[0].first, "retry_after_ms");
  // Deletes do not add to the backlog and are accepted. Reads still work.
  EXPECT_TRUE(Write({RouteTo(16), {}, DeletePoints{{PointId(uint64_t{3})}}, kNoDeadline}).ok());
  EXPECT_EQ(*Count(16), 2'999u);
  EXPECT_EQ(WaitForIndexing(*worker_, {RouteTo(16), {}}), 2'999u);
  ASSERT_TRUE(Eventually([&] { return Upsert(16, {MakePoint(3)}).ok(); }));
}

TEST_F(WorkerTest, SearchesAreRejectedWhenQueueIsFull) {
  options_.search_concurrency = 1;
  options_.search_queue_max = 2;
  StartWith({Collection("a", {16})});
  std::vector<Point> points;
  for (uint64_t id = 0; id < 10'000; ++id) points.push_back(MakePoint(id));
  ASSERT_TRUE(Upsert(16, points).ok());
  // Start one slow search, then send others while it runs.
  SearchQuery query;
  query.vector = {0, 1, 0, 1};
  query.params.set_exact(true);
  const cluster::SearchRequest slow_search{
      RouteTo(16), {}, std::vector<SearchQuery>(1000, query), {}};
  std::promise<StatusOr<cluster::SearchResponse>> promise;
  auto running = promise.get_future();
  worker_->Search(slow_search, [&](StatusOr<cluster::SearchResponse> response) {
    promise.set_value(std::move(response));
  });
  Mutex mutex;
  CondVar ended;
  int completed = 0;
  int rejected = 0;
  int sent = 0;
  while (running.wait_for(milliseconds(0)) != std::future_status::ready) {
    ++sent;
    cluster::SearchRequest request{RouteTo(16), {}, std::vector<SearchQuery>{query}, {}};
    worker_->Search(request, [&](const StatusOr<cluster::SearchResponse>& response) {
      MutexLock lock(mutex);
      ++completed;
      rejected += ReasonOf(response.status()) == Reason::kOverloaded ? 1 : 0;
      EXPECT_TRUE(response.ok() || ReasonOf(response.status()) == Reason::kOverloaded);
      ended.NotifyAll();
    });
    MutexLock lock(mutex);
    if (rejected > 0) break;
  }
  EXPECT_TRUE(running.get().ok());
  MutexLock lock(mutex);
  while (completed < sent) ended.Wait(mutex);
  EXPECT_GT(rejected, 0);
}

TEST_F(WorkerTest, BusyThreadHandsOffSearchesOnlyWhileCollectionsCompete) {
  StartWith({Collection("a", {16}), Collection("b", {32})});
  const auto runs_inline = [&](uint64_t shard, bool is_thread_busy = true) {
    SearchQuery query;
    query.vector = {0, 1, 0, 1};
    std::promise<std::thread::id> thread;
    auto result = thread.get_future();
    worker_->Search({RouteTo(shard), {.is_thread_busy = is_thread_busy}, std::vector{query}, {}},
                    [thread = std::move(thread)](StatusOr<cluster::SearchResponse> found) mutable {
                      EXPECT_TRUE(found.ok()) << found.status();
                      thread.set_value(std::this_thread::get_id());
                    });
    return result.get() == std::this_thread::get_id();
  };
  EXPECT_TRUE(runs_inline(16));
  EXPECT_FALSE(runs_inline(32));
  EXPECT_FALSE(runs_inline(16));
  for (uint32_t i = 0; i < ContentionDetector::kWindow; ++i) runs_inline(16, false);
  EXPECT_TRUE(Eventually([&] { return runs_inline(16); }));
}

TEST_F(WorkerTest, CancelledSearchesStop) {
  options_.search_concurrency = 1;
  StartWith({Collection("c", {16})});
  std::vector<Point> points;
  for (uint64_t id = 0; id < 10'000; ++id) points.push_back(MakePoint(id));
  ASSERT_TRUE(Upsert(16, points).ok());
  // The first search is slow, and the second is queued behind it.
  std::atomic<bool> first_cancelled = false;
  std::atomic<bool> second_cancelled = false;
  SearchQuery query;
  query.vector = {0, 1, 0, 1};
  query.params.set_exact(true);
  cluster::SearchRequest request{RouteTo(16), {}, std::vector<SearchQuery>(1000, query), {}};
  std::atomic<int> cancelled_count = 0;
  std::atomic<int> completed_count = 0;
  const auto on_done = [&](const StatusOr<cluster::SearchResponse>& response) {
    cancelled_count += ReasonOf(response.status()) == Reason::kCancelled ? 1 : 0;
    ++completed_count;
  };
  request.read.cancelled = &first_cancelled;
  worker_->Search(request, on_done);
  request.read.cancelled = &second_cancelled;
  worker_->Search(request, on_done);
  EXPECT_EQ(completed_count, 0);
  second_cancelled = true;
  first_cancelled = true;
  ASSERT_TRUE(Eventually([&] { return completed_count == 2; }));
  EXPECT_EQ(cancelled_count, 2);
  // A search that is already cancelled does not start.
  EXPECT_EQ(ReasonOf(Search(request).status()), Reason::kCancelled);
  EXPECT_NE(RenderMetrics(metrics_).find(
                "vectron_worker_requests_total{operation=\"search\",outcome=\"CANCELLED\"} 3"),
            std::string::npos);
}

TEST_F(WorkerTest, MissingIdsCountTowardReadWorkLimit) {
  options_.limits.read_work_max = 1'000'000;
  StartWith({Collection("c", {16})});
  const auto get = [&](uint64_t count) {
    std::vector<PointId> ids;
    for (uint64_t id = 0; id < count; ++id) ids.emplace_back(id);
    return SyncCall<cluster::GetResponse>([&](auto done) {
             worker_->Get({RouteTo(16), {}, std::move(ids), {}}, std::move(done));
           })
        .status();
  };
  EXPECT_TRUE(get(4).ok()) << get(4);
  EXPECT_EQ(ReasonOf(get(2'000)), Reason::kLimitExceeded);
}

TEST_F(WorkerTest, ResponseSizeIsLimited) {
  options_.limits.response_bytes_max = 10'000;
  StartWith({Collection("c", {16})});
  std::vector<Point> points;
  for (uint64_t id = 1; id <= 20; ++id) {
    points.push_back(MakePoint(id));
    points.back().payload = "{\"text\":\"" + std::string(3'000, 'x') + "\"}";
  }
  points.back().payload = "{\"text\":\"" + std::string(20'000, 'x') + "\"}";
  ASSERT_TRUE(Upsert(16, points).ok());
  const auto scroll = [&](PointId from) {
    return SyncCall<cluster::ScrollResponse>([&](auto done) {
      worker_->Scroll({RouteTo(16), {}, {.from = from, .limit = 100}, {.payload = true}},
                      std::move(done));
    });
  };
  // Pages end early but still cover all points.
  std::vector<PointId> seen;
  std::optional<PointId> next = PointId(1);
  while (next.has_value()) {
    const auto page = scroll(*next);
    ASSERT_TRUE(page.ok()) << page.status();
    ASSERT_FALSE(page->page.records.empty());
    EXPECT_LE(page->page.records.size(), 4u);
    for (const Record& record : page->page.records) seen.push_back(record.id);
    next = page->page.next;
  }
  EXPECT_EQ(seen.size(), 20u);

  const auto get = [&](std::vector<PointId> ids) {
    return SyncCall<cluster::GetResponse>([&](auto done) {
             worker_->Get({RouteTo(16), {}, std::move(ids), {.payload = true}}, std::move(done));
           })
        .status();
  };
  EXPECT_TRUE(get({PointId(1), PointId(2), PointId(3)}).ok());
  const Status rejected = get({PointId(1), PointId(2), PointId(3), PointId(4)});
  EXPECT_EQ(ReasonOf(rejected), Reason::kResponseTooLarge);
  EXPECT_NE(rejected.message().find("10000 bytes"), absl::string_view::npos) << rejected;
  EXPECT_TRUE(get({PointId(20)}).ok());  // a single point may exceed the limit

  SearchQuery query;
  query.vector = {0, 1, 0, 1};
  query.k = 3;
  const auto search = [&](std::vector<SearchQuery> queries, bool payload) {
    return Search({RouteTo(16), {}, std::move(queries), {.payload = payload}}).status();
  };
  EXPECT_TRUE(search({query}, true).ok());
  EXPECT_EQ(ReasonOf(search({query, query}, true)), Reason::kResponseTooLarge);
  EXPECT_TRUE(search({query, query}, false).ok());
  query.k = 4;
  EXPECT_EQ(ReasonOf(search({query}, true)), Reason::kResponseTooLarge);
}

TEST_F(WorkerTest, PayloadChangeSizeIsLimited) {
  options_.limits.request_bytes_max = 10'000;
  StartWith({Collection("c", {16})});
  std::vector<Point> points;
  std::vector<PointId> ids;
  for (uint64_t id = 1; id <= 5; ++id) {
    points.push_back(MakePoint(id));
    points.back().payload = "{\"text\":\"" + std::string(3'000, 'x') + "\"}";
    ids.emplace_back(id);
  }
  ASSERT_TRUE(Upsert(16, points).ok());
  // The request is small, but the payloads that it rewrites are large.
  const Status rejected =
      Write({RouteTo(16), {}, SetPayload{ids, "{\"a\":1}"}, kNoDeadline}).status();
  EXPECT_EQ(ReasonOf(rejected), Reason::kLimitExceeded) << rejected;
  EXPECT_NE(rejected.message().find("10000"), absl::string_view::npos) << rejected;
  ids.resize(3);
  EXPECT_TRUE(Write({RouteTo(16), {}, SetPayload{ids, "{\"a\":1}"}, kNoDeadline}).ok());
}

// Verify hashes the shard's contents as of the log entry that AppendMarker appends.
TEST_F(WorkerTest, VerifyReturnsHashAtMarkerEntry) {
  StartWith({Collection("a", {10})});
  ASSERT_TRUE(Upsert(10, {MakePoint(1), MakePoint(2)}).ok());
  const auto mark = SyncCall<cluster::AppendMarkerResult>(
      [&](auto done) { worker_->AppendMarker({RouteTo(10), kNoDeadline}, std::move(done)); });
  ASSERT_TRUE(mark.ok()) << mark.status();
  ASSERT_TRUE(Upsert(10, {MakePoint(3)}).ok());
  const auto verify = [&](cluster::VerifyRequest request) {
    return SyncCall<cluster::ContentHash>(
        [&](auto done) { worker_->Verify(std::move(request), std::move(done)); });
  };
  const auto hash = verify({RouteTo(10), {}, mark->index});
  ASSERT_TRUE(hash.ok()) << hash.status();
  EXPECT_EQ(hash->point_count, 2u);
  EXPECT_EQ(*verify({RouteTo(10), {}, mark->index}), *hash);
  // Verify waits until the requested log index has been applied, so this request times out.
  cluster::VerifyRequest late{
      RouteTo(10), {.deadline = DeadlineIn(std::chrono::milliseconds(20))}, LogIndex(99)};
  EXPECT_EQ(ReasonOf(verify(late).status()), Reason::kDeadlineExceeded);
  EXPECT_EQ(ReasonOf(verify({RouteTo(11), {}, mark->index}).status()), Reason::kShardNotFound);
}

TEST_F(WorkerTest, StopRejectsNewRequestsAndStopsGroups) {
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  worker_->Stop(DeadlineIn(seconds(5)));
  EXPECT_EQ(ReasonOf(Upsert(16, {MakePoint(2)}).status()), Reason::kShuttingDown);
  EXPECT_EQ(ReasonOf(Count(16).status()), Reason::kShuttingDown);
  EXPECT_EQ(ReasonOf(worker_->Ready()), Reason::kShuttingDown);
  EXPECT_FALSE(host_->IsRunning(GroupOf(ShardId(16))));
}

TEST_F(WorkerTest, MetricsCountRequestsAndPoints) {
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1), MakePoint(2)}).ok());
  ASSERT_TRUE(Search(16, {0, 0, 0, 0}).ok());
  EXPECT_FALSE(Search(16, {0, 0}).ok());
  cluster::AggregationRequest misrouted;
  misrouted.route = RouteTo(17);
  const auto aggregated = SyncCall<cluster::AggregationResponse>(
      [&](auto done) { worker_->Aggregate(std::move(misrouted), std::move(done)); });
  EXPECT_EQ(ReasonOf(aggregated.status()), Reason::kShardNotFound);
  ASSERT_TRUE(Eventually([&] { return RenderMetrics(metrics_).contains("\nvectron_points 2\n"); }))
      << RenderMetrics(metrics_);
  const std::string text = RenderMetrics(metrics_);
  for (const char* line :
       {"vectron_worker_requests_total{operation=\"write\",outcome=\"OK\"} 1\n",
        "vectron_worker_requests_total{operation=\"search\",outcome=\"OK\"} 1\n",
        "vectron_worker_request_seconds_count{operation=\"search\"} 2\n",
        "vectron_worker_request_seconds_count{operation=\"aggregate\"} 1\n",
        "vectron_worker_shards_serving 1\n", "vectron_worker_shards_leading 1\n"}) {
    EXPECT_NE(text.find(line), std::string::npos) << line << text;
  }
}

TEST_F(WorkerTest, IndexingCatchesUpAfterWrites) {
  StartWith({Collection("a", {16})});
  for (uint64_t batch = 0; batch < 20; ++batch) {
    std::vector<Point> points;
    for (uint64_t i = 0; i < 100; ++i) points.push_back(MakePoint(batch * 100 + i));
    ASSERT_TRUE(Upsert(16, std::move(points)).ok());
  }
  EXPECT_EQ(WaitForIndexing(*worker_, {RouteTo(16), {}}), 2'000u);
}

}  // namespace
}  // namespace vectron::worker
