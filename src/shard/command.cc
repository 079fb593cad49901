#include "shard/command.h"

#include <fmt/format.h>
#include <google/protobuf/arena.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <limits>
#include <utility>

#include "base/check.h"
#include "model/write_codec.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {
namespace {

static_assert(std::endian::native == std::endian::little,
              "results are stored in native byte order");

// The newest format of a shard's Raft log entries. Every node supports formats up to 11. Before
// proposing an entry in a later format, a node must check that the cluster version allows that
// format (model/cluster_version.h).
constexpr uint32_t kCommandFormat = 13;
// First format that can add and remove vector fields. Requires feature::kVectorFieldChanges.
constexpr uint32_t kVectorFieldChangeFormat = 12;
// First format that stores the condition (filter) of a conditional write as a protobuf message
// instead of JSON text.
constexpr uint32_t kFilterMessageFormat = 11;
// First format in which the points that a write skips do not count toward its size limit,
// change_bytes_max. Also the first in which vector updates use the limit stored in the entry.
constexpr uint32_t kSkippedPointsExcludedFormat = 10;
// First format with work_max, the work budget: a limit on the CPU work of applying an entry.
constexpr uint32_t kWorkBudgetFormat = 9;
// First format whose conditions have the semantics of FilterVersion::kV4.
constexpr uint32_t kFilterV4Format = 13;
// First format whose conditions have the semantics of FilterVersion::kV3.
constexpr uint32_t kFilterV3Format = 10;
// First format whose conditions have the semantics of FilterVersion::kV2.
constexpr uint32_t kFilterV2Format = 9;
// First format with fence entries, which set the minimum metadata version that the shard accepts
// (model/fence.h), and with catalog_version, the metadata version that was used to route a write.
constexpr uint32_t kFenceFormat = 9;
// First format that can change stored id sets.
constexpr uint32_t kIdSetFormat = 8;
// First format with sparse vectors. It also added multivectors, the Manhattan metric, vector
// updates, conditional writes and the deletion of nested payload keys.
constexpr uint32_t kSparseFormat = 7;
// First format with max_mod_index. A write skips points that were modified after that log index.
constexpr uint32_t kMaxModIndexFormat = 6;
// First format with range_version (the version of the shard's hash range) and the shard descriptor.
// From this format on, an entry may contain only a descriptor and no write operation.
constexpr uint32_t kRangeVersionFormat = 5;
// First format in which a null in SetPayload removes the key. Older entries set the key to null and
// must keep that meaning, or replicas would diverge.
constexpr uint32_t kNullRemovesFormat = 4;
// First format with change_bytes_max, the limit on the total size of the resulting payloads.
constexpr uint32_t kChangeBytesFormat = 3;
// Defaults for entries that omit the limits. Changing them would make replicas diverge.
constexpr uint64_t kDefaultPayloadBytesMax = 1 << 20;
constexpr uint64_t kDefaultChangeBytesMax = std::numeric_limits<uint64_t>::max();
// The change_bytes_max of vector updates in formats before kSkippedPointsExcludedFormat. It
// overrides the value in the entry.
constexpr uint64_t kOldVectorUpdateBytesMax = 64 << 20;

namespace pb = ::vectron::internal;

bool HasSparseVector(const Point& point) {
  return std::any_of(point.vectors.begin(), point.vectors.end(),
                     [](const NamedVector& vector) { return !vector.indices.empty(); });
}

// Visitor for WriteOp. Each overload stores the limits that apply to the write in `command`, and
// returns the lowest format that can represent the write.
struct LimitsAndFormatVisitor {
  pb::ShardCommand* command;
  const CommandHeader& header;

  uint32_t ConditionFormat() const {
    return header.filter_version >= FilterVersion::kV4 ? kFilterV4Format : kFilterMessageFormat;
  }

