#include <gtest/gtest.h>

#include "base/random.h"
#include "shard/apply/command.h"
#include "shard/state/applier.h"
#include "shard/testing/shard_fixture.h"

// Tests that the replicas of a shard reach the same state regardless of when they join its Raft
// group. The shard's descriptor lists its vector fields and the range of point id hashes that it
// owns. The descriptor's version is the version of that hash range.

namespace vectron::shard {
namespace {

class ShardReplicaTest : public ShardFixture {
 protected:
  ShardReplicaTest() { options_.descriptor.version = 3; }

  // Opens a joining replica whose options have a different descriptor than the log. This happens if
  // the cluster's metadata has changed since the log was started.
  std::shared_ptr<Shard> OpenJoining() {
    ShardOptions options = options_;
    options.dir = dir_.Join("joining");
    options.is_joining = true;
    options.descriptor.version = 9;
    options.descriptor.vectors.resize(1);
    auto shard = Shard::Open(options, Environment());
    EXPECT_TRUE(shard.ok()) << shard.status();
    return *std::move(shard);
  }

  // Applies the entries after `replica`'s applied index, up to `last`.
  Status ApplyUpTo(Shard* replica, uint64_t last) {
    std::vector<consensus::CommittedEntry> entries;
    for (uint64_t index = replica->AppliedIndex().value() + 1; index <= last; ++index) {
      const LoggedEntry& entry = log_[index - 1];
      entries.push_back({LogIndex(index), Term(1), entry.session, entry.command});
    }
    return replica->Apply(entries).status();
  }

