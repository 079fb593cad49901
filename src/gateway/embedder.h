#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/callback.h"
#include "base/clock.h"
#include "base/fair_share.h"
#include "model/text_input.h"

namespace vectron::gateway {

struct EmbeddingRequest {
  std::string model;                // Overrides the texts' own `model`.
  std::vector<TextInputPtr> texts;  // If empty, only the name of the model is checked.
  TextRole role = TextRole::kDocument;
  uint32_t dimension = 0;  // The dimension that the vectors must have, or 0 for any.
  Deadline deadline = kNoDeadline;
  const std::atomic<bool>* cancelled = nullptr;  // See RequestOptions::cancelled.
  ClientId client = {};
  // Set only for a reranking model, whose "vector" for a text is its score for this query.
  std::string rerank_query = {};
  // May be null. Called before the result is delivered, if the reranking model has scored only the
  // beginning of a text.
  std::function<void()> on_shortened = nullptr;
  // May be null. If set, a text that the model rejects does not fail the request. Its vector stays
  // empty, and this is called with its index and the reason before the result is delivered.
  std::function<void(size_t, std::string)> on_rejected = nullptr;
  // Nobody waits for the result. The request then yields to all others, and leaves them one call.
  bool is_background = false;
};

// One vector per text, in the same order. All components are finite.
using Embeddings = std::vector<std::vector<float>>;

// Computes dense vectors or relevance scores from texts. Implemented in src/embedding. Thread-safe.
class Embedder {
 public:
  virtual ~Embedder() = default;

  // Never blocks. Errors, whose messages may be shown to clients:
  // - INVALID_ARGUMENT: the model is unknown, rejects a text, or has another dimension.
  // - RATE_LIMITED, OVERLOADED: the provider or the queue in front of it is busy.
  // - UNAVAILABLE: the provider is unreachable, fails, or sends a malformed response.
  // - DEADLINE_EXCEEDED, CANCELLED, SHUTTING_DOWN.
  virtual void Embed(EmbeddingRequest request, Callback<Embeddings> done) = 0;

  // Takes back the result of Embed if the client's request has failed later, so that a retry need
  // not pay for it again. A failed Embed keeps its finished vectors in the same way.
  virtual void KeepForRetry(const EmbeddingRequest& request, Embeddings vectors) = 0;
};

}  // namespace vectron::gateway
