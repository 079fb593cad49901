#include "backup/s3_store.h"

#include <absl/strings/ascii.h>
#include <absl/strings/numbers.h>
#include <absl/strings/str_split.h>
#include <absl/time/time.h>
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <pugixml.hpp>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "backup/aws/credential_cache.h"
#include "backup/aws/settings.h"
#include "backup/aws/signing_client.h"
#include "net/http/http_client.h"

namespace vectron::backup {
namespace {

constexpr uint64_t kS3PartBytes = 16 << 20;
constexpr uint64_t kS3PartCountMax = 10'000;     // A limit of S3.
constexpr uint64_t kS3PartBytesMax = 128 << 20;  // Bounds the memory that an upload takes.
constexpr int kS3AttemptCountMax = 5;
constexpr std::chrono::milliseconds kS3FirstRetryDelay{100};
// Retries stop once this much time has passed since the first attempt.
constexpr std::chrono::seconds kS3RetryWindow{30};

struct S3Config {
  std::string bucket;
  std::string bucket_url;  // Without a trailing slash.
  std::string prefix;      // Empty, or ends with a slash.
  std::string region;
  std::string kms_key;  // Empty unless objects are stored with SSE-KMS.
  net::HttpClientOptions http;
};

struct S3Request {
  std::string method;
  std::string key;  // Including the store's prefix. Empty for a request to the bucket.
  // Kept sorted, because signatures require sorted parameters.
  std::map<std::string, std::string> query = {};
  std::vector<std::string> headers = {};
  std::string_view body = {};
};

struct S3Response : net::HttpClient::Response {
  pugi::xml_document xml;  // Empty if the body is an object's contents.

  pugi::xml_node root() const { return xml.document_element(); }
  // Completing a multipart upload can fail after the server has sent status 200.
  bool failed() const { return status >= 300 || std::string_view(root().name()) == "Error"; }
  std::string_view error_code() const { return root().child_value("Code"); }
  bool IsRetryable() const {
    return failed() && (status == 200 || status == 429 || (status >= 500 && status != 507) ||
                        error_code() == "RequestTimeout");
  }
  // Whether the credentials have expired, or were rotated.
  bool RejectsCredentials() const {
    const std::string_view code = error_code();
    return code == "ExpiredToken" || code == "TokenRefreshRequired" || code == "InvalidToken" ||
           code == "InvalidTokenId" || code == "InvalidAccessKeyId" ||
           code == "SignatureDoesNotMatch";
  }
};

bool ConsistsOfAlnumOr(std::string_view text, std::string_view others) {
  return std::all_of(text.begin(), text.end(),
                     [&](char c) { return absl::ascii_isalnum(c) || others.contains(c); });
}

// Signs, sends and retries requests to one bucket. Thread-safe.
class S3Client {
 public:
  S3Client(Runtime* runtime, S3Config config)
      : runtime_(runtime),
        config_(std::move(config)),
        chain_(runtime, config_.region, config_.http.ca_file),
        credentials_(runtime, [this] { return chain_.Fetch(); }),
        http_(runtime, "s3", config_.region, config_.http) {}

  const std::string& prefix() const { return config_.prefix; }

  // Returns the final response, even if it reports an error.
  StatusOr<S3Response> Send(const S3Request& request) {
    const net::HttpClient::Request http_request = ToHttp(request);
    const Deadline deadline = runtime_->Now() + kS3RetryWindow;
    bool has_renewed = false;
    for (int attempt = 1;; ++attempt) {
      StatusOr<S3Response> response = SendOnce(request, http_request);
      if (response.ok() && response->RejectsCredentials() && !std::exchange(has_renewed, true))
        response = SendOnce(request, http_request);
      if (response.ok() && !response->IsRetryable()) return response;
      const Duration delay = kS3FirstRetryDelay * (1 << (attempt - 1));
      if (attempt == kS3AttemptCountMax || runtime_->Now() + delay > deadline) return response;
      runtime_->SleepFor(delay);
    }
  }

