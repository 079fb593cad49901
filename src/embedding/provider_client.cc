#include "embedding/provider_client.h"

#include <absl/strings/numbers.h>
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "base/logging.h"
#include "embedding/openai_protocol.h"

namespace vectron::embedding {
namespace {

using std::chrono::milliseconds;

// The delay before each retry, unless the provider asks for a longer one.
constexpr milliseconds kRetryDelays[] = {milliseconds(100), milliseconds(500)};
// If the provider asks for a longer delay than this, the client is told to retry instead.
constexpr std::chrono::seconds kRetryDelayMax{5};
constexpr milliseconds kAbortCheckPeriod{50};

net::HttpClientOptions HttpOptionsOf(const ModelConfig& config) {
  // Enough for 8,192 indented numbers per text.
  constexpr size_t kResponseBytesPerText = 256 << 10;
  net::HttpClientOptions options;
  options.ca_file = config.ca_file;
  // A provider sends nothing while it computes, or while it loads the model.
  options.stall_timeout = config.timeout + std::chrono::seconds(1);
  options.response_bytes_max = std::clamp<size_t>(config.batch_size * kResponseBytesPerText,
                                                  4 << 20, options.response_bytes_max);
  return options;
}

std::optional<milliseconds> RetryAfterOf(const net::HttpClient::Response& response) {
  const auto header = response.headers.find("retry-after");
  uint32_t seconds = 0;
  if (header == response.headers.end() || !absl::SimpleAtoi(header->second, &seconds)) {
    return std::nullopt;
  }
  return std::chrono::seconds(seconds);
}

bool IsTransientHttpStatus(int status) { return status == 429 || (status >= 502 && status <= 504); }

}  // namespace

ProviderClient::ProviderClient(ModelConfig config, Runtime* runtime, MetricsRegistry* metrics)
    : config_(std::move(config)),
      runtime_(*runtime),
      http_(HttpOptionsOf(config_)),
      batches_(prometheus::BuildCounter()
                   .Name("vectron_embedding_batches_total")
                   .Help("Batches of texts sent to embedding providers, by result: OK or the "
                         "error's reason")
                   .Register(*metrics)),
      texts_(prometheus::BuildCounter()
                 .Name("vectron_embedding_texts_total")
                 .Help("Texts that providers have embedded")
                 .Register(*metrics)
                 .Add({{"model", config_.name}})),
      retries_(prometheus::BuildCounter()
                   .Name("vectron_embedding_retries_total")
                   .Help("Repeated calls to embedding providers")
                   .Register(*metrics)
                   .Add({{"model", config_.name}})),
      batch_seconds_(prometheus::BuildHistogram()
                         .Name("vectron_embedding_batch_duration_seconds")
                         .Help("Time to embed one batch of texts, including retries")
                         .Register(*metrics)
                         .Add({{"model", config_.name}}, LatencyBuckets())) {
  batches_.Add({{"model", config_.name}, {"result", "OK"}});
}

StatusOr<gateway::Embeddings> ProviderClient::Embed(const gateway::EmbeddingRequest& request,
                                                    std::span<const TextInputPtr> batch,
                                                    const AbortCheck& check) {
  // Providers compare names exactly, so use the operator's spelling if there is one.
  const std::string body = EncodeRequest(
      config_, config_.name == kAnyModel ? request.model : config_.name, request.role, batch);
  net::HttpClient::Request http{.method = "POST",
                                .url = config_.url,
                                .headers = {"Content-Type: application/json", "Expect:"},
                                .body = body,
                                .should_abort = [&] { return !check().ok(); }};
  if (!config_.api_key.empty()) http.headers.push_back("Authorization: Bearer " + config_.api_key);
  // With this header, `vectron serve-embeddings` adds the model's prefixes. Other providers ignore
  // it, whereas some reject an unknown field in the body.
  if (config_.query_prefix.empty() && config_.passage_prefix.empty()) {
    http.headers.emplace_back(request.role == TextRole::kQuery ? "X-Vectron-Input-Type: query"
                                                               : "X-Vectron-Input-Type: passage");
  }

  const TimePoint start = runtime_.Now();
  auto vectors = [&]() -> StatusOr<gateway::Embeddings> {
    VECTRON_ASSIGN_OR_RETURN(const Response response,
                             SendWithRetries(std::move(http), request.deadline, check));
    if (response.status != 200) return ErrorOf(response);
    return DecodeResponse(response.body, batch.size());
  }();
  batch_seconds_.Observe(std::chrono::duration<double>(runtime_.Now() - start).count());
  RecordOutcome(vectors.status());
  if (!vectors.ok()) return vectors;
  texts_.Increment(static_cast<double>(batch.size()));
  const size_t dimension = vectors->front().size();
  if (request.dimension == 0 || dimension == request.dimension) return vectors;
  return InvalidArgument(fmt::format("its vectors have dimension {}, but the vector field has {}",
                                     dimension, request.dimension));
}

StatusOr<ProviderClient::Response> ProviderClient::SendWithRetries(net::HttpClient::Request http,
                                                                   Deadline request_deadline,
                                                                   const AbortCheck& check) {
  const Deadline deadline = std::min(request_deadline, runtime_.Now() + config_.timeout);
  for (size_t attempt = 0;; ++attempt) {
    // libcurl rounds times to milliseconds. The extra ones keep it from timing out early.
    http.timeout =
        std::chrono::ceil<milliseconds>(std::max(deadline - runtime_.Now(), Duration(0))) +
        milliseconds(2);
    StatusOr<Response> response = http_.Send(http);
    if (response.ok() && !IsTransientHttpStatus(response->status)) return response;
    VECTRON_RETURN_IF_ERROR(check());
    if (!response.ok() && runtime_.Now() >= deadline) {
      return MakeError(
          Reason::kDeadlineExceeded,
          fmt::format("the provider did not respond within {} s", config_.timeout.count()));
    }
    if (!response.ok()) response = Annotate(response.status(), "the call to the provider failed");
    if (attempt == std::size(kRetryDelays)) return response;
    milliseconds delay = kRetryDelays[attempt];
    if (response.ok()) delay = std::max(delay, RetryAfterOf(*response).value_or(delay));
    const TimePoint retry_at = runtime_.Now() + delay;
    if (delay > kRetryDelayMax || retry_at >= deadline) return response;
    while (runtime_.Now() < retry_at) {
      runtime_.SleepFor(std::min<Duration>(retry_at - runtime_.Now(), kAbortCheckPeriod));
      VECTRON_RETURN_IF_ERROR(check());
    }
    retries_.Increment();
  }
}

Status ProviderClient::ErrorOf(const Response& response) const {
  const int status = response.status;
  if (status == 401 || status == 403) {
    // The client's own credential is not at fault, and the body may quote the key.
    return MakeError(
        Reason::kUnavailable,
        fmt::format("the provider rejected this server's API key with HTTP {}", status));
  }
  std::string message = fmt::format("the provider responded with HTTP {}", status);
  const std::string detail = DecodeErrorMessage(response.body, config_.api_key);
  if (status == 404 && (detail.empty() || detail == "Not Found")) {
    // A provider explains an unknown model, so this is an unknown route.
    return MakeError(Reason::kUnavailable,
                     message + ": check the model's url on this server; it usually ends in /v1");
  }
  if (!detail.empty()) message += ": " + detail;
  if (status == 429) {
    const milliseconds delay = RetryAfterOf(response).value_or(std::chrono::seconds(1));
    return MakeError(Reason::kRateLimited, message,
                     {{"retry_after_ms", std::to_string(delay.count())}});
  }
  const bool is_rejection = status == 400 || status == 404 || status == 413 || status == 422;
  return MakeError(is_rejection ? Reason::kInvalidArgument : Reason::kUnavailable, message);
}

void ProviderClient::RecordOutcome(const Status& status) {
  const Reason reason = ReasonOf(status);
  const std::string result(status.ok() ? "OK" : ReasonName(reason));
  batches_.Add({{"model", config_.name}, {"result", result}}).Increment();
  if (status.ok()) {
    if (is_failing_.exchange(false)) {
      VECTRON_LOG_INFO("embedding model '{}' works again", config_.name);
    }
    return;
  }
  const bool is_provider_failure = reason == Reason::kUnavailable ||
                                   reason == Reason::kDeadlineExceeded ||
                                   reason == Reason::kRateLimited;
  if (is_provider_failure && !is_failing_.exchange(true)) {
    VECTRON_LOG_WARN("embedding model '{}': {}", config_.name, std::string(status.message()));
  }
}

}  // namespace vectron::embedding
