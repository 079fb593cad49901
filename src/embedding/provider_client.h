#pragma once

#include <atomic>
#include <functional>
#include <span>
#include <string_view>

#include "base/metrics.h"
#include "base/runtime.h"
#include "embedding/model_config.h"
#include "embedding/openai_protocol.h"
#include "gateway/embedder.h"
#include "net/http/http_client.h"

namespace vectron::embedding {

// No model finds a text of this length too long.
inline constexpr size_t kShortTextBytes = 64;

// A blocking client for the provider of one model. Thread-safe.
class ProviderClient {
 public:
  // Returns an error once the result is no longer needed.
  using AbortCheck = std::function<Status()>;

  struct Result {
    StatusOr<gateway::Embeddings> vectors;  // For the errors, see gateway::Embedder.
    // The provider has rejected one of the texts, or their total size. It may accept fewer.
    bool is_input_rejected = false;
    Duration retry_after = {};  // How long a provider that limits the rate has asked to wait.
  };

  // `runtime` and `metrics` must outlive the client.
  ProviderClient(ModelConfig config, Runtime* runtime, MetricsRegistry* metrics);

  // Embeds `texts`, which are some of those of `request`. Retries failures that are likely to be
  // brief, but leaves it to the caller to wait for a rate limit. Calls `check` at least once per
  // second, and returns its error. If `expects_rejection`, the provider has rejected longer forms
  // of the texts, so an ambiguous error is attributed to them without further calls.
  Result Embed(const gateway::EmbeddingRequest& request, std::span<const std::string_view> texts,
               const AbortCheck& check, bool expects_rejection);
  // Counts a batch that the caller will send again.
  void RecordRetry() { retries_.Increment(); }

 private:
  using Response = net::HttpClient::Response;
  // What the HTTP requests of one call to Embed have in common.
  struct Call {
    const gateway::EmbeddingRequest& request;
    const AbortCheck& check;
    Deadline deadline;
    std::string_view rerank_query;
    bool expects_rejection = false;
  };

  Result Exchange(const Call& call, std::span<const std::string_view> texts);
  // Sends the texts in the FloatFormat that the provider accepts.
  StatusOr<Response> Send(const Call& call, std::span<const std::string_view> texts);
  StatusOr<Response> SendWithRetries(const Call& call, std::string_view body);
  Result ErrorOf(const Response& response) const;
  void RecordOutcome(const Status& status);

  const ModelConfig config_;
  Runtime& runtime_;
  net::HttpClient http_;
  prometheus::Family<prometheus::Counter>& batches_;
  prometheus::Counter& texts_;
  prometheus::Counter& retries_;
  prometheus::Histogram& batch_seconds_;
  std::atomic<FloatFormat> float_format_{FloatFormat::kImplied};
  std::atomic<bool> is_failing_{false};  // Only changes of this state are logged.
};

}  // namespace vectron::embedding
