#include "net/grpc/client/client_channel.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <string>
#include <vector>

#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/testing/eventually.h"
#include "net/grpc/client/client_loop.h"
#include "net/grpc/client/unary_client_call.h"
#include "net/grpc/grpc_server.h"
#include "net/grpc/status.h"
#include "net/testing/certificates.h"
#include "net/testing/tcp_proxy.h"

namespace vectron::net {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;
using vectron::testing::CertificateAuthority;
using vectron::testing::PortOf;
using vectron::testing::TcpProxy;

// Echoes each message, with two exceptions: "hold" gets no response until the client cancels the
// call, and "fail" gets an error.
class Echo final : public CallHandler {
 public:
  // The counters are shared by all calls.
  Echo(std::atomic<int>* held_count, std::atomic<int>* cancelled_count)
      : held_count_(*held_count), cancelled_count_(*cancelled_count) {}

  void OnStart(ServerCall* call) override {
    call_ = call;
    call_->Read(&message_);
  }
  void OnRead(bool ok, bool /*may_run_inline*/) override {
    if (!ok) return Finish(GrpcStatus::Ok());
    if (message_ == "hold") {
      ++held_count_;
      return;
    }
    if (message_ == "fail") {
      return Finish(ToGrpcStatus(NotLeader(GroupId(7), NodeId(3))));
    }
    call_->Write(std::move(message_));
  }
  void OnWritten(bool ok) override {
    if (!ok) return Finish(GrpcStatus::Ok());
    call_->Read(&message_);
  }
  void OnCancelled() override {
    ++cancelled_count_;
    Finish(GrpcStatus::Ok());
  }

 private:
  void Finish(const GrpcStatus& status) {
    if (!is_finished_.exchange(true)) call_->Finish(status);
  }

  std::atomic<int>& held_count_;
  std::atomic<int>& cancelled_count_;
  ServerCall* call_ = nullptr;
  std::string message_;
  std::atomic<bool> is_finished_{false};
};

class EchoService final : public Service {
 public:
  EchoService() : Service("test.Echo") {
    AddMethod("Echo", [this] { return std::make_shared<Echo>(&held_count_, &cancelled_count_); });
  }

  std::atomic<int> held_count_{0};
  std::atomic<int> cancelled_count_{0};
};

struct CallResult {
  CallOutcome outcome;
  std::string response;
};

class ClientChannelTest : public ::testing::Test {
 protected:
  void SetUp() override {
    auto loop = ClientLoop::Start(&SystemRuntime(), {.name = "client"});
    ASSERT_TRUE(loop.ok()) << loop.status();
    loop_ = *std::move(loop);
    StartServer("127.0.0.1:0");
    address_ = server_->address();
  }

  void StartServer(const std::string& listen) {
    auto server =
        GrpcServer::Start(&SystemRuntime(), {.listen = listen, .thread_count = 2}, {&echo_});
    ASSERT_TRUE(server.ok()) << server.status();
    server_ = *std::move(server);
  }

  // Uses long timeouts, because a server on a loaded machine can be slow to respond.
  static ClientChannelOptions OptionsWithLongTimeouts() {
    ClientChannelOptions options;
    options.connection.keepalive_timeout = std::chrono::minutes(10);
    options.connection.connect_timeout = std::chrono::minutes(10);
    return options;
  }
  std::shared_ptr<ClientChannel> MakeChannel(
      const std::string& address, ClientChannelOptions options = OptionsWithLongTimeouts()) {
    options.connection.address = address;
    auto channel = ClientChannel::Make(options, loop_.get());
    EXPECT_TRUE(channel.ok()) << channel.status();
    return *channel;
  }

  static CallResult Call(const std::shared_ptr<ClientChannel>& channel, std::string request,
                         ClientCall::Options options = {}) {
    if (options.method.empty()) options.method = "/test.Echo/Echo";
    StatusOr<CallResult> result = SyncCall<CallResult>([&](Callback<CallResult> done) {
      channel->Start(std::make_shared<UnaryClientCall>(
          options, std::move(request),
          [done = std::move(done)](CallOutcome outcome, std::string response) mutable {
            done(CallResult{std::move(outcome), std::move(response)});
          }));
    });
    EXPECT_TRUE(result.ok()) << result.status();
    return result.ok() ? *std::move(result) : CallResult();
  }

