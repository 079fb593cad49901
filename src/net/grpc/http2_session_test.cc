#include "net/grpc/http2_session.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "base/runtime.h"
#include "net/grpc/status.h"
#include "net/testing/http2_peer.h"

// Tests Http2Session against an in-memory nghttp2 client.

namespace vectron::net {
namespace {

using ::testing::HasSubstr;
using vectron::testing::Http2Peer;
using vectron::testing::WithGrpcPrefix;
using Kind = CallEvent::Kind;

constexpr size_t kMessageBytesMax = 4 << 20;
constexpr char kEcho[] = "/test.Echo/Echo";

// A fake ServerCall. Casting a Call* to ServerCall* is safe because Http2Session only passes that
// pointer back in events and never dereferences it.
struct Call {
  Call(int32_t id, CallMetadata call_metadata)
      : metadata(std::move(call_metadata)),
        stream(reinterpret_cast<ServerCall*>(this), id, kMessageBytesMax, SystemRuntime().Now()) {}

  const CallMetadata metadata;
  Http2Stream stream;
  std::string message;  // The last message read.
  std::vector<Kind> events;
};

class Http2SessionTest : public ::testing::Test {
 protected:
  explicit Http2SessionTest(uint32_t window_bytes = 65'535) : peer_(window_bytes) {}
  ~Http2SessionTest() override {
    session_.Close();
    CollectEvents();
    for (const auto& call : calls_) {
      const auto is_terminal = [](Kind kind) {
        return kind == Kind::kClosed || kind == Kind::kAborted;
      };
      EXPECT_EQ(std::count_if(call->events.begin(), call->events.end(), is_terminal), 1);
    }
    EXPECT_EQ(received_bytes_.used(), 0u);
  }

  void CollectEvents() {
    for (const CallEvent& event : session_.TakeEvents()) {
      reinterpret_cast<Call*>(event.call)->events.push_back(event.kind);
    }
  }
  // Passes bytes in both directions until neither side has anything to send.
  void Exchange() {
    for (;;) {
      const std::string requests = peer_.TakeOutput();
      EXPECT_TRUE(session_.Receive(requests));
      std::string responses;
      session_.Send(1 << 20, &responses);
      if (!responses.empty()) peer_.Receive(responses);
      CollectEvents();
      if (requests.empty() && responses.empty()) return;
    }
  }
  Call& AcceptedCall(size_t i = 0) {
    EXPECT_LT(i, calls_.size());
    return *calls_.at(i);
  }
  // Reads and returns the call's next message.
  std::string Read(Call* call) {
    session_.Read(&call->stream, &call->message);
    CollectEvents();
    EXPECT_EQ(call->events.back(), Kind::kRead);
    return call->message;
  }

  FairShare received_bytes_{8 << 20};
  std::vector<std::unique_ptr<Call>> calls_;
  Http2Session session_{{.message_bytes_max = kMessageBytesMax, .streams_max = 8},
                        &received_bytes_,
                        [this](int32_t id, CallMetadata metadata) {
                          calls_.push_back(std::make_unique<Call>(id, std::move(metadata)));
                          return &calls_.back()->stream;
                        }};
  Http2Peer peer_;
};

TEST_F(Http2SessionTest, ServesACall) {
  auto headers = Http2Peer::GrpcHeaders(kEcho);
  headers.emplace_back("grpc-timeout", "1500m");
  const int32_t id = peer_.Request(headers, WithGrpcPrefix("hello"));
  Exchange();
  Call& call = AcceptedCall();
  EXPECT_EQ(call.metadata.method, kEcho);
  EXPECT_EQ(call.metadata.timeout, std::chrono::milliseconds(1500));
  EXPECT_EQ(Read(&call), "hello");
  session_.WriteAndFinish(&call.stream, "response");
  Exchange();
  const Http2Peer::Response& response = peer_.response(id);
  EXPECT_EQ(response.headers.at(":status"), "200");
  EXPECT_EQ(response.headers.at("content-type"), "application/grpc");
  EXPECT_EQ(response.body, WithGrpcPrefix("response"));
  EXPECT_EQ(response.headers.at("grpc-status"), "0");
  EXPECT_TRUE(response.closed);
  EXPECT_EQ(response.error, 0u);
  EXPECT_EQ(call.events.back(), Kind::kClosed);
  EXPECT_EQ(session_.call_count(), 0u);
}

TEST_F(Http2SessionTest, StreamsMessagesBothWays) {
  const int32_t id =
      peer_.Request(Http2Peer::GrpcHeaders(kEcho),
                    WithGrpcPrefix("1") + WithGrpcPrefix("2") + WithGrpcPrefix(""), true);
  Exchange();
  Call& call = AcceptedCall();
  EXPECT_EQ(Read(&call), "1");
  session_.Write(&call.stream, "one");
  Exchange();
  EXPECT_EQ(call.events.back(), Kind::kWritten);
  EXPECT_EQ(peer_.response(id).body, WithGrpcPrefix("one"));
  EXPECT_EQ(Read(&call), "2");
  EXPECT_EQ(Read(&call), "");
  // The next message has not arrived yet.
  session_.Read(&call.stream, &call.message);
  Exchange();
  EXPECT_EQ(call.events.back(), Kind::kRead);
  const size_t event_count = call.events.size();
  peer_.Send(id, WithGrpcPrefix("three"));
  Exchange();
  ASSERT_EQ(call.events.size(), event_count + 1);
  EXPECT_EQ(call.message, "three");
  session_.Read(&call.stream, &call.message);
  CollectEvents();
  EXPECT_EQ(call.events.back(), Kind::kReadFailed);
  session_.Write(&call.stream, "two");
  Exchange();
  session_.Finish(&call.stream, {absl::StatusCode::kAborted, "enough \xc3\xa9"});
  Exchange();
  EXPECT_EQ(peer_.response(id).body, WithGrpcPrefix("one") + WithGrpcPrefix("two"));
  EXPECT_EQ(peer_.response(id).headers.at("grpc-status"), "10");
  EXPECT_EQ(peer_.response(id).headers.at("grpc-message"), "enough %C3%A9");
  EXPECT_EQ(call.events.back(), Kind::kClosed);
}

TEST_F(Http2SessionTest, CallCanFinishBeforeRequestEnds) {
  const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("1"), true);
  Exchange();
  Call& call = AcceptedCall();
  session_.Finish(&call.stream, {absl::StatusCode::kNotFound, "not found"});
  Exchange();
  EXPECT_EQ(peer_.response(id).headers.at("grpc-status"), "5");
  EXPECT_EQ(call.events.back(), Kind::kClosed);
  // RST_STREAM with NO_ERROR asks the client to stop sending.
  EXPECT_TRUE(peer_.response(id).closed);
  EXPECT_EQ(peer_.response(id).error, static_cast<uint32_t>(NGHTTP2_NO_ERROR));
}

TEST_F(Http2SessionTest, RejectsNonGrpcRequests) {
  const auto headers_with = [](const std::string& name, const std::string& value) {
    auto headers = Http2Peer::GrpcHeaders(kEcho);
    for (auto& [key, old] : headers) {
      if (key == name) old = value;
    }
    return headers;
  };
  const int32_t html = peer_.Request(headers_with("content-type", "text/html"), "");
  const int32_t web = peer_.Request(headers_with("content-type", "application/grpc-web"), "");
  const int32_t get = peer_.Request(headers_with(":method", "GET"), "");
  auto long_headers = Http2Peer::GrpcHeaders(kEcho);
  long_headers.emplace_back("x", std::string(20'000, 'x'));
  const int32_t large = peer_.Request(long_headers, "");
  const int32_t proto = peer_.Request(headers_with("content-type", "application/grpc+proto"), "");
  Exchange();
  EXPECT_EQ(peer_.response(html).headers.at(":status"), "415");
  EXPECT_EQ(peer_.response(web).headers.at(":status"), "415");
  EXPECT_EQ(peer_.response(get).headers.at(":status"), "405");
  EXPECT_EQ(peer_.response(large).headers.at(":status"), "431");
  EXPECT_FALSE(peer_.response(proto).ended);
  ASSERT_EQ(calls_.size(), 1u);
}

TEST_F(Http2SessionTest, ReportsInvalidMessages) {
  const auto status_of = [&](std::string body) {
    const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), std::move(body));
    Exchange();
    Call& call = *calls_.back();
    session_.Read(&call.stream, &call.message);
    CollectEvents();
    EXPECT_EQ(call.events.back(), Kind::kReadFailed);
    session_.Finish(&call.stream, {absl::StatusCode::kOk, ""});
    Exchange();
    const auto& headers = peer_.response(id).headers;
    return headers.at("grpc-status") + " " + headers.at("grpc-message");
  };
  EXPECT_THAT(status_of(std::string("\0\x7f\0\0\0", 5) + "x"), HasSubstr("8 the message has"));
  EXPECT_THAT(status_of(std::string("\1\0\0\0\1x", 6)), HasSubstr("12 compressed messages"));
  EXPECT_THAT(status_of(std::string("\0\0\0\0\2x", 6)),
              HasSubstr("3 the request ends in the middle of"));
}

TEST_F(Http2SessionTest, ReadFailsOnEmptyRequestBody) {
  peer_.Request(Http2Peer::GrpcHeaders(kEcho), "");
  Exchange();
  Call& call = AcceptedCall();
  session_.Read(&call.stream, &call.message);
  CollectEvents();
  EXPECT_EQ(call.events.back(), Kind::kReadFailed);
}

TEST_F(Http2SessionTest, FlowControlHoldsBackUnreadMessages) {
  std::string body;
  for (int i = 0; i < 64; ++i)
    body += WithGrpcPrefix(std::string(100'000, static_cast<char>('a' + i)));
  const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), body, true);
  const int32_t other = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("small"));
  Exchange();
  // The server buffers only the first message plus one flow-control window (1 MiB).
  EXPECT_LT(received_bytes_.used(), 1'400'000u);
  EXPECT_GT(peer_.unsent_bytes(id), 4'000'000u);
  // Other streams are not blocked.
  EXPECT_EQ(Read(&AcceptedCall(1)), "small");
  session_.WriteAndFinish(&AcceptedCall(1).stream, "");
  Exchange();
  EXPECT_TRUE(peer_.response(other).closed);
  for (int i = 0; i < 64; ++i) {
    ASSERT_EQ(Read(&AcceptedCall()), std::string(100'000, static_cast<char>('a' + i))) << i;
    Exchange();
  }
  EXPECT_EQ(peer_.unsent_bytes(id), 0u);
  EXPECT_EQ(received_bytes_.used(), 0u);
}

TEST_F(Http2SessionTest, BuffersManySmallMessages) {
  std::string body;
  constexpr int kCount = 150'000;
  for (int i = 0; i < kCount; ++i) body += WithGrpcPrefix("");
  peer_.Request(Http2Peer::GrpcHeaders(kEcho), body);
  Exchange();
  for (int i = 0; i < kCount; ++i) {
    ASSERT_EQ(Read(&AcceptedCall()), "");
    AcceptedCall().events.pop_back();
  }
  session_.Read(&AcceptedCall().stream, &AcceptedCall().message);
  CollectEvents();
  EXPECT_EQ(AcceptedCall().events.back(), Kind::kReadFailed);
}

TEST_F(Http2SessionTest, BoundsTotalBufferedRequestBytes) {
  std::vector<int32_t> ids;
  for (int i = 0; i < 4; ++i) {
    ids.push_back(
        peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix(std::string(3 << 20, 'x'))));
  }
  Exchange();
  EXPECT_LE(received_bytes_.used(), size_t{9} << 20);
  int refused = 0;
  for (int i = 0; i < 4; ++i) {
    Call& call = AcceptedCall(static_cast<size_t>(i));
    session_.Read(&call.stream, &call.message);
    CollectEvents();
    session_.Finish(&call.stream, GrpcStatus::Ok());
    Exchange();
    const std::string& status =
        peer_.response(ids[static_cast<size_t>(i)]).headers.at("grpc-status");
    if (call.events[1] == Kind::kReadFailed) {
      ++refused;
      EXPECT_EQ(status, "8");
    } else {
      EXPECT_EQ(status, "0");
    }
  }
  EXPECT_GE(refused, 1);
  EXPECT_LE(refused, 3);
}

TEST_F(Http2SessionTest, NotifiesCallOfClientCancellation) {
  const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("x"), true);
  Exchange();
  Call& call = AcceptedCall();
  EXPECT_EQ(Read(&call), "x");
  session_.Read(&call.stream, &call.message);
  peer_.Reset(id);
  Exchange();
  EXPECT_EQ(call.events,
            (std::vector<Kind>{Kind::kAccepted, Kind::kRead, Kind::kReadFailed, Kind::kAborted}));
  // The handler must call Finish even after a cancellation. Until it does, reads and writes fail.
  session_.Write(&call.stream, "x");
  session_.Read(&call.stream, &call.message);
  session_.Finish(&call.stream, GrpcStatus::Ok());
  Exchange();
  EXPECT_THAT(call.events, ::testing::IsSupersetOf({Kind::kWriteFailed, Kind::kReadFailed}));
}

TEST_F(Http2SessionTest, CloseAbortsInFlightCall) {
  peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("x"), true);
  Exchange();
  session_.Close();
  CollectEvents();
  EXPECT_EQ(AcceptedCall().events.back(), Kind::kAborted);
  EXPECT_TRUE(session_.IsFinished());
  session_.Finish(&AcceptedCall().stream, GrpcStatus::Ok());
  session_.Ping();
  session_.GoAway();
  std::string out;
  session_.Send(1'000, &out);
  EXPECT_EQ(out, "");
}

TEST_F(Http2SessionTest, AbortsTimedOutCalls) {
  auto headers = Http2Peer::GrpcHeaders(kEcho);
  headers.emplace_back("grpc-timeout", "10S");
  const int32_t expired = peer_.Request(headers, WithGrpcPrefix("x"));
  const int32_t stalled = peer_.Request(Http2Peer::GrpcHeaders(kEcho), "\0\0", true);
  const int32_t valid_stream =
      peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("x"), true);
  Exchange();
  const TimePoint now = SystemRuntime().Now();
  session_.AbortTimedOut(now + std::chrono::seconds(8), std::chrono::seconds(60));
  Exchange();
  EXPECT_EQ(session_.call_count(), 3u);
  session_.AbortTimedOut(now + std::chrono::seconds(20), std::chrono::seconds(15));
  Exchange();
  EXPECT_EQ(peer_.response(expired).headers.at("grpc-status"), "4");
  EXPECT_EQ(peer_.response(stalled).headers.at("grpc-status"), "1");
  EXPECT_EQ(AcceptedCall(0).events.back(), Kind::kAborted);
  EXPECT_EQ(AcceptedCall(1).events.back(), Kind::kAborted);
  EXPECT_FALSE(peer_.response(valid_stream).ended);
}

