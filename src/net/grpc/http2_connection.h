#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "net/grpc/call_dispatcher.h"
#include "net/grpc/http2_session.h"
#include "net/grpc/http2_transport.h"
#include "net/grpc/server_call.h"
#include "net/grpc/status.h"

namespace vectron::net {

struct Http2ConnectionOptions {
  Http2Session::Options session;
  std::chrono::milliseconds keepalive_interval{0};
  std::chrono::milliseconds keepalive_timeout{0};
  std::chrono::milliseconds handshake_timeout{0};
  std::chrono::milliseconds idle_timeout{0};
  std::chrono::milliseconds request_timeout{0};
  std::shared_ptr<TlsContext> tls;
  ServerCall::SharedState* call_state = nullptr;
  // Picks the dispatcher, and thus the event loop, for a connection after its handshake.
  std::function<CallDispatcher*(bool is_high_priority)> pick_dispatcher;
};

// The server side of one client connection.
//
// A connection starts on the accept loop (the event loop that accepts connections), which runs the
// TLS handshake and receives the client's SETTINGS frame. The connection then moves to the event
// loop that serves its calls. Handshakes therefore never delay calls, and calls never delay
// handshakes. In its SETTINGS frame, a client may ask to be served by the high-priority event loop.
//
// Methods must be called on the thread of the connection's current event loop, except where noted.
class Http2Connection final : public Http2Transport {
 public:
  // `options` and `loop` must outlive the connection.
  Http2Connection(const Http2ConnectionOptions& options, EventLoop* loop,
                  std::unique_ptr<Stream> stream);

  void Start();
  void Drain() override;
  void AbortCalls(const GrpcStatus& status);

  // Used by ServerCall -----------------------------------------------------

  // Thread-safe after the first call has started, because the event loop no longer changes.
  using Http2Transport::loop;
  // Runs `action` on the session. Then passes the session's new events to the dispatcher, and
  // schedules a write of its pending frames.
  template <typename Action>
  void WithSession(Action&& action) {
    action(session_);
    DispatchEvents();
    ScheduleFlush();
  }
  // See Stream::Identify.
  Status Identify(ClientId client);
  // Thread-safe.
  void OnCallDestroyed() { live_call_count_.fetch_sub(1, std::memory_order_relaxed); }

 private:
  void OnReceived(std::string_view bytes) override;
  void TakeOutput(size_t bytes_max, std::string* out) override;
  void OnFlushed(bool is_idle) override;
  bool IsOutputQueueFull() const override { return session_.IsOutputQueueFull(); }
  void OnTick(TimePoint now) override;
  void OnMoved() override;
  void OnClosed(std::string_view cause) override;

  // Makes every call fail with `cause`, without reaching a service. The connection stays on the
  // accept loop, and closes soon.
  void Refuse(const Status& cause);
  Http2Stream* Accept(int32_t id, CallMetadata metadata);
  void Receive(std::string_view bytes);
  void DispatchEvents();
  // Pings an idle client. Returns false if it did not respond in time.
  bool CheckKeepalive(TimePoint now);

  const Http2ConnectionOptions& options_;
  const std::string peer_address_;
  const ClientId address_id_;
  const TimePoint opened_at_;
  // Calls whose handlers still exist, including those that the client has reset.
  std::atomic<int> live_call_count_{0};

  Http2Session session_;
  CallDispatcher* dispatcher_ = nullptr;  // Null during the handshake.
  std::string early_input_;               // Bytes read on the accept loop after the SETTINGS frame.
  bool is_refused_ = false;
  bool http1_error_pending_ = false;
  TimePoint last_received_at_;  // Time of the last OnTick that found newly received data.
  TimePoint pinged_at_;
  bool ping_outstanding_ = false;  // A ping was sent after data last arrived.
  TimePoint idle_since_;
  std::optional<TimePoint> linger_until_;  // Set once the session has ended.
};

}  // namespace vectron::net
