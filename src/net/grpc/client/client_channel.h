#pragma once

#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/mutex.h"
#include "net/grpc/client/client_call.h"
#include "net/grpc/client/client_connection.h"
#include "net/grpc/client/client_loop.h"
#include "net/grpc/client/resolver.h"
#include "net/host_port.h"

namespace vectron::net {

// A unary call that verifies a new connection before it is used for other calls. Thread-safe.
class ClientHandshake {
 public:
  virtual ~ClientHandshake() = default;

  virtual std::string_view method() const = 0;
  virtual std::string Request(const std::string& local_ip) const = 0;
  // Returns an error to reject the server at `ip`. The channel then tries the host's other
  // addresses.
  virtual Status Verify(const std::string& ip, const StatusOr<std::string>& response) const = 0;
};

struct ClientChannelOptions {
  ClientConnectionOptions connection;  // Includes the server address.
  // Calls normally wait for a connection attempt. For `fail_fast_duration` after a failed attempt
  // they fail immediately instead, while the channel reconnects at intervals of `retry_delay`.
  // After that, and until an attempt succeeds, they wait at most `reconnect_wait`, because an
  // attempt takes its whole timeout if the server hangs. A `fail_fast_duration` of 0 turns both
  // rules off.
  std::chrono::milliseconds fail_fast_duration{1'000};
  std::chrono::milliseconds retry_delay{50};
  std::chrono::milliseconds reconnect_wait{100};
  size_t waiting_calls_max = 4'096;
  std::shared_ptr<Resolver> resolver = std::make_shared<Resolver>();
  std::shared_ptr<const ClientHandshake> handshake = nullptr;  // If null, any server is accepted.
};

// Sends calls to one server over a single connection, which is established on demand and again
// after a failure. A host's addresses are dialed concurrently with staggered starts (RFC 8305,
// section 5), and the first to pass the handshake wins. Thread-safe.
class ClientChannel final : public ClientConnection::Owner,
                            public std::enable_shared_from_this<ClientChannel> {
 public:
  // Returns INVALID_ARGUMENT for a malformed address. `loop` must outlive the channel.
  static StatusOr<std::shared_ptr<ClientChannel>> Make(const ClientChannelOptions& options,
                                                       ClientLoop* loop);

  // Starts a call. Its OnEnd is always invoked eventually.
  void Start(std::shared_ptr<ClientCall> call);
  // Returns false after a failed connect or keepalive, until the next successful connect. When it
  // returns false, it also starts a reconnect in the background.
  bool CheckHealth();
  // Returns true if there is a connection. Otherwise connects in the background, as a call would,
  // and returns false, or the error of a recent attempt. Loop thread only.
  StatusOr<bool> PollConnected();
  // Closes the connection, fails its calls, and rejects new calls.
  void Close();

  const std::string& address() const { return options_.connection.address; }

 private:
  using ConnectionPtr = std::shared_ptr<ClientConnection>;
  struct ConnectAttempt {
    TimePoint started_at;
    TimePoint next_dial;
    std::set<std::string> dialed_ips;
    // Maps each connection that is still being established to its IP address.
    std::map<ConnectionPtr, std::string> pending;
    std::vector<std::string> errors;
  };

  ClientChannel(const ClientChannelOptions& options, HostPort host_port, ClientLoop* loop);

  // ClientConnection::Owner
  void OnReady(const ConnectionPtr& connection) override;
  void OnClosed(const ConnectionPtr& connection, const Status& cause) override;

  void StartOnLoop(std::shared_ptr<ClientCall> call);
  // Starts a connection attempt unless one is running or the retry delay has not elapsed. Returns
  // an error if the call must fail immediately instead of waiting for the connection (see
  // `fail_fast_duration` and `waiting_calls_max`).
  Status ConnectForCall();
  void PostConnect();

  // Starts one connection attempt across all addresses of the host. Loop thread only.
  void Connect();
  // Dials the next address when it is due, and fails the attempt when none is left.
  void AdvanceAttempt();
  void Dial(const std::string& ip);
  bool IsPending(const ConnectionPtr& connection) const;
  void OnVerified(const ConnectionPtr& connection, const Status& verify_result);
  void RecordDialError(const std::string& ip, std::string_view error);
  void EndAttempt();
  void CloseLater(const ConnectionPtr& connection);
  void OnFailed(const Status& cause);
  // Runs periodically while connecting. Fails the calls that have waited long enough, and advances
  // the connection attempt.
  void SweepWaitingCalls();

  const ClientChannelOptions options_;
  const HostPort host_port_;
  ClientLoop& loop_;

  std::atomic<bool> is_closed_{false};
  Mutex mutex_;
  bool is_connecting_ ABSL_GUARDED_BY(mutex_) = false;
  Status failure_ ABSL_GUARDED_BY(mutex_);  // OK, or the last connect or keepalive error.
  TimePoint failed_at_ ABSL_GUARDED_BY(mutex_);

  // Accessed only by the loop thread.
  ConnectionPtr connection_;  // The established connection, or null.
  std::vector<std::shared_ptr<ClientCall>> waiting_calls_;
  std::optional<ConnectAttempt> attempt_;
  bool is_sweeping_ = false;
};

}  // namespace vectron::net
