#include "backup/aws/credential_chain.h"

#include <absl/strings/ascii.h>
#include <absl/strings/match.h>
#include <absl/time/time.h>
#include <arpa/inet.h>
#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <chrono>
#include <pugixml.hpp>
#include <utility>

#include "backup/aws/credential_process.h"
#include "base/atomic_file.h"

namespace vectron::backup::aws {
namespace {

constexpr int kProfileDepthMax = 8;
constexpr size_t kCredentialResponseBytesMax = 1 << 20;

Status SourceError(const std::string& message) { return MakeError(Reason::kUnavailable, message); }

// Whether `text` cannot break out of an HTTP header.
bool IsPrintable(const std::string& text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return absl::ascii_isprint(c); });
}

net::HttpClientOptions StsOptions(const std::string& ca_file) {
  net::HttpClientOptions options;
  options.ca_file = ca_file;
  options.request_timeout = std::chrono::seconds(20);
  options.response_bytes_max = kCredentialResponseBytesMax;
  return options;
}

// Outside EC2, nothing answers at the instance's address, which must not take long to find out.
net::HttpClientOptions MetadataOptions(const std::string& ca_file) {
  net::HttpClientOptions options = StsOptions(ca_file);
  options.connect_timeout = std::chrono::seconds(1);
  options.request_timeout = std::chrono::seconds(5);
  return options;
}

StatusOr<ExpiringCredentials> Validated(Credentials credentials, const std::string& expiration) {
  if (credentials.access_key_id.empty() || credentials.secret_access_key.empty())
    return SourceError("the access key id or the secret access key is missing");
  if (!IsPrintable(credentials.access_key_id + credentials.session_token))
    return SourceError("the credentials contain control characters");
  ExpiringCredentials result{std::move(credentials)};
  absl::Time time;
  if (absl::ParseTime(absl::RFC3339_full, expiration, &time, nullptr))
    result.expires_at_ms = absl::ToUnixMillis(time);
  return result;
}

StatusOr<ExpiringCredentials> ParseCredentialJson(const std::string& text, const char* token_key) {
  simdjson::dom::parser parser;
  simdjson::dom::object object;
  if (parser.parse(text).get(object) != simdjson::SUCCESS)
    return SourceError("the response is not a JSON object");
  const auto member = [&](const char* key) {
    std::string_view value;
    return object[key].get(value) == simdjson::SUCCESS ? std::string(value) : "";
  };
  return Validated({member("AccessKeyId"), member("SecretAccessKey"), member(token_key)},
                   member("Expiration"));
}

StatusOr<std::string> ReadTokenFile(const std::string& path) {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> token, ReadWholeFile(path));
  if (!token.has_value()) return SourceError(fmt::format("token file {} does not exist", path));
  return std::string(absl::StripAsciiWhitespace(*token));
}

StatusOr<ExpiringCredentials> FromEnvironment() {
  return Validated({ReadEnv("AWS_ACCESS_KEY_ID"), ReadEnv("AWS_SECRET_ACCESS_KEY"),
                    ReadEnv("AWS_SESSION_TOKEN")},
                   "");
}

StatusOr<ExpiringCredentials> KeysOf(const Profile& profile) {
  return Validated({profile.Get("aws_access_key_id"), profile.Get("aws_secret_access_key"),
                    profile.Get("aws_session_token")},
                   "");
}

// A profile may have only other settings, such as the region.
bool NamesCredentials(const Profile& profile) {
  for (const char* property :
       {"role_arn", "aws_access_key_id", "credential_process", "sso_session", "sso_start_url"}) {
    if (!profile.Get(property).empty()) return true;
  }
  return false;
}

std::string ContainerUrl() {
  const std::string path = ReadEnv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  return path.empty() ? ReadEnv("AWS_CONTAINER_CREDENTIALS_FULL_URI")
                      : "http://169.254.170.2" + path;
}

// As in AWS's SDKs, the token and the credentials must not cross a network without TLS.
bool IsSafeContainerUrl(const std::string& url) {
  if (url.starts_with("https://")) return true;
  constexpr std::string_view kScheme = "http://";
  const auto origin = NormalizeEndpoint(url.substr(0, url.find('/', kScheme.size())));
  if (!origin.ok()) return false;
  std::string host = origin->substr(kScheme.size());
  if (!host.ends_with(']')) host = host.substr(0, host.rfind(':'));
  in_addr address = {};
  return (host.starts_with("127.") && inet_pton(AF_INET, host.c_str(), &address) == 1) ||
         host == "localhost" || host == "[::1]" || host == "169.254.170.2" ||
         host == "169.254.170.23" || host == "[fd00:ec2::23]";
}