  std::unique_ptr<ClientLoop> loop_;
  EchoService echo_;
  std::unique_ptr<GrpcServer> server_;
  std::string address_;
};

TEST_F(ClientChannelTest, CompletesSmallAndLargeCallsFromManyThreads) {
  const auto channel = MakeChannel(address_);
  SystemRuntime().RunInParallel("caller", 4, [&](int caller) {
    for (int i = 0; i < 100; ++i) {
      const size_t bytes = i % 10 == 0 ? 3'000'000 : static_cast<size_t>(i);
      const std::string text(bytes, static_cast<char>('a' + caller));
      const CallResult result = Call(channel, text);
      ASSERT_TRUE(result.outcome.status.ok()) << result.outcome.status.message;
      ASSERT_TRUE(result.response == text);
    }
  });
}

TEST_F(ClientChannelTest, CompletesConcurrentCalls) {
  const auto channel = MakeChannel(address_);
  Call(channel, "connects");  // Establishes the connection.
  Mutex mutex;
  CondVar responded;
  int count = 0;
  for (int i = 0; i < 20; ++i) {
    channel->Start(std::make_shared<UnaryClientCall>(
        ClientCall::Options{.method = "/test.Echo/Echo"}, std::to_string(i),
        [&, i](const CallOutcome& outcome, const std::string& response) {
          EXPECT_TRUE(outcome.status.ok());
          EXPECT_EQ(response, std::to_string(i));
          MutexLock lock(mutex);
          ++count;
          responded.NotifyAll();
        }));
  }
  MutexLock lock(mutex);
  while (count < 20) responded.Wait(mutex);
}

TEST_F(ClientChannelTest, PropagatesErrorDetails) {
  const auto channel = MakeChannel(address_);
  const CallResult result = Call(channel, "fail");
  EXPECT_EQ(LeaderHint(FromGrpcStatus(result.outcome.status)), NodeId(3));
  const CallResult too_large = Call(channel, "x", {.message_bytes_max = 0});
  EXPECT_THAT(too_large.outcome.status.message, HasSubstr("1 bytes, the limit is 0"));
}

TEST_F(ClientChannelTest, ResolvesHostNames) {
  const auto channel = MakeChannel("localhost:" + std::to_string(PortOf(address_)));
  EXPECT_EQ(Call(channel, "by name").response, "by name");
  const CallResult unresolved = Call(MakeChannel("no-such-host.invalid:1"), "x");
  EXPECT_THAT(unresolved.outcome.status.message, HasSubstr("no-such-host.invalid"));
  EXPECT_FALSE(unresolved.outcome.maybe_processed);
}

TEST_F(ClientChannelTest, PropagatesDeadlineAndCancellationToServer) {
  const auto channel = MakeChannel(address_);
  const TimePoint begin = SystemRuntime().Now();
  CallResult result = Call(channel, "hold", {.deadline = begin + milliseconds(30)});
  EXPECT_EQ(result.outcome.status.code, absl::StatusCode::kDeadlineExceeded);
  EXPECT_TRUE(result.outcome.maybe_processed);
  EXPECT_GE(SystemRuntime().Now() - begin, milliseconds(30));

  const std::atomic<bool> cancelled{true};
  result = Call(channel, "hold", {.cancelled = &cancelled});
  EXPECT_EQ(result.outcome.status.code, absl::StatusCode::kCancelled);
  // Wait until the server has seen the cancellation of every "hold" call that it received.
  while (echo_.cancelled_count_ < echo_.held_count_) Call(channel, "another");
}

TEST_F(ClientChannelTest, ReportsWhetherCallMayHaveBeenProcessed) {
  TcpProxy proxy(PortOf(address_));
  const auto channel = MakeChannel(proxy.address());
  Call(channel, "connects");
  const CallResult broken = [&] {
    Thread breaker("breaker", ThreadPriority::kNormal, [&] {
      while (echo_.held_count_ == 0) SystemRuntime().SleepFor(milliseconds(1));
      proxy.DropConnections();
    });
    CallResult result = Call(channel, "hold");
    breaker.Join();
    return result;
  }();
  EXPECT_EQ(broken.outcome.status.code, absl::StatusCode::kUnavailable);
  EXPECT_TRUE(broken.outcome.maybe_processed);

  // The connection breaks before the whole request is sent.
  Call(channel, "connects");
  proxy.DropConnectionsAfter(1 << 20);
  const CallResult interrupted = Call(channel, std::string(32 << 20, 'x'));
  EXPECT_EQ(interrupted.outcome.status.code, absl::StatusCode::kUnavailable);
  EXPECT_FALSE(interrupted.outcome.maybe_processed);

  server_.reset();
  const CallResult refused = Call(MakeChannel(address_), "x");
  EXPECT_EQ(refused.outcome.status.code, absl::StatusCode::kUnavailable);
  EXPECT_THAT(refused.outcome.status.message, HasSubstr(address_));
  EXPECT_FALSE(refused.outcome.maybe_processed);
}

TEST_F(ClientChannelTest, ReconnectsAfterServerRestart) {
  ClientChannelOptions options = OptionsWithLongTimeouts();
  options.retry_delay = milliseconds(1);
  const auto channel = MakeChannel(address_, options);
  EXPECT_TRUE(Call(channel, "one").outcome.status.ok());
  server_.reset();
  EXPECT_FALSE(Call(channel, "two").outcome.status.ok());
  // After a failed connect, calls fail without waiting for the next attempt.
  EXPECT_FALSE(Call(channel, "three").outcome.status.ok());
  StartServer(address_);
  const TimePoint restarted_at = SystemRuntime().Now();
  while (!Call(channel, "four").outcome.status.ok()) {
    ASSERT_LT(SystemRuntime().Now() - restarted_at, seconds(10));
  }
}

TEST_F(ClientChannelTest, DetectsUnresponsiveServer) {
  TcpProxy proxy(PortOf(address_));
  ClientChannelOptions options;
  options.connection.connect_timeout = milliseconds(100);
  options.connection.keepalive_interval = milliseconds(50);
  options.connection.keepalive_timeout = milliseconds(50);
  const auto channel = MakeChannel(proxy.address(), options);
  EXPECT_TRUE(Call(channel, "one").outcome.status.ok());
  proxy.Stall();
  const CallResult timed_out = Call(channel, "two");
  EXPECT_THAT(timed_out.outcome.status.message, HasSubstr("keepalive timed out"));
  EXPECT_TRUE(timed_out.outcome.maybe_processed);
  // The next call fails without waiting for a new connection.
  const CallResult next = Call(channel, "three");
  EXPECT_THAT(next.outcome.status.message, HasSubstr("keepalive timed out"));
  EXPECT_FALSE(next.outcome.maybe_processed);
  // The server accepts connections but never responds.
  const CallResult stalled = Call(MakeChannel(proxy.address(), options), "four");
  EXPECT_THAT(stalled.outcome.status.message, HasSubstr("timed out while connecting"));
  EXPECT_FALSE(stalled.outcome.maybe_processed);
  // A call that waits for a connection still observes its own deadline.
  const CallResult late = Call(MakeChannel(proxy.address()), "x",
                               {.deadline = SystemRuntime().Now() + milliseconds(5)});
  EXPECT_EQ(late.outcome.status.code, absl::StatusCode::kDeadlineExceeded);

  proxy.Unstall();
  const TimePoint resumed_at = SystemRuntime().Now();
  while (!Call(channel, "five").outcome.status.ok()) {
    ASSERT_LT(SystemRuntime().Now() - resumed_at, seconds(20));
  }
}

TEST_F(ClientChannelTest, LongPollEndsAtItsDeadlineOrWhenTheServerHangs) {
  TcpProxy proxy(PortOf(address_));
  ClientChannelOptions options = OptionsWithLongTimeouts();
  const CallResult late =
      Call(MakeChannel(address_), "hold",
           {.deadline = SystemRuntime().Now() + milliseconds(500), .is_long_poll = true});
  EXPECT_EQ(late.outcome.status.code, absl::StatusCode::kDeadlineExceeded);

  options.connection.keepalive_interval = milliseconds(50);
  options.connection.keepalive_timeout = milliseconds(500);
  const auto channel = MakeChannel(proxy.address(), options);
  EXPECT_TRUE(Call(channel, "connects").outcome.status.ok());
  proxy.Stall();
  EXPECT_THAT(Call(channel, "hold", {.is_long_poll = true}).outcome.status.message,
              HasSubstr("keepalive timed out"));
}

TEST_F(ClientChannelTest, OccasionalCallsDoNotWaitForAServerThatStillHangs) {
  TcpProxy proxy(PortOf(address_));
  ClientChannelOptions options = OptionsWithLongTimeouts();
  options.connection.keepalive_interval = milliseconds(50);
  options.connection.keepalive_timeout = milliseconds(500);
  options.fail_fast_duration = milliseconds(1);
  const auto channel = MakeChannel(proxy.address(), options);
  EXPECT_TRUE(Call(channel, "one").outcome.status.ok());
  proxy.Stall();
  EXPECT_FALSE(Call(channel, "two").outcome.status.ok());
  SystemRuntime().SleepFor(2 * options.fail_fast_duration);
  const CallResult later =
      Call(channel, "three", {.deadline = SystemRuntime().Now() + seconds(20)});
  EXPECT_EQ(later.outcome.status.code, absl::StatusCode::kUnavailable);
  EXPECT_FALSE(later.outcome.maybe_processed);
}

// The server handles high-priority clients on a dedicated thread. The test
// parameter is whether to use TLS.
class HighPriorityClientTest : public ClientChannelTest,
                               public ::testing::WithParamInterface<bool> {};
INSTANTIATE_TEST_SUITE_P(, HighPriorityClientTest, ::testing::Bool());

TEST_P(HighPriorityClientTest, DoesNotQueueBehindOtherCalls) {
  ClientChannelOptions options = OptionsWithLongTimeouts();
  if (GetParam())
    options.connection.tls = *TlsContext::Make(CertificateAuthority().Issue("IP:127.0.0.1"));
  Mutex mutex;
  CondVar changed;
  bool is_busy = false;
  bool is_finished = false;
  // A call to this service blocks the server thread that handles the call.
  class BlockingService final : public Service {
   public:
    explicit BlockingService(std::function<void()> work)
        : Service("test.BlockingService"), work_(std::move(work)) {
      AddMethod("Work", [this] {
        work_();
        return std::make_shared<Echo>(&count_, &count_);
      });
    }

   private:
    const std::function<void()> work_;
    std::atomic<int> count_{0};
  };
  BlockingService busy([&] {
    MutexLock lock(mutex);
    is_busy = true;
    changed.NotifyAll();
    while (!is_finished) changed.Wait(mutex);
  });
  const auto server = *GrpcServer::Start(&SystemRuntime(),
                                         {.listen = "127.0.0.1:0",
                                          .thread_count = 1,
                                          .high_priority_services = {&echo_},
                                          .tls = options.connection.tls},
                                         {&echo_, &busy});
  Thread other("other", ThreadPriority::kNormal, [&] {
    EXPECT_TRUE(
        Call(MakeChannel(server->address(), options), "x", {.method = "/test.BlockingService/Work"})
            .outcome.status.ok());
  });
  {
    MutexLock lock(mutex);
    while (!is_busy) changed.Wait(mutex);
  }
  ClientChannelOptions high_priority_options = options;
  high_priority_options.connection.is_high_priority = true;
  const auto priority_channel = MakeChannel(server->address(), high_priority_options);
  EXPECT_EQ(Call(priority_channel, "now").response, "now");
  // The high-priority thread serves only the high-priority services.
  EXPECT_EQ(
      Call(priority_channel, "x", {.method = "/test.BlockingService/Work"}).outcome.status.code,
      absl::StatusCode::kUnimplemented);
  {
    MutexLock lock(mutex);
    is_finished = true;
    changed.NotifyAll();
  }
  other.Join();
}

class TlsChannelTest : public ClientChannelTest {
 protected:
  void StartTlsServer(const TlsCredentials& credentials,
                      milliseconds handshake_timeout = seconds(60)) {
    tls_ = *TlsContext::Make(credentials);
    server_ = *GrpcServer::Start(
        &SystemRuntime(),
        {.listen = "127.0.0.1:0", .handshake_timeout = handshake_timeout, .tls = tls_}, {&echo_});
  }
  std::shared_ptr<ClientChannel> TlsChannel(const TlsCredentials& credentials,
                                            const std::string& server_name = "") {
    ClientChannelOptions options = OptionsWithLongTimeouts();
    options.connection.tls = *TlsContext::Make(credentials);
    options.connection.tls_server_name = server_name;
    return MakeChannel(server_->address(), options);
  }
  // Returns the error of a call that must fail before it is sent.
  static std::string ExpectRejected(const std::shared_ptr<ClientChannel>& channel) {
    const CallOutcome outcome = Call(channel, "x").outcome;
    EXPECT_EQ(outcome.status.code, absl::StatusCode::kUnavailable);
    EXPECT_FALSE(outcome.maybe_processed);
    return outcome.status.message;
  }

