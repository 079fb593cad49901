#include "cli/backup/backup_client.h"

#include <fmt/format.h>

namespace vectron::cli {
namespace {

BackupClient::Options WithCompleteUrl(BackupClient::Options options) {
  if (!options.url.contains("://")) {
    options.url.insert(0, options.ca_cert.empty() ? "http://" : "https://");
  }
  if (options.url.ends_with('/')) options.url.pop_back();
  return options;
}

}  // namespace

// If the backup storage is unreachable, the node retries for a while before it responds with an
// error. `stall_timeout`, the longest time to wait without receiving data, must outlast the
// retries.
BackupClient::BackupClient(const Options& options)
    : options_(WithCompleteUrl(options)),
      http_({.ca_file = options.ca_cert,
             .tls_server_name = options.tls_server_name,
             .stall_timeout = std::chrono::seconds(120)}) {}

StatusOr<simdjson::dom::element> BackupClient::Call(const std::string& method,
                                                    const std::string& path,
                                                    std::string_view body) {
  net::HttpClient::Request request{
      method, options_.url + path, {"Content-Type: application/json"}, body};
  if (!options_.api_key.empty()) request.headers.push_back("api-key: " + options_.api_key);
  const StatusOr<net::HttpClient::Response> response = http_.Send(request);
  if (!response.ok()) return Annotate(response.status(), "no response from " + options_.url);

  simdjson::dom::element root;
  simdjson::dom::element member;
  const bool succeeded = response->status == 200;
  if (parser_.parse(response->body).get(root) != simdjson::SUCCESS ||
      root[succeeded ? "result" : "status"].get(member) != simdjson::SUCCESS) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("{} sent HTTP status {}, but not a Vectron response", options_.url,
                                 response->status));
  }
  if (succeeded) return member;
  return MakeError(ReasonFromName(StringMember(member, "reason")), StringMember(member, "error"));
}

std::string StringMember(simdjson::dom::element object, std::string_view key) {
  std::string_view text;
  return object[key].get(text) == simdjson::SUCCESS ? std::string(text) : "";
}

}  // namespace vectron::cli
