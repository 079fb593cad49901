#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "gateway/gateway.h"
#include "model/collection.h"
#include "model/settings.h"

namespace vectron::api::rest {

// Reads "Cosine", "Dot", "Euclid" or "Manhattan".
Status ReadDistance(JsonReader* json, Metric* metric);

// Parses the body of PUT /collections/{name}. Vectron does not implement every Qdrant setting. An
// unimplemented setting is rejected if it would change the collection's behavior. If it would only
// affect performance, it is stored and reported back to clients, but has no effect.
// docs/reference/qdrant-compatibility.md lists the settings of both kinds.
StatusOr<cluster::CollectionSettings> ParseCreateCollection(std::string name,
                                                            std::string_view body);

// A vector field as a request describes it. The index settings in `config` are not derived yet.
struct VectorSettings {
  VectorConfig config;
  model::DeclaredSettings::Field declared;
};

// Parses the body of PUT /collections/{name}/vectors/{vector_name}.
StatusOr<VectorSettings> ParseCreateVectorField(std::string name, std::string_view body);
// Adds the field, with the collection's index settings where it has none of its own. Has no effect
// if the same field exists. Returns INVALID_ARGUMENT if the name belongs to a different field.
Status ApplyCreateVectorField(const VectorSettings& vector, cluster::CollectionSettings* settings);

// Maps the path of an indexed payload field to the number of points that have a value in it.
using IndexedPointCounts = std::map<std::string, uint64_t, std::less<>>;

// Returns the JSON result of GET /collections/{name}. An indexed payload field that is not in
// `counts` is reported as having 0 points.
std::string WriteCollectionInfo(const gateway::CollectionInfoWithStats& report,
                                const IndexedPointCounts& counts);

}  // namespace vectron::api::rest
