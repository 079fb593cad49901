#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "base/string_map.h"

namespace vectron::net {

struct HttpClientOptions {
  std::string ca_file;  // PEM certificates to trust instead of the system's. May be empty.
  // The name that the server's certificate must have. Empty means the URL's host.
  std::string tls_server_name;
  std::chrono::seconds connect_timeout{5};
  std::chrono::seconds stall_timeout{20};     // A request fails after this long without progress.
  std::chrono::seconds request_timeout{600};  // Limit on the total duration of a request.
  size_t response_bytes_max = 64 << 20;
};

// A blocking HTTP and HTTPS client built on libcurl. It holds request and response bodies in
// memory, reuses connections and never follows redirects. Thread-safe.
class HttpClient {
 public:
  struct Request {
    std::string method;
    std::string url;
    std::vector<std::string> headers;  // Each is "Name: value".
    std::string_view body;             // Sent only with POST and PUT.
    // Replaces HttpClientOptions::request_timeout. Must be positive.
    std::optional<std::chrono::milliseconds> timeout = {};
    // If set, it is called at least once per second. The request fails if it returns true.
    std::function<bool()> should_abort = nullptr;
  };
  struct Response {
    int status = 0;
    StringMap<std::string> headers;  // By lowercase name.
    std::string body;
  };

  explicit HttpClient(HttpClientOptions options);

  // Returns the response, whatever its status code, or UNAVAILABLE if no complete response arrives.
  StatusOr<Response> Send(const Request& request);

 private:
  using Handle = std::unique_ptr<void, void (*)(void*)>;

  Handle TakeHandle();

  const HttpClientOptions options_;
  Mutex mutex_;
  // Pool of libcurl handles, each of which keeps its connection open. It grows to the peak number
  // of concurrent requests.
  std::vector<Handle> idle_handles_ ABSL_GUARDED_BY(mutex_);
};

// Percent-encodes all but the unreserved characters of RFC 3986.
std::string PercentEncode(std::string_view text);

}  // namespace vectron::net
