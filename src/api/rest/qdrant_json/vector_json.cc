#include "api/rest/qdrant_json/vector_json.h"

#include <absl/strings/match.h>

#include <algorithm>
#include <limits>
#include <string_view>
#include <tuple>
#include <utility>

#include "gateway/decode_budget.h"

namespace vectron::api::rest {
namespace {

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

}  // namespace

void SortByIndex(std::vector<float>* values, std::vector<uint32_t>* indices) {
  if (std::is_sorted(indices->begin(), indices->end())) return;
  std::vector<std::pair<uint32_t, float>> pairs;
  pairs.reserve(indices->size());
  for (size_t i = 0; i < indices->size(); ++i) pairs.emplace_back((*indices)[i], (*values)[i]);
  std::sort(pairs.begin(), pairs.end());
  for (size_t i = 0; i < pairs.size(); ++i) std::tie((*indices)[i], (*values)[i]) = pairs[i];
}

StatusOr<QueryVector> EmbedText(const std::string& text, const std::string& model,
                                const std::string& options, Bm25Role role) {
  if (!absl::EqualsIgnoreCase(model, "qdrant/bm25")) {
    return MakeError(Reason::kUnsupported,
                     "the only model is qdrant/bm25, which embeds text as a sparse vector; for "
                     "other models, send the vector instead");
  }
  VECTRON_ASSIGN_OR_RETURN(const Bm25Options parsed, ParseBm25Options(options));
  VECTRON_ASSIGN_OR_RETURN(Bm25Embedding embedding, EmbedBm25(text, parsed, role));
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedEmbedding(text, embedding.indices.size()));
  return QueryVector{std::move(embedding.values), std::move(embedding.indices)};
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
    *status = json->ReadString(&model_);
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

StatusOr<QueryVector> VectorObjectParser::Finish(JsonReader* json) {
  if (text_.has_value() || !model_.empty()) return Embed(json);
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
  return QueryVector{std::move(values_), std::move(indices_)};
}

StatusOr<QueryVector> VectorObjectParser::Embed(JsonReader* json) const {
  if (!text_.has_value()) return json->Error("'text' is missing");
  StatusOr<QueryVector> vector = EmbedText(*text_, model_, options_, role_);
  const Reason reason = ReasonOf(vector.status());
  if (vector.ok() || reason == Reason::kLimitExceeded || reason == Reason::kOverloaded)
    return vector;
  const std::string message(vector.status().message());
  return reason == Reason::kUnsupported ? json->Unsupported(message) : json->Error(message);
}

StatusOr<QueryVector> ReadVectorObject(JsonReader* json, Bm25Role role) {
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
    VECTRON_ASSIGN_OR_RETURN(QueryVector sparse, ReadVectorObject(json, Bm25Role::kDocument));
    vector->values = std::move(sparse.values);
    vector->indices = std::move(sparse.indices);
    return OkStatus();
  }
  vector->values.reserve(expected_size);
  return json->ReadFloatArrays(&vector->values, &vector->vector_count);
}

Status ReadVectorsByName(JsonReader* json, size_t expected_size,
                         std::vector<NamedVector>* vectors) {
  if (json->Peek() != JsonReader::Kind::kObject) {
    return ReadVector(json, expected_size, &vectors->emplace_back());
  }
  return json->ReadObject([&](std::string_view name) -> Status {
    NamedVector& vector = vectors->emplace_back();
    vector.name = name;
    return ReadVector(json, vectors->size() == 1 ? expected_size : 0, &vector);
  });
}

}  // namespace vectron::api::rest
