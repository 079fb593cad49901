#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "api/rest/http/cors.h"
#include "api/rest/http/types.h"
#include "base/error.h"
#include "base/runtime.h"

namespace vectron::net {
class EventLoop;
class Listener;
class TlsContext;
}  // namespace vectron::net

namespace vectron::api::rest {

struct HttpConnectionContext;

struct HttpServerOptions {
  std::string listen = "127.0.0.1:6333";  // HOST:PORT or [V6]:PORT. Port 0 picks a free port.
  int thread_count = 0;                   // 0 derives the count from the number of cores.

  // Exceeding it returns 503. No client can use up this limit (net::ConnectionTable) or the two
  // total limits below (FairShare).
  size_t connections_max = 4'096;
  size_t header_bytes_max = 16 << 10;  // Exceeding it returns 431.
  size_t body_bytes_max = 64 << 20;    // Exceeding it returns 413.
  // Limit on the total body size of all requests being read or handled. Exceeding it returns 429.
  size_t total_body_bytes_max = 512 << 20;
  // Limit on the total size of responses that clients have not read yet. A response over 64 KiB
  // that would exceed the limit is replaced by a 429. Errors are always sent, because they may
  // report the outcome of a write.
  size_t total_response_bytes_max = 512 << 20;

  // An idle connection is closed after this time.
  std::chrono::milliseconds idle_timeout{75'000};
  // Time allowed from the first byte of a request to the end of its header. Exceeding it returns
  // 408.
  std::chrono::milliseconds header_timeout{10'000};
  // Time allowed for each megabyte of a request body. Exceeding it returns 408.
  std::chrono::milliseconds body_timeout{30'000};
  // The connection is closed if the client reads nothing for this long, or takes longer than this
  // per megabyte of the response.
  std::chrono::milliseconds write_timeout{30'000};
  // How long Stop waits for requests in flight.
  std::chrono::milliseconds drain_timeout{10'000};
  // Caps header_timeout, body_timeout and write_timeout once Stop has been called, so that a
  // partial request or an unread response cannot delay shutdown.
  std::chrono::milliseconds drain_io_timeout{1'000};

  CorsPolicy cors;

  // Returns true if the server should call the handler without reading the request body first. The
  // handler then reads the body with HttpExchange::ReadBodyChunk, and body_bytes_max does not
  // apply. Must not block.
  std::function<bool(std::string_view method, std::string_view target)> streams_body =
      [](std::string_view, std::string_view) { return false; };

  // Called on a server thread before the body is read. Must not block. The server stores the
  // session in HttpRequest::session. If it returns an error, the server sends the error as the
  // response and closes the connection.
  std::function<StatusOr<HttpCaller>(const HttpRequestHead&)> authenticate = nullptr;

  // Called on a server thread for each response that the server generates itself, without the
  // handler or in place of the handler's response. These are the errors 400, 401, 408, 413, 417,
  // 429, 431 and 503, and also the 204 response to a CORS preflight request.
  std::function<void(int status)> on_server_generated_response = [](int) {};

  std::shared_ptr<net::TlsContext> tls = nullptr;  // Null means plaintext.
  // A connection is closed if its TLS handshake takes longer.
  std::chrono::milliseconds handshake_timeout{10'000};
};

// An HTTP/1.1 server with one event loop per thread. A connection stays on one loop and handles one
// request at a time, so pipelined requests are processed in order. Exceeding any limit produces a
// JSON error response. If the server then closes the connection, it does so gracefully, so that the
// client can still read the response. Start and Stop must each be called once, from the same
// thread.
class HttpServer {
 public:
  HttpServer(HttpServerOptions options, HttpHandler handler, Runtime* runtime);
  // Stops the server if it is still running.
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  // Returns UNAVAILABLE if the server cannot listen on the address, and INVALID_ARGUMENT if the
  // address is malformed.
  Status Start();
  // Returns the bound port. Valid after Start.
  uint16_t port() const { return port_; }
  size_t connection_count() const;

  // Sends "Connection: close" with every later response, so that clients reconnect elsewhere.
  void DisableKeepAlive();

  // Stops accepting connections, closes idle ones, waits up to drain_timeout for requests in
  // flight, closes the remaining connections and joins the threads. A client that is still sending
  // its request or reading its response is disconnected earlier if it exceeds drain_io_timeout. An
  // HttpExchange may outlive the server.
  void Stop();

 private:
  const std::shared_ptr<HttpConnectionContext> context_;
  std::vector<std::shared_ptr<net::EventLoop>> loops_;  // Shared with HttpExchange objects.
  std::unique_ptr<net::Listener> listener_;             // Runs on the first loop.
  size_t next_loop_ = 0;                                // Accessed only by the first loop.
  uint16_t port_ = 0;
};

}  // namespace vectron::api::rest
