#include "embedding/openai_protocol.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <cmath>
#include <limits>

#include "model/collection.h"
#include "model/payload/json_writer.h"

namespace vectron::embedding {
namespace {

namespace dom = simdjson::dom;

Status DecodeVector(dom::element item, std::vector<float>* vector) {
  dom::array components;
  if (item["embedding"].get(components) != simdjson::SUCCESS || components.size() == 0 ||
      components.size() > kDimensionMax) {
    return MalformedResponse(
        fmt::format("'embedding' must be an array of 1 to {} numbers", kDimensionMax));
  }
  vector->reserve(components.size());
  for (const dom::element component : components) {
    double value = 0;
    if (component.get(value) != simdjson::SUCCESS ||
        std::abs(value) > std::numeric_limits<float>::max()) {
      return MalformedResponse("a component of an embedding is not a 32-bit float");
    }
    vector->push_back(static_cast<float>(value));
  }
  return OkStatus();
}

// Providers often quote a key with its middle masked, so a search for the whole key is not enough.
bool ContainsPartOf(std::string_view text, std::string_view secret) {
  const size_t length = std::min<size_t>(secret.size(), 6);
  for (size_t i = 0; length > 0 && i + length <= secret.size(); ++i) {
    if (text.contains(secret.substr(i, length))) return true;
  }
  return false;
}

}  // namespace

Status MalformedResponse(std::string_view problem) {
  return MakeError(Reason::kUnavailable,
                   fmt::format("the provider's response is malformed: {}", problem));
}

std::string_view TruncateUtf8(std::string_view text, size_t bytes_max) {
  if (text.size() <= bytes_max) return text;
  while (bytes_max > 0 && (static_cast<unsigned char>(text[bytes_max]) & 0xc0) == 0x80) --bytes_max;
  return text.substr(0, bytes_max);
}

std::string EncodeRequest(const ModelConfig& config, std::string_view model, TextRole role,
                          std::span<const std::string_view> texts, FloatFormat format) {
  const bool is_query = role == TextRole::kQuery;
  const std::string& prefix = is_query ? config.query_prefix : config.passage_prefix;
  std::string body;
  JsonWriter json(&body);
  json.Begin('{').Key("model").Value(config.provider_model.empty() ? model : config.provider_model);
  json.Key("input").Begin('[');
  for (const std::string_view text : texts) json.Value(std::string(prefix).append(text));
  json.End(']');
  if (format == FloatFormat::kStated) json.Key("encoding_format").Value("float");
  if (config.dimensions != 0) json.Key("dimensions").Value(config.dimensions);
  if (config.sends_input_type) json.Key("input_type").Value(is_query ? "query" : "passage");
  json.End('}');
  return body;
}

StatusOr<gateway::Embeddings> DecodeResponse(std::string_view body, size_t count) {
  dom::parser parser;
  dom::array items;
  if (parser.parse(body.data(), body.size())["data"].get(items) != simdjson::SUCCESS) {
    return MalformedResponse("expected a JSON object with the array 'data'");
  }
  if (items.size() != count) {
    return MalformedResponse(fmt::format("{} embeddings for {} texts", items.size(), count));
  }
  gateway::Embeddings vectors(count);
  uint64_t position = 0;
  for (const dom::element item : items) {
    // Items may be in any order. Some providers omit the index.
    uint64_t index = position++;
    const simdjson::error_code error = item["index"].get(index);
    if ((error != simdjson::SUCCESS && error != simdjson::NO_SUCH_FIELD) || index >= count ||
        !vectors[index].empty()) {
      return MalformedResponse("an 'index' is invalid or repeated");
    }
    VECTRON_RETURN_IF_ERROR(DecodeVector(item, &vectors[index]));
  }
  for (const std::vector<float>& vector : vectors) {
    if (vector.size() != vectors.front().size()) {
      return MalformedResponse("the embeddings have different dimensions");
    }
  }
  return vectors;
}

std::string DecodeErrorMessage(std::string_view body, std::string_view api_key) {
  constexpr size_t kMessageBytesMax = 2'000;
  dom::parser parser;
  dom::element root;
  if (parser.parse(body.data(), body.size()).get(root) != simdjson::SUCCESS) return "";
  // OpenAI uses the first location. The others are those of servers that imitate it.
  for (const char* location : {"/error/message", "/error", "/message", "/detail"}) {
    std::string_view text;
    if (root.at_pointer(location).get(text) != simdjson::SUCCESS) continue;
    std::string message(TruncateUtf8(text, kMessageBytesMax));
    std::replace_if(message.begin(), message.end(), absl::ascii_iscntrl, ' ');
    return ContainsPartOf(message, api_key) ? "" : message;
  }
  return "";
}

}  // namespace vectron::embedding
