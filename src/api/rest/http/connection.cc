#include "api/rest/http/connection.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/beast/http/error.hpp>
#include <cstring>
#include <exception>
#include <utility>

#include "api/rest/http/compression.h"
#include "api/rest/http/response.h"
#include "base/logging.h"
#include "base/request_id.h"

namespace vectron::api::rest {
namespace {

namespace beast = boost::beast;
namespace http = boost::beast::http;

// Size of one header read. This is also the buffer size of an idle connection.
constexpr size_t kHeaderReadBytes = 4 << 10;
// Maximum size of one body read.
constexpr size_t kReadBytes = 64 << 10;
// Timeouts grow with the size of a body. For every block of this many bytes, a request gets one
// more body_timeout and a response gets one more write_timeout. This is also the chunk size of a
// streamed request body.
constexpr size_t kBytesPerTimeout = 1 << 20;
// Limits on a lingering close, in which the server reads and discards the rest of a rejected
// request so that the client can read the response: total bytes, total time and idle time.
constexpr size_t kLingerBytesMax = 256 << 20;
constexpr std::chrono::seconds kLingerTimeMax{30};
constexpr std::chrono::milliseconds kLingerIdleTimeout{2'000};
constexpr std::chrono::milliseconds kEvictionCheckPeriod{200};

std::string_view ToStd(beast::string_view s) { return {s.data(), s.size()}; }

bool IsCompressed(beast::string_view content_encoding) {
  return beast::iequals(content_encoding, "gzip") || beast::iequals(content_encoding, "deflate");
}

// The HttpExchange for one request on a connection.
class ConnectionExchange final : public HttpExchange {
 public:
  ConnectionExchange(HttpRequest request, std::shared_ptr<net::EventLoop> loop,
                     std::weak_ptr<HttpConnection> connection, uint64_t number)
      : HttpExchange(std::move(request)),
        loop_(std::move(loop)),
        connection_(std::move(connection)),
        request_number_(number) {}

  ~ConnectionExchange() override {
    if (streams_response_) {
      loop_->Dispatch([connection = connection_, number = request_number_] {
        if (const auto open = connection.lock()) open->CloseIfIncomplete(number);
      });
    }
    if (responded_.exchange(true)) return;
    Send(MakeErrorResponse(Internal("the request was dropped without a response"), request().id));
  }

  void Run(absl::AnyInvocable<void()> task) override { loop_->Dispatch(std::move(task)); }

  void Respond(HttpResponse response) override {
    if (responded_.exchange(true)) return;
    streams_response_ = response.streamed_bytes > 0;
    Send(std::move(response));
  }

  StatusOr<std::string> ReadBodyChunk() override {
    return Await<std::string>([number = request_number_](HttpConnection* connection, auto promise) {
      connection->ReadChunk(number, std::move(promise));
    });
  }

  Status WriteBodyChunk(std::string chunk) override {
    if (chunk.empty()) return OkStatus();
    auto write = [number = request_number_, chunk = std::move(chunk)](HttpConnection* connection,
                                                                      auto promise) mutable {
      connection->WriteChunk(number, std::move(chunk),
                             [promise = std::move(promise)]() mutable { promise.set_value(true); });
    };
    return Await<bool>(std::move(write)).status();
  }

  void SendBodyChunk(std::string chunk, absl::AnyInvocable<void()> accepted) override {
    loop_->Post([connection = connection_, number = request_number_, chunk = std::move(chunk),
                 accepted = std::move(accepted)]() mutable {
      if (const auto open = connection.lock())
        open->WriteChunk(number, std::move(chunk), std::move(accepted));
    });
  }

 private:
  // Runs `start(connection, promise)` on the event loop, and waits until the promise is fulfilled
  // or destroyed.
  template <typename T, typename Start>
  StatusOr<T> Await(Start start) {
    std::promise<T> promise;
    std::future<T> result = promise.get_future();
    loop_->Post([connection = connection_, start = std::move(start),
                 promise = std::move(promise)]() mutable {
      if (const auto open = connection.lock()) start(open.get(), std::move(promise));
    });
    try {
      return result.get();
    } catch (const std::future_error&) {
      return MakeError(Reason::kCancelled, "the connection ended during the transfer");
    }
  }

  void Send(HttpResponse response) {
    loop_->Dispatch([connection = connection_, number = request_number_,
                     response = std::move(response)]() mutable {
      if (const auto open = connection.lock()) open->SendResponse(number, std::move(response));
    });
  }

  const std::shared_ptr<net::EventLoop> loop_;
  const std::weak_ptr<HttpConnection> connection_;
  const uint64_t request_number_;
  std::atomic<bool> responded_{false};
  std::atomic<bool> streams_response_{false};
};

}  // namespace

HttpConnection::HttpConnection(std::shared_ptr<HttpConnectionContext> context,
                               std::shared_ptr<net::EventLoop> loop,
                               std::unique_ptr<net::Stream> stream)
    : context_(std::move(context)),
      loop_(std::move(loop)),
      stream_(std::move(stream)),
      buffer_(context_->options.header_bytes_max + kReadBytes),
      body_reservation_(&context_->body_bytes, ClientId()),
      response_reservation_(&context_->response_bytes, ClientId()) {}

void HttpConnection::Start() {
  loop_->Add(shared_from_this());
  peer_address_ = stream_->PeerAddress();
  timer_.emplace(loop_.get(), [this](TimePoint) { SharedFromThis(this)->OnTimeout(); });
  SetTimer(context_->options.handshake_timeout);
  stream_->Handshake(context_->options.tls.get(), "http/1.1", /*server_name=*/"",
                     [self = SharedFromThis(this)](const Status& status) {
                       if (ReasonOf(status) == Reason::kInvalidArgument)
                         return self->RejectRequest(status);
                       status.ok() ? self->AwaitRequest() : self->Close();
                     });
}

void HttpConnection::SetTimer(std::chrono::milliseconds timeout) {
  if (context_->draining.load()) timeout = std::min(timeout, context_->options.drain_io_timeout);
  timer_->Set(context_->runtime->Now() + timeout);
}

// A connection learns of its eviction from a read. It may have none pending while a request is
// handled, which can take as long as the client wishes.
void HttpConnection::WatchForEviction() {
  if (stream_->IsEvicted()) return Close();
  SetTimer(kEvictionCheckPeriod);
}

void HttpConnection::OnTimeout() {
  if (state_ == State::kHandling) return WatchForEviction();
  // During a graceful shutdown (draining), close without sending a timeout error. The client has
  // stalled in the middle of its request and might never read the response.
  const bool is_receiving = state_ == State::kHeader || state_ == State::kBody;
  if (!is_receiving || context_->draining.load()) return Close();
  RejectRequest(MakeError(Reason::kRequestTimeout, "the request took too long to arrive"));
}

void HttpConnection::Read(size_t bytes) {
  if (std::exchange(is_reading_, true)) return;
  // A long-lived connection must not retain a buffer sized for its largest request.
  if (request_complete_ && buffer_.capacity() > bytes) buffer_.shrink_to_fit();
  const auto space = buffer_.prepare(std::min(bytes, buffer_.max_size() - buffer_.size()));
  stream_->ReadSome({static_cast<char*>(space.data()), space.size()},
                    [self = SharedFromThis(this)](const Status& status, size_t bytes_read) {
                      self->OnRead(status, bytes_read);
                    });
}

void HttpConnection::OnRead(const Status& status, size_t bytes) {
  is_reading_ = false;
  // Only an eviction closes the connection while the handler runs: the request body must count
  // toward total_body_bytes_max until the response is sent.
  if (!status.ok() && state_ != State::kHandling) return Close();
  buffer_.commit(bytes);
  input_ended_ = bytes == 0;
  switch (state_) {
    case State::kIdle:
      return input_ended_ ? Close() : BeginRequest();
    case State::kHeader:
      return ParseHeader();
    case State::kBody:
      return ParseBody();
    case State::kHandling:
      // Any bytes just read belong to a pipelined request and stay in the buffer.
      if (const auto exchange = exchange_.lock(); exchange && input_ended_)
        exchange->MarkClientDisconnected();
      return WatchForEviction();
    case State::kLingering:
      lingered_bytes_ += bytes;
      return DiscardInput();
    default:
      return;
  }
}

HttpConnection::ErrorCode HttpConnection::Parse() {
  ErrorCode error;
  while (!error && !(state_ == State::kHeader ? parser_->is_header_done() : parser_->is_done())) {
    if (buffer_.size() == 0) {
      error = http::error::need_more;
    } else {
      buffer_.consume(parser_->put(buffer_.data(), error));
    }
  }
  if (error != http::error::need_more) return error;
  if (input_ended_) return http::error::partial_message;
  return buffer_.size() == buffer_.max_size() ? http::error::buffer_overflow : error;
}

void HttpConnection::AwaitRequest() {
  if (context_->draining.load() || input_ended_) return Finish();
  if (buffer_.size() > 0) return BeginRequest();
  state_ = State::kIdle;
  SetTimer(context_->options.idle_timeout);
  Read(kHeaderReadBytes);
}

void HttpConnection::BeginRequest() {
  state_ = State::kHeader;
  request_complete_ = false;
  parser_.emplace();
  parser_->header_limit(static_cast<uint32_t>(context_->options.header_bytes_max));
  parser_->body_limit(boost::none);  // See ApplyBodyLimit.
  is_head_request_ = false;
  origin_.clear();
  request_id_.clear();
  SetTimer(context_->options.header_timeout);
  ParseHeader();
}

void HttpConnection::ParseHeader() {
  const ErrorCode error = Parse();
  if (error == http::error::need_more) return Read(kHeaderReadBytes);
  if (error == http::error::bad_method && SkipEmptyLine()) {
    // Some clients send an extra empty line after a request, and it may arrive in a later read. If
    // nothing follows the line, the next request has not started yet.
    return buffer_.size() > 0 ? BeginRequest() : AwaitRequest();
  }
  // Record the Origin header before any rejection, so that error responses get CORS headers too.
  origin_ = ToStd(parser_->get()[http::field::origin]);
  if (error) return OnParseError(error);
  if (!ApplyBodyLimit()) return OnParseError(http::error::body_limit);
  skipped_empty_line_ = false;
  received_at_ = context_->runtime->Now();
  if (!ValidateHeader()) return;
  if (const Status status = Authenticate(); !status.ok()) {
    is_head_request_ = parser_->get().method() == http::verb::head;
    return RejectRequest(status);
  }
  parser_->is_done() || streams_body_ ? HandleRequest() : BeginBody();
}

bool HttpConnection::ApplyBodyLimit() {
  const auto& header = parser_->get();
  streams_body_ = !parser_->is_done() && context_->options.streams_body(
                                             ToStd(header.method_string()), ToStd(header.target()));
  if (streams_body_) return true;
  // The header is already parsed, so the parser enforces this limit only for chunked bodies.
  // Content-Length must be checked here.
  parser_->body_limit(context_->options.body_bytes_max);
  return parser_->content_length().value_or(0) <= context_->options.body_bytes_max;
}

void HttpConnection::BeginBody() {
  state_ = State::kBody;
  body_timer_bytes_ = 0;
  SetTimer(context_->options.body_timeout);
  // An HTTP/1.0 client would mistake 100 Continue for the final response (RFC 9110, section
  // 10.1.1).
  const bool is_http_1_0 = parser_->get().version() < 11;
  if (is_http_1_0 || parser_->get()[http::field::expect].empty()) return ParseBody();
  parser_->get().erase(http::field::expect);
  state_ = State::kContinue;
  out_head_ = "HTTP/1.1 100 Continue\r\n\r\n";
  out_written_bytes_ = 0;
  WriteMore();
}

bool HttpConnection::SkipEmptyLine() {
  constexpr std::string_view kEmptyLine = "\r\n";
  if (skipped_empty_line_ || buffer_.size() < kEmptyLine.size()) return false;
  if (std::memcmp(buffer_.data().data(), kEmptyLine.data(), kEmptyLine.size()) != 0) return false;
  buffer_.consume(kEmptyLine.size());
  skipped_empty_line_ = true;
  return true;
}

const std::string& HttpConnection::RequestId() {
  if (request_id_.empty()) {
    const std::string_view offered =
        parser_.has_value() ? ToStd(parser_->get()[kRequestIdHeader]) : "";
    request_id_ = ChooseRequestId(offered, context_->runtime);
  }
  return request_id_;
}

bool HttpConnection::ValidateHeader() {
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
  if (!encoding.empty() && !beast::iequals(encoding, "identity") && !IsCompressed(encoding)) {
    RejectRequest(MakeError(Reason::kUnsupportedMediaType,
                            "the supported content encodings are gzip and deflate"));
    return false;
  }
  if (streams_body_ && IsCompressed(encoding)) {
    RejectRequest(
        MakeError(Reason::kUnsupportedMediaType, "this route does not accept a compressed body"));
    return false;
  }
  return true;
}

Status HttpConnection::Authenticate() {
  const ClientId address = net::ClientIdOfAddress(peer_address_);
  HttpCaller caller{.client = address};
  if (context_->options.authenticate != nullptr) {
    const auto& header = parser_->get();
    const HttpRequestHead head{.method = ToStd(header.method_string()),
                               .target = ToStd(header.target()),
                               .api_key = ToStd(header["api-key"]),
                               .authorization = ToStd(header[http::field::authorization]),
                               .peer = peer_address_,
                               .host = ToStd(header[http::field::host]),
                               .has_body = !parser_->is_done(),
                               .request_id = RequestId(),
                               .traceparent = ToStd(header["traceparent"])};
    VECTRON_ASSIGN_OR_RETURN(caller, context_->options.authenticate(head));
  }
  if (caller.client.has_value()) VECTRON_RETURN_IF_ERROR(stream_->Identify(*caller.client));
  body_reservation_.SetClient(caller.client.value_or(address));
  response_reservation_.SetClient(caller.client.value_or(address));
  session_ = std::move(caller.session);
  return OkStatus();
}

void HttpConnection::ParseBody() {
  state_ = State::kBody;
  const ErrorCode error = Parse();
  if (error && error != http::error::need_more) return OnParseError(error);
  const size_t bytes = parser_->get().body().size();
  if (!body_reservation_.TryResize(bytes)) {
    return RejectRequest(
        MakeError(Reason::kOverloaded,
                  fmt::format("buffered request bodies exceed this client's share of {} bytes",
                              context_->options.total_body_bytes_max)));
  }
  if (streams_body_ && (parser_->is_done() || bytes >= kBytesPerTimeout)) return DeliverChunk();
  if (parser_->is_done()) return HandleRequest();
  if (bytes >= body_timer_bytes_ + kBytesPerTimeout) {
    body_timer_bytes_ = bytes;
    SetTimer(context_->options.body_timeout);
  }
  Read(std::clamp<uint64_t>(parser_->content_length_remaining().value_or(kReadBytes),
                            kHeaderReadBytes, kReadBytes));
}

void HttpConnection::ReadChunk(uint64_t request, std::promise<std::string> chunk) {
  if (state_ != State::kHandling || request != request_number_) return;
  if (request_complete_) return chunk.set_value("");
  if (!parser_.has_value()) return;  // The response is already being sent.
  incoming_chunk_ = std::move(chunk);
  BeginBody();
}

void HttpConnection::DeliverChunk() {
  state_ = State::kHandling;
  timer_->Cancel();
  request_complete_ = parser_->is_done();
  body_reservation_.Resize(0);
  incoming_chunk_->set_value(std::exchange(parser_->get().body(), {}));
  incoming_chunk_.reset();
}

void HttpConnection::OnParseError(ErrorCode error) {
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
  RejectRequest(InvalidArgument(fmt::format("not a valid HTTP request: {}", error.message())));
}

void HttpConnection::HandleRequest() {
  auto& message = parser_->get();
  state_ = State::kHandling;
  timer_->Cancel();
  request_complete_ = parser_->is_done();
  // Some clients send an extra empty line after a request. It does not start the next request.
  if (request_complete_) SkipEmptyLine();
  keep_alive_ = message.keep_alive();
  is_head_request_ = message.method() == http::verb::head;
  HttpRequest request{
      .method = std::string(ToStd(message.method_string())),
      .target = std::string(ToStd(message.target())),
      .content_type = std::string(ToStd(message[http::field::content_type])),
      .session_token = std::string(ToStd(message["Vectron-Session"])),
      .origin = origin_,
      .body = std::move(message.body()),
      .received_at = received_at_,
      .session = std::move(session_),
      .accepts_gzip = AcceptsGzip(ToStd(message[http::field::accept_encoding])),
      .id = RequestId(),
  };
  if (!request.body.empty() && IsCompressed(message[http::field::content_encoding])) {
    request.decompressed_bytes_max = context_->options.body_bytes_max;
  }
  if (auto preflight = context_->options.cors.HandlePreflight(
          request, ToStd(message[http::field::access_control_request_method]),
          ToStd(message[http::field::access_control_request_headers]))) {
    context_->options.on_server_generated_response(preflight->status);
    return Write(*std::move(preflight));
  }
  ++request_number_;
  // As a task, so that the loop first reads the other requests that have arrived.
  loop_->Post([self = SharedFromThis(this), request = std::move(request)]() mutable {
    if (self->state_ == State::kHandling) self->RunHandler(std::move(request));
  });
}

void HttpConnection::RunHandler(HttpRequest request) {
  request.is_thread_busy = loop_->HasWaitingTasks();
  auto exchange = std::make_shared<ConnectionExchange>(std::move(request), loop_,
                                                       SharedFromThis(this), request_number_);
  exchange_ = exchange;
  try {
    context_->handler(exchange);
  } catch (const std::exception& error) {
    VECTRON_LOG_ERROR("the handler of request {} failed: {}", request_id_, error.what());
    exchange->Respond(MakeErrorResponse(Internal(error.what()), request_id_));
  }
  exchange.reset();
  // Keep reading to notice a disconnect, unless the client has already sent its next request.
  if (state_ != State::kHandling || !request_complete_) return;
  buffer_.size() == 0 ? Read(kHeaderReadBytes) : WatchForEviction();
}

void HttpConnection::SendResponse(uint64_t request, HttpResponse response) {
  if (state_ != State::kHandling || request != request_number_) return;
  Write(std::move(response));
}

void HttpConnection::RejectRequest(const Status& cause) {
  keep_alive_ = false;
  request_complete_ = false;
  HttpResponse response = MakeErrorResponse(cause, RequestId());
  context_->options.on_server_generated_response(response.status);
  Write(std::move(response));
}

void HttpConnection::Write(HttpResponse response) {
  state_ = State::kWriting;
  body_reservation_.Resize(0);
  parser_.reset();
  incoming_chunk_.reset();
  // Small responses are always sent, so that health checks succeed on a busy server. The number of
  // connections bounds their total size.
  const size_t body_bytes = is_head_request_ ? 0 : response.body.size();
  if (response.status != 200 || body_bytes <= HttpConnectionContext::kSmallBodyBytes) {
    response_reservation_.Resize(body_bytes);
  } else if (!response_reservation_.TryResize(body_bytes)) {
    response = MakeErrorResponse(
        MakeError(Reason::kOverloaded,
                  fmt::format("responses not yet read exceed this client's share of {} bytes",
                              context_->options.total_response_bytes_max)),
        RequestId());
    context_->options.on_server_generated_response(response.status);
  }
  if (!context_->allows_keep_alive.load() || !request_complete_) keep_alive_ = false;
  out_head_ = fmt::format("HTTP/1.1 {} {}\r\n", response.status, HttpStatusText(response.status));
  if (response.streamed_bytes == HttpResponse::kUnknownLength) {
    out_head_ +=
        fmt::format("Transfer-Encoding: chunked\r\nContent-Type: {}\r\n", response.content_type);
  } else if (response.status != 204) {
    out_head_ += fmt::format("Content-Length: {}\r\nContent-Type: {}\r\n",
                             response.body.size() + response.streamed_bytes, response.content_type);
  }
  out_head_ += fmt::format("X-Request-Id: {}\r\n", RequestId());
  out_head_ += context_->options.cors.HeaderLines(origin_);
  for (const auto& [name, value] : response.headers) {
    out_head_ += fmt::format("{}: {}\r\n", name, value);
  }
  out_head_ += keep_alive_ ? "Connection: keep-alive\r\n\r\n" : "Connection: close\r\n\r\n";
  out_body_ = is_head_request_ ? std::string() : std::move(response.body);
  streamed_bytes_left_ = is_head_request_ ? 0 : response.streamed_bytes;
  BeginWrite();
}

void HttpConnection::WriteChunk(uint64_t request, std::string chunk,
                                absl::AnyInvocable<void()> accepted) {
  if (request != request_number_ || chunk.size() > streamed_bytes_left_) return;
  outgoing_chunk_.emplace(OutgoingChunk{std::move(chunk), std::move(accepted)});
  if (state_ == State::kHandling) WriteNextChunk();
}

void HttpConnection::WriteNextChunk() {
  if (!outgoing_chunk_.has_value()) {
    state_ = State::kHandling;
    return timer_->Cancel();
  }
  state_ = State::kWriting;
  out_head_.clear();
  out_body_ = std::move(outgoing_chunk_->bytes);
  if (streamed_bytes_left_ == HttpResponse::kUnknownLength) {
    if (out_body_.empty()) streamed_bytes_left_ = 0;
    out_head_ = fmt::format("{:x}\r\n", out_body_.size());
    out_body_ += "\r\n";
  } else {
    streamed_bytes_left_ -= out_body_.size();
  }
  response_reservation_.Resize(out_body_.size());
  loop_->Post(std::move(outgoing_chunk_->accepted));
  outgoing_chunk_.reset();
  BeginWrite();
}

void HttpConnection::CloseIfIncomplete(uint64_t request) {
  if (request == request_number_ && streamed_bytes_left_ > 0) Close();
}

void HttpConnection::BeginWrite() {
  out_written_bytes_ = 0;
  write_deadline_ =
      context_->runtime->Now() + context_->options.write_timeout *
                                     static_cast<int64_t>(1 + out_body_.size() / kBytesPerTimeout);
  WriteMore();
}

void HttpConnection::WriteMore() {
  using std::chrono::milliseconds;
  if (state_ == State::kWriting) {
    const auto left =
        std::chrono::duration_cast<milliseconds>(write_deadline_ - context_->runtime->Now());
    SetTimer(std::clamp(left, milliseconds(0), context_->options.write_timeout));
  }
  const size_t head_written = std::min(out_written_bytes_, out_head_.size());
  stream_->WriteSome(std::string_view(out_head_).substr(head_written),
                     std::string_view(out_body_).substr(out_written_bytes_ - head_written),
                     [self = SharedFromThis(this)](const Status& status, size_t bytes) {
                       self->OnWritten(status, bytes);
                     });
}

void HttpConnection::OnWritten(const Status& status, size_t bytes) {
  if (!status.ok()) return Close();
  out_written_bytes_ += bytes;
  if (out_written_bytes_ < out_head_.size() + out_body_.size()) return WriteMore();
  if (state_ == State::kContinue) return ParseBody();
  std::string().swap(out_body_);
  response_reservation_.Resize(0);
  if (streamed_bytes_left_ > 0) return WriteNextChunk();
  if (!keep_alive_) return Finish();
  AwaitRequest();
}

void HttpConnection::Finish() {
  const bool all_read = request_complete_ && buffer_.size() == 0 && !stream_->NeedsShutdown();
  all_read ? Close() : Linger();
}

void HttpConnection::Linger() {
  // Closing a socket with unread data sends a TCP reset, which can make the client discard the
  // response before reading it. Instead, shut down the sending side and read until the client
  // closes.
  state_ = State::kLingering;
  stream_->ShutdownSend();
  linger_deadline_ = context_->runtime->Now() + kLingerTimeMax;
  DiscardInput();
}

void HttpConnection::DiscardInput() {
  if (input_ended_ || lingered_bytes_ > kLingerBytesMax ||
      context_->runtime->Now() > linger_deadline_) {
    return Close();
  }
  buffer_.clear();
  SetTimer(kLingerIdleTimeout);
  Read(kReadBytes);
}

void HttpConnection::Drain() {
  if (state_ == State::kHandshake || state_ == State::kIdle) return Close();
  // No timeout applies while a request is being handled. The connection notices the drain when it
  // writes the response.
  if (state_ == State::kHandling || state_ == State::kClosed) return;
  SetTimer(context_->options.drain_io_timeout);
}

void HttpConnection::Close() {
  if (state_ == State::kClosed) return;
  state_ = State::kClosed;
  if (const auto exchange = exchange_.lock()) exchange->MarkClientDisconnected();
  body_reservation_.Resize(0);
  response_reservation_.Resize(0);
  incoming_chunk_.reset();
  outgoing_chunk_.reset();
  streamed_bytes_left_ = 0;
  timer_.reset();
  stream_.reset();
  loop_->Remove(shared_from_this());
}

}  // namespace vectron::api::rest
