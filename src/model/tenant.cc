#include "model/tenant.h"

#include <absl/strings/str_split.h>
#include <fmt/format.h>
#include <simdjson.h>
#include <xxhash.h>

#include <algorithm>

namespace vectron {
namespace {

// Followed by the digit of a KeyState.
constexpr std::string_view kKeyMarkerPrefix = "\1key";

}  // namespace

Status ValidateTenant(std::string_view tenant) {
  const auto is_control = [](unsigned char c) { return c < ' ' || c == 0x7f; };
  if (!tenant.empty() && tenant.size() <= kTenantBytesMax &&
      std::none_of(tenant.begin(), tenant.end(), is_control) &&
      simdjson::validate_utf8(tenant.data(), tenant.size())) {
    return OkStatus();
  }
  return InvalidArgument(
      fmt::format("a tenant's name must be 1 to {} bytes of UTF-8 without control characters",
                  kTenantBytesMax));
}

HashRange TenantRange(std::string_view tenant) {
  return tenant.empty() ? HashRange() : TenantRangeAt(XXH3_64bits(tenant.data(), tenant.size()));
}

double TenantShareOf(std::string_view tenant, const HashRange& shard_range) {
  const HashRange range = TenantRange(tenant);
  if (!range.Overlaps(shard_range)) return 0;
  return range.Intersection(shard_range).Fraction() / range.Fraction();
}

std::string QualifyName(std::string_view tenant, std::string_view name) {
  return tenant.empty() ? std::string(name) : fmt::format("{}{}{}", tenant, '\0', name);
}

std::string_view TenantOfName(std::string_view qualified_name) {
  const size_t end = qualified_name.find('\0');
  return qualified_name.substr(0, end == std::string_view::npos ? 0 : end);
}

std::string_view UnqualifiedName(std::string_view qualified_name) {
  const size_t tenant_bytes = TenantOfName(qualified_name).size();
  return qualified_name.substr(tenant_bytes == 0 ? 0 : tenant_bytes + 1);
}

std::string KeyMarkerOf(std::string_view tenant, KeyState state) {
  return QualifyName(tenant, fmt::format("{}{}", kKeyMarkerPrefix, static_cast<int>(state)));
}

KeyState KeyStateOfMarker(std::string_view qualified_name) {
  const std::string_view tenant = TenantOfName(qualified_name);
  if (tenant.empty() || !UnqualifiedName(qualified_name).starts_with(kKeyMarkerPrefix))
    return KeyState::kImplicit;
  for (const KeyState state : {KeyState::kNumber, KeyState::kString, KeyState::kDeleted}) {
    if (qualified_name == KeyMarkerOf(tenant, state)) return state;
  }
  return KeyState::kImplicit;
}

Status TenantRejection(const Status& cause, const Tenants& tenants) {
  constexpr size_t kListBytesMax = 1024;
  ErrorDetails details = {{"tenant", tenants.front()}};
  std::string others;
  for (size_t i = 1; i < tenants.size() && others.size() < kListBytesMax; ++i)
    others.append(i == 1 ? "" : "\n").append(tenants[i]);
  if (!others.empty()) details.emplace_back("other_tenants", std::move(others));
  return MakeError(ReasonOf(cause), std::string(cause.message()), details);
}

Tenants RejectedTenantsOf(const Status& status) {
  Tenants tenants;
  for (const auto& [key, value] : DetailsOf(status)) {
    if (key != "tenant" && key != "other_tenants") continue;
    for (const absl::string_view name : absl::StrSplit(value, '\n'))
      tenants.emplace_back(name.data(), name.size());
  }
  return tenants;
}

Status TenantRequiredError(std::string_view collection) {
  return InvalidArgument(fmt::format(
      "Shard key not specified: collection '{}' is multi-tenant, so this request must name a "
      "tenant in 'shard_key'",
      collection));
}

Status NotMultitenantError(std::string_view collection) {
  return InvalidArgument(fmt::format(
      "collection '{}' has no tenants, so the request cannot have a shard key; a multi-tenant "
      "collection is created with \"sharding_method\": \"custom\"",
      collection));
}

}  // namespace vectron
