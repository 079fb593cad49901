#pragma once

#include <simdjson.h>

#include <string>
#include <string_view>

#include "base/error.h"
#include "net/http/http_client.h"

namespace vectron::cli {

// The REST client of the backup commands. It reuses one connection, so all calls reach the same
// node even through a TCP load balancer. Not thread-safe.
class BackupClient {
 public:
  struct Options {
    std::string url;  // Empty means localhost:6333, with TLS if `ca_cert` is set.
    std::string api_key;
    std::string ca_cert;
    std::string tls_server_name;
  };

  explicit BackupClient(const Options& options);

  // Returns the "result" member of the JSON response. The element is valid until the next call. If
  // the server responds with an error, returns that error.
  StatusOr<simdjson::dom::element> Call(const std::string& method, const std::string& path,
                                        std::string_view body = {});

 private:
  const Options options_;
  net::HttpClient http_;
  simdjson::dom::parser parser_;
};

// Returns the string member `key` of `object`, or "" if there is none.
std::string StringMember(simdjson::dom::element object, std::string_view key);

}  // namespace vectron::cli
