#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "api/rest/qdrant_json/json_reader.h"
#include "base/error.h"
#include "model/data_ops.h"
#include "model/payload/json_writer.h"
#include "model/point.h"
#include "model/tenant.h"

// Qdrant's APIs call a tenant a shard key, which is a string or an unsigned integer. An integer is
// the tenant whose name is its decimal digits.

namespace vectron::api::rest {

// Returns the integer for which the tenant is reported unless its key was created as a string, if
// its name is one without leading zeros.
std::optional<uint64_t> TenantNumberOf(std::string_view tenant);

Status ReadTenant(JsonReader* json, std::string* tenant);
// Reads a "shard_key": null, a key, a list of keys, or {"target":KEY,"fallback":KEY}. For the last,
// see gateway::TenantWithFallback.
Status ReadTenants(JsonReader* json, Tenants* tenants);

void WriteTenant(std::string_view tenant, JsonWriter* json);
void WriteShardKey(const TenantUsage& tenant, JsonWriter* json);
// Writes the members "id" and, for a qualified id, "shard_key".
void WriteIdMembers(const Record& record, JsonWriter* json);

// Qdrant's clients pass on the start of the next page as a point id, so a scroll over several
// tenants packs a qualified id into a string id. EncodeCursor returns any other id unchanged.
PointId EncodeCursor(const PointId& id);
std::optional<PointId> DecodeCursor(std::string_view text);

}  // namespace vectron::api::rest