  // Like Send, but turns a response that reports an error into a Status.
  StatusOr<S3Response> Call(const S3Request& request) {
    VECTRON_ASSIGN_OR_RETURN(S3Response response, Send(request));
    if (response.failed()) return ErrorOf(request, response);
    return response;
  }

  // Like Call, for a request that creates an object.
  StatusOr<S3Response> Create(S3Request request) {
    if (config_.kms_key.empty()) return Call(request);
    request.headers.emplace_back("x-amz-server-side-encryption: aws:kms");
    request.headers.push_back("x-amz-server-side-encryption-aws-kms-key-id: " + config_.kms_key);
    VECTRON_ASSIGN_OR_RETURN(S3Response response, Call(request));
    // Every job writes its lock with a PUT before any data, so this check also covers uploads in
    // parts, for which some services send the header only at the end.
    if (request.method != "PUT" || response.headers["x-amz-server-side-encryption"] == "aws:kms")
      return response;
    return MakeError(Reason::kUnavailable,
                     fmt::format("{}: the service ignores kms_key", Describe(request)));
  }

  Status ErrorOf(const S3Request& request, const S3Response& response) const {
    const std::string_view code = aws::SafeErrorCode(response.error_code());
    Reason reason = Reason::kUnavailable;
    if (code == "NoSuchKey") reason = Reason::kBackupNotFound;
    if (response.status == 507 || code.ends_with("QuotaExceeded")) reason = Reason::kDiskFull;
    return MakeError(reason, fmt::format("{}: HTTP status {}{}{}", Describe(request),
                                         response.status, code.empty() ? "" : ", ", code));
  }

  Status MalformedResponseError(const S3Request& request) const {
    return MakeError(Reason::kUnavailable,
                     fmt::format("{}: the response is not valid for S3", Describe(request)));
  }

 private:
  std::string Describe(const S3Request& request) const {
    return fmt::format("{} s3://{}/{}", request.method, config_.bucket, request.key);
  }

  net::HttpClient::Request ToHttp(const S3Request& request) const {
    net::HttpClient::Request http{request.method, config_.bucket_url + "/" + request.key,
                                  request.headers, request.body};
    char separator = '?';
    for (const auto& [name, value] : request.query) {
      http.url +=
          fmt::format("{}{}={}", std::exchange(separator, '&'), name, net::PercentEncode(value));
    }
    if (request.method == "PUT" || request.method == "POST") {
      http.headers.emplace_back("Content-Type: application/octet-stream");
    }
    return http;
  }

  StatusOr<S3Response> SendOnce(const S3Request& request, const net::HttpClient::Request& http) {
    VECTRON_ASSIGN_OR_RETURN(const aws::Credentials credentials, credentials_.Get());
    StatusOr<net::HttpClient::Response> received = http_.Send(http, credentials);
    if (!received.ok()) return Annotate(received.status(), Describe(request));
    S3Response response{*std::move(received), {}};
    const bool is_object = request.method == "GET" && !request.key.empty() && response.status < 300;
    if (!is_object && !response.xml.load_buffer(response.body.data(), response.body.size())) {
      response.xml.reset();
    }
    if (response.RejectsCredentials()) credentials_.Invalidate(credentials);
    return response;
  }

  Runtime* const runtime_;
  const S3Config config_;
  aws::CredentialChain chain_;
  aws::CredentialCache credentials_;
  aws::SigningClient http_;
};

// Reads an object with one range request per part.
class S3ObjectSource final : public ByteSource {
 public:
  S3ObjectSource(S3Client* client, std::string key) : client_(client), key_(std::move(key)) {}

  StatusOr<size_t> Read(std::span<char> buffer) override {
    if (unread_.empty() && fetched_bytes_ < size_bytes_) VECTRON_RETURN_IF_ERROR(FetchPart());
    const size_t bytes = unread_.copy(buffer.data(), buffer.size());
    unread_.remove_prefix(bytes);
    return bytes;
  }

