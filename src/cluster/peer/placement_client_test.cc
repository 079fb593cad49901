#include "cluster/peer/placement_client.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <string>

#include "base/runtime.h"
#include "base/sync_call.h"
#include "cluster/peer/convert_placement.h"
#include "cluster/peer/placement_service.h"
#include "cluster/peer/testing/channel_options.h"
#include "cluster/peer/testing/random_value.h"
#include "net/grpc/grpc_server.h"

namespace vectron::cluster {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::AnyOf;
using vectron::testing::RandomValue;
using vectron::testing::Same;

Deadline DeadlineAfter(Duration time) { return SystemRuntime().Now() + time; }

// A fake placement driver that returns fixed responses and records the last request. It can be set
// to fail, for example with NOT_LEADER, or to withhold its responses.
class FakePlacement final : public PlacementApi {
 public:
  void CreateCollection(CollectionSettings settings, Deadline,
                        Callback<CollectionInfo> done) override {
    Respond(settings, info, std::move(done));
  }
  void DropCollection(std::string name, Deadline, Callback<bool> done) override {
    Respond(name, true, std::move(done));
  }
  void GetMap(Deadline, Callback<ClusterMapPtr> done) override { Respond(0, map, std::move(done)); }
  void WatchMap(uint64_t known_version, Deadline, Callback<ClusterMapPtr> done) override {
    Respond(known_version, map, std::move(done));
  }
  void ChangeCluster(ClusterChange change, Deadline, Callback<uint64_t> done) override {
    Respond(change, uint64_t{7}, std::move(done));
  }
  void Register(RegisterRequest request, Deadline, Callback<RegisterResponse> done) override {
    Respond(request, register_response, std::move(done));
  }
  void Heartbeat(HeartbeatRequest request, Callback<HeartbeatResponse> done) override {
    Respond(request, heartbeat, std::move(done));
  }
  void GetStatus(Deadline, Callback<ClusterStatus> done) override {
    Respond(0, status, std::move(done));
  }

  void SetError(const Status& error) {
    MutexLock lock(mutex_);
    error_ = error;
  }
  void Stall() {
    MutexLock lock(mutex_);
    is_stalled_ = true;
  }
  void Unstall() {
    std::vector<std::function<void()>> waiting;
    {
      MutexLock lock(mutex_);
      is_stalled_ = false;
      std::swap(waiting, waiting_);
    }
    for (const auto& respond : waiting) respond();
  }
  int call_count() {
    MutexLock lock(mutex_);
    return call_count_;
  }
  template <typename Request>
  bool LastRequestIs(const Request& request) {
    MutexLock lock(mutex_);
    return last_request_ == Encode(request);
  }

  const CollectionInfo info = RandomValue<CollectionInfo>(1);
  ClusterMapPtr map = RandomValue<ClusterMapPtr>(2);
  const RegisterResponse register_response = RandomValue<RegisterResponse>(3);
  const HeartbeatResponse heartbeat = RandomValue<HeartbeatResponse>(4);
  const ClusterStatus status = RandomValue<ClusterStatus>(5);

 private:
  template <typename Request, typename Response>
  void Respond(const Request& request, const Response& response, Callback<Response> done) {
    Status error;
    {
      MutexLock lock(mutex_);
      ++call_count_;
      if constexpr (!std::is_same_v<Request, int>) last_request_ = Encode(request);
      if (is_stalled_) {
        auto shared = std::make_shared<Callback<Response>>(std::move(done));
        waiting_.push_back([shared, response] { (*shared)(response); });
        return;
      }
      error = error_;
    }
    error.ok() ? done(response) : done(error);
  }

  Mutex mutex_;
  Status error_ ABSL_GUARDED_BY(mutex_);
  bool is_stalled_ ABSL_GUARDED_BY(mutex_) = false;
  int call_count_ ABSL_GUARDED_BY(mutex_) = 0;
  std::string last_request_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::function<void()>> waiting_ ABSL_GUARDED_BY(mutex_);
};

// Runs three placement driver members, on nodes 1 to 3.
class PlacementClientTest : public ::testing::Test {
 protected:
  struct Process {
    FakePlacement placement;
    HelloService hello{ProcessHello()};
    PlacementService service{&hello};
    IdentityService identity;
    std::unique_ptr<net::GrpcServer> server;
  };

  void SetUp() override {
    auto map = std::make_shared<ClusterMap>();
    map->version = 1;
    for (uint64_t i = 1; i <= 3; ++i) {
      Process& process = ProcessOf(i);
      process.service.Attach(&process.placement);
      process.identity.SetSelf({"cluster", StoreId(), ""});
      process.server = *net::GrpcServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0"},
                                               {&process.service, &process.identity});
      map->nodes.push_back(
          {.node = NodeId(i), .addresses = {.internal = process.server->address()}});
      map->placement.replicas.push_back({ReplicaId(i), NodeId(i)});
    }
    for (Process& process : processes_) process.placement.map = map;
    channels_ = *PeerChannels::Start(&SystemRuntime(), vectron::testing::OptionsWithLongTimeouts());
    MakeClient({ProcessOf(1).server->address()});
  }
  void TearDown() override {
    channels_->Stop();
    // Release withheld responses, because server shutdown waits for in-flight calls.
    for (Process& process : processes_) process.placement.Unstall();
  }

