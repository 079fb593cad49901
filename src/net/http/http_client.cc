#include "net/http/http_client.h"

#include <absl/cleanup/cleanup.h>
#include <absl/strings/ascii.h>
#include <curl/curl.h>
#include <fmt/format.h>

#include <array>
#include <utility>

#include "base/check.h"

namespace vectron::net {
namespace {

struct BodyBuffer {
  std::string* body;
  size_t bytes_max;
};

size_t AppendToBody(char* data, size_t, size_t bytes, void* argument) noexcept {
  const auto* buffer = static_cast<BodyBuffer*>(argument);
  if (buffer->body->size() + bytes > buffer->bytes_max) return 0;
  buffer->body->append(data, bytes);
  return bytes;
}

int CheckAbort(void* request, curl_off_t, curl_off_t, curl_off_t, curl_off_t) noexcept {
  return static_cast<const HttpClient::Request*>(request)->should_abort() ? 1 : 0;
}

// libcurl uses the proxy set in the environment, but a proxy cannot reach our loopback addresses,
// nor the link-local ones of a cloud's metadata services.
void BypassProxyForLocalHosts(CURLU* url, CURL* curl) {
  char* text = nullptr;
  if (curl_url_get(url, CURLUPART_HOST, &text, 0) != CURLUE_OK) return;
  const std::string_view host = text;
  if (host == "localhost" || host == "127.0.0.1" || host == "[::1]" ||
      host.starts_with("169.254.") || host.starts_with("[fd00:ec2:")) {
    curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
  }
  curl_free(text);
}

void ApplyClientOptions(const HttpClientOptions& options, CURL* curl) {
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
  curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, long{options.connect_timeout.count()});
  curl_easy_setopt(curl, CURLOPT_TIMEOUT, long{options.request_timeout.count()});
  curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
  curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, long{options.stall_timeout.count()});
  if (!options.ca_file.empty()) {
    curl_easy_setopt(curl, CURLOPT_CAINFO, options.ca_file.c_str());
    curl_easy_setopt(curl, CURLOPT_CAPATH, nullptr);
  }
}

// Replaces the host in `url` with `name`, because libcurl verifies the certificate against the
// URL's host. Returns the CURLOPT_CONNECT_TO rule that still connects to the original host.
curl_slist* ReplaceHost(const std::string& name, CURLU* url) {
  char* host = nullptr;
  if (name.empty() || curl_url_get(url, CURLUPART_HOST, &host, 0) != CURLUE_OK) return nullptr;
  curl_slist* rule = curl_slist_append(nullptr, fmt::format("::{}:", host).c_str());
  curl_free(host);
  curl_url_set(url, CURLUPART_HOST, name.c_str(), 0);
  return rule;
}

}  // namespace

HttpClient::HttpClient(HttpClientOptions options) : options_(std::move(options)) {}

HttpClient::Handle HttpClient::TakeHandle() {
  static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  VECTRON_CHECK(initialized == CURLE_OK);
  MutexLock lock(mutex_);
  if (idle_handles_.empty()) return {curl_easy_init(), curl_easy_cleanup};
  Handle handle = std::move(idle_handles_.back());
  idle_handles_.pop_back();
  return handle;
}

StatusOr<HttpClient::Response> HttpClient::Send(const Request& request) {
  Handle handle = TakeHandle();
  CURL* const curl = handle.get();
  if (curl == nullptr) return Internal("cannot initialize libcurl");
  const std::unique_ptr<CURLU, void (*)(CURLU*)> url(curl_url(), curl_url_cleanup);
  if (curl_url_set(url.get(), CURLUPART_URL, request.url.c_str(), 0) != CURLUE_OK) {
    return InvalidArgument("the URL is malformed");
  }
  BypassProxyForLocalHosts(url.get(), curl);
  curl_slist* const connect_to = ReplaceHost(options_.tls_server_name, url.get());
  curl_slist* headers = nullptr;
  for (const std::string& header : request.headers) {
    headers = curl_slist_append(headers, header.c_str());
  }
  const absl::Cleanup release = [&] {
    curl_easy_reset(curl);  // Resets the options, but keeps the connection open for reuse.
    curl_slist_free_all(headers);
    curl_slist_free_all(connect_to);
    MutexLock lock(mutex_);
    idle_handles_.push_back(std::move(handle));
  };

  Response response;
  BodyBuffer buffer{&response.body, options_.response_bytes_max};
  std::array<char, CURL_ERROR_SIZE> error{};
  ApplyClientOptions(options_, curl);
  curl_easy_setopt(curl, CURLOPT_CURLU, url.get());
  curl_easy_setopt(curl, CURLOPT_CONNECT_TO, connect_to);
  curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request.method.c_str());
  curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
  curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error.data());
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, AppendToBody);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &buffer);
  if (request.timeout.has_value()) {
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, long{request.timeout->count()});
  }
  if (request.should_abort != nullptr) {
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, CheckAbort);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, &request);
  }
  if (request.method == "POST" || request.method == "PUT") {
    curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE,
                     static_cast<curl_off_t>(request.body.size()));
    // With a null pointer, libcurl would read the body from stdin.
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
  }

  const CURLcode code = curl_easy_perform(curl);
  if (code == CURLE_WRITE_ERROR) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("the response is larger than {} bytes", buffer.bytes_max));
  }
  if (code != CURLE_OK) {
    return MakeError(Reason::kUnavailable,
                     error[0] != '\0' ? error.data() : curl_easy_strerror(code));
  }
  long status = 0;
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
  response.status = static_cast<int>(status);
  for (curl_header* header = nullptr;
       (header = curl_easy_nextheader(curl, CURLH_HEADER, -1, header)) != nullptr;) {
    response.headers[absl::AsciiStrToLower(header->name)] = header->value;
  }
  return response;
}

std::string PercentEncode(std::string_view text) {
  std::string encoded;
  for (const char c : text) {
    if (absl::ascii_isalnum(c) || c == '-' || c == '.' || c == '_' || c == '~') {
      encoded.push_back(c);
    } else {
      encoded += fmt::format("%{:02X}", static_cast<unsigned char>(c));
    }
  }
  return encoded;
}

}  // namespace vectron::net
