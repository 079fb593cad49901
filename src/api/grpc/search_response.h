#pragma once

#include <string>

#include "gateway/gateway.h"

namespace vectron::api {

// Serializes `report` as a vectron.v1.SearchResponse.
//
// The wire format is written directly. Most searches return only ids and scores, and building,
// sizing and serializing two messages per hit took a third of a search's instructions outside the
// index and gRPC.
std::string EncodeSearchResponse(const gateway::SearchReport& report);

}  // namespace vectron::api
