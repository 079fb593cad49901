#pragma once

#include <cstdint>

// What other nodes need to know about the levels of a MemoryGovernor (memory_governor.h).

namespace vectron {

// How close a process is to its memory limit. The numeric values are sent to peers and must not
// change.
enum class MemoryPressure : uint8_t {
  kNormal = 0,
  kFull = 1,      // Writes that add data wait or are rejected.
  kCritical = 2,  // In addition, lagging replicas on this node stop catching up with their leaders.
};

// Returns the soft limit of a MemoryGovernor that has this high watermark.
constexpr uint64_t SoftLimitOf(uint64_t high_watermark_bytes) {
  return high_watermark_bytes / 10 * 9;
}

}  // namespace vectron
