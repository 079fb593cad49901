#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/error.h"
#include "embedding/model_config.h"
#include "gateway/embedder.h"

// The JSON bodies of `POST /rerank`, as Cohere and Text Embeddings Inference (TEI) define them.
// Responses are untrusted.

namespace vectron::embedding {

// `model` is the name that the client used.
std::string EncodeRerankRequest(const ModelConfig& config, std::string_view model,
                                std::string_view query, std::span<const std::string_view> texts);

// Returns the scores of `count` texts, in their order, each as a vector of one component.
// Otherwise returns UNAVAILABLE, with a message that quotes nothing from `body`.
StatusOr<gateway::Embeddings> DecodeRerankResponse(std::string_view body, size_t count);

}  // namespace vectron::embedding
