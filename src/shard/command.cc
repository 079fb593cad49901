#include "shard/command.h"

#include <fmt/format.h>
#include <google/protobuf/arena.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <limits>
#include <utility>

#include "base/check.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {
namespace {

static_assert(std::endian::native == std::endian::little, "floats are stored in native byte order");

constexpr uint32_t kCommandFormat = 10;
// First format in which change_bytes_max ignores skipped points and applies to vector updates.
constexpr uint32_t kWrittenPointsFormat = 10;
constexpr uint32_t kWorkBudgetFormat = 9;
// First formats whose conditions have the semantics of FilterVersion::kV3 and kV2.
constexpr uint32_t kFilterV3Format = 10;
constexpr uint32_t kFilterV2Format = 9;
constexpr uint32_t kFenceFormat = 9;
constexpr uint32_t kIdSetFormat = 8;
// First format with sparse vectors, vector updates and conditional writes.
constexpr uint32_t kSparseFormat = 7;
constexpr uint32_t kNotAfterFormat = 6;
constexpr uint32_t kRangeVersionFormat = 5;
// First format in which a null in SetPayload removes the key. Older entries set the key to null and
// must keep that meaning, or replicas would diverge.
constexpr uint32_t kNullRemovesFormat = 4;
constexpr uint32_t kChangeBytesFormat = 3;
// Defaults for entries that omit the limits. Changing them would make replicas diverge.
constexpr uint64_t kDefaultPayloadBytesMax = 1 << 20;
constexpr uint64_t kDefaultChangeBytesMax = std::numeric_limits<uint64_t>::max();
// The limit of vector updates before kWrittenPointsFormat, whatever their entries say.
constexpr uint64_t kOldVectorChangeBytesMax = 64 << 20;

namespace pb = ::vectron::internal;

template <typename Message>
void EncodeId(const PointId& id, Message* out) {
  if (id.is_number()) {
    out->set_number(id.number());
  } else {
    out->set_text(id.text());
  }
}

template <typename Message>
void EncodeIds(const std::vector<PointId>& ids, Message* out) {
  out->mutable_ids()->Reserve(static_cast<int>(ids.size()));
  for (const PointId& id : ids) EncodeId(id, out->add_ids());
}

// Returns true if the point requires kSparseFormat.
bool EncodePoint(const Point& point, pb::Point* out) {
  bool is_sparse = false;
  EncodeId(point.id, out);
  for (const NamedVector& vector : point.vectors) {
    const size_t size_bytes = vector.values.size() * sizeof(float);
    if (vector.name.empty()) {
      out->set_vector(vector.values.data(), size_bytes);
    } else {
      pb::NamedVector* named = out->add_named_vectors();
      named->set_name(vector.name);
      named->set_values(vector.values.data(), size_bytes);
      if (vector.indices.empty()) continue;
      named->set_indices(vector.indices.data(), vector.indices.size() * sizeof(uint32_t));
      is_sparse = true;
    }
  }
  out->set_payload(point.payload);
  return is_sparse;
}

// Each operator returns the lowest format that can represent the write.
struct Encoder {
  pb::ShardCommand* command;
  const CommandHeader& header;

  template <typename Message>
  bool EncodePoints(const std::vector<Point>& points, Message* out) const {
    bool is_sparse = false;
    out->mutable_points()->Reserve(static_cast<int>(points.size()));
    for (const Point& point : points) is_sparse |= EncodePoint(point, out->add_points());
    return is_sparse;
  }

