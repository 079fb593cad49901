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

// Overwrites the settings of `vector` that `index` specifies.
inline void ApplyIndexSettings(const IndexSettings& index, VectorConfig* vector) {
  vector->hnsw.m = index.m.value_or(vector->hnsw.m);
  vector->hnsw.ef_construction = index.ef_construct.value_or(vector->hnsw.ef_construction);
  vector->quantization = index.quantization.value_or(vector->quantization);
}

inline bool IsOneOf(std::string_view key, std::initializer_list<std::string_view> names) {
  return std::find(names.begin(), names.end(), key) != names.end();
}

// Reads "hnsw_config". Null, and an `m` of 0, leave a setting unchanged. Values outside
// Vectron's limits are clamped.
Status ReadHnswConfig(JsonReader* json, IndexSettings* index);
// Reads {"scalar":{"type":"int8"}}, or "Disabled", which selects 32-bit floats (Qdrant accepts this
// value in updates). Null keeps the default. Qdrant's other quantization kinds map to the supported
// quantization with the nearest number of bits per dimension.
Status ReadQuantization(JsonReader* json, IndexSettings* index);
// Reads {"modifier":"idf"}. Leaves `idf_weighting` unchanged if there is no modifier.
Status ReadSparseVectorParams(JsonReader* json, std::optional<bool>* idf_weighting);

}  // namespace vectron::api::rest