  void MakeClient(std::vector<std::string> addresses) {
    client_ =
        std::make_unique<PlacementClient>(PlacementClientOptions{.addresses = std::move(addresses),
                                                                 .hedge_after = milliseconds(20),
                                                                 .retry_delay = milliseconds(1)},
                                          channels_.get(), &directory_);
  }
  Process& ProcessOf(uint64_t node) { return processes_[node - 1]; }

  StatusOr<ClusterMapPtr> GetMap(Duration time = seconds(20)) {
    return SyncCall<ClusterMapPtr>(
        [&](auto done) { client_->GetMap(DeadlineAfter(time), std::move(done)); });
  }
  StatusOr<bool> Drop(Duration time = seconds(20)) {
    return SyncCall<bool>(
        [&](auto done) { client_->DropCollection("name", DeadlineAfter(time), std::move(done)); });
  }

  std::array<Process, 3> processes_;
  PeerDirectory directory_;
  std::unique_ptr<PeerChannels> channels_;
  std::unique_ptr<PlacementClient> client_;
};

TEST_F(PlacementClientTest, EveryMethodRoundTrips) {
  FakePlacement& remote = ProcessOf(1).placement;
  const auto check = [&](const auto& request, const auto& expected, auto call) {
    using Response = std::decay_t<decltype(expected)>;
    const StatusOr<Response> response = SyncCall<Response>(call);
    ASSERT_TRUE(response.ok()) << response.status();
    EXPECT_TRUE(Same(*response, expected));
    EXPECT_TRUE(remote.LastRequestIs(request));
  };
  const auto config = RandomValue<CollectionSettings>(11);
  check(config, remote.info,
        [&](auto done) { client_->CreateCollection({config}, kNoDeadline, std::move(done)); });
  check(std::string("name"), true,
        [&](auto done) { client_->DropCollection("name", kNoDeadline, std::move(done)); });
  check(uint64_t{5}, remote.map,
        [&](auto done) { client_->WatchMap(5, kNoDeadline, std::move(done)); });
  const auto change = RandomValue<ClusterChange>(12);
  check(change, uint64_t{7},
        [&](auto done) { client_->ChangeCluster(change, kNoDeadline, std::move(done)); });
  const auto register_request = RandomValue<RegisterRequest>(13);
  check(register_request, remote.register_response,
        [&](auto done) { client_->Register(register_request, kNoDeadline, std::move(done)); });
  const auto heartbeat = RandomValue<HeartbeatRequest>(14);
  check(heartbeat, remote.heartbeat,
        [&](auto done) { client_->Heartbeat(heartbeat, std::move(done)); });
  check(heartbeat, remote.status,
        [&](auto done) { client_->GetStatus(kNoDeadline, std::move(done)); });
}

TEST_F(PlacementClientTest, FollowsLeaderHint) {
  ASSERT_TRUE(GetMap().ok());  // Learn the members.
  for (const uint64_t node : {1, 2}) {
    ProcessOf(node).placement.SetError(NotLeader(kPlacementGroup, NodeId(3)));
  }
  EXPECT_TRUE(Drop().ok());
  EXPECT_EQ(ProcessOf(2).placement.call_count(), 0);
  // Later calls go to the leader first.
  const int calls = ProcessOf(1).placement.call_count();
  EXPECT_TRUE(Drop().ok());
  EXPECT_EQ(ProcessOf(1).placement.call_count(), calls);
}

// The preferred member is the one that the client tries first. Responding to a watch must not make
// a member preferred, because even a member that is cut off from the leader can respond to one.
TEST_F(PlacementClientTest, WatchDoesNotChangePreferredMember) {
  ASSERT_TRUE(GetMap().ok());
  ProcessOf(1).placement.SetError(NotLeader(kPlacementGroup, NodeId(2)));
  ASSERT_TRUE(Drop().ok());
  ProcessOf(2).placement.SetError(MakeError(Reason::kUnavailable, "no newer map"));
  EXPECT_TRUE(SyncCall<ClusterMapPtr>([&](auto done) {
                client_->WatchMap(0, DeadlineAfter(seconds(20)), std::move(done));
              }).ok());
  ProcessOf(2).placement.SetError(OkStatus());
  const int calls = ProcessOf(3).placement.call_count();
  EXPECT_EQ(calls, 1);
  EXPECT_TRUE(Drop().ok());
  EXPECT_EQ(ProcessOf(3).placement.call_count(), calls);
}

