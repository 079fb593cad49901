#pragma once

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string_view>

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "model/collection.h"

// Parsers for the vector index settings in requests that create or update a collection.

namespace vectron::api::rest {

// Settings that may be given for the collection, for a vector field, or both. A vector field's
// setting overrides the collection's.
struct IndexSettings {
  std::optional<uint32_t> m;
  std::optional<uint32_t> ef_construct;
  std::optional<Quantization> quantization;
};

// Copies each setting that is present in `index` to the vector field's configuration.
inline void ApplyIndexSettings(const IndexSettings& index, VectorConfig* vector) {
  vector->hnsw.m = index.m.value_or(vector->hnsw.m);
  vector->hnsw.ef_construction = index.ef_construct.value_or(vector->hnsw.ef_construction);
  vector->quantization = index.quantization.value_or(vector->quantization);
}

inline bool IsOneOf(std::string_view key, std::initializer_list<std::string_view> names) {
  return std::find(names.begin(), names.end(), key) != names.end();
}

// Reads "hnsw_config". A null value is treated as not specified, and so is m = 0. Values outside
// Vectron's limits are clamped.
Status ReadHnswConfig(JsonReader* json, IndexSettings* index);
// Reads "quantization_config", which is one of:
// - null: not specified.
// - "Disabled": no quantization, so the index uses 32-bit floats.
// - {"scalar":{"type":"int8"}}: 8-bit scalar quantization.
// - Another of Qdrant's quantization kinds, such as product or binary. It is mapped to the Vectron
//   quantization with the nearest number of bits per dimension.
Status ReadQuantization(JsonReader* json, IndexSettings* index);
// Reads {"modifier":"idf"}. Leaves `idf_weighting` unchanged if there is no modifier.
Status ReadSparseVectorParams(JsonReader* json, std::optional<bool>* idf_weighting);

}  // namespace vectron::api::rest