TEST_F(Http2SessionTest, GoAwayWaitsForInFlightCalls) {
  const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("x"));
  Exchange();
  session_.GoAway();
  // This request is sent before the client has seen GOAWAY.
  const int32_t late = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("x"));
  Exchange();
  EXPECT_TRUE(peer_.goaway_received());
  EXPECT_EQ(calls_.size(), 1u);
  EXPECT_FALSE(session_.IsFinished());
  session_.WriteAndFinish(&AcceptedCall().stream, "done");
  Exchange();
  EXPECT_EQ(peer_.response(id).body, WithGrpcPrefix("done"));
  EXPECT_EQ(peer_.response(id).headers.at("grpc-status"), "0");
  EXPECT_TRUE(peer_.response(late).closed);
  EXPECT_FALSE(peer_.response(late).headers.contains("grpc-status"));
  EXPECT_TRUE(session_.IsFinished());
}

TEST_F(Http2SessionTest, LimitsConcurrentStreams) {
  Exchange();
  std::vector<int32_t> ids;
  for (int i = 0; i < 12; ++i) {
    ids.push_back(peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("x"), true));
  }
  Exchange();
  EXPECT_EQ(session_.call_count(), 8u);
}

TEST_F(Http2SessionTest, DetectsNonHttp2Client) {
  EXPECT_FALSE(session_.Receive("GET / HTTP/1.1\r\nHost: x\r\n\r\n"));
}