  ShardDescriptorPtr SharedDescriptor() {
    return std::make_shared<const ShardDescriptor>(options_.descriptor);
  }
  void AppendEntry(std::string command) { log_.push_back({{}, std::move(command)}); }
};

TEST_F(ShardReplicaTest, JoiningReplicaReadsDescriptorFromLog) {
  Start();
  EXPECT_FALSE(shard_->applied().is_descriptor_in_log);
  AppendEntry("");  // a new leader's no-op entry
  AppendEntry("");
  AppendEntry(EncodeCommand(UpsertPoints{{{PointId(1), {{"small", {1, 2, 3}}}, ""}}},
                            {.range_version = 3, .descriptor = SharedDescriptor()}));
  AppendEntry(EncodeCommand(UpsertPoints{{{PointId(2), {{"small", {1, 2, 4}}}, ""}}},
                            {.range_version = 3}));
  Replay();
  EXPECT_TRUE(shard_->applied().is_descriptor_in_log);

  std::shared_ptr<Shard> other = OpenJoining();
  EXPECT_EQ(other->applied().descriptor, nullptr);
  const auto early_read = GetFrom(*other, std::vector<PointId>{PointId(1)}, {});
  EXPECT_EQ(ReasonOf(early_read.status()), Reason::kUnavailable) << early_read.status();
  ASSERT_EQ(ApplyUpTo(other.get(), 2), OkStatus());
  other->RequestFlush();
  // Restart the replica before it has applied the descriptor (entry 3), and again just after.
  for (const uint64_t last : {2, 3, 4}) {
    other.reset();
    other = OpenJoining();
    ASSERT_EQ(ApplyUpTo(other.get(), last), OkStatus());
    EXPECT_EQ(other->AppliedIndex(), LogIndex(last));
  }
  EXPECT_EQ(*other->applied().descriptor, options_.descriptor);
  EXPECT_EQ(other->applied().hash, shard_->applied().hash);
  EXPECT_EQ(other->Stats().point_count, 2u);
}

TEST_F(ShardReplicaTest, DescriptorOnlyEntryInitializesReplica) {
  Start();
  AppendEntry(EncodeDescriptorCommand(SharedDescriptor()));
  Replay();
  const std::shared_ptr<Shard> other = OpenJoining();
  ASSERT_EQ(ApplyUpTo(other.get(), 1), OkStatus());
  EXPECT_EQ(*other->applied().descriptor, options_.descriptor);
  const auto found = SearchIn(*other, {.vector_name = "small", .vector = {1, 2, 3}}, {});
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_TRUE(found->empty());
}

TEST_F(ShardReplicaTest, JoiningReplicaRejectsLogWithoutDescriptor) {
  Start();
  ASSERT_TRUE(Upsert({{PointId(1), {{"", std::vector<float>(8, 1)}}, ""}}).ok());
  const std::shared_ptr<Shard> other = OpenJoining();
  EXPECT_EQ(ReasonOf(ApplyUpTo(other.get(), 1)), Reason::kCorruption);
}

TEST_F(ShardReplicaTest, JoiningReplicaReadsDescriptorFromSnapshot) {
  Random random(3);
  Start();
  for (uint64_t id = 1; id <= 50; ++id) ASSERT_TRUE(Upsert({MakePoint(PointId(id), &random)}).ok());
  const std::string dir = dir_.Join("snapshot");
  ASSERT_TRUE(shard_->SaveSnapshot(dir).ok());
  std::shared_ptr<Shard> other = OpenJoining();
  ASSERT_EQ(other->RestoreSnapshot(dir), OkStatus());
  EXPECT_EQ(*other->applied().descriptor, options_.descriptor);
  ExpectEqualToModel(*other);
  ASSERT_TRUE(Upsert({MakePoint(PointId(51), &random)}).ok());
  ASSERT_EQ(ApplyUpTo(other.get(), 51), OkStatus());
  ExpectEqualToModel(*other);
  other.reset();
  other = OpenJoining();
  ASSERT_EQ(ApplyUpTo(other.get(), 51), OkStatus());
  ExpectEqualToModel(*other);
}

TEST_F(ShardReplicaTest, WriteWithWrongRangeVersionHasNoEffect) {
  Start();
  const WriteOp op = UpsertPoints{{{PointId(1), {{"", std::vector<float>(8, 1)}}, ""}}};
  const WriteSession session{.session = 5, .sequence = 1};
  for (const uint64_t version : {2, 4, 3, 2}) {
    log_.push_back({session, EncodeCommand(op, {.range_version = version})});
  }
  const auto applied = ApplyLog(1, 4);
  ASSERT_TRUE(applied.ok()) << applied.status();
  EXPECT_EQ(ReasonOf((*applied)[0].status()), Reason::kStaleEpoch);
  EXPECT_EQ(ReasonOf((*applied)[1].status()), Reason::kUnavailable);
  // All four entries have the same sequence number. The third has the correct range version and is
  // applied. The fourth is a duplicate and gets the third's result.
  ASSERT_TRUE((*applied)[2].ok()) << (*applied)[2].status();
  EXPECT_EQ(*DecodeWriteResult(*(*applied)[3]), 1u);
  EXPECT_EQ(GetFrom(*shard_, std::vector<PointId>{PointId(1)}, {})->front().version, 3u);
  EXPECT_EQ(CheckRangeVersion(options_.shard, shard_->applied().descriptor, 3), OkStatus());
  EXPECT_EQ(ReasonOf(CheckRangeVersion(options_.shard, shard_->applied().descriptor, 2)),
            Reason::kStaleEpoch);
}

// Each write carries the version of the cluster metadata in which its collection was looked up, and
// whether an alias was used. A fence is the pair of minimum versions that the shard accepts:
// {for a lookup by name, for a lookup by alias}. See model/fence.h.
TEST_F(ShardReplicaTest, AFenceRejectsOlderWritesAndSurvivesARestart) {
  Start();
  const auto write = [&](uint64_t id, CatalogLookup catalog_lookup) {
    const WriteOp op = UpsertPoints{{{PointId(id), {{"small", {1, 2, 3}}}, ""}}};
    log_.push_back(
        {{.session = 5, .sequence = id}, EncodeCommand(op, {.catalog = catalog_lookup})});
  };
  write(1, {4, false});
  AppendEntry(EncodeFenceCommand({5, 8}, *SharedDescriptor()));
  AppendEntry(EncodeFenceCommand({2, 2}, *SharedDescriptor()));  // an outdated fence has no effect
  write(1, {4, false});                                          // a retry gets the original result
  write(2, {4, false});
  write(3, {7, true});
  write(4, {7, false});
  write(2, {});  // a retry after the gateway has confirmed that its metadata is current
  const auto applied = ApplyLog(1, 8);
  ASSERT_TRUE(applied.ok()) << applied.status();
  for (size_t i = 0; i < 8; ++i) EXPECT_EQ(IsFenced((*applied)[i].status()), i == 4 || i == 5) << i;
  EXPECT_EQ(shard_->Stats().point_count, 3u);
  MakeDurable();
  Kill();
  Start();
  EXPECT_EQ(shard_->applied().fence, (Fence{5, 8}));
}

TEST_F(ShardReplicaTest, AnUnknownOperationStopsTheReplica) {
  Start();
  AppendEntry(EncodeDescriptorCommand(SharedDescriptor()) + "\xf8\x07\x01");
  EXPECT_FALSE(ApplyLog(1, 1).ok());
  EXPECT_EQ(shard_->AppliedIndex(), LogIndex(0));
}

}  // namespace
}  // namespace vectron::shard
