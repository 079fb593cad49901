#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "base/error.h"
#include "embedding/model_config.h"
#include "gateway/embedder.h"

// The JSON bodies of OpenAI's `POST /v1/embeddings`. Responses are untrusted.

namespace vectron::embedding {

// Floats are the default `encoding_format`. Some providers require a request to state it, and
// others forbid that.
enum class FloatFormat : uint8_t { kImplied, kStated };

// `model` is the name that the client used.
std::string EncodeRequest(const ModelConfig& config, std::string_view model, TextRole role,
                          std::span<const std::string_view> texts, FloatFormat format);

// Returns `count` vectors of one dimension, from 1 to kDimensionMax, in the order of the request's
// texts. Otherwise returns UNAVAILABLE, with a message that quotes nothing from `body`.
StatusOr<gateway::Embeddings> DecodeResponse(std::string_view body, size_t count);

// Returns the message of an error response as one short line of UTF-8. Returns "" if there is none,
// or if it contains a part of `api_key`.
std::string DecodeErrorMessage(std::string_view body, std::string_view api_key);

// Returns UNAVAILABLE.
Status MalformedResponse(std::string_view problem);

// Returns the longest prefix of the UTF-8 `text` that has whole characters and at most `bytes_max`.
std::string_view TruncateUtf8(std::string_view text, size_t bytes_max);

}  // namespace vectron::embedding
