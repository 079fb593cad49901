#pragma once

#include <atomic>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "api/rest/http/loop.h"
#include "api/rest/http/server.h"
#include "api/rest/http/types.h"
#include "base/mutex.h"

namespace vectron::api::rest {

// State shared by all connections of a server. Thread-safe.
struct HttpConnectionContext {
  HttpConnectionContext(HttpServerOptions options, HttpHandler handler, const Clock* clock)
      : options(std::move(options)), handler(std::move(handler)), clock(clock) {}

  // Called by a connection's destructor.
  void OnConnectionDestroyed();
  // Waits until there are no connections, or `timeout` has passed.
  void WaitForConnections(Duration timeout);

  const HttpServerOptions options;
  const HttpHandler handler;
  const Clock* const clock;
  std::atomic<size_t> connection_count{0};
  std::atomic<size_t> bodies_bytes{0};
  std::atomic<size_t> responses_bytes{0};
  std::atomic<bool> draining{false};
  std::atomic<bool> allows_keep_alive{true};
  Mutex mutex;
  CondVar all_closed;
};

// One client connection. It is used only on its loop's thread, and is kept alive by the loop until
// it is closed and by any operation in flight. In each state it waits for exactly one event:
// incoming bytes, the handler's response, or the completion of a write.
class HttpConnection : public std::enable_shared_from_this<HttpConnection> {
 public:
  HttpConnection(std::shared_ptr<HttpConnectionContext> context, HttpLoop* loop,
                 boost::asio::ip::tcp::socket socket);
  ~HttpConnection();

  void Start(std::shared_ptr<HttpLoop> loop);
  // Called instead of Start when the connection limit is exceeded. Responds with 503 and closes.
  void Reject(std::shared_ptr<HttpLoop> loop);
  // Sends the response to request number `request`. Ignored unless that request is being handled.
  void SendResponse(uint64_t request, HttpResponse response);
  // Finishes the current request, if one has been received, and then closes.
  void Drain();
  void Close();

 private:
  enum class State { kIdle, kHeader, kBody, kHandling, kWriting, kLingering, kClosed };

  using Parser = boost::beast::http::request_parser<boost::beast::http::string_body>;
  using ErrorCode = boost::system::error_code;

  void AwaitRequest();
  void ReadHeader();
  void OnHeader(ErrorCode error);
  // Removes one empty line from the start of the buffer, at most once between two requests. Old
  // clients send one after a body (RFC 9112, section 2.2). Returns false if nothing was removed.
  bool SkipEmptyLine();
  // Validates the header. If it is invalid, rejects the request and returns false.
  bool AcceptHeader();
  void SendContinue();
  void ReadBody();
  void OnBody(ErrorCode error);
  void HandleRequest();
  // Notifies the exchange if the client disconnects while its request is being handled.
  void WatchForDisconnect();
  void OnClientReadable(ErrorCode error);
  void OnReadError(ErrorCode error);
  // Called when the header or body did not arrive in time.
  void OnReadTimeout();
  // Sends an error response without invoking the handler, and then closes the connection.
  void RejectRequest(const Status& cause);
  void Write(HttpResponse response);
  // Writes the rest of out_head_ and out_body_.
  void WriteMore();
  void OnWritten(ErrorCode error, size_t bytes);
  // Closes the connection, lingering first if the client may still be sending.
  void Finish();
  void Linger();
  void Discard();
  void Register(std::shared_ptr<HttpLoop> loop);

  // Cancels the pending socket operation if `timeout` expires before the next SetTimer or
  // StopTimer. While the server is draining, the timeout is capped at drain_io_timeout. The
  // cancellation is repeated until one of those functions is called, because an operation whose
  // completion is already queued cannot be cancelled and its successor would otherwise have no
  // timeout.
  void SetTimer(std::chrono::milliseconds timeout);
  void StopTimer();
  void AwaitTimer(std::chrono::milliseconds timeout);
  bool ReserveBodyBytes(size_t bytes);
  void ReleaseBodyBytes();
  // Adds a response body to the server-wide total. Returns false if that exceeds the limit.
  bool ReserveResponseBytes(size_t bytes);
  void ReleaseResponseBytes();

  const std::shared_ptr<HttpConnectionContext> context_;
  std::shared_ptr<HttpLoop> loop_;
  uint64_t number_ = 0;
  boost::asio::ip::tcp::socket socket_;
  boost::asio::steady_timer timer_;
  uint64_t timer_generation_ = 0;
  bool timed_out_ = false;  // Whether the current timer has expired.

  State state_ = State::kIdle;
  boost::beast::flat_buffer buffer_;
  std::optional<Parser> parser_;
  size_t body_reserved_bytes_ = 0;  // This connection's share of context_->bodies_bytes.
  size_t body_timer_bytes_ = 0;     // Body size when the timer was last set.
  uint64_t request_number_ = 0;
  std::weak_ptr<HttpExchange> exchange_;  // The request being handled.
  bool keep_alive_ = false;
  bool request_complete_ = false;
  bool skipped_empty_line_ = false;
  bool is_head_ = false;
  std::string origin_;  // Origin header of the current request.
  TimePoint received_at_;

  std::string out_head_;
  std::string out_body_;
  size_t out_written_bytes_ = 0;        // Head and body combined.
  size_t response_reserved_bytes_ = 0;  // This connection's share of context_->responses_bytes.
  TimePoint write_deadline_;
  size_t lingered_bytes_ = 0;
  TimePoint linger_deadline_;
};

}  // namespace vectron::api::rest
