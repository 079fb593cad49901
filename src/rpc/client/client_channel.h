#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/error.h"
#include "common/mutex.h"
#include "rpc/client/client_call.h"
#include "rpc/client/client_connection.h"
#include "rpc/client/resolver.h"
#include "rpc/host_port.h"

namespace vectron::rpc {

class ClientLoop;

// A unary call that a new connection must pass before it carries any other. Thread-safe.
class ClientHandshake {
 public:
  virtual ~ClientHandshake() = default;

  virtual std::string_view method() const = 0;
  virtual std::string Request(const std::string& local_ip) const = 0;
  // An error rejects the server at `ip`; the channel then tries the host's other addresses.
  virtual Status Verify(const std::string& ip, const StatusOr<std::string>& response) const = 0;
};

struct ClientChannelOptions {
  ClientConnectionOptions connection;  // with the address
  // Calls wait for a connection that is being made. But so long after one could not be made they
  // fail at once, while others are tried, each so long after the last.
  std::chrono::milliseconds failure_memory{1'000};
  std::chrono::milliseconds retry_delay{50};
  size_t waiting_calls_max = 4'096;
  std::shared_ptr<Resolver> resolver = std::make_shared<Resolver>();
  std::shared_ptr<const ClientHandshake> handshake = nullptr;  // null: any server is accepted
};

// Calls to one server: over one connection, which is made when it is needed, and again after it
// broke. A host's addresses are dialled concurrently, with staggered starts (RFC 8305, section 5);
// the first to pass the handshake wins. Thread-safe.
class ClientChannel final : public ClientConnection::Owner,
                            public std::enable_shared_from_this<ClientChannel> {
 public:
  // INVALID_ARGUMENT if the address is none. `loop` outlives the channel.
  static StatusOr<std::shared_ptr<ClientChannel>> Make(const ClientChannelOptions& options,
                                                       ClientLoop* loop);

  // Begins a call, which is told its end whatever happens.
  void Start(std::shared_ptr<ClientCall> call);
  // False from a failed connect or keepalive until the next successful connect, which this starts
  // in the background.
  bool CheckHealth();
  // Breaks the connection, and the calls with it; takes no more.
  void Close();

  const std::string& address() const { return options_.connection.address; }

 private:
  using Connection = std::shared_ptr<ClientConnection>;
  struct Attempt {
    TimePoint lookup_deadline;
    TimePoint next_dial;
    std::set<std::string> dialled_ips;
    std::map<Connection, std::string> pending;  // with their IP addresses
    std::vector<std::string> errors;
  };

  ClientChannel(const ClientChannelOptions& options, HostPort where, ClientLoop* loop);

  // ClientConnection::Owner
  void OnReady(const Connection& connection) override;
  void OnOver(const Connection& connection, const Status& why) override;

  // Of a call that `known`, if any, does not take. OK if it waits, or may be started again now.
  Status Enqueue(const std::shared_ptr<ClientCall>& call, const Connection& known, bool* is_ready,
                 bool* connects);

  void PostConnect();

  // On the loop's thread: one attempt to connect, over all addresses of the host.
  void Connect();
  // Dials the next address when it is due, and fails the attempt when none is left.
  void Advance();
  void Dial(const std::string& ip);
  bool IsPending(const Connection& connection) const;
  void OnVerified(const Connection& connection, const Status& verdict);
  void RecordDialError(const std::string& ip, std::string_view error);
  void EndAttempt();
  void CloseLater(const Connection& connection);
  void OnFailed(const Status& why);
  // While connecting: ends calls that have waited too long, and advances the attempt.
  void SweepWaiting();

  const ClientChannelOptions options_;
  const HostPort where_;
  ClientLoop& loop_;

  Mutex mutex_;
  Connection connection_ ABSL_GUARDED_BY(mutex_);  // that is ready
  bool is_closed_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_connecting_ ABSL_GUARDED_BY(mutex_) = false;
  Status failure_ ABSL_GUARDED_BY(mutex_);  // of the last attempt
  TimePoint failed_at_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::shared_ptr<ClientCall>> waiting_ ABSL_GUARDED_BY(mutex_);

  // Of the loop's thread.
  std::optional<Attempt> attempt_;
  bool sweeps_ = false;
};

}  // namespace vectron::rpc
