#include "shard/apply/command.h"

#include <fmt/format.h>
#include <google/protobuf/arena.h>

#include <bit>
#include <cstring>
#include <utility>

#include "base/check.h"
#include "model/write_codec.h"
#include "vectron/internal/shard.pb.h"

namespace vectron {

// The descriptor is left to the callers.
VECTRON_MAP_PROTO(shard::CommandHeader, internal::ShardCommand) {
  VECTRON_FIELDS(payload_bytes_max, change_bytes_max, scan_bytes_max, range_version, max_mod_index,
                 time_s, quotas);
  VECTRON_FIELD(catalog_version, value.catalog.version);
  VECTRON_FIELD(via_alias, value.catalog.via_alias);
  VECTRON_ENUM_FIELD(counts_exact_usage, value.usage_rule, shard::UsageRule::kEstimate,
                     shard::UsageRule::kExact);
  if (message.has_range() || value.range != HashRange{}) VECTRON_FIELD(range, value.range);
}

}  // namespace vectron

namespace vectron::shard {
namespace {

static_assert(std::endian::native == std::endian::little,
              "results are stored in native byte order");

// Covers the encoding of an entry and its effect, including the filter semantics and the rules of
// shard/apply/scan_bytes.h. Before proposing an entry in a later format, a node must check that the
// cluster version allows it (model/cluster_version.h).
constexpr uint32_t kCommandFormat = 1;

namespace pb = ::vectron::internal;

Status Malformed(std::string_view detail) {
  return Corruption(fmt::format("malformed shard command: {}", detail));
}

pb::ShardCommand CommandWith(const ShardDescriptor& descriptor) {
  pb::ShardCommand command;
  command.set_format(kCommandFormat);
  EncodeDescriptor(descriptor, command.mutable_shard_descriptor());
  return command;
}

Status DecodeFeed(pb::FeedBatch* batch, Command* command) {
  for (pb::ShardCommand& write : *batch->mutable_writes()) {
    StatusOr<WriteOp> op = FromProto<WriteOp>(write);
    if (!op.ok()) return Malformed(std::string(op.status().message()));
    if (std::holds_alternative<AtomicBatch>(*op) || std::holds_alternative<DeleteTenant>(*op)) {
      return Malformed("a feed cannot have this operation");
    }
    if (std::holds_alternative<ChangeIdSet>(*op) && batch->writes_size() > 1) {
      return Malformed("a change to an id set shares its batch");
    }
    command->feed_writes.push_back(*std::move(op));
    write.clear_op();
  }
  command->feed = *batch;
  return OkStatus();
}

}  // namespace

std::string EncodeCommand(const WriteOp& op, const CommandHeader& header) {
  google::protobuf::Arena arena;
  auto* command = google::protobuf::Arena::CreateMessage<pb::ShardCommand>(&arena);
  ToProto(op, command);
  command->set_format(kCommandFormat);
  ToProto(header, command);
  if (header.descriptor != nullptr) {
    EncodeDescriptor(*header.descriptor, command->mutable_shard_descriptor());
  }
  std::string encoded;
  VECTRON_CHECK(command->SerializeToString(&encoded));
  return encoded;
}

std::string EncodeDescriptorCommand(const ShardDescriptorPtr& descriptor, uint64_t seed_id) {
  pb::ShardCommand command = CommandWith(*descriptor);
  command.set_seed_id(seed_id);
  return command.SerializeAsString();
}

std::string EncodeFenceCommand(const Fence& fence, const ShardDescriptor& descriptor,
                               const std::vector<VectorConfig>* desired_vectors,
                               bool is_read_only) {
  pb::ShardCommand command = CommandWith(descriptor);
  command.set_is_read_only(is_read_only);
  command.mutable_fence()->set_by_name(fence.min_version_by_name);
  command.mutable_fence()->set_by_alias(fence.min_version_by_alias);
  if (desired_vectors != nullptr) {
    EncodeDesiredVectors(*desired_vectors, command.mutable_desired_vectors());
  }
  return command.SerializeAsString();
}

std::string EncodeHandoverCommand(pb::Handover handover, const ShardDescriptor& descriptor) {
  pb::ShardCommand command = CommandWith(descriptor);
  *command.mutable_handover() = std::move(handover);
  return command.SerializeAsString();
}

std::string EncodeRetentionCommand(const pb::ChangeRetention& retention,
                                   const ShardDescriptor& descriptor) {
  pb::ShardCommand command = CommandWith(descriptor);
  *command.mutable_retention() = retention;
  return command.SerializeAsString();
}

std::string EncodeFeedCommand(pb::FeedBatch batch, const ShardDescriptor& descriptor,
                              UsageRule usage_rule, uint32_t time_s) {
  pb::ShardCommand command = CommandWith(descriptor);
  command.set_time_s(time_s);
  command.set_counts_exact_usage(usage_rule == UsageRule::kExact);
  *command.mutable_feed() = std::move(batch);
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
    StatusOr<WriteOp> op = FromProto<WriteOp>(*message);
    if (!op.ok()) return Malformed(std::string(op.status().message()));
    decoded.op = *std::move(op);
  }
  CommandHeader& header = decoded.header;
  if (const Status read = FromProto(*message, &header); !read.ok())
    return Malformed(std::string(read.message()));
  decoded.seed_id = message->seed_id();
  decoded.is_read_only = message->is_read_only();
  if (message->has_retention()) decoded.retention = message->retention();
  if (message->has_handover()) decoded.handover = message->handover();
  if (message->has_feed()) VECTRON_RETURN_IF_ERROR(DecodeFeed(message->mutable_feed(), &decoded));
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

StatusOr<uint64_t> DecodeWriteResult(std::string_view result, std::vector<uint64_t>* step_counts) {
  if (result.empty() || result.size() % sizeof(uint64_t) != 0)
    return Corruption("malformed write result");
  uint64_t total = 0;
  for (uint64_t count = 0; !result.empty(); result.remove_prefix(sizeof(count))) {
    std::memcpy(&count, result.data(), sizeof(count));
    if (step_counts != nullptr) step_counts->push_back(count);
    total += count;
  }
  return total;
}

}  // namespace vectron::shard