StatusOr<ExpiringCredentials> Named(const std::string& source,
                                    StatusOr<ExpiringCredentials> result) {
  if (result.ok()) return result;
  return SourceError(fmt::format("{}: {}", source, std::string(result.status().message())));
}

}  // namespace

CredentialChain::CredentialChain(Runtime* runtime, std::string region, const std::string& ca_file)
    : runtime_(runtime),
      region_(std::move(region)),
      metadata_(MetadataOptions(ca_file)),
      unsigned_sts_(StsOptions(ca_file)),
      signed_sts_(runtime, "sts", region_, StsOptions(ca_file)) {}

StatusOr<ExpiringCredentials> CredentialChain::Fetch() {
  return Named("cannot get AWS credentials", FromFirstSource());
}

StatusOr<ExpiringCredentials> CredentialChain::FromFirstSource() {
  if (!ReadEnv("AWS_ACCESS_KEY_ID").empty() || !ReadEnv("AWS_SECRET_ACCESS_KEY").empty())
    return Named("the environment", FromEnvironment());
  if (const std::string path = ReadEnv("AWS_WEB_IDENTITY_TOKEN_FILE"); !path.empty()) {
    const Profile role{{{"web_identity_token_file", path},
                        {"role_arn", ReadEnv("AWS_ROLE_ARN")},
                        {"role_session_name", ReadEnv("AWS_ROLE_SESSION_NAME")}}};
    if (role.Get("role_arn").empty())
      return SourceError("AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not");
    return Named("the web identity", AssumeRole(role, nullptr));
  }
  VECTRON_ASSIGN_OR_RETURN(const Profiles profiles, ReadProfiles());
  const std::string name = ProfileName();
  const auto profile = profiles.find(name);
  if (profile == profiles.end() ? name != "default" : NamesCredentials(profile->second))
    return Named(fmt::format("profile '{}'", name), FromProfile(profiles, name, 0));
  if (!ContainerUrl().empty()) return Named("the container's role", FromContainer());
  return Named("there are none in the environment or a profile, and no instance role",
               FromInstance());
}

StatusOr<ExpiringCredentials> CredentialChain::FromProfile(const Profiles& profiles,
                                                           const std::string& name, int depth) {
  const auto found = profiles.find(name);
  if (found == profiles.end()) return SourceError(fmt::format("there is no profile '{}'", name));
  if (depth > kProfileDepthMax) return SourceError("its source_profile leads into a cycle");
  const Profile& profile = found->second;
  const bool has_keys = !profile.Get("aws_access_key_id").empty();
  if (has_keys && depth > 0) return KeysOf(profile);
  if (!profile.Get("role_arn").empty()) {
    if (!profile.Get("web_identity_token_file").empty()) return AssumeRole(profile, nullptr);
    VECTRON_ASSIGN_OR_RETURN(const auto source, FromRoleSource(profiles, name, depth));
    return AssumeRole(profile, &source.credentials);
  }
  if (has_keys) return KeysOf(profile);
  if (const std::string command = profile.Get("credential_process"); !command.empty()) {
    VECTRON_ASSIGN_OR_RETURN(const std::string output, RunCredentialProcess(command, runtime_));
    return ParseCredentialJson(output, "SessionToken");
  }
  return SourceError(fmt::format(
      "'{0}' has no keys, role_arn or credential_process; for single sign-on, use another profile "
      "with `credential_process = aws configure export-credentials --profile {0}`",
      name));
}

StatusOr<ExpiringCredentials> CredentialChain::FromRoleSource(const Profiles& profiles,
                                                              const std::string& name, int depth) {
  const Profile& profile = profiles.at(name);
  if (const std::string source = profile.Get("source_profile"); !source.empty())
    return FromProfile(profiles, source, depth + 1);
  const std::string source = profile.Get("credential_source");
  if (source == "Environment") return FromEnvironment();
  if (source == "EcsContainer") return FromContainer();
  if (source == "Ec2InstanceMetadata") return FromInstance();
  return SourceError(
      "role_arn needs source_profile, web_identity_token_file or a valid credential_source");
}

