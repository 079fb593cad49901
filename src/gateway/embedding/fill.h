#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <string>

#include "base/task.h"
#include "gateway/data_gateway.h"

namespace vectron::gateway {

class Core;

inline constexpr uint32_t kFillPointsMax = 1'000;

// The TextHash of texts that their model has rejected, so that they are not sent again.
using RejectedTexts = absl::flat_hash_set<uint64_t>;

// Implements Gateway::Fill, which is also the step that a write and the backfill take to bring
// derived vectors up to date. It needs no coordination with other writers, because a shard drops a
// vector whose text has changed since it was read.
//
// `gateway` must be the one that owns `core`, and `options` must have a deadline. `rejected` may be
// null. Otherwise, its texts count as rejected without a reason, and new rejections are added to
// it.
Task<FillResult> FillPage(Core* core, DataGateway* gateway, std::string collection,
                          FillRequest request, RequestOptions options, RejectedTexts* rejected);

}  // namespace vectron::gateway
