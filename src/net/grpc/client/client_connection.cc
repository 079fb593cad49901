#include "net/grpc/client/client_connection.h"

#include <fmt/format.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

namespace vectron::net {
namespace {

// Bounds how late a call's deadline or cancellation is noticed.
constexpr std::chrono::milliseconds kPollPeriod{10};
// If the periodic timer fires this late, the local event loop was stalled. That delay does not
// count toward the keepalive timeout.
constexpr std::chrono::milliseconds kStallThreshold{200};
// The keepalive timeout is extended by this many round-trip times, so that TCP can retransmit a
// lost ping.
constexpr int kPingRoundTrips = 4;
// A quiet connection is pinged this many times less often.
constexpr int kQuietPingFactor = 8;
// Limit on unsent data in the kernel's send buffer. Raft heartbeats and pings must wait behind any
// bulk data in that buffer. By default the buffer holds megabytes, which can take longer than a
// Raft election timeout to drain on a slow link.
constexpr int kUnsentBytesMax = 64 << 10;

}  // namespace

ClientConnection::ClientConnection(const ClientConnectionOptions& options, EventLoop* loop,
                                   std::weak_ptr<Owner> owner)
    : Http2Transport(loop, std::make_unique<Stream>(loop)),
      options_(options),
      owner_(std::move(owner)),
      opened_at_(loop->Now()),
      session_(options.address, {.is_high_priority = options.is_high_priority,
                                 .uses_tls = options.tls != nullptr,
                                 .api_key = options.api_key}),
      last_received_at_(opened_at_),
      pinged_at_(opened_at_) {}

void ClientConnection::Connect(const HostPort& server, const std::string& ip) {
  Open(std::min(
      {options_.connect_timeout, options_.keepalive_interval, options_.keepalive_timeout}));
  stream().Connect(ip, server.port,
                   [self = SharedFromThis(this), host = server.host](const Status& status) {
                     if (!status.ok()) return self->Fail(std::string(status.message()));
                     const std::string& name = self->options_.tls_server_name;
                     self->OnConnected(name.empty() ? host : name);
                   });
}

void ClientConnection::OnConnected(const std::string& server_name) {
  setsockopt(stream().native_handle(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kUnsentBytesMax,
             sizeof(kUnsentBytesMax));
  stream().Handshake(
      options_.tls.get(), kAlpnProtocol, server_name,
      [self = SharedFromThis(this)](const Status& status) { self->OnHandshake(status); });
}

bool ClientConnection::Start(const std::shared_ptr<ClientCall>& call) {
  if (!session_.Start(call)) return false;
  call->connection_ = SharedFromThis(this);
  // ClientCall::Resume, which signals that a new request message is queued, does nothing until this
  // flag is set. Set it before the session first checks the queue, so that no message is missed.
  call->has_connection_.store(true, std::memory_order_release);
  if (call->NeedsPolling() && !std::exchange(is_poll_scheduled_, true)) ScheduleTick(kPollPeriod);
  ScheduleFlush();
  return true;
}

void ClientConnection::Resume(int32_t id) {
  if (is_closed_.load()) return;
  loop().Dispatch([self = SharedFromThis(this), id] {
    self->session_.Resume(id);
    self->ScheduleFlush();
  });
}

void ClientConnection::DeliverEvents() {
  for (ClientEvent& event : session_.TakeEvents()) {
    if (event.outcome.has_value()) {
      event.call->OnEnd(*std::move(event.outcome));
    } else {
      event.call->OnMessage(std::move(event.message));
    }
  }
}

void ClientConnection::OnReceived(std::string_view bytes) {
  if (!session_.Receive(bytes)) return Fail("the server does not speak gRPC");
  if (session_.settings_received() && !std::exchange(is_ready_, true)) {
    if (const auto owner = owner_.lock()) owner->OnReady(SharedFromThis(this));
  }
  DeliverEvents();
}

void ClientConnection::OnFlushed(bool /*is_idle*/) {
  if (session_.IsFinished()) return Close();
  DeliverEvents();
}

void ClientConnection::OnTick(TimePoint now) {
  if (!is_ready_) {
    if (now - opened_at_ >= options_.connect_timeout) Fail("timed out while connecting");
    return;
  }
  is_poll_scheduled_ = session_.AbortExpiredCalls(now);
  if (is_poll_scheduled_) ScheduleTick(kPollPeriod);
  if (!session_.has_calls()) {
    if (owner_.expired()) return Fail("the connection is no longer in use");
    if (!session_.AcceptsCalls()) {
      return Fail("the server no longer accepts calls on this connection");
    }
  }
  if (!CheckKeepalive(now)) {
    keepalive_failed_ = true;
    return Fail(fmt::format(
        "keepalive timed out: nothing received for {} ms",
        std::chrono::duration_cast<std::chrono::milliseconds>(now - last_received_at_).count()));
  }
  ScheduleFlush();
  DeliverEvents();
}

bool ClientConnection::IsQuiet() const {
  return is_ready_ && !options_.keepalive_without_calls && session_.HasOnlyLongPolls();
}

bool ClientConnection::CheckKeepalive(TimePoint now) {
  if (TakeReceivedFlag()) {
    last_received_at_ = now;
    ping_outstanding_ = false;
  }
  const TimePoint actual_now = loop().Now();
  if (actual_now - now > kStallThreshold) pinged_at_ = actual_now;
  if (!session_.has_calls() && !options_.keepalive_without_calls) return true;
  if (ping_outstanding_) return !IsPingOverdue(now);
  if (now - pinged_at_ >= options_.keepalive_interval * (IsQuiet() ? kQuietPingFactor : 1)) {
    // Ping even while data is arriving, so that the server knows that this client is alive. The
    // server's own keepalive ping may be stuck behind a large response, and so go unanswered.
    session_.Ping();
    ping_outstanding_ = true;
    pinged_at_ = actual_now;
  }
  return true;
}

bool ClientConnection::IsPingOverdue(TimePoint now) {
  tcp_info info{};
  socklen_t length = sizeof(info);
  getsockopt(stream().native_handle(), IPPROTO_TCP, TCP_INFO, &info, &length);
  const uint64_t before = std::exchange(acknowledged_bytes_, info.tcpi_bytes_acked);
  // Restart the timeout while the ping may be queued behind data that is still being acknowledged.
  // A hung server is still detected: its kernel stops acknowledging data once its buffer is full.
  if (info.tcpi_notsent_bytes > 0 && info.tcpi_bytes_acked > before) pinged_at_ = now;
  const std::chrono::microseconds round_trip(info.tcpi_rtt);
  return now - pinged_at_ >= options_.keepalive_timeout + kPingRoundTrips * round_trip;
}

void ClientConnection::OnClosed(std::string_view cause) {
  is_closed_.store(true);
  close_reason_ = cause;
  const std::string message = fmt::format("{}: {}", options_.address, cause);
  session_.Close({absl::StatusCode::kUnavailable, message});
  if (const auto owner = owner_.lock()) {
    owner->OnClosed(SharedFromThis(this), MakeError(Reason::kUnavailable, message));
  }
  DeliverEvents();
}

}  // namespace vectron::net
