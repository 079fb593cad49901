// Tests adding, removing and reconfiguring a shard's vector fields (the named vectors in the
// collection's schema). The shard's copy of the schema is called its descriptor.

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/runtime.h"
#include "model/map_version.h"
#include "model/testing/json_filter.h"
#include "shard/apply/command.h"
#include "shard/maintenance/compaction.h"
#include "shard/maintenance/verification.h"
#include "shard/recovery/snapshot_store.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

class VectorChangeTest : public ShardFixture {
 protected:
  VectorChangeTest() {
    options_.descriptor.vectors = {{.name = "a", .dimension = 2}, {.name = "b", .dimension = 2}};
    desired_ = options_.descriptor.vectors;
  }

  consensus::ApplyResult Append(std::string command) {
    log_.push_back({{}, std::move(command)});
    auto results = ApplyLog(last().value(), last().value());
    EXPECT_TRUE(results.ok()) << results.status();
    return results.ok() ? results->front() : consensus::ApplyResult(results.status());
  }
  // Applies a fence (model/fence.h), the log entry that announces a metadata change. It tells the
  // shard that `desired_` lists the vector fields as of version `map_version` of the cluster map.
  void CommitFence(uint64_t map_version) {
    EXPECT_TRUE(Append(EncodeFenceCommand({map_version, map_version}, *shard_->applied().descriptor,
                                          &desired_))
                    .ok());
  }
  static PointId IdOf(int number) { return PointId("p" + std::to_string(number)); }
  bool Put(int first, int end, const std::vector<std::string>& names) {
    UpsertPoints op;
    for (int i = first; i < end; ++i) {
      Point& point = op.points.emplace_back();
      point.id = IdOf(i);
      for (const std::string& name : names)
        point.vectors.push_back({name, {static_cast<float>(i), 1}});
    }
    return Append(EncodeCommand(op)).ok();
  }
  // Returns the number of points that a search finds, or -1 if it fails.
  int HitCount(const std::string& name) const {
    SearchQuery query{.vector_name = name, .vector = {0, 0}, .k = 1000};
    query.params.set_exact(true);
    const auto hits = SearchIn(*shard_, query, {});
    return hits.ok() ? static_cast<int>(hits->size()) : -1;
  }
  void ExpectHashIsValid() const {
    EXPECT_EQ(VerifyContents(*shard_->loaded_state(), [] { return OkStatus(); }), OkStatus());
  }

  std::vector<VectorConfig> desired_;
};

TEST_F(VectorChangeTest, RecreatedFieldStartsEmpty) {
  Start();
  ASSERT_TRUE(Put(0, 10, {"a", "b"}));
  ASSERT_TRUE(Put(10, 15, {"b"}));
  MakeDurable();
  // Simulate removing "b" and adding it again. The shard sees only the new `added_version`.
  desired_[1].added_version = 7;
  CommitFence(7);
  EXPECT_EQ(HitCount("b"), 0);
  EXPECT_EQ(shard_->applied().garbage.vector_count, 15u);
  ASSERT_TRUE(Append(EncodeCommand(SetPayload{{IdOf(1), IdOf(11)}, R"({"x":1})"})).ok());
  ASSERT_TRUE(Put(12, 13, {"b"}));
  CommitFence(8);
  const auto check = [&] {
    EXPECT_EQ(HitCount("a"), 10);
    EXPECT_EQ(HitCount("b"), 1);
    EXPECT_EQ(CountIn(*shard_, {}).value(), 15u);
    EXPECT_EQ(CountIn(*shard_, JsonFilter(R"({"must":{"has_vector":"b"}})")).value(), 1u);
    size_t vector_count = 0;
    for (const Record& record : ScrollAll(*shard_)) vector_count += record.vectors.size();
    EXPECT_EQ(vector_count, 11u);
    ExpectHashIsValid();
  };
  check();
  const StateHash hash = shard_->applied().hash;
  LosePower();
  Start();
  check();
  EXPECT_TRUE(shard_->applied().hash == hash);

  ASSERT_TRUE(shard_->SaveSnapshot(dir_.Join("snapshot")).ok());
  Kill();
  Start();
  check();
  ASSERT_TRUE(shard_->RestoreSnapshot(dir_.Join("snapshot")).ok());
  check();
}

