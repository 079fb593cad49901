#include "model/write_codec.h"

#include <utility>
#include <variant>

namespace vectron {
namespace {

template <typename Message>
void EncodeIds(const std::vector<PointId>& ids, Message* out) {
  out->mutable_ids()->Reserve(static_cast<int>(ids.size()));
  for (const PointId& id : ids) EncodePointId(id, out->add_ids());
}

void EncodePoint(const Point& point, internal::Point* out) {
  EncodePointId(point.id, out);
  for (const NamedVector& vector : point.vectors) {
    if (vector.name.empty()) {
      EncodeArray(vector.values, out->mutable_vector());
    } else {
      internal::NamedVector* named_vector = out->add_named_vectors();
      named_vector->set_name(vector.name);
      EncodeArray(vector.values, named_vector->mutable_values());
      if (!vector.indices.empty()) EncodeArray(vector.indices, named_vector->mutable_indices());
    }
  }
  if (!point.payload.empty()) out->set_payload(point.payload);
  out->set_written_at_s(point.written_at_s);
}

template <typename Message>
void EncodePoints(const std::vector<Point>& points, Message* out) {
  out->mutable_points()->Reserve(static_cast<int>(points.size()));
  for (const Point& point : points) EncodePoint(point, out->add_points());
}

struct WriteOpEncoder {
  internal::ShardCommand* command;