  uint32_t operator()(const UpsertPoints& op) const {
    pb::UpsertPoints* out = command->mutable_upsert_points();
    const bool is_sparse = EncodePoints(op.points, out);
    if (op.mode == UpdateMode::kUpsert && op.condition.empty())
      return is_sparse ? kSparseFormat : 1;
    out->set_mode(static_cast<uint32_t>(op.mode));
    out->set_condition(op.condition);
    return op.condition.empty() ? kSparseFormat : kFilterV3Format;
  }
  uint32_t operator()(const UpdateVectors& op) const {
    EncodePoints(op.points, command->mutable_update_vectors());
    command->mutable_update_vectors()->set_condition(op.condition);
    command->set_change_bytes_max(header.change_bytes_max);
    return kWrittenPointsFormat;
  }
  uint32_t operator()(const DeleteVectors& op) const {
    EncodeIds(op.ids, command->mutable_delete_vectors());
    for (const std::string& name : op.names) command->mutable_delete_vectors()->add_names(name);
    command->set_change_bytes_max(header.change_bytes_max);
    return kWrittenPointsFormat;
  }
  uint32_t operator()(const DeletePoints& op) const {
    EncodeIds(op.ids, command->mutable_delete_points());
    return 1;
  }
  uint32_t operator()(const SetPayload& op) const {
    EncodeIds(op.ids, command->mutable_set_payload());
    command->mutable_set_payload()->set_payload(op.payload);
    command->set_payload_bytes_max(header.payload_bytes_max);
    command->set_change_bytes_max(header.change_bytes_max);
    command->mutable_set_payload()->set_at(op.at.ToString());
    return kNullRemovesFormat;
  }
  uint32_t operator()(const OverwritePayload& op) const {
    EncodeIds(op.ids, command->mutable_overwrite_payload());
    command->mutable_overwrite_payload()->set_payload(op.payload);
    command->set_payload_bytes_max(header.payload_bytes_max);
    command->set_change_bytes_max(header.change_bytes_max);
    return kChangeBytesFormat;
  }
  uint32_t operator()(const DeletePayloadKeys& op) const {
    pb::DeletePayloadKeys* out = command->mutable_delete_payload_keys();
    EncodeIds(op.ids, out);
    for (const std::string& key : op.keys) out->add_keys(key);
    for (const PayloadPath& path : op.paths) out->add_paths(path.ToString());
    command->set_change_bytes_max(header.change_bytes_max);
    return op.paths.empty() ? kChangeBytesFormat : kSparseFormat;
  }
  uint32_t operator()(const ChangeIdSet& op) const {
    pb::ChangeIdSet* out = command->mutable_change_id_set();
    EncodeIds(op.ids, out);
    out->set_name(op.name);
    out->set_kind(static_cast<uint32_t>(op.kind));
    out->set_source(op.source);
    return kIdSetFormat;
  }
  uint32_t operator()(const ClearPayload& op) const {
    EncodeIds(op.ids, command->mutable_clear_payload());
    return 1;
  }
};

bool IsNewKind(const VectorConfig& config) {
  return config.kind != VectorKind::kDense || config.metric == Metric::kManhattan;
}

// Returns the lowest format that can represent the description.
uint32_t FormatOf(const DescriptionPtr& description) {
  const auto& vectors = description->vectors;
  return std::any_of(vectors.begin(), vectors.end(), IsNewKind) ? kSparseFormat
                                                                : kRangeVersionFormat;
}

Status Malformed(std::string_view what) {
  return Corruption(fmt::format("malformed shard command: {}", what));
}

template <typename Message>
StatusOr<PointId> DecodeId(const Message& message) {
  switch (message.id_case()) {
    case Message::kNumber:
      return PointId(message.number());
    case Message::kText:
      if (message.text().empty() || message.text().size() > kPointIdBytesMax) break;
      return PointId(message.text());
    default:
      break;
  }
  return Malformed("invalid point id");
}

template <typename Message>
Status DecodeIds(const Message& message, std::vector<PointId>* ids) {
  ids->reserve(static_cast<size_t>(message.ids_size()));
  for (const pb::PointId& id : message.ids()) {
    VECTRON_ASSIGN_OR_RETURN(PointId decoded, DecodeId(id));
    ids->push_back(std::move(decoded));
  }
  return OkStatus();
}

template <typename T>
Status DecodeNumbers(const std::string& bytes, std::vector<T>* numbers) {
  if (bytes.size() % sizeof(T) != 0) return Malformed("invalid vector size");
  numbers->resize(bytes.size() / sizeof(T));
  if (!bytes.empty()) std::memcpy(numbers->data(), bytes.data(), bytes.size());
  return OkStatus();
}

Status DecodeVector(std::string name, const std::string& bytes, Point* point) {
  NamedVector& vector = point->vectors.emplace_back();
  vector.name = std::move(name);
  return DecodeNumbers(bytes, &vector.values);
}

template <typename Message>
Status DecodePoints(const Message& message, std::vector<Point>* points) {
  points->reserve(static_cast<size_t>(message.points_size()));
  for (const pb::Point& encoded : message.points()) {
    Point& point = points->emplace_back();
    VECTRON_ASSIGN_OR_RETURN(point.id, DecodeId(encoded));
    point.vectors.reserve((encoded.has_vector() ? 1u : 0u) +
                          static_cast<size_t>(encoded.named_vectors_size()));
    if (encoded.has_vector()) {
      VECTRON_RETURN_IF_ERROR(DecodeVector("", encoded.vector(), &point));
    }
    for (const pb::NamedVector& vector : encoded.named_vectors()) {
      if (vector.name().empty()) return Malformed("named vector has no name");
      VECTRON_RETURN_IF_ERROR(DecodeVector(vector.name(), vector.values(), &point));
      VECTRON_RETURN_IF_ERROR(DecodeNumbers(vector.indices(), &point.vectors.back().indices));
    }
    point.payload = encoded.payload();
  }
  return OkStatus();
}

StatusOr<WriteOp> DecodeUpsert(const pb::UpsertPoints& message) {
  UpsertPoints op;
  VECTRON_RETURN_IF_ERROR(DecodePoints(message, &op.points));
  if (message.mode() > static_cast<uint32_t>(UpdateMode::kUpdateOnly))
    return Malformed("unknown update mode");
  if (message.mode() != 0) op.mode = static_cast<UpdateMode>(message.mode());
  op.condition = message.condition();
  return WriteOp(std::move(op));
}

StatusOr<WriteOp> DecodeIdSetChange(const pb::ChangeIdSet& message) {
  if (message.kind() < static_cast<uint32_t>(ChangeIdSet::Kind::kReplace) ||
      message.kind() > static_cast<uint32_t>(ChangeIdSet::Kind::kDelete)) {
    return Malformed("unknown id set operation");
  }
  ChangeIdSet op{
      message.name(), static_cast<ChangeIdSet::Kind>(message.kind()), {}, message.source()};
  VECTRON_RETURN_IF_ERROR(DecodeIds(message, &op.ids));
  return WriteOp(std::move(op));
}

// Other writes only store or remove the given data. They need no work budget, so they keep a format
// that older replicas can read.
bool ChargesWork(const WriteOp& op) {
  if (const auto* upsert = std::get_if<UpsertPoints>(&op)) return !upsert->condition.empty();
  return std::holds_alternative<SetPayload>(op) || std::holds_alternative<DeletePayloadKeys>(op) ||
         std::holds_alternative<UpdateVectors>(op) || std::holds_alternative<DeleteVectors>(op);
}

StatusOr<WriteOp> DecodeOp(const pb::ShardCommand& command) {
  switch (command.op_case()) {
    case pb::ShardCommand::kUpsertPoints:
      return DecodeUpsert(command.upsert_points());
    case pb::ShardCommand::kDeletePoints: {
      DeletePoints op;
      VECTRON_RETURN_IF_ERROR(DecodeIds(command.delete_points(), &op.ids));
      return WriteOp(std::move(op));
    }
    case pb::ShardCommand::kSetPayload: {
      SetPayload op{{}, command.set_payload().payload()};
      VECTRON_RETURN_IF_ERROR(DecodeIds(command.set_payload(), &op.ids));
      if (!command.set_payload().at().empty()) {
        StatusOr<PayloadPath> at = PayloadPath::Parse(command.set_payload().at());
        if (!at.ok()) return Malformed(std::string(at.status().message()));
        op.at = *std::move(at);
      }
      return WriteOp(std::move(op));
    }
    case pb::ShardCommand::kOverwritePayload: {
      OverwritePayload op{{}, command.overwrite_payload().payload()};
      VECTRON_RETURN_IF_ERROR(DecodeIds(command.overwrite_payload(), &op.ids));
      return WriteOp(std::move(op));
    }
    case pb::ShardCommand::kDeletePayloadKeys: {
      const pb::DeletePayloadKeys& message = command.delete_payload_keys();
      DeletePayloadKeys op{{}, {message.keys().begin(), message.keys().end()}};
      VECTRON_RETURN_IF_ERROR(DecodeIds(message, &op.ids));
      for (const std::string& text : message.paths()) {
        StatusOr<PayloadPath> path = PayloadPath::Parse(text);
        if (!path.ok()) return Malformed(std::string(path.status().message()));
        op.paths.push_back(*std::move(path));
      }
      return WriteOp(std::move(op));
    }
    case pb::ShardCommand::kClearPayload: {
      ClearPayload op;
      VECTRON_RETURN_IF_ERROR(DecodeIds(command.clear_payload(), &op.ids));
      return WriteOp(std::move(op));
    }
    case pb::ShardCommand::kUpdateVectors: {
      UpdateVectors op{{}, command.update_vectors().condition()};
      VECTRON_RETURN_IF_ERROR(DecodePoints(command.update_vectors(), &op.points));
      return WriteOp(std::move(op));
    }
    case pb::ShardCommand::kDeleteVectors: {
      const pb::DeleteVectors& message = command.delete_vectors();
      DeleteVectors op{{}, {message.names().begin(), message.names().end()}};
      VECTRON_RETURN_IF_ERROR(DecodeIds(message, &op.ids));
      return WriteOp(std::move(op));
    }
    case pb::ShardCommand::kChangeIdSet:
      return DecodeIdSetChange(command.change_id_set());
    case pb::ShardCommand::OP_NOT_SET:
      break;
  }
  return Malformed("unknown operation");
}

}  // namespace

