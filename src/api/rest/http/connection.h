#pragma once

#include <algorithm>
#include <atomic>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <cstdint>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "api/rest/http/server.h"
#include "api/rest/http/types.h"
#include "base/fair_share.h"
#include "base/runtime.h"
#include "net/event_loop.h"
#include "net/stream.h"
#include "net/timer.h"

namespace vectron::api::rest {

// State shared by all connections of a server. Thread-safe.
struct HttpConnectionContext {
  // Bodies of up to this size are small in the sense of FairShare.
  static constexpr size_t kSmallBodyBytes = 64 << 10;

  HttpConnectionContext(HttpServerOptions options, HttpHandler handler, Runtime* runtime)
      : options(std::move(options)), handler(std::move(handler)), runtime(runtime) {}

  const HttpServerOptions options;
  const HttpHandler handler;
  Runtime* const runtime;
  FairShare body_bytes{options.total_body_bytes_max, kSmallBodyBytes};
  FairShare response_bytes{options.total_response_bytes_max, kSmallBodyBytes};
  std::atomic<bool> draining{false};
  std::atomic<bool> allows_keep_alive{true};
};

// One client connection, used only on its event loop's thread. The loop holds a reference to the
// connection until the connection closes. Each I/O operation in flight also holds a reference. In
// each state the connection waits for exactly one event: incoming bytes, the handler's response, or
// a completed write.
//
// A request or response body is either held in memory as a whole or *streamed*, which means that
// the handler reads or writes it in chunks.
class HttpConnection final : public net::Connection {
 public:
  HttpConnection(std::shared_ptr<HttpConnectionContext> context,
                 std::shared_ptr<net::EventLoop> loop, std::unique_ptr<net::Stream> stream);

  void Start();
  // Sends the response to the request whose sequence number is `request`. Ignored unless that
  // request is being handled.
  void SendResponse(uint64_t request, HttpResponse response);
  // These two methods implement HttpExchange::ReadBodyChunk and SendBodyChunk. On failure, they
  // destroy their last argument without using it.
  void ReadChunk(uint64_t request, std::promise<std::string> chunk);
  void WriteChunk(uint64_t request, std::string chunk, absl::AnyInvocable<void()> accepted);
  // Closes the connection if the response to `request` is streamed and the handler has not provided
  // the whole body.
  void CloseIfIncomplete(uint64_t request);
  // Finishes the current request, if one has been received, and then closes.
  void Drain() override;
  void Close() override;

 private:
  enum class State {
    kHandshake,
    kIdle,
    kHeader,
    kContinue,  // Sending "100 Continue".
    kBody,
    kHandling,
    kWriting,
    kLingering,  // Discarding input before closing. See Finish().
    kClosed
  };

  // Beast's string_body reserves memory for the whole Content-Length, which can be huge for a
  // streamed request. This variant limits the reservation.
  struct Body : boost::beast::http::string_body {
    struct reader : boost::beast::http::string_body::reader {
      using boost::beast::http::string_body::reader::reader;
      void init(const boost::optional<uint64_t>& length, boost::system::error_code& error) {
        constexpr uint64_t kReservedBytesMax = 64 << 20;
        boost::beast::http::string_body::reader::init(
            std::min(length.value_or(0), kReservedBytesMax), error);
      }
    };
  };
  struct OutgoingChunk {
    std::string bytes;
    absl::AnyInvocable<void()> accepted;
  };

  using Parser = boost::beast::http::request_parser<Body>;
  using ErrorCode = boost::system::error_code;

  // Reads up to `bytes` into the buffer, unless a read is already pending.
  void Read(size_t bytes);
  void OnRead(const Status& status, size_t bytes);
  // Passes the buffer to the parser until it has the header, or the whole request.
  ErrorCode Parse();
  void AwaitRequest();
  void BeginRequest();
  void ParseHeader();
  // Removes one empty line from the start of the buffer, at most once between two requests. Old
  // clients send one after a body (RFC 9112, section 2.2). Returns false if nothing was removed.
  bool SkipEmptyLine();
  // Returns the id of the current request, which is the client's if its header has been read.
  const std::string& RequestId();
  // Validates the header. If it is invalid, rejects the request and returns false.
  bool ValidateHeader();
  // Accounts the connection and the request to their client. Fails if the request must be rejected.
  Status Authenticate();
  // Returns false if the request's Content-Length exceeds the body size limit, and makes the parser
  // enforce that limit on a chunked body. Streamed bodies have no limit.
  bool ApplyBodyLimit();
  // Starts or resumes reading the body, after sending 100 Continue if the client waits for it.
  void BeginBody();
  void ParseBody();
  // Passes the received part of a streamed request body to the waiting HttpExchange::ReadBodyChunk
  // call.
  void DeliverChunk();
  void HandleRequest();
  void RunHandler(HttpRequest request);
  void OnParseError(ErrorCode error);
  // Sends an error response without invoking the handler, and then closes the connection.
  void RejectRequest(const Status& cause);
  void Write(HttpResponse response);
  // Writes outgoing_chunk_, or waits for the handler to provide it.
  void WriteNextChunk();
  void BeginWrite();
  // Writes the rest of out_head_ and out_body_.
  void WriteMore();
  void OnWritten(const Status& status, size_t bytes);
  // Closes the connection. If the client may still be sending, does a lingering close: it first
  // reads and discards the remaining input.
  void Finish();
  void Linger();
  void DiscardInput();

  // While the server is draining, the timeout is capped at drain_io_timeout.
  void SetTimer(std::chrono::milliseconds timeout);
  void WatchForEviction();
  void OnTimeout();

  const std::shared_ptr<HttpConnectionContext> context_;
  const std::shared_ptr<net::EventLoop> loop_;
  // Both are destroyed when the connection closes.
  std::unique_ptr<net::Stream> stream_;
  std::optional<net::Timer> timer_;

  State state_ = State::kHandshake;
  boost::beast::flat_buffer buffer_;
  bool is_reading_ = false;
  bool input_ended_ = false;
  std::optional<Parser> parser_;
  FairShare::Reservation body_reservation_;
  size_t body_timer_bytes_ = 0;  // Body size when the timer was last set.
  uint64_t request_number_ = 0;
  std::weak_ptr<HttpExchange> exchange_;  // The request being handled.
  bool keep_alive_ = false;
  bool request_complete_ = false;
  bool skipped_empty_line_ = false;
  bool is_head_request_ = false;
  bool streams_body_ = false;
  std::optional<std::promise<std::string>> incoming_chunk_;  // Set while ReadBodyChunk is waiting.
  std::string origin_;      // Origin header of the current request.
  std::string request_id_;  // Empty until it is needed. See RequestId.
  std::string peer_address_;
  std::shared_ptr<auth::Session> session_;  // Set while the request body is being read.
  TimePoint received_at_;

  std::string out_head_;  // The response's status line and headers.
  std::string out_body_;
  size_t out_written_bytes_ = 0;  // Head and body combined.
  FairShare::Reservation response_reservation_;
  uint64_t streamed_bytes_left_ = 0;  // Response bytes that the handler has yet to provide.
  std::optional<OutgoingChunk> outgoing_chunk_;
  TimePoint write_deadline_;
  size_t lingered_bytes_ = 0;  // Input discarded during the lingering close.
  TimePoint linger_deadline_;
};

}  // namespace vectron::api::rest