TEST_F(VectorChangeTest, FieldCanBeReplacedRepeatedlyAndOldFencesAreIgnored) {
  Start();
  for (uint64_t version = 1; version <= 2 * kVectorFieldsMax; ++version) {
    const std::string previous = desired_[1].name;
    desired_[1].name = "v" + std::to_string(version);
    desired_[1].added_version = version;
    CommitFence(version);
    EXPECT_EQ(HitCount(previous), -1);
    EXPECT_FALSE(Put(0, 1, {previous}));
    EXPECT_EQ(HitCount(desired_[1].name), 0);
    ASSERT_TRUE(Put(0, 3, {desired_[1].name}));
  }
  const std::string name = desired_[1].name;
  desired_.pop_back();
  CommitFence(3);
  EXPECT_EQ(HitCount(name), 3);
  CommitFence(100);
  ASSERT_TRUE(shard_->Close().ok());
  Kill();
  Start();
  EXPECT_EQ(HitCount(name), -1);
  EXPECT_EQ(shard_->Stats().point_count, 3u);
  ExpectHashIsValid();
}

TEST_F(VectorChangeTest, CompactsAndExportsAfterAFieldIsRemoved) {
  Start();
  ASSERT_TRUE(Put(0, 200, {"a", "b"}));
  IndexAllVectors();
  desired_.erase(desired_.begin());
  CommitFence(1);
  std::atomic<bool> cancelled{false};
  Compaction compaction(shard_.get(), &cancelled);
  ASSERT_TRUE(compaction.Run().ok());
  ASSERT_TRUE(compaction.Commit().ok());
  EXPECT_TRUE(shard_->applied().garbage.empty());
  EXPECT_EQ(HitCount("b"), 200);

  const std::string dir = dir_.Join("snapshot");
  ASSERT_TRUE(shard_->SaveSnapshot(dir).ok());
  EXPECT_FALSE(SnapshotStore::Open(dir, options_.descriptor, resources_).ok());
  const auto store = SnapshotStore::Open(dir, {.vectors = desired_}, resources_);
  ASSERT_TRUE(store.ok()) << store.status();
  EXPECT_TRUE((*store)
                  ->PrepareForImport(&SystemRuntime())
                  .ok());  // fails if vectors of the removed field remain
}

TEST_F(VectorChangeTest, DescriptorInTheLogOverridesTheOneThatTheReplicaWasCreatedWith) {
  const auto original = std::make_shared<const ShardDescriptor>(options_.descriptor);
  options_.descriptor.vectors.pop_back();
  Start();
  ASSERT_TRUE(Append(EncodeDescriptorCommand(original)).ok());
  ASSERT_TRUE(Put(0, 3, {"a", "b"}));
  EXPECT_EQ(HitCount("b"), 3);
}

TEST_F(VectorChangeTest, ReplicaCreatedWithAnAddedFieldKeepsItsVectors) {
  desired_[1].added_version = 7;
  options_.descriptor.vectors = desired_;
  Start();
  ASSERT_TRUE(Put(0, 3, {"a", "b"}));
  CommitFence(7);
  EXPECT_EQ(HitCount("b"), 3);
}

TEST_F(VectorChangeTest, FenceWithoutFieldChangesKeepsTheDescriptor) {
  Start();
  ASSERT_TRUE(Put(0, 3, {"a", "b"}));
  const ShardDescriptorPtr before = shard_->applied().descriptor;
  CommitFence(1);
  CommitFence(kRecoveryVersionGap + 1);
  EXPECT_TRUE(shard_->applied().descriptor == before);
}