TEST_F(Http2SessionTest, ProtocolErrorEndsConnection) {
  Exchange();
  // A DATA frame on an idle stream (RFC 9113, section 5.1).
  EXPECT_TRUE(session_.Receive(std::string("\0\0\1\0\0\0\0\0\x63x", 10)));
  Exchange();
  EXPECT_TRUE(peer_.goaway_received());
  EXPECT_TRUE(session_.IsFinished());
}

TEST_F(Http2SessionTest, AssemblesMessagesOnlyOnDemand) {
  const std::string large = WithGrpcPrefix(std::string(3 << 20, 'x'));
  const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("1"), true);
  Exchange();
  EXPECT_EQ(Read(&AcceptedCall()), "1");
  peer_.Send(id, large, true);
  Exchange();
  EXPECT_LE(received_bytes_.used(), size_t{1} << 20);
  session_.Read(&AcceptedCall().stream, &AcceptedCall().message);
  Exchange();
  EXPECT_EQ(AcceptedCall().message.size(), size_t{3} << 20);
  // Data that arrives after the call has finished is discarded.
  session_.WriteAndFinish(&AcceptedCall().stream, "x");
  peer_.Send(id, large, true);
  Exchange();
  EXPECT_EQ(received_bytes_.used(), 0u);
  EXPECT_EQ(AcceptedCall().events.back(), Kind::kClosed);
}

