#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/error.h"
#include "base/mutex.h"
#include "net/grpc/client/client_call.h"
#include "net/grpc/client/client_session.h"
#include "net/grpc/frame_sender.h"
#include "net/owned_fd.h"

namespace vectron::net {

class ClientLoop;

struct ClientConnectionOptions {
  std::string address;  // HOST:PORT, used in error messages and as :authority.
  // Time allowed from the start of the connect until the server's SETTINGS frame arrives.
  std::chrono::milliseconds connect_timeout{1'000};
  // The server is pinged at this interval, and considered lost if nothing arrives within the
  // timeout. Time that a ping spends behind data on a slow link does not count.
  std::chrono::milliseconds keepalive_interval{1'000};
  std::chrono::milliseconds keepalive_timeout{2'000};
  // Send keepalive pings even when no calls are in flight.
  bool keepalive_without_calls = false;
  // Requests must not queue behind those of other clients. See GrpcServerOptions::urgent_services.
  bool is_urgent = false;
};

// The client side of one connection: a socket and its ClientSession.
//
// The loop thread does all receiving. Requests are written by the thread that produces them. Writes
// made on the loop thread are batched and flushed at the end of the loop iteration.
class ClientConnection : public std::enable_shared_from_this<ClientConnection> {
 public:
  // Receives connection state changes on the loop thread.
  class Owner {
   public:
    virtual ~Owner() = default;
    // Called when the server has responded and calls can start.
    virtual void OnReady(const std::shared_ptr<ClientConnection>& connection) = 0;
    // Called exactly once and last, after all calls have ended.
    virtual void OnClosed(const std::shared_ptr<ClientConnection>& connection,
                          const Status& cause) = 0;
  };

  // `socket` has a connect in progress. `loop` must outlive the connection.
  ClientConnection(const ClientConnectionOptions& options, ClientLoop* loop, OwnedFd socket,
                   std::weak_ptr<Owner> owner);
  ~ClientConnection();

  // Thread-safe. Returns false if the connection no longer accepts calls, in which case the caller
  // must use another one.
  bool Start(const std::shared_ptr<ClientCall>& call);
  void Resume(ClientCall* call);

  // Loop thread only. If a method returns false, the caller must Close the connection.

  int fd() const { return socket_.get(); }
  const ClientConnectionOptions& options() const { return options_; }
  // `events` are epoll events. `buffer` is scratch space for received data.
  bool OnReady(uint32_t events, std::span<char> buffer);
  // `loop_stalled` means that the loop itself was stalled, so the keepalive timeout restarts.
  bool OnTick(TimePoint now, bool loop_stalled);
  bool FlushDeferred();
  void Close();
  // True while the connection is in the loop's flush queue. Accessed only by the loop.
  bool needs_flush = false;
  // True if the connection ended with a keepalive timeout. A new one is unlikely to work either.
  bool keepalive_failed() const { return keepalive_failed_; }
  std::string close_reason() const {
    return close_reason_.empty() ? "the connection was lost" : close_reason_;
  }

 private:
  // Runs `act` on the session under the lock, flushes the output (deferred if on the loop thread),
  // and then dispatches the resulting events.
  template <typename Act>
  void WithSession(Act&& act);
  void Flush() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void UpdateInterest(bool writable) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Receive(std::span<char> buffer);
  bool Fail(std::string_view cause);
  Status CloseStatus() const;
  bool IsPingOverdue(TimePoint now);

  const ClientConnectionOptions options_;
  ClientLoop& loop_;
  const OwnedFd socket_;
  const std::weak_ptr<Owner> owner_;

  Mutex mutex_;
  ClientSession session_ ABSL_GUARDED_BY(mutex_);
  FrameSender sender_ ABSL_GUARDED_BY(mutex_);
  // True until the loop reports the socket as writable, including while it is connecting.
  bool is_full_ ABSL_GUARDED_BY(mutex_) = true;
  bool wants_write_ ABSL_GUARDED_BY(mutex_) = true;  // The loop is waiting for EPOLLOUT.

  // Accessed only by the loop thread.
  const TimePoint opened_at_;
  std::string close_reason_;
  bool keepalive_failed_ = false;
  bool is_connected_ = false;
  bool is_ready_ = false;
  bool received_data_ = false;  // Data has arrived since the last tick.
  TimePoint last_received_at_;  // Time of the last tick that saw new data.
  TimePoint pinged_at_;
  uint64_t acknowledged_bytes_ = 0;  // Bytes acknowledged by TCP as of the last keepalive check.
  bool ping_outstanding_ = false;    // A ping was sent after data last arrived.
};

}  // namespace vectron::net
