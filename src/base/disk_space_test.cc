#include "base/disk_space.h"

#include <gtest/gtest.h>

namespace vectron {
namespace {

constexpr uint64_t kMiB = 1 << 20;

Reason RejectionReason(const DiskSpaceGuard& guard, DiskSpaceUse use) {
  return ReasonOf(guard.Check(use));
}

// kAddData is a write that adds data, kDeleteData is a delete, and kEssential is a small write that
// the process needs in order to start or to free space. Update takes the current free space and
// returns true if the set of rejected writes changed.
TEST(DiskSpaceGuardTest, RejectsAdditionsThenDeletesButNeverEssentialWrites) {
  DiskSpaceGuard guard(/*reserve_bytes=*/512 * kMiB, "/data");
  EXPECT_TRUE(guard.Check(DiskSpaceUse::kAddData).ok());  // No measurement yet.
  EXPECT_FALSE(guard.Update(512 * kMiB));
  EXPECT_TRUE(guard.Check(DiskSpaceUse::kAddData).ok());

  EXPECT_TRUE(guard.Update(512 * kMiB - 1));
  EXPECT_EQ(RejectionReason(guard, DiskSpaceUse::kAddData), Reason::kDiskFull);
  EXPECT_TRUE(guard.Check(DiskSpaceUse::kDeleteData).ok());
  EXPECT_FALSE(guard.Update(128 * kMiB));
  EXPECT_TRUE(guard.Check(DiskSpaceUse::kDeleteData).ok());

  EXPECT_TRUE(guard.Update(128 * kMiB - 1));
  EXPECT_EQ(RejectionReason(guard, DiskSpaceUse::kDeleteData), Reason::kDiskFull);
  EXPECT_FALSE(guard.Update(0));
  EXPECT_TRUE(guard.Check(DiskSpaceUse::kEssential).ok());
}

TEST(DiskSpaceGuardTest, AdditionsResumeOnlyWhenFreeSpaceIsWellAboveReserve) {
  DiskSpaceGuard guard(512 * kMiB, "/data");
  guard.Update(0);
  EXPECT_TRUE(guard.Update(575 * kMiB));  // Deletes are accepted again.
  EXPECT_TRUE(guard.is_low());
  EXPECT_EQ(RejectionReason(guard, DiskSpaceUse::kAddData), Reason::kDiskFull);
  EXPECT_TRUE(guard.Update(576 * kMiB));
  EXPECT_FALSE(guard.is_low());
  EXPECT_TRUE(guard.Check(DiskSpaceUse::kAddData).ok());
  EXPECT_FALSE(guard.Update(520 * kMiB));
  EXPECT_TRUE(guard.Check(DiskSpaceUse::kAddData).ok());
}

TEST(DiskSpaceGuardTest, ErrorMentionsPathFreeSpaceRequiredSpaceAndFlag) {
  DiskSpaceGuard guard(512 * kMiB, "/data");
  guard.Update(100 * kMiB);
  const std::string growth(guard.Check(DiskSpaceUse::kAddData).message());
  for (const char* part : {"100 MiB", "/data", "--disk-reserve-bytes", "576 MiB"}) {
    EXPECT_NE(growth.find(part), std::string::npos) << part << " in " << growth;
  }
  const std::string removal(guard.Check(DiskSpaceUse::kDeleteData).message());
  EXPECT_NE(removal.find("128 MiB"), std::string::npos) << removal;
}

TEST(DiskSpaceGuardTest, ZeroReserveRejectsNothing) {
  DiskSpaceGuard guard(0, "/data");
  EXPECT_FALSE(guard.Update(0));
  EXPECT_TRUE(guard.Check(DiskSpaceUse::kAddData).ok());
}

}  // namespace
}  // namespace vectron