TEST_F(Http2SessionTest, IncompleteMessageTimesOut) {
  const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("1"), true);
  Exchange();
  EXPECT_EQ(Read(&AcceptedCall()), "1");
  session_.Read(&AcceptedCall().stream, &AcceptedCall().message);
  const TimePoint now = SystemRuntime().Now();
  const std::chrono::seconds request_timeout(60);
  // A stream may stay idle between messages indefinitely.
  session_.AbortTimedOut(now + std::chrono::hours(1), request_timeout);
  peer_.Send(id, WithGrpcPrefix("second").substr(0, 7), true);
  Exchange();
  session_.AbortTimedOut(now + std::chrono::hours(2), request_timeout);
  session_.AbortTimedOut(now + std::chrono::hours(2) + request_timeout / 2, request_timeout);
  Exchange();
  EXPECT_EQ(session_.call_count(), 1u);
  session_.AbortTimedOut(now + std::chrono::hours(2) + request_timeout, request_timeout);
  Exchange();
  EXPECT_EQ(peer_.response(id).headers.at("grpc-status"), "1");
  EXPECT_EQ(AcceptedCall().events.back(), Kind::kAborted);
}

TEST_F(Http2SessionTest, AbortedStreamSendsStatusAfterMessages) {
  const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("1"), true);
  Exchange();
  EXPECT_EQ(Read(&AcceptedCall()), "1");
  session_.Write(&AcceptedCall().stream, "one");
  Exchange();
  session_.AbortAll({absl::StatusCode::kUnavailable, "stopping"});
  Exchange();
  EXPECT_EQ(peer_.response(id).body, WithGrpcPrefix("one"));
  EXPECT_EQ(peer_.response(id).headers.at("grpc-status"), "14");
  EXPECT_EQ(peer_.response(id).headers.at("grpc-message"), "stopping");
  EXPECT_TRUE(peer_.response(id).closed);
}

