#include "cluster/peer/worker_stubs.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "base/runtime.h"
#include "base/sync_call.h"
#include "cluster/peer/relay_service.h"
#include "cluster/peer/testing/channel_options.h"
#include "cluster/peer/testing/random_value.h"
#include "cluster/peer/worker_service.h"
#include "net/grpc/grpc_server.h"
#include "net/testing/tcp_proxy.h"

namespace vectron::cluster {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;
using vectron::testing::PortOf;
using vectron::testing::RandomValue;
using vectron::testing::Same;
using vectron::testing::TcpProxy;

// Returns preset responses and records the last request of each type. If `blocks` is set, a read
// blocks until it is cancelled and a write blocks until CompleteWrite is called.
class FakeWorker final : public WorkerApi {
 public:
  ~FakeWorker() override {
    for (const auto& reader : readers_) reader->Join();
  }

  void Write(WriteRequest request, Callback<WriteResult> done) override {
    MutexLock lock(mutex_);
    write = std::move(request);
    ++write_count_;
    changed_.NotifyAll();
    if (!error.ok()) return done(error);
    blocks ? void(pending_write_ = std::move(done)) : done(write_result);
  }
  void Search(SearchRequest request, Callback<SearchResponse> done) override {
    search = request;
    Respond(request.read, search_response, std::move(done));
  }
  void Get(GetRequest request, Callback<GetResponse> done) override {
    get = request;
    Respond(request.read, get_response, std::move(done));
  }
  void Scroll(ScrollRequest request, Callback<ScrollResponse> done) override {
    scroll = request;
    Respond(request.read, scroll_response, std::move(done));
  }
  void Count(CountRequest request, Callback<CountResponse> done) override {
    count = request;
    Respond(request.read, count_response, std::move(done));
  }
  void Aggregate(AggregationRequest request, Callback<AggregationResponse> done) override {
    aggregation = request;
    Respond(request.read, aggregation_response, std::move(done));
  }
  void AppendMarker(AppendMarkerRequest request, Callback<AppendMarkerResult> done) override {
    mark = request;
    done(mark_result);
  }
  void ReadChanges(ChangesRequest, Callback<ChangesResponse> done) override {
    done(ChangesResponse());
  }
  void Feed(FeedRequest, Callback<FeedResponse> done) override {
    done(MakeError(Reason::kUnsupported, "there are no feeds"));
  }
  void TransferFiles(FileTransferRequest request, Callback<FileTransferResponse> done) override {
    transfer = request;
    Respond(request.read, transfer_response, std::move(done));
  }
  void Compact(CompactRequest request, Callback<CompactResult> done) override {
    compact = request;
    Respond(request.read, compact_result, std::move(done));
  }
  void Verify(VerifyRequest request, Callback<ContentHash> done) override {
    verify = request;
    Respond(request.read, content_hash, std::move(done));
  }

  void WaitForWrite() {
    MutexLock lock(mutex_);
    while (write_count_ == 0) changed_.Wait(mutex_);
  }
  void CompleteWrite() {
    MutexLock lock(mutex_);
    if (pending_write_) std::exchange(pending_write_, nullptr)(write_result);
  }

  Status error;
  std::atomic<bool> blocks = false;
  std::atomic<int> blocked_read_count = 0;
  std::atomic<int> cancelled_count = 0;
  WriteRequest write;
  SearchRequest search;
  GetRequest get;
  ScrollRequest scroll;
  CountRequest count;
  AggregationRequest aggregation;
  AppendMarkerRequest mark;
  CompactRequest compact;
  FileTransferRequest transfer;
  VerifyRequest verify;
  WriteResult write_result = RandomValue<WriteResult>(1);
  SearchResponse search_response = RandomValue<SearchResponse>(2);
  GetResponse get_response = RandomValue<GetResponse>(3);
  ScrollResponse scroll_response = RandomValue<ScrollResponse>(4);
  CountResponse count_response = RandomValue<CountResponse>(5);
  AggregationResponse aggregation_response = RandomValue<AggregationResponse>(6);
  AppendMarkerResult mark_result = RandomValue<AppendMarkerResult>(6);
  CompactResult compact_result = RandomValue<CompactResult>(8);
  FileTransferResponse transfer_response = RandomValue<FileTransferResponse>(9);
  ContentHash content_hash = RandomValue<ContentHash>(7);