  uint32_t operator()(const UpsertPoints& op) const {
    if (!op.condition.empty()) return ConditionFormat();
    const bool fits_old_format = op.mode == UpdateMode::kUpsert &&
                                 std::none_of(op.points.begin(), op.points.end(), HasSparseVector);
    return fits_old_format ? 1 : kSparseFormat;
  }
  uint32_t operator()(const UpdateVectors& op) const {
    command->set_change_bytes_max(header.change_bytes_max);
    return op.condition.empty() ? kSkippedPointsExcludedFormat : ConditionFormat();
  }
  uint32_t operator()(const DeleteVectors&) const {
    command->set_change_bytes_max(header.change_bytes_max);
    return kSkippedPointsExcludedFormat;
  }
  uint32_t operator()(const DeletePoints&) const { return 1; }
  uint32_t operator()(const SetPayload&) const {
    command->set_payload_bytes_max(header.payload_bytes_max);
    command->set_change_bytes_max(header.change_bytes_max);
    return kNullRemovesFormat;
  }
  uint32_t operator()(const OverwritePayload&) const {
    command->set_payload_bytes_max(header.payload_bytes_max);
    command->set_change_bytes_max(header.change_bytes_max);
    return kChangeBytesFormat;
  }
  uint32_t operator()(const DeletePayloadKeys& op) const {
    command->set_change_bytes_max(header.change_bytes_max);
    return op.paths.empty() ? kChangeBytesFormat : kSparseFormat;
  }
  uint32_t operator()(const ChangeIdSet&) const { return kIdSetFormat; }
  uint32_t operator()(const ClearPayload&) const { return 1; }
};

bool IsNonDenseOrManhattan(const VectorConfig& config) {
  return config.kind != VectorKind::kDense || config.metric == Metric::kManhattan;
}

// Returns the lowest format that can represent the descriptor.
uint32_t MinFormatFor(const ShardDescriptorPtr& descriptor) {
  if (!descriptor->field_states.empty()) return kVectorFieldChangeFormat;
  const auto& vectors = descriptor->vectors;
  return std::any_of(vectors.begin(), vectors.end(), IsNonDenseOrManhattan) ? kSparseFormat
                                                                            : kRangeVersionFormat;
}

Status Malformed(std::string_view detail) {
  return Corruption(fmt::format("malformed shard command: {}", detail));
}

// Returns true if applying the write can consume the work budget. All other writes only store or
// remove the given data. Their entries omit work_max, so that older replicas can still read them.
bool NeedsWorkBudget(const WriteOp& op) {
  if (const auto* upsert = std::get_if<UpsertPoints>(&op)) return !upsert->condition.empty();
  return std::holds_alternative<SetPayload>(op) || std::holds_alternative<DeletePayloadKeys>(op) ||
         std::holds_alternative<UpdateVectors>(op) || std::holds_alternative<DeleteVectors>(op);
}

}  // namespace

std::string EncodeCommand(const WriteOp& op, const CommandHeader& header) {
  google::protobuf::Arena arena;
  auto* command = google::protobuf::Arena::CreateMessage<pb::ShardCommand>(&arena);
  EncodeWriteOp(op, command);
  uint32_t format = std::visit(LimitsAndFormatVisitor{command, header}, op);
  if (header.range_version != 0) {
    command->set_range_version(header.range_version);
    format = std::max(format, kRangeVersionFormat);
  }
  if (header.work_max != UINT64_MAX && NeedsWorkBudget(op)) {
    command->set_work_max(header.work_max);
    format = std::max(format, kWorkBudgetFormat);
  }
  if (header.catalog.version != 0) {
    command->set_catalog_version(header.catalog.version);
    command->set_via_alias(header.catalog.via_alias);
    format = std::max(format, kFenceFormat);
  }
  if (header.max_mod_index != 0) {
    command->set_max_mod_index(header.max_mod_index);
    format = std::max(format, command->has_change_bytes_max() ? kSkippedPointsExcludedFormat
                                                              : kMaxModIndexFormat);
  }
  if (header.descriptor != nullptr) {
    EncodeDescriptor(*header.descriptor, command->mutable_shard_descriptor());
    format = std::max(format, MinFormatFor(header.descriptor));
  }
  command->set_format(format);
  std::string encoded;
  VECTRON_CHECK(command->SerializeToString(&encoded));
  return encoded;
}

