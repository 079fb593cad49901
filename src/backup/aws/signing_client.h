#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/clock.h"
#include "base/error.h"
#include "net/http/http_client.h"

namespace vectron::backup::aws {

// Never put these into an error or a log message.
struct Credentials {
  std::string access_key_id;
  std::string secret_access_key;
  std::string session_token = {};

  bool operator==(const Credentials&) const = default;
};

// Sends requests to one AWS service with Signature Version 4. libcurl's own implementation cannot
// be used: version 7.88 sorts headers wrongly if one name starts with another, as those of SSE-KMS
// do. Thread-safe.
class SigningClient {
 public:
  // `clock` must outlive the client.
  SigningClient(const Clock* clock, std::string service, std::string region,
                net::HttpClientOptions options)
      : clock_(clock),
        service_(std::move(service)),
        region_(std::move(region)),
        http_(std::move(options)) {}

  // The URL must be canonical: it has a path, and its query is sorted and percent-encoded. AWS
  // rejects a signature with a wrong time, so if this node's clock is wrong, the request is sent
  // again with the service's time.
  StatusOr<net::HttpClient::Response> Send(const net::HttpClient::Request& request,
                                           const Credentials& credentials);

 private:
  net::HttpClient::Request Sign(net::HttpClient::Request request,
                                const Credentials& credentials) const;

  const Clock* const clock_;
  const std::string service_;
  const std::string region_;
  net::HttpClient http_;
  std::atomic<int64_t> clock_offset_ms_{0};  // The service's time minus this node's.
};

// Returns `code` if it has the form of an AWS error code, and "" otherwise. The rest of an error
// response can contain credentials.
std::string_view SafeErrorCode(std::string_view code);

}  // namespace vectron::backup::aws
