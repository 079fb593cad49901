#include "api/rest/qdrant_json/vector_json.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <memory>
#include <string_view>
#include <tuple>
#include <utility>

#include "api/rest/qdrant_json/fields.h"
#include "gateway/decode_budget.h"
#include "model/collection.h"

namespace vectron::api::rest {
namespace {

// Returns `status`. If it rejects the input, appends `cause` and how to send text.
Status WithTextHint(const Status& status, std::string_view cause) {
  const Reason reason = ReasonOf(status);
  if (reason != Reason::kInvalidArgument && reason != Reason::kLimitExceeded) return status;
  constexpr std::string_view kHint =
      R"(Text needs an embedding model: send {"text": ..., "model": ...}.)";
  return MakeError(reason, fmt::format("{}. {}. {}", std::string(status.message()), cause, kHint),
                   DetailsOf(status));
}

Status ReadIndices(JsonReader* json, std::vector<uint32_t>* indices) {
  return json->ReadArray([&]() -> Status {
    uint64_t index = 0;
    VECTRON_RETURN_IF_ERROR(json->ReadUint(&index));
    if (index > std::numeric_limits<uint32_t>::max()) {
      return json->Error("each index of a sparse vector must fit in 32 bits");
    }
    indices->push_back(static_cast<uint32_t>(index));
    return OkStatus();
  });
}

// Returns whether `key` and the value at `json` are a member of a document (see DecodeDocument),
// and not a vector whose field happens to have that name.
bool IsDocumentMember(JsonReader* json, std::string_view key) {
  using Kind = JsonReader::Kind;
  const Kind kind = json->Peek();
  if (key == "text" || key == "model" || key == "image") {
    return kind == Kind::kString || kind == Kind::kNull;
  }
  if ((key != "options" && key != "object") || kind == Kind::kArray) return false;
  bool is_vector = false;
  JsonReader ahead = *json;
  ahead
      .ReadObject([&](std::string_view member) {
        is_vector |= member == "text" || member == "indices";
        std::string_view ignored;
        return ahead.ReadRaw(&ignored);
      })
      .IgnoreError();  // The caller finds the error when it reads the value.
  return !is_vector;
}

Status ReadEmbeddingOptions(std::string_view options, TextRole role, TextInput* input) {
  JsonReader json(options);
  const Status status = json.ReadObject([&](std::string_view key) -> Status {
    if (key != "same_as" || role != TextRole::kDocument) return json.UnknownField(key);
    PointId id;
    const Status read = ReadPointId(&json, &id);
    input->same_as = id.Key();
    return read;
  });
  if (status.ok() || !input->same_as.empty()) return status;
  return MakeError(Reason::kUnsupported,
                   "only the model qdrant/bm25 takes options other than 'same_as'; other embedding "
                   "models are configured on the server");
}

}  // namespace

Status ExplainBareText(JsonReader* json, Status status) {
  if (status.ok() || json->Peek() != JsonReader::Kind::kString) return status;
  return WithTextHint(status, "A vector is an array of numbers, not a string");
}

Status ExplainStringQuery(const Status& status) {
  return WithTextHint(status, "A string in a query is a point id");
}

void SortByIndex(std::vector<float>* values, std::vector<uint32_t>* indices) {
  if (std::is_sorted(indices->begin(), indices->end())) return;
  std::vector<std::pair<uint32_t, float>> pairs;
  pairs.reserve(indices->size());
  for (size_t i = 0; i < indices->size(); ++i) pairs.emplace_back((*indices)[i], (*values)[i]);
  std::sort(pairs.begin(), pairs.end());
  for (size_t i = 0; i < pairs.size(); ++i) std::tie((*indices)[i], (*values)[i]) = pairs[i];
}

StatusOr<NamedVector> DecodeDocument(TextInput input, std::string_view options, TextRole role) {
  if (IsSameModel(input.model, kBm25Model)) {
    VECTRON_ASSIGN_OR_RETURN(const Bm25Options parsed, ParseBm25Options(options));
    VECTRON_ASSIGN_OR_RETURN(Bm25Embedding embedding, EmbedBm25(input.text, parsed, role));
    VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedEmbedding(input.text, embedding.indices.size()));
    return NamedVector{.values = std::move(embedding.values),
                       .indices = std::move(embedding.indices)};
  }
  if (!input.model.empty()) VECTRON_RETURN_IF_ERROR(ValidateModelName(input.model));
  if (options != "null" && options.find_first_not_of("{} \t\r\n") != std::string_view::npos)
    VECTRON_RETURN_IF_ERROR(ReadEmbeddingOptions(options, role, &input));
  // The gateway keeps several small objects for each text.
  constexpr size_t kBytesPerText = 256;
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(kBytesPerText));
  return NamedVector{.text = std::make_shared<TextInput>(std::move(input))};
}

