#include <atomic>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/runtime.h"
#include "fuzz_target.h"
#include "net/grpc/http2_session.h"
#include "net/grpc/status.h"
#include "net/testing/http2_peer.h"

// Input: the bytes a client sends to the gRPC port, delivered in chunks. The server echoes each
// message, and finishes a call once the call has no more request messages. Checks that every call
// gets exactly one kClosed or kAborted event, and that the count of buffered request bytes returns
// to zero.

namespace {

using vectron::net::CallEvent;
using vectron::net::GrpcStatus;
using vectron::net::Http2Session;
using vectron::net::Http2Stream;
using vectron::testing::Http2Peer;
using vectron::testing::WithGrpcPrefix;

constexpr size_t kMessageBytesMax = 1 << 16;
constexpr size_t kReceivedBytesMax = 1 << 18;

// A stand-in for ServerCall. Casting it to ServerCall* is safe, because the session never
// dereferences that pointer.
struct Call {
  explicit Call(int32_t id)
      : stream(reinterpret_cast<vectron::net::ServerCall*>(this), id, kMessageBytesMax,
               vectron::SystemRuntime().Now()) {}

  Http2Stream stream;
  std::string message;
  bool is_reading = false;
  bool is_writing = false;
  bool input_ended = false;
  bool finished = false;
  bool closed = false;
};

class Server {
 public:
  ~Server() {
    session_.Close();
    Serve();
    for (const auto& call : calls_) {
      VECTRON_CHECK(call->closed && call->finished && !call->is_reading && !call->is_writing);
    }
    VECTRON_CHECK(received_bytes_.used() == 0);
  }

  void Receive(std::string_view bytes) {
    if (!session_.Receive(bytes)) return session_.Close();
    Serve();
    std::string out;
    session_.Send(1 << 20, &out);
    Serve();
    VECTRON_CHECK(received_bytes_.used() <= kReceivedBytesMax + (16 << 10) + bytes.size());
  }

 private:
  void Serve() {
    for (;;) {
      const auto events = session_.TakeEvents();
      if (events.empty()) return;
      for (const CallEvent& event : events) Serve(event.kind, reinterpret_cast<Call*>(event.call));
    }
  }

  void Serve(CallEvent::Kind kind, Call* call) {
    switch (kind) {
      case CallEvent::Kind::kAccepted:
        VECTRON_CHECK(!call->closed);
        return Read(call);
      case CallEvent::Kind::kRead:
        VECTRON_CHECK(std::exchange(call->is_reading, false));
        VECTRON_CHECK(call->message.size() <= kMessageBytesMax);
        call->is_writing = true;
        return session_.Write(&call->stream, call->message);
      case CallEvent::Kind::kReadFailed:
        VECTRON_CHECK(std::exchange(call->is_reading, false));
        call->input_ended = true;
        break;
      case CallEvent::Kind::kWritten:
        VECTRON_CHECK(std::exchange(call->is_writing, false));
        if (!call->finished) Read(call);
        break;
      case CallEvent::Kind::kWriteFailed:
        VECTRON_CHECK(std::exchange(call->is_writing, false));
        break;
      case CallEvent::Kind::kClosed:
        VECTRON_CHECK(call->finished && !std::exchange(call->closed, true));
        return;
      case CallEvent::Kind::kAborted:
        VECTRON_CHECK(!std::exchange(call->closed, true));
        call->input_ended = true;
        break;
    }
    if (!call->input_ended || call->is_writing || call->finished) return;
    call->finished = true;
    session_.Finish(&call->stream, GrpcStatus::Ok());
  }

  void Read(Call* call) {
    call->is_reading = true;
    session_.Read(&call->stream, &call->message);
  }

  vectron::FairShare received_bytes_{kReceivedBytesMax};
  std::vector<std::unique_ptr<Call>> calls_;
  Http2Session session_{{.message_bytes_max = kMessageBytesMax, .streams_max = 16},
                        &received_bytes_,
                        [this](int32_t id, vectron::net::CallMetadata) {
                          calls_.push_back(std::make_unique<Call>(id));
                          return &calls_.back()->stream;
                        }};
};

}  // namespace

void FuzzOne(std::string_view input) {
  Server server;
  // The input also selects the chunk size, which must not affect the outcome.
  size_t chunk_size = 1 + input.size();
  if (!input.empty()) chunk_size = 1 + static_cast<unsigned char>(input.back()) * 4;
  for (size_t at = 0; at < input.size(); at += chunk_size)
    server.Receive(input.substr(at, chunk_size));
}

std::vector<std::string> FuzzSeeds() {
  std::vector<std::string> seeds;
  const auto headers = Http2Peer::GrpcHeaders("/vectron.v1.Vectron/Search");
  {
    Http2Peer peer;
    peer.Request(headers, WithGrpcPrefix(std::string(40, 'x')));
    seeds.push_back(peer.TakeOutput());
  }
  {
    Http2Peer peer;
    const int32_t id =
        peer.Request(headers, WithGrpcPrefix("a") + WithGrpcPrefix("") + WithGrpcPrefix("b"), true);
    std::string bytes = peer.TakeOutput();
    peer.Send(id, WithGrpcPrefix(std::string(2'000, 'y')));
    peer.Request(headers, WithGrpcPrefix("second"));
    bytes += peer.TakeOutput();
    const int32_t third = peer.Request(headers, WithGrpcPrefix("third"), true);
    bytes += peer.TakeOutput();
    peer.Reset(third);
    peer.OpenWindow(id, 10'000);
    seeds.push_back(bytes + peer.TakeOutput());
  }
  {
    Http2Peer peer;
    auto extended_headers = headers;
    extended_headers.emplace_back("grpc-timeout", "5S");
    extended_headers.emplace_back("grpc-encoding", "gzip");
    extended_headers.emplace_back("user-agent", "fuzz");
    peer.Request(extended_headers, std::string("\1\0\0\0\3abc", 8));
    extended_headers[0].second = "GET";
    peer.Request(extended_headers, "");
    seeds.push_back(peer.TakeOutput());
  }
  {
    Http2Peer peer(3);
    const int32_t id = peer.Request(headers, WithGrpcPrefix("a") + WithGrpcPrefix("bc"));
    std::string bytes = peer.TakeOutput();
    for (const int window : {1, 5, 2, 100}) {
      peer.OpenWindow(id, window);
      bytes += peer.TakeOutput();
    }
    seeds.push_back(bytes);
  }
  seeds.emplace_back("GET / HTTP/1.1\r\n\r\n");
  return seeds;
}
