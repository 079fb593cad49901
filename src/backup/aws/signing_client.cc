#include "backup/aws/signing_client.h"

#include <absl/strings/ascii.h>
#include <absl/strings/escaping.h>
#include <absl/time/time.h>
#include <fmt/format.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <cstdlib>
#include <map>

#include "base/check.h"
#include "base/sha256.h"

namespace vectron::backup::aws {
namespace {

// AWS accepts at least five minutes.
constexpr int64_t kClockSkewMsMax = 240'000;

std::string HmacSha256(const std::string& key, const std::string& text) {
  std::string mac(32, '\0');
  VECTRON_CHECK(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                     reinterpret_cast<const unsigned char*>(text.data()), text.size(),
                     reinterpret_cast<unsigned char*>(mac.data()), nullptr) != nullptr);
  return mac;
}

}  // namespace

StatusOr<net::HttpClient::Response> SigningClient::Send(const net::HttpClient::Request& request,
                                                        const Credentials& credentials) {
  const int64_t used_offset_ms = clock_offset_ms_;
  VECTRON_ASSIGN_OR_RETURN(auto response, http_.Send(Sign(request, credentials)));
  absl::Time date;
  if ((response.status != 400 && response.status != 403) ||
      !absl::ParseTime("%a, %d %b %E4Y %H:%M:%S GMT", response.headers["date"], &date, nullptr) ||
      date == absl::InfiniteFuture() || date == absl::InfinitePast()) {
    return response;
  }
  const int64_t offset_ms = absl::ToUnixMillis(date) - clock_->WallTimeMs();
  if (std::abs(offset_ms - used_offset_ms) <= kClockSkewMsMax) return response;
  clock_offset_ms_ = offset_ms;
  return http_.Send(Sign(request, credentials));
}

net::HttpClient::Request SigningClient::Sign(net::HttpClient::Request request,
                                             const Credentials& credentials) const {
  const std::string& url = request.url;
  const size_t host = url.find("://") + 3;
  const size_t path = url.find('/', host);
  const size_t query = std::min(url.find('?', path), url.size());
  const std::string time = absl::FormatTime(
      "%Y%m%dT%H%M%SZ", absl::FromUnixMillis(clock_->WallTimeMs() + clock_offset_ms_),
      absl::UTCTimeZone());
  const std::string body_hash = Sha256Hex(request.body);
  request.headers.push_back("Host: " + url.substr(host, path - host));
  request.headers.push_back("x-amz-content-sha256: " + body_hash);
  request.headers.push_back("x-amz-date: " + time);
  if (!credentials.session_token.empty())
    request.headers.push_back("x-amz-security-token: " + credentials.session_token);

  std::map<std::string, std::string> sorted;
  for (const std::string& header : request.headers) {
    const size_t colon = header.find(':');
    sorted[absl::AsciiStrToLower(header.substr(0, colon))] = header.substr(colon + 2);
  }
  std::string lines;
  std::string names;
  for (const auto& [name, value] : sorted) {
    lines += fmt::format("{}:{}\n", name, value);
    names += (names.empty() ? "" : ";") + name;
  }
  const std::string canonical =
      fmt::format("{}\n{}\n{}\n{}\n{}\n{}", request.method, url.substr(path, query - path),
                  url.substr(std::min(query + 1, url.size())), lines, names, body_hash);

  std::string key = "AWS4" + credentials.secret_access_key;
  std::string scope;
  for (const std::string& part :
       {time.substr(0, 8), region_, service_, std::string("aws4_request")}) {
    key = HmacSha256(key, part);
    scope += (scope.empty() ? "" : "/") + part;
  }
  const std::string signature = absl::BytesToHexString(HmacSha256(
      key, fmt::format("AWS4-HMAC-SHA256\n{}\n{}\n{}", time, scope, Sha256Hex(canonical))));
  request.headers.push_back(fmt::format(
      "Authorization: AWS4-HMAC-SHA256 Credential={}/{}, SignedHeaders={}, Signature={}",
      credentials.access_key_id, scope, names, signature));
  return request;
}

std::string_view SafeErrorCode(std::string_view code) {
  const auto is_allowed = [](char c) { return absl::ascii_isalnum(c) || c == '.'; };
  return code.size() <= 64 && std::all_of(code.begin(), code.end(), is_allowed) ? code : "";
}

}  // namespace vectron::backup::aws
