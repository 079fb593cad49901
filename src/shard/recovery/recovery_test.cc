#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "base/atomic_file.h"
#include "base/random.h"
#include "base/testing/eventually.h"
#include "base/testing/manual_runtime.h"
#include "shard/store/store.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

using ::testing::HasSubstr;
namespace fs = std::filesystem;

std::string ErrorText(const Status& status) { return std::string(status.message()); }

// A shard consists of a store (RocksDB), which is flushed, and a vector index, which is saved in
// checkpoints. The fixture keeps the Raft log, whose last log index is last(). It also keeps the
// expected contents of the shard in a reference model, which ExpectEqualToModel compares against.
class ShardRecoveryTest : public ShardFixture {
 protected:
  void WriteMany(int count, Random* random) {
    for (int i = 0; i < count; ++i) {
      const auto written = Write(RandomWrite(random));
      ASSERT_TRUE(written.ok() || ReasonOf(written.status()) == Reason::kPointNotFound)
          << written.status();
    }
  }

  uint64_t UnindexedCount() const { return shard_->backlog().vector_count; }
};

// The main recovery test: after a process crash or power loss at any point in a random workload,
// log replay must restore the same state.
class ShardCrashTest : public ShardRecoveryTest, public ::testing::WithParamInterface<int> {};

