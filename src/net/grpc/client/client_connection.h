#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/error.h"
#include "net/grpc/client/client_call.h"
#include "net/grpc/client/client_session.h"
#include "net/grpc/http2_transport.h"
#include "net/host_port.h"
#include "net/tls_context.h"

namespace vectron::net {

struct ClientConnectionOptions {
  std::string address;  // HOST:PORT, used in error messages and as :authority.
  // Time allowed from the start of the connect until the server's SETTINGS frame arrives. This
  // includes the TLS handshake.
  std::chrono::milliseconds connect_timeout{1'000};
  // The server is pinged every `keepalive_interval`. It is considered dead if nothing arrives
  // within `keepalive_timeout` of a ping. The timeout does not run while the ping is queued behind
  // other outgoing data that is still being delivered.
  std::chrono::milliseconds keepalive_interval{1'000};
  std::chrono::milliseconds keepalive_timeout{2'000};
  // Send keepalive pings even when no calls are in flight.
  bool keepalive_without_calls = false;
  // Asks the server to handle this connection on its high-priority thread, so that the requests do
  // not queue behind those of other clients. See GrpcServerOptions::high_priority_services.
  bool is_high_priority = false;
  std::shared_ptr<TlsContext> tls = nullptr;  // Null means plaintext.
  // The name that the server's certificate must have. If empty, the host of `address`.
  std::string tls_server_name = {};
  std::string api_key = {};  // If not empty, sent with every call.
};

// The client side of one gRPC connection. Call its methods only on the event loop's thread, except
// where noted.
class ClientConnection final : public Http2Transport {
 public:
  // Receives connection state changes on the loop thread.
  class Owner {
   public:
    virtual ~Owner() = default;
    // Called when the server has responded and calls can start.
    virtual void OnReady(const std::shared_ptr<ClientConnection>& connection) = 0;
    // The last callback. Called exactly once, just before the connection's calls are failed.
    virtual void OnClosed(const std::shared_ptr<ClientConnection>& connection,
                          const Status& cause) = 0;
  };

  ClientConnection(const ClientConnectionOptions& options, EventLoop* loop,
                   std::weak_ptr<Owner> owner);

  // Starts connecting to `ip`, which is one of the addresses of `server`. The owner's callbacks run
  // only after this method has returned.
  void Connect(const HostPort& server, const std::string& ip);
  // Returns false if the connection no longer accepts calls, in which case the caller must use
  // another one.
  bool Start(const std::shared_ptr<ClientCall>& call);
  // Resumes sending the messages of the call with HTTP/2 stream `id`. Thread-safe.
  void Resume(int32_t id);

  std::string LocalIp() const { return is_open() ? stream().LocalIp() : ""; }
  // True if the connection was closed by a keepalive timeout. Reconnecting is then likely to fail.
  bool keepalive_failed() const { return keepalive_failed_; }
  const std::string& close_reason() const { return close_reason_; }

 private:
  void OnReceived(std::string_view bytes) override;
  void TakeOutput(size_t bytes_max, std::string* out) override { session_.Send(bytes_max, out); }
  void OnFlushed(bool is_idle) override;
  void OnTick(TimePoint now) override;
  bool IsQuiet() const override;
  void OnClosed(std::string_view cause) override;

  void OnConnected(const std::string& server_name);
  void DeliverEvents();
  // Pings the server once per keepalive interval. Returns false if it did not respond in time.
  bool CheckKeepalive(TimePoint now);
  bool IsPingOverdue(TimePoint now);

  const ClientConnectionOptions options_;
  const std::weak_ptr<Owner> owner_;
  const TimePoint opened_at_;
  std::atomic<bool> is_closed_{false};  // A closed connection may outlive its loop.

  ClientSession session_;
  std::string close_reason_;
  bool keepalive_failed_ = false;
  bool is_ready_ = false;
  // Whether OnTick is scheduled earlier than usual, to check calls for deadlines and cancellation.
  bool is_poll_scheduled_ = false;
  TimePoint last_received_at_;  // When OnTick last found that new data had arrived.
  TimePoint pinged_at_;
  uint64_t acknowledged_bytes_ = 0;  // Bytes acknowledged by TCP as of the last keepalive check.
  bool ping_outstanding_ = false;    // A ping was sent, and nothing has arrived since.
};

}  // namespace vectron::net
