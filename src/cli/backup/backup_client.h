#pragma once

#include <simdjson.h>

#include <string>
#include <string_view>

#include "base/error.h"
#include "net/http/http_client.h"

namespace vectron::cli {

// Calls a node's REST API. It keeps one connection, so all calls reach the same node even through a
// load balancer that distributes connections. Not thread-safe.
class BackupClient {
 public:
  struct Options {
    std::string url;  // Empty means localhost:6333, with TLS if `ca_cert` is set.
    std::string api_key;
    std::string ca_cert;
    std::string tls_server_name;
  };

  explicit BackupClient(const Options& options);

  // Returns the response's `result`, which is valid until the next call, or the server's error.
  StatusOr<simdjson::dom::element> Call(const std::string& method, const std::string& path,
                                        std::string_view body = {});

 private:
  const Options options_;
  net::HttpClient http_;
  simdjson::dom::parser parser_;
};

// Returns the string member `key` of `object`, or "" if there is none.
std::string TextMember(simdjson::dom::element object, std::string_view key);

}  // namespace vectron::cli
