#include "storage/database.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <thread>

#include "base/atomic_file.h"
#include "base/mutex.h"
#include "base/testing/temp_dir.h"
#include "storage/testing/faulty_disk.h"

namespace vectron::storage {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using vectron::testing::FaultyDisk;
using vectron::testing::TempDir;

constexpr Family kMeta = 0;
constexpr Family kRecords = 1;
constexpr Family kVectors = 2;

class DatabaseTest : public ::testing::Test {
 protected:
  DatabaseOptions Options(Durability durability) const {
    DatabaseOptions options;
    options.dir = dir_.Join("db");
    options.durability = durability;
    options.families = {{"meta", FamilyProfile::kMeta, 1 << 20},
                        {"records", FamilyProfile::kRecords, 4 << 20},
                        {"vectors", FamilyProfile::kVectors, 4 << 20}};
    options.families[kVectors].blob_bytes_min = 256;
    return options;
  }

  std::shared_ptr<SharedResources> Resources() {
    SharedResources::Options options;
    options.env = disk_.env();
    return std::make_shared<SharedResources>(options);
  }

  std::unique_ptr<Database> Open(Durability durability) {
    auto opened = Database::Open(Options(durability), Resources());
    EXPECT_TRUE(opened.ok()) << opened.status();
    return opened.ok() ? std::move(*opened) : nullptr;
  }

  static Status Put(Database& db, Family family, std::string_view key, std::string_view value,
                    Sync sync = Sync::kNo) {
    WriteBatch batch(db);
    batch.Put(family, key, value);
    return db.Write(batch, sync);
  }

  static std::string Read(Database& db, Family family, std::string_view key,
                          const ReadOptions& options = {}) {
    auto result = db.Get(family, key, options);
    EXPECT_TRUE(result.ok()) << result.status();
    return result->value_or("<none>");
  }

  static void Wait(std::chrono::milliseconds time) {
    Mutex mutex;
    CondVar never_notified;
    MutexLock lock(mutex);
    never_notified.WaitFor(mutex, time);
  }

