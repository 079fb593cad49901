#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace vectron {

// Resource limits of a Linux control group. An empty field means unlimited.
struct CgroupLimits {
  std::optional<double> cpu_cores;  // CPU quota divided by its period; may be less than 1
  std::optional<uint64_t> memory_bytes;
};

// Returns the tightest limits of this process's cgroup and its visible ancestors, for cgroup v1
// or v2. A limit whose cgroup file is missing or malformed is ignored. Reads several files on every
// call. `root` is prepended to all file paths, so that tests can supply fake files.
CgroupLimits ReadCgroupLimits(const std::string& root = "");

}  // namespace vectron
