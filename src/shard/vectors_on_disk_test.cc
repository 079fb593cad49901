#include <gtest/gtest.h>

#include "base/testing/file_size_limit.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

class VectorsOnDiskTest : public ShardFixture {
 protected:
  VectorsOnDiskTest() {
    options_.description.vectors[0].on_disk = true;
    options_.description.vectors[0].dimension = 2048;  // 8 KiB
  }

  UpsertPoints Points(uint64_t first, uint64_t count) {
    UpsertPoints op;
    for (uint64_t id = first; id < first + count; ++id) {
      op.points.push_back(MakePoint(PointId(id), &random_));
    }
    return op;
  }

  Random random_{3};
};

TEST_F(VectorsOnDiskTest, SurviveRestartWithAndWithoutCheckpoint) {
  Start();
  ASSERT_TRUE(Write(Points(0, 200)).ok());
  ASSERT_TRUE(Write(Points(100, 50)).ok());
  ASSERT_TRUE(Write(DeletePoints{{PointId(7), PointId(120)}}).ok());
  ExpectEqualToModel();
  Kill();
  Start();
  ExpectEqualToModel();
  MakeDurable();
  ASSERT_TRUE(Write(Points(190, 20)).ok());
  Kill();
  Start();
  ExpectEqualToModel();
}

// The index must accept whatever the store accepted, so its disk space is reserved first.
TEST_F(VectorsOnDiskTest, WriteOnFullDiskChangesNothingAndIsAppliedLater) {
  Start();
  ASSERT_TRUE(Write(Points(0, 100)).ok());
  {
    const testing::ScopedFileSizeLimit full(1 << 20);
    EXPECT_EQ(ReasonOf(Write(Points(50, 400)).status()), Reason::kDiskFull);
    EXPECT_EQ(shard_->AppliedIndex(), LogIndex(1));
    EXPECT_EQ(shard_->Stats().point_count, 100u);
    EXPECT_EQ(ReasonOf(ApplyLog(2, 2).status()), Reason::kDiskFull);
  }
  const auto applied = ApplyLog(2, 2);
  ASSERT_TRUE(applied.ok()) << applied.status();
  EXPECT_TRUE(applied->front().ok());
  ExpectEqualToModel();
}

// Deletes free space, so they must not reserve any.
TEST_F(VectorsOnDiskTest, PointsAreDeletedOnAFullDisk) {
  Start();
  ASSERT_TRUE(Write(Points(0, 100)).ok());
  const testing::ScopedFileSizeLimit full(1 << 16);
  const auto deleted = Write(DeletePoints{{PointId(3)}});
  EXPECT_TRUE(deleted.ok()) << deleted.status();
  EXPECT_EQ(shard_->Stats().point_count, 99u);
}

}  // namespace
}  // namespace vectron::shard
