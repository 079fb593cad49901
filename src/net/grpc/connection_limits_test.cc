#include <dirent.h>
#include <gmock/gmock.h>
#include <grpcpp/generic/generic_stub.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>

#include "base/runtime.h"
#include "base/testing/eventually.h"
#include "net/grpc/grpc_server.h"
#include "net/grpc/status.h"
#include "net/testing/grpcpp_client.h"
#include "net/testing/http2_peer.h"
#include "net/testing/raw_connection.h"

namespace vectron::net {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;
using vectron::testing::Connect;
using vectron::testing::PortOf;

// Reads until the server closes the connection.
std::string ReadAll(int fd) {
  std::string all;
  char bytes[4096];
  for (ssize_t bytes_read = 0; (bytes_read = recv(fd, bytes, sizeof(bytes), 0)) > 0;) {
    all.append(bytes, static_cast<size_t>(bytes_read));
  }
  return all;
}

size_t OpenFileCount() {
  DIR* dir = opendir("/proc/self/fd");
  size_t count = 0;
  while (readdir(dir) != nullptr) ++count;
  closedir(dir);
  return count;
}

// Sends an empty health check, which every server supports, and returns its status.
grpc::Status Check(const std::shared_ptr<grpc::Channel>& channel) {
  grpc::GenericStub stub(channel);
  grpc::ClientContext context;
  SetTimeout(seconds(10), &context);
  grpc::CompletionQueue queue;
  const grpc::Slice empty;
  const grpc::ByteBuffer request(&empty, 1);
  grpc::ByteBuffer response;
  grpc::Status status;
  const auto call =
      stub.PrepareUnaryCall(&context, "/grpc.health.v1.Health/Check", request, &queue);
  call->StartCall();
  call->Finish(&response, &status, nullptr);
  void* tag = nullptr;
  bool ok = false;
  queue.Next(&tag, &ok);
  return status;
}

TEST(GrpcServerTest, CallsOnExcessConnectionsFailWithTooManyConnections) {
  std::atomic<int> refused = 0;
  auto server =
      GrpcServer::Start(&SystemRuntime(),
                        {.listen = "127.0.0.1:0",
                         .connections_max = 2,
                         .on_connection_refused = [&] { ++refused; },
                         .authenticate_peer = [](const CallMetadata&) { return OkStatus(); }},
                        {});
  ASSERT_TRUE(server.ok()) << server.status();
  const auto connect = [&] { return MakeGrpcppChannel((*server)->address()); };
  auto first = connect();
  auto second = connect();
  EXPECT_TRUE(Check(first).ok());
  EXPECT_TRUE(Check(second).ok());

  const auto third = connect();
  const grpc::Status status = Check(third);
  EXPECT_EQ(status.error_code(), grpc::StatusCode::UNAVAILABLE);
  EXPECT_EQ(status.error_message(), "too many connections, the limit is 2");
  EXPECT_EQ(ReasonOf(FromGrpcStatus(status)), Reason::kTooManyConnections);
  EXPECT_EQ(refused, 1);
  EXPECT_TRUE(Check(first).ok());

  second.reset();
  EXPECT_TRUE(Eventually([&] { return Check(third).ok(); }));
}

// Holds every call without finishing it, like a handler that is slow to react to cancellation.
class HoldingService final : public Service {
 public:
  HoldingService() : Service("test.Hold") {
    AddMethod("Hold", [this] { return std::make_shared<Handler>(this); });
  }
  std::vector<ServerCall*> TakeCalls() {
    MutexLock lock(mutex_);
    return std::exchange(calls_, {});
  }

 private:
  struct Handler final : CallHandler {
    explicit Handler(HoldingService* owner) : service(owner) {}
    void OnStart(ServerCall* call) override {
      MutexLock lock(service->mutex_);
      service->calls_.push_back(call);
    }
    void OnRead(bool, bool) override {}
    HoldingService* service;
  };

