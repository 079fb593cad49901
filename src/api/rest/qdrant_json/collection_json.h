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

// Parses the body of PUT /collections/{name}. Qdrant settings that Vectron does not implement are
// rejected if they would change the collection's behavior. The others are tuning hints, which are
// stored and reported back but have no effect. docs/reference/qdrant-compatibility.md lists both.
StatusOr<cluster::CollectionSettings> ParseCreateCollection(std::string name,
                                                            std::string_view body);

// Parses the body of PUT /collections/{name}/vectors/{vector_name}. Omitted index settings default
// to the most common values among the vector fields of `collection`.
StatusOr<VectorConfig> ParseCreateVectorField(std::string name, std::string_view body,
                                              const CollectionConfig& collection);

// Maps the path of an indexed payload field to the number of points that have a value in it.
using IndexedPointCounts = std::map<std::string, uint64_t, std::less<>>;

// Returns the result of GET /collections/{name}. Fields missing from `counts` show 0 points.
std::string WriteCollectionInfo(const gateway::CollectionReport& report,
                                const IndexedPointCounts& counts);

}  // namespace vectron::api::rest
