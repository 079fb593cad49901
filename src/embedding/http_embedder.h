#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "base/runtime.h"
#include "embedding/model_config.h"
#include "gateway/embedder.h"

namespace vectron::embedding {

class ModelQueue;

// Runs the embedding models that the operator has configured, or the reranking models. It contacts
// a provider only on behalf of a request, so providers need not be running when the node starts.
// Thread-safe.
class HttpEmbedder final : public gateway::Embedder {
 public:
  // `models` has one kind of model, and at least one. `runtime` and `metrics` must outlive the
  // embedder.
  HttpEmbedder(const std::vector<ModelConfig>& models, Runtime* runtime, MetricsRegistry* metrics);
  ~HttpEmbedder() override;

  void Embed(gateway::EmbeddingRequest request, Callback<gateway::Embeddings> done) override;
  void KeepForRetry(const gateway::EmbeddingRequest& request, gateway::Embeddings vectors) override;
  // Fails all current and later requests with SHUTTING_DOWN. Idempotent.
  void Stop();

 private:
  // Returns the queue of `model`, or else that of kAnyModel, or else null.
  ModelQueue* FindQueue(std::string_view model) const;

  const std::string_view kind_;  // See ModelConfig::kind.
  std::vector<std::string> names_;
  std::vector<std::unique_ptr<ModelQueue>> queues_;  // In the order of `names_`.
};

}  // namespace vectron::embedding
