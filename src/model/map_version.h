#pragma once

#include <cstdint>

namespace vectron {

// When the placement driver's Raft group is recovered from quorum loss, the cluster map version is
// raised by this much, to skip the versions that the lost majority may have used (docs/adr/0064).
// Shards detect a recovery by this jump when they apply log entries, so the value must not change.
inline constexpr uint64_t kRecoveryVersionGap = 1'000'000'000;

}  // namespace vectron
