#include "base/cgroup.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>

#include "base/testing/temp_dir.h"

namespace vectron {
namespace {

CgroupLimits LimitsFrom(const std::map<std::string, std::string>& files) {
  const testing::TempDir root;
  for (const auto& [name, content] : files) {
    const std::filesystem::path path = root.path() + name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << content << "\n";
  }
  return ReadCgroupLimits(root.path());
}

TEST(CgroupTest, TightestAncestorLimitsApplyUnderV2) {
  const CgroupLimits limits = LimitsFrom({{"/proc/self/cgroup", "0::/pod/app"},
                                          {"/sys/fs/cgroup/pod/memory.max", "1000"},
                                          {"/sys/fs/cgroup/pod/cpu.max", "max 100000"},
                                          {"/sys/fs/cgroup/pod/app/memory.max", "2000"},
                                          {"/sys/fs/cgroup/pod/app/cpu.max", "150000 100000"}});
  EXPECT_EQ(limits.memory_bytes, 1000u);
  EXPECT_EQ(limits.cpu_cores, 1.5);
}

TEST(CgroupTest, V1ContainerFindsItsLimitsAtTheMountPoint) {
  const CgroupLimits limits =
      LimitsFrom({{"/proc/self/cgroup", "4:memory:/host/app\n3:cpu,cpuacct:/host/app"},
                  {"/sys/fs/cgroup/memory/memory.limit_in_bytes", "4096"},
                  {"/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "50000"},
                  {"/sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000"}});
  EXPECT_EQ(limits.memory_bytes, 4096u);
  EXPECT_EQ(limits.cpu_cores, 0.5);
}

TEST(CgroupTest, UnlimitedAndMalformedValuesSetNoLimit) {
  const CgroupLimits limits =
      LimitsFrom({{"/proc/self/cgroup", "4:memory:/\n3:cpu:/\ngarbage\n0::/"},
                  {"/sys/fs/cgroup/memory.max", "max"},
                  {"/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712"},
                  {"/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1"},
                  {"/sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000"}});
  EXPECT_FALSE(limits.memory_bytes.has_value());
  EXPECT_FALSE(limits.cpu_cores.has_value());
}

}  // namespace
}  // namespace vectron