std::string EncodeCommand(const WriteOp& op, const CommandHeader& header) {
  google::protobuf::Arena arena;
  auto* command = google::protobuf::Arena::CreateMessage<pb::ShardCommand>(&arena);
  uint32_t format = std::visit(Encoder{command, header}, op);
  if (header.range_version != 0) {
    command->set_range_version(header.range_version);
    format = std::max(format, kRangeVersionFormat);
  }
  if (header.work_max != UINT64_MAX && ChargesWork(op)) {
    command->set_work_max(header.work_max);
    format = std::max(format, kWorkBudgetFormat);
  }
  if (header.catalog.version != 0) {
    command->set_catalog_version(header.catalog.version);
    command->set_via_alias(header.catalog.via_alias);
    format = std::max(format, kFenceFormat);
  }
  if (header.not_after != 0) {
    command->set_not_after(header.not_after);
    format =
        std::max(format, command->has_change_bytes_max() ? kWrittenPointsFormat : kNotAfterFormat);
  }
  if (header.description != nullptr) {
    EncodeDescription(*header.description, command->mutable_description());
    format = std::max(format, FormatOf(header.description));
  }
  command->set_format(format);
  std::string encoded;
  VECTRON_CHECK(command->SerializeToString(&encoded));
  return encoded;
}

