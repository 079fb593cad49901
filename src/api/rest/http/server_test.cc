#include "api/rest/http/server.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/ssl.h>

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "api/rest/testing/test_client.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "base/testing/eventually.h"
#include "base/thread.h"
#include "net/testing/certificates.h"
#include "net/testing/raw_connection.h"

namespace vectron::api::rest {
namespace {

using std::chrono::milliseconds;
using ::testing::HasSubstr;

// Runs a server that echoes "METHOD TARGET BODY". See Handle for the special targets.
class HttpServerTest : public ::testing::Test {
 protected:
  void Start(HttpServerOptions options = {}) {
    options.listen = "127.0.0.1:0";
    options.on_server_generated_response = [this](int status) { last_rejection_ = status; };
    server_ = std::make_unique<HttpServer>(
        std::move(options), [this](const HttpExchangePtr& exchange) { Handle(exchange); },
        &SystemRuntime());
    ASSERT_TRUE(server_->Start().ok());
  }

  // Waits until at most `count` connections remain.
  void WaitForConnectionsAtMost(size_t count) {
    Eventually([&] { return server_->connection_count() <= count; });
    EXPECT_LE(server_->connection_count(), count);
  }

  void TearDown() override {
    if (server_ != nullptr) server_->Stop();
    MutexLock lock(mutex_);
    deferred_.clear();
  }

  void Handle(const HttpExchangePtr& exchange) {
    const HttpRequest& request = exchange->request();
    if (request.target == "/throw") throw std::runtime_error("the handler threw");
    if (request.target == "/drop") return;
    if (request.target == "/defer") {
      MutexLock lock(mutex_);
      deferred_.push_back(exchange);
      deferred_changed_.NotifyAll();
      return;
    }
    if (request.target == "/block") SystemRuntime().SleepFor(milliseconds(600));
    if (request.target == "/offload")
      return exchange->Respond({.body = request.is_thread_busy ? "yes" : "no"});
    if (request.target == "/large") {
      return exchange->Respond({.body = std::string(32 << 20, 'x')});
    }
    exchange->Respond({.content_type = "text/plain",
                       .body = request.method + " " + request.target + " " + request.body});
  }

  HttpExchangePtr WaitForDeferred() {
    MutexLock lock(mutex_);
    while (deferred_.empty()) deferred_changed_.Wait(mutex_);
    HttpExchangePtr exchange = deferred_.back();
    deferred_.pop_back();
    return exchange;
  }

  std::unique_ptr<TestClient> Connect() { return std::make_unique<TestClient>(server_->port()); }