 private:
  template <typename Response>
  void Respond(const ReadOptions& read, const Response& response, Callback<Response> done) {
    if (!error.ok()) return done(error);
    if (!blocks) return done(response);
    ++blocked_read_count;
    // Wait on another thread. A blocked server thread could not receive the cancellation.
    auto shared = std::make_shared<Callback<Response>>(std::move(done));
    readers_.push_back(std::make_unique<Thread>(
        "reader", ThreadPriority::kNormal, [this, cancelled = read.cancelled, shared] {
          while (!cancelled->load()) SystemRuntime().SleepFor(milliseconds(1));
          ++cancelled_count;
          (*shared)(MakeError(Reason::kCancelled, "cancelled"));
        }));
  }

  Mutex mutex_;
  CondVar changed_;
  int write_count_ ABSL_GUARDED_BY(mutex_) = 0;
  Callback<WriteResult> pending_write_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::unique_ptr<Thread>> readers_;
};

class WorkerStubsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    service_.Attach(&worker_);
    server_ =
        *net::GrpcServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0", .thread_count = 2},
                                {&service_, identity_.get()});
    proxy_ = std::make_unique<TcpProxy>(PortOf(server_->address()));
    channels_ = *PeerChannels::Start(&SystemRuntime(), vectron::testing::OptionsWithLongTimeouts());
    SetAddress(proxy_->address());
    stubs_ = std::make_unique<WorkerStubs>(channels_.get(), &directory_);
    stub_ = stubs_->Find(kNode);
  }
  void TearDown() override {
    channels_->Stop();
    // Release the pending write, because server shutdown waits for in-flight calls.
    worker_.blocks = false;
    worker_.CompleteWrite();
  }
  void SetAddress(const std::string& address) {
    directory_.Set({.node = kNode, .addresses = {.internal = address}});
  }

  template <typename Request, typename Response>
  StatusOr<Response> Call(void (WorkerApi::*method)(Request, Callback<Response>), Request request) {
    return SyncCall<Response>(
        [&](Callback<Response> done) { (stub_->*method)(std::move(request), std::move(done)); });
  }

  static constexpr NodeId kNode{5};
  FakeWorker worker_;
  HelloService hello_{ProcessHello()};
  WorkerService service_{&hello_};
  const std::shared_ptr<IdentityService> identity_ = std::make_shared<IdentityService>();
  std::unique_ptr<net::GrpcServer> server_;
  std::unique_ptr<TcpProxy> proxy_;
  std::unique_ptr<PeerChannels> channels_;
  PeerDirectory directory_;
  std::unique_ptr<WorkerStubs> stubs_;
  WorkerApi* stub_ = nullptr;
};

TEST_F(WorkerStubsTest, EveryMethodRoundTrips) {
  const auto without_local_fields = [](auto request) {
    if constexpr (requires { request.read; }) {
      request.read.deadline = kNoDeadline;
      request.read.cancelled = nullptr;
      request.read.must_offload = false;
    } else {
      request.deadline = kNoDeadline;
    }
    return request;
  };
  const auto check = [&](auto method, auto request, const auto& received, const auto& response) {
    const auto result = Call(method, request);
    ASSERT_TRUE(result.ok()) << result.status();
    EXPECT_TRUE(Same(*result, response));
    EXPECT_TRUE(Same(without_local_fields(received), request));
  };
  check(&WorkerApi::Write, RandomValue<WriteRequest>(11), worker_.write, worker_.write_result);
  check(&WorkerApi::Search, RandomValue<SearchRequest>(12), worker_.search,
        worker_.search_response);
  check(&WorkerApi::Get, RandomValue<GetRequest>(13), worker_.get, worker_.get_response);
  check(&WorkerApi::Scroll, RandomValue<ScrollRequest>(14), worker_.scroll,
        worker_.scroll_response);
  check(&WorkerApi::Count, RandomValue<CountRequest>(15), worker_.count, worker_.count_response);
  check(&WorkerApi::Aggregate, RandomValue<AggregationRequest>(17), worker_.aggregation,
        worker_.aggregation_response);
  check(&WorkerApi::AppendMarker, RandomValue<AppendMarkerRequest>(16), worker_.mark,
        worker_.mark_result);
  check(&WorkerApi::Compact, RandomValue<CompactRequest>(18), worker_.compact,
        worker_.compact_result);
  check(&WorkerApi::TransferFiles, RandomValue<FileTransferRequest>(19), worker_.transfer,
        worker_.transfer_response);
  check(&WorkerApi::Verify, RandomValue<VerifyRequest>(17), worker_.verify, worker_.content_hash);
}

