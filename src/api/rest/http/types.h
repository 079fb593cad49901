#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/fair_share.h"

namespace vectron::auth {
class Session;
}

namespace vectron::api::rest {

// The parts of a request that are needed to authenticate it before its body is read.
struct HttpRequestHead {
  std::string_view method;
  std::string_view target;
  std::string_view api_key;        // The api-key header.
  std::string_view authorization;  // The Authorization header.
  std::string_view peer;           // The client's address.
  std::string_view host;           // The Host header.
  bool has_body = false;
  std::string_view request_id = {};   // See ChooseRequestId.
  std::string_view traceparent = {};  // The traceparent header.
};

// The sender of a request.
struct HttpCaller {
  std::shared_ptr<auth::Session> session = nullptr;
  // Unset for a public route, which is served even above the connection limit.
  std::optional<ClientId> client = std::nullopt;
};

struct HttpRequest {
  std::string method;  // As sent, such as "GET".
  std::string target;  // Path and query, as sent.
  std::string content_type;
  std::string session_token;  // The Vectron-Session header, for read-your-writes consistency.
  std::string origin;         // The Origin header.
  std::string body;
  TimePoint received_at;  // When all headers had been received.
  // The authenticated client (see HttpServerOptions::authenticate). Unrelated to `session_token`.
  std::shared_ptr<auth::Session> session = nullptr;
  // If `body` arrived compressed, the limit on its decompressed size. Otherwise 0.
  size_t decompressed_bytes_max = 0;
  bool accepts_gzip = false;
  // Whether the connection's thread has other requests to serve.
  bool is_thread_busy = false;
  std::string id = {};  // See ChooseRequestId.
};

struct HttpResponse {
  int status = 200;
  std::string content_type = "application/json";
  std::string body;
  // Headers to send in addition to those that the server sets.
  std::vector<std::pair<std::string, std::string>> headers;
  // Number of bytes that follow `body`. The handler sends them with HttpExchange::WriteBodyChunk.
  // With kUnknownLength, `body` must be empty, and the response has the chunked transfer coding.
  static constexpr uint64_t kUnknownLength = UINT64_MAX;
  uint64_t streamed_bytes = 0;
};

// A request that is waiting for its response. It is owned by the code that will respond, and
// destroying it without responding sends a 500. Thread-safe.
class HttpExchange {
 public:
  virtual ~HttpExchange() = default;

  const HttpRequest& request() const { return request_; }
  // Replaces a compressed body with the decompressed `body`. Call it only before the request is
  // passed to its handler.
  void ReplaceBody(std::string body) { request_.body = std::move(body); }

  // Returns a flag that is set when the client disconnects. The pointer is valid for the lifetime
  // of the exchange. The flag is not updated while the connection's thread is busy.
  const std::atomic<bool>* client_disconnected() const { return &client_disconnected_; }
  void MarkClientDisconnected() { client_disconnected_.store(true, std::memory_order_relaxed); }

  // Runs `task` on the connection's thread, immediately if the caller is on that thread. A callback
  // that runs on another thread can use this to avoid building the response there. The task is
  // dropped if the server has stopped.
  virtual void Run(absl::AnyInvocable<void()> task) = 0;

  // Sends the response. Does nothing if a response was already sent or the client has disconnected.
  virtual void Respond(HttpResponse response) = 0;

  // ReadBodyChunk and WriteBodyChunk stream a body in chunks. They block, so never call them on a
  // server thread. They return CANCELLED once the connection has failed or timed out.
  //
  // Returns the next chunk, of about 1 MiB, of a body that the server has left unread (see
  // HttpServerOptions::streams_body). The chunk is empty only at the end.
  virtual StatusOr<std::string> ReadBodyChunk() = 0;
  // Sends the next chunk of the response's `streamed_bytes`. If the body is incomplete when the
  // exchange is destroyed, the connection is closed, so the client sees a truncated response. Fails
  // for a HEAD request.
  virtual Status WriteBodyChunk(std::string chunk) = 0;
  // Like WriteBodyChunk, but does not block. Calls `accepted` on the connection's thread when the
  // next chunk may be sent, or destroys it on failure. An empty chunk ends a body of
  // kUnknownLength.
  virtual void SendBodyChunk(std::string chunk, absl::AnyInvocable<void()> accepted) = 0;

 protected:
  explicit HttpExchange(HttpRequest request) : request_(std::move(request)) {}

 private:
  HttpRequest request_;
  std::atomic<bool> client_disconnected_{false};
};

using HttpExchangePtr = std::shared_ptr<HttpExchange>;

// Called on a server thread. Must not block.
using HttpHandler = std::function<void(HttpExchangePtr)>;

// Returns the reason phrase, such as "OK" for 200, or "Unknown" for a code that is never sent.
std::string_view HttpStatusText(int status);

}  // namespace vectron::api::rest