  TempDir dir_;
  FaultyDisk disk_;
};

TEST_F(DatabaseTest, SyncedBatchSurvivesPowerLoss) {
  auto db = Open(Durability::kWriteAheadLog);
  WriteBatch batch(*db);
  EXPECT_TRUE(batch.empty());
  const std::string_view parts[] = {"va", "lu", "e"};
  batch.Put(kMeta, "a", "1");
  batch.Put(kRecords, "b", parts);
  ASSERT_TRUE(db->Write(batch, Sync::kYes).ok());
  EXPECT_EQ(Read(*db, kRecords, "b"), "value");
  disk_.CutPower();
  db.reset();
  disk_.RestorePower();

  db = Open(Durability::kWriteAheadLog);
  EXPECT_EQ(Read(*db, kMeta, "a"), "1");
  EXPECT_EQ(Read(*db, kRecords, "b"), "value");
  EXPECT_EQ(Read(*db, kRecords, "a"), "<none>");
}

TEST_F(DatabaseTest, LargeBloomFilterStaysCached) {
  constexpr uint64_t kKeyCount = 600'000;  // The filter takes more than a byte for each.
  DatabaseOptions options = Options(Durability::kFlush);
  options.families[kRecords].write_buffer_bytes = 64 << 20;
  const std::shared_ptr<SharedResources> resources = Resources();
  const auto db = Database::Open(options, resources).value();
  WriteBatch batch(*db);
  for (uint64_t i = 0; i < kKeyCount; ++i) batch.Put(kRecords, std::to_string(kKeyCount + i), "");
  ASSERT_TRUE(db->Write(batch, Sync::kNo).ok());
  ASSERT_TRUE(db->Flush().ok());
  // Rewrites the table below level 0, whose filters are pinned anyway.
  ASSERT_TRUE(Put(*db, kRecords, std::to_string(kKeyCount), "changed").ok());
  ASSERT_TRUE(db->Flush().ok());
  ASSERT_TRUE(db->CompactRange(kRecords, "", "").ok());
  resources->DropCachedBlocks();
  EXPECT_EQ(Read(*db, kRecords, std::to_string(kKeyCount)), "changed");
  EXPECT_GT(resources->GetStats().block_cache_bytes, kKeyCount);
}

TEST_F(DatabaseTest, BatchSupportsValueAtAndSavePoints) {
  auto db = Open(Durability::kFlush);
  WriteBatch batch(*db);
  const std::string large(100'000, 'l');
  const auto one = batch.Put(kMeta, "one", "1");
  const auto empty = batch.Put(kRecords, "empty", "");
  const std::string_view parts[] = {"a", large, "", "z"};
  const auto multipart_put = batch.Put(kVectors, std::string(300, 'k'), parts);
  batch.SetSavePoint();
  batch.SetSavePoint();
  const auto second_put = batch.Put(kMeta, "one", "2");
  batch.Delete(kRecords, "empty");
  EXPECT_EQ(batch.ValueAt(second_put), "2");
  batch.DropSavePoint();
  batch.RollBackToSavePoint();
  batch.SetSavePoint();
  batch.RollBackToSavePoint();
  EXPECT_EQ(batch.ValueAt(one), "1");
  EXPECT_EQ(batch.ValueAt(empty), "");
  EXPECT_EQ(batch.ValueAt(multipart_put), "a" + large + "z");
  const auto last = batch.Put(kMeta, "last", "9");
  EXPECT_EQ(batch.ValueAt(last), "9");
  ASSERT_TRUE(db->Write(batch).ok());
  EXPECT_EQ(Read(*db, kMeta, "one"), "1");
  EXPECT_EQ(Read(*db, kRecords, "empty"), "");
  EXPECT_EQ(Read(*db, kMeta, "last"), "9");
}

TEST_F(DatabaseTest, WithoutWalOnlyFlushedWritesSurviveInAllFamilies) {
  auto db = Open(Durability::kFlush);
  for (const char* value : {"1", "2"}) {
    WriteBatch batch(*db);
    batch.Put(kMeta, "applied", value);
    batch.Put(kRecords, "record", value);
    batch.Put(kVectors, "vector", std::string(1000, *value));
    ASSERT_TRUE(db->Write(batch).ok());
    if (*value == '1') {
      EXPECT_EQ(Read(*db, kMeta, "applied", {.durable_only = true}), "<none>");
      const uint64_t flushes = db->flush_count();
      ASSERT_TRUE(db->Flush().ok());
      EXPECT_GT(db->flush_count(), flushes);
    }
  }
  EXPECT_EQ(Read(*db, kMeta, "applied"), "2");
  EXPECT_EQ(Read(*db, kMeta, "applied", {.durable_only = true}), "1");
  db.reset();
  db = Open(Durability::kFlush);
  EXPECT_EQ(Read(*db, kMeta, "applied"), "1");
  EXPECT_EQ(Read(*db, kRecords, "record"), "1");
  EXPECT_EQ(Read(*db, kVectors, "vector"), std::string(1000, '1'));
}

TEST_F(DatabaseTest, IteratorsRespectBoundsAndSnapshots) {
  auto db = Open(Durability::kFlush);
  for (char c = 'a'; c <= 'f'; ++c) {
    ASSERT_TRUE(Put(*db, kRecords, std::string(1, c), std::string(2, c)).ok());
  }
  const auto snapshot = db->NewSnapshot();
  WriteBatch batch(*db);
  batch.Delete(kRecords, "c");
  batch.DeleteRange(kRecords, "d", "f");
  ASSERT_TRUE(db->Write(batch).ok());

  const auto keys = [&](IterateOptions options) {
    std::string found;
    const auto it = db->NewIterator(kRecords, std::move(options));
    for (it->SeekToFirst(); it->Valid(); it->Next()) found += it->key();
    EXPECT_TRUE(it->status().ok());
    return found;
  };
  EXPECT_EQ(keys({}), "abf");
  EXPECT_EQ(keys({.lower_bound = "b"}), "bf");
  EXPECT_EQ(keys({.lower_bound = "b", .upper_bound = "f"}), "b");
  EXPECT_EQ(keys({.read = {.snapshot = snapshot.get()}, .upper_bound = "e"}), "abcd");
}

TEST_F(DatabaseTest, IteratorsHonorRangeDeletionsAfterReopening) {
  auto db = Open(Durability::kFlush);
  ASSERT_TRUE(Put(*db, kRecords, "a", "").ok());
  ASSERT_TRUE(db->Flush().ok());
  WriteBatch batch(*db);
  batch.DeleteRange(kRecords, "a", "b");
  ASSERT_TRUE(db->Write(batch).ok());
  ASSERT_TRUE(db->Flush().ok());
  db.reset();
  db = Open(Durability::kFlush);
  const auto it = db->NewIterator(kRecords);
  it->SeekToFirst();
  EXPECT_FALSE(it->Valid());
}

TEST_F(DatabaseTest, IteratorReportsDamageAtTheStartOfALaterTable) {
  auto db = Open(Durability::kFlush);
  for (const char* key : {"a", "b"}) {
    ASSERT_TRUE(Put(*db, kRecords, key, "value").ok());
    ASSERT_TRUE(db->Flush().ok());
    ASSERT_TRUE(db->CompactRange(kRecords, "", "").ok());
  }
  std::vector<StoredFile> files = db->ListFiles().value();
  ASSERT_EQ(files.size(), 2u);
  const StoredFile& second = files[files[0].number < files[1].number];
  std::fstream(second.path, std::ios::in | std::ios::out | std::ios::binary) << "!!!!";
  ASSERT_TRUE(Put(*db, kRecords, "c", "value").ok());
  const auto expect_error_after_first_key = [&] {
    std::string found;
    const auto it = db->NewIterator(kRecords);
    for (it->SeekToFirst(); it->Valid(); it->Next()) found += it->key();
    EXPECT_EQ(found, "a");
    EXPECT_EQ(ReasonOf(it->status()), Reason::kCorruption);
  };
  expect_error_after_first_key();
  WriteBatch batch(*db);
  batch.DeleteRange(kRecords, "x", "y");
  ASSERT_TRUE(db->Write(batch).ok());
  expect_error_after_first_key();
}

TEST_F(DatabaseTest, MultiGetReportsFoundKeys) {
  auto db = Open(Durability::kFlush);
  ASSERT_TRUE(Put(*db, kVectors, "x", std::string(300, 'x')).ok());
  ASSERT_TRUE(db->Flush().ok());
  ASSERT_TRUE(Put(*db, kVectors, "z", "small").ok());
  const std::string_view keys[] = {"z", "y", "x"};
  std::vector<PinnedValue> values(3);
  const auto found = db->MultiGet(kVectors, keys, values);
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_THAT(*found, ::testing::ElementsAre(true, false, true));
  EXPECT_EQ(values[0].ToString(), "small");
  EXPECT_EQ(values[2].ToString(), std::string(300, 'x'));
}

TEST_F(DatabaseTest, MultiGetReadsBlobsWhetherOrNotTheyAreInThePageCache) {
  auto db = Open(Durability::kFlush);
  const std::string_view keys[] = {"c", "a", "d", "b"};
  for (const std::string_view key : keys) {
    ASSERT_TRUE(Put(*db, kVectors, std::string(key), std::string(1 << 16, key[0])).ok());
    ASSERT_TRUE(db->Flush().ok());
  }
  const std::vector<StoredFile> files = db->ListFiles().value();
  bool evicts = false;
  for (const StoredFile& file : files) {
    if (!file.is_blob || !(evicts = !evicts)) continue;
    const int fd = open(file.path.c_str(), O_RDONLY);
    ASSERT_EQ(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    close(fd);
  }
  std::vector<PinnedValue> values(4);
  EXPECT_THAT(db->MultiGet(kVectors, keys, values).value(), ::testing::Each(true));
  for (size_t i = 0; i < values.size(); ++i)
    EXPECT_EQ(values[i].ToString(), std::string(1 << 16, keys[i][0]));
}

TEST_F(DatabaseTest, CreatesFamiliesLazily) {
  DatabaseOptions options = Options(Durability::kFlush);
  options.create_families_lazily = true;
  const auto open = [&] { return *Database::Open(options, Resources()); };
  auto db = open();
  ASSERT_TRUE(Put(*db, kMeta, "a", "1").ok());
  const auto is_empty = [&](Family family) {
    const std::string_view key = "a";
    PinnedValue value;
    const auto it = db->NewIterator(family);
    it->SeekToFirst();
    return Read(*db, family, "a") == "<none>" && !it->Valid() && it->status().ok() &&
           !(*db->MultiGet(family, {&key, 1}, {&value, 1}))[0];
  };
  EXPECT_TRUE(is_empty(kRecords));
  EXPECT_TRUE(db->CompactRange(kRecords, "", "").ok());
  EXPECT_TRUE(db->PurgeDeletedValues(kVectors, nullptr).ok());
  ASSERT_TRUE(db->Flush().ok());
  db.reset();

  db = open();
  EXPECT_EQ(Read(*db, kMeta, "a"), "1");
  EXPECT_TRUE(is_empty(kVectors));
  const auto before = db->NewSnapshot();
  ASSERT_TRUE(db->CreateMissingFamilies().ok());
  ASSERT_TRUE(db->CreateMissingFamilies().ok());
  EXPECT_TRUE(is_empty(kVectors));
  ASSERT_TRUE(Put(*db, kVectors, "a", "2").ok());
  EXPECT_EQ(Read(*db, kVectors, "a"), "2");
  EXPECT_EQ(Read(*db, kVectors, "a", {.snapshot = before.get()}), "<none>");
}

TEST_F(DatabaseTest, FlushDuringFamilyCreationKeepsBatchesAtomic) {
  DatabaseOptions options = Options(Durability::kFlush);
  options.create_families_lazily = true;
  for (int i = 0; i < 20; ++i) {
    options.dir = dir_.Join("db-" + std::to_string(i));
    auto db = *Database::Open(options, Resources());
    std::atomic<bool> stop{false};
    std::thread flusher([&] {
      while (!stop) ASSERT_TRUE(Put(*db, kMeta, "x", "").ok() && db->Flush().ok());
    });
    Wait(std::chrono::milliseconds(i % 5));
    ASSERT_TRUE(db->CreateMissingFamilies().ok());
    WriteBatch batch(*db);
    batch.Put(kMeta, "applied", "1");
    batch.Put(kRecords, "record", "1");
    ASSERT_TRUE(db->Write(batch).ok());
    Wait(std::chrono::milliseconds(i % 3));
    stop = true;
    flusher.join();
    db.reset();  // Closing without a flush simulates a crash.
    db = *Database::Open(options, Resources());
    EXPECT_EQ(Read(*db, kMeta, "applied"), Read(*db, kRecords, "record"));
  }
}

TEST_F(DatabaseTest, StatsAreUpToDate) {
  auto db = Open(Durability::kFlush);
  const uint64_t disk_bytes = db->Stats().disk_bytes;
  const uint64_t memtable_bytes = db->Stats().memtable_bytes;
  ASSERT_TRUE(Put(*db, kRecords, "a", std::string(100'000, 'a')).ok());
  EXPECT_GT(db->Stats().memtable_bytes, memtable_bytes + 50'000);
  ASSERT_TRUE(db->Flush().ok());
  EXPECT_GT(db->Stats().disk_bytes, disk_bytes);
}

TEST_F(DatabaseTest, CheckpointIsIndependentDatabase) {
  auto db = Open(Durability::kFlush);
  ASSERT_TRUE(Put(*db, kVectors, "k", std::string(500, 'a')).ok());
  ASSERT_TRUE(db->Checkpoint(dir_.Join("copy")).ok());
  ASSERT_TRUE(Put(*db, kVectors, "k", std::string(500, 'b')).ok());
  ASSERT_TRUE(db->Flush().ok());

  DatabaseOptions options = Options(Durability::kFlush);
  options.dir = dir_.Join("copy");
  auto copy = Database::Open(options, Resources());
  ASSERT_TRUE(copy.ok()) << copy.status();
  EXPECT_EQ(Read(**copy, kVectors, "k"), std::string(500, 'a'));
  EXPECT_EQ(Read(*db, kVectors, "k"), std::string(500, 'b'));
}

TEST_F(DatabaseTest, RejectsSecondOpen) {
  auto db = Open(Durability::kFlush);
  const auto second = Database::Open(Options(Durability::kFlush), Resources());
  ASSERT_FALSE(second.ok());
  EXPECT_EQ(ReasonOf(second.status()), Reason::kUnavailable);
  EXPECT_THAT(std::string(second.status().message()), HasSubstr("in use by another process"));
}

TEST_F(DatabaseTest, DistinguishesMissingDatabaseFromUnknownFamilies) {
  DatabaseOptions options = Options(Durability::kFlush);
  options.create_if_missing = false;
  EXPECT_TRUE(absl::IsNotFound(Database::Open(options, Resources()).status()));
  Open(Durability::kFlush).reset();
  options.families.pop_back();
  const auto opened = Database::Open(options, Resources());
  EXPECT_EQ(ReasonOf(opened.status()), Reason::kIncompatibleFormat) << opened.status();
}

TEST_F(DatabaseTest, CorruptionErrorIncludesDirectory) {
  auto db = Open(Durability::kFlush);
  ASSERT_TRUE(Put(*db, kRecords, "k", "v").ok());
  ASSERT_TRUE(db->Flush().ok());
  db.reset();
  for (const auto& file : std::filesystem::directory_iterator(dir_.Join("db"))) {
    if (file.path().extension() != ".sst") continue;
    std::fstream stream(file.path(), std::ios::in | std::ios::out | std::ios::binary);
    for (int i = 0; i < 8; ++i) stream.put('!');
  }
  auto opened = Database::Open(Options(Durability::kFlush), Resources());
  Status status = opened.status();
  if (opened.ok()) status = (*opened)->Get(kRecords, "k").status();
  EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
  EXPECT_THAT(std::string(status.message()), HasSubstr(dir_.Join("db")));
}

TEST_F(DatabaseTest, OpensAfterAPowerLossDuringAWriteOfTheManifest) {
  constexpr size_t kSectorBytes = 512;
  const std::string dir = dir_.Join("db");
  auto db = Open(Durability::kFlush);
  const std::string current = **ReadWholeFile(dir + "/CURRENT");
  const std::string path = dir + "/" + current.substr(0, current.size() - 1);
  size_t synced_bytes = 0;
  for (const char* value : {"old", "new"}) {
    synced_bytes = std::filesystem::file_size(path);
    // The manifest has the first and last key of each table.
    for (const Family family : {kMeta, kRecords})
      ASSERT_TRUE(Put(*db, family, std::string(kSectorBytes, 'k'), value).ok());
    ASSERT_TRUE(db->Flush().ok());
  }
  db.reset();
  const std::string intact = **ReadWholeFile(path);
  std::filesystem::rename(dir, dir_.Join("intact"));
  const auto open_with = [&](const std::string& manifest) {
    std::filesystem::remove_all(dir);
    std::filesystem::copy(dir_.Join("intact"), dir);
    EXPECT_TRUE(WriteFileAtomically(path, manifest).ok());
    return Database::Open(Options(Durability::kFlush), Resources());
  };
  for (size_t at = synced_bytes; at < intact.size(); at += kSectorBytes - at % kSectorBytes) {
    const size_t count = std::min(kSectorBytes - at % kSectorBytes, intact.size() - at);
    const auto opened = open_with(std::string(intact).replace(at, count, count, '\0'));
    ASSERT_TRUE(opened.ok()) << opened.status();
    for (const Family family : {kMeta, kRecords})
      EXPECT_EQ(Read(**opened, family, std::string(kSectorBytes, 'k')), "old") << at;
  }
  std::string flipped = intact;
  flipped[synced_bytes + kSectorBytes] ^= 1;
  EXPECT_EQ(ReasonOf(open_with(flipped).status()), Reason::kCorruption);
}

// RocksDB starts background compactions during Open, so a compaction can delete a table file while
// Open is checking the file's size. The hook delays each check to provoke this race.
TEST_F(DatabaseTest, OpenToleratesConcurrentCompaction) {
  disk_.SetGetFileSizeHook([opener = std::this_thread::get_id()](const std::string& path) {
    if (std::this_thread::get_id() != opener || !path.ends_with(".sst")) return;
    for (int i = 0; i < 10 && std::filesystem::exists(path); ++i) Wait(10ms);
  });
  for (int i = 0; i < 6; ++i) {
    auto db = Open(Durability::kWriteAheadLog);  // Open flushes the WAL into a table file.
    ASSERT_NE(db, nullptr) << "start " << i;
    for (const char* key : {"a", "b"}) ASSERT_TRUE(Put(*db, kRecords, key, "value").ok());
  }
  disk_.SetGetFileSizeHook(nullptr);
  auto db = Open(Durability::kWriteAheadLog);
  EXPECT_EQ(Read(*db, kRecords, "b"), "value");
}

TEST_F(DatabaseTest, FullDiskRejectsWritesButServesReadsAndResumes) {
  auto db = Open(Durability::kFlush);
  ASSERT_TRUE(Put(*db, kRecords, "before", "1").ok());
  disk_.SetFull(true);
  const Status flushed = db->Flush();
  EXPECT_EQ(ReasonOf(flushed), Reason::kDiskFull) << flushed;
  EXPECT_EQ(ReasonOf(db->BackgroundError()), Reason::kDiskFull);
  const Status rejected = Put(*db, kRecords, "during", "2");
  EXPECT_EQ(ReasonOf(rejected), Reason::kDiskFull) << rejected;
  EXPECT_EQ(Read(*db, kRecords, "before"), "1");
  EXPECT_EQ(*db->FreeBytes(), 0u);

  disk_.SetFull(false);
  // Resume fails while RocksDB's automatic recovery is running, so retry it.
  Status resumed;
  for (int i = 0; i < 2000 && !(resumed = db->Resume()).ok(); ++i) Wait(10ms);
  ASSERT_TRUE(resumed.ok()) << resumed;
  EXPECT_TRUE(db->BackgroundError().ok());
  EXPECT_TRUE(Put(*db, kRecords, "after", "3").ok());
  // After recovering from an error, RocksDB 7.8's Flush returns before the flush completes.
  // Database::Flush must still wait for it.
  ASSERT_TRUE(db->Flush().ok());
  EXPECT_EQ(Read(*db, kRecords, "after", {.durable_only = true}), "3");
  db.reset();
  db = Open(Durability::kFlush);
  EXPECT_EQ(Read(*db, kRecords, "before"), "1");
  EXPECT_EQ(Read(*db, kRecords, "after"), "3");
}

TEST_F(DatabaseTest, FlushesRequestedAfterAFailureDoNotBlockRecovery) {
  auto db = Open(Durability::kFlush);
  ASSERT_TRUE(Put(*db, kRecords, "before", "1").ok());
  disk_.SetFull(true);
  // RocksDB pauses for a second after a failed flush, so loop long enough for a second flush to
  // fail.
  for (int i = 0; i < 15; ++i) {
    ASSERT_EQ(ReasonOf(db->Flush()), Reason::kDiskFull);
    Wait(100ms);
  }
  disk_.SetFull(false);
  std::atomic<bool> cancelled{false};
  db->PurgeDeletedValues(kRecords, &cancelled).IgnoreError();

  Status flushed;
  for (int i = 0; i < 2000 && !(flushed = db->Flush()).ok(); ++i) {
    db->Resume().IgnoreError();
    Wait(10ms);
  }
  ASSERT_TRUE(flushed.ok()) << flushed;
  EXPECT_EQ(Read(*db, kRecords, "before", {.durable_only = true}), "1");
  EXPECT_TRUE(Put(*db, kRecords, "after", "2").ok());
}

TEST_F(DatabaseTest, CompactionOnAFullDiskDoesNotBlockLaterFlushes) {
  auto db = Open(Durability::kFlush);
  // The files overlap, so that the compaction must write a new one.
  ASSERT_TRUE(Put(*db, kRecords, "key", "1").ok() && db->CompactRange(kRecords, "", "").ok());
  ASSERT_TRUE(Put(*db, kRecords, "key", "2").ok() && db->Flush().ok());
  disk_.SetFull(true);
  ASSERT_EQ(ReasonOf(db->CompactRange(kRecords, "", "")), Reason::kDiskFull);
  ASSERT_TRUE(Put(*db, kRecords, "key", "3").ok());
  Wait(200ms);  // RocksDB checks the free space at once, and then only every five seconds.
  disk_.SetFull(false);
  db->Resume().IgnoreError();
  ASSERT_EQ(db->Flush(), OkStatus());
  EXPECT_EQ(Read(*db, kRecords, "key", {.durable_only = true}), "3");
  EXPECT_EQ(db->CompactRange(kRecords, "", ""), OkStatus());
}

TEST_F(DatabaseTest, PurgeReclaimsBlobGarbage) {
  auto db = Open(Durability::kFlush);
  const auto write_all = [&](char fill) {
    for (int i = 0; i < 200; ++i) {
      ASSERT_TRUE(Put(*db, kVectors, "key" + std::to_string(i), std::string(1000, fill)).ok());
    }
    ASSERT_TRUE(db->Flush().ok());
  };
  write_all('a');
  for (const char fill : {'b', 'c'}) {
    write_all(fill);
    ASSERT_TRUE(db->CompactRange(kVectors, "", "").ok());
  }
  EXPECT_LT(db->Stats().blob_bytes, 300'000u);  // Files that held only garbage were deleted.
  for (int i = 0; i < 150; ++i) {
    WriteBatch batch(*db);
    batch.Delete(kVectors, "key" + std::to_string(i));
    ASSERT_TRUE(db->Write(batch).ok());
  }
  ASSERT_TRUE(db->Flush().ok());
  ASSERT_TRUE(db->CompactRange(kVectors, "", "").ok());
  EXPECT_GT(db->Stats().blob_garbage_bytes, 140'000u);
  EXPECT_TRUE(db->PurgeDeletedValues(kVectors, nullptr).ok());
  EXPECT_LT(db->Stats().blob_bytes, 60'000u);
  EXPECT_EQ(Read(*db, kVectors, "key199"), std::string(1000, 'c'));
  EXPECT_EQ(Read(*db, kVectors, "key0"), "<none>");
}

class PurgeTest : public DatabaseTest {
 protected:
  static constexpr int kFileCount = 10;
  static constexpr int kValuesPerFile = 100;

  // Creates blob files of about 100 kB. Neighboring keys are in different files.
  void SetUp() override {
    db_ = Open(Durability::kFlush);
    for (int file = 0; file < kFileCount; ++file) {
      for (int i = 0; i < kValuesPerFile; ++i) {
        ASSERT_TRUE(Put(*db_, kVectors, KeyOf(file, i), std::string(1000, 'a')).ok());
      }
      ASSERT_TRUE(db_->Flush().ok());
    }
    ASSERT_TRUE(db_->PurgeDeletedValues(kVectors, nullptr).ok());
  }

  static std::string KeyOf(int file, int i) { return std::to_string(i * kFileCount + file); }

  void DeleteOneFrom(int file) {
    WriteBatch batch(*db_);
    batch.Delete(kVectors, KeyOf(file, 0));
    ASSERT_TRUE(db_->Write(batch).ok());
  }

  // Runs PurgeDeletedValues and returns how many blob files (if `is_blob`) or table files it
  // replaced.
  int CountFilesReplacedByPurge(bool is_blob) {
    std::set<uint64_t> numbers;
    const std::vector<StoredFile> before = db_->ListFiles().value();
    for (const StoredFile& file : before) {
      if (file.is_blob == is_blob) numbers.insert(file.number);
    }
    EXPECT_EQ(db_->PurgeDeletedValues(kVectors, nullptr), OkStatus());
    const std::vector<StoredFile> after = db_->ListFiles().value();
    for (const StoredFile& file : after) numbers.erase(file.number);
    return static_cast<int>(numbers.size());
  }

  std::unique_ptr<Database> db_;
};

TEST_F(PurgeTest, SkipsFilesWithoutGarbage) {
  EXPECT_EQ(CountFilesReplacedByPurge(/*is_blob=*/false), 0);
  DeleteOneFrom(1);
  // RocksDB collects blob files oldest first, so file 0 is rewritten along with file 1.
  EXPECT_EQ(CountFilesReplacedByPurge(/*is_blob=*/true), 2);
  EXPECT_EQ(db_->Stats().blob_garbage_bytes, 0u);
}

TEST_F(PurgeTest, RemovesDeletedValuesAfterSnapshotIsReleased) {
  auto snapshot = db_->NewSnapshot();
  DeleteOneFrom(0);
  EXPECT_EQ(CountFilesReplacedByPurge(/*is_blob=*/true), 0);
  snapshot.reset();
  EXPECT_EQ(CountFilesReplacedByPurge(/*is_blob=*/true), 1);
}

TEST_F(PurgeTest, NeedsSpaceForOneBlobFileOnly) {
  for (int file = 0; file < kFileCount; ++file) DeleteOneFrom(file);
  ASSERT_TRUE(db_->Flush().ok());
  disk_.SetFreeBytesHook([] { return uint64_t{90'000}; });
  EXPECT_EQ(ReasonOf(db_->PurgeDeletedValues(kVectors, nullptr)), Reason::kDiskFull);
  // The purge rewrites the blob files one at a time, and checks the free space before each.
  const auto check_count = std::make_shared<std::atomic<int>>(0);
  disk_.SetFreeBytesHook([check_count] {
    ++*check_count;
    return uint64_t{250'000};
  });
  EXPECT_EQ(CountFilesReplacedByPurge(/*is_blob=*/true), kFileCount);
  EXPECT_GE(check_count->load(), kFileCount);
  EXPECT_EQ(db_->Stats().blob_garbage_bytes, 0u);
  EXPECT_EQ(Read(*db_, kVectors, KeyOf(3, 0)), "<none>");
  EXPECT_EQ(Read(*db_, kVectors, KeyOf(3, 1)), std::string(1000, 'a'));
}

TEST_F(DatabaseTest, SharedResourcesCountWrittenBytes) {
  const auto resources = Resources();
  auto db = *Database::Open(Options(Durability::kFlush), resources);
  ASSERT_TRUE(Put(*db, kVectors, "k", std::string(100'000, 'a')).ok());
  ASSERT_TRUE(Put(*db, kRecords, "k", "v").ok());
  EXPECT_GT(resources->GetStats().write_buffer_bytes, 100'000u);
  EXPECT_EQ(resources->GetStats().blob_written_bytes, 0u);
  ASSERT_TRUE(db->Flush().ok());
  EXPECT_GE(resources->GetStats().blob_written_bytes, 100'000u);
  EXPECT_GT(resources->GetStats().flush_written_bytes, 0u);
  EXPECT_EQ(resources->GetStats().wal_written_bytes, 0u);
  EXPECT_GE(db->Stats().disk_bytes, 100'000u);
}

}  // namespace
}  // namespace vectron::storage
