#include "api/rest/http/connection.h"

#include <fmt/format.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <boost/asio/error.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/http/read.hpp>
#include <cerrno>
#include <cstring>
#include <exception>
#include <utility>

#include "api/rest/http/response.h"
#include "base/logging.h"

namespace vectron::api::rest {
namespace {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = boost::beast::http;

// Maximum size of one body read.
constexpr size_t kReadBytes = 64 << 10;
constexpr size_t kTimerStepBytes = 1 << 20;
// Interval between attempts to cancel an operation that has timed out.
constexpr std::chrono::milliseconds kCancelInterval{10};
// Responses up to this size are exempt from the limit on buffered responses. The connection limit
// bounds their total, and health checks must not fail because the server is busy.
constexpr size_t kSmallResponseBytes = 64 << 10;
// Limits on discarding the rest of a rejected request so that the client gets to read the response:
// total bytes, total time and idle time.
constexpr size_t kLingerBytesMax = 256 << 20;
constexpr std::chrono::seconds kLingerTimeMax{30};
constexpr std::chrono::milliseconds kLingerIdleTimeout{2'000};

std::string_view ToStd(beast::string_view s) { return {s.data(), s.size()}; }

// The HttpExchange for one request on a connection.
class ConnectionExchange final : public HttpExchange {
 public:
  ConnectionExchange(HttpRequest request, std::shared_ptr<HttpLoop> loop, uint64_t connection,
                     uint64_t number)
      : HttpExchange(std::move(request)),
        loop_(std::move(loop)),
        connection_(connection),
        number_(number) {}

  ~ConnectionExchange() override {
    if (responded_.exchange(true)) return;
    Send(MakeErrorResponse(Internal("the request was dropped without a response"), 0));
  }

  void Run(absl::AnyInvocable<void()> task) override { loop_->Run(std::move(task)); }

  void Respond(HttpResponse response) override {
    if (responded_.exchange(true)) return;
    Send(std::move(response));
  }

 private:
  void Send(HttpResponse response) {
    loop_->Run([loop = loop_.get(), connection = connection_, number = number_,
                response = std::move(response)]() mutable {
      // The raw pointer is valid because the loop itself runs this task.
      if (HttpConnection* found = loop->Find(connection)) {
        found->SendResponse(number, std::move(response));
      }
    });
  }

  const std::shared_ptr<HttpLoop> loop_;
  const uint64_t connection_;
  const uint64_t number_;
  std::atomic<bool> responded_{false};
};

}  // namespace

void HttpConnectionContext::OnConnectionDestroyed() {
  if (connection_count.fetch_sub(1) != 1) return;
  // Hold the lock so that a waiter cannot miss the notification between its check and its wait.
  MutexLock lock(mutex);
  all_closed.NotifyAll();
}

void HttpConnectionContext::WaitForConnections(Duration timeout) {
  const TimePoint deadline = clock->Now() + timeout;
  MutexLock lock(mutex);
  while (connection_count.load() > 0) {
    const TimePoint now = clock->Now();
    if (now >= deadline) return;
    all_closed.WaitFor(mutex, deadline - now);
  }
}

HttpConnection::HttpConnection(std::shared_ptr<HttpConnectionContext> context, HttpLoop* loop,
                               asio::ip::tcp::socket socket)
    : context_(std::move(context)),
      socket_(std::move(socket)),
      timer_(loop->io()),
      buffer_(context_->options.header_bytes_max + kReadBytes) {
  ErrorCode ignored;
  socket_.set_option(asio::ip::tcp::no_delay(true), ignored);
}

HttpConnection::~HttpConnection() {
  ReleaseBodyBytes();
  ReleaseResponseBytes();
  context_->OnConnectionDestroyed();
}

void HttpConnection::Register(std::shared_ptr<HttpLoop> loop) {
  loop_ = std::move(loop);
  number_ = loop_->Add(shared_from_this());
}

void HttpConnection::Start(std::shared_ptr<HttpLoop> loop) {
  Register(std::move(loop));
  AwaitRequest();
}

void HttpConnection::Reject(std::shared_ptr<HttpLoop> loop) {
  Register(std::move(loop));
  RejectRequest(MakeError(
      Reason::kTooManyConnections,
      fmt::format("too many connections, the limit is {}", context_->options.connections_max)));
}

void HttpConnection::SetTimer(std::chrono::milliseconds timeout) {
  ++timer_generation_;
  timed_out_ = false;
  if (context_->draining.load()) timeout = std::min(timeout, context_->options.drain_io_timeout);
  AwaitTimer(timeout);
}

void HttpConnection::AwaitTimer(std::chrono::milliseconds timeout) {
  timer_.expires_after(timeout);
  timer_.async_wait([self = shared_from_this(), generation = timer_generation_](ErrorCode error) {
    if (error || generation != self->timer_generation_) return;
    self->timed_out_ = true;
    ErrorCode ignored;
    self->socket_.cancel(ignored);
    self->AwaitTimer(kCancelInterval);
  });
}

void HttpConnection::StopTimer() {
  ++timer_generation_;
  timed_out_ = false;
  timer_.cancel();
}

bool HttpConnection::ReserveBodyBytes(size_t bytes) {
  const size_t added = bytes - body_reserved_bytes_;
  body_reserved_bytes_ = bytes;
  return context_->bodies_bytes.fetch_add(added) + added <= context_->options.bodies_bytes_max;
}

void HttpConnection::ReleaseBodyBytes() {
  context_->bodies_bytes.fetch_sub(body_reserved_bytes_);
  body_reserved_bytes_ = 0;
}

bool HttpConnection::ReserveResponseBytes(size_t bytes) {
  const size_t others = context_->responses_bytes.fetch_add(bytes);
  response_reserved_bytes_ = bytes;
  return others == 0 || others + bytes <= context_->options.responses_bytes_max;
}

void HttpConnection::ReleaseResponseBytes() {
  context_->responses_bytes.fetch_sub(response_reserved_bytes_);
  response_reserved_bytes_ = 0;
}

void HttpConnection::AwaitRequest() {
  if (context_->draining.load()) return Finish();
  if (buffer_.size() > 0) return ReadHeader();
  state_ = State::kIdle;
  // A long-lived connection must not retain a buffer sized for its largest header.
  buffer_.shrink_to_fit();
  SetTimer(context_->options.idle_timeout);
  socket_.async_wait(asio::ip::tcp::socket::wait_read,
                     [self = shared_from_this()](ErrorCode error) {
                       if (self->state_ != State::kIdle) return;
                       if (error) return self->Close();
                       self->ReadHeader();
                     });
}

void HttpConnection::ReadHeader() {
  state_ = State::kHeader;
  request_complete_ = false;
  parser_.emplace();
  parser_->header_limit(static_cast<uint32_t>(context_->options.header_bytes_max));
  parser_->body_limit(context_->options.body_bytes_max);
  is_head_ = false;
  origin_.clear();
  SetTimer(context_->options.header_timeout);
  http::async_read_header(
      socket_, buffer_, *parser_,
      [self = shared_from_this()](ErrorCode error, size_t) { self->OnHeader(error); });
}

void HttpConnection::OnHeader(ErrorCode error) {
  if (state_ != State::kHeader) return;
  if (error == http::error::bad_method && SkipEmptyLine()) {
    // The empty line may have arrived late, after the request that it terminates.
    return buffer_.size() > 0 ? ReadHeader() : AwaitRequest();
  }
  // Record the origin even if the request is rejected, so that a web page can read the error.
  origin_ = ToStd(parser_->get()[http::field::origin]);
  if (error) return OnReadError(error);
  skipped_empty_line_ = false;
  StopTimer();
  received_at_ = context_->clock->Now();
  if (!AcceptHeader()) return;
  if (parser_->is_done()) return HandleRequest();
  state_ = State::kBody;
  body_timer_bytes_ = 0;
  SetTimer(context_->options.body_timeout);
  // An HTTP/1.0 client would mistake 100 Continue for the final response (RFC 9110, section
  // 10.1.1).
  const bool is_http_1_0 = parser_->get().version() < 11;
  if (is_http_1_0 || parser_->get()[http::field::expect].empty()) return ReadBody();
  SendContinue();
}

bool HttpConnection::SkipEmptyLine() {
  constexpr std::string_view kEmptyLine = "\r\n";
  if (skipped_empty_line_ || buffer_.size() < kEmptyLine.size()) return false;
  if (std::memcmp(buffer_.data().data(), kEmptyLine.data(), kEmptyLine.size()) != 0) return false;
  buffer_.consume(kEmptyLine.size());
  skipped_empty_line_ = true;
  return true;
}

bool HttpConnection::AcceptHeader() {
  const auto& header = parser_->get();
  const size_t host_count = header.count(http::field::host);
  if (host_count > 1 || (host_count == 0 && header.version() >= 11)) {
    RejectRequest(InvalidArgument(host_count > 1 ? "the request has more than one Host header"
                                                 : "the request has no Host header"));
    return false;
  }
  const auto expect = header[http::field::expect];
  if (!expect.empty() && !beast::iequals(expect, "100-continue") && header.version() >= 11) {
    RejectRequest(
        MakeError(Reason::kExpectationFailed, "the only supported Expect value is 100-continue"));
    return false;
  }
  const size_t coding_count = header.count(http::field::transfer_encoding);
  if (coding_count > 1 ||
      (coding_count == 1 && !beast::iequals(header[http::field::transfer_encoding], "chunked"))) {
    RejectRequest(InvalidArgument("the only supported transfer encoding is chunked"));
    return false;
  }
  const auto encoding = header[http::field::content_encoding];
  if (!encoding.empty() && !beast::iequals(encoding, "identity")) {
    RejectRequest(
        MakeError(Reason::kUnsupportedMediaType, "compressed request bodies are not supported"));
    return false;
  }
  return true;
}

void HttpConnection::SendContinue() {
  constexpr std::string_view kContinue = "HTTP/1.1 100 Continue\r\n\r\n";
  asio::async_write(socket_, asio::buffer(kContinue.data(), kContinue.size()),
                    [self = shared_from_this()](ErrorCode error, size_t) {
                      if (self->state_ != State::kBody) return;
                      if (error) return self->OnReadError(error);
                      self->ReadBody();
                    });
}

void HttpConnection::ReadBody() {
  // Beast reads only as much as the buffer has spare capacity for (at least 512 bytes).
  const uint64_t left = parser_->content_length_remaining().value_or(kReadBytes);
  buffer_.reserve(std::max<size_t>(buffer_.size(), std::min<uint64_t>(left, kReadBytes)));
  http::async_read_some(
      socket_, buffer_, *parser_,
      [self = shared_from_this()](ErrorCode error, size_t) { self->OnBody(error); });
}

void HttpConnection::OnBody(ErrorCode error) {
  if (state_ != State::kBody) return;
  if (error) return OnReadError(error);
  const size_t bytes = parser_->get().body().size();
  if (!ReserveBodyBytes(bytes)) {
    return RejectRequest(
        MakeError(Reason::kOverloaded,
                  fmt::format("the server is overloaded: buffered request bodies exceed {} bytes",
                              context_->options.bodies_bytes_max)));
  }
  if (parser_->is_done()) {
    StopTimer();
    return HandleRequest();
  }
  if (timed_out_) return OnReadTimeout();
  if (bytes >= body_timer_bytes_ + kTimerStepBytes) {
    body_timer_bytes_ = bytes;
    SetTimer(context_->options.body_timeout);
  }
  ReadBody();
}

void HttpConnection::OnReadTimeout() {
  StopTimer();
  // While draining, close without a response. The request is incomplete, and the client may never
  // read.
  if (context_->draining.load()) return Close();
  RejectRequest(MakeError(Reason::kRequestTimeout, "the request took too long to arrive"));
}

void HttpConnection::OnReadError(ErrorCode error) {
  // If another error coincides with the timeout, report that error.
  if (timed_out_ && error == asio::error::operation_aborted) return OnReadTimeout();
  StopTimer();
  if (error == http::error::end_of_stream) return Linger();
  if (error == http::error::body_limit) {
    return RejectRequest(MakeError(
        Reason::kRequestTooLarge,
        fmt::format("the body is larger than {} bytes", context_->options.body_bytes_max)));
  }
  if (error == http::error::header_limit || error == http::error::buffer_overflow) {
    return RejectRequest(MakeError(
        Reason::kHeaderTooLarge,
        fmt::format("the header is larger than {} bytes", context_->options.header_bytes_max)));
  }
  if (error == http::error::partial_message) {
    return RejectRequest(InvalidArgument("the request ended before it was complete"));
  }
  // Parser errors have their own category. All others are network errors.
  if (error.category() == http::make_error_code(http::error::bad_method).category()) {
    return RejectRequest(
        InvalidArgument(fmt::format("not a valid HTTP request: {}", error.message())));
  }
  Close();
}

void HttpConnection::HandleRequest() {
  auto& message = parser_->get();
  state_ = State::kHandling;
  request_complete_ = true;
  // Do not mistake an old client's trailing empty line for the start of its next request.
  SkipEmptyLine();
  keep_alive_ = message.keep_alive();
  is_head_ = message.method() == http::verb::head;
  HttpRequest request{
      .method = std::string(ToStd(message.method_string())),
      .target = std::string(ToStd(message.target())),
      .content_type = std::string(ToStd(message[http::field::content_type])),
      .session_token = std::string(ToStd(message["Vectron-Session"])),
      .origin = origin_,
      .body = std::move(message.body()),
      .received_at = received_at_,
  };
  if (auto preflight = context_->options.cors.HandlePreflight(
          request, ToStd(message[http::field::access_control_request_method]),
          ToStd(message[http::field::access_control_request_headers]))) {
    context_->options.on_rejected(preflight->status);
    return Write(*std::move(preflight));
  }
  auto exchange =
      std::make_shared<ConnectionExchange>(std::move(request), loop_, number_, ++request_number_);
  exchange_ = exchange;
  // The handler may respond synchronously, which may close the connection.
  const auto self = shared_from_this();
  const uint64_t number = request_number_;
  try {
    context_->handler(exchange);
  } catch (const std::exception& error) {
    VECTRON_LOG_ERROR("HTTP request handler failed: {}", error.what());
    exchange->Respond(MakeErrorResponse(Internal(error.what()), 0));
  }
  exchange.reset();
  if (state_ == State::kHandling && request_number_ == number) WatchForDisconnect();
}

void HttpConnection::WatchForDisconnect() {
  if (buffer_.size() > 0) return;  // The client has already sent its next request.
  socket_.async_wait(asio::ip::tcp::socket::wait_read,
                     [self = shared_from_this(), number = request_number_](ErrorCode error) {
                       if (self->state_ == State::kHandling && self->request_number_ == number) {
                         self->OnClientReadable(error);
                       }
                     });
}

void HttpConnection::OnClientReadable(ErrorCode error) {
  // Data is a pipelined request. End of stream or an error means that the client disconnected.
  char byte = 0;
  const ssize_t got = error ? -1 : recv(socket_.native_handle(), &byte, 1, MSG_PEEK | MSG_DONTWAIT);
  if (got > 0 || (got < 0 && !error && (errno == EAGAIN || errno == EWOULDBLOCK))) return;
  if (const auto exchange = exchange_.lock()) exchange->MarkClientGone();
}

void HttpConnection::SendResponse(uint64_t request, HttpResponse response) {
  if (state_ != State::kHandling || request != request_number_) return;
  Write(std::move(response));
}

void HttpConnection::RejectRequest(const Status& cause) {
  keep_alive_ = false;
  request_complete_ = false;
  HttpResponse response = MakeErrorResponse(cause, 0);
  context_->options.on_rejected(response.status);
  Write(std::move(response));
}

void HttpConnection::Write(HttpResponse response) {
  state_ = State::kWriting;
  ReleaseBodyBytes();
  parser_.reset();
  const bool within_limit = ReserveResponseBytes(is_head_ ? 0 : response.body.size());
  if (!within_limit && response.status == 200 && response.body.size() > kSmallResponseBytes) {
    ReleaseResponseBytes();
    response = MakeErrorResponse(
        MakeError(Reason::kOverloaded,
                  fmt::format(
                      "the server is overloaded: responses not yet read by clients exceed {} bytes",
                      context_->options.responses_bytes_max)),
        0);
    context_->options.on_rejected(response.status);
  }
  if (!context_->allows_keep_alive.load()) keep_alive_ = false;
  out_head_ = fmt::format("HTTP/1.1 {} {}\r\n", response.status, HttpStatusText(response.status));
  if (response.status != 204) {
    out_head_ += fmt::format("Content-Length: {}\r\nContent-Type: {}\r\n", response.body.size(),
                             response.content_type);
  }
  out_head_ += context_->options.cors.HeaderLines(origin_);
  for (const auto& [name, value] : response.headers) {
    out_head_ += fmt::format("{}: {}\r\n", name, value);
  }
  out_head_ += keep_alive_ ? "Connection: keep-alive\r\n\r\n" : "Connection: close\r\n\r\n";
  out_body_ = is_head_ ? std::string() : std::move(response.body);
  out_written_bytes_ = 0;
  write_deadline_ =
      context_->clock->Now() + context_->options.write_timeout *
                                   static_cast<int64_t>(1 + out_body_.size() / kTimerStepBytes);
  WriteMore();
}

void HttpConnection::WriteMore() {
  using std::chrono::milliseconds;
  const auto left =
      std::chrono::duration_cast<milliseconds>(write_deadline_ - context_->clock->Now());
  SetTimer(std::clamp(left, milliseconds(0), context_->options.write_timeout));
  const size_t head_written = std::min(out_written_bytes_, out_head_.size());
  const std::array<asio::const_buffer, 2> buffers = {
      asio::buffer(out_head_) + head_written,
      asio::buffer(out_body_) + (out_written_bytes_ - head_written)};
  socket_.async_write_some(buffers, [self = shared_from_this()](ErrorCode error, size_t bytes) {
    self->OnWritten(error, bytes);
  });
}

void HttpConnection::OnWritten(ErrorCode error, size_t bytes) {
  if (state_ != State::kWriting) return;
  out_written_bytes_ += bytes;
  if (!error && out_written_bytes_ < out_head_.size() + out_body_.size()) return WriteMore();
  StopTimer();
  out_body_ = std::string();
  ReleaseResponseBytes();
  if (error) return Close();
  if (!keep_alive_) return Finish();
  AwaitRequest();
}

void HttpConnection::Finish() {
  ErrorCode ignored;
  const bool all_read = request_complete_ && buffer_.size() == 0 && socket_.available(ignored) == 0;
  all_read ? Close() : Linger();
}

void HttpConnection::Linger() {
  // Closing a socket with unread data sends a reset, which can overtake the response. Instead, shut
  // down the sending side and read until the client closes.
  state_ = State::kLingering;
  ErrorCode error;
  socket_.shutdown(asio::ip::tcp::socket::shutdown_send, error);
  if (error) return Close();
  buffer_.clear();
  linger_deadline_ = context_->clock->Now() + kLingerTimeMax;
  Discard();
}

void HttpConnection::Discard() {
  SetTimer(kLingerIdleTimeout);
  socket_.async_read_some(buffer_.prepare(kReadBytes),
                          [self = shared_from_this()](ErrorCode error, size_t bytes) {
                            if (self->state_ != State::kLingering) return;
                            self->lingered_bytes_ += bytes;
                            if (error || self->lingered_bytes_ > kLingerBytesMax ||
                                self->context_->clock->Now() > self->linger_deadline_) {
                              return self->Close();
                            }
                            self->Discard();
                          });
}

void HttpConnection::Drain() {
  if (state_ == State::kIdle) return Close();
  // No I/O is pending while a request is being handled. The connection notices the drain when it
  // writes the response.
  if (state_ == State::kHandling || state_ == State::kClosed) return;
  SetTimer(context_->options.drain_io_timeout);
}

void HttpConnection::Close() {
  if (state_ == State::kClosed) return;
  state_ = State::kClosed;
  StopTimer();
  if (const auto exchange = exchange_.lock()) exchange->MarkClientGone();
  ErrorCode ignored;
  socket_.close(ignored);
  if (loop_ == nullptr) return;
  // The loop may hold the last reference to this connection.
  const auto self = shared_from_this();
  loop_->Remove(number_);
}

}  // namespace vectron::api::rest