  Status FetchPart() {
    std::string().swap(part_);
    S3Request request{.method = "GET", .key = key_};
    request.headers.push_back(
        fmt::format("Range: bytes={}-{}", fetched_bytes_, fetched_bytes_ + kS3PartBytes - 1));
    // If the object is replaced between two range requests, fail instead of mixing its versions.
    if (!etag_.empty()) request.headers.push_back("If-Match: " + etag_);
    VECTRON_ASSIGN_OR_RETURN(S3Response response, client_->Send(request));
    const bool is_first = fetched_bytes_ == 0;
    if (is_first && response.status == 416) return OkStatus();  // The object is empty.
    if (response.failed()) return client_->ErrorOf(request, response);
    if (is_first && response.status == 200) {
      size_bytes_ = response.body.size();
    } else {
      const std::string& range = response.headers["content-range"];
      if (response.body.empty() || !range.starts_with(fmt::format("bytes {}-", fetched_bytes_)) ||
          !absl::SimpleAtoi(range.substr(range.find('/') + 1), &size_bytes_)) {
        return client_->MalformedResponseError(request);
      }
    }
    etag_ = response.headers["etag"];
    part_ = std::move(response.body);
    unread_ = part_;
    fetched_bytes_ += part_.size();
    return OkStatus();
  }

 private:
  S3Client* const client_;
  const std::string key_;
  std::string etag_;
  uint64_t size_bytes_ = 0;
  uint64_t fetched_bytes_ = 0;
  std::string part_;
  std::string_view unread_;  // The unread suffix of part_.
};

Status ReadS3Part(ByteSource* source, uint64_t size_bytes, std::string* part) {
  part->resize(size_bytes);
  for (std::span<char> rest(*part); !rest.empty();) {
    VECTRON_ASSIGN_OR_RETURN(const size_t bytes, source->Read(rest));
    if (bytes == 0) return Corruption("the data to upload ended early");
    rest = rest.subspan(bytes);
  }
  return OkStatus();
}

class S3Store final : public ObjectStore {
 public:
  S3Store(Runtime* runtime, S3Config config) : client_(runtime, std::move(config)) {}

  Status Put(const std::string& key, uint64_t size_bytes, ByteSource* source) override {
    const std::string full_key = client_.prefix() + key;
    if (size_bytes <= kS3PartBytes) {
      std::string body;
      VECTRON_RETURN_IF_ERROR(ReadS3Part(source, size_bytes, &body));
      return client_.Create({.method = "PUT", .key = full_key, .body = body}).status();
    }
    if (size_bytes > kS3PartBytesMax * kS3PartCountMax) {
      return MakeError(Reason::kLimitExceeded,
                       fmt::format("a file has {} bytes, but the limit for S3 is {}", size_bytes,
                                   kS3PartBytesMax * kS3PartCountMax));
    }
    const S3Request begin{.method = "POST", .key = full_key, .query = {{"uploads", ""}}};
    VECTRON_ASSIGN_OR_RETURN(const S3Response response, client_.Create(begin));
    const std::string upload_id = response.root().child_value("UploadId");
    if (upload_id.empty()) return client_.MalformedResponseError(begin);
    Status status = UploadParts(full_key, upload_id, size_bytes, source);
    // If AbortUpload fails, DeleteIncomplete removes the uploaded parts later.
    if (!status.ok()) AbortUpload(full_key, upload_id).IgnoreError();
    return status;
  }

  StatusOr<std::unique_ptr<ByteSource>> Get(const std::string& key) override {
    auto source = std::make_unique<S3ObjectSource>(&client_, client_.prefix() + key);
    VECTRON_RETURN_IF_ERROR(source->FetchPart());
    return std::unique_ptr<ByteSource>(std::move(source));
  }

