#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "base/logging.h"
#include "consensus/coding.h"
#include "consensus/log/durable_watermark.h"
#include "consensus/log/log_store.h"
#include "consensus/salvage.h"
#include "consensus/testing/fake_log_file_system.h"

// Tests how recovery treats invalid or missing data at the end of the Raft log. A torn write of
// unsynced data must be dropped, but a loss of synced data must be reported as corruption. To tell
// them apart, recovery uses the durable watermark, a file that holds a position up to which the log
// is known to be synced.

namespace vectron::consensus {
namespace {

using ::testing::AnyOf;
using ::testing::Contains;
using testing::FakeLogFileSystem;
using ::testing::HasSubstr;

constexpr GroupId kGroup{3};
constexpr size_t kEntryBytes = 3000;

class LogEndTest : public ::testing::Test {
 protected:
  LogEndTest() {
    options_.dir = "/log";
    options_.segment_bytes = 10'000;
    EXPECT_TRUE(SetUpLogging("off").ok());
  }
  ~LogEndTest() override { EXPECT_TRUE(SetUpLogging("warn").ok()); }

  Status TryOpen(FakeLogFileSystem* disk) {
    store_.reset();
    auto store = LogStore::Open(options_, disk);
    if (!store.ok()) return store.status();
    store_ = std::move(*store);
    return OkStatus();
  }
  Status TryOpen() { return TryOpen(&disk_); }

  Status TryAppend(uint64_t index, bool sync = true) {
    std::string block;
    PutFixed64(1, &block);
    block.push_back(0);
    PutFixed32(0, &block);
    PutFixed32(kEntryBytes, &block);
    block.append(kEntryBytes, static_cast<char>('a' + index % 26));
    LogBatch batch;
    batch.Append(kGroup, LogIndex(index), std::move(block));
    // The first record of each segment repeats the membership of every Raft group. A large
    // membership makes that record span several disk sectors, as it would with many groups.
    batch.SetMembership(kGroup, LogIndex(index), std::string(2000, 'm'));
    if (sync) batch.RequireSync();
    return store_->Write(batch);
  }

  // Opens the log and appends entries until it has two full segments.
  void FillTwoSegments() {
    ASSERT_TRUE(TryOpen().ok());
    for (uint64_t i = 1; Segments().size() < 2 || disk_.SizeOf(Segments().back()) < 9000; ++i) {
      ASSERT_TRUE(TryAppend(i).ok());
      appended_ = i;
    }
    ASSERT_EQ(Segments().size(), 2u);
  }

  void FillTwoSegmentsWithUnsyncedTail() {
    ASSERT_TRUE(TryOpen().ok());
    while (Segments().size() < 2) ASSERT_TRUE(TryAppend(++appended_).ok());
    ASSERT_TRUE(TryAppend(++appended_, /*sync=*/false).ok());
    ASSERT_EQ(Segments().size(), 2u);
  }

  uint64_t LastIndex() const {
    const auto state = store_->GetState(kGroup);
    return state.has_value() ? state->last_index.value() : 0;
  }

  std::vector<std::string> Segments() const {
    std::vector<std::string> paths = disk_.Files();
    std::erase_if(paths, [](const std::string& path) { return !path.ends_with(".log"); });
    return paths;
  }

  // Expects two open attempts to fail with CORRUPTION and leave the files unchanged.
  void ExpectCorruption(const std::string& expected_path) {
    const FakeLogFileSystem::Image image = disk_.Copy();
    for (int i = 0; i < 2; ++i) {
      const Status status = TryOpen();
      EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
      EXPECT_THAT(std::string(status.message()), HasSubstr(expected_path));
      EXPECT_EQ(disk_.Copy(), image);
    }
  }

