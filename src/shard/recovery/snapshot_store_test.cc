#include "shard/recovery/snapshot_store.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstring>
#include <filesystem>
#include <limits>

#include "model/limits.h"
#include "shard/store/store.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

class SnapshotStoreTest : public ShardFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(Start());
    Random random(1);
    std::vector<Point> points;
    for (uint64_t id = 0; id < 20; ++id) points.push_back(MakePoint(PointId(id), &random));
    ASSERT_EQ(Upsert(points).status(), OkStatus());
    ASSERT_EQ(shard_->SaveSnapshot(snapshot_).status(), OkStatus());
  }

  Status PrepareForImport() {
    VECTRON_ASSIGN_OR_RETURN(const auto store,
                             SnapshotStore::Open(snapshot_, options_.descriptor, resources_));
    return store->PrepareForImport(&SystemRuntime());
  }

  const std::string snapshot_ = dir_.Join("snapshot");
};

TEST_F(SnapshotStoreTest, PrepareForImportKeepsAllPoints) {
  ASSERT_EQ(PrepareForImport(), OkStatus());
  ASSERT_EQ(shard_->RestoreSnapshot(snapshot_), OkStatus());
  ExpectEqualToModel();
}

TEST_F(SnapshotStoreTest, RejectsAStoredVectorThatIsNotFinite) {
  {
    Store::Options options;
    options.dir = snapshot_ + "/store";
    options.write_buffer_bytes = 1 << 20;
    const std::unique_ptr<Store> store = Store::Open(options, resources_).value();
    const auto it = store->database().NewIterator(Store::kVectors, {});
    it->SeekToFirst();
    ASSERT_TRUE(it->Valid());
    std::string value(it->value());
    const float forged = std::numeric_limits<float>::quiet_NaN();
    ASSERT_GE(value.size(), sizeof(forged));
    std::memcpy(value.data() + value.size() - sizeof(forged), &forged, sizeof(forged));
    storage::WriteBatch batch(store->database());
    batch.Put(Store::kVectors, it->key(), value);
    ASSERT_EQ(store->database().Write(batch), OkStatus());
    ASSERT_EQ(store->database().Flush(), OkStatus());
  }
  const Status status = PrepareForImport();
  EXPECT_EQ(ReasonOf(status), Reason::kCorruption);
  EXPECT_THAT(status.ToString(), ::testing::HasSubstr("not finite"));
}

TEST_F(SnapshotStoreTest, RejectsNumbersThatDoNotMatchThePoints) {
  // Each tag has one of the store's three views of the numbers.
  for (const std::string tag : {"I", "L", "N"}) {
    std::filesystem::remove_all(snapshot_);
    ASSERT_EQ(shard_->SaveSnapshot(snapshot_).status(), OkStatus());
    {
      Store::Options options;
      options.dir = snapshot_ + "/store";
      options.write_buffer_bytes = 1 << 20;
      const std::unique_ptr<Store> store = Store::Open(options, resources_).value();
      const auto it = store->database().NewIterator(Store::kNumbers, KeysWithPrefix(tag, nullptr));
      it->SeekToFirst();
      ASSERT_TRUE(it->Valid());
      std::string value(it->value());
      tag == "L" ? value.front() ^= 3 : value.back() ^= 3;
      storage::WriteBatch batch(store->database());
      batch.Put(Store::kNumbers, it->key(), value);
      ASSERT_EQ(store->database().Write(batch), OkStatus());
      ASSERT_EQ(store->database().Flush(), OkStatus());
    }
    EXPECT_EQ(ReasonOf(PrepareForImport()), Reason::kCorruption) << tag;
  }
}

TEST_F(SnapshotStoreTest, RejectsAPayloadThatExceedsTheNestingLimit) {
  const std::string payload = "{\"a\":" + std::string(2 * kPayloadDepthMax, '[') +
                              std::string(2 * kPayloadDepthMax, ']') + "}";
  ASSERT_EQ(Upsert({{PointId(100), {}, payload}}).status(), OkStatus());
  std::filesystem::remove_all(snapshot_);
  ASSERT_EQ(shard_->SaveSnapshot(snapshot_).status(), OkStatus());
  EXPECT_EQ(ReasonOf(PrepareForImport()), Reason::kCorruption);
}

}  // namespace
}  // namespace vectron::shard
