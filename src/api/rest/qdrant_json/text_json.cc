#include "api/rest/qdrant_json/text_json.h"

#include <fmt/format.h>

#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/payload_index_json.h"
#include "model/text/text_analyzer.h"

namespace vectron::api::rest {
namespace {

Status ReadBm25Params(JsonReader* json, gateway::TextQuery* query) {
  return json->ReadObject([&](std::string_view scorer) -> Status {
    if (scorer != "bm25") return json->UnknownField(scorer);
    return json->ReadObject([&](std::string_view key) -> Status {
      if (key != "k" && key != "b") return json->UnknownField(key);
      return json->TryReadNull() ? OkStatus() : json->ReadFloat(key == "k" ? &query->k : &query->b);
    });
  });
}

Status ReadFieldWeights(JsonReader* json, gateway::TextQuery* query) {
  return json->ReadObject([&](std::string_view name) -> Status {
    if (query->fields.size() == kTextFieldsMax) {
      return json->Error(fmt::format("more than {} fields", kTextFieldsMax));
    }
    return json->ReadFloat(&query->fields.emplace_back(name, 1).second);
  });
}

}  // namespace

Status ReadTextQuery(JsonReader* json, gateway::TextQuery* query) {
  bool has_text = false;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (!IsOneOf(key, {"query", "scoring", "fields", "typos", "syntax"})) {
      return json->UnknownField(key);
    }
    if (json->TryReadNull()) return OkStatus();
    if (key == "scoring") return ReadBm25Params(json, query);
    if (key == "fields") return ReadFieldWeights(json, query);
    if (key == "typos") return json->ReadBool(&query->tolerates_typos);
    if (key == "syntax") return json->ReadBool(&query->has_syntax);
    has_text = true;
    return json->ReadString(&query->text);
  }));
  return has_text ? OkStatus() : json->Error("'query' is missing");
}

Status ReadHighlightOptions(JsonReader* json, std::optional<HighlightOptions>* options) {
  if (json->TryReadNull()) return OkStatus();
  HighlightOptions& read = options->emplace();
  if (json->Peek() != JsonReader::Kind::kObject) {
    bool is_enabled = false;
    VECTRON_RETURN_IF_ERROR(json->ReadBool(&is_enabled));
    if (!is_enabled) options->reset();
    return OkStatus();
  }
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key == "length") return ReadUint32(json, 1, 100'000, &read.length);
    return key == "count" ? ReadUint32(json, 1, 10, &read.count) : json->UnknownField(key);
  });
}

void WriteHighlights(const std::vector<Highlight>& highlights, JsonWriter* json) {
  if (highlights.empty()) return;
  json->Key("highlights").Begin('[');
  for (const Highlight& highlight : highlights) {
    json->Begin('{').Key("field").Value(std::string_view(highlight.field));
    json->Key("text").Value(std::string_view(highlight.text)).Key("matches").Begin('[');
    for (const auto& [begin, end] : highlight.matches) {
      json->Begin('[').Value(begin).Value(end).End(']');
    }
    json->End(']').End('}');
  }
  json->End(']');
}

StatusOr<AnalyzeRequest> ParseAnalyze(std::string_view body) {
  // The analysis runs on a network thread.
  constexpr size_t kTextBytesMax = 4'096;
  AnalyzeRequest request;
  bool has_text = false;
  std::optional<PayloadIndex> index;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (!IsOneOf(key, {"text", "field", "field_schema"})) return json->UnknownField(key);
        if (json->TryReadNull()) return OkStatus();
        if (key == "field") return json->ReadString(&request.field.emplace());
        if (key == "field_schema") return ReadFieldSchema(json, &index.emplace());
        has_text = true;
        return json->ReadString(&request.text);
      }));
  if (!has_text) return InvalidArgument("'text' is missing");
  if (request.text.size() > kTextBytesMax) {
    return MakeError(Reason::kLimitExceeded, fmt::format("the text has {} bytes, the limit is {}",
                                                         request.text.size(), kTextBytesMax));
  }
  if (!index.has_value()) return request;
  if (request.field.has_value()) {
    return InvalidArgument("'field' and 'field_schema' cannot be used together");
  }
  if (index->type != PayloadType::kText) return InvalidArgument("field_schema: expected type text");
  PayloadSchema schema;  // Applies the limits on an index.
  VECTRON_RETURN_IF_ERROR(PutPayloadIndex("", *index, &schema));
  index->text.keeps_symbols = true;  // As in a new index.
  VECTRON_RETURN_IF_ERROR(NormalizePayloadIndex(&*index));
  request.analysis = std::move(index->text);
  return request;
}

std::string WriteAnalysis(std::string_view text, const TextAnalysis& analysis) {
  using Role = TextAnalyzer::Role;
  std::vector<size_t> characters_before = {0};  // For each byte offset.
  for (const char byte : text) {
    characters_before.push_back(characters_before.back() + ((byte & 0xc0) == 0x80 ? 0 : 1));
  }
  std::string out;
  JsonWriter json(&out);
  json.Begin('{');
  for (const Role role : {Role::kDocument, Role::kRanking}) {
    json.Key(role == Role::kDocument ? "document" : "query").Begin('[');
    TextAnalyzer::For(analysis)->ForEachTerm(text, role, [&](const TextAnalyzer::Term& term) {
      json.Begin('{').Key("term").Value(term.text);
      json.Key("begin").Value(characters_before[term.begin]);
      json.Key("end").Value(characters_before[term.end]);
      if (role == Role::kRanking) json.Key("weight").Value(term.weight);
      json.End('}');
    });
    json.End(']');
  }
  json.End('}');
  return out;
}

}  // namespace vectron::api::rest
