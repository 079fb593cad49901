#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "api/rest/qdrant_json/declared_settings.h"
#include "api/rest/qdrant_json/derived_json.h"
#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "cluster/placement_api.h"
#include "model/collection.h"

// Parsers for updates of a collection, and for the settings that creating one shares with them.

namespace vectron::api::rest {

// The body of PATCH /collections/{name}. Absent settings are left unchanged.
struct SettingsPatch {
  Declared declared;  // Has an entry for every vector field that the body names.
  std::map<std::string, std::optional<bool>> idf_weighting;  // For each sparse field among them.
  std::map<std::string, std::string> models;    // By dense field. Empty removes the field's model.
  std::map<std::string, SourceParser> sources;  // By dense field.
  std::optional<uint32_t> replication_factor;
  std::optional<uint32_t> read_replica_count;
  std::optional<std::string> read_replica_label;
  uint32_t write_consistency_factor = 1;
  // JSON objects that are merged key by key, or empty. A null value removes a metadata key.
  std::string metadata;
  std::string strict_mode;
  model::Policies policies;
};
StatusOr<SettingsPatch> ParseSettingsPatch(std::string_view body);

// Applies `patch` to the settings of an existing collection. Returns INVALID_ARGUMENT for an
// unknown vector field.
Status ApplySettingsPatch(const SettingsPatch& patch, cluster::CollectionSettings* settings);

// Merges the JSON object `text` into `mode`. An empty `text` changes nothing. Returns
// INVALID_ARGUMENT for an invalid limit, and UNSUPPORTED for one that is not implemented.
Status MergeStrictMode(std::string_view text, model::StrictMode* mode);
// Returns a JSON object, or an empty string if nothing is set.
std::string StrictModeJson(const model::StrictMode& mode);

// Reads the member `key` of a request into `policies`. `expiry` may also be "Disabled".
Status ReadPolicy(JsonReader* json, std::string_view key, model::Policies* policies);
// Merges `patch` into the collection's policies. Returns INVALID_ARGUMENT if it limits tenants and
// the collection has none, or if it looks like a failed attempt to turn expiry off.
Status MergePolicies(const model::Policies& patch, cluster::CollectionSettings* settings);

// These two read the member `key` of a collection's settings or of a dense vector field's, in
// requests that create or update it. They return INVALID_ARGUMENT for an unknown key.
Status ReadCollectionSetting(JsonReader* json, std::string_view key, Declared* collection);
Status ReadDenseFieldSetting(JsonReader* json, std::string_view key, Declared::Field* field);
// Reads {"modifier":"idf","index":{...}}. Leaves `idf_weighting` unchanged if there is no modifier.
Status ReadSparseField(JsonReader* json, std::optional<bool>* idf_weighting,
                       Declared::Field* field);
Status ReadSparseModifier(JsonReader* json, std::optional<bool>* idf_weighting);

// Reads a JSON object and stores its text in `text`. A JSON null leaves `text` unchanged.
Status ReadObjectText(JsonReader* json, std::string* text);
// Merges a JSON object or null into `mode`. Errors: those of MergeStrictMode.
Status ReadStrictMode(JsonReader* json, model::StrictMode* mode);

// Reads a number or "all".
Status ReadReadReplicaCount(JsonReader* json, uint32_t* count);

constexpr uint32_t MajorityOf(uint32_t replicas) { return replicas / 2 + 1; }
// Returns UNSUPPORTED if `write_consistency_factor` exceeds a majority of the replicas.
Status CheckWriteConsistency(uint32_t write_consistency_factor, uint32_t replication_factor);

}  // namespace vectron::api::rest
