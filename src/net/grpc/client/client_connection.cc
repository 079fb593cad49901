#include "net/grpc/client/client_connection.h"

#include <fmt/format.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "net/grpc/client/client_loop.h"
#include "net/grpc/client/socket.h"

namespace vectron::net {
namespace {

// Maximum recv calls per connection in one loop iteration, for fairness.
constexpr int kReceivesPerTurn = 16;
// Round trips added to the keepalive timeout, enough for a ping to be retransmitted.
constexpr int kPingRoundTrips = 4;

}  // namespace

ClientConnection::ClientConnection(const ClientConnectionOptions& options, ClientLoop* loop,
                                   OwnedFd socket, std::weak_ptr<Owner> owner)
    : options_(options),
      loop_(*loop),
      socket_(std::move(socket)),
      owner_(std::move(owner)),
      session_(options.address, options.is_urgent),
      sender_(socket_.get()),
      opened_at_(SystemClock().Now()),
      last_received_at_(opened_at_),
      pinged_at_(opened_at_) {}

ClientConnection::~ClientConnection() = default;

template <typename Act>
void ClientConnection::WithSession(Act&& act) {
  ClientEvents events;
  const bool on_loop_thread = loop_.IsThisThread();
  {
    MutexLock lock(mutex_);
    act(session_);
    if (!on_loop_thread) Flush();
    events = session_.TakeEvents();
  }
  if (on_loop_thread) loop_.ScheduleFlush(this);
  loop_.Dispatch(std::move(events));
}

bool ClientConnection::Start(const std::shared_ptr<ClientCall>& call) {
  bool is_accepted = false;
  WithSession([&](ClientSession& session) {
    is_accepted = session.AcceptsCalls();
    if (!is_accepted) return;
    call->connection_ = shared_from_this();
    // Bind before the first TakeNext, so that Resume cannot miss a later message.
    call->is_bound_.store(true, std::memory_order_release);
    is_accepted = session.Start(call);
  });
  if (is_accepted && call->NeedsPolling()) loop_.OnPolledCall();
  return is_accepted;
}

void ClientConnection::Resume(ClientCall* call) {
  WithSession([&](ClientSession& session) { session.Resume(call); });
}

bool ClientConnection::FlushDeferred() {
  ClientEvents events;
  bool is_finished = false;
  {
    MutexLock lock(mutex_);
    Flush();
    is_finished = sender_.is_broken() || session_.IsFinished();
    events = session_.TakeEvents();
  }
  loop_.Dispatch(std::move(events));
  return !is_finished;
}

void ClientConnection::Flush() {
  if (is_full_ || sender_.is_broken()) return;
  is_full_ = !sender_.SendAll(&session_);
  UpdateInterest(is_full_);
}

void ClientConnection::UpdateInterest(bool writable) {
  if (writable == wants_write_) return;
  wants_write_ = writable;
  loop_.Watch(this, writable);
}

bool ClientConnection::Fail(std::string_view cause) {
  if (close_reason_.empty()) close_reason_ = cause;
  return false;
}

bool ClientConnection::OnReady(uint32_t events, std::span<char> buffer) {
  if (!is_connected_) {
    int error = 0;
    socklen_t length = sizeof(error);
    getsockopt(socket_.get(), SOL_SOCKET, SO_ERROR, &error, &length);
    if (error != 0) return Fail(std::strerror(error));
    if (!(events & EPOLLOUT)) return true;
    is_connected_ = true;
  }
  if (events & EPOLLOUT) {
    {
      MutexLock lock(mutex_);
      is_full_ = false;
    }
    loop_.ScheduleFlush(this);
  }
  // Read the data that arrived before an error or hangup.
  if (events & (EPOLLIN | EPOLLERR | EPOLLHUP)) return Receive(buffer);
  return true;
}

bool ClientConnection::Receive(std::span<char> buffer) {
  for (int i = 0; i < kReceivesPerTurn; ++i) {
    const ssize_t got = recv(socket_.get(), buffer.data(), buffer.size(), MSG_DONTWAIT);
    if (got == 0) return Fail("the connection was closed");
    if (got < 0) {
      if (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR) return true;
      return Fail(std::strerror(errno));
    }
    received_data_ = true;
    bool is_http2 = true;
    bool settings_received = false;
    WithSession([&](ClientSession& session) {
      is_http2 = session.Receive({buffer.data(), static_cast<size_t>(got)});
      settings_received = session.settings_received();
    });
    if (!is_http2) return Fail("the server does not speak gRPC");
    if (settings_received && !std::exchange(is_ready_, true)) {
      if (const auto owner = owner_.lock()) owner->OnReady(shared_from_this());
    }
    if (static_cast<size_t>(got) < buffer.size()) return true;
  }
  return true;
}

bool ClientConnection::OnTick(TimePoint now, bool loop_stalled) {
  if (!is_ready_) {
    return now - opened_at_ < options_.connect_timeout || Fail("timed out while connecting");
  }
  if (std::exchange(received_data_, false)) {
    last_received_at_ = now;
    ping_outstanding_ = false;
  }
  if (loop_stalled) pinged_at_ = now;
  bool keepalive_expired = false;
  bool is_drained = false;
  bool has_calls = false;
  WithSession([&](ClientSession& session) {
    session.EndOverdue(now);
    has_calls = session.has_calls();
    is_drained = !has_calls && !session.AcceptsCalls();
    if (!has_calls && !options_.keepalive_without_calls) return;
    if (ping_outstanding_) {
      keepalive_expired = IsPingOverdue(now);
    } else if (now - pinged_at_ >= options_.keepalive_interval) {
      // Ping even while data is arriving, because the server's own ping may be stuck behind a large
      // response.
      session.Ping();
      ping_outstanding_ = true;
      pinged_at_ = now;
    }
  });
  if (owner_.expired() && !has_calls) return Fail("the connection is no longer in use");
  if (keepalive_expired) {
    keepalive_failed_ = true;
    return Fail(fmt::format(
        "keepalive timed out: nothing received for {} ms",
        std::chrono::duration_cast<std::chrono::milliseconds>(now - last_received_at_).count()));
  }
  return !is_drained || Fail("the server no longer accepts calls on this connection");
}

bool ClientConnection::IsPingOverdue(TimePoint now) {
  const SendProgress progress = SendProgressOf(socket_.get());
  const uint64_t before = std::exchange(acknowledged_bytes_, progress.acknowledged_bytes);
  // The kernel of a hung server acknowledges data too, but only until its buffer is full.
  if (progress.has_backlog && progress.acknowledged_bytes > before) pinged_at_ = now;
  return now - pinged_at_ >= options_.keepalive_timeout + kPingRoundTrips * progress.round_trip;
}

Status ClientConnection::CloseStatus() const {
  return MakeError(Reason::kUnavailable, fmt::format("{}: {}", options_.address, close_reason()));
}

void ClientConnection::Close() {
  const Status cause = CloseStatus();
  ClientEvents events;
  {
    MutexLock lock(mutex_);
    sender_.Break();
    session_.Close({grpc::StatusCode::UNAVAILABLE, std::string(cause.message())});
    events = session_.TakeEvents();
  }
  loop_.Dispatch(std::move(events));
  if (const auto owner = owner_.lock()) owner->OnClosed(shared_from_this(), cause);
}

}  // namespace vectron::net
