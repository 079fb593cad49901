#include "net/grpc/server_call.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/error.h"
#include "net/grpc/http2_connection.h"
#include "net/grpc/status.h"
#include "net/inflate.h"

namespace vectron::net {
namespace {

// Message size limit for health checks and reflection. The limit is low because these methods need
// no credentials, and a stream keeps its request in memory until the client closes it. A valid
// request contains little more than a service or symbol name.
constexpr size_t kUnauthenticatedMessageBytesMax = 4 << 10;

bool IsHealthMethod(const std::string& method) { return method.starts_with("/grpc.health."); }

bool IsUnauthenticatedMethod(const std::string& method) {
  return IsHealthMethod(method) || method.starts_with("/grpc.reflection.");
}

Status UnreadResponsesError(const FairShare& unread_bytes) {
  return MakeError(Reason::kOverloaded,
                   fmt::format("responses not yet read exceed this client's share of {} bytes",
                               unread_bytes.capacity()));
}

}  // namespace

Http2Stream* ServerCall::Make(std::shared_ptr<Http2Connection> connection, int32_t id,
                              CallMetadata metadata, size_t message_bytes_max, Account account,
                              SharedState* shared) {
  shared->in_flight.Enter();
  if (IsUnauthenticatedMethod(metadata.method)) {
    message_bytes_max = std::min(message_bytes_max, kUnauthenticatedMessageBytesMax);
  }
  auto* call = new ServerCall(std::move(connection), id, std::move(metadata), message_bytes_max,
                              account, shared);
  return &call->stream_;
}

ServerCall::ServerCall(std::shared_ptr<Http2Connection> connection, int32_t id,
                       CallMetadata metadata, size_t message_bytes_max, Account account,
                       SharedState* shared)
    : shared_(*shared),
      metadata_(std::move(metadata)),
      message_bytes_max_(message_bytes_max),
      connection_(std::move(connection)),
      stream_(this, id, message_bytes_max, connection_->loop().Now(), account.client),
      account_(account),
      unread_(&shared->unread_bytes, account.client) {}

Deadline ServerCall::DeadlineFromNow() const {
  return metadata_.timeout.has_value() ? connection_->loop().Now() + *metadata_.timeout
                                       : kNoDeadline;
}

ServerCall::~ServerCall() {
  if (account_.is_counted) shared_.calls.Remove(account_.client, 1);
  connection_->OnCallDestroyed();
}

void ServerCall::Serve(std::shared_ptr<CallHandler> handler) {
  if (shared_.authenticate_peer) {
    Status status = shared_.authenticate_peer(metadata_);
    if (status.ok()) status = Identify(ClientId());
    if (!status.ok()) return Finish(ToGrpcStatus(status));
  }
  handler_ = std::move(handler);
  // Hold a reference during OnStart, which may finish the call.
  Ref();
  handler_->OnStart(this);
  Unref();
}

Status ServerCall::Identify(ClientId client) {
  VECTRON_RETURN_IF_ERROR(connection_->Identify(client));
  if (account_.is_counted) shared_.calls.Remove(account_.client, 1);
  account_ = {client, shared_.calls.TryAdd(client, 1, 1)};
  stream_.SetClient(client);
  unread_.SetClient(client);
  if (account_.is_counted) return OkStatus();
  return MakeError(Reason::kOverloaded,
                   fmt::format("calls in flight exceed this client's share of the limit of {}",
                               shared_.calls.capacity()));
}

void ServerCall::Read(std::string* message) {
  Ref();
  message_ = message;
  connection_->loop().Dispatch([this, message] {
    connection_->WithSession([&](Http2Session& session) { session.Read(&stream_, message); });
  });
}

void ServerCall::Write(std::string message) {
  unread_.Resize(message.size());
  Ref();
  connection_->loop().Dispatch([this, message = std::move(message)]() mutable {
    connection_->WithSession(
        [&](Http2Session& session) { session.Write(&stream_, std::move(message)); });
  });
}

void ServerCall::Finish(const GrpcStatus& status) {
  VECTRON_CHECK(!finished_.exchange(true));
  connection_->loop().Dispatch([this, status] {
    connection_->WithSession([&](Http2Session& session) { session.Finish(&stream_, status); });
    Unref();
  });
}

void ServerCall::WriteAndFinish(std::string message, std::string warnings) {
  // A small response may report a write, which must not fail with OVERLOADED once it is applied.
  // DeliverRead bounds small responses instead.
  if (message.size() > SharedState::kSmallMessageBytes && !unread_.TryResize(message.size())) {
    return Finish(ToGrpcStatus(UnreadResponsesError(shared_.unread_bytes)));
  }
  // The handler keeps the request until the call ends.
  unread_.Resize(message.size() + request_bytes_);
  VECTRON_CHECK(!finished_.exchange(true));
  connection_->loop().Dispatch(
      [this, message = std::move(message), warnings = std::move(warnings)]() mutable {
        connection_->WithSession([&](Http2Session& session) {
          session.WriteAndFinish(&stream_, std::move(message), std::move(warnings));
        });
        Unref();
      });
}

void ServerCall::FailRead(Status error) {
  // Record the error on the stream before notifying the handler. The handler may then finish the
  // call, and the recorded error must override the status that the handler passes to Finish.
  connection_->loop().Dispatch([this, error = std::move(error)] {
    connection_->WithSession([&](Http2Session& session) { session.Fail(&stream_, error); });
    DeliverRead(/*ok=*/false, /*may_run_inline=*/false);
  });
}

void ServerCall::DeliverRead(bool ok, bool may_run_inline) {
  if (ok && shared_.unread_bytes.IsExhausted(account_.client) && !IsHealthMethod(method())) {
    return FailRead(UnreadResponsesError(shared_.unread_bytes));
  }
  if (ok && IsReadMessageCompressed()) {
    StatusOr<std::string> message = Inflate(*message_, message_bytes_max_);
    if (!message.ok()) return FailRead(message.status());
    *message_ = *std::move(message);
  }
  if (ok) request_bytes_ = message_->size();
  handler_->OnRead(ok, may_run_inline);
  Unref();
}

void ServerCall::OnWritten(bool ok) {
  unread_.Resize(0);
  handler_->OnWritten(ok);
  Unref();
}

void ServerCall::OnAborted() {
  if (handler_ != nullptr) handler_->OnCancelled();
  Unref();
}

void ServerCall::Unref() {
  if (ref_count_.fetch_sub(1, std::memory_order_acq_rel) != 1) return;
  SharedState& shared = shared_;
  delete this;
  shared.in_flight.Leave();
}

}  // namespace vectron::net
