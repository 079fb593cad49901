#include "net/grpc/client/client_channel.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "base/responder.h"
#include "net/grpc/client/unary_client_call.h"
#include "net/grpc/status.h"

namespace vectron::net {
namespace {

// How often calls that wait for a connection are checked for timeout and cancellation.
constexpr std::chrono::milliseconds kSweepPeriod{10};
// Delay between dialing one address and the next.
constexpr std::chrono::milliseconds kDialStagger{50};

// Returns the outcome of a call that was never sent.
CallOutcome NotSent(const Status& cause) {
  return {{absl::StatusCode::kUnavailable, std::string(cause.message())},
          /*maybe_processed=*/false};
}

Status ShuttingDown() { return MakeError(Reason::kUnavailable, "the process is shutting down"); }

Status ChannelClosed(const std::string& address) {
  return MakeError(Reason::kUnavailable, address + ": the channel is closed");
}

}  // namespace

StatusOr<std::shared_ptr<ClientChannel>> ClientChannel::Make(const ClientChannelOptions& options,
                                                             ClientLoop* loop) {
  VECTRON_ASSIGN_OR_RETURN(HostPort host_port, ParseHostPort(options.connection.address));
  return std::shared_ptr<ClientChannel>(new ClientChannel(options, std::move(host_port), loop));
}

ClientChannel::ClientChannel(const ClientChannelOptions& options, HostPort host_port,
                             ClientLoop* loop)
    : options_(options), host_port_(std::move(host_port)), loop_(*loop) {}

void ClientChannel::Start(std::shared_ptr<ClientCall> call) {
  if (loop_.IsLoopThread()) return StartOnLoop(std::move(call));
  if (loop_.Post(
          [self = shared_from_this(), call]() mutable { self->StartOnLoop(std::move(call)); }))
    return;
  call->OnEnd(NotSent(ShuttingDown()));
}

void ClientChannel::StartOnLoop(std::shared_ptr<ClientCall> call) {
  if (is_closed_) return call->OnEnd(NotSent(ChannelClosed(address())));
  if (connection_ != nullptr && connection_->Start(call)) return;
  connection_ = nullptr;
  const Status status = ConnectForCall();
  if (!status.ok()) return call->OnEnd(NotSent(status));
  waiting_calls_.push_back(std::move(call));
}

Status ClientChannel::ConnectForCall() {
  const TimePoint now = loop_.Now();
  MutexLock lock(mutex_);
  const bool failed_recently = !failure_.ok() && now - failed_at_ < options_.fail_fast_duration;
  const bool is_retry_due = !failed_recently || now - failed_at_ >= options_.retry_delay;
  if (is_retry_due && !std::exchange(is_connecting_, true)) PostConnect();
  if (failed_recently) return failure_;
  if (waiting_calls_.size() < options_.waiting_calls_max) return OkStatus();
  return MakeError(Reason::kUnavailable,
                   fmt::format("{}: {} calls are already waiting for a connection", address(),
                               waiting_calls_.size()));
}

bool ClientChannel::CheckHealth() {
  {
    MutexLock lock(mutex_);
    if (failure_.ok()) return true;
    const bool is_retry_due = loop_.Now() - failed_at_ >= options_.retry_delay;
    if (is_closed_ || !is_retry_due || std::exchange(is_connecting_, true)) return false;
  }
  PostConnect();
  return false;
}

StatusOr<bool> ClientChannel::PollConnected() {
  if (connection_ != nullptr) return true;
  VECTRON_RETURN_IF_ERROR(ConnectForCall());
  return false;
}

void ClientChannel::Close() {
  is_closed_ = true;
  loop_.Post([self = shared_from_this()] {
    self->EndAttempt();
    self->OnFailed(ChannelClosed(self->address()));
    if (self->connection_ != nullptr) self->connection_->Close();
  });
}

void ClientChannel::PostConnect() {
  loop_.Post([self = shared_from_this()] { self->Connect(); });
}

void ClientChannel::Connect() {
  if (is_closed_) return;
  options_.resolver->Refresh(&loop_.runtime(), host_port_.host);
  attempt_ = ConnectAttempt{.started_at = loop_.Now()};
  AdvanceAttempt();
  if (!std::exchange(is_sweeping_, true)) SweepWaitingCalls();
}

void ClientChannel::AdvanceAttempt() {
  if (!attempt_.has_value()) return;
  const TimePoint now = loop_.Now();
  const Resolver::Candidates candidates = options_.resolver->Find(host_port_.host);
  for (const std::string& ip : candidates.ips) {
    if (!attempt_->pending.empty() && now < attempt_->next_dial) return;
    if (attempt_->dialed_ips.insert(ip).second) Dial(ip);
  }
  if (!attempt_->pending.empty()) return;
  std::vector<std::string>& errors = attempt_->errors;
  // If there was no known address to dial, wait for the pending DNS lookup. If all known addresses
  // failed, fail this attempt without waiting, so that slow DNS does not delay failover to another
  // server. The next attempt will use the lookup's result.
  const TimePoint lookup_deadline = attempt_->started_at + options_.connection.connect_timeout;
  if (errors.empty() && candidates.is_lookup_pending && now < lookup_deadline) return;
  if (!candidates.lookup_status.ok()) errors.emplace_back(candidates.lookup_status.message());
  if (errors.empty()) errors.emplace_back("DNS lookup timed out");
  const std::string message = fmt::format("{}: {}", address(), fmt::join(errors, "; "));
  EndAttempt();
  OnFailed(MakeError(Reason::kUnavailable, message));
}

void ClientChannel::Dial(const std::string& ip) {
  attempt_->next_dial = loop_.Now() + kDialStagger;
  auto connection =
      std::make_shared<ClientConnection>(options_.connection, &loop_, weak_from_this());
  connection->Connect(host_port_, ip);
  attempt_->pending.emplace(std::move(connection), ip);
}

void ClientChannel::RecordDialError(const std::string& ip, std::string_view error) {
  attempt_->errors.push_back(ip == host_port_.host ? std::string(error)
                                                   : fmt::format("at {}: {}", ip, error));
}

void ClientChannel::EndAttempt() {
  if (!attempt_.has_value()) return;
  for (const auto& [connection, ip] : attempt_->pending) CloseLater(connection);
  attempt_.reset();
}

// Closes in a separate task, because the loop may be in the middle of handling this connection's
// events.
void ClientChannel::CloseLater(const ConnectionPtr& connection) {
  loop_.Post([connection] { connection->Close(); });
}

bool ClientChannel::IsPending(const ConnectionPtr& connection) const {
  return attempt_.has_value() && attempt_->pending.contains(connection);
}

void ClientChannel::OnReady(const ConnectionPtr& connection) {
  if (!IsPending(connection)) return;
  const ClientHandshake* const handshake = options_.handshake.get();
  if (handshake == nullptr) return OnVerified(connection, OkStatus());
  const auto call = std::make_shared<UnaryClientCall>(
      ClientCall::Options{.method = handshake->method(),
                          .deadline = loop_.Now() + options_.connection.connect_timeout},
      handshake->Request(connection->LocalIp()),
      [self = shared_from_this(), connection, handshake, ip = attempt_->pending[connection]](
          const CallOutcome& outcome, std::string bytes) {
        StatusOr<std::string> response = std::move(bytes);
        if (!outcome.status.ok()) response = FromGrpcStatus(outcome.status);
        self->OnVerified(connection, handshake->Verify(ip, response));
      });
  if (!connection->Start(call)) CloseLater(connection);
}

void ClientChannel::OnVerified(const ConnectionPtr& connection, const Status& verify_result) {
  if (!IsPending(connection)) return;
  const std::string ip = attempt_->pending.extract(connection).mapped();
  if (!verify_result.ok()) {
    RecordDialError(ip, std::string(verify_result.message()));
    CloseLater(connection);
    return AdvanceAttempt();
  }
  EndAttempt();
  {
    MutexLock lock(mutex_);
    is_connecting_ = false;
    failure_ = OkStatus();
  }
  connection_ = connection;
  for (auto& call : std::exchange(waiting_calls_, {})) StartOnLoop(std::move(call));
}

void ClientChannel::OnClosed(const ConnectionPtr& connection, const Status& cause) {
  if (IsPending(connection)) {
    RecordDialError(attempt_->pending.extract(connection).mapped(), connection->close_reason());
    return AdvanceAttempt();
  }
  if (connection_ != connection) return;
  connection_ = nullptr;
  // A failed keepalive means that the server may be hung. Its kernel would still accept a new
  // connection, and calls would wait for a response that never comes. Record the failure, so that
  // new calls fail immediately and can be retried on another server.
  if (!connection->keepalive_failed()) return;
  MutexLock lock(mutex_);
  failure_ = cause;
  failed_at_ = loop_.Now();
}

void ClientChannel::OnFailed(const Status& cause) {
  {
    MutexLock lock(mutex_);
    is_connecting_ = false;
    failure_ = cause;
    failed_at_ = loop_.Now();
  }
  for (const auto& call : std::exchange(waiting_calls_, {})) call->OnEnd(NotSent(cause));
}

void ClientChannel::SweepWaitingCalls() {
  AdvanceAttempt();
  const TimePoint now = loop_.Now();
  std::vector<std::pair<std::shared_ptr<ClientCall>, GrpcStatus>> expired;
  Status failure;
  {
    MutexLock lock(mutex_);
    is_sweeping_ = is_connecting_;
    const bool is_slow =
        attempt_.has_value() && now - attempt_->started_at >= options_.reconnect_wait;
    if (is_slow && options_.fail_fast_duration > Duration::zero()) failure = failure_;
  }
  if (!is_sweeping_) return;
  std::erase_if(waiting_calls_, [&](const std::shared_ptr<ClientCall>& call) {
    std::optional<GrpcStatus> cause = call->CheckExpired(now);
    if (!cause.has_value() && !failure.ok()) cause = NotSent(failure).status;
    if (!cause.has_value()) return false;
    expired.emplace_back(call, *std::move(cause));
    return true;
  });
  for (auto& [call, cause] : expired) call->OnEnd({std::move(cause), /*maybe_processed=*/false});
  // Schedule the next sweep. If the event loop stops first, it destroys the task without running
  // it. The Responder's destructor then runs the callback with an error, which fails the waiting
  // calls.
  auto next = std::make_shared<Responder<bool>>([self = shared_from_this()](StatusOr<bool> fired) {
    if (fired.ok()) return self->SweepWaitingCalls();
    self->is_sweeping_ = false;
    self->EndAttempt();
    self->OnFailed(ShuttingDown());
  });
  loop_.PostAfter(kSweepPeriod, [next] { (*next)(true); });
}

}  // namespace vectron::net
