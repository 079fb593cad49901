#include "net/grpc/client/client_channel.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "base/responder.h"
#include "net/grpc/client/client_loop.h"
#include "net/grpc/client/unary_client_call.h"
#include "net/grpc/status.h"

namespace vectron::net {
namespace {

// How often calls that wait for a connection are checked for timeout and cancellation.
constexpr std::chrono::milliseconds kSweepPeriod{10};
// Delay between dialing one address and the next.
constexpr std::chrono::milliseconds kDialStagger{50};

// Returns the outcome of a call that was never sent.
CallEnd NotSent(const Status& cause) {
  return {{grpc::StatusCode::UNAVAILABLE, std::string(cause.message())}, /*maybe_served=*/false};
}

Status ShuttingDown() { return MakeError(Reason::kUnavailable, "the process is shutting down"); }

}  // namespace

StatusOr<std::shared_ptr<ClientChannel>> ClientChannel::Make(const ClientChannelOptions& options,
                                                             ClientLoop* loop) {
  VECTRON_ASSIGN_OR_RETURN(HostPort where, ParseHostPort(options.connection.address));
  return std::shared_ptr<ClientChannel>(new ClientChannel(options, std::move(where), loop));
}

ClientChannel::ClientChannel(const ClientChannelOptions& options, HostPort where, ClientLoop* loop)
    : options_(options), where_(std::move(where)), loop_(*loop) {}

void ClientChannel::Start(std::shared_ptr<ClientCall> call) {
  for (;;) {
    Connection connection;
    {
      MutexLock lock(mutex_);
      connection = connection_;
    }
    if (connection != nullptr && connection->Start(call)) return;
    bool is_ready = false;
    bool connects = false;
    Status status = Enqueue(call, connection, &is_ready, &connects);
    if (connects) PostConnect();
    if (!status.ok()) return call->OnEnd(NotSent(status));
    if (!is_ready) return;
  }
}

Status ClientChannel::Enqueue(const std::shared_ptr<ClientCall>& call, const Connection& known,
                              bool* is_ready, bool* connects) {
  const TimePoint now = SystemClock().Now();
  MutexLock lock(mutex_);
  if (is_closed_) return MakeError(Reason::kUnavailable, address() + ": the channel is closed");
  if (connection_ == known) connection_ = nullptr;
  *is_ready = connection_ != nullptr;
  if (*is_ready) return OkStatus();
  const bool has_failed = !failure_.ok() && now - failed_at_ < options_.fail_fast_duration;
  *connects = !is_connecting_ && (!has_failed || now - failed_at_ >= options_.retry_delay);
  if (*connects) is_connecting_ = true;
  if (has_failed) return failure_;
  if (waiting_.size() >= options_.waiting_calls_max) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("{}: {} calls are already waiting for a connection", address(),
                                 waiting_.size()));
  }
  waiting_.push_back(call);
  return OkStatus();
}

bool ClientChannel::CheckHealth() {
  {
    MutexLock lock(mutex_);
    if (failure_.ok()) return true;
    const bool is_due = SystemClock().Now() - failed_at_ >= options_.retry_delay;
    if (is_closed_ || !is_due || std::exchange(is_connecting_, true)) return false;
  }
  PostConnect();
  return false;
}

void ClientChannel::Close() {
  {
    MutexLock lock(mutex_);
    is_closed_ = true;
  }
  loop_.Post([self = shared_from_this()] {
    self->EndAttempt();
    self->OnFailed(MakeError(Reason::kUnavailable, self->address() + ": the channel is closed"));
    MutexLock lock(self->mutex_);
    if (self->connection_ != nullptr) self->CloseLater(self->connection_);
  });
}

void ClientChannel::PostConnect() {
  if (!loop_.Post([self = shared_from_this()] { self->Connect(); })) OnFailed(ShuttingDown());
}

void ClientChannel::Connect() {
  options_.resolver->Refresh(where_.host);
  attempt_ = Attempt{.lookup_deadline = SystemClock().Now() + options_.connection.connect_timeout};
  Advance();
  if (!std::exchange(sweeps_, true)) SweepWaiting();
}

void ClientChannel::Advance() {
  if (!attempt_.has_value()) return;
  const TimePoint now = SystemClock().Now();
  const Resolver::Candidates candidates = options_.resolver->Find(where_.host);
  for (const std::string& ip : candidates.ips) {
    if (!attempt_->pending.empty() && now < attempt_->next_dial) return;
    if (attempt_->dialed_ips.insert(ip).second) Dial(ip);
  }
  if (!attempt_->pending.empty()) return;
  std::vector<std::string>& errors = attempt_->errors;
  // Slow DNS must not delay failover from a server that is down, so only a host without any known
  // address waits for its lookup. The next attempt uses the result.
  if (errors.empty() && candidates.is_lookup_pending && now < attempt_->lookup_deadline) return;
  if (!candidates.lookup_status.ok()) errors.emplace_back(candidates.lookup_status.message());
  if (errors.empty()) errors.emplace_back("DNS lookup timed out");
  const std::string message = fmt::format("{}: {}", address(), fmt::join(errors, "; "));
  EndAttempt();
  OnFailed(MakeError(Reason::kUnavailable, message));
}

