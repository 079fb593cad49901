#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "common/collection.h"
#include "common/error.h"
#include "gateway/gateway.h"

namespace vectron::gateway::rest {

// Parses the body of PUT /collections/{name}. Qdrant settings that Vectron does not implement are
// rejected if they would change the collection's behavior, and ignored if they are only tuning
// hints. docs/API.md lists both.
StatusOr<rpc::CollectionSettings> ParseCreateCollection(std::string name, std::string_view body);

// Maps a field path to the number of points that have a value in that field.
using IndexedCounts = std::map<std::string, uint64_t, std::less<>>;

// Returns the result of GET /collections/{name}. Fields missing from `counts` show 0 points.
std::string WriteCollectionInfo(const CollectionReport& report, const IndexedCounts& counts);

}  // namespace vectron::gateway::rest
