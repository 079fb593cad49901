#include "embedding/rerank_protocol.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <cmath>
#include <limits>

#include "embedding/openai_protocol.h"
#include "model/payload/json_writer.h"

namespace vectron::embedding {

std::string EncodeRerankRequest(const ModelConfig& config, std::string_view model,
                                std::string_view query, std::span<const std::string_view> texts) {
  std::string body;
  JsonWriter json(&body);
  json.Begin('{').Key("query").Value(std::string(config.query_prefix).append(query));
  if (config.protocol == Protocol::kTei) {
    json.Key("truncate").Value(true).Key("texts");
  } else {
    json.Key("model").Value(config.provider_model.empty() ? model : config.provider_model);
    json.Key("documents");
  }
  json.Begin('[');
  for (const auto text : texts) json.Value(std::string(config.passage_prefix).append(text));
  json.End(']').End('}');
  return body;
}

StatusOr<gateway::Embeddings> DecodeRerankResponse(std::string_view body, size_t count) {
  using simdjson::SUCCESS;
  simdjson::dom::parser parser;
  simdjson::dom::element root;
  simdjson::dom::array items;
  // TEI sends a bare array. Cohere calls it "results", and Voyage AI "data".
  if (parser.parse(body.data(), body.size()).get(root) != SUCCESS ||
      (root.get(items) != SUCCESS && root["results"].get(items) != SUCCESS &&
       root["data"].get(items) != SUCCESS)) {
    return MalformedResponse("expected a JSON array, or an object with the array 'results'");
  }
  if (items.size() != count) {
    return MalformedResponse(fmt::format("{} scores for {} texts", items.size(), count));
  }
  gateway::Embeddings scores(count);
  for (const simdjson::dom::element item : items) {
    uint64_t index = 0;
    if (item["index"].get(index) != SUCCESS || index >= count || !scores[index].empty()) {
      return MalformedResponse("an 'index' is missing, invalid or repeated");
    }
    double score = 0;
    if ((item["relevance_score"].get(score) != SUCCESS && item["score"].get(score) != SUCCESS) ||
        std::abs(score) > std::numeric_limits<float>::max()) {
      return MalformedResponse("a score is missing or is not a 32-bit float");
    }
    scores[index] = {static_cast<float>(score)};
  }
  return scores;
}

}  // namespace vectron::embedding
