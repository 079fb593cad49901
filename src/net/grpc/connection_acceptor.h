#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "net/grpc/http2_refusal.h"
#include "net/owned_fd.h"

namespace vectron::net {

struct ConnectionAcceptorOptions {
  std::string listen;  // HOST:PORT or [V6]:PORT. Port 0 picks a free port.
  size_t connections_max = 4'096;
  // How long sent data may remain unacknowledged before the connection is dropped
  // (TCP_USER_TIMEOUT).
  std::chrono::milliseconds unacknowledged_max{10'000};
  // Briefly delays accept until the client has sent data (TCP_DEFER_ACCEPT), so that its first
  // bytes can be inspected.
  bool defer_accept = false;
  // Called on the acceptor thread for every rejected connection.
  std::function<void()> on_refused = [] {};
  const Clock* clock = &SystemClock();
};

// Accepts TCP connections for a gRPC server on a dedicated thread and passes them to a callback.
// Connections beyond `connections_max` are rejected and closed. Their first calls fail with
// UNAVAILABLE and a message that states the limit.
//
// Listen, Start and Stop must be called from the same thread.
class ConnectionAcceptor {
 public:
  // Takes ownership of a connected, non-blocking socket.
  using TakeSocket = std::function<void(AdmittedSocket socket)>;

  // Binds every address that the host name resolves to. Returns INVALID_ARGUMENT for a malformed
  // address, and UNAVAILABLE, with the address and the cause, if listening fails.
  static StatusOr<std::unique_ptr<ConnectionAcceptor>> Listen(ConnectionAcceptorOptions options);
  ~ConnectionAcceptor();

  // HOST:PORT, with the port that was actually bound.
  const std::string& address() const { return address_; }

  // Starts accepting, including the connections that have queued up since Listen.
  void Start(TakeSocket take);
  // Closes the listening sockets and joins the thread. `take` is not called afterwards. Idempotent.
  void Stop();

 private:
  // A rejected connection, kept open until the client has read the error.
  struct Refused {
    OwnedFd socket;
    TimePoint close_at;
    Http2RequestFinder finder{};
    bool responded = false;
  };

  ConnectionAcceptor(ConnectionAcceptorOptions options, std::vector<OwnedFd> listeners,
                     OwnedFd wake, std::string address);

  void Run();
  // Blocks until a socket is ready or a timeout expires. Returns false if the thread must stop.
  bool Poll();
  void AcceptFrom(int listener);
  void OnAcceptError(int error);
  void Admit(OwnedFd socket);
  void Refuse(OwnedFd socket);
  // Responds to requests on rejected connections, and closes the ones that ended or timed out.
  void ServeRefused();
  // Returns false when the connection has ended.
  bool Read(Refused* refused);

  const ConnectionAcceptorOptions options_;
  const std::string address_;
  const Http2Refusal refusal_;
  std::vector<OwnedFd> listeners_;
  const OwnedFd wake_;  // An eventfd, written once to stop the thread.
  // Number of open admitted connections, which may outlive the acceptor.
  const std::shared_ptr<std::atomic<size_t>> open_count_ = std::make_shared<std::atomic<size_t>>(0);
  TakeSocket take_;

  // Accessed only by the acceptor thread.
  std::vector<Refused> refused_;
  TimePoint accept_again_at_;  // End of the backoff after an accept error.
  TimePoint warn_again_at_;
  std::vector<int> ready_;  // Listeners with pending connections.

  std::unique_ptr<Thread> thread_;
};

}  // namespace vectron::net