StatusOr<ExpiringCredentials> CredentialChain::AssumeRole(const Profile& role,
                                                          const Credentials* source) {
  const std::string action = source == nullptr ? "AssumeRoleWithWebIdentity" : "AssumeRole";
  std::string body = "Version=2011-06-15&Action=" + action;
  const auto add = [&](const char* name, const std::string& value) {
    if (!value.empty()) body += fmt::format("&{}={}", name, net::PercentEncode(value));
  };
  const std::string session_name = role.Get("role_session_name");
  add("RoleArn", role.Get("role_arn"));
  add("RoleSessionName", session_name.empty() ? "vectron" : session_name);
  add("DurationSeconds", role.Get("duration_seconds"));
  if (source == nullptr) {
    VECTRON_ASSIGN_OR_RETURN(const auto token, ReadTokenFile(role.Get("web_identity_token_file")));
    add("WebIdentityToken", token);
  } else {
    add("ExternalId", role.Get("external_id"));
  }
  std::string endpoint = ConfiguredEndpoint("STS");
  if (endpoint.empty()) endpoint = fmt::format("https://sts.{}.{}", region_, DomainOf(region_));
  VECTRON_ASSIGN_OR_RETURN(endpoint, NormalizeEndpoint(endpoint));
  const net::HttpClient::Request request{
      "POST", endpoint + "/", {"Content-Type: application/x-www-form-urlencoded"}, body};
  const auto response =
      source == nullptr ? unsigned_sts_.Send(request) : signed_sts_.Send(request, *source);
  if (!response.ok()) return Annotate(response.status(), action);
  pugi::xml_document xml;
  xml.load_buffer(response->body.data(), response->body.size());
  const pugi::xml_node root = xml.document_element();
  if (response->status != 200) {
    const std::string_view code = SafeErrorCode(root.child("Error").child_value("Code"));
    return SourceError(fmt::format("{}: HTTP status {}{}{}", action, response->status,
                                   code.empty() ? "" : ", ", code));
  }
  const pugi::xml_node result = root.child((action + "Result").c_str()).child("Credentials");
  return Validated({result.child_value("AccessKeyId"), result.child_value("SecretAccessKey"),
                    result.child_value("SessionToken")},
                   result.child_value("Expiration"));
}

StatusOr<ExpiringCredentials> CredentialChain::FromContainer() {
  net::HttpClient::Request request{"GET", ContainerUrl(), {}, {}};
  if (!IsSafeContainerUrl(request.url)) {
    return SourceError(
        "AWS_CONTAINER_CREDENTIALS_FULL_URI must use https, a loopback address or the address of "
        "the ECS or EKS agent");
  }
  std::string token = ReadEnv("AWS_CONTAINER_AUTHORIZATION_TOKEN");
  if (const std::string path = ReadEnv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); !path.empty()) {
    VECTRON_ASSIGN_OR_RETURN(token, ReadTokenFile(path));
  }
  if (!IsPrintable(token)) return SourceError("the token contains control characters");
  if (!token.empty()) request.headers.push_back("Authorization: " + token);
  VECTRON_ASSIGN_OR_RETURN(const std::string json, CallMetadata(request));
  return ParseCredentialJson(json, "Token");
}

StatusOr<ExpiringCredentials> CredentialChain::FromInstance() {
  if (absl::EqualsIgnoreCase(ReadEnv("AWS_EC2_METADATA_DISABLED"), "true"))
    return SourceError("AWS_EC2_METADATA_DISABLED is set");
  std::string endpoint = ReadEnv("AWS_EC2_METADATA_SERVICE_ENDPOINT");
  if (endpoint.empty()) {
    endpoint = absl::EqualsIgnoreCase(ReadEnv("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE"), "IPv6")
                   ? "http://[fd00:ec2::254]"
                   : "http://169.254.169.254";
  }
  VECTRON_ASSIGN_OR_RETURN(endpoint, NormalizeEndpoint(endpoint));
  const net::HttpClient::Request begin{
      "PUT", endpoint + "/latest/api/token", {"X-aws-ec2-metadata-token-ttl-seconds: 60"}, {}};
  VECTRON_ASSIGN_OR_RETURN(const std::string token, CallMetadata(begin));
  if (!IsPrintable(token)) return SourceError("the token contains control characters");
  net::HttpClient::Request request{"GET",
                                   endpoint + "/latest/meta-data/iam/security-credentials/",
                                   {"X-aws-ec2-metadata-token: " + token},
                                   {}};
  VECTRON_ASSIGN_OR_RETURN(const std::string roles, CallMetadata(request));
  request.url += roles.substr(0, roles.find_first_of("\r\n"));
  VECTRON_ASSIGN_OR_RETURN(const std::string json, CallMetadata(request));
  return ParseCredentialJson(json, "Token");
}

StatusOr<std::string> CredentialChain::CallMetadata(const net::HttpClient::Request& request) {
  VECTRON_ASSIGN_OR_RETURN(auto response, metadata_.Send(request));
  if (response.status == 200) return std::move(response.body);
  return SourceError(fmt::format("the metadata service sent HTTP status {}", response.status));
}

}  // namespace vectron::backup::aws