  std::atomic<int> last_rejection_{0};
  std::unique_ptr<HttpServer> server_;
  Mutex mutex_;
  CondVar deferred_changed_;
  std::vector<HttpExchangePtr> deferred_;
};

HttpServerOptions StreamingOptions() {
  HttpServerOptions options;
  options.body_bytes_max = 1000;
  options.streams_body = [](std::string_view, std::string_view target) {
    return target == "/defer";
  };
  return options;
}

TEST_F(HttpServerTest, StreamsBodiesInChunks) {
  Start(StreamingOptions());
  auto client = Connect();
  std::string body;
  for (int i = 0; body.size() < (5 << 20); ++i) body += std::to_string(i);
  Thread handler("echo", ThreadPriority::kNormal, [&] {
    const HttpExchangePtr exchange = WaitForDeferred();
    std::vector<std::string> chunks;
    do {
      chunks.push_back(exchange->ReadBodyChunk().value_or(""));
      EXPECT_LT(chunks.back().size(), 2u << 20);
    } while (!chunks.back().empty());
    exchange->Respond({.streamed_bytes = body.size()});
    for (const std::string& chunk : chunks) EXPECT_TRUE(exchange->WriteBodyChunk(chunk).ok());
  });
  EXPECT_TRUE(client->Do("POST", "/defer", body).body == body);
  handler.Join();
  EXPECT_EQ(client->Do("POST", "/next", "a").body, "POST /next a");
  EXPECT_EQ(client->Do("POST", "/other", std::string(1001, 'x')).status, 413);
}

TEST_F(HttpServerTest, RejectsACompressedStreamedBody) {
  Start(StreamingOptions());
  EXPECT_EQ(Connect()->Do("PUT", "/defer", "abc", "Content-Encoding: gzip\r\n").status, 415);
}

TEST_F(HttpServerTest, InterruptedStreamsFailOnBothSides) {
  Start(StreamingOptions());
  const std::string head = "POST /defer HTTP/1.1\r\nHost: h\r\nContent-Length: 99999999999\r\n\r\n";
  auto client = Connect();
  client->Send(head + "part");
  client->ShutdownWrite();
  EXPECT_EQ(ReasonOf(WaitForDeferred()->ReadBodyChunk().status()), Reason::kCancelled);
  EXPECT_EQ(client->Read().status, 400);

  // The unread body must not be parsed as the next request.
  client = Connect();
  client->Send(head + MakeRequest("GET", "/smuggled", ""));
  WaitForDeferred()->Respond({.status = 404});
  EXPECT_EQ(client->Read().status, 404);
  EXPECT_TRUE(client->IsClosed());

  client = Connect();
  client->Send(MakeRequest("GET", "/defer", ""));
  HttpExchangePtr exchange = WaitForDeferred();
  exchange->Respond({.streamed_bytes = 10});
  EXPECT_TRUE(exchange->WriteBodyChunk("half.").ok());
  exchange.reset();
  EXPECT_EQ(client->Read().status, 0);
}

TEST_F(HttpServerTest, AsksHandlersToOffloadOnlyWhileOtherRequestsWait) {
  Start({.thread_count = 1});
  TestClient blocker(server_->port()), first(server_->port()), second(server_->port());
  for (TestClient* client : {&blocker, &first, &second}) client->Do("GET", "/accepted");
  EXPECT_EQ(first.Do("GET", "/offload").body, "no");
  ASSERT_TRUE(blocker.Send(MakeRequest("GET", "/defer", "")));
  // Both requests arrive while the server's thread is busy.
  WaitForDeferred()->Run([&] {
    first.Send(MakeRequest("GET", "/offload", ""));
    second.Send(MakeRequest("GET", "/offload", ""));
    SystemRuntime().SleepFor(milliseconds(50));
  });
  EXPECT_EQ(first.Read().body, "yes");
  second.Read();
}

TEST_F(HttpServerTest, KeepsConnectionsAlive) {
  Start();
  auto client = Connect();
  for (int i = 0; i < 100; ++i) {
    const auto response = client->Do("POST", fmt::format("/{}", i), "body");
    ASSERT_EQ(response.status, 200);
    ASSERT_EQ(response.body, fmt::format("POST /{} body", i));
  }
  EXPECT_EQ(server_->connection_count(), 1u);
}

TEST_F(HttpServerTest, RespondsToPipelinedRequestsInOrder) {
  Start();
  auto client = Connect();
  std::string bytes;
  for (int i = 0; i < 50; ++i) {
    bytes += MakeRequest(i % 2 == 0 ? "GET" : "PUT", fmt::format("/{}", i), i % 2 == 0 ? "" : "b");
  }
  ASSERT_TRUE(client->Send(bytes));
  for (int i = 0; i < 50; ++i) {
    EXPECT_THAT(client->Read().body, HasSubstr(fmt::format(" /{} ", i)));
  }
}

TEST_F(HttpServerTest, ReadsRequestSentByteByByte) {
  Start();
  auto client = Connect();
  for (const char byte : MakeRequest("PUT", "/slow", "abc")) {
    ASSERT_TRUE(client->Send({&byte, 1}));
  }
  EXPECT_EQ(client->Read().body, "PUT /slow abc");
}

TEST_F(HttpServerTest, ReadsChunkedBodies) {
  Start();
  auto client = Connect();
  ASSERT_TRUE(
      client->Send("PUT /chunked HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
                   "3\r\nabc\r\n4;ext=1\r\ndefg\r\n0\r\n\r\n"));
  EXPECT_EQ(client->Read().body, "PUT /chunked abcdefg");
  EXPECT_EQ(client->Do("GET", "/next").body, "GET /next ");
}

TEST_F(HttpServerTest, Sends100ContinueForExpectHeader) {
  Start();
  auto client = Connect();
  ASSERT_TRUE(client->Send(
      "PUT /c HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n"));
  EXPECT_EQ(client->Read().status, 100);
  ASSERT_TRUE(client->Send("abc"));
  EXPECT_EQ(client->Read().body, "PUT /c abc");
  const auto rejected = client->Do("GET", "/", "", "Expect: tea\r\n");
  EXPECT_EQ(rejected.status, 417);
  EXPECT_THAT(rejected.body, HasSubstr(R"("reason":"EXPECTATION_FAILED")"));
}

TEST_F(HttpServerTest, DoesNotSendContinueToHttp10Clients) {
  Start();
  auto client = Connect();
  ASSERT_TRUE(client->Send("PUT /c HTTP/1.0\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n"));
  ASSERT_TRUE(client->Send("abc"));
  const auto response = client->Read();
  EXPECT_EQ(response.status, 200);
  EXPECT_EQ(response.body, "PUT /c abc");
  auto other = Connect();
  ASSERT_TRUE(other->Send("GET /d HTTP/1.0\r\nExpect: tea\r\n\r\n"));
  EXPECT_EQ(other->Read().status, 200);
}

TEST_F(HttpServerTest, HeadResponseHasNoBody) {
  Start();
  auto client = Connect();
  const auto response = client->Do("HEAD", "/x");
  EXPECT_EQ(response.status, 200);
  EXPECT_EQ(response.Header("Content-Length"), "8");
  EXPECT_EQ(client->Do("GET", "/y").body, "GET /y ");
}

TEST_F(HttpServerTest, ClosesNonKeepAliveConnections) {
  Start();
  auto client = Connect();
  const auto response = client->Do("GET", "/x", "", "Connection: close\r\n");
  EXPECT_EQ(response.Header("Connection"), "close");
  EXPECT_TRUE(client->IsClosed());
  auto old = Connect();
  ASSERT_TRUE(old->Send("GET /old HTTP/1.0\r\n\r\n"));
  EXPECT_EQ(old->Read().body, "GET /old ");
  EXPECT_TRUE(old->IsClosed());
}

TEST_F(HttpServerTest, RejectsOversizedBodyWithReadableError) {
  Start({.body_bytes_max = 1 << 20});
  // Rejected by Content-Length alone, whether or not the client goes on to send the body.
  const std::string body(8 << 20, 'x');
  for (const bool send_body : {false, true}) {
    auto client = Connect();
    ASSERT_TRUE(client->Send(
        fmt::format("PUT /big HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", body.size())));
    if (send_body) client->Send(body);
    const auto response = client->Read();
    EXPECT_EQ(response.status, 413) << send_body;
    EXPECT_THAT(response.body, HasSubstr("the body is larger than 1048576 bytes"));
    EXPECT_THAT(response.body, HasSubstr(R"("reason":"REQUEST_TOO_LARGE")"));
    client->ShutdownWrite();
    EXPECT_TRUE(client->IsClosed());
  }
  auto chunked = Connect();
  ASSERT_TRUE(chunked->Send(
      "PUT /big HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n800000\r\n"));
  chunked->Send(body);
  EXPECT_EQ(chunked->Read().status, 413);
  EXPECT_EQ(last_rejection_, 413);
  EXPECT_EQ(Connect()->Do("PUT", "/fits", std::string(1 << 20, 'y')).status, 200);
}

TEST_F(HttpServerTest, LimitsTotalSizeOfBufferedBodies) {
  Start({.body_bytes_max = 1 << 20, .total_body_bytes_max = 1 << 20});
  auto first = Connect();
  ASSERT_TRUE(first->Send(MakeRequest("PUT", "/defer", std::string(600 << 10, 'x'))));
  const HttpExchangePtr deferred = WaitForDeferred();
  EXPECT_EQ(Connect()->Do("PUT", "/second", std::string(600 << 10, 'x')).status, 429);
  deferred->Respond({.body = "done"});
  EXPECT_EQ(first->Read().body, "done");
  EXPECT_EQ(Connect()->Do("PUT", "/third", std::string(600 << 10, 'x')).status, 200);
}

TEST_F(HttpServerTest, RejectsOversizedHeader) {
  Start({.header_bytes_max = 4 << 10});
  auto client = Connect();
  ASSERT_TRUE(
      client->Send("GET / HTTP/1.1\r\nHost: x\r\nX: " + std::string(8 << 10, 'x') + "\r\n\r\n"));
  const auto response = client->Read();
  EXPECT_EQ(response.status, 431);
  EXPECT_THAT(response.body, HasSubstr(R"("reason":"HEADER_TOO_LARGE")"));
  auto target = Connect();
  ASSERT_TRUE(target->Send("GET /" + std::string(200 << 10, 'x') + " HTTP/1.1\r\n\r\n"));
  EXPECT_EQ(target->Read().status, 431);
}

TEST_F(HttpServerTest, RejectsMalformedHttp) {
  Start();
  for (const std::string bytes :
       {"hello\r\n\r\n", "GET / HTTP/9.9\r\n\r\n", "GET  HTTP/1.1\r\n\r\n",
        "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: -1\r\n\r\n",
        "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabc",
        "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\nabc",
        "PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
        "PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: gzip\r\n\r\nabc",
        "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03 tls\r\n\r\n"}) {
    auto client = Connect();
    ASSERT_TRUE(client->Send(bytes));
    EXPECT_EQ(client->Read().status, 400) << bytes;
    EXPECT_EQ(last_rejection_.exchange(0), 400);
  }
  auto compressed = Connect();
  EXPECT_EQ(compressed->Do("PUT", "/", "abc", "Content-Encoding: br\r\n").status, 415);
}

TEST_F(HttpServerTest, ErrorNamesTheInvalidHeader) {
  Start();
  const auto error_body = [&](const std::string& headers) {
    auto client = Connect();
    EXPECT_TRUE(client->Send("PUT / HTTP/1.1\r\n" + headers + "\r\n0\r\n\r\n"));
    const auto response = client->Read();
    EXPECT_EQ(response.status, 400) << headers;
    return response.body;
  };
  const std::string chunked = "Transfer-Encoding: chunked\r\n";
  EXPECT_THAT(error_body(chunked), HasSubstr("no Host header"));
  EXPECT_THAT(error_body("Host: x\r\nHost: x\r\n" + chunked),
              HasSubstr("more than one Host header"));
  for (const std::string codings :
       {"Transfer-Encoding: gzip, chunked\r\n", "Transfer-Encoding: chunked, chunked\r\n",
        "Transfer-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n",
        "Transfer-Encoding: identity, chunked\r\n"}) {
    EXPECT_THAT(error_body("Host: x\r\n" + codings),
                HasSubstr("only supported transfer encoding is chunked"))
        << codings;
  }
}

TEST_F(HttpServerTest, SkipsAnEmptyLineBeforeARequest) {
  Start();
  auto client = Connect();
  for (const bool pipelined : {false, true}) {
    ASSERT_TRUE(client->Send("\r\n" + MakeRequest("PUT", "/1", "abc") +
                             (pipelined ? "\r\n" + MakeRequest("GET", "/2", "") : "")));
    EXPECT_EQ(client->Read().body, "PUT /1 abc");
    if (!pipelined) continue;
    EXPECT_EQ(client->Read().body, "GET /2 ");
  }
  ASSERT_TRUE(client->Send("\r\n\r\n" + MakeRequest("GET", "/3", "")));
  EXPECT_EQ(client->Read().status, 400);
}

TEST_F(HttpServerTest, EmptyLineAfterBodyDoesNotStartRequest) {
  Start({.header_timeout = milliseconds(100)});
  for (const bool in_one_write : {true, false}) {
    auto client = Connect();
    const std::string request = MakeRequest("PUT", "/1", "abc");
    ASSERT_TRUE(client->Send(in_one_write ? request + "\r\n" : request));
    EXPECT_EQ(client->Read().body, "PUT /1 abc");
    ASSERT_TRUE(client->Send(in_one_write ? "" : "\r\n"));
    SystemRuntime().SleepFor(milliseconds(300));
    EXPECT_EQ(client->Do("GET", "/2").body, "GET /2 ") << in_one_write;
    EXPECT_EQ(last_rejection_, 0);
  }
}

TEST_F(HttpServerTest, RejectsTruncatedRequest) {
  Start();
  for (const std::string bytes : {"GET / HT", "GET / HTTP/1.1\r\nHost: x\r\n",
                                  "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nabc"}) {
    auto client = Connect();
    ASSERT_TRUE(client->Send(bytes));
    client->ShutdownWrite();
    const auto response = client->Read();
    EXPECT_EQ(response.status, 400) << bytes;
    EXPECT_THAT(response.body, HasSubstr("ended before it was complete"));
    EXPECT_TRUE(client->IsClosed());
  }
}

TEST_F(HttpServerTest, TimesOutSlowClients) {
  Start({.idle_timeout = milliseconds(100),
         .header_timeout = milliseconds(100),
         .body_timeout = milliseconds(100)});
  auto idle_client = Connect();
  EXPECT_TRUE(idle_client->IsClosed());
  auto header = Connect();
  ASSERT_TRUE(header->Send("GET / HTTP/1.1\r\n"));
  EXPECT_EQ(header->Read().status, 408);
  auto body = Connect();
  ASSERT_TRUE(body->Send("PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nabc"));
  const auto late = body->Read();
  EXPECT_EQ(late.status, 408);
  EXPECT_THAT(late.body, HasSubstr(R"("reason":"REQUEST_TIMEOUT")"));
  EXPECT_EQ(last_rejection_, 408);
}

TEST_F(HttpServerTest, DetectsTimeoutThatCoincidesWithIncomingData) {
  Start({.thread_count = 1,
         .body_bytes_max = 300 << 10,
         .header_timeout = milliseconds(300),
         .body_timeout = milliseconds(300)});
  // Sends a request in two parts and returns the response status. In between, a "/block" request
  // stalls the server's only event loop until the timeout has passed. When the loop resumes, it
  // finds both the expired timer and the data in `rest`.
  const auto send_in_two_parts = [&](const std::string& begin, const std::string& rest) {
    auto client = Connect();
    EXPECT_TRUE(client->Send(begin));
    SystemRuntime().SleepFor(milliseconds(20));
    auto other = Connect();
    EXPECT_TRUE(other->Send(MakeRequest("GET", "/block", "")));
    SystemRuntime().SleepFor(milliseconds(20));
    EXPECT_TRUE(client->Send(rest));
    return client->Read().status;
  };
  const std::string put = "PUT / HTTP/1.1\r\nHost: x\r\n";
  // These requests stay incomplete, so they time out, even though `rest` takes several reads.
  EXPECT_EQ(send_in_two_parts(put + "X: ", std::string(4 << 10, 'x')), 408);
  EXPECT_EQ(send_in_two_parts(put + "Content-Length: 250000\r\n\r\n", std::string(200'000, 'x')),
            408);
  // These do not time out: the server reads `rest` first, and that is enough for it to respond.
  EXPECT_EQ(send_in_two_parts(put + "Content-Length: 600\r\n\r\n", std::string(600, 'x')), 200);
  EXPECT_EQ(send_in_two_parts(put + "Transfer-Encoding: chunked\r\n\r\n1\r\n", "a\r\nfffff\r\n"),
            413);
}

TEST_F(HttpServerTest, DisconnectsClientsThatDoNotRead) {
  Start({.write_timeout = milliseconds(5)});
  auto client = Connect();
  ASSERT_EQ(client->Do("GET", "/").status, 200);
  ASSERT_EQ(server_->connection_count(), 1u);
  ASSERT_TRUE(client->Send(MakeRequest("GET", "/large", "")));
  Eventually([&] { return server_->connection_count() <= 0; });
  EXPECT_EQ(server_->connection_count(), 0u);
}

TEST_F(HttpServerTest, WriteTimeoutFiresWhenClientMakesNoProgress) {
  // write_timeout limits both the time without progress and the time per MiB of the response. The
  // per-MiB limit allows about 3.3 s for this 32 MiB response. If the connection closes within 3 s,
  // the cause must therefore be the lack of progress.
  Start({.write_timeout = milliseconds(100)});
  auto client = Connect();
  ASSERT_TRUE(client->Send(MakeRequest("GET", "/large", "")));
  ASSERT_TRUE(client->Peek());
  const TimePoint begin = SystemRuntime().Now();
  WaitForConnectionsAtMost(0);
  EXPECT_LT(SystemRuntime().Now() - begin, milliseconds(3'000));
}

TEST_F(HttpServerTest, LimitsTotalSizeOfUnreadResponses) {
  Start({.total_response_bytes_max = 48 << 20});  // One and a half large responses.
  auto first = Connect();
  ASSERT_TRUE(first->Send(MakeRequest("GET", "/large", "")));
  ASSERT_TRUE(first->Peek());
  auto second = Connect();
  const auto rejected = second->Do("GET", "/large");
  EXPECT_EQ(rejected.status, 429);
  EXPECT_THAT(rejected.body, HasSubstr(R"("reason":"OVERLOADED")"));
  EXPECT_EQ(rejected.Header("Retry-After"), "1");
  EXPECT_EQ(last_rejection_, 429);
  // The connection stays open, and small responses are not affected.
  EXPECT_EQ(second->Do("GET", "/small").body, "GET /small ");
  EXPECT_EQ(first->Read().body.size(), 32u << 20);
  EXPECT_EQ(second->Do("GET", "/large").body.size(), 32u << 20);
  // A disconnect also releases the reserved bytes.
  ASSERT_TRUE(first->Send(MakeRequest("GET", "/large", "")));
  ASSERT_TRUE(first->Peek());
  first.reset();
  WaitForConnectionsAtMost(1);
  EXPECT_EQ(second->Do("GET", "/large").status, 200);
}

TEST_F(HttpServerTest, SendsSingleResponseLargerThanLimit) {
  Start({.total_response_bytes_max = 1 << 20});
  EXPECT_EQ(Connect()->Do("GET", "/large").body.size(), 32u << 20);
}

TEST_F(HttpServerTest, RejectsConnectionsOverLimit) {
  Start({.connections_max = 2});
  auto first = Connect();
  auto second = Connect();
  ASSERT_EQ(first->Do("GET", "/1").status, 200);
  ASSERT_EQ(second->Do("GET", "/2").status, 200);
  auto third = Connect();
  const auto response = third->Do("GET", "/3");
  EXPECT_EQ(response.status, 503);
  EXPECT_THAT(response.body, HasSubstr("too many connections"));
  third.reset();
  first.reset();
  Eventually([&] { return server_->connection_count() <= 1; });
  EXPECT_EQ(Connect()->Do("GET", "/4").status, 200);
  EXPECT_EQ(second->Do("GET", "/5").status, 200);
}

TEST_F(HttpServerTest, Returns500WhenHandlerThrowsOrDropsRequest) {
  Start();
  auto client = Connect();
  const auto thrown = client->Do("GET", "/throw");
  EXPECT_EQ(thrown.status, 500);
  EXPECT_THAT(thrown.body, HasSubstr("the handler threw"));
  EXPECT_EQ(client->Do("GET", "/drop").status, 500);
  EXPECT_EQ(client->Do("GET", "/ok").status, 200);
}

TEST_F(HttpServerTest, RespondWorksFromAnotherThreadAndIgnoresSecondCall) {
  Start();
  auto client = Connect();
  ASSERT_TRUE(client->Send(MakeRequest("GET", "/defer", "")));
  HttpExchangePtr deferred = WaitForDeferred();
  Thread thread("responder", ThreadPriority::kNormal, [&] {
    deferred->Respond({.body = "first"});
    deferred->Respond({.body = "second"});
  });
  thread.Join();
  EXPECT_EQ(client->Read().body, "first");
  EXPECT_EQ(client->Do("GET", "/next").body, "GET /next ");
}

TEST_F(HttpServerTest, SurvivesDisconnectBeforeResponse) {
  Start();
  auto client = Connect();
  ASSERT_TRUE(client->Send(MakeRequest("GET", "/defer", "")));
  const HttpExchangePtr deferred = WaitForDeferred();
  client.reset();
  deferred->Respond({.body = std::string(1 << 20, 'x')});
  EXPECT_EQ(Connect()->Do("GET", "/ok").status, 200);
}

TEST_F(HttpServerTest, DetectsClientDisconnect) {
  Start();
  auto closing_client = Connect();
  closing_client->Send(MakeRequest("PUT", "/defer", "x") + "\r\n");
  const HttpExchangePtr abandoned = WaitForDeferred();
  auto open_client = Connect();
  open_client->Send(MakeRequest("GET", "/defer", ""));
  const HttpExchangePtr waiting = WaitForDeferred();
  EXPECT_FALSE(*abandoned->client_disconnected());
  closing_client.reset();
  const TimePoint until = SystemRuntime().Now() + std::chrono::seconds(10);
  while (!*abandoned->client_disconnected() && SystemRuntime().Now() < until) {
    SystemRuntime().SleepFor(milliseconds(1));
  }
  EXPECT_TRUE(*abandoned->client_disconnected());
  // A pipelined request is not mistaken for a disconnect.
  open_client->Send(MakeRequest("GET", "/next", ""));
  SystemRuntime().SleepFor(milliseconds(50));
  EXPECT_FALSE(*waiting->client_disconnected());
  waiting->Respond({.body = "first"});
  EXPECT_EQ(open_client->Read().body, "first");
  EXPECT_EQ(open_client->Read().body, "GET /next ");
}

TEST_F(HttpServerTest, StopLetsRequestsFinish) {
  Start();
  auto busy = Connect();
  auto idle = Connect();
  ASSERT_EQ(idle->Do("GET", "/").status, 200);
  ASSERT_TRUE(busy->Send(MakeRequest("GET", "/defer", "")));
  const HttpExchangePtr deferred = WaitForDeferred();
  Thread stopper("stopper", ThreadPriority::kNormal, [&] { server_->Stop(); });
  EXPECT_TRUE(idle->IsClosed());
  deferred->Respond({.body = "finished"});
  const auto response = busy->Read();
  EXPECT_EQ(response.body, "finished");
  EXPECT_EQ(response.Header("Connection"), "close");
  busy.reset();
  stopper.Join();
}

TEST_F(HttpServerTest, StopDoesNotWaitForStalledClients) {
  Start({.drain_timeout = std::chrono::hours(1), .drain_io_timeout = milliseconds(100)});
  // Each client stalls: it either leaves a request incomplete or does not read a large response.
  const std::vector<std::string> stalled_requests = {
      "GET / HT",
      "PUT / HTTP/1.1\r\nHost: x\r\n",
      "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nabc",
      "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n",
      "PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n",
      MakeRequest("GET", "/large", ""),
      MakeRequest("PUT", "/", "abc") + "GET /"};
  std::vector<std::unique_ptr<TestClient>> clients;
  for (const std::string& bytes : stalled_requests) {
    clients.push_back(Connect());
    ASSERT_TRUE(clients.back()->Send(bytes));
  }
  ASSERT_TRUE(clients[3]->Peek());
  ASSERT_TRUE(clients[5]->Peek());
  ASSERT_TRUE(clients[6]->Peek());
  server_->Stop();
}

TEST_F(HttpServerTest, StopWaitsForTheRestOfARequest) {
  Start({.thread_count = 1, .drain_io_timeout = std::chrono::hours(1)});
  auto late = Connect();
  ASSERT_TRUE(
      late->Send("PUT /late HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n"
                 "Expect: 100-continue\r\n\r\n"));
  ASSERT_EQ(late->Read().status, 100);
  auto idle = Connect();
  ASSERT_EQ(idle->Do("GET", "/").status, 200);
  Thread stopper("stopper", ThreadPriority::kNormal, [&] { server_->Stop(); });
  EXPECT_TRUE(idle->IsClosed());  // The server is now draining.
  EXPECT_TRUE(late->Send("abc"));
  EXPECT_EQ(late->Read().body, "PUT /late abc");
  late.reset();
  idle.reset();
  stopper.Join();
}

TEST_F(HttpServerTest, StopClosesConnectionsAfterDrainTimeout) {
  Start({.drain_timeout = milliseconds(50)});
  auto busy = Connect();
  ASSERT_TRUE(busy->Send(MakeRequest("GET", "/defer", "")));
  const HttpExchangePtr deferred = WaitForDeferred();
  server_->Stop();
  EXPECT_TRUE(busy->IsClosed());
  deferred->Respond({.body = "too late"});
  deferred->Run([] { FAIL() << "ran after the server stopped"; });
}

TEST_F(HttpServerTest, ServesTls) {
  Start({.tls = *net::TlsContext::Make(vectron::testing::CertificateAuthority().Issue("DNS:x"))});
  const net::OwnedFd fd = vectron::testing::Connect(server_->port());
  const std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  const std::shared_ptr<SSL> ssl(SSL_new(context.get()), SSL_free);
  SSL_set_fd(ssl.get(), fd.get());
  SSL_set_alpn_protos(ssl.get(), reinterpret_cast<const unsigned char*>("\2h2\10http/1.1"), 12);
  ASSERT_EQ(SSL_connect(ssl.get()), 1);
  const unsigned char* protocol = nullptr;
  unsigned protocol_bytes = 0;
  SSL_get0_alpn_selected(ssl.get(), &protocol, &protocol_bytes);
  EXPECT_EQ(std::string(protocol, protocol + protocol_bytes), "http/1.1");

  const std::string body(100'000, 'x');
  const std::string requests =
      MakeRequest("PUT", "/1", body) + MakeRequest("GET", "/2", "", "Connection: close\r\n");
  ASSERT_GT(SSL_write(ssl.get(), requests.data(), static_cast<int>(requests.size())), 0);
  std::string responses;
  char bytes[4096];
  int count = 0;
  while ((count = SSL_read(ssl.get(), bytes, sizeof(bytes))) > 0) responses.append(bytes, count);
  EXPECT_EQ(SSL_get_error(ssl.get(), count), SSL_ERROR_ZERO_RETURN) << "no close_notify";
  EXPECT_NE(responses.find("PUT /1 " + body), std::string::npos);
  EXPECT_TRUE(responses.ends_with("GET /2 "));
  const auto plaintext = Connect()->Do("GET", "/plaintext");
  EXPECT_EQ(plaintext.status, 400);
  EXPECT_NE(plaintext.body.find("this port requires TLS"), std::string::npos);
}

TEST(HttpServerStartTest, ReportsListenErrors) {
  for (const std::string listen :
       {"", "localhost", ":80", "127.0.0.1:x", "127.0.0.1:70000", "::1", "[::1:80", "::1:80"}) {
    HttpServer server({.listen = listen}, [](const HttpExchangePtr&) {}, &SystemRuntime());
    EXPECT_EQ(ReasonOf(server.Start()), Reason::kInvalidArgument) << listen;
  }
  HttpServer first({.listen = "127.0.0.1:0"}, [](const HttpExchangePtr&) {}, &SystemRuntime());
  ASSERT_TRUE(first.Start().ok());
  const std::string used_address = fmt::format("127.0.0.1:{}", first.port());
  HttpServer second({.listen = used_address}, [](const HttpExchangePtr&) {}, &SystemRuntime());
  const Status status = second.Start();
  EXPECT_EQ(ReasonOf(status), Reason::kUnavailable);
  EXPECT_THAT(std::string(status.message()), HasSubstr("cannot listen on " + used_address));
}

}  // namespace
}  // namespace vectron::api::rest
