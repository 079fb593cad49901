#pragma once

#include <atomic>
#include <functional>
#include <span>

#include "base/metrics.h"
#include "base/runtime.h"
#include "embedding/model_config.h"
#include "gateway/embedder.h"
#include "net/http/http_client.h"

namespace vectron::embedding {

// A blocking client for the provider of one model. Thread-safe.
class ProviderClient {
 public:
  // Returns an error once the result is no longer needed.
  using AbortCheck = std::function<Status()>;

  // `runtime` and `metrics` must outlive the client.
  ProviderClient(ModelConfig config, Runtime* runtime, MetricsRegistry* metrics);

  // Embeds `batch`, which is a part of `request.texts`. Retries failures that are likely to be
  // brief. Calls `check` at least once per second, and returns its error. For the other errors, see
  // gateway::Embedder.
  StatusOr<gateway::Embeddings> Embed(const gateway::EmbeddingRequest& request,
                                      std::span<const TextInputPtr> batch, const AbortCheck& check);

 private:
  using Response = net::HttpClient::Response;

  StatusOr<Response> SendWithRetries(net::HttpClient::Request http, Deadline request_deadline,
                                     const AbortCheck& check);
  Status ErrorOf(const Response& response) const;
  void RecordOutcome(const Status& status);

  const ModelConfig config_;
  Runtime& runtime_;
  net::HttpClient http_;
  prometheus::Family<prometheus::Counter>& batches_;
  prometheus::Counter& texts_;
  prometheus::Counter& retries_;
  prometheus::Histogram& batch_seconds_;
  std::atomic<bool> is_failing_{false};  // Only changes of this state are logged.
};

}  // namespace vectron::embedding
