#include "model/write_codec.h"

#include <algorithm>
#include <utility>
#include <variant>

namespace vectron {
namespace {

// `Message` is internal::PointId or internal::Point.
template <typename Message>
void WritePointId(const PointId& id, Message* out) {
  if (id.is_number()) {
    out->set_number(id.number());
  } else {
    out->set_text(id.text().data(), id.text().size());
  }
  if (id.has_tenant()) out->set_tenant(id.tenant().data(), id.tenant().size());
}

template <typename Message>
Status ReadPointId(const Message& message, PointId* out) {
  if (!message.has_number() && (message.text().empty() || message.text().size() > kPointIdBytesMax))
    return InvalidArgument("invalid point id");
  *out = message.has_number() ? PointId(message.number()) : PointId(message.text());
  if (message.tenant().empty()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(ValidateTenant(message.tenant()));
  *out = out->WithTenant(message.tenant());
  return OkStatus();
}

bool IsValidTenant(const std::string& tenant) { return ValidateTenant(tenant).ok(); }

}  // namespace

void ToProto(const PointId& id, internal::PointId* out) { WritePointId(id, out); }
Status FromProto(const internal::PointId& in, PointId* out) { return ReadPointId(in, out); }

void ToProto(const PayloadPath& path, std::string* out) { *out = path.ToString(); }
Status FromProto(const std::string& text, PayloadPath* out) {
  VECTRON_ASSIGN_OR_RETURN(*out, PayloadPath::Parse(text));
  return OkStatus();
}

void ToProto(const FilterRef& filter, model::Filter* out) { *out = filter.message(); }
Status FromProto(const model::Filter& in, FilterRef* out) {
  if (&in != &model::Filter::default_instance()) *out = FilterRef::Of(in);
  return OkStatus();
}

VECTRON_MAP_PROTO(HashRange, internal::HashRange) { VECTRON_FIELDS(first, last); }

VECTRON_MAP_PROTO(TenantUsage, internal::TenantUsage) {
  VECTRON_FIELDS(tenant, point_count, size_bytes);
  VECTRON_ENUM_FIELD(key, value.key, KeyState::kImplicit, KeyState::kDeleted);
}

VECTRON_MAP_PROTO(NamedVector, internal::NamedVector) {
  VECTRON_FIELDS(name, values, indices, text_hash);
  io.Require(!value.name.empty(), "name of a vector");
}

void ToProto(const Point& point, internal::Point* out) {
  WritePointId(point.id, out);
  for (const NamedVector& vector : point.vectors) {
    vector.name.empty() ? ToProto(vector.values, out->mutable_vector())
                        : ToProto(vector, out->add_named_vectors());
    if (vector.name.empty()) out->set_vector_text_hash(vector.text_hash);
  }
  if (!point.payload.empty()) out->set_payload(point.payload);
  out->set_written_at_s(point.written_at_s);
}

Status FromProto(const internal::Point& in, Point* out) {
  out->vectors.reserve((in.has_vector() ? 1u : 0u) + static_cast<size_t>(in.named_vectors_size()));
  if (in.has_vector()) {
    const OutPointer<std::vector<float>> values{&out->vectors.emplace_back().values};
    VECTRON_RETURN_IF_ERROR(FromProto(in.vector(), values));
    out->vectors.back().text_hash = in.vector_text_hash();
  }
  for (const internal::NamedVector& vector : in.named_vectors())
    VECTRON_RETURN_IF_ERROR(FromProto(vector, &out->vectors.emplace_back()));
  out->payload = in.payload();
  out->written_at_s = in.written_at_s();
  return ReadPointId(in, &out->id);
}

VECTRON_MAP_PROTO(UpsertPoints, internal::UpsertPoints) {
  VECTRON_FIELDS(points, condition);
  // 0 stands for kUpsert.
  if (message.mode() != 0 || value.mode != UpdateMode::kUpsert)
    VECTRON_ENUM_FIELD(mode, value.mode, UpdateMode::kUpsert, UpdateMode::kUpdateOnly);
}

VECTRON_MAP_PROTO(SetPayload, internal::SetPayload) {
  VECTRON_FIELDS(ids, payload);
  VECTRON_FIELD_IF_SET(at, value.at);
}

VECTRON_MAP_PROTO(DeletePoints, internal::DeletePoints) { VECTRON_FIELDS(ids); }
VECTRON_MAP_PROTO(OverwritePayload, internal::OverwritePayload) { VECTRON_FIELDS(ids, payload); }
VECTRON_MAP_PROTO(DeletePayloadKeys, internal::DeletePayloadKeys) {
  VECTRON_FIELDS(ids, keys, paths);
}
VECTRON_MAP_PROTO(ClearPayload, internal::ClearPayload) { VECTRON_FIELDS(ids); }
VECTRON_MAP_PROTO(UpdateVectors, internal::UpdateVectors) { VECTRON_FIELDS(points, condition); }
VECTRON_MAP_PROTO(DeleteVectors, internal::DeleteVectors) { VECTRON_FIELDS(ids, names); }

VECTRON_MAP_PROTO(ChangeIdSet, internal::ChangeIdSet) {
  VECTRON_FIELDS(name, ids, source);
  VECTRON_ENUM_FIELD(kind, value.kind, ChangeIdSet::Kind::kReplace, ChangeIdSet::Kind::kDelete);
}

VECTRON_MAP_PROTO(DeleteTenant, internal::DeleteTenant) {
  VECTRON_FIELDS(tenant);
  io.Require(IsValidTenant(value.tenant), "tenant");
}

VECTRON_MAP_PROTO(WriteStep, internal::AtomicBatch::Step) {
  const internal::ShardCommand& command = message.command();
  io.Require(
      !command.has_atomic_batch() && !command.has_change_id_set() && !command.has_delete_tenant(),
      "step: a batch can only write points");
  VECTRON_FIELD(command, value.op);
  VECTRON_FIELDS(filter, tenants);
  io.Require(std::all_of(value.tenants.begin(), value.tenants.end(), IsValidTenant), "tenant");
}

VECTRON_MAP_PROTO(AtomicBatch, internal::AtomicBatch) {
  VECTRON_FIELDS(steps, aborts_on_failed_condition, read_index);
}

VECTRON_MAP_PROTO(WriteOp, internal::ShardCommand) {
  VECTRON_ONEOF_FIELD(upsert_points, value, UpsertPoints);
  VECTRON_ONEOF_FIELD(delete_points, value, DeletePoints);
  VECTRON_ONEOF_FIELD(set_payload, value, SetPayload);
  VECTRON_ONEOF_FIELD(overwrite_payload, value, OverwritePayload);
  VECTRON_ONEOF_FIELD(delete_payload_keys, value, DeletePayloadKeys);
  VECTRON_ONEOF_FIELD(clear_payload, value, ClearPayload);
  VECTRON_ONEOF_FIELD(update_vectors, value, UpdateVectors);
  VECTRON_ONEOF_FIELD(delete_vectors, value, DeleteVectors);
  VECTRON_ONEOF_FIELD(change_id_set, value, ChangeIdSet);
  VECTRON_ONEOF_FIELD(delete_tenant, value, DeleteTenant);
  VECTRON_ONEOF_FIELD(atomic_batch, value, AtomicBatch);
  static_assert(std::variant_size_v<WriteOp> == 11, "list the new operation above");
  io.Require(message.op_case() != internal::ShardCommand::OP_NOT_SET, "operation");
}

}  // namespace vectron
