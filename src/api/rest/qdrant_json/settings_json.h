#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "api/rest/qdrant_json/index_settings.h"
#include "base/error.h"
#include "cluster/placement_api.h"
#include "model/collection.h"

namespace vectron::api::rest {

// The body of PATCH /collections/{name}. Absent settings are left unchanged.
struct SettingsPatch {
  struct Vector {
    IndexSettings index;
    std::optional<bool> on_disk;
  };
  IndexSettings index;  // Applies to all dense vectors.
  std::map<std::string, Vector> vectors;
  std::map<std::string, std::optional<bool>> idf_weighting;  // By sparse vector name.
  std::optional<uint32_t> replication_factor;
  uint32_t write_consistency_factor = 1;
  cluster::CollectionAttributes
      attributes;  // Merged key by key. A null value removes a metadata key or a hint.
};
StatusOr<SettingsPatch> ParseSettingsPatch(std::string_view body);

// Applies `patch` to the settings of an existing collection. Returns INVALID_ARGUMENT for an
// unknown vector.
Status ApplySettingsPatch(const SettingsPatch& patch, cluster::CollectionSettings* settings);

// Stores the text of a JSON object in `text`. Null leaves `text` unchanged.
Status ReadMetadata(JsonReader* json, std::string* text);
// Like ReadMetadata, but validates the object as a strict mode config (gateway/strict_mode.h).
Status ReadStrictMode(JsonReader* json, std::string* text);

constexpr uint32_t MajorityOf(uint32_t replicas) { return replicas / 2 + 1; }
// Returns UNSUPPORTED if `write_consistency_factor` exceeds a majority of the replicas.
Status CheckWriteConsistency(uint32_t write_consistency_factor, uint32_t replication_factor);

}  // namespace vectron::api::rest