TEST_F(Http2SessionTest, ValidatesTimeoutHeader) {
  const auto headers_with = [](const std::string& timeout) {
    auto headers = Http2Peer::GrpcHeaders(kEcho);
    headers.emplace_back("grpc-timeout", timeout);
    return headers;
  };
  const int32_t invalid = peer_.Request(headers_with("-5m"), WithGrpcPrefix("x"));
  const int32_t expired_stream = peer_.Request(headers_with("0m"), WithGrpcPrefix("x"));
  const int32_t very_long = peer_.Request(headers_with("99999999H"), WithGrpcPrefix("x"));
  Exchange();
  EXPECT_EQ(peer_.response(invalid).headers.at("grpc-status"), "3");
  EXPECT_EQ(peer_.response(expired_stream).headers.at("grpc-status"), "4");
  EXPECT_FALSE(peer_.response(very_long).ended);
  ASSERT_EQ(calls_.size(), 1u);
  EXPECT_EQ(AcceptedCall().metadata.timeout, std::nullopt);
}

TEST_F(Http2SessionTest, TruncatesLongStatus) {
  const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("x"));
  Exchange();
  session_.Finish(&AcceptedCall().stream, {absl::StatusCode::kAborted, std::string(100'000, '%'),
                                           std::string(100'000, 'd')});
  Exchange();
  EXPECT_EQ(peer_.response(id).headers.at("grpc-status"), "10");
  EXPECT_LT(peer_.response(id).headers.at("grpc-message").size(), 8'000u);
  EXPECT_FALSE(peer_.response(id).headers.contains("grpc-status-details-bin"));
}

// Every request triggers an immediate response, and the client reads none of them.
TEST_F(Http2SessionTest, OutputQueueFillsWhenClientDoesNotRead) {
  EXPECT_TRUE(session_.Receive(peer_.TakeOutput()));
  EXPECT_FALSE(session_.IsOutputQueueFull());
  std::string requests;
  for (uint32_t id = 1; id < 12'000; id += 2) {
    // A HEADERS frame with END_HEADERS and three fields from the HPACK static table: POST http /.
    std::string frame("\0\0\3\1\4\0\0\0\0\x83\x86\x84", 12);
    frame[7] = static_cast<char>(id >> 8);
    frame[8] = static_cast<char>(id & 0xff);
    requests += frame;
  }
  EXPECT_TRUE(session_.Receive(requests));
  EXPECT_TRUE(session_.IsOutputQueueFull());
  std::string out;
  session_.Send(10 << 20, &out);
  EXPECT_FALSE(session_.IsOutputQueueFull());
}

class SmallWindowHttp2SessionTest : public Http2SessionTest {
 protected:
  SmallWindowHttp2SessionTest() : Http2SessionTest(1'000) {}
};

TEST_F(SmallWindowHttp2SessionTest, ResponseWaitsForWindowUpdate) {
  const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("x"));
  Exchange();
  Call& call = AcceptedCall();
  session_.WriteAndFinish(&call.stream, std::string(3'000, 'y'));
  Exchange();
  EXPECT_EQ(peer_.response(id).body.size(), 1'000u);
  EXPECT_FALSE(peer_.response(id).ended);
  EXPECT_EQ(call.events.back(), Kind::kAccepted);
  peer_.OpenWindow(id, 5'000);
  Exchange();
  EXPECT_EQ(peer_.response(id).body, WithGrpcPrefix(std::string(3'000, 'y')));
  EXPECT_EQ(peer_.response(id).headers.at("grpc-status"), "0");
  EXPECT_EQ(call.events.back(), Kind::kClosed);
}

// With these window sizes, even the 5-byte gRPC message prefix can be split across frames.
TEST(TinyWindowTest, SendsResponseThroughTinyWindow) {
  for (uint32_t window = 1; window <= 7; ++window) {
    FairShare received_bytes(1'000);
    std::unique_ptr<Call> call;
    Http2Session session({.message_bytes_max = 100, .streams_max = 1}, &received_bytes,
                         [&](int32_t stream, CallMetadata metadata) {
                           call = std::make_unique<Call>(stream, std::move(metadata));
                           return &call->stream;
                         });
    Http2Peer peer(window);
    const int32_t id = peer.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("x"));
    ASSERT_TRUE(session.Receive(peer.TakeOutput()));
    session.WriteAndFinish(&call->stream, "the response");
    for (int i = 0; i < 40 && !peer.response(id).closed; ++i) {
      std::string out;
      session.Send(1'000, &out);
      peer.Receive(out);
      peer.OpenWindow(id, static_cast<int>(window));
      ASSERT_TRUE(session.Receive(peer.TakeOutput()));
    }
    EXPECT_EQ(peer.response(id).body, WithGrpcPrefix("the response")) << window;
    EXPECT_EQ(peer.response(id).headers.at("grpc-status"), "0");
    session.Close();
  }
}

TEST_F(SmallWindowHttp2SessionTest, AbortResetsPartiallySentResponse) {
  const int32_t id = peer_.Request(Http2Peer::GrpcHeaders(kEcho), WithGrpcPrefix("x"));
  Exchange();
  Call& call = AcceptedCall();
  session_.WriteAndFinish(&call.stream, std::string(3'000, 'y'));
  Exchange();
  session_.AbortAll({absl::StatusCode::kUnavailable, "stopping"});
  Exchange();
  EXPECT_EQ(call.events.back(), Kind::kAborted);
  EXPECT_TRUE(peer_.response(id).closed);
  EXPECT_EQ(peer_.response(id).error, static_cast<uint32_t>(NGHTTP2_CANCEL));
}

}  // namespace
}  // namespace vectron::net
