#pragma once

#include <cstdint>

#include "model/data_ops.h"
#include "model/payload/filter_ref.h"

// The size rules that keep a small write from stalling its shard (ADR 49). Each function returns
// the "scan bytes" that a write counts for one point with a payload of `payload_bytes`. A write
// whose total exceeds CommandHeader::scan_bytes_max is rejected.
//
// The rules are part of the log format, because all replicas must reject the same writes. They
// therefore look only at the log entry and at the payload's size. They assume the worst payload of
// that size, and do not depend on how filters and payload edits are implemented.

namespace vectron::shard {

// For testing a write's condition, which must be a valid filter and may be empty.
uint64_t ScanBytes(const FilterRef& condition, uint64_t payload_bytes);
// `result_bytes_max` is the limit that is passed to MergeIntoPayload.
uint64_t ScanBytes(const SetPayload& op, uint64_t payload_bytes, uint64_t result_bytes_max);
uint64_t ScanBytes(const DeletePayloadKeys& op, uint64_t payload_bytes);

}  // namespace vectron::shard