void ClientChannel::Dial(const std::string& ip) {
  attempt_->next_dial = SystemClock().Now() + kDialStagger;
  StatusOr<OwnedFd> socket = BeginConnect(ip, where_.port);
  if (!socket.ok()) return RecordDialError(ip, std::string(socket.status().message()));
  auto connection = std::make_shared<ClientConnection>(options_.connection, &loop_,
                                                       *std::move(socket), weak_from_this());
  const Status added = loop_.Add(connection);
  if (!added.ok()) return RecordDialError(ip, std::string(added.message()));
  attempt_->pending.emplace(std::move(connection), ip);
}

void ClientChannel::RecordDialError(const std::string& ip, std::string_view error) {
  attempt_->errors.push_back(ip == where_.host ? std::string(error)
                                               : fmt::format("at {}: {}", ip, error));
}

void ClientChannel::EndAttempt() {
  if (!attempt_.has_value()) return;
  for (const auto& [connection, ip] : attempt_->pending) CloseLater(connection);
  attempt_.reset();
}

// The loop may be in the middle of handling this connection's events.
void ClientChannel::CloseLater(const Connection& connection) {
  loop_.Post([&loop = loop_, connection] { loop.Close(connection.get()); });
}

bool ClientChannel::IsPending(const Connection& connection) const {
  return attempt_.has_value() && attempt_->pending.contains(connection);
}

void ClientChannel::OnReady(const Connection& connection) {
  if (!IsPending(connection)) return;
  const ClientHandshake* const handshake = options_.handshake.get();
  if (handshake == nullptr) return OnVerified(connection, OkStatus());
  const auto call = std::make_shared<UnaryClientCall>(
      ClientCall::Options{.method = handshake->method(),
                          .deadline = SystemClock().Now() + options_.connection.connect_timeout},
      handshake->Request(LocalIp(connection->fd())),
      [self = shared_from_this(), connection, handshake, ip = attempt_->pending[connection]](
          const CallEnd& end, std::string bytes) {
        StatusOr<std::string> response = std::move(bytes);
        if (!end.status.ok()) response = FromGrpcStatus(end.status);
        self->OnVerified(connection, handshake->Verify(ip, response));
      });
  if (!connection->Start(call)) CloseLater(connection);
}

void ClientChannel::OnVerified(const Connection& connection, const Status& verdict) {
  if (!IsPending(connection)) return;
  const std::string ip = attempt_->pending.extract(connection).mapped();
  if (!verdict.ok()) {
    RecordDialError(ip, std::string(verdict.message()));
    CloseLater(connection);
    return Advance();
  }
  EndAttempt();
  std::vector<std::shared_ptr<ClientCall>> calls;
  bool is_closed = false;
  {
    MutexLock lock(mutex_);
    is_closed = is_closed_;
    is_connecting_ = false;
    failure_ = OkStatus();
    if (!is_closed) connection_ = connection;
    std::swap(calls, waiting_);
  }
  if (is_closed) CloseLater(connection);
  for (auto& call : calls) Start(std::move(call));
}

void ClientChannel::OnClosed(const Connection& connection, const Status& cause) {
  if (IsPending(connection)) {
    RecordDialError(attempt_->pending.extract(connection).mapped(), connection->close_reason());
    return Advance();
  }
  MutexLock lock(mutex_);
  if (connection_ != connection) return;
  connection_ = nullptr;
  // The kernel of a hung server still accepts connections. Fail calls immediately, so that they can
  // be retried elsewhere, until the server responds on a new connection.
  if (!connection->keepalive_failed()) return;
  failure_ = cause;
  failed_at_ = SystemClock().Now();
}

void ClientChannel::OnFailed(const Status& cause) {
  std::vector<std::shared_ptr<ClientCall>> calls;
  {
    MutexLock lock(mutex_);
    is_connecting_ = false;
    failure_ = cause;
    failed_at_ = SystemClock().Now();
    std::swap(calls, waiting_);
  }
  for (const auto& call : calls) call->OnEnd(NotSent(cause));
}

void ClientChannel::SweepWaiting() {
  Advance();
  const TimePoint now = SystemClock().Now();
  std::vector<std::pair<std::shared_ptr<ClientCall>, grpc::Status>> expired;
  {
    MutexLock lock(mutex_);
    sweeps_ = is_connecting_;
    if (!sweeps_) return;
    std::erase_if(waiting_, [&](const std::shared_ptr<ClientCall>& call) {
      std::optional<grpc::Status> cause = call->CheckExpired(now);
      if (!cause.has_value()) return false;
      expired.emplace_back(call, *std::move(cause));
      return true;
    });
  }
  for (auto& [call, cause] : expired) call->OnEnd({std::move(cause), /*maybe_served=*/false});
  // A loop that stops drops its timers, and the waiting calls must still end.
  auto next = std::make_shared<Responder<bool>>([self = shared_from_this()](StatusOr<bool> fired) {
    fired.ok() ? self->SweepWaiting() : self->OnFailed(ShuttingDown());
  });
  loop_.PostAfter(kSweepPeriod, [next] { (*next)(true); });
}

}  // namespace vectron::net