  FakeLogFileSystem disk_;
  LogStore::Options options_;
  std::unique_ptr<LogStore> store_;
  uint64_t appended_ = 0;
};

TEST_F(LogEndTest, CorruptLastSegmentIsRejectedAndPreserved) {
  FillTwoSegments();
  const FakeLogFileSystem::Image image = disk_.Copy();
  const std::string last = Segments().back();
  const uint64_t size = disk_.SizeOf(last);
  const std::vector<std::function<void()>> corruptions = {
      [&] { disk_.Overwrite(last, 0, std::string(4096, '\0')); },
      [&] { disk_.Overwrite(last, 0, std::string(kSegmentHeaderBytes, '\0')); },
      [&] { disk_.Overwrite(last, 0, std::string(512, '\0')); },
      [&] { disk_.Overwrite(last, 0, std::string(size, '\0')); },
      [&] { disk_.TruncateFile(last, 0); },
      [&] { disk_.TruncateFile(last, 1); },
      [&] { disk_.TruncateFile(last, kSegmentHeaderBytes); },
      [&] { disk_.TruncateFile(last, 60); },
      [&] { disk_.TruncateFile(last, 100); },
      [&] { disk_.Overwrite(last, 512, std::string(512, '\0')); },
  };
  for (const auto& corrupt : corruptions) {
    disk_.Restore(image);
    corrupt();
    ExpectCorruption(last);
  }
  disk_.Restore(image);
  ASSERT_TRUE(disk_.Remove(last).ok());
  ExpectCorruption(last);
  ASSERT_TRUE(disk_.Remove(Segments().front()).ok());
  ExpectCorruption(last);
  disk_.Restore(image);
  ASSERT_TRUE(TryOpen().ok());
  EXPECT_EQ(LastIndex(), appended_);
}

TEST_F(LogEndTest, InvalidRecordIsCorruptionIfLaterRecordProvesItWasSynced) {
  options_.segment_bytes = 1 << 20;
  ASSERT_TRUE(TryOpen().ok());
  const std::string watermark = DurableWatermarkPath(options_.dir);
  const std::string old_watermark = disk_.Copy().at(watermark);
  uint64_t start = 0;
  for (uint64_t i = 1; i <= 2; ++i) {
    start = disk_.SizeOf(Segments().back());
    ASSERT_TRUE(TryAppend(i, i == 1).ok());
  }
  // Record 2 is still unsynced when record 3 is written, so a power loss may leave record 2
  // incomplete and record 3 intact.
  ASSERT_TRUE(TryAppend(3).ok());
  const FakeLogFileSystem::Image image = disk_.Copy();
  const std::string last = Segments().back();
  const uint64_t sector = (start / 512 + 2) * 512;
  disk_.Overwrite(last, sector, std::string(512, '\0'));
  disk_.Overwrite(watermark, 0, old_watermark);
  ASSERT_TRUE(TryOpen().ok());
  EXPECT_EQ(LastIndex(), 1u);
  // Opening the intact log syncs it and appends a record, which proves that record 2 was synced.
  // The watermark is then set back, so that the appended record is the only proof. The same zeroed
  // sector must now be reported as corruption.
  disk_.Restore(image);
  store_.reset();
  ASSERT_TRUE(TryOpen().ok());
  disk_.Overwrite(watermark, 0, old_watermark);
  disk_.Overwrite(last, sector, std::string(512, '\0'));
  ExpectCorruption(last);
}

TEST_F(LogEndTest, AnyLossOfSyncedDataIsDetectedAfterAProcessCrash) {
  FillTwoSegments();
  const FakeLogFileSystem::Image image = disk_.Copy();
  const std::string last = Segments().back();
  for (uint64_t size = 0; size < disk_.SizeOf(last); size += 97) {
    disk_.Restore(image);
    disk_.TruncateFile(last, size);
    ExpectCorruption(last);
    disk_.Restore(image);
    disk_.Overwrite(last, size, std::string(disk_.SizeOf(last) - size, '\0'));
    ExpectCorruption(last);
  }
  disk_.Restore(image);
  ASSERT_TRUE(TryOpen().ok());
  EXPECT_EQ(LastIndex(), appended_);
}

TEST_F(LogEndTest, TruncationAfterRecoveryIsDetected) {
  FillTwoSegments();
  ASSERT_TRUE(TryOpen().ok());
  const std::string last = Segments().back();
  disk_.TruncateFile(last, disk_.SizeOf(last) / 2);
  ExpectCorruption(last);
}

TEST_F(LogEndTest, TornTailAfterWatermarkIsMovedToSeparateFile) {
  FillTwoSegmentsWithUnsyncedTail();
  const std::string last = Segments().back();
  const uint64_t size = disk_.SizeOf(last) - 100;
  disk_.TruncateFile(last, size);
  const std::string before = disk_.Copy().at(last);
  ASSERT_TRUE(TryOpen().ok());
  EXPECT_EQ(LastIndex(), appended_ - 1);
  const std::string dropped = disk_.Copy().at(last + ".dropped");
  EXPECT_FALSE(dropped.empty());
  EXPECT_EQ(before.substr(before.size() - dropped.size()), dropped);
  // The saved copy of the torn tail is deleted together with its segment.
  for (uint64_t i = appended_; i < appended_ + 12; ++i) ASSERT_TRUE(TryAppend(i).ok());
  LogBatch batch;
  batch.Truncate(kGroup, LogIndex(appended_ + 11), Term(1));
  batch.RequireSync();
  ASSERT_TRUE(store_->Write(batch).ok());
  EXPECT_THAT(disk_.Files(), ::testing::Not(Contains(last + ".dropped")));
}

TEST_F(LogEndTest, OpenSucceedsWithoutSpaceToSaveTornTail) {
  FillTwoSegmentsWithUnsyncedTail();
  disk_.TruncateFile(Segments().back(), disk_.SizeOf(Segments().back()) - 100);
  disk_.SetFreeBytes(0);
  ASSERT_TRUE(TryOpen().ok());
  EXPECT_EQ(LastIndex(), appended_ - 1);
}

TEST_F(LogEndTest, MissingOrCorruptWatermarkIsRejected) {
  FillTwoSegments();
  const FakeLogFileSystem::Image image = disk_.Copy();
  const std::string watermark = DurableWatermarkPath(options_.dir);
  ASSERT_TRUE(disk_.Remove(watermark).ok());
  ExpectCorruption(watermark);
  for (uint64_t at = 0; at < image.at(watermark).size(); ++at) {
    disk_.Restore(image);
    disk_.FlipBit(watermark, at);
    const Status status = TryOpen();
    EXPECT_THAT(ReasonOf(status), AnyOf(Reason::kCorruption, Reason::kIncompatibleFormat)) << at;
    EXPECT_THAT(std::string(status.message()), HasSubstr(watermark));
    disk_.Restore(image);
    disk_.TruncateFile(watermark, at);
    ExpectCorruption(watermark);
  }
}

TEST_F(LogEndTest, SyncedWatermarkSurvivesAPowerLoss) {
  FillTwoSegments();
  ASSERT_TRUE(store_->SyncWatermark().ok());
  disk_.Restore(disk_.AfterPowerLoss(0)->Copy());
  disk_.TruncateFile(Segments().back(), disk_.SizeOf(Segments().back()) - 1);
  ExpectCorruption(Segments().back());
}

TEST_F(LogEndTest, PowerLossIsARebootWhileTheLogIsOpen) {
  const auto has_lost_power_in = [this](const std::string& boot) {
    disk_.SetBootId(boot);
    EXPECT_TRUE(TryOpen().ok());
    return store_->GetState(kGroup)->has_lost_power;
  };
  FillTwoSegments();
  EXPECT_FALSE(has_lost_power_in("first")) << "a process crash";
  store_->Close();
  EXPECT_FALSE(has_lost_power_in("second")) << "an orderly reboot";
  EXPECT_TRUE(has_lost_power_in("third"));
  store_->Close();
  EXPECT_TRUE(has_lost_power_in("third")) << "the peers have not answered yet";
  store_->MarkComplete(kGroup);
  store_->Close();
  EXPECT_FALSE(has_lost_power_in("fourth"));
}

// The replicas of a dropped collection do not run, so their peers never answer.
TEST_F(LogEndTest, GroupThatStaysInDoubtDoesNotAffectTheOthers) {
  constexpr GroupId kStopped{4};
  const auto is_in_doubt = [this](GroupId group) {
    const GroupLogState state = *store_->GetState(group);
    return state.is_torn || state.has_lost_power;
  };
  const std::map<std::string, std::function<void()>> faults_by_marker = {
      {"/log/OPEN-first", [this] { disk_.SetBootId(disk_.BootId() + "+"); }},
      {"/log/TORN",
       [this] {
         disk_.Overwrite(Segments().back(), disk_.SizeOf(Segments().back()), std::string(64, '\0'));
       }},
  };
  for (const auto& [marker, fault] : faults_by_marker) {
    SCOPED_TRACE(marker);
    disk_.Restore({});
    disk_.SetBootId("first");
    options_.segment_bytes = 1 << 20;
    ASSERT_TRUE(TryOpen().ok());
    LogBatch batch;
    batch.SetMembership(kStopped, LogIndex(), "members");
    ASSERT_TRUE(store_->Write(batch).ok());
    ASSERT_TRUE(TryAppend(1).ok());
    fault();
    ASSERT_TRUE(TryOpen().ok());
    EXPECT_TRUE(is_in_doubt(kGroup));
    store_->MarkComplete(kGroup);
    ASSERT_TRUE(TryAppend(2).ok());

    ASSERT_TRUE(TryOpen().ok());
    EXPECT_FALSE(is_in_doubt(kGroup));
    EXPECT_TRUE(is_in_doubt(kStopped));
    const FakeLogFileSystem::Image image = disk_.Copy();

    disk_.FlipBit(marker, disk_.SizeOf(marker) - 8);
    ASSERT_TRUE(TryOpen().ok());
    EXPECT_TRUE(is_in_doubt(kGroup) && is_in_doubt(kStopped)) << "a damaged marker means all";

    disk_.Restore(image);
    fault();
    ASSERT_TRUE(TryOpen().ok());
    EXPECT_TRUE(is_in_doubt(kGroup)) << "the same fault again";

    store_->MarkComplete(kGroup);
    LogBatch destroy;
    destroy.Destroy(kStopped);
    ASSERT_TRUE(store_->Write(destroy).ok());
    EXPECT_THAT(disk_.Files(), ::testing::Not(Contains(marker)));
  }
}

TEST_F(LogEndTest, ScrubFindsDamageWhileTheLogIsOpen) {
  const auto scrub = [this] {
    StatusOr<bool> is_complete = false;
    while (is_complete.ok() && !*is_complete) is_complete = store_->Scrub(1);
    return is_complete.status();
  };
  const std::vector<std::function<void(const std::string&)>> damages = {
      [&](const std::string& path) { disk_.FlipBit(path, 10); },
      [&](const std::string& path) { disk_.FlipBit(path, disk_.SizeOf(path) - 20); },
      [&](const std::string& path) { disk_.TruncateFile(path, disk_.SizeOf(path) / 2); },
      [&](const std::string& path) { ASSERT_TRUE(disk_.Remove(path).ok()); },
  };
  for (const auto& damage : damages) {
    for (const size_t segment : {0, 1}) {
      disk_.Restore({});
      FillTwoSegments();
      ASSERT_TRUE(scrub().ok());
      const std::string path = Segments()[segment];
      damage(path);
      const Status status = scrub();
      EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
      EXPECT_THAT(std::string(status.message()), HasSubstr(path));
    }
  }
}

TEST_F(LogEndTest, DamagedLogYieldsTheEntriesBeforeAndAfterTheDamage) {
  options_.segment_bytes = 1 << 20;
  ASSERT_TRUE(TryOpen().ok());
  for (uint64_t i = 1; i <= 5; ++i) ASSERT_TRUE(TryAppend(i).ok());
  disk_.FlipBit(Segments().back(), disk_.SizeOf(Segments().back()) / 2);
  const FakeLogFileSystem::Image image = disk_.Copy();
  const auto damaged = LogStore::OpenDamaged(options_.dir, &disk_);
  ASSERT_TRUE(damaged.ok()) << damaged.status();
  const SalvagedEntries entries = SalvageEntries(damaged->get(), kGroup, LogIndex(1));
  std::string first_bytes;
  EntryReader reader(LogIndex(2), entries.block);
  while (const auto entry = reader.Next())
    first_bytes += entry->data.empty() ? '-' : entry->data[0];
  EXPECT_EQ(first_bytes, "c-ef");
  EXPECT_EQ(entries.lost_count, 1u);
  EXPECT_EQ(entries.first_lost, LogIndex(3));
  EXPECT_EQ(disk_.Copy(), image);
}

std::vector<FakeLogFileSystem::PowerLoss> PowerLosses() {
  std::vector<FakeLogFileSystem::PowerLoss> losses;
  for (const int percent : {0, 1, 13, 50, 77, 99, 100}) {
    for (const bool keep_new_files : {false, true}) {
      losses.push_back({percent, false, false, keep_new_files});
      losses.push_back({percent, true, false, keep_new_files});
      losses.push_back({percent, true, true, keep_new_files});
    }
  }
  return losses;
}

// Cuts the power after each mutating disk call, with various subsets of the unsynced data
// surviving.
TEST_F(LogEndTest, SurvivesPowerLossAtEveryStepOfSegmentCreation) {
  const std::vector<FakeLogFileSystem::PowerLoss> losses = PowerLosses();
  bool all_done = false;
  for (uint64_t steps = 0; !all_done; ++steps) {
    SCOPED_TRACE(steps);
    FakeLogFileSystem disk;
    disk.FailAfter(steps);
    uint64_t acknowledged = 0;
    uint64_t sent = 0;
    if (TryOpen(&disk).ok()) {
      // Every third write is unsynced and is acknowledged only by the next sync.
      while (sent < 9) {
        ++sent;
        const bool sync = sent % 3 != 1;
        if (!TryAppend(sent, sync).ok()) break;
        if (sync) acknowledged = sent;
      }
      all_done = acknowledged == 9;
    }
    for (const FakeLogFileSystem::PowerLoss& loss : losses) {
      SCOPED_TRACE(::testing::Message() << loss.keep_percent << "% " << loss.keep_sizes
                                        << loss.keep_last << loss.keep_new_files);
      const auto recovered_disk = disk.AfterPowerLoss(loss);
      const Status opened = TryOpen(recovered_disk.get());
      ASSERT_TRUE(opened.ok()) << opened;
      EXPECT_GE(LastIndex(), acknowledged);
      EXPECT_LE(LastIndex(), sent);
      const uint64_t last = LastIndex();
      for (uint64_t i = last + 1; i < last + 5; ++i) ASSERT_TRUE(TryAppend(i).ok());
      const auto second_restart = recovered_disk->AfterPowerLoss(0);
      ASSERT_TRUE(TryOpen(second_restart.get()).ok());
      EXPECT_EQ(LastIndex(), last + 4);
    }
  }
}

}  // namespace
}  // namespace vectron::consensus