  const CertificateAuthority trusted_ca_;
  const CertificateAuthority untrusted_ca_;
  std::shared_ptr<TlsContext> tls_;
};

TEST_F(TlsChannelTest, CarriesSmallAndLargeCalls) {
  StartTlsServer(trusted_ca_.Issue("IP:127.0.0.1"));
  const auto channel = TlsChannel(trusted_ca_.TrustOnlyCredentials());
  SystemRuntime().RunInParallel("caller", 3, [&](int caller) {
    for (const size_t bytes : {0, 10, 20'000, 5'000'000}) {
      const std::string text(bytes, static_cast<char>('a' + caller));
      const CallResult result = Call(channel, text);
      ASSERT_TRUE(result.outcome.status.ok()) << result.outcome.status.message;
      ASSERT_TRUE(result.response == text);
    }
  });
  EXPECT_THAT(Call(MakeChannel(server_->address()), "x").outcome.status.message,
              HasSubstr("this port requires TLS"));
}

TEST_F(TlsChannelTest, VerifiesServerCertificateAndName) {
  StartTlsServer(trusted_ca_.Issue("DNS:node.test"));
  EXPECT_EQ(Call(TlsChannel(trusted_ca_.TrustOnlyCredentials(), "node.test"), "x").response, "x");
  EXPECT_THAT(ExpectRejected(TlsChannel(trusted_ca_.TrustOnlyCredentials(), "other.test")),
              HasSubstr("hostname mismatch"));
  EXPECT_THAT(ExpectRejected(TlsChannel(trusted_ca_.TrustOnlyCredentials())),
              HasSubstr("IP address mismatch"));
  EXPECT_THAT(ExpectRejected(TlsChannel(untrusted_ca_.TrustOnlyCredentials(), "node.test")),
              HasSubstr("TLS handshake failed"));
}

TEST_F(TlsChannelTest, CanRequireClientCertificates) {
  TlsCredentials credentials = trusted_ca_.Issue("IP:127.0.0.1");
  credentials.requires_client_certificate = true;
  StartTlsServer(credentials);
  EXPECT_EQ(Call(TlsChannel(trusted_ca_.Issue("DNS:client")), "x").response, "x");
  ExpectRejected(TlsChannel(trusted_ca_.TrustOnlyCredentials()));
  TlsCredentials untrusted = untrusted_ca_.Issue("DNS:client");
  untrusted.trusted_roots = credentials.trusted_roots;
  ExpectRejected(TlsChannel(untrusted));
}

TEST_F(TlsChannelTest, ReloadAffectsOnlyNewConnections) {
  StartTlsServer(trusted_ca_.Issue("IP:127.0.0.1"));
  const auto established = TlsChannel(trusted_ca_.TrustOnlyCredentials());
  EXPECT_EQ(Call(established, "x").response, "x");
  TlsCredentials next = untrusted_ca_.Issue("IP:127.0.0.1");
  ASSERT_TRUE(tls_->Reload(next).ok());
  // Invalid credentials change nothing.
  next.private_key = trusted_ca_.Issue("DNS:other").private_key;
  EXPECT_EQ(ReasonOf(tls_->Reload(next)), Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(tls_->Reload({.trusted_roots = "garbage"})), Reason::kInvalidArgument);

  EXPECT_EQ(Call(established, "x").response, "x");
  EXPECT_EQ(Call(TlsChannel(untrusted_ca_.TrustOnlyCredentials()), "x").response, "x");
  ExpectRejected(TlsChannel(trusted_ca_.TrustOnlyCredentials()));
}

TEST_F(TlsChannelTest, ServerClosesConnectionAfterHandshakeTimeout) {
  StartTlsServer(trusted_ca_.Issue("IP:127.0.0.1"), milliseconds(50));
  const OwnedFd idle_socket = vectron::testing::Connect(PortOf(server_->address()));
  char byte = 0;
  EXPECT_EQ(recv(idle_socket.get(), &byte, 1, 0), 0);
}

// A streaming call that sends queued messages in order and collects the responses.
class StreamingCall final : public ClientCall {
 public:
  StreamingCall() : ClientCall({.method = "/test.Echo/Echo"}) {}

  void Send(std::string message) {
    {
      MutexLock lock(mutex_);
      queue_.push_back(std::move(message));
    }
    Resume();
  }
  void End() {
    {
      MutexLock lock(mutex_);
      is_ended_ = true;
    }
    Resume();
  }
  std::vector<std::string> WaitFor(size_t count) {
    MutexLock lock(mutex_);
    while (received_.size() < count) changed_.Wait(mutex_);
    return received_;
  }
  GrpcStatus WaitForEnd() {
    MutexLock lock(mutex_);
    while (!outcome_.has_value()) changed_.Wait(mutex_);
    return outcome_->status;
  }

 private:
  Next TakeNextMessage(std::string* message) override {
    MutexLock lock(mutex_);
    if (queue_.empty()) return is_ended_ ? Next::kEnd : Next::kNothing;
    *message = std::move(queue_.front());
    queue_.pop_front();
    return Next::kMessage;
  }
  void OnMessage(std::string message) override {
    MutexLock lock(mutex_);
    received_.push_back(std::move(message));
    changed_.NotifyAll();
  }
  void OnEnd(CallOutcome outcome) override {
    MutexLock lock(mutex_);
    outcome_ = std::move(outcome);
    changed_.NotifyAll();
  }

  Mutex mutex_;
  CondVar changed_;
  std::deque<std::string> queue_ ABSL_GUARDED_BY(mutex_);
  bool is_ended_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::string> received_ ABSL_GUARDED_BY(mutex_);
  std::optional<CallOutcome> outcome_ ABSL_GUARDED_BY(mutex_);
};

TEST_F(ClientChannelTest, StreamStaysOpenUntilClientEndsIt) {
  const auto channel = MakeChannel(address_);
  const auto stream = std::make_shared<StreamingCall>();
  stream->Send("before it begins");
  channel->Start(stream);
  stream->WaitFor(1);
  std::vector<std::string> sent = {"before it begins"};
  for (int i = 0; i < 100; ++i) {
    sent.push_back(std::string(static_cast<size_t>(i) * 1'000, 'x'));
    stream->Send(sent.back());
  }
  EXPECT_TRUE(stream->WaitFor(sent.size()) == sent);
  stream->End();
  EXPECT_TRUE(stream->WaitForEnd().ok());
}

TEST_F(ClientChannelTest, CloseEndsInFlightCalls) {
  const auto channel = MakeChannel(address_);
  const auto stream = std::make_shared<StreamingCall>();
  stream->Send("x");
  channel->Start(stream);
  stream->WaitFor(1);
  channel->Close();
  EXPECT_FALSE(stream->WaitForEnd().ok());
  EXPECT_THAT(Call(channel, "x").outcome.status.message, HasSubstr("closed"));
}

TEST_F(ClientChannelTest, CanBeClosedWhileConnecting) {
  for (int i = 0; i < 100; ++i) {
    const auto channel = MakeChannel(address_);
    const auto stream = std::make_shared<StreamingCall>();
    channel->Start(stream);
    channel->Close();
    EXPECT_FALSE(stream->WaitForEnd().ok());
  }
}

TEST_F(ClientChannelTest, StoppingLoopEndsAllCalls) {
  const auto channel = MakeChannel(address_);
  const auto stream = std::make_shared<StreamingCall>();
  stream->Send("x");
  channel->Start(stream);
  stream->WaitFor(1);
  loop_->Stop();
  EXPECT_FALSE(stream->WaitForEnd().ok());
  EXPECT_FALSE(Call(channel, "x").outcome.status.ok());
  EXPECT_FALSE(Call(MakeChannel(address_), "x").outcome.status.ok());
}

TEST_F(ClientChannelTest, DestroyingChannelClosesConnection) {
  auto channel = MakeChannel(address_);
  Call(channel, "x");
  std::weak_ptr<ClientChannel> weak_channel = channel;
  channel.reset();
  ASSERT_TRUE(Eventually([&] { return weak_channel.expired(); }));
  server_->Shutdown(std::chrono::hours(1));  // It would wait for an open connection.
}

}  // namespace
}  // namespace vectron::net