std::string EncodeDescriptorCommand(const ShardDescriptorPtr& descriptor) {
  pb::ShardCommand command;
  EncodeDescriptor(*descriptor, command.mutable_shard_descriptor());
  command.set_format(MinFormatFor(descriptor));
  std::string encoded;
  VECTRON_CHECK(command.SerializeToString(&encoded));
  return encoded;
}

std::string EncodeFenceCommand(const Fence& fence, const ShardDescriptor& descriptor,
                               const std::vector<VectorConfig>* desired_vectors) {
  pb::ShardCommand command;
  EncodeDescriptor(descriptor, command.mutable_shard_descriptor());
  command.mutable_fence()->set_by_name(fence.min_version_by_name);
  command.mutable_fence()->set_by_alias(fence.min_version_by_alias);
  if (desired_vectors != nullptr) {
    EncodeDesiredVectors(*desired_vectors, command.mutable_desired_vectors());
  }
  const bool fits_old_format = desired_vectors == nullptr && descriptor.field_states.empty();
  command.set_format(fits_old_format ? kFenceFormat : kVectorFieldChangeFormat);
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
  // Protobuf parses an unknown operation as an unknown field and leaves `op` unset. Without this
  // check, an entry with such an operation and a descriptor would look like a descriptor-only
  // entry.
  if (!message->GetReflection()->GetUnknownFields(*message).empty())
    return Malformed("unknown field");
  if (message->op_case() != pb::ShardCommand::OP_NOT_SET || !message->has_shard_descriptor()) {
    StatusOr<WriteOp> op = DecodeWriteOp(*message);
    if (!op.ok()) return Malformed(std::string(op.status().message()));
    decoded.op = *std::move(op);
  }
  decoded.null_member =
      message->format() >= kNullRemovesFormat ? NullMember::kRemovesKey : NullMember::kSetsNull;
  decoded.json_condition = message->has_upsert_points()
                               ? message->upsert_points().json_condition()
                               : message->update_vectors().json_condition();
  CommandHeader& header = decoded.header;
  header.filter_version = message->format() >= kFilterV4Format   ? FilterVersion::kV4
                          : message->format() >= kFilterV3Format ? FilterVersion::kV3
                          : message->format() >= kFilterV2Format ? FilterVersion::kV2
                                                                 : FilterVersion::kV1;
  header.payload_bytes_max =
      message->has_payload_bytes_max() ? message->payload_bytes_max() : kDefaultPayloadBytesMax;
  header.change_bytes_max =
      message->has_change_bytes_max() ? message->change_bytes_max() : kDefaultChangeBytesMax;
  if (message->format() < kSkippedPointsExcludedFormat) {
    decoded.counts_skipped_points = true;
    if (message->has_update_vectors() || message->has_delete_vectors()) {
      header.change_bytes_max = kOldVectorUpdateBytesMax;
    }
  }
  header.range_version = message->range_version();
  header.max_mod_index = message->max_mod_index();
  if (message->has_work_max()) header.work_max = message->work_max();
  header.catalog = {message->catalog_version(), message->via_alias()};
  if (message->has_fence()) {
    decoded.fence = Fence{message->fence().by_name(), message->fence().by_alias()};
  }
  if (message->has_desired_vectors()) {
    VECTRON_ASSIGN_OR_RETURN(decoded.desired_vectors,
                             DecodeDesiredVectors(message->desired_vectors()));
  }
  if (message->has_shard_descriptor()) {
    VECTRON_ASSIGN_OR_RETURN(ShardDescriptor descriptor,
                             DecodeDescriptor(message->shard_descriptor()));
    header.descriptor = std::make_shared<const ShardDescriptor>(std::move(descriptor));
  }
  return decoded;
}

std::string EncodeWriteResult(uint64_t changed_count) {
  return std::string(reinterpret_cast<const char*>(&changed_count), sizeof(changed_count));
}

StatusOr<uint64_t> DecodeWriteResult(std::string_view result) {
  uint64_t changed_count = 0;
  if (result.size() != sizeof(changed_count)) return Corruption("malformed write result");
  std::memcpy(&changed_count, result.data(), sizeof(changed_count));
  return changed_count;
}

}  // namespace vectron::shard
