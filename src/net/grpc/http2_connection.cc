#include "net/grpc/http2_connection.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <cerrno>
#include <utility>

#include "net/grpc/server_call.h"
#include "net/grpc/server_loop.h"

namespace vectron::net {
namespace {

// Maximum recv calls per connection in one loop iteration, for fairness.
constexpr int kReceivesPerTurn = 16;
constexpr std::chrono::seconds kLingerTimeMax{1};

// The response to a client that does not use HTTP/2. The client can parse it only if its request
// arrived before the first tick, when the server has not sent any frames yet.
constexpr std::string_view kNotHttp2 =
    "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: 64\r\n"
    "Connection: close\r\n\r\n"
    "This port speaks gRPC (HTTP/2 without TLS). REST is on another.\n";

}  // namespace

Http2Connection::Http2Connection(const Http2ConnectionOptions& options, ServerLoop* loop,
                                 AdmittedSocket socket, std::atomic<size_t>* received_bytes)
    : options_(options),
      loop_(*loop),
      socket_(std::move(socket)),
      session_(options.session, received_bytes,
               [this](int32_t id, CallHead head) {
                 return ServerCall::Make(shared_from_this(), id, std::move(head),
                                         options_.session.message_bytes_max, loop_.shared_calls());
               }),
      sender_(socket_.fd.get()),
      opened_at_(SystemClock().Now()),
      last_received_at_(opened_at_),
      idle_since_(opened_at_) {}

template <typename Act>
void Http2Connection::WithSession(Act&& act) {
  CallEvents events;
  // Dispatching an event may release the last reference to this connection.
  ServerLoop& loop = loop_;
  const bool on_loop_thread = loop.IsThisThread();
  bool is_closed = false;
  {
    MutexLock lock(mutex_);
    act(session_);
    if (!on_loop_thread) Flush();
    events = session_.TakeEvents();
    is_closed = is_closed_;
  }
  // The loop no longer tracks a connection that it has closed.
  if (on_loop_thread && !is_closed) loop.ScheduleFlush(this);
  loop.Dispatch(events);
}

bool Http2Connection::FlushDeferred() {
  CallEvents events;
  bool is_finished = false;
  {
    MutexLock lock(mutex_);
    Flush();
    is_finished = IsFinished();
    events = session_.TakeEvents();
  }
  loop_.Dispatch(events);
  return !is_finished || Linger();
}

bool Http2Connection::IsFinished() const {
  return sender_.is_broken() || (session_.IsFinished() && !sender_.has_unsent());
}

bool Http2Connection::Lingers() {
  MutexLock lock(mutex_);
  return lingers_;
}

void Http2Connection::Flush() {
  if (is_closed_ || sender_.is_broken() || lingers_) return;
  if (!sender_.SendAll(&session_)) return UpdateInterest(/*writable=*/true);
  // If the session has ended, wait for writability. That fires immediately and makes the loop close
  // the connection.
  UpdateInterest(IsFinished() && !loop_.IsThisThread());
}

void Http2Connection::UpdateInterest(bool writable) {
  const bool readable = !writable || !session_.IsCongested();
  if (writable == wants_write_ && readable == wants_read_) return;
  wants_write_ = writable;
  wants_read_ = readable;
  loop_.Watch(this, readable, writable);
}

bool Http2Connection::OnReady(uint32_t events, std::span<char> buffer) {
  // Requests received before the hangup could still be served, but the responses are undeliverable.
  if (events & (EPOLLERR | EPOLLHUP)) return false;
  if (events & EPOLLOUT) loop_.ScheduleFlush(this);
  return !(events & EPOLLIN) || Receive(buffer);
}

bool Http2Connection::Receive(std::span<char> buffer) {
  const bool lingers = Lingers();
  for (int i = 0; i < kReceivesPerTurn; ++i) {
    const ssize_t got = recv(socket_.fd.get(), buffer.data(), buffer.size(), MSG_DONTWAIT);
    if (got == 0) return false;
    if (got < 0) return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR;
    received_data_ = true;
    bool is_http2 = true;
    bool may_continue = true;
    if (!lingers) {
      WithSession([&](Http2Session& session) {
        is_http2 = session.Receive({buffer.data(), static_cast<size_t>(got)});
        if (!is_http2) session.Close();
        may_continue = !session.IsFinished() && !session.IsCongested();
      });
    }
    if (!is_http2) SendHttp1Error();
    // epoll is level-triggered, so it reports any remaining data again.
    if (!may_continue || static_cast<size_t>(got) < buffer.size()) return true;
  }
  return true;
}

void Http2Connection::SendHttp1Error() {
  MutexLock lock(mutex_);
  sender_.Send(kNotHttp2);
}

bool Http2Connection::Linger() {
  MutexLock lock(mutex_);
  if (lingers_) return true;
  lingers_ = true;
  linger_until_ = SystemClock().Now() + kLingerTimeMax;
  UpdateInterest(/*writable=*/false);
  return !sender_.is_broken() && shutdown(socket_.fd.get(), SHUT_WR) == 0;
}

bool Http2Connection::OnTick(TimePoint now) {
  if (Lingers()) return now < linger_until_;
  if (std::exchange(received_data_, false)) {
    last_received_at_ = now;
    ping_outstanding_ = false;
  }
  bool is_late = false;
  WithSession([&](Http2Session& session) {
    session.AllowPreface();
    session.AbortTimedOut(now, options_.request_timeout);
    if (session.call_count() > 0) idle_since_ = now;
    if (!session.settings_received()) {
      is_late = now - opened_at_ >= options_.handshake_timeout;
    } else if (ping_outstanding_) {
      is_late = now - pinged_at_ >= options_.keepalive_timeout;
    } else if (now - last_received_at_ >= options_.keepalive_interval) {
      session.Ping();
      ping_outstanding_ = true;
      pinged_at_ = now;
    }
    if (now - idle_since_ >= options_.idle_timeout) session.GoAway();
  });
  return !is_late;
}

void Http2Connection::Drain() {
  WithSession([](Http2Session& session) { session.GoAway(); });
}

void Http2Connection::AbortCalls(const grpc::Status& status) {
  WithSession([&](Http2Session& session) { session.AbortAll(status); });
}

void Http2Connection::Close() {
  CallEvents events;
  {
    MutexLock lock(mutex_);
    is_closed_ = true;
    // The descriptor stays open until the last call ends. Do not make the client wait for that.
    shutdown(socket_.fd.get(), SHUT_RDWR);
    session_.Close();
    events = session_.TakeEvents();
  }
  loop_.Dispatch(events);
}

void Http2Connection::Read(Http2Stream* stream, std::string* message) {
  WithSession([&](Http2Session& session) { session.Read(stream, message); });
}

void Http2Connection::Write(Http2Stream* stream, std::string message) {
  WithSession([&](Http2Session& session) { session.Write(stream, std::move(message)); });
}

void Http2Connection::Finish(Http2Stream* stream, const grpc::Status& status) {
  WithSession([&](Http2Session& session) { session.Finish(stream, status); });
}

void Http2Connection::WriteAndFinish(Http2Stream* stream, std::string message) {
  WithSession([&](Http2Session& session) { session.WriteAndFinish(stream, std::move(message)); });
}

}  // namespace vectron::net