TEST_F(WorkerStubsTest, LargeRequestsAndResponsesRoundTrip) {
  WriteRequest write;
  UpsertPoints points;
  for (uint64_t i = 0; i < 10'000; ++i) {
    points.points.push_back({PointId(i), {{"", std::vector<float>(256, 0.5f)}}, "{}"});
  }
  write.op = points;
  EXPECT_TRUE(Call(&WorkerApi::Write, write).ok());
  EXPECT_EQ(std::get<UpsertPoints>(worker_.write.op).points, points.points);
  worker_.get_response.records.clear();
  for (Point& point : points.points) {
    worker_.get_response.records.push_back({point.id, 1, std::move(point.vectors), "{}"});
  }
  const auto response = Call(&WorkerApi::Get, GetRequest());
  ASSERT_TRUE(response.ok()) << response.status();
  EXPECT_TRUE(Same(*response, worker_.get_response));
}

TEST_F(WorkerStubsTest, ErrorsKeepTheirReasonsAndDetails) {
  worker_.error = NotLeader(GroupId(17), NodeId(3));
  EXPECT_EQ(LeaderHint(Call(&WorkerApi::Write, WriteRequest()).status()), NodeId(3));
  worker_.error = MakeError(Reason::kOverloaded, "later", {{"retry_after_ms", "70"}});
  const Status status = Call(&WorkerApi::Search, SearchRequest()).status();
  EXPECT_EQ(status, worker_.error);
}

TEST_F(WorkerStubsTest, DeadlineIsSentAsRemainingTime) {
  SearchRequest request;
  request.read.deadline = SystemRuntime().Now() + seconds(20);
  EXPECT_TRUE(Call(&WorkerApi::Search, request).ok());
  EXPECT_LT(worker_.search.read.deadline, request.read.deadline + seconds(1));
  EXPECT_GT(worker_.search.read.deadline, request.read.deadline - seconds(10));

  request.read.deadline = SystemRuntime().Now();
  EXPECT_EQ(ReasonOf(Call(&WorkerApi::Search, request).status()), Reason::kDeadlineExceeded);
}

TEST_F(WorkerStubsTest, CancellationReachesWorker) {
  worker_.blocks = true;
  std::atomic<bool> cancelled = false;
  SearchRequest request;
  request.read.cancelled = &cancelled;
  Thread canceller("canceller", ThreadPriority::kNormal, [&] {
    while (worker_.blocked_read_count == 0) SystemRuntime().SleepFor(milliseconds(1));
    cancelled = true;
  });
  EXPECT_EQ(ReasonOf(Call(&WorkerApi::Search, request).status()), Reason::kCancelled);
  canceller.Join();
  request.read.cancelled = nullptr;
  request.read.deadline = SystemRuntime().Now() + milliseconds(30);
  EXPECT_EQ(ReasonOf(Call(&WorkerApi::Search, request).status()), Reason::kDeadlineExceeded);
  while (worker_.cancelled_count < worker_.blocked_read_count)
    SystemRuntime().SleepFor(milliseconds(1));
}

