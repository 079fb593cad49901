#pragma once

#include <cstdint>

namespace vectron {

// When the placement driver's Raft group is recovered from quorum loss, the cluster map version is
// raised by this much, to skip the versions that the lost majority may have used (docs/adr/0064).
// The value must never change: shards use it to detect a recovery while they apply log entries, and
// replicas that run different builds must apply each entry identically.
inline constexpr uint64_t kRecoveryVersionGap = 1'000'000'000;

}  // namespace vectron
