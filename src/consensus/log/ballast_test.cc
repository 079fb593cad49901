#include "consensus/log/ballast.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "consensus/testing/fake_log_file_system.h"

namespace vectron::consensus {
namespace {

using vectron::testing::FakeLogFileSystem;

constexpr uint64_t kMiB = 1 << 20;

// A ballast is a preallocated file that is deleted to free space when the disk is full. Its size is
// 1/32 of the constructor's `reserve_bytes` argument, up to 8 MiB.
TEST(BallastTest, IsAllocatedOnceSurvivesReopenAndIsReleasedWhenDiskIsFull) {
  FakeLogFileSystem disk;
  disk.SetFreeBytes(100 * kMiB);
  Ballast ballast("log/ballast", 128 * kMiB, &disk);
  EXPECT_FALSE(ballast.is_allocated());
  ballast.Allocate();
  ballast.Allocate();
  EXPECT_TRUE(ballast.is_allocated());
  EXPECT_EQ(disk.GetSpace("log")->free_bytes, 96 * kMiB);

  Ballast reopened("log/ballast", 128 * kMiB, &disk);
  EXPECT_TRUE(reopened.is_allocated());
  reopened.ReleaseIfFull();
  EXPECT_TRUE(reopened.is_allocated());
  disk.SetFreeBytes(1);
  reopened.ReleaseIfFull();
  EXPECT_FALSE(reopened.is_allocated());
  EXPECT_EQ(disk.GetSpace("log")->free_bytes, 4 * kMiB + 1);
}

TEST(BallastTest, FailedAllocationCanBeRetried) {
  FakeLogFileSystem disk;
  Ballast ballast("log/ballast", 128 * kMiB, &disk);
  disk.FailAfter(0);
  ballast.Allocate();
  EXPECT_FALSE(ballast.is_allocated());
  EXPECT_TRUE(disk.Files().empty());
  disk.FailAfter(1);
  ballast.Allocate();
  EXPECT_TRUE(ballast.is_allocated());
}

TEST(BallastTest, SizeIsCappedAndZeroReserveBytesCreatesNoFile) {
  FakeLogFileSystem disk;
  EXPECT_EQ(Ballast("log/ballast", uint64_t{1} << 40, &disk).size_bytes(), 8 * kMiB);
  Ballast none("log/ballast", 0, &disk);
  none.Allocate();
  EXPECT_FALSE(none.is_allocated());
  EXPECT_TRUE(disk.Files().empty());
}

TEST(BallastTest, SystemFileSystemAllocatesOrReturnsError) {
  const std::string dir = ::testing::TempDir() + "ballast_test";
  std::filesystem::remove_all(dir);
  ASSERT_TRUE(SystemLogFileSystem().CreateDir(dir).ok());
  const Status allocated = SystemLogFileSystem().Allocate(dir + "/small", kMiB);
  if (allocated.ok()) {
    EXPECT_EQ(std::filesystem::file_size(dir + "/small"), kMiB);
  } else {
    EXPECT_EQ(ReasonOf(allocated), Reason::kUnsupported) << allocated;
  }
  const Status rejected = SystemLogFileSystem().Allocate(dir + "/huge", uint64_t{1} << 62);
  EXPECT_FALSE(rejected.ok());
  EXPECT_FALSE(std::filesystem::exists(dir + "/huge"));
  std::filesystem::remove_all(dir);
}

}  // namespace
}  // namespace vectron::consensus
