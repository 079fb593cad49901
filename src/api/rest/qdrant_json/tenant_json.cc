#include "api/rest/qdrant_json/tenant_json.h"

#include <absl/strings/escaping.h>

#include <charconv>

#include "gateway/decode_budget.h"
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
  if (json->Peek() == JsonReader::Kind::kObject) {
    VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) {
      if (key == "target") return add();
      std::string fallback;
      return key == "fallback" ? ReadTenant(json, &fallback) : json->UnknownField(key);
    }));
  } else {
    VECTRON_RETURN_IF_ERROR(json->Peek() == JsonReader::Kind::kArray ? json->ReadArray(add)
                                                                     : add());
  }
  // A list that is empty by mistake must not select all tenants.
  if (tenants->empty()) return json->Error("expected at least one shard key");
  return gateway::NormalizeTenants(tenants);
}

void WriteTenant(std::string_view tenant, JsonWriter* json) {
  const std::optional<uint64_t> number = TenantNumberOf(tenant);
  number.has_value() ? json->Value(*number) : json->Value(tenant);
}

void WriteIdMembers(const PointId& id, JsonWriter* json) {
  json->Key("id").Value(id);
  if (id.has_tenant()) WriteTenant(id.tenant(), &json->Key("shard_key"));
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