std::string EncodeDescriptionCommand(const DescriptionPtr& description) {
  pb::ShardCommand command;
  EncodeDescription(*description, command.mutable_description());
  command.set_format(FormatOf(description));
  std::string encoded;
  VECTRON_CHECK(command.SerializeToString(&encoded));
  return encoded;
}

std::string EncodeFenceCommand(const Fence& fence, const Description& description) {
  pb::ShardCommand command;
  EncodeDescription(description, command.mutable_description());
  command.mutable_fence()->set_by_name(fence.by_name);
  command.mutable_fence()->set_by_alias(fence.by_alias);
  command.set_format(kFenceFormat);
  return command.SerializeAsString();
}

StatusOr<Command> DecodeCommand(std::string_view command) {
  google::protobuf::Arena arena;
  auto* message = google::protobuf::Arena::CreateMessage<pb::ShardCommand>(&arena);
  if (!message->ParseFromArray(command.data(), static_cast<int>(command.size()))) {
    return Malformed("cannot parse protobuf");
  }
  if (message->format() > kCommandFormat) {
    return MakeError(
        Reason::kIncompatibleFormat,
        fmt::format("shard command has format {}, but this version supports only up to {}",
                    message->format(), kCommandFormat));
  }
  if (message->format() == 0) return Malformed("missing format");
  Command decoded;
  // Without this check, an unknown operation with a description would be mistaken for a mark.
  if (!message->GetReflection()->GetUnknownFields(*message).empty())
    return Malformed("unknown field");
  if (message->op_case() != pb::ShardCommand::OP_NOT_SET || !message->has_description()) {
    VECTRON_ASSIGN_OR_RETURN(decoded.op, DecodeOp(*message));
  }
  decoded.null_member =
      message->format() >= kNullRemovesFormat ? NullMember::kRemoves : NullMember::kSets;
  decoded.filter_version = message->format() >= kFilterV3Format   ? FilterVersion::kV3
                           : message->format() >= kFilterV2Format ? FilterVersion::kV2
                                                                  : FilterVersion::kV1;
  CommandHeader& header = decoded.header;
  header.payload_bytes_max =
      message->has_payload_bytes_max() ? message->payload_bytes_max() : kDefaultPayloadBytesMax;
  header.change_bytes_max =
      message->has_change_bytes_max() ? message->change_bytes_max() : kDefaultChangeBytesMax;
  if (message->format() < kWrittenPointsFormat) {
    decoded.counts_skipped_points = true;
    if (message->has_update_vectors() || message->has_delete_vectors()) {
      header.change_bytes_max = kOldVectorChangeBytesMax;
    }
  }
  header.range_version = message->range_version();
  header.not_after = message->not_after();
  if (message->has_work_max()) header.work_max = message->work_max();
  header.catalog = {message->catalog_version(), message->via_alias()};
  if (message->has_fence()) {
    decoded.fence = Fence{message->fence().by_name(), message->fence().by_alias()};
  }
  if (message->has_description()) {
    VECTRON_ASSIGN_OR_RETURN(Description description, DecodeDescription(message->description()));
    header.description = std::make_shared<const Description>(std::move(description));
  }
  return decoded;
}

std::string EncodeOutcome(uint64_t changed_count) {
  return std::string(reinterpret_cast<const char*>(&changed_count), sizeof(changed_count));
}

StatusOr<uint64_t> DecodeOutcome(std::string_view outcome) {
  uint64_t changed_count = 0;
  if (outcome.size() != sizeof(changed_count)) return Corruption("malformed write result");
  std::memcpy(&changed_count, outcome.data(), sizeof(changed_count));
  return changed_count;
}

}  // namespace vectron::shard
