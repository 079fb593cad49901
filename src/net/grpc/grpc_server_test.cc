#include "net/grpc/grpc_server.h"

#include <gmock/gmock.h>
#include <google/protobuf/descriptor.pb.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <chrono>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "grpc/health/v1/health.pb.h"
#include "grpc/reflection/v1/reflection.pb.h"
#include "net/testing/grpcpp_client.h"
#include "net/testing/http2_peer.h"
#include "net/testing/raw_connection.h"

namespace vectron::net {
namespace {

namespace health = ::grpc::health::v1;
namespace reflection = ::grpc::reflection::v1;
using health::HealthCheckRequest;
using health::HealthCheckResponse;
using std::chrono::milliseconds;
using ::testing::Contains;
using ::testing::HasSubstr;
using vectron::testing::Connect;
using vectron::testing::PortOf;

// Waits for the next operation to complete and returns whether it succeeded.
bool Next(grpc::CompletionQueue* queue) {
  void* tag = nullptr;
  bool ok = false;
  EXPECT_TRUE(queue->Next(&tag, &ok));
  return ok;
}

// Echoes a string. It reuses HealthCheckRequest as its request and response type, with the string
// in the `service` field. If the string is "held", the call does not finish until Release().
class EchoService final : public Service {
 public:
  using Call = UnaryCall<HealthCheckRequest, HealthCheckRequest>;

  EchoService() : Service("test.Echo") {
    AddUnary<HealthCheckRequest, HealthCheckRequest>("Echo", [this](Call* call) {
      call->response()->set_service(call->request().service());
      if (call->request().service() != "held") return call->Finish(GrpcStatus::Ok());
      MutexLock lock(mutex_);
      held_call_ = call;
      changed_.NotifyAll();
    });
  }

  void WaitHeld() {
    MutexLock lock(mutex_);
    while (held_call_ == nullptr) changed_.Wait(mutex_);
  }
  // Waits until the client cancels the held call.
  void WaitCancelled() {
    WaitHeld();
    MutexLock lock(mutex_);
    while (!held_call_->cancelled()) changed_.WaitFor(mutex_, milliseconds(1));
  }
  void Release() {
    MutexLock lock(mutex_);
    held_call_->Finish(GrpcStatus::Ok());
    held_call_ = nullptr;
  }

 private:
  Mutex mutex_;
  CondVar changed_;
  Call* held_call_ ABSL_GUARDED_BY(mutex_) = nullptr;
};

class EchoServerTest : public ::testing::Test {
 protected:
  void SetUp() override {
    auto server = GrpcServer::Start(&SystemRuntime(),
                                    {.listen = "127.0.0.1:0",
                                     .thread_count = 2,
                                     .message_bytes_max = 1 << 20,
                                     .total_response_bytes_max = 1 << 20},
                                    {&echo_});
    ASSERT_TRUE(server.ok()) << server.status();
    server_ = *std::move(server);
    channel_ = MakeGrpcppChannel(server_->address());
  }

  template <typename Response, typename Request>
  grpc::Status Call(const std::string& method, const Request& request, Response* response,
                    grpc::ClientContext* context) {
    grpc::TemplatedGenericStub<Request, Response> stub(channel_);
    grpc::CompletionQueue queue;
    context->set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(20));
    const auto call = stub.PrepareUnaryCall(context, method, request, &queue);
    call->StartCall();
    grpc::Status status;
    call->Finish(response, &status, nullptr);
    Next(&queue);
    return status;
  }
  template <typename Response, typename Request>
  grpc::Status Call(const std::string& method, const Request& request, Response* response) {
    grpc::ClientContext context;
    return Call(method, request, response, &context);
  }

  grpc::Status Echo(const std::string& text, std::string* reply) {
    HealthCheckRequest request;
    request.set_service(text);
    HealthCheckRequest response;
    const grpc::Status status = Call("/test.Echo/Echo", request, &response);
    *reply = response.service();
    return status;
  }

