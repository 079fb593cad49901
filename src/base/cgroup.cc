#include "base/cgroup.h"

#include <absl/strings/str_split.h>

#include <algorithm>
#include <fstream>
#include <vector>

namespace vectron {
namespace {

// Values of at least this size mean "unlimited", which cgroup v1 reports as INT64_MAX rounded down
// to a multiple of the page size.
constexpr int64_t kUnlimitedMin = int64_t{1} << 62;

// Reads a file of whitespace-separated numbers and returns the one at index `position`. Returns
// nullopt for "max", -1 and the other values that mean unlimited.
std::optional<uint64_t> ReadLimit(const std::string& path, int position = 0) {
  std::ifstream file(path);
  int64_t value = 0;
  for (int i = 0; i <= position; ++i) file >> value;
  if (!file || value <= 0 || value >= kUnlimitedMin) return std::nullopt;
  return value;
}

// Lowers `limits` to the limits of the cgroup at `directory`, where those are stricter.
void TightenLimits(const std::string& directory, CgroupLimits* limits) {
  for (const char* name : {"/memory.max", "/memory.limit_in_bytes"}) {
    if (const auto bytes = ReadLimit(directory + name)) {
      limits->memory_bytes = std::min(*bytes, limits->memory_bytes.value_or(*bytes));
    }
  }
  auto quota = ReadLimit(directory + "/cpu.max");
  auto period = ReadLimit(directory + "/cpu.max", 1);
  if (!quota) {
    quota = ReadLimit(directory + "/cpu.cfs_quota_us");
    period = ReadLimit(directory + "/cpu.cfs_period_us");
  }
  if (quota && period) {
    const double cores = static_cast<double>(*quota) / static_cast<double>(*period);
    limits->cpu_cores = std::min(cores, limits->cpu_cores.value_or(cores));
  }
}

}  // namespace

CgroupLimits ReadCgroupLimits(const std::string& root) {
  CgroupLimits limits;
  std::ifstream memberships(root + "/proc/self/cgroup");
  for (std::string line; std::getline(memberships, line);) {
    // "id:controllers:path"; the controller list is empty for v2.
    const std::vector<std::string> fields = absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (fields.size() != 3 || !fields[2].starts_with('/')) continue;
    const std::vector<std::string> controllers = absl::StrSplit(fields[1], ',');
    for (const std::string& controller : controllers) {
      const std::string mount = root + "/sys/fs/cgroup/" + controller;
      // Read the limits of the cgroup and all its ancestors, including the mount point. In a
      // container without a cgroup namespace, /proc/self/cgroup shows the path on the host, and the
      // container's own limits are found at the mount point.
      for (std::string path = fields[2]; !path.empty(); path.resize(path.rfind('/'))) {
        TightenLimits(mount + path, &limits);
      }
      TightenLimits(mount, &limits);
    }
  }
  return limits;
}

}  // namespace vectron