bool VectorObjectParser::TryRead(JsonReader* json, std::string_view key, Status* status) {
  if (key == "indices") {
    has_indices_ = true;
    *status = ReadIndices(json, &indices_);
  } else if (key == "values") {
    has_values_ = true;
    *status = json->ReadFloats(&values_);
  } else if (key == "text") {
    *status = json->ReadString(&text_.emplace());
  } else if (key == "model") {
    *status = json->TryReadNull() ? OkStatus() : json->ReadString(&model_);
  } else if (key == "options") {
    std::string_view raw;
    *status = json->ReadRaw(&raw);
    options_ = raw;
  } else if (key == "image" || key == "object") {
    *status = json->Unsupported(kOnlyTextEmbeddingMessage);
  } else {
    return false;
  }
  return true;
}

StatusOr<NamedVector> VectorObjectParser::Finish(JsonReader* json) {
  if (text_.has_value() || !model_.empty()) return FinishDocument(json);
  if (!has_values_ || !has_indices_) {
    return json->Error("expected 'indices' and 'values', or an array of numbers");
  }
  if (values_.size() != indices_.size()) {
    return json->ValidationError("must be the same length as indices", "values");
  }
  SortByIndex(&values_, &indices_);
  if (std::adjacent_find(indices_.begin(), indices_.end()) != indices_.end()) {
    return json->ValidationError("must be unique", "indices");
  }
  return NamedVector{.values = std::move(values_), .indices = std::move(indices_)};
}

StatusOr<NamedVector> VectorObjectParser::FinishDocument(JsonReader* json) {
  if (!text_.has_value()) return json->Error("'text' is missing");
  if (has_indices_ || has_values_) return json->Error("expected a text or a vector, not both");
  StatusOr<NamedVector> vector =
      DecodeDocument({std::move(*text_), std::move(model_)}, options_, role_);
  const Reason reason = ReasonOf(vector.status());
  if (vector.ok() || reason == Reason::kLimitExceeded || reason == Reason::kOverloaded)
    return vector;
  const std::string message(vector.status().message());
  return reason == Reason::kUnsupported ? json->Unsupported(message) : json->Error(message);
}

StatusOr<NamedVector> ReadVectorObject(JsonReader* json, TextRole role) {
  VectorObjectParser object(role);
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    Status status;
    return object.TryRead(json, key, &status) ? status : json->UnknownField(key);
  }));
  return object.Finish(json);
}

Status ReadVector(JsonReader* json, size_t expected_size, NamedVector* vector) {
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(*vector)));
  if (json->Peek() == JsonReader::Kind::kObject) {
    VECTRON_ASSIGN_OR_RETURN(NamedVector object, ReadVectorObject(json, TextRole::kDocument));
    object.name = std::move(vector->name);
    *vector = std::move(object);
    return OkStatus();
  }
  vector->values.reserve(expected_size);
  return ExplainBareText(json, json->ReadFloatArrays(&vector->values, &vector->vector_count));
}

Status ReadVectorsByName(JsonReader* json, size_t expected_size,
                         std::vector<NamedVector>* vectors) {
  if (json->Peek() != JsonReader::Kind::kObject) {
    return ReadVector(json, expected_size, &vectors->emplace_back());
  }
  std::optional<VectorObjectParser> document;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view name) -> Status {
    if (vectors->empty() && !document.has_value() && IsDocumentMember(json, name)) {
      document.emplace(TextRole::kDocument);
    }
    if (document.has_value()) {
      Status status;
      return document->TryRead(json, name, &status) ? status : json->UnknownField(name);
    }
    NamedVector& vector = vectors->emplace_back();
    vector.name = name;
    return ReadVector(json, vectors->size() == 1 ? expected_size : 0, &vector);
  }));
  if (!document.has_value()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(NamedVector)));
  VECTRON_ASSIGN_OR_RETURN(vectors->emplace_back(), document->Finish(json));
  return OkStatus();
}

}  // namespace vectron::api::rest