  void operator()(const UpsertPoints& op) const {
    internal::UpsertPoints* out = command->mutable_upsert_points();
    EncodePoints(op.points, out);
    if (op.mode == UpdateMode::kUpsert && op.condition.empty()) return;
    out->set_mode(static_cast<uint32_t>(op.mode));
    if (!op.condition.empty()) *out->mutable_condition() = op.condition.message();
  }
  void operator()(const UpdateVectors& op) const {
    EncodePoints(op.points, command->mutable_update_vectors());
    if (op.condition.empty()) return;
    *command->mutable_update_vectors()->mutable_condition() = op.condition.message();
  }
  void operator()(const DeleteVectors& op) const {
    EncodeIds(op.ids, command->mutable_delete_vectors());
    for (const std::string& name : op.names) command->mutable_delete_vectors()->add_names(name);
  }
  void operator()(const DeletePoints& op) const {
    EncodeIds(op.ids, command->mutable_delete_points());
  }
  void operator()(const SetPayload& op) const {
    EncodeIds(op.ids, command->mutable_set_payload());
    command->mutable_set_payload()->set_payload(op.payload);
    command->mutable_set_payload()->set_at(op.at.ToString());
  }
  void operator()(const OverwritePayload& op) const {
    EncodeIds(op.ids, command->mutable_overwrite_payload());
    command->mutable_overwrite_payload()->set_payload(op.payload);
  }
  void operator()(const DeletePayloadKeys& op) const {
    internal::DeletePayloadKeys* out = command->mutable_delete_payload_keys();
    EncodeIds(op.ids, out);
    for (const std::string& key : op.keys) out->add_keys(key);
    for (const PayloadPath& path : op.paths) out->add_paths(path.ToString());
  }
  void operator()(const ChangeIdSet& op) const {
    internal::ChangeIdSet* out = command->mutable_change_id_set();
    EncodeIds(op.ids, out);
    out->set_name(op.name);
    out->set_kind(static_cast<uint32_t>(op.kind));
    out->set_source(op.source);
  }
  void operator()(const DeleteTenant& op) const {
    command->mutable_delete_tenant()->set_tenant(op.tenant);
  }
  void operator()(const AtomicBatch& op) const {
    internal::AtomicBatch* const out = command->mutable_atomic_batch();
    for (const WriteStep& step : op.steps) {
      internal::AtomicBatch::Step* const message = out->add_steps();
      EncodeWriteOp(step.op, message->mutable_command());
      if (!step.filter.empty()) *message->mutable_filter() = step.filter.message();
      for (const std::string& tenant : step.tenants) message->add_tenants(tenant);
    }
    out->set_aborts_on_failed_condition(op.aborts_on_failed_condition);
    out->set_read_index(op.read_index.value());
  }
  void operator()(const ClearPayload& op) const {
    EncodeIds(op.ids, command->mutable_clear_payload());
  }
};

template <typename Message>
StatusOr<PointId> DecodeId(const Message& message) {
  PointId id(message.number());
  if (!message.has_number()) {
    if (message.text().empty() || message.text().size() > kPointIdBytesMax)
      return InvalidArgument("invalid point id");
    id = PointId(message.text());
  }
  if (message.tenant().empty()) return id;
  VECTRON_RETURN_IF_ERROR(ValidateTenant(message.tenant()));
  return id.WithTenant(message.tenant());
}

template <typename Message>
Status DecodeIds(const Message& message, std::vector<PointId>* ids) {
  ids->reserve(static_cast<size_t>(message.ids_size()));
  for (const internal::PointId& id : message.ids()) {
    VECTRON_ASSIGN_OR_RETURN(PointId decoded, DecodeId(id));
    ids->push_back(std::move(decoded));
  }
  return OkStatus();
}

Status DecodeVector(std::string name, const std::string& bytes, Point* point) {
  NamedVector& vector = point->vectors.emplace_back();
  vector.name = std::move(name);
  return DecodeArray(bytes, &vector.values);
}

template <typename Message>
Status DecodePoints(const Message& message, std::vector<Point>* points) {
  points->reserve(static_cast<size_t>(message.points_size()));
  for (const internal::Point& encoded : message.points()) {
    Point& point = points->emplace_back();
    VECTRON_ASSIGN_OR_RETURN(point.id, DecodeId(encoded));
    point.vectors.reserve((encoded.has_vector() ? 1u : 0u) +
                          static_cast<size_t>(encoded.named_vectors_size()));
    if (encoded.has_vector()) {
      VECTRON_RETURN_IF_ERROR(DecodeVector("", encoded.vector(), &point));
    }
    for (const internal::NamedVector& vector : encoded.named_vectors()) {
      if (vector.name().empty()) return InvalidArgument("named vector has no name");
      VECTRON_RETURN_IF_ERROR(DecodeVector(vector.name(), vector.values(), &point));
      VECTRON_RETURN_IF_ERROR(DecodeArray(vector.indices(), &point.vectors.back().indices));
    }
    point.payload = encoded.payload();
    point.written_at_s = encoded.written_at_s();
  }
  return OkStatus();
}

StatusOr<WriteOp> DecodeUpsert(const internal::UpsertPoints& message) {
  UpsertPoints op;
  VECTRON_RETURN_IF_ERROR(DecodePoints(message, &op.points));
  if (message.mode() > static_cast<uint32_t>(UpdateMode::kUpdateOnly))
    return InvalidArgument("unknown update mode");
  if (message.mode() != 0) op.mode = static_cast<UpdateMode>(message.mode());
  op.condition = FilterRef::Of(message.condition());
  return WriteOp(std::move(op));
}

StatusOr<WriteOp> DecodeIdSetChange(const internal::ChangeIdSet& message) {
  if (message.kind() < static_cast<uint32_t>(ChangeIdSet::Kind::kReplace) ||
      message.kind() > static_cast<uint32_t>(ChangeIdSet::Kind::kDelete)) {
    return InvalidArgument("unknown id set operation");
  }
  ChangeIdSet op{
      message.name(), static_cast<ChangeIdSet::Kind>(message.kind()), {}, message.source()};
  VECTRON_RETURN_IF_ERROR(DecodeIds(message, &op.ids));
  return WriteOp(std::move(op));
}

StatusOr<WriteOp> DecodeBatch(const internal::AtomicBatch& message) {
  AtomicBatch batch{{}, message.aborts_on_failed_condition(), LogIndex(message.read_index())};
  for (const internal::AtomicBatch::Step& step : message.steps()) {
    const internal::ShardCommand& command = step.command();
    if (command.has_atomic_batch() || command.has_change_id_set() || command.has_delete_tenant())
      return InvalidArgument("a batch can only write points");
    VECTRON_ASSIGN_OR_RETURN(WriteOp op, DecodeWriteOp(command));
    for (const std::string& tenant : step.tenants())
      VECTRON_RETURN_IF_ERROR(ValidateTenant(tenant));
    batch.steps.push_back({std::move(op), FilterRef::Of(step.filter()),
                           Tenants(step.tenants().begin(), step.tenants().end())});
  }
  return WriteOp(std::move(batch));
}

}  // namespace

StatusOr<PointId> DecodePointId(const internal::PointId& message) { return DecodeId(message); }

void EncodeTenantUsage(const std::vector<TenantUsage>& usages, TenantUsageMessages* out) {
  for (const TenantUsage& usage : usages) {
    internal::TenantUsage* const message = out->Add();
    message->set_tenant(usage.tenant);
    message->set_point_count(usage.point_count);
    message->set_size_bytes(usage.size_bytes);
    message->set_key(static_cast<uint32_t>(usage.key));
  }
}

std::vector<TenantUsage> DecodeTenantUsage(const TenantUsageMessages& messages) {
  std::vector<TenantUsage> usages;
  for (const internal::TenantUsage& message : messages) {
    usages.push_back({message.tenant(), message.point_count(), message.size_bytes(),
                      static_cast<KeyState>(message.key())});
  }
  return usages;
}

void EncodeWriteOp(const WriteOp& op, internal::ShardCommand* out) {
  std::visit(WriteOpEncoder{out}, op);
}

StatusOr<WriteOp> DecodeWriteOp(const internal::ShardCommand& command) {
  switch (command.op_case()) {
    case internal::ShardCommand::kUpsertPoints:
      return DecodeUpsert(command.upsert_points());
    case internal::ShardCommand::kDeletePoints: {
      DeletePoints op;
      VECTRON_RETURN_IF_ERROR(DecodeIds(command.delete_points(), &op.ids));
      return WriteOp(std::move(op));
    }
    case internal::ShardCommand::kSetPayload: {
      SetPayload op{{}, command.set_payload().payload()};
      VECTRON_RETURN_IF_ERROR(DecodeIds(command.set_payload(), &op.ids));
      if (!command.set_payload().at().empty()) {
        VECTRON_ASSIGN_OR_RETURN(op.at, PayloadPath::Parse(command.set_payload().at()));
      }
      return WriteOp(std::move(op));
    }
    case internal::ShardCommand::kOverwritePayload: {
      OverwritePayload op{{}, command.overwrite_payload().payload()};
      VECTRON_RETURN_IF_ERROR(DecodeIds(command.overwrite_payload(), &op.ids));
      return WriteOp(std::move(op));
    }
    case internal::ShardCommand::kDeletePayloadKeys: {
      const internal::DeletePayloadKeys& message = command.delete_payload_keys();
      DeletePayloadKeys op{{}, {message.keys().begin(), message.keys().end()}};
      VECTRON_RETURN_IF_ERROR(DecodeIds(message, &op.ids));
      for (const std::string& text : message.paths()) {
        VECTRON_ASSIGN_OR_RETURN(PayloadPath path, PayloadPath::Parse(text));
        op.paths.push_back(std::move(path));
      }
      return WriteOp(std::move(op));
    }
    case internal::ShardCommand::kClearPayload: {
      ClearPayload op;
      VECTRON_RETURN_IF_ERROR(DecodeIds(command.clear_payload(), &op.ids));
      return WriteOp(std::move(op));
    }
    case internal::ShardCommand::kUpdateVectors: {
      UpdateVectors op{{}, FilterRef::Of(command.update_vectors().condition())};
      VECTRON_RETURN_IF_ERROR(DecodePoints(command.update_vectors(), &op.points));
      return WriteOp(std::move(op));
    }
    case internal::ShardCommand::kDeleteVectors: {
      const internal::DeleteVectors& message = command.delete_vectors();
      DeleteVectors op{{}, {message.names().begin(), message.names().end()}};
      VECTRON_RETURN_IF_ERROR(DecodeIds(message, &op.ids));
      return WriteOp(std::move(op));
    }
    case internal::ShardCommand::kChangeIdSet:
      return DecodeIdSetChange(command.change_id_set());
    case internal::ShardCommand::kAtomicBatch:
      return DecodeBatch(command.atomic_batch());
    case internal::ShardCommand::kDeleteTenant:
      VECTRON_RETURN_IF_ERROR(ValidateTenant(command.delete_tenant().tenant()));
      return WriteOp(DeleteTenant{command.delete_tenant().tenant()});
    case internal::ShardCommand::OP_NOT_SET:
      break;
  }
  return InvalidArgument("unknown operation");
}

}  // namespace vectron
