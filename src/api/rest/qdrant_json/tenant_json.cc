#include "api/rest/qdrant_json/tenant_json.h"

#include <absl/strings/escaping.h>

#include <charconv>

#include "gateway/decode_budget.h"
#include "gateway/fallback_resolver.h"
#include "gateway/tenancy.h"

namespace vectron::api::rest {
namespace {

constexpr std::string_view kCursorPrefix = "cursor:";

}  // namespace

std::optional<uint64_t> TenantNumberOf(std::string_view tenant) {
  uint64_t number = 0;
  std::from_chars(tenant.data(), tenant.data() + tenant.size(), number);
  return std::to_string(number) == tenant ? std::optional(number) : std::nullopt;
}

Status ReadTenant(JsonReader* json, std::string* tenant) {
  if (json->Peek() == JsonReader::Kind::kNumber) {
    uint64_t number = 0;
    VECTRON_RETURN_IF_ERROR(json->ReadUint(&number));
    *tenant = std::to_string(number);
    return OkStatus();
  }
  if (json->Peek() != JsonReader::Kind::kString)
    return json->Error("expected a string or an unsigned integer");
  VECTRON_RETURN_IF_ERROR(json->ReadString(tenant));
  const Status status = ValidateTenant(*tenant);
  return status.ok() ? status : json->Error(std::string(status.message()));
}

Status ReadTenants(JsonReader* json, Tenants* tenants) {
  if (json->TryReadNull()) return OkStatus();
  const auto add = [&] {
    // NormalizeTenants reports a list that is too long.
    if (tenants->size() > kTenantsPerRequestMax) return gateway::NormalizeTenants(tenants);
    VECTRON_RETURN_IF_ERROR(ReadTenant(json, &tenants->emplace_back()));
    return gateway::ChargeDecodedBytes(sizeof(std::string));
  };
  std::string fallback;
  if (json->Peek() == JsonReader::Kind::kObject) {
    VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) {
      if (key == "target") return add();
      return key == "fallback" ? ReadTenant(json, &fallback) : json->UnknownField(key);
    }));
  } else {
    VECTRON_RETURN_IF_ERROR(json->Peek() == JsonReader::Kind::kArray ? json->ReadArray(add)
                                                                     : add());
  }
  // A list that is empty by mistake must not select all tenants.
  if (tenants->empty()) return json->Error("expected at least one shard key");
  VECTRON_RETURN_IF_ERROR(gateway::NormalizeTenants(tenants));
  if (fallback.empty()) return OkStatus();
  if (tenants->size() > 1) return json->Error("a fallback is for exactly one target");
  *tenants = gateway::TenantWithFallback(tenants->front(), fallback);
  return OkStatus();
}

void WriteTenant(std::string_view tenant, JsonWriter* json) {
  const std::optional<uint64_t> number = TenantNumberOf(tenant);
  number.has_value() ? json->Value(*number) : json->Value(tenant);
}

void WriteShardKey(const TenantUsage& tenant, JsonWriter* json) {
  tenant.key == KeyState::kString ? void(json->Value(tenant.tenant))
                                  : WriteTenant(tenant.tenant, json);
}

void WriteIdMembers(const Record& record, JsonWriter* json) {
  const PointId& id = record.id;
  json->Key("id").Value(id);
  if (!id.has_tenant()) return;
  json->Key("shard_key");
  record.has_string_key ? void(json->Value(id.tenant())) : WriteTenant(id.tenant(), json);
}

PointId EncodeCursor(const PointId& id) {
  if (!id.has_tenant()) return id;
  return PointId(std::string(kCursorPrefix) + absl::WebSafeBase64Escape(id.Key()));
}

std::optional<PointId> DecodeCursor(std::string_view text) {
  std::string key;
  if (!text.starts_with(kCursorPrefix) ||
      !absl::WebSafeBase64Unescape(std::string(text.substr(kCursorPrefix.size())), &key)) {
    return std::nullopt;
  }
  const StatusOr<PointId> id = PointId::FromKey(key);
  const bool is_valid = id.ok() && ValidateTenant(id->tenant()).ok() &&
                        (id->is_number() || PointId::ValidateText(id->text()).ok());
  return is_valid ? std::optional(*id) : std::nullopt;
}

}  // namespace vectron::api::rest