  Mutex mutex_;
  std::vector<ServerCall*> calls_ ABSL_GUARDED_BY(mutex_);
};

void SendAll(const OwnedFd& fd, std::string_view bytes) {
  ASSERT_EQ(send(fd.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL), std::ssize(bytes));
}

TEST(GrpcServerTest, RapidResetsCannotExhaustCallLimit) {
  using vectron::testing::Http2Peer;
  HoldingService service;
  const auto server = *GrpcServer::Start(
      &SystemRuntime(), {.listen = "127.0.0.1:0", .streams_per_connection_max = 8, .calls_max = 30},
      {&service});
  const OwnedFd fd = Connect(PortOf(server->address()));
  Http2Peer peer;
  std::string flood;
  for (int i = 0; i < 15'000; ++i) {
    const int32_t id = peer.Request(Http2Peer::GrpcHeaders("/test.Hold/Hold"), "", true);
    flood += peer.TakeOutput();
    peer.Reset(id);
    flood += peer.TakeOutput();
  }
  Thread sender("sender", ThreadPriority::kNormal,
                [&] { send(fd.get(), flood.data(), flood.size(), MSG_NOSIGNAL); });
  peer.Receive(ReadAll(fd.get()));
  sender.Join();
  EXPECT_TRUE(peer.goaway_received());
  EXPECT_TRUE(Check(MakeGrpcppChannel(server->address())).ok());
  const std::vector<ServerCall*> calls = service.TakeCalls();
  // The server limits a connection's unfinished calls to twice `streams_per_connection_max`.
  EXPECT_EQ(calls.size(), 16u);
  for (ServerCall* call : calls) call->Finish(GrpcStatus::Ok());
}

TEST(GrpcServerTest, HealthChecksSucceedWhileTheirAddressHoldsItsShareOfCalls) {
  using vectron::testing::Http2Peer;
  HoldingService service;
  const auto server =
      *GrpcServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0", .calls_max = 30}, {&service});
  const OwnedFd fd = Connect(PortOf(server->address()));
  Http2Peer peer;
  for (int i = 0; i < 50; ++i) peer.Request(Http2Peer::GrpcHeaders("/test.Hold/Hold"), "", true);
  SendAll(fd, peer.TakeOutput());
  std::vector<ServerCall*> calls;
  EXPECT_TRUE(Eventually([&] {
    for (ServerCall* call : service.TakeCalls()) calls.push_back(call);
    return calls.size() >= 20;
  }));
  EXPECT_TRUE(Check(MakeGrpcppChannel(server->address())).ok());
  for (ServerCall* call : service.TakeCalls()) calls.push_back(call);
  EXPECT_EQ(calls.size(), 20u);
  for (ServerCall* call : calls) call->Finish(GrpcStatus::Ok());
}

TEST(GrpcServerTest, HandlerSeesCredentialsAndPeerAddressBeforeAnyMessage) {
  HoldingService service;
  const auto server = *GrpcServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0"}, {&service});
  OwnedFd fd = Connect(PortOf(server->address()));
  vectron::testing::Http2Peer peer;
  auto headers = vectron::testing::Http2Peer::GrpcHeaders("/test.Hold/Hold");
  headers.insert(headers.end(), {{"api-key", "secret"}, {"authorization", "Bearer token"}});
  peer.Request(headers, "", /*keep_open=*/true);
  SendAll(fd, peer.TakeOutput());
  std::vector<ServerCall*> calls;
  ASSERT_TRUE(Eventually([&] { return !(calls = service.TakeCalls()).empty(); }));
  EXPECT_EQ(calls[0]->metadata().api_key, "secret");
  EXPECT_EQ(calls[0]->metadata().authorization, "Bearer token");
  sockaddr_in local{};
  socklen_t length = sizeof(local);
  getsockname(fd.get(), reinterpret_cast<sockaddr*>(&local), &length);
  EXPECT_EQ(calls[0]->metadata().peer_address,
            "127.0.0.1:" + std::to_string(ntohs(local.sin_port)));
  calls[0]->Finish(GrpcStatus::Ok());
  fd = OwnedFd();
}

TEST(GrpcServerTest, ConnectionChurnLeaksNoFileDescriptors) {
  auto server =
      GrpcServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0", .connections_max = 64}, {});
  ASSERT_TRUE(server.ok()) << server.status();
  EXPECT_TRUE(Check(MakeGrpcppChannel((*server)->address())).ok());
  const uint16_t port = PortOf((*server)->address());
  const size_t files_before = OpenFileCount();
  for (int i = 0; i < 3000; ++i) ASSERT_TRUE(Connect(port));
  EXPECT_TRUE(Eventually([&] { return OpenFileCount() <= files_before; }));
  EXPECT_TRUE(Eventually([&] { return Check(MakeGrpcppChannel((*server)->address())).ok(); }));
}

TEST(GrpcServerTest, ClosesConnectionAfterHandshakeTimeout) {
  auto server = GrpcServer::Start(
      &SystemRuntime(), {.listen = "127.0.0.1:0", .handshake_timeout = milliseconds(200)}, {});
  ASSERT_TRUE(server.ok()) << server.status();
  const OwnedFd idle = Connect(PortOf((*server)->address()));
  ReadAll(idle.get());
  char byte = 0;
  EXPECT_EQ(recv(idle.get(), &byte, 1, MSG_DONTWAIT), 0);  // The server has closed the connection.
}

TEST(GrpcServerTest, ClosesConnectionAfterIdleTimeout) {
  auto server = GrpcServer::Start(&SystemRuntime(),
                                  {.listen = "127.0.0.1:0", .idle_timeout = milliseconds(300)}, {});
  ASSERT_TRUE(server.ok()) << server.status();
  const auto channel = MakeGrpcppChannel((*server)->address());
  ASSERT_TRUE(Check(channel).ok());
  EXPECT_TRUE(Eventually(
      [&] { return channel->GetState(false) != grpc_connectivity_state::GRPC_CHANNEL_READY; }));
}

}  // namespace
}  // namespace vectron::net
