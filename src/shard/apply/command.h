#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/data_ops.h"
#include "model/fence.h"
#include "model/limits.h"
#include "shard/store/shard_descriptor.h"
#include "shard/store/usage_rule.h"
#include "vectron/internal/shard.pb.h"

// Encoding of a shard's Raft log entries and their results (vectron/internal/shard.proto).

namespace vectron::shard {

// Parameters stored in a log entry alongside the write, so that all replicas apply it identically.
struct CommandHeader {
  // Maximum size to which SetPayload or OverwritePayload may grow a payload.
  uint64_t payload_bytes_max = Limits{}.payload_bytes_max;
  // Maximum total size of the payloads written by one payload or vector update. Not enforced if the
  // update writes only one point. Vector updates count because they rewrite their points' payloads.
  uint64_t change_bytes_max = Limits{}.request_bytes_max;
  // Maximum number of bytes that the write may scan (shard/apply/scan_bytes.h). A write that would
  // exceed it fails with LIMIT_EXCEEDED and changes nothing.
  uint64_t scan_bytes_max = Limits{}.write_scan_bytes_max;
  // Version of the shard's hash range that was used to route the write. On a mismatch the write
  // fails with STALE_EPOCH. 0 disables the check.
  uint64_t range_version = 0;
  // If nonzero, the write skips points that do not exist and points that were modified after this
  // log index. Does not apply to upserts.
  uint64_t max_mod_index = 0;
  // The shard's descriptor if the log may not contain it yet, otherwise null.
  ShardDescriptorPtr descriptor;
  // Version of the cluster map that was used to route the write. When the entry is applied, this is
  // checked against the shard's fence: the minimum version that the shard accepts (model/fence.h).
  CatalogLookup catalog = {};
  HashRange range = {};                  // See cluster::WriteRequest::range.
  std::vector<TenantUsage> quotas = {};  // See cluster::WriteRequest::quotas.
  uint32_t time_s = 0;                   // See RecordHeader::written_at_s.
  UsageRule usage_rule = UsageRule::kEstimate;
};

struct Command {
  std::optional<WriteOp> op;  // Unset unless the entry is a client's write.
  CommandHeader header;
  std::optional<Fence> fence = {};  // Mutually exclusive with `op`.
  // The collection's vector fields as of the cluster map version in `fence`.
  std::optional<std::vector<VectorConfig>> desired_vectors = {};
  bool is_read_only = false;  // As of that version too.
  // The steps of feeds. `feed_writes` has the operations of the batch's `writes`.
  std::optional<internal::ChangeRetention> retention = {};
  std::optional<internal::Handover> handover = {};
  std::optional<internal::FeedBatch> feed = {};
  std::vector<WriteOp> feed_writes = {};
  uint64_t seed_id = 0;  // See EncodeDescriptorCommand.
};

// Encodes a validated write as a log entry.
std::string EncodeCommand(const WriteOp& op, const CommandHeader& header = {});
// Encodes an entry that carries only the descriptor. Every replica records its state hash when it
// applies such an entry, so that VerifyShard can compare replicas at the same log index. If
// `seed_id` is nonzero, the replicas also call their MarkerHook with that id.
std::string EncodeDescriptorCommand(const ShardDescriptorPtr& descriptor, uint64_t seed_id = 0);
// Encodes an entry that raises the shard's fence, so that requests routed with an older cluster map
// are rejected. The entry may be the first command in the log, so it carries the descriptor. If
// `desired_vectors` is not null, the shard also adds and removes vector fields to match that list.
std::string EncodeFenceCommand(const Fence& fence, const ShardDescriptor& descriptor,
                               const std::vector<VectorConfig>* desired_vectors = nullptr,
                               bool is_read_only = false);

// These entries carry the descriptor too.
std::string EncodeHandoverCommand(internal::Handover handover, const ShardDescriptor& descriptor);
std::string EncodeRetentionCommand(const internal::ChangeRetention& retention,
                                   const ShardDescriptor& descriptor);
std::string EncodeFeedCommand(internal::FeedBatch batch, const ShardDescriptor& descriptor,
                              UsageRule usage_rule = UsageRule::kEstimate, uint32_t time_s = 0);

// Returns CORRUPTION for malformed input and INCOMPATIBLE_FORMAT for an entry written by a newer
// version.
StatusOr<Command> DecodeCommand(std::string_view command);

// Encodes the result of a write: the number of points changed. The result of an AtomicBatch is
// that of each step, concatenated.
std::string EncodeWriteResult(uint64_t changed_count);
// Returns the sum. If `step_counts` is not null, it receives each number.
StatusOr<uint64_t> DecodeWriteResult(std::string_view result,
                                     std::vector<uint64_t>* step_counts = nullptr);

}  // namespace vectron::shard
