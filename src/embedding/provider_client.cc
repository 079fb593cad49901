#include "embedding/provider_client.h"

#include <absl/strings/numbers.h>
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/logging.h"
#include "embedding/rerank_protocol.h"

namespace vectron::embedding {
namespace {

using std::chrono::milliseconds;

// The delay before each retry, unless the provider asks for a longer one.
constexpr milliseconds kRetryDelays[] = {milliseconds(100), milliseconds(500)};
// If the provider asks for a longer delay than this, the client is told to retry instead.
constexpr std::chrono::seconds kRetryDelayMax{5};
constexpr milliseconds kAbortCheckPeriod{50};
// How often a text must fail, while its beginning succeeds, before it counts as too long.
constexpr int kOverlongFailureCount = 3;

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

// Returns zero if the response names no delay. Azure's header in milliseconds is the more exact
// one.
milliseconds RetryAfterOf(const net::HttpClient::Response& response) {
  constexpr double kDayMs = 86'400'000;
  for (const auto& [name, unit_ms] :
       {std::pair("retry-after-ms", 1), std::pair("retry-after", 1000)}) {
    const auto header = response.headers.find(name);
    double value = 0;
    if (header != response.headers.end() && absl::SimpleAtod(header->second, &value) && value > 0) {
      return milliseconds(static_cast<int64_t>(std::min(value * unit_ms, kDayMs)));
    }
  }
  return {};
}

bool IsTransientHttpStatus(int status) { return status >= 502 && status <= 504; }

std::vector<std::string> HeadersOf(const ModelConfig& config, TextRole role) {
  std::vector<std::string> headers = {"Content-Type: application/json", "Expect:"};
  if (!config.api_key.empty()) {
    headers.push_back("Authorization: Bearer " + config.api_key);
    // Azure's URLs name an API version, and take a key in this header.
    if (config.url.contains("api-version=")) {
      headers.push_back("api-key: " + config.api_key);
    }
  }
  // With this header, `vectron serve-embeddings` adds the model's prefixes. Other providers ignore
  // it, whereas some reject an unknown field in the body.
  if (config.query_prefix.empty() && config.passage_prefix.empty()) {
    headers.emplace_back(role == TextRole::kQuery ? "X-Vectron-Input-Type: query"
                                                  : "X-Vectron-Input-Type: passage");
  }
  return headers;
}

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
                 .Help("Texts that providers have embedded or scored")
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

ProviderClient::Result ProviderClient::Embed(const gateway::EmbeddingRequest& request,
                                             std::span<const std::string_view> texts,
                                             const AbortCheck& check, bool expects_rejection) {
  const TimePoint start = runtime_.Now();
  const Deadline deadline = std::min(request.deadline, start + config_.timeout);
  Result result =
      Exchange({request, check, deadline, request.rerank_query, expects_rejection}, texts);
  batch_seconds_.Observe(std::chrono::duration<double>(runtime_.Now() - start).count());
  RecordOutcome(result.vectors.status());
  if (!result.vectors.ok()) return result;
  texts_.Increment(static_cast<double>(texts.size()));
  const size_t dimension = result.vectors->front().size();
  if (request.dimension == 0 || dimension == request.dimension) return result;
  return {InvalidArgument(fmt::format("its vectors have dimension {}, but the vector field has {}",
                                      dimension, request.dimension))};
}

// llama.cpp and Ollama respond to a text that is too long with HTTP 500, as they do to their own
// faults. The text is to blame if the provider then embeds its beginning, or another short text. A
// reranker's question is a part of its input, and is shortened too.
ProviderClient::Result ProviderClient::Exchange(const Call& call,
                                                std::span<const std::string_view> texts) {
  const std::string_view longest = *std::max_element(
      texts.begin(), texts.end(), [](auto a, auto b) { return a.size() < b.size(); });
  const std::string_view beginning =
      longest.size() > kShortTextBytes ? TruncateUtf8(longest, kShortTextBytes) : "a";
  Call probe_call = call;
  probe_call.rerank_query = TruncateUtf8(call.rerank_query, kShortTextBytes);
  const bool is_shortest = beginning == longest && probe_call.rerank_query == call.rerank_query;
  for (int failure_count = 1;; ++failure_count) {
    const StatusOr<Response> response = Send(call, texts);
    if (!response.ok()) return {response.status()};
    const auto decode = config_.is_reranker() ? DecodeRerankResponse : DecodeResponse;
    if (response->status == 200) return {decode(response->body, texts.size())};
    Result error = ErrorOf(*response);
    if (response->status != 500 || is_shortest) return error;
    Result rejection{.vectors = InvalidArgument(std::string(error.vectors.status().message())),
                     .is_input_rejected = true};
    // The rejection of a short text fails the request, so that must be checked in any case.
    if (call.expects_rejection && longest.size() > kShortTextBytes) return rejection;
    const StatusOr<Response> probe = Send(probe_call, std::span(&beginning, 1));
    if (!probe.ok()) return {probe.status()};
    if (probe->status != 200) return ErrorOf(*probe);
    // The caller only splits a batch, but it rejects a single text, so that must be certain.
    if (texts.size() > 1 || failure_count == kOverlongFailureCount) return rejection;
    retries_.Increment();
  }
}

StatusOr<ProviderClient::Response> ProviderClient::Send(const Call& call,
                                                        std::span<const std::string_view> texts) {
  // Providers compare names exactly, so use the operator's spelling if there is one.
  const std::string& model = config_.name == kAnyModel ? call.request.model : config_.name;
  if (config_.is_reranker()) {
    return SendWithRetries(call, EncodeRerankRequest(config_, model, call.rerank_query, texts));
  }
  const auto send = [&](FloatFormat format) {
    return SendWithRetries(call, EncodeRequest(config_, model, call.request.role, texts, format));
  };
  const FloatFormat format = float_format_;
  StatusOr<Response> response = send(format);
  if (!response.ok() || response->status == 200 || !response->body.contains("encoding_format")) {
    return response;
  }
  const auto other = format == FloatFormat::kStated ? FloatFormat::kImplied : FloatFormat::kStated;
  retries_.Increment();
  response = send(other);
  if (response.ok() && response->status == 200) float_format_ = other;
  return response;
}

StatusOr<ProviderClient::Response> ProviderClient::SendWithRetries(const Call& call,
                                                                   std::string_view body) {
  const AbortCheck& check = call.check;
  const Deadline deadline = call.deadline;
  net::HttpClient::Request http{.method = "POST",
                                .url = config_.url,
                                .headers = HeadersOf(config_, call.request.role),
                                .body = body,
                                .should_abort = [&] { return !check().ok(); }};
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
    if (response.ok()) delay = std::max(delay, RetryAfterOf(*response));
    const TimePoint retry_at = runtime_.Now() + delay;
    if (delay > kRetryDelayMax || retry_at >= deadline) return response;
    while (runtime_.Now() < retry_at) {
      runtime_.SleepFor(std::min<Duration>(retry_at - runtime_.Now(), kAbortCheckPeriod));
      VECTRON_RETURN_IF_ERROR(check());
    }
    retries_.Increment();
  }
}

ProviderClient::Result ProviderClient::ErrorOf(const Response& response) const {
  const int status = response.status;
  if (status == 401 || status == 403) {
    // The client's own credential is not at fault, and the body may quote the key.
    return {
        MakeError(Reason::kUnavailable,
                  fmt::format("the provider rejected this server's API key with HTTP {}", status))};
  }
  std::string message = fmt::format("the provider responded with HTTP {}", status);
  const std::string detail = DecodeErrorMessage(response.body, config_.api_key);
  if (status == 404 && (detail.empty() || detail == "Not Found")) {
    // A provider explains an unknown model, so this is an unknown route.
    message += ": check the model's url on this server";
    if (!config_.is_reranker()) message += "; it usually ends in /v1";
    return {MakeError(Reason::kUnavailable, message)};
  }
  if (!detail.empty()) message += ": " + detail;
  // No wait helps a call that has more tokens than OpenAI's rate limit allows in a minute.
  const bool exceeds_rate = status == 429 && detail.starts_with("Request too large");
  if (status == 400 || status == 413 || status == 422 || exceeds_rate) {
    return {.vectors = InvalidArgument(message), .is_input_rejected = true};
  }
  if (status == 429) {
    const milliseconds delay = RetryAfterOf(response);
    const auto advice_ms = std::max<int64_t>(delay.count(), 1000);
    return {.vectors = MakeError(Reason::kRateLimited, message,
                                 {{"retry_after_ms", std::to_string(advice_ms)}}),
            .retry_after = delay};
  }
  return {MakeError(status == 404 ? Reason::kInvalidArgument : Reason::kUnavailable, message)};
}

void ProviderClient::RecordOutcome(const Status& status) {
  const Reason reason = ReasonOf(status);
  const std::string result(status.ok() ? "OK" : ReasonName(reason));
  batches_.Add({{"model", config_.name}, {"result", result}}).Increment();
  if (status.ok()) {
    if (is_failing_.exchange(false)) {
      VECTRON_LOG_INFO("{} model '{}' works again", config_.kind(), config_.name);
    }
    return;
  }
  const bool is_provider_failure = reason == Reason::kUnavailable ||
                                   reason == Reason::kDeadlineExceeded ||
                                   reason == Reason::kRateLimited;
  if (is_provider_failure && !is_failing_.exchange(true)) {
    VECTRON_LOG_WARN("{} model '{}': {}", config_.kind(), config_.name,
                     std::string(status.message()));
  }
}

}  // namespace vectron::embedding