  StatusOr<std::vector<ObjectInfo>> List(const std::string& prefix) override {
    std::vector<ObjectInfo> objects;
    S3Request request{.method = "GET",
                      .query = {{"list-type", "2"}, {"prefix", client_.prefix() + prefix}}};
    for (;;) {
      VECTRON_ASSIGN_OR_RETURN(const S3Response response, client_.Call(request));
      // Do not treat a malformed response as an empty listing. The caller would conclude that there
      // are no backups, and delete data files that backups still refer to.
      const pugi::xml_node page = response.xml.child("ListBucketResult");
      if (!page) return client_.MalformedResponseError(request);
      for (const pugi::xml_node object : page.children("Contents")) {
        const std::string key = object.child_value("Key");
        if (!IsOwnKey(key, prefix)) continue;
        absl::Time modified_at;
        if (!absl::ParseTime(absl::RFC3339_full, object.child_value("LastModified"), &modified_at,
                             nullptr)) {
          return client_.MalformedResponseError(request);
        }
        objects.push_back({.key = key.substr(client_.prefix().size()),
                           .size_bytes = object.child("Size").text().as_ullong(),
                           .modified_at_ms = absl::ToUnixMillis(modified_at)});
      }
      if (!page.child("IsTruncated").text().as_bool()) return objects;
      const std::string token = page.child_value("NextContinuationToken");
      if (token.empty() || std::exchange(request.query["continuation-token"], token) == token) {
        return client_.MalformedResponseError(request);
      }
    }
  }

  Status Delete(const std::string& key) override {
    return DeleteIfExists({.method = "DELETE", .key = client_.prefix() + key});
  }

  // Aborts up to 1,000 unfinished multipart uploads (one page of the listing) per call.
  Status DeleteIncomplete(const std::string& prefix) override {
    const S3Request request{.method = "GET",
                            .query = {{"prefix", client_.prefix() + prefix}, {"uploads", ""}}};
    VECTRON_ASSIGN_OR_RETURN(const S3Response response, client_.Call(request));
    for (const pugi::xml_node upload : response.root().children("Upload")) {
      const std::string key = upload.child_value("Key");
      if (!IsOwnKey(key, prefix)) continue;
      VECTRON_RETURN_IF_ERROR(AbortUpload(key, upload.child_value("UploadId")));
    }
    return OkStatus();
  }

 private:
  // Returns whether this store could have written `key` directly under `prefix`. Other programs,
  // and stores with a longer prefix, may also keep objects under that prefix.
  bool IsOwnKey(std::string_view key, const std::string& prefix) const {
    const std::string full_prefix = client_.prefix() + prefix;
    if (!key.starts_with(full_prefix)) return false;
    key.remove_prefix(full_prefix.size());
    return !key.empty() && key.front() != '.' && ConsistsOfAlnumOr(key, "._-");
  }

  Status UploadParts(const std::string& key, const std::string& upload_id, uint64_t size_bytes,
                     ByteSource* source) {
    const uint64_t part_bytes = std::max(kS3PartBytes, size_bytes / kS3PartCountMax + 1);
    pugi::xml_document completion;
    pugi::xml_node parts = completion.append_child("CompleteMultipartUpload");
    std::string body;
    for (uint64_t offset = 0; offset < size_bytes; offset += part_bytes) {
      VECTRON_RETURN_IF_ERROR(ReadS3Part(source, std::min(part_bytes, size_bytes - offset), &body));
      const std::string number = std::to_string(offset / part_bytes + 1);
      const S3Request put{.method = "PUT",
                          .key = key,
                          .query = {{"partNumber", number}, {"uploadId", upload_id}},
                          .body = body};
      VECTRON_ASSIGN_OR_RETURN(S3Response response, client_.Call(put));
      pugi::xml_node part = parts.append_child("Part");
      part.append_child("PartNumber").text() = number.c_str();
      part.append_child("ETag").text() = response.headers["etag"].c_str();
    }
    std::ostringstream xml;
    completion.save(xml, "", pugi::format_raw);
    body = xml.str();
    const S3Request complete{
        .method = "POST", .key = key, .query = {{"uploadId", upload_id}}, .body = body};
    VECTRON_ASSIGN_OR_RETURN(const S3Response response, client_.Call(complete));
    return response.xml.child("CompleteMultipartUploadResult")
               ? OkStatus()
               : client_.MalformedResponseError(complete);
  }

  Status AbortUpload(const std::string& key, const std::string& upload_id) {
    return DeleteIfExists({.method = "DELETE", .key = key, .query = {{"uploadId", upload_id}}});
  }