TEST_P(ShardCrashTest, ReplayRestoresStateAfterAnyCrash) {
  Random random(static_cast<uint64_t>(GetParam()));
  Start();
  for (int restart = 0; restart < 6; ++restart) {
    const uint64_t step_count = 1 + random.Below(25);
    for (uint64_t step = 0; step < step_count; ++step) {
      WriteMany(1 + static_cast<int>(random.Below(4)), &random);
      switch (random.Below(6)) {
        case 0:
          shard_->RequestFlush();
          break;
        case 1:
          shard_->DoIndexWork(1 + random.Below(10));
          break;
        case 2:
          if (random.Below(4) == 0) MakeDurable();
          break;
        default:
          break;
      }
    }
    const LogIndex durable = shard_->DurableIndex();
    const StateHash hash = shard_->applied().hash;
    switch (random.Below(3)) {
      case 0:
        Kill();
        break;
      case 1:
        LosePower();
        break;
      case 2:
        ASSERT_TRUE(shard_->Close().ok());
        Kill();
        break;
    }
    const Status opened = TryStart();
    ASSERT_TRUE(opened.ok()) << opened;
    EXPECT_GE(shard_->AppliedIndex(), durable);
    EXPECT_LE(shard_->AppliedIndex(), last());
    Replay();
    EXPECT_EQ(shard_->applied().hash, hash);
    ExpectEqualToModel();
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, ShardCrashTest, ::testing::Range(1, 9));

TEST_F(ShardRecoveryTest, AClosedShardHasNothingToReplay) {
  Random random(1);
  Start();
  WriteMany(30, &random);
  ASSERT_TRUE(shard_->Close().ok());
  EXPECT_EQ(shard_->DurableIndex(), last());
  LosePower();
  ASSERT_EQ(TryStart(), OkStatus());
  EXPECT_EQ(shard_->AppliedIndex(), last());
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, NothingIsDurableBeforeItIsFlushed) {
  Random random(2);
  Start();
  WriteMany(10, &random);
  EXPECT_EQ(shard_->DurableIndex(), LogIndex(0));
  MakeDurable();
  EXPECT_EQ(shard_->DurableIndex(), LogIndex(10));
  WriteMany(5, &random);
  EXPECT_EQ(shard_->DurableIndex(), LogIndex(10));
}

TEST_F(ShardRecoveryTest, IndexesCatchUpFromTheStoreWithoutTheLog) {
  Random random(3);
  Start();
  WriteMany(10, &random);
  Restart();
  WriteMany(20, &random);
  MakeDurable();
  LosePower();
  ASSERT_EQ(TryStart(), OkStatus());
  EXPECT_EQ(shard_->AppliedIndex(), last());
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, CorruptIndexFilesAreRebuiltFromStore) {
  Random random(4);
  Start();
  WriteMany(60, &random);
  ASSERT_TRUE(shard_->Close().ok());
  Kill();
  for (const char* name : {".vectors", ".postings", "MANIFEST"}) {
    const auto files = FilesIn(StateDir() + "/index", name);
    ASSERT_FALSE(files.empty()) << name;
    for (const fs::path& file : files) FlipByte(file, fs::file_size(file) / 2);
    ASSERT_EQ(TryStart(), OkStatus()) << name;
    EXPECT_EQ(shard_->AppliedIndex(), last());
    ExpectEqualToModel();
    WriteMany(5, &random);
    ASSERT_TRUE(shard_->Close().ok());
    Kill();
  }
  fs::remove_all(StateDir() + "/index");
  ASSERT_EQ(TryStart(), OkStatus());
  EXPECT_EQ(shard_->AppliedIndex(), last());
  ExpectEqualToModel();
}

// Open verifies the checksums of all data that it reads.
TEST_F(ShardRecoveryTest, OpenReportsCorruptStoreFileByName) {
  Random random(5);
  options_.descriptor.vectors[0].dimension = 100;  // large enough for blob files
  Start();
  WriteMany(60, &random);
  ASSERT_TRUE(shard_->Close().ok());
  Kill();
  const auto expect_rejected = [&](const fs::path& file) {
    const Status status = TryStart();
    EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << file << ": " << status;
    EXPECT_THAT(ErrorText(status), HasSubstr(file.string()));
  };
  const std::string store = StateDir() + "/store";
  for (const fs::path& table : FilesIn(store, ".sst")) {
    const uint64_t size = fs::file_size(table);
    FlipByte(table, size - 5);
    expect_rejected(table);
    FlipByte(table, size - 5);
  }
  for (const fs::path& blob : FilesIn(store, ".blob")) {
    const uint64_t size = fs::file_size(blob);
    fs::resize_file(blob, size + 1);
    expect_rejected(blob);
    fs::resize_file(blob, size);
  }
  // The shard's metadata is near the start of one of the SST files.
  for (const fs::path& table : FilesIn(store, ".sst")) FlipByte(table, 3);
  const Status status = TryStart();
  EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
  EXPECT_THAT(ErrorText(status), HasSubstr(store));
  for (const fs::path& table : FilesIn(store, ".sst")) FlipByte(table, 3);
  Start();
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, OpenNamesTheFileOfACorruptVector) {
  options_.descriptor.vectors[0].dimension = 100;
  Start();
  ASSERT_TRUE(Upsert({{PointId(1), {{"", std::vector<float>(100, 0.1f)}}, ""}}).ok());
  ASSERT_TRUE(shard_->Close().ok());
  Kill();
  const fs::path blob = FilesIn(StateDir() + "/store", ".blob").front();
  FlipByte(blob, 30 + 200);
  const Status status = TryStart();
  EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
  EXPECT_THAT(ErrorText(status), HasSubstr(blob.string()));
}

// Scrubbing finds corruption in data that searches do not read.
TEST_F(ShardRecoveryTest, ScrubDetectsCorruptionAndShardStopsServing) {
  Random random(13);
  options_.descriptor.vectors[0].dimension = 100;
  Start();
  WriteMany(60, &random);
  ASSERT_TRUE(shard_->Close().ok());
  const auto scrub_all = [&]() -> Status {
    while (true) {
      VECTRON_ASSIGN_OR_RETURN(const ScrubProgress progress, shard_->Scrub(1));
      if (progress.is_pass_complete) return OkStatus();
    }
  };
  EXPECT_TRUE(scrub_all().ok());
  EXPECT_TRUE(scrub_all().ok());
  Kill();
  Start();
  const fs::path blob = FilesIn(StateDir() + "/store", ".blob").front();
  FlipByte(blob, 30 + 200);  // in the first record, which follows the 30-byte file header
  SearchQuery query;
  query.vector.assign(100, 0);
  EXPECT_TRUE(SearchIn(*shard_, query, {}).ok());
  EXPECT_TRUE(shard_->CorruptionStatus().ok());

  const auto expect_corruption = [&](const Status& status) {
    EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
    EXPECT_THAT(ErrorText(status), HasSubstr(blob.string()));
    EXPECT_THAT(ErrorText(status), HasSubstr("at offset 30"));
  };
  expect_corruption(scrub_all());
  expect_corruption(shard_->CorruptionStatus());
  expect_corruption(shard_->Scrub(1).status());
  expect_corruption(SearchIn(*shard_, query, {}).status());
  expect_corruption(GetFrom(*shard_, std::vector<PointId>{PointId(1)}, kSelectAll).status());
  expect_corruption(ScrollIn(*shard_, {}, {}).status());
  expect_corruption(shard_->SaveSnapshot(dir_.Join("snapshot")).status());
  expect_corruption(shard_->Close());
  const std::string command = log_[0].command;
  const consensus::CommittedEntry entry{Next(last()), Term(1), {}, command};
  expect_corruption(shard_->Apply({&entry, 1}).status());

  // The shard also fails to open until the file is repaired.
  Kill();
  expect_corruption(TryStart());
  expect_corruption(TryStart());
  FlipByte(blob, 30 + 200);
  Start();
  EXPECT_TRUE(scrub_all().ok());
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, ReadDetectsCorruptionAndShardStopsServing) {
  options_.descriptor.vectors[0].kind = VectorKind::kMulti;  // so that Open reads no vectors
  options_.descriptor.vectors[0].dimension = 100;
  Start();
  for (uint64_t id = 0; id < 20; ++id) {
    NamedVector vector{"", std::vector<float>(100, static_cast<float>(id) + 0.5f)};
    vector.vector_count = 1;
    ASSERT_TRUE(Upsert({{PointId(id), {std::move(vector)}, ""}}).ok());
  }
  ASSERT_TRUE(shard_->Close().ok());
  Kill();
  // Corrupt the vector of point 0.
  FlipByte(FilesIn(StateDir() + "/store", ".blob").front(), 30 + 200);
  Start();
  const auto get = [&](uint64_t id) {
    return GetFrom(*shard_, std::vector<PointId>{PointId(id)}, kSelectAll).status();
  };
  EXPECT_TRUE(get(1).ok());
  EXPECT_EQ(ReasonOf(get(0)), Reason::kCorruption) << get(0);
  EXPECT_THAT(ErrorText(get(0)), HasSubstr(StateDir() + "/store"));
  EXPECT_EQ(ReasonOf(get(1)), Reason::kCorruption);
  EXPECT_EQ(ReasonOf(shard_->CorruptionStatus()), Reason::kCorruption);
  Kill();
  EXPECT_EQ(ReasonOf(TryStart()), Reason::kCorruption);
}

TEST_F(ShardRecoveryTest, SnapshotIsFullyVerifiedBeforeInstall) {
  options_.descriptor.vectors[0].dimension = 100;
  Random random(15);
  Start();
  WriteMany(40, &random);
  ASSERT_TRUE(shard_->SaveSnapshot(dir_.Join("snapshot")).ok());
  FlipByte(FilesIn(dir_.Join("snapshot"), ".blob").front(), 30 + 200);
  const Status status = shard_->RestoreSnapshot(dir_.Join("snapshot"));
  EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
  EXPECT_THAT(ErrorText(status), HasSubstr("at offset 30"));
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, MissingStoreIsNotTreatedAsEmpty) {
  Random random(12);
  Start();
  WriteMany(5, &random);
  ASSERT_TRUE(shard_->Close().ok());
  Kill();
  const std::string current = options_.dir + "/CURRENT";
  fs::rename(current, current + ".away");
  EXPECT_EQ(ReasonOf(TryStart()), Reason::kCorruption);
  fs::rename(current + ".away", current);
  const std::string store = StateDir() + "/store";
  fs::rename(store, store + ".away");
  const Status status = TryStart();
  EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
  EXPECT_THAT(ErrorText(status), HasSubstr(store + "/CURRENT is missing"));
  fs::remove_all(store);
  fs::rename(store + ".away", store);
  Start();
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, MustExistPreventsCreation) {
  Random random(13);
  Start();
  WriteMany(5, &random);
  ASSERT_TRUE(shard_->Close().ok());
  Kill();
  options_.must_exist = true;
  // Remove, in turn, the whole directory, the CURRENT file and the state directory.
  for (const std::string& path : {options_.dir, options_.dir + "/CURRENT", StateDir()}) {
    const std::string moved_dir = dir_.Join("away");
    fs::rename(path, moved_dir);
    for (int i = 0; i < 2; ++i) {
      const Status status = TryStart();
      EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
      EXPECT_THAT(ErrorText(status), HasSubstr(path + " is missing"));
    }
    EXPECT_FALSE(fs::exists(path));
    fs::rename(moved_dir, path);
  }
  Start();
  ExpectEqualToModel();
  Kill();
  // A missing state directory is also corruption in a shard that has no writes yet.
  options_.dir = dir_.Join("new");
  options_.must_exist = false;
  Start();
  Kill();
  fs::remove_all(options_.dir + "/state-1");
  options_.must_exist = true;
  EXPECT_EQ(ReasonOf(TryStart()), Reason::kCorruption);
}

TEST_F(ShardRecoveryTest, NewerDirectoryFormatIsRejected) {
  Start();
  Kill();
  ASSERT_TRUE(
      WriteFileAtomically(options_.dir + "/CURRENT", WrapWithChecksum("VTRNSHRD", 2, "1")).ok());
  EXPECT_EQ(ReasonOf(TryStart()), Reason::kIncompatibleFormat);
}

TEST_F(ShardRecoveryTest, NewerStoreFormatIsRejected) {
  Start();
  const std::string dir = StateDir() + "/store";
  Kill();
  {
    auto store = Store::Open({.dir = dir, .write_buffer_bytes = 1 << 20}, resources_);
    ASSERT_TRUE(store.ok()) << store.status();
    storage::WriteBatch batch((*store)->database());
    batch.Put(Store::kMeta, "format", std::string("\x7f\0\0\0\0\0\0\0", 8));
    ASSERT_TRUE((*store)->database().Write(batch).ok());
    ASSERT_TRUE((*store)->database().Flush().ok());
  }
  const Status status = TryStart();
  EXPECT_EQ(ReasonOf(status), Reason::kIncompatibleFormat) << status;
  EXPECT_THAT(ErrorText(status), HasSubstr(dir));
}

// The descriptor (the shard's schema and hash range) in the options comes from the cluster's
// current metadata. It may be newer or older than the shard's data, so the stored one is used.
TEST_F(ShardRecoveryTest, StoredDescriptorOverridesOptions) {
  Random random(6);
  Start();
  WriteMany(20, &random);
  MakeDurable();
  Kill();
  const ShardDescriptor descriptor = options_.descriptor;
  options_.descriptor.vectors.pop_back();
  options_.descriptor.vectors[0].dimension = 4;
  options_.descriptor.version = 2;
  Start();
  EXPECT_EQ(*shard_->applied().descriptor, descriptor);
  options_.descriptor = descriptor;
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, ShardCannotBeOpenedTwice) {
  Start();
  const auto second = Shard::Open(options_, Environment());
  EXPECT_EQ(ReasonOf(second.status()), Reason::kUnavailable) << second.status();
}

TEST_F(ShardRecoveryTest, StoreThatStaysInErrorIsReopenedOnceTheDiskHasSpace) {
  Random random(7);
  testing::ManualRuntime runtime;
  ShardEnvironment environment = Environment();
  environment.runtime = &runtime;
  shard_ = Shard::Open(options_, environment).value();
  WriteMany(20, &random);
  disk_.SetFull(true);
  shard_->RequestFlush();
  EXPECT_TRUE(Eventually([&] { return !shard_->CheckWritable(DeletePoints{}).ok(); }));
  runtime.Advance(std::chrono::hours(1));
  shard_->Tick();
  EXPECT_TRUE(shard_->CorruptionStatus().ok()) << "a full disk must not stop reads";

  disk_.SetFreeBytesHook([] { return uint64_t{1} << 40; });  // Writes still fail.
  runtime.Advance(std::chrono::hours(1));
  shard_->Tick();
  EXPECT_EQ(ReasonOf(shard_->CorruptionStatus()), Reason::kUnavailable);
  Kill();
  disk_.SetFull(false);
  Start();
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, FullDiskRejectsWritesServesReadsAndResumes) {
  Random random(7);
  Start();
  WriteMany(20, &random);
  MakeDurable();
  WriteMany(10, &random);
  disk_.SetFull(true);
  shard_->RequestFlush();
  Mutex mutex;
  CondVar never_notified;
  MutexLock lock(mutex);
  while (shard_->CheckWritable(DeletePoints{}).ok())
    never_notified.WaitFor(mutex, std::chrono::milliseconds(5));
  EXPECT_EQ(ReasonOf(shard_->CheckWritable(DeletePoints{})), Reason::kDiskFull);
  // Applying this committed entry fails without any effect, and succeeds once there is free space.
  const WriteSession session{.session = 5, .sequence = 1};
  Point point = MakePoint(PointId(1), &random);
  EXPECT_EQ(ReasonOf(Write(UpsertPoints{{point}}, session).status()), Reason::kDiskFull);
  EXPECT_EQ(shard_->AppliedIndex(), LogIndex(30));

  EXPECT_EQ(shard_->DurableIndex(), LogIndex(20));
  EXPECT_TRUE(ScrollIn(*shard_, {}, kSelectAll).ok());

  disk_.SetFull(false);
  while (!shard_->CheckWritable(DeletePoints{}).ok()) {
    shard_->Tick();
    never_notified.WaitFor(mutex, std::chrono::milliseconds(20));
  }
  const auto applied = ApplyLog(31, 31);
  ASSERT_TRUE(applied.ok()) << applied.status();
  EXPECT_TRUE(applied->front().ok());
  MakeDurable();
  ExpectEqualToModel();
  Kill();
  Start();
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, RestoredSnapshotMatchesSource) {
  Random random(8);
  Start();
  WriteMany(80, &random);
  IndexAllVectors();
  const auto saved = shard_->SaveSnapshot(dir_.Join("snapshot"));
  ASSERT_TRUE(saved.ok()) << saved.status();
  EXPECT_EQ(*saved, LogIndex(80));
  WriteMany(10, &random);

  ShardOptions options = options_;
  options.dir = dir_.Join("other");
  auto other = Shard::Open(options, Environment());
  ASSERT_TRUE(other.ok()) << other.status();
  // Give the other shard some state for the snapshot to replace.
  const std::string command = log_[0].command;
  const consensus::CommittedEntry entry{LogIndex(1), Term(1), {}, command};
  ASSERT_TRUE((*other)->Apply({&entry, 1}).ok());
  const Status restored = (*other)->RestoreSnapshot(dir_.Join("snapshot"));
  ASSERT_TRUE(restored.ok()) << restored;
  EXPECT_EQ((*other)->AppliedIndex(), LogIndex(80));
  EXPECT_EQ((*other)->DurableIndex(), LogIndex(80));
  EXPECT_TRUE(fs::exists(dir_.Join("snapshot")));
  EXPECT_FALSE(fs::exists(options.dir + "/state-1"));

  std::vector<consensus::CommittedEntry> entries;
  for (uint64_t index = 81; index <= 90; ++index) {
    entries.push_back({LogIndex(index), Term(1), {}, log_[index - 1].command});
  }
  ASSERT_TRUE((*other)->Apply(entries).ok());
  EXPECT_EQ((*other)->applied().hash, shard_->applied().hash);
  ExpectEqualToModel(**other);
  // The source is unaffected, and the copy works without the snapshot files.
  ExpectEqualToModel();
  ASSERT_TRUE((*other)->Close().ok());
  other->reset();
  fs::remove_all(dir_.Join("snapshot"));
  other = Shard::Open(options, Environment());
  ASSERT_TRUE(other.ok()) << other.status();
  EXPECT_EQ((*other)->AppliedIndex(), LogIndex(90));
  ExpectEqualToModel(**other);
}

TEST_F(ShardRecoveryTest, FailedRestoreLeavesShardUnchanged) {
  Random random(9);
  Start();
  WriteMany(20, &random);
  EXPECT_FALSE(shard_->RestoreSnapshot(dir_.Join("nothing")).ok());
  ExpectEqualToModel();
  ASSERT_TRUE(shard_->SaveSnapshot(dir_.Join("snapshot")).ok());
  for (const fs::path& file : FilesIn(dir_.Join("snapshot"), ".sst")) {
    FlipByte(file, fs::file_size(file) - 5);
  }
  const Status status = shard_->RestoreSnapshot(dir_.Join("snapshot"));
  EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
  WriteMany(5, &random);
  ExpectEqualToModel();
  Kill();
  Start();
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, AnInterruptedRestoreOrCheckpointIsCleanedUp) {
  Random random(10);
  Start();
  WriteMany(20, &random);
  ASSERT_TRUE(shard_->Close().ok());
  const std::string state = StateDir();
  Kill();
  fs::create_directories(options_.dir + "/state-2/store");
  std::ofstream(options_.dir + "/state-2/store/CURRENT") << "half";
  std::ofstream(state + "/index/000999.vectors") << "half";
  Start();
  EXPECT_FALSE(fs::exists(options_.dir + "/state-2"));
  EXPECT_FALSE(fs::exists(state + "/index/000999.vectors"));
  ExpectEqualToModel();
}

// A checkpoint taken in the middle of a bulk load would contain a mostly unbuilt graph.
TEST_F(ShardRecoveryTest, CheckpointWaitsForVectorsToBeIndexed) {
  Random random(16);
  options_.checkpoint_wait_max = std::chrono::hours(1);
  Start();
  WriteMany(60, &random);
  shard_->RequestFlush();
  shard_->Tick();
  AwaitSteps(Scheduler::Priority::kDisk);
  EXPECT_THAT(FilesIn(StateDir(), ".vectors"), ::testing::IsEmpty());
  // Skipping the checkpoint loses no data.
  Kill();
  Start();
  EXPECT_GT(UnindexedCount(), 0u);
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, NewlyIndexedVectorsTriggerCheckpoint) {
  Random random(17);
  options_.checkpoint_interval = std::chrono::hours(1);
  Start();
  WriteMany(60, &random);
  const uint64_t unindexed_vector_count = UnindexedCount();
  ASSERT_GT(unindexed_vector_count, 10u);
  Restart();
  EXPECT_EQ(UnindexedCount(), unindexed_vector_count);
  IndexAllVectors();
  // No vector has changed, but many were inserted into the graph.
  const auto before = FilesIn(StateDir(), ".vectors");
  ASSERT_TRUE(Eventually([&] {
    shard_->Tick();
    return !fs::exists(before.front()) && !fs::exists(before.back());
  }));
  Kill();
  Start();
  EXPECT_EQ(UnindexedCount(), 0u);
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, ClosePersistsGraphChangesSinceCheckpoint) {
  Random random(18);
  Start();
  WriteMany(60, &random);
  MakeDurable();
  IndexAllVectors();
  ASSERT_TRUE(shard_->Close().ok());
  Kill();
  Start();
  EXPECT_EQ(UnindexedCount(), 0u);
  ExpectEqualToModel();
}

TEST_F(ShardRecoveryTest, ClosePersistsAFewInsertionsIntoALargeGraph) {
  Random random(19);
  const auto insert = [&](uint64_t first, uint64_t count) {
    std::vector<Point> points;
    for (uint64_t id = first; id < first + count; ++id)
      points.push_back(MakePoint(PointId(id), &random));
    ASSERT_TRUE(Upsert(std::move(points)).ok());
    IndexAllVectors();
  };
  Start();
  insert(0, 2'000);
  Restart();
  insert(2'000, 28);
  Restart();
  EXPECT_EQ(UnindexedCount(), 0u);
}

}  // namespace
}  // namespace vectron::shard
