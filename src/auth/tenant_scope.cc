#include "auth/tenant_scope.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <limits>
#include <utility>
#include <variant>

#include "base/json_object.h"
#include "model/payload/filter.h"
#include "model/payload/json_writer.h"

namespace vectron::auth {
namespace {

FilterRef FilterOfTenant(const TenantBinding& tenant) {
  return std::visit(
      [&](const auto& value) { return ValueInFilter(tenant.field, {FilterValue(value)}); },
      tenant.value);
}

bool IsTenantValue(simdjson::dom::element value, const TenantBinding& tenant) {
  if (const auto* expected = std::get_if<std::string>(&tenant.value)) {
    std::string_view text;
    return value.get(text) == simdjson::SUCCESS && text == *expected;
  }
  int64_t number = 0;
  return value.get(number) == simdjson::SUCCESS && number == std::get<int64_t>(tenant.value);
}

}  // namespace

Status IdSetAccessDenied() {
  return MakeError(Reason::kPermissionDenied,
                   "a tenant credential cannot read or change id sets, which all tenants share");
}

TenantScope::TenantScope(TenantBinding tenant)
    : tenant_(std::move(tenant)), filter_(FilterOfTenant(tenant_)) {}

Select TenantScope::WithTenantField(Select select) const {
  if (!select.payload) select.payload_include.clear();
  if (!select.payload || !select.payload_include.empty()) {
    select.payload_include.push_back({.steps = {{.key = tenant_.field}}});
  }
  select.payload = true;
  select.payload_exclude.clear();
  return select;
}

Status TenantScope::DropOtherTenantsRecords(const Select& select,
                                            std::vector<Record>* records) const {
  VECTRON_ASSIGN_OR_RETURN(const Filter filter, CompileFilter(filter_));
  std::vector<Record> own;
  for (Record& record : *records) {
    VECTRON_ASSIGN_OR_RETURN(const bool belongs_to_tenant,
                             Matches(filter, {.payload = record.payload}));
    if (!belongs_to_tenant) continue;
    if (!select.payload) record.payload.clear();
    own.push_back(std::move(record));
  }
  *records = std::move(own);
  return OkStatus();
}

Status TenantScope::RestrictWrite(WriteOp* op) const {
  if (auto* clear = std::get_if<ClearPayload>(op)) {
    *op = OverwritePayload{std::move(clear->ids), ""};
  }
  return std::visit([this](auto& body) { return RestrictOp(&body); }, *op);
}

Status TenantScope::RestrictOp(UpsertPoints* op) const {
  for (Point& point : op->points) {
    const Status status = SetTenantField(&point.payload);
    if (!status.ok()) return Annotate(status, fmt::format("point {}", point.id.ToString()));
  }
  op->condition = Restrict(std::move(op->condition));
  return OkStatus();
}

Status TenantScope::RestrictOp(UpdateVectors* op) const {
  op->condition = Restrict(std::move(op->condition));
  return OkStatus();
}

Status TenantScope::RestrictOp(SetPayload* op) const {
  return op->at.steps.empty() ? CheckPayload(op->payload)
                              : CheckNotTenantField(op->at.steps.front().key);
}

Status TenantScope::RestrictOp(DeletePayloadKeys* op) const {
  for (const std::string& key : op->keys) VECTRON_RETURN_IF_ERROR(CheckNotTenantField(key));
  for (const PayloadPath& path : op->paths) {
    if (!path.steps.empty()) VECTRON_RETURN_IF_ERROR(CheckNotTenantField(path.steps.front().key));
  }
  return OkStatus();
}

Status TenantScope::RestrictOp(ChangeIdSet*) const { return IdSetAccessDenied(); }

Status TenantScope::CheckPayload(std::string_view payload) const {
  if (payload.empty()) return OkStatus();
  // Only the syntax matters here. The gateway applies the configured payload limits later.
  constexpr JsonLimits kPermissiveLimits{.bytes_max = std::numeric_limits<size_t>::max(),
                                         .depth_max = 1'000};
  VECTRON_RETURN_IF_ERROR(Annotate(ValidateJsonObject(payload, kPermissiveLimits), "payload"));
  VECTRON_ASSIGN_OR_RETURN(const std::string tenant_members,
                           KeepJsonKeys(payload, {tenant_.field}));
  if (tenant_members == "{}") return OkStatus();
  // Bounds the parser's memory. A valid tenant field and value are far shorter than this, even if
  // every character is escaped.
  constexpr size_t kMemberBytesMax = 16 << 10;
  simdjson::dom::parser parser(kMemberBytesMax);
  simdjson::dom::object members;
  if (parser.parse(tenant_members).get(members) != simdjson::SUCCESS)
    return TenantFieldChangeDenied();
  // The payload may repeat the tenant field's key, so check every occurrence. IsTenantValue rejects
  // arrays, because an array could match other tenants' filters too.
  for (const simdjson::dom::key_value_pair member : members) {
    if (!IsTenantValue(member.value, tenant_)) return TenantFieldChangeDenied();
  }
  return OkStatus();
}

Status TenantScope::SetTenantField(std::string* payload) const {
  VECTRON_RETURN_IF_ERROR(CheckPayload(*payload));
  std::string tenant_json;
  JsonWriter json(&tenant_json);
  json.Begin('{').Key(tenant_.field);
  std::visit([&json](const auto& value) { json.Value(value); }, tenant_.value);
  json.End('}');
  VECTRON_ASSIGN_OR_RETURN(*payload, MergeJsonObjects(*payload, tenant_json));
  return OkStatus();
}

Status TenantScope::CheckNotTenantField(const std::string& key) const {
  return key == tenant_.field ? TenantFieldChangeDenied() : OkStatus();
}

Status TenantScope::TenantFieldChangeDenied() const {
  return MakeError(
      Reason::kPermissionDenied,
      fmt::format("a tenant credential cannot change the payload field '{}'", tenant_.field));
}

}  // namespace vectron::auth
