#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

namespace vectron::embedding {

// The name of the entry that serves every model that has no entry of its own.
inline constexpr std::string_view kAnyModel = "*";

// OpenAI's protocol is for embedding models, and the others are for reranking models.
enum class Protocol : uint8_t { kOpenAi, kCohere, kTei };

// A model and its provider: the server that runs it.
struct ModelConfig {
  std::string name;            // The name that clients use.
  std::string url;             // The full URL of the provider's endpoint.
  std::string provider_model;  // The name sent to the provider. Empty means the client's name.
  std::string api_key;         // Secret. May be empty.
  std::string ca_file;         // See net::HttpClientOptions.
  std::string query_prefix;
  std::string passage_prefix;
  bool sends_input_type = false;     // Tells the provider whether a text is a query or a passage.
  uint32_t dimensions = 0;           // If not 0, asks the provider to shorten the vectors.
  uint32_t batch_size = 32;          // Texts per call.
  uint32_t concurrency = 4;          // Calls in flight.
  std::chrono::seconds timeout{30};  // For one batch, including retries.
  Protocol protocol = Protocol::kOpenAi;

  bool is_reranker() const { return protocol != Protocol::kOpenAi; }
  std::string_view kind() const { return is_reranker() ? "reranking" : "embedding"; }
};

}  // namespace vectron::embedding