  Status DeleteIfExists(const S3Request& request) {
    VECTRON_ASSIGN_OR_RETURN(const S3Response response, client_.Send(request));
    const std::string_view code = response.error_code();
    if (!response.failed() || code == "NoSuchKey" || code == "NoSuchUpload") return OkStatus();
    return client_.ErrorOf(request, response);
  }

  S3Client client_;
};

// Returns the URL of the bucket. Custom endpoints and bucket names with dots use path-style
// addresses, which need no wildcard DNS name or certificate.
StatusOr<std::string> S3BucketUrl(std::string endpoint, const std::string& region,
                                  const std::string& bucket) {
  if (endpoint.empty()) {
    if (!bucket.contains('.')) {
      return fmt::format("https://{}.s3.{}.{}", bucket, region, aws::DomainOf(region));
    }
    endpoint = fmt::format("https://s3.{}.{}", region, aws::DomainOf(region));
  }
  VECTRON_ASSIGN_OR_RETURN(endpoint, aws::NormalizeEndpoint(endpoint));
  return endpoint + "/" + bucket;
}

// Errors do not quote the URL, in case someone has put credentials in it.
StatusOr<S3Config> ParseS3Url(std::string_view url) {
  constexpr std::string_view kScheme = "s3://";
  if (!url.starts_with(kScheme)) return InvalidArgument("an S3 URL must start with s3://");
  const std::string rest(url.substr(kScheme.size()));
  const std::pair<std::string, std::string> path_and_query =
      absl::StrSplit(rest, absl::MaxSplits('?', 1));
  S3Config config;
  const std::vector<std::string> segments =
      absl::StrSplit(path_and_query.first, '/', absl::SkipEmpty());
  if (segments.empty()) return InvalidArgument("the S3 URL has no bucket");
  for (const std::string& segment : segments) {
    if (segment.front() == '.' || !ConsistsOfAlnumOr(segment, "._-")) {
      return InvalidArgument(
          "the bucket and each part of the prefix must consist of letters, digits, '.', '_' and "
          "'-', and must not start with '.'");
    }
    if (config.bucket.empty()) {
      config.bucket = segment;
    } else {
      config.prefix += segment + "/";
    }
  }

  std::map<std::string, std::string> parameters = {{"endpoint", aws::ConfiguredEndpoint("S3")},
                                                   {"region", ""},
                                                   {"kms_key", ""},
                                                   {"ca_cert", aws::ReadEnv("AWS_CA_BUNDLE")}};
  for (const auto text : absl::StrSplit(path_and_query.second, '&', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> given = absl::StrSplit(text, absl::MaxSplits('=', 1));
    if (!parameters.contains(given.first)) {
      return InvalidArgument(
          "the only parameters of an S3 URL are endpoint, region, ca_cert, kms_key and key_file");
    }
    if (given.first == "kms_key" &&
        (given.second.empty() || !ConsistsOfAlnumOr(given.second, ":/_-")))
      return InvalidArgument("kms_key must be the id, the ARN or the alias of a KMS key");
    parameters[given.first] = given.second;
  }
  const std::string region =
      parameters["region"].empty() ? aws::DefaultRegion() : parameters["region"];
  if (!ConsistsOfAlnumOr(region, "-_")) return InvalidArgument("the S3 region is malformed");
  VECTRON_ASSIGN_OR_RETURN(config.bucket_url,
                           S3BucketUrl(parameters["endpoint"], region, config.bucket));
  config.http.ca_file = parameters["ca_cert"];
  config.region = region;
  config.kms_key = parameters["kms_key"];
  return config;
}

}  // namespace

StatusOr<std::unique_ptr<ObjectStore>> OpenS3Store(Runtime* runtime, std::string_view url) {
  VECTRON_ASSIGN_OR_RETURN(S3Config config, ParseS3Url(url));
  return std::unique_ptr<ObjectStore>(std::make_unique<S3Store>(runtime, std::move(config)));
}

}  // namespace vectron::backup