  EchoService echo_;
  std::unique_ptr<GrpcServer> server_;
  std::shared_ptr<grpc::Channel> channel_;
};

TEST_F(EchoServerTest, ServesSmallAndLargeCallsFromManyClients) {
  std::vector<std::unique_ptr<Thread>> clients;
  for (int c = 0; c < 4; ++c) {
    clients.push_back(std::make_unique<Thread>("client", ThreadPriority::kNormal, [&, c] {
      for (int i = 0; i < 50; ++i) {
        // Every other request is large enough to be decoded on the thread pool.
        const std::string text(i % 2 == 0 ? 1 + i : 70'000 + i, static_cast<char>('a' + c));
        std::string reply;
        const grpc::Status status = Echo(text, &reply);
        ASSERT_TRUE(status.ok()) << status.error_message();
        ASSERT_TRUE(reply == text);
      }
    }));
  }
  for (auto& client : clients) client->Join();
}

TEST_F(EchoServerTest, RejectsUnknownMethodsAndInvalidMessages) {
  std::string text;
  HealthCheckRequest request;
  HealthCheckRequest response;
  const grpc::Status unknown = Call("/test.Echo/Other", request, &response);
  EXPECT_EQ(unknown.error_code(), grpc::StatusCode::UNIMPLEMENTED);
  EXPECT_THAT(unknown.error_message(), HasSubstr("/test.Echo/Other"));
  EXPECT_EQ(ReasonOf(FromGrpcStatus(unknown)), Reason::kUnknownRoute);

  const grpc::Slice garbage("\xff\xff\xff");
  const grpc::ByteBuffer bytes(&garbage, 1);
  grpc::ByteBuffer reply;
  EXPECT_EQ(ReasonOf(FromGrpcStatus(Call("/test.Echo/Echo", bytes, &reply))),
            Reason::kInvalidArgument);

  request.set_service(std::string(2 << 20, 'x'));
  const grpc::Status large = Call("/test.Echo/Echo", request, &response);
  EXPECT_EQ(large.error_code(), grpc::StatusCode::RESOURCE_EXHAUSTED);
  EXPECT_EQ(ReasonOf(FromGrpcStatus(large)), Reason::kRequestTooLarge);
  EXPECT_TRUE(Echo("still serving", &text).ok());
}

TEST_F(EchoServerTest, DecompressesMessagesUpToTheLimit) {
  for (const auto algorithm : {GRPC_COMPRESS_GZIP, GRPC_COMPRESS_DEFLATE}) {
    HealthCheckRequest request;
    HealthCheckRequest response;
    const auto echo = [&](size_t bytes) {
      request.set_service(std::string(bytes, 'x'));
      grpc::ClientContext context;
      context.set_compression_algorithm(algorithm);
      return Call("/test.Echo/Echo", request, &response, &context);
    };
    EXPECT_EQ(ReasonOf(FromGrpcStatus(echo(2'000'000))), Reason::kRequestTooLarge);
    EXPECT_TRUE(echo(100'000).ok());
    EXPECT_EQ(response.service(), request.service());
  }
}

TEST_F(EchoServerTest, UnauthenticatedMethodsAcceptOnlySmallMessages) {
  HealthCheckRequest request;
  request.set_service(std::string(100'000, 'x'));
  for (const char* method : {"/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/Watch",
                             "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"}) {
    for (const auto algorithm : {GRPC_COMPRESS_NONE, GRPC_COMPRESS_GZIP}) {
      HealthCheckResponse response;
      grpc::ClientContext context;
      context.set_compression_algorithm(algorithm);
      EXPECT_EQ(ReasonOf(FromGrpcStatus(Call(method, request, &response, &context))),
                Reason::kRequestTooLarge)
          << method;
    }
  }
}

TEST_F(EchoServerTest, BoundsUnreadResponseBytes) {
  const std::string large(1'040'000, 'x');  // Just below total_response_bytes_max.
  HealthCheckRequest request;
  request.set_service(large);
  // Keep the flow-control window at its initial size.
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_HTTP2_BDP_PROBE, 0);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  const auto small_window_channel =
      grpc::CreateCustomChannel(server_->address(), grpc::InsecureChannelCredentials(), arguments);
  grpc::TemplatedGenericStub<HealthCheckRequest, HealthCheckRequest> stub(small_window_channel);
  grpc::CompletionQueue queue;
  const auto next = [&queue] { return Next(&queue); };
  grpc::ClientContext context;
  const auto unread_call = stub.PrepareCall(&context, "/test.Echo/Echo", &queue);
  unread_call->StartCall(nullptr);
  ASSERT_TRUE(next());
  unread_call->WriteLast(request, {}, nullptr);
  ASSERT_TRUE(next());

  // The response to `unread_call` fills the flow-control window, so most of it stays buffered on
  // the server. The server must then refuse other large responses, but not small ones.
  std::string reply;
  grpc::Status refused;
  for (int i = 0; i < 1000 && refused.ok(); ++i) refused = Echo(large, &reply);
  EXPECT_EQ(ReasonOf(FromGrpcStatus(refused)), Reason::kOverloaded) << refused.error_message();
  EXPECT_TRUE(Echo("small", &reply).ok());
  EXPECT_TRUE(Echo(std::string(60'000, 'x'), &reply).ok());

  HealthCheckRequest response;
  unread_call->Read(&response, nullptr);
  ASSERT_TRUE(next());
  EXPECT_TRUE(response.service() == large);
  grpc::Status status;
  unread_call->Finish(&status, nullptr);
  ASSERT_TRUE(next());
  EXPECT_TRUE(status.ok());
  for (int i = 0; i < 1000; ++i) {
    status = Echo(large, &reply);
    if (status.ok()) break;
  }
  EXPECT_TRUE(status.ok()) << status.error_message();
}

TEST(GrpcServerTest, CancelsCallWhoseRequestDoesNotArriveInTime) {
  EchoService echo;
  const auto server = GrpcServer::Start(
      &SystemRuntime(), {.listen = "127.0.0.1:0", .request_timeout = milliseconds(200)}, {&echo});
  ASSERT_TRUE(server.ok()) << server.status();
  const auto channel = MakeGrpcppChannel((*server)->address());
  grpc::TemplatedGenericStub<HealthCheckRequest, HealthCheckRequest> stub(channel);
  grpc::CompletionQueue queue;
  const auto next = [&queue] { return Next(&queue); };
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(20));
  const auto no_request = stub.PrepareCall(&context, "/test.Echo/Echo", &queue);
  no_request->StartCall(nullptr);
  ASSERT_TRUE(next());
  HealthCheckRequest response;
  no_request->Read(&response, nullptr);
  EXPECT_FALSE(next());
  grpc::Status status;
  no_request->Finish(&status, nullptr);
  ASSERT_TRUE(next());
  EXPECT_EQ(status.error_code(), grpc::StatusCode::CANCELLED) << status.error_message();
}

TEST_F(EchoServerTest, HandlerSeesClientCancellation) {
  grpc::ClientContext context;
  Thread client("client", ThreadPriority::kNormal, [&] {
    HealthCheckRequest request;
    request.set_service("held");
    HealthCheckRequest response;
    EXPECT_EQ(Call("/test.Echo/Echo", request, &response, &context).error_code(),
              grpc::StatusCode::CANCELLED);
  });
  echo_.WaitHeld();
  context.TryCancel();
  echo_.WaitCancelled();
  client.Join();
  echo_.Release();
}

TEST_F(EchoServerTest, ShutdownWaitsForInFlightCalls) {
  std::string reply;
  Thread client("client", ThreadPriority::kNormal, [&] { EXPECT_TRUE(Echo("held", &reply).ok()); });
  echo_.WaitHeld();
  Thread stop("stop", ThreadPriority::kNormal, [&] { server_->Shutdown(milliseconds(20'000)); });
  echo_.Release();
  client.Join();
  stop.Join();
  EXPECT_EQ(reply, "held");
  EXPECT_FALSE(Echo("too late", &reply).ok());
}

// The peer has no calls in flight and ignores GOAWAY.
TEST_F(EchoServerTest, ShutdownDoesNotWaitForIdlePeers) {
  const OwnedFd stalled = Connect(PortOf(server_->address()));
  // Send only the connection preface and an empty SETTINGS frame (RFC 9113, section 3.4).
  constexpr std::string_view kClientPreface("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0",
                                            33);
  ASSERT_EQ(send(stalled.get(), kClientPreface.data(), kClientPreface.size(), 0),
            static_cast<ssize_t>(kClientPreface.size()));
  char settings = 0;
  ASSERT_EQ(recv(stalled.get(), &settings, 1, 0), 1);
  server_->Shutdown(std::chrono::hours(1));  // The test times out if this waits for the client.
}

// Helps users who mistake the gRPC port for the REST port.
TEST_F(EchoServerTest, RespondsToHttp1WithExplanation) {
  const OwnedFd http1_client = Connect(PortOf(server_->address()));
  constexpr std::string_view kRequest = "GET /collections HTTP/1.1\r\nHost: x\r\n\r\n";
  ASSERT_EQ(send(http1_client.get(), kRequest.data(), kRequest.size(), 0),
            static_cast<ssize_t>(kRequest.size()));
  std::string reply(1'000, '\0');
  const ssize_t bytes = recv(http1_client.get(), reply.data(), reply.size(), MSG_WAITALL);
  ASSERT_GT(bytes, 0);
  reply.resize(static_cast<size_t>(bytes));
  EXPECT_THAT(reply, ::testing::StartsWith("HTTP/1.1 400 "));
  EXPECT_THAT(reply, HasSubstr("speaks gRPC"));
  const size_t body = reply.find("\r\n\r\n") + 4;
  EXPECT_THAT(reply, HasSubstr("Content-Length: " + std::to_string(reply.size() - body)));
}

// Some clients wait for the server's SETTINGS frame before they send anything.
TEST_F(EchoServerTest, SendsSettingsBeforeClientPreface) {
  const OwnedFd client = Connect(PortOf(server_->address()));
  char frame[9];
  ASSERT_EQ(recv(client.get(), frame, sizeof(frame), MSG_WAITALL), 9);
  EXPECT_EQ(frame[3], 4) << "not SETTINGS";
}

// Clients disconnect at various points while other threads serve their calls.
TEST_F(EchoServerTest, SurvivesClientDisconnectsAtAnyPoint) {
  constexpr int kRounds = 60;
  std::vector<std::unique_ptr<Thread>> clients;
  for (int c = 0; c < 4; ++c) {
    clients.push_back(std::make_unique<Thread>("client", ThreadPriority::kNormal, [&, c] {
      for (int i = 0; i < kRounds; ++i) {
        vectron::testing::Http2Peer peer;
        const OwnedFd fd = Connect(PortOf(server_->address()));
        HealthCheckRequest request;
        request.set_service(std::string(i % 3 == 0 ? 100'000 : 10, 'x'));
        const std::string message = vectron::testing::WithGrpcPrefix(request.SerializeAsString());
        const auto headers = vectron::testing::Http2Peer::GrpcHeaders("/test.Echo/Echo");
        std::string bytes;
        for (int k = 0; k < 5; ++k) {
          const int32_t id = peer.Request(headers, message);
          bytes += peer.TakeOutput();
          if (k == i % 5) {
            peer.Reset(id);
            bytes += peer.TakeOutput();
          }
        }
        // Send either all of the data or a truncated prefix.
        bytes.resize(bytes.size() - (i % 2) * (bytes.size() * static_cast<size_t>(c) / 4));
        for (size_t sent = 0; sent < bytes.size();) {
          const ssize_t part =
              send(fd.get(), bytes.data() + sent, bytes.size() - sent, MSG_NOSIGNAL);
          ASSERT_GT(part, 0);
          sent += static_cast<size_t>(part);
        }
        if (i % 4 != 0) continue;
        char reply[1024];
        ASSERT_GT(recv(fd.get(), reply, sizeof(reply), 0), 0);
      }
    }));
  }
  for (auto& client : clients) client->Join();
  std::string reply;
  EXPECT_TRUE(Echo("still serving", &reply).ok());
}

TEST_F(EchoServerTest, ChecksAndWatchesHealth) {
  HealthCheckRequest request;
  HealthCheckResponse response;
  ASSERT_TRUE(Call("/grpc.health.v1.Health/Check", request, &response).ok());
  EXPECT_EQ(response.status(), HealthCheckResponse::SERVING);
  request.set_service("test.Echo");
  ASSERT_TRUE(Call("/grpc.health.v1.Health/Check", request, &response).ok());
  EXPECT_EQ(response.status(), HealthCheckResponse::SERVING);
  request.set_service("test.Other");
  EXPECT_EQ(Call("/grpc.health.v1.Health/Check", request, &response).error_code(),
            grpc::StatusCode::NOT_FOUND);

  request.set_service("test.Echo");
  grpc::TemplatedGenericStub<HealthCheckRequest, HealthCheckResponse> stub(channel_);
  grpc::CompletionQueue queue;
  const auto next = [&queue] { return Next(&queue); };
  grpc::ClientContext context;
  const auto watch = stub.PrepareCall(&context, "/grpc.health.v1.Health/Watch", &queue);
  watch->StartCall(nullptr);
  ASSERT_TRUE(next());
  watch->WriteLast(request, {}, nullptr);
  ASSERT_TRUE(next());
  watch->Read(&response, nullptr);
  ASSERT_TRUE(next());
  EXPECT_EQ(response.status(), HealthCheckResponse::SERVING);
  // The watch ends when the server shuts down.
  Thread stop("stop", ThreadPriority::kNormal, [&] { server_->Shutdown(milliseconds(20'000)); });
  watch->Read(&response, nullptr);
  EXPECT_FALSE(next());
  grpc::Status status;
  watch->Finish(&status, nullptr);
  next();
  EXPECT_FALSE(status.ok());
  stop.Join();
}

TEST_F(EchoServerTest, ReflectionDescribesServices) {
  using reflection::ServerReflectionRequest;
  using reflection::ServerReflectionResponse;
  for (const char* version : {"v1", "v1alpha"}) {
    const std::string method =
        std::string("/grpc.reflection.") + version + ".ServerReflection/ServerReflectionInfo";
    const auto round_trip = [&](const ServerReflectionRequest& request) {
      ServerReflectionResponse response;
      const grpc::Status status = Call(method, request, &response);
      EXPECT_TRUE(status.ok()) << status.error_message();
      return response;
    };
    ServerReflectionRequest request;
    request.set_list_services("*");
    std::vector<std::string> names;
    const auto list_response = round_trip(request);
    for (const auto& service : list_response.list_services_response().service()) {
      names.push_back(service.name());
    }
    EXPECT_THAT(names, Contains("test.Echo"));
    EXPECT_THAT(names, Contains("grpc.health.v1.Health"));

    request.set_file_containing_symbol("grpc.health.v1.Health");
    const auto found = round_trip(request);
    ASSERT_EQ(found.file_descriptor_response().file_descriptor_proto_size(), 1);
    google::protobuf::FileDescriptorProto file;
    ASSERT_TRUE(file.ParseFromString(found.file_descriptor_response().file_descriptor_proto(0)));
    EXPECT_EQ(file.package(), "grpc.health.v1");
    request.set_file_by_filename("no/such.proto");
    EXPECT_EQ(round_trip(request).error_response().error_code(), grpc::StatusCode::NOT_FOUND);
  }
}

}  // namespace
}  // namespace vectron::net
