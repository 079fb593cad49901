#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/rest/qdrant_json/json_reader.h"
#include "gateway/query/query_tree.h"
#include "model/payload/json_writer.h"

// The JSON of full-text search: text queries, highlights and the analysis of a text.

namespace vectron::api::rest {

// Reads {"query":"...", "scoring":{"bm25":{...}}} and Vectron's "fields", "typos" and "syntax".
Status ReadTextQuery(JsonReader* json, gateway::TextQuery* query);

// Reads a boolean or {"length":..., "count":...}.
Status ReadHighlightOptions(JsonReader* json, std::optional<HighlightOptions>* options);
// Writes the member "highlights" of a hit, unless there are none.
void WriteHighlights(const std::vector<Highlight>& highlights, JsonWriter* json);

struct AnalyzeRequest {
  std::string text;
  std::optional<std::string> field;  // If set, its index has the options.
  TextAnalysis analysis = {.tokenizer = Tokenizer::kAuto, .scoring = true, .keeps_symbols = true};
};
StatusOr<AnalyzeRequest> ParseAnalyze(std::string_view body);
// Returns the terms of `text` as a stored text and as a query.
std::string WriteAnalysis(std::string_view text, const TextAnalysis& analysis);

}  // namespace vectron::api::rest
