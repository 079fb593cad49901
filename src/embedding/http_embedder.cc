#include "embedding/http_embedder.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>

#include "embedding/model_queue.h"
#include "model/collection.h"

namespace vectron::embedding {

HttpEmbedder::HttpEmbedder(const std::vector<ModelConfig>& models, Runtime* runtime,
                           MetricsRegistry* metrics)
    : kind_(models.front().kind()) {
  for (const ModelConfig& model : models) {
    names_.push_back(model.name);
    queues_.push_back(std::make_unique<ModelQueue>(model, runtime, metrics));
  }
}

HttpEmbedder::~HttpEmbedder() { Stop(); }

void HttpEmbedder::Stop() {
  for (const auto& queue : queues_) queue->Stop();
}

ModelQueue* HttpEmbedder::FindQueue(std::string_view model) const {
  ModelQueue* any = nullptr;
  for (size_t i = 0; i < names_.size(); ++i) {
    if (IsSameModel(names_[i], model)) return queues_[i].get();
    if (names_[i] == kAnyModel) any = queues_[i].get();
  }
  return any;
}

void HttpEmbedder::Embed(gateway::EmbeddingRequest request, Callback<gateway::Embeddings> done) {
  ModelQueue* const queue = FindQueue(request.model);
  if (queue == nullptr) {
    return done(InvalidArgument(fmt::format("unknown {} model '{}'; this server has '{}'", kind_,
                                            request.model, fmt::join(names_, "', '"))));
  }
  auto respond = [context = fmt::format("{} model '{}'", kind_, request.model),
                  done = std::move(done)](StatusOr<gateway::Embeddings> vectors) mutable {
    vectors.ok() ? done(std::move(vectors)) : done(Annotate(vectors.status(), context));
  };
  queue->Embed(std::move(request), std::move(respond));
}

void HttpEmbedder::KeepForRetry(const gateway::EmbeddingRequest& request,
                                gateway::Embeddings vectors) {
  ModelQueue* const queue = FindQueue(request.model);
  if (queue != nullptr) queue->KeepForRetry(request, std::move(vectors));
}

}  // namespace vectron::embedding