// A jump of kRecoveryVersionGap in the cluster map version simulates an unsafe recovery of the
// placement driver (the metadata service). Such a recovery may restore an outdated catalog of
// collections and their vector fields.
TEST_F(VectorChangeTest, KeepsAddedFieldMissingFromRecoveredCatalog) {
  Start();
  desired_.push_back({.name = "c", .dimension = 2, .added_version = 5});
  CommitFence(5);
  ASSERT_TRUE(Put(0, 10, {"a", "c"}));
  desired_.pop_back();
  EXPECT_FALSE(MatchesVectorFields(*shard_->applied().descriptor, desired_));
  CommitFence(kRecoveryVersionGap + 4);
  CommitFence(kRecoveryVersionGap + 5);
  LosePower();
  Start();
  EXPECT_EQ(HitCount("c"), 10);

  const std::string dir = dir_.Join("snapshot");
  ASSERT_TRUE(shard_->SaveSnapshot(dir).ok());
  const auto store = SnapshotStore::Open(dir, {.vectors = desired_}, resources_);
  EXPECT_TRUE(store.ok()) << store.status();

  desired_.push_back({.name = "c", .dimension = 2, .added_version = kRecoveryVersionGap + 6});
  CommitFence(kRecoveryVersionGap + 6);
  EXPECT_EQ(HitCount("c"), 10);
  desired_.pop_back();
  CommitFence(kRecoveryVersionGap + 7);
  EXPECT_EQ(HitCount("c"), -1);
  ExpectHashIsValid();
}

TEST_F(VectorChangeTest, KeepsRecreatedFieldIfRecoveredCatalogHasItsOldDefinition) {
  options_.descriptor.vectors[1].dimension = 3;
  const std::vector<VectorConfig> recovered = options_.descriptor.vectors;
  Start();
  desired_[1].added_version = 5;
  CommitFence(5);
  ASSERT_TRUE(Put(0, 10, {"b"}));
  desired_ = recovered;
  CommitFence(kRecoveryVersionGap + 4);
  CommitFence(kRecoveryVersionGap + 5);
  EXPECT_EQ(HitCount("b"), 10);
  EXPECT_FALSE(MatchesVectorFields(*shard_->applied().descriptor, desired_));
}

TEST_F(VectorChangeTest, ReadsSucceedWhileAFieldIsRemoved) {
  Start();
  std::atomic<bool> is_done{false};
  std::thread reader([&] {
    const std::vector<PointId> ids = {IdOf(0)};
    Status status;
    while (status.ok() && !is_done) status = GetFrom(*shard_, ids, {.vectors = true}).status();
    EXPECT_TRUE(status.ok()) << status;
  });
  for (uint64_t version = 1; version <= 50; ++version) {
    EXPECT_TRUE(Put(0, 1, {"a", "b"}));
    desired_[1].added_version = version;
    CommitFence(version);
  }
  is_done = true;
  reader.join();
}

TEST_F(VectorChangeTest, IndexRebuildKeepsConcurrentWrites) {
  Start();
  ASSERT_TRUE(Put(0, 500, {"a", "b"}));
  desired_[0].index.set_m(4);
  desired_[0].quantization = Quantization::kNone;
  desired_[0].on_disk = true;
  shard_->Declare({.vectors = desired_});
  const Deadline deadline = SystemRuntime().Now() + std::chrono::seconds(60);
  for (int i = 0; shard_->applied().descriptor->vectors != desired_; i = (i + 1) % 500) {
    ASSERT_TRUE(SystemRuntime().Now() < deadline);
    shard_->Tick();
    ASSERT_TRUE(Append(EncodeCommand(DeletePoints{{IdOf(i)}})).ok());
    ASSERT_EQ(HitCount("a"), 499);
    ASSERT_TRUE(Put(i, i + 1, {"a"}));
    shard_->DoIndexWork(16);
  }
  EXPECT_EQ(shard_->applied().descriptor->vectors, desired_);
  EXPECT_EQ(HitCount("a"), 500);
  LosePower();
  Start();
  EXPECT_EQ(HitCount("a"), 500);
  ExpectHashIsValid();
}

}  // namespace
}  // namespace vectron::shard
