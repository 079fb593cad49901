#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/data_ops.h"
#include "common/error.h"
#include "common/fence.h"
#include "common/json_object.h"
#include "common/limits.h"
#include "common/payload/filter.h"
#include "shard/description.h"

// What a shard's log entries and their results hold (vectron/internal/shard.proto).

namespace vectron::shard {

// What an entry says besides the write, so that every replica comes to the same end.
struct CommandTerms {
  // What a payload may grow to by a SetPayload or OverwritePayload.
  uint64_t payload_bytes_max = Limits{}.payload_bytes_max;
  // What the payloads of several points may have together after a SetPayload,
  // OverwritePayload or DeletePayloadKeys, or have where their vectors are changed.
  uint64_t change_bytes_max = Limits{}.request_bytes_max;
  // Work units (common/budget.h) that applying it may take; beyond them it fails with
  // LIMIT_EXCEEDED and changes nothing. Unlimited in entries of older formats.
  uint64_t work_max = UINT64_MAX;
  // By which version of the shard's range the write was routed: it fails with STALE_EPOCH at
  // another. 0: at none.
  uint64_t range_version = 0;
  // Points that were written after this log index are left out, and so are those that are not
  // there. 0: none is. Not of an upsert.
  uint64_t not_after = 0;
  // What the shard is, while its log may not say so yet; else null.
  DescriptionPtr description;
  // Checked against the fence at apply time.
  CatalogStamp catalog = {};
};

struct Command {
  std::optional<WriteOp> op;  // there may be nothing but a description
  CommandTerms terms;
  NullMember null_member = NullMember::kRemoves;           // of a SetPayload
  FilterVersion filter_version = FilterVersion::kCurrent;  // of the condition, if any
  std::optional<Fence> fence = {};                         // instead of `op`
};

// The log entry of a write that was validated.
std::string EncodeCommand(const WriteOp& op, const CommandTerms& terms = {});
// One that only says what the shard is: a mark for Shard::Verify, too.
std::string EncodeDescriptionCommand(const DescriptionPtr& description);
// Raises the fence. It may be the first command in the log, so it carries the description.
std::string EncodeFenceCommand(const Fence& fence, const Description& description);

// CORRUPTION for what EncodeCommand cannot have made, INCOMPATIBLE_FORMAT for what a
// newer version made.
StatusOr<Command> DecodeCommand(std::string_view command);

// The result of applying a write: how many points changed.
std::string EncodeOutcome(uint64_t changed_count);
StatusOr<uint64_t> DecodeOutcome(std::string_view outcome);

}  // namespace vectron::shard