TEST_F(WorkerStubsTest, WriteWithLostResponseHasUnknownOutcome) {
  worker_.blocks = true;
  Thread breaker("breaker", ThreadPriority::kNormal, [&] {
    worker_.WaitForWrite();
    proxy_->DropConnections();
  });
  EXPECT_EQ(ReasonOf(Call(&WorkerApi::Write, WriteRequest()).status()), Reason::kOutcomeUnknown);
  breaker.Join();
  worker_.CompleteWrite();

  WriteRequest request;
  request.deadline = SystemRuntime().Now() + milliseconds(30);
  EXPECT_EQ(ReasonOf(Call(&WorkerApi::Write, request).status()), Reason::kOutcomeUnknown);
}

TEST_F(WorkerStubsTest, UnsentWriteFailsWithUnavailable) {
  SetAddress("127.0.0.1:1");
  const Status status = Call(&WorkerApi::Write, WriteRequest()).status();
  EXPECT_EQ(ReasonOf(status), Reason::kUnavailable);
  EXPECT_THAT(std::string(status.message()), HasSubstr("127.0.0.1:1"));
  stub_ = stubs_->Find(NodeId(77));
  EXPECT_EQ(ReasonOf(Call(&WorkerApi::Write, WriteRequest()).status()), Reason::kUnavailable);
  // The stub picks up the node's new address.
  stub_ = stubs_->Find(kNode);
  SetAddress(server_->address());
  EXPECT_TRUE(Call(&WorkerApi::Write, WriteRequest()).ok());
}

TEST_F(WorkerStubsTest, WrongNodeAtAddressReceivesNoRequest) {
  identity_->SetSelf({.store = StoreId(1)});
  directory_.Set(
      {.node = kNode, .store = StoreId(2), .addresses = {.internal = server_->address()}});
  const Status status = Call(&WorkerApi::Write, WriteRequest{.max_mod_index = 7}).status();
  EXPECT_EQ(ReasonOf(status), Reason::kUnavailable);
  EXPECT_THAT(std::string(status.message()), HasSubstr("unexpected node"));
  EXPECT_EQ(worker_.write.max_mod_index, 0u);
}

// When the worker's node cannot be reached directly, the stub relays the call through another node.
TEST_F(WorkerStubsTest, RelayForwardsResponsesAndOutcomeUnknownErrors) {
  PeerDirectory relay_directory;
  relay_directory.Set(*directory_.Find(kNode));
  const auto relay_channels =
      *PeerChannels::Start(&SystemRuntime(), vectron::testing::OptionsWithLongTimeouts());
  RelayService relay(relay_channels.get(), &relay_directory);
  IdentityService relay_identity;
  relay_identity.SetSelf({"", StoreId(6), ""});
  const auto relay_server = *net::GrpcServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0"},
                                                    {&relay, &relay_identity});
  directory_.Set(
      {.node = NodeId(6), .store = StoreId(6), .addresses = {.internal = relay_server->address()}});
  SetAddress("127.0.0.1:1");

  const Deadline deadline = SystemRuntime().Now() + seconds(60);
  StatusOr<GetResponse> response;
  while (!(response = Call(&WorkerApi::Get, GetRequest())).ok()) {
    ASSERT_LT(SystemRuntime().Now(), deadline) << response.status();
    SystemRuntime().SleepFor(milliseconds(5));
  }
  EXPECT_TRUE(Same(*response, worker_.get_response));

  worker_.blocks = true;
  Thread breaker("breaker", ThreadPriority::kNormal, [&] {
    worker_.WaitForWrite();
    proxy_->DropConnections();
  });
  EXPECT_EQ(ReasonOf(Call(&WorkerApi::Write, WriteRequest()).status()), Reason::kOutcomeUnknown);
  breaker.Join();
}

TEST_F(WorkerStubsTest, ServiceWithoutWorkerReturnsStarting) {
  service_.Attach(nullptr);
  EXPECT_EQ(ReasonOf(Call(&WorkerApi::Write, WriteRequest()).status()), Reason::kStarting);
}

}  // namespace
}  // namespace vectron::cluster
