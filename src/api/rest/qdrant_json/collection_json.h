#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "base/error.h"
#include "gateway/gateway.h"
#include "model/collection.h"

namespace vectron::api::rest {

// Parses the body of PUT /collections/{name}. Vectron does not implement every Qdrant setting. An
// unimplemented setting is rejected if it would change the collection's behavior. If it would only
// affect performance, it is stored and reported back to clients, but has no effect.
// docs/reference/qdrant-compatibility.md lists the settings of both kinds.
StatusOr<cluster::CollectionSettings> ParseCreateCollection(std::string name,
                                                            std::string_view body);

// Parses the body of PUT /collections/{name}/vectors/{vector_name}. Omitted index settings default
// to the most common values among the vector fields of `collection`.
StatusOr<VectorConfig> ParseCreateVectorField(std::string name, std::string_view body,
                                              const CollectionConfig& collection);

// Maps the path of an indexed payload field to the number of points that have a value in it.
using IndexedPointCounts = std::map<std::string, uint64_t, std::less<>>;

// Returns the JSON result of GET /collections/{name}. An indexed payload field that is not in
// `counts` is reported as having 0 points.
std::string WriteCollectionInfo(const gateway::CollectionInfoWithStats& report,
                                const IndexedPointCounts& counts);

}  // namespace vectron::api::rest
