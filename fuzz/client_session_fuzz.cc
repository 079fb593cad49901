#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/runtime.h"
#include "fuzz_target.h"
#include "net/grpc/client/client_session.h"
#include "net/grpc/http2_session.h"
#include "net/testing/http2_peer.h"

// Fuzzes the gRPC client's HTTP/2 session. The input is treated as the bytes that a server sends in
// response to three calls, and is delivered in chunks. Every call must end exactly once.

namespace {

using vectron::net::CallEvent;
using vectron::net::ClientCall;
using vectron::net::ClientSession;
using vectron::net::Http2Session;
using vectron::net::Http2Stream;

constexpr size_t kMessageBytesMax = 1 << 16;

class Call final : public ClientCall {
 public:
  explicit Call(std::string request)
      : ClientCall({.method = "/test/Call", .message_bytes_max = kMessageBytesMax}),
        request_(std::move(request)) {}

 private:
  Next TakeNextMessage(std::string* message) override {
    *message = std::move(request_);
    return Next::kLastMessage;
  }
  void OnMessage(std::string) override {}
  void OnEnd(vectron::net::CallOutcome) override {}

  std::string request_;
};

class Client {
 public:
  Client() {
    for (const size_t bytes : {0, 10, 100'000}) {
      calls_.push_back(std::make_shared<Call>(std::string(bytes, 'x')));
      VECTRON_CHECK(session_.Start(calls_.back()));
    }
  }
  ~Client() {
    session_.Close({absl::StatusCode::kUnavailable, "closed"});
    DrainEvents();
    VECTRON_CHECK(ended_count_ == calls_.size());
  }

  bool Receive(std::string_view bytes) {
    const bool is_open = session_.Receive(bytes);
    DrainEvents();
    return is_open;
  }
  std::string Send() {
    std::string out;
    session_.Send(1 << 20, &out);
    DrainEvents();
    return out;
  }

 private:
  void DrainEvents() {
    for (const auto& event : session_.TakeEvents()) {
      VECTRON_CHECK(event.message.size() <= kMessageBytesMax);
      if (event.outcome.has_value()) ++ended_count_;
    }
  }

  ClientSession session_{"server"};
  std::vector<std::shared_ptr<Call>> calls_;
  size_t ended_count_ = 0;
};

// Returns the bytes that Vectron's gRPC server sends in response to Client's calls. Each call gets
// a response message if `with_message` is true, and an error status otherwise.
std::string ServerResponses(bool with_message) {
  vectron::FairShare received_bytes(1 << 20);
  std::vector<std::unique_ptr<Http2Stream>> streams;
  Http2Session server({.message_bytes_max = 1 << 20, .streams_max = 10}, &received_bytes,
                      [&](int32_t id, vectron::net::CallMetadata) {
                        // A dummy pointer is enough: the session copies `call` into its events but
                        // never dereferences it.
                        auto* const call = reinterpret_cast<vectron::net::ServerCall*>(&streams);
                        streams.push_back(std::make_unique<Http2Stream>(
                            call, id, 1 << 20, vectron::SystemRuntime().Now()));
                        return streams.back().get();
                      });
  Client client;
  server.Receive(client.Send());
  std::string out;
  server.Send(1 << 20, &out);
  for (const auto& stream : streams) {
    if (with_message) {
      server.WriteAndFinish(stream.get(), std::string(3'000, 'y'));
    } else {
      // The '%' exercises the percent-encoding of the grpc-message trailer.
      server.Finish(stream.get(), {absl::StatusCode::kNotFound, "50% of it", "details"});
    }
  }
  server.Send(1 << 20, &out);
  server.Close();
  server.TakeEvents();
  return out;
}

}  // namespace

void FuzzOne(std::string_view input) {
  Client client;
  client.Send();
  size_t chunk_size = 1 + input.size();
  if (!input.empty()) chunk_size = 1 + static_cast<unsigned char>(input.back()) * 4;
  for (size_t at = 0; at < input.size(); at += chunk_size) {
    if (!client.Receive(input.substr(at, chunk_size))) return;
    client.Send();
  }
}

std::vector<std::string> FuzzSeeds() { return {ServerResponses(true), ServerResponses(false)}; }
