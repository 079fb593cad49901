#include "net/grpc/http2_connection.h"

#include <algorithm>
#include <utility>

#include "base/logging.h"
#include "net/grpc/status.h"

namespace vectron::net {
namespace {

constexpr std::chrono::seconds kLingerTimeout{1};
// How long a connection that the server has refused stays open. The server needs a request from the
// client in order to send the reason for the refusal as a response.
constexpr std::chrono::seconds kRefusedConnectionTimeout{2};
// A connection may have this many calls even if other connections from its address, which may be
// those of another client, have used up the address's share.
constexpr int kGuaranteedCallCount = 2;

// The response to a client that does not use HTTP/2. The client can parse it only if the server has
// not sent any HTTP/2 frames yet. The server sends none to such a client before the first OnTick,
// which allows the server preface to be sent.
constexpr std::string_view kHttp1ErrorResponse =
    "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: 57\r\n"
    "Connection: close\r\n\r\n"
    "This port speaks gRPC (HTTP/2). REST is on another port.\n";

}  // namespace

Http2Connection::Http2Connection(const Http2ConnectionOptions& options, EventLoop* loop,
                                 std::unique_ptr<Stream> stream)
    : Http2Transport(loop, std::move(stream)),
      options_(options),
      peer_address_(this->stream().PeerAddress()),
      address_id_(ClientIdOfAddress(peer_address_)),
      opened_at_(loop->Now()),
      session_(
          options.session, &options.call_state->received_bytes,
          [this](int32_t id, CallMetadata metadata) { return Accept(id, std::move(metadata)); }),
      last_received_at_(opened_at_),
      idle_since_(opened_at_) {}

void Http2Connection::Start() {
  Open(std::min({options_.keepalive_interval, options_.keepalive_timeout,
                 options_.handshake_timeout, options_.idle_timeout, options_.request_timeout}));
  stream().Handshake(options_.tls.get(), kAlpnProtocol, /*server_name=*/"",
                     [self = SharedFromThis(this)](const Status& status) {
                       // A client that sends plaintext to a TLS port gets a plaintext error.
                       const bool is_plaintext = ReasonOf(status) == Reason::kInvalidArgument;
                       if (is_plaintext) self->Refuse(status);
                       self->OnHandshake(is_plaintext ? OkStatus() : status);
                     });
}

void Http2Connection::Refuse(const Status& cause) {
  if (!std::exchange(is_refused_, true)) session_.Refuse(ToGrpcStatus(cause));
}

// Limits a connection's live calls to twice its stream limit. RST_STREAM frees a stream at once,
// but the call's handler may still be working. Without this limit, one client could open and reset
// streams until it exhausts the server-wide call limit (Rapid Reset, CVE-2023-44487).
Http2Stream* Http2Connection::Accept(int32_t id, CallMetadata metadata) {
  const int call_count = live_call_count_.load(std::memory_order_relaxed);
  if (call_count / 2 >= options_.session.streams_max) return nullptr;
  FairShare& calls = options_.call_state->calls;
  const bool is_counted = calls.TryAdd(address_id_, 1, 1);
  if (!is_counted && call_count >= kGuaranteedCallCount) return nullptr;
  metadata.peer_address = peer_address_;
  live_call_count_.fetch_add(1, std::memory_order_relaxed);
  return ServerCall::Make(SharedFromThis(this), id, std::move(metadata),
                          options_.session.message_bytes_max, {address_id_, is_counted},
                          options_.call_state);
}

Status Http2Connection::Identify(ClientId client) {
  if (!is_open()) return MakeError(Reason::kCancelled, "the connection was closed");
  return stream().Identify(client);
}

void Http2Connection::OnReceived(std::string_view bytes) {
  if (linger_until_.has_value()) return;
  if (dispatcher_ != nullptr || is_refused_) return Receive(bytes);
  // The connection is still on the event loop that accepts connections, and calls must not start
  // there. Process the input only up to the end of the client's SETTINGS frame. OnMoved processes
  // the rest on the dispatcher's event loop.
  while (!bytes.empty() && !session_.settings_received() && !session_.IsFinished()) {
    Receive(bytes.substr(0, 1));
    bytes.remove_prefix(1);
  }
  if (!session_.settings_received()) return;
  early_input_ = bytes;
  dispatcher_ = options_.pick_dispatcher(session_.is_high_priority());
  MoveTo(&dispatcher_->loop());
}

void Http2Connection::OnMoved() { Receive(std::exchange(early_input_, {})); }

void Http2Connection::Receive(std::string_view bytes) {
  if (!session_.Receive(bytes)) {
    session_.Close();
    http1_error_pending_ = true;
  }
  DispatchEvents();
}

void Http2Connection::DispatchEvents() {
  for (const CallEvent& event : session_.TakeEvents()) dispatcher_->Add(event);
}

void Http2Connection::TakeOutput(size_t bytes_max, std::string* out) {
  if (linger_until_.has_value()) return;
  if (std::exchange(http1_error_pending_, false)) out->append(kHttp1ErrorResponse);
  session_.Send(bytes_max, out);
}

void Http2Connection::OnFlushed(bool is_idle) {
  DispatchEvents();
  if (!is_idle || !session_.IsFinished() || linger_until_.has_value()) return;
  // Wait briefly for the client to close first. Closing a socket that has unread input sends a TCP
  // reset, which can make the client lose the server's last response.
  linger_until_ = loop().Now() + kLingerTimeout;
  stream().ShutdownSend();
}

void Http2Connection::OnTick(TimePoint now) {
  if (linger_until_.has_value()) {
    if (now >= *linger_until_) Close();
    return;
  }
  if (dispatcher_ == nullptr && now - opened_at_ >= options_.handshake_timeout) {
    return Fail("the handshake timed out");
  }
  if (dispatcher_ != nullptr && !CheckKeepalive(now)) return Fail("keepalive timed out");
  WithSession([&](Http2Session& session) {
    session.AllowEarlyServerPreface();
    session.AbortTimedOut(now, options_.request_timeout);
    if (session.call_count() > 0) idle_since_ = now;
    if (now - idle_since_ >= (is_refused_ ? kRefusedConnectionTimeout : options_.idle_timeout)) {
      session.GoAway();
    }
  });
}

bool Http2Connection::CheckKeepalive(TimePoint now) {
  if (TakeReceivedFlag()) {
    last_received_at_ = now;
    ping_outstanding_ = false;
  }
  if (ping_outstanding_) return now - pinged_at_ < options_.keepalive_timeout;
  if (now - last_received_at_ >= options_.keepalive_interval) {
    session_.Ping();
    ping_outstanding_ = true;
    pinged_at_ = loop().Now();
  }
  return true;
}

void Http2Connection::Drain() {
  WithSession([](Http2Session& session) { session.GoAway(); });
}

void Http2Connection::AbortCalls(const GrpcStatus& status) {
  WithSession([&](Http2Session& session) { session.AbortAll(status); });
}

void Http2Connection::OnClosed(std::string_view cause) {
  VECTRON_LOG_DEBUG("gRPC connection from {} ended: {}", peer_address_, cause);
  session_.Close();
  DispatchEvents();
}

}  // namespace vectron::net