TEST_F(PlacementClientTest, WatchReportsOutageAfterTryingEachMemberOnce) {
  ProcessOf(1).placement.SetError(MakeError(Reason::kUnavailable, "no leader"));
  const auto map = SyncCall<ClusterMapPtr>(
      [&](auto done) { client_->WatchMap(0, DeadlineAfter(seconds(20)), std::move(done)); });
  EXPECT_EQ(ReasonOf(map.status()), Reason::kUnavailable);
  EXPECT_EQ(ProcessOf(1).placement.call_count(), 1);
}

TEST_F(PlacementClientTest, FailsOverWhenMemberIsDownOrRunsNoPlacementDriver) {
  ASSERT_TRUE(GetMap().ok());
  ProcessOf(1).server.reset();
  ProcessOf(2).service.Attach(nullptr);
  EXPECT_TRUE(Drop().ok());
  EXPECT_EQ(ProcessOf(3).placement.call_count(), 1);
}

TEST_F(PlacementClientTest, HedgesReadWhenMemberIsUnresponsive) {
  ASSERT_TRUE(GetMap().ok());
  ProcessOf(1).placement.Stall();
  ProcessOf(2).placement.Stall();
  EXPECT_TRUE(GetMap().ok());
  EXPECT_EQ(ProcessOf(3).placement.call_count(), 1);
}

TEST_F(PlacementClientTest, DoesNotRetryChangeWithUnknownOutcome) {
  ASSERT_TRUE(GetMap().ok());
  ProcessOf(1).placement.Stall();
  EXPECT_EQ(ReasonOf(Drop(milliseconds(50)).status()), Reason::kOutcomeUnknown);
  EXPECT_EQ(ProcessOf(2).placement.call_count() + ProcessOf(3).placement.call_count(), 0);
}

TEST_F(PlacementClientTest, WaitsForLeaderUntilDeadline) {
  ASSERT_TRUE(GetMap().ok());
  for (Process& process : processes_) {
    process.placement.SetError(NotLeader(kPlacementGroup, std::nullopt));
  }
  // The last response may arrive after the deadline.
  EXPECT_THAT(ReasonOf(Drop(milliseconds(50)).status()),
              AnyOf(Reason::kNotLeader, Reason::kOutcomeUnknown));
  Thread election("election", ThreadPriority::kNormal, [&] {
    while (ProcessOf(2).placement.call_count() < 5) SystemRuntime().SleepFor(milliseconds(1));
    ProcessOf(2).placement.SetError(OkStatus());
  });
  EXPECT_TRUE(Drop().ok());
  election.Join();
}

TEST_F(PlacementClientTest, ReturnsNonRetryableErrors) {
  ProcessOf(1).placement.SetError(MakeError(Reason::kCollectionExists, "it exists"));
  EXPECT_EQ(ReasonOf(Drop().status()), Reason::kCollectionExists);
}

TEST_F(PlacementClientTest, TriesLocalMemberFirst) {
  FakePlacement local;
  MakeClient({});
  EXPECT_EQ(ReasonOf(GetMap(milliseconds(5)).status()), Reason::kUnavailable);
  client_->SetLocalMember(NodeId(1), &local);
  EXPECT_TRUE(Drop().ok());
  EXPECT_EQ(local.call_count(), 1);
  client_->SetLocalMember(NodeId(1), nullptr);
  EXPECT_EQ(ReasonOf(Drop(milliseconds(5)).status()), Reason::kUnavailable);
  EXPECT_EQ(local.call_count(), 1);
}

// Simulates a node that has restarted at a new address and has no cluster map yet. Another member
// now has the node's old address.
TEST_F(PlacementClientTest, TriesSeedAtOwnFormerAddress) {
  FakePlacement local;
  local.SetError(NotLeader(kPlacementGroup, NodeId(2)));
  MakeClient({ProcessOf(2).server->address()});
  const NodeInfo before{.node = NodeId(1),
                        .addresses = {.internal = ProcessOf(2).server->address()}};
  directory_.Set(before);
  client_->SetLocalMember(NodeId(1), &local);
  EXPECT_TRUE(GetMap().ok()) << "the client must try a seed that is at its own former address";
  directory_.OverrideAddress(before.node, before.store, "127.0.0.1:1");
  EXPECT_TRUE(GetMap().ok());
}

TEST_F(PlacementClientTest, PendingCallFailsOnShutdown) {
  ProcessOf(1).placement.SetError(NotLeader(kPlacementGroup, std::nullopt));
  Thread stopper("stopper", ThreadPriority::kNormal, [&] {
    while (ProcessOf(1).placement.call_count() == 0) SystemRuntime().SleepFor(milliseconds(1));
    channels_->Stop();
  });
  EXPECT_FALSE(Drop().ok());
  stopper.Join();
}

}  // namespace
}  // namespace vectron::cluster
