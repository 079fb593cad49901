#include "backup/repository.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>

#include "backup/directory_store.h"
#include "backup/retention.h"
#include "backup/streams.h"
#include "backup/worker_targets.h"
#include "base/testing/file_size_limit.h"
#include "base/testing/manual_runtime.h"
#include "base/testing/temp_dir.h"

namespace vectron::backup {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr std::chrono::minutes kTestLease{10};

class RepositoryTest : public ::testing::Test {
 protected:
  static Status NeverCancel() { return OkStatus(); }
  static BackupFile FileOf(const std::string& bytes) {
    return {"store/" + Sha256Hex(bytes), bytes.size(), Sha256Hex(bytes)};
  }
  Manifest ManifestOf(const std::vector<std::string>& contents, const std::string& label = "") {
    CollectionBackup collection;
    collection.settings.config = {"c", {{.dimension = 4}}, 1, 1};
    collection.shards.emplace_back().point_count = 1;
    for (const std::string& bytes : contents) collection.shards[0].files.push_back(FileOf(bytes));
    Manifest manifest{++time_ms_, label, {collection}};
    adjust_(&manifest);
    return manifest;
  }
  static Status Add(Repository::Writer* writer, const std::string& bytes) {
    StringSource source(bytes);
    return writer->HasIntact(FileOf(bytes), NeverCancel).value()
               ? OkStatus()
               : writer->Add(FileOf(bytes), &source);
  }
  Status Store(const std::string& name, const std::vector<std::string>& contents,
               const std::string& label = "") {
    VECTRON_ASSIGN_OR_RETURN(const auto writer, repository_.BeginWrite(name, NeverCancel));
    for (const std::string& bytes : contents) VECTRON_RETURN_IF_ERROR(Add(writer.get(), bytes));
    return writer->Commit(ManifestOf(contents, label));
  }
  Status Load(const std::string& bytes) {
    VECTRON_ASSIGN_OR_RETURN(const auto source, repository_.OpenFile(FileOf(bytes)));
    VECTRON_ASSIGN_OR_RETURN(const std::string loaded, ReadAll(source.get(), bytes.size()));
    return loaded == bytes ? OkStatus() : Internal("the contents differ");
  }
  // Stores a backup with the label "nightly" and a file of its own, and applies retention.
  void Schedule(const std::string& name, uint32_t keep_count) {
    ASSERT_EQ(Store(name, {name}, "nightly"), OkStatus());
    Retain(name, keep_count);
  }
  void Retain(const std::string& name, uint32_t keep_count) {
    Job job(&runtime_, {});
    ASSERT_EQ(ApplyRetention(name, keep_count, &repository_, &job), OkStatus());
    ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  }
  std::vector<std::string> BackupNames() {
    const std::vector<BackupInfo> backups = repository_.List().value();
    std::vector<std::string> names;
    for (const BackupInfo& info : backups) names.push_back(info.backup.name);
    return names;
  }
  std::vector<std::filesystem::path> Entries(const std::string& directory) const {
    const std::filesystem::directory_iterator it(temp_.Join(directory));
    return {begin(it), end(it)};
  }
  void Overwrite(const std::string& key, const std::string& bytes) const {
    std::ofstream(temp_.Join(key)) << bytes;
  }
  void Shift(const std::string& key, std::chrono::seconds offset) const {
    const std::string path = temp_.Join(key);
    std::filesystem::last_write_time(path, std::filesystem::last_write_time(path) + offset);
  }
  // Backdates the lock file `key`, so that its lease appears to have expired.
  void Expire(const std::string& key) const { Shift(key, -2 * kTestLease); }

  testing::TempDir temp_;
  vectron::testing::ManualRuntime runtime_;
  Repository repository_{"t", MakeDirectoryStore(&runtime_, temp_.path()), &runtime_, kTestLease};
  int64_t time_ms_ = 0;
  std::function<void(Manifest*)> adjust_ = [](Manifest*) {};  // Applied to each new manifest.
};

TEST_F(RepositoryTest, DeletesOnlyFilesThatNoBackupUses) {
  const std::string large((2 << 20) + 5, 'x');
  ASSERT_EQ(Store("a", {large, "", "only in a"}), OkStatus());
  ASSERT_EQ(Store("b", {large, ""}), OkStatus());
  EXPECT_EQ(ReasonOf(Store("b", {})), Reason::kBackupExists);
  Overwrite("files/notes.txt", "not ours");
  EXPECT_THAT(Entries("files"), SizeIs(4));

  ASSERT_EQ(repository_.Delete("a"), OkStatus());
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  EXPECT_THAT(BackupNames(), ElementsAre("b"));
  EXPECT_THAT(Entries("files"), SizeIs(3));
  EXPECT_THAT(Entries("locks"), IsEmpty());
  EXPECT_EQ(Load(large), OkStatus());
  EXPECT_EQ(Load(""), OkStatus());
  EXPECT_EQ(ReasonOf(repository_.Delete("a")), Reason::kBackupNotFound);
}

TEST_F(RepositoryTest, ReadsAReusedFileOnlyIfItWasModifiedOrAWeekHasPassed) {
  const std::string key = "files/" + Sha256Hex("shared");
  ASSERT_EQ(Store("first", {"shared"}), OkStatus());
  Expire(key);
  ASSERT_EQ(Store("second", {"shared", "newer"}), OkStatus());
  const auto time = std::filesystem::last_write_time(temp_.Join(key));
  const auto is_reused = [&] {
    const auto writer = repository_.BeginWrite("third", NeverCancel).value();
    const bool is_intact = writer->HasIntact(FileOf("shared"), NeverCancel).value();
    std::filesystem::remove(temp_.Join("damaged/" + Sha256Hex("shared")));
    return is_intact;
  };
  Overwrite(key, "Shared");
  EXPECT_FALSE(is_reused());
  std::filesystem::last_write_time(temp_.Join(key), time);
  EXPECT_TRUE(is_reused());
  runtime_.Advance(Repository::kVerificationLifetime);
  EXPECT_FALSE(is_reused());
}

TEST_F(RepositoryTest, KeepsFilesThatABackupInProgressReuses) {
  ASSERT_EQ(Store("old", {"shared"}), OkStatus());
  const auto writer = repository_.BeginWrite("new", NeverCancel).value();
  ASSERT_TRUE(writer->HasIntact(FileOf("shared"), NeverCancel).value());
  ASSERT_EQ(repository_.Delete("old"), OkStatus());
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  EXPECT_THAT(BackupNames(), IsEmpty());
  ASSERT_EQ(writer->Commit(ManifestOf({"shared"})), OkStatus());
  EXPECT_EQ(Load("shared"), OkStatus());
}

TEST_F(RepositoryTest, CleansUpAfterACrashOnceTheLeaseExpires) {
  ASSERT_EQ(Store("a", {"kept"}), OkStatus());
  Overwrite("locks/shared-dead", "");
  Overwrite("files/" + Sha256Hex("orphan"), "orphan");
  Overwrite("files/.incomplete-1", "orph");
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  EXPECT_THAT(Entries("files"), SizeIs(3));
  Expire("locks/shared-dead");
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  EXPECT_THAT(Entries("files"), SizeIs(1));
  EXPECT_THAT(Entries("locks"), IsEmpty());
}

TEST_F(RepositoryTest, KeepsTheFilesOfAnInterruptedBackupForAWhile) {
  {
    const auto writer = repository_.BeginWrite("a", NeverCancel).value();
    ASSERT_EQ(writer->BeginShard("cluster", CollectionId(1), {.files = {FileOf("x")}}), OkStatus());
    ASSERT_EQ(Add(writer.get(), "x"), OkStatus());
  }
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  EXPECT_THAT(Entries("files"), SizeIs(1));
  const std::filesystem::path record = Entries("unfinished").at(0);
  std::filesystem::last_write_time(
      record, std::filesystem::last_write_time(record) - UnfinishedUploads::kLifetime);
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  for (const char* directory : {"files", "unfinished", "locks"})
    EXPECT_THAT(Entries(directory), IsEmpty()) << directory;
}

TEST_F(RepositoryTest, AWorkerUploadsOnlyToTheStorageThatHasTheLock) {
  using Step = cluster::FileTransferRequest::Step;
  const auto writer = repository_.BeginWrite("a", NeverCancel).value();
  Overwrite("local", "x");
  const auto upload = [&](const std::string& dir, const std::string& url) {
    Repositories own;
    own["t"] = std::make_unique<Repository>("t", MakeDirectoryStore(&runtime_, dir), &runtime_,
                                            kTestLease);
    own["t"]->SetUrl(url);
    return WorkerTargets(&own, 1).Copy(Step::kUpload,
                                       {"t", Sha256Hex("same"), writer->lock().key()}, FileOf("x"),
                                       temp_.Join("local"), [](uint64_t) { return OkStatus(); });
  };
  const testing::TempDir other_disk;
  EXPECT_EQ(ReasonOf(upload(other_disk.path(), "same")), Reason::kUnsupported);
  EXPECT_EQ(ReasonOf(upload(temp_.path(), "other")), Reason::kUnsupported);
  ASSERT_EQ(writer->AddWith(FileOf("x"), [&] { return upload(temp_.path(), "same"); }), OkStatus());
  EXPECT_EQ(writer->Commit(ManifestOf({"x"})), OkStatus());
}

TEST_F(RepositoryTest, WritersWaitForAGarbageCollection) {
  ASSERT_EQ(Store("a", {"x"}), OkStatus());
  Overwrite("locks/exclusive-dead", "");
  int wait_count = 0;
  const auto writer = repository_.BeginWrite("b", [&] {
    if (++wait_count == 3) std::filesystem::remove(temp_.Join("locks/exclusive-dead"));
    return OkStatus();
  });
  EXPECT_EQ(writer.status(), OkStatus());
  EXPECT_EQ(wait_count, 3);
}

TEST_F(RepositoryTest, ALockFromTheFutureExpires) {
  ASSERT_EQ(Store("a", {"kept"}), OkStatus());
  for (const std::string key : {"locks/shared-dead", "locks/exclusive-dead"}) {
    Overwrite(key, "");
    Shift(key, std::chrono::hours(365 * 24));
  }
  EXPECT_EQ(Store("b", {"kept"}), OkStatus());
  Overwrite("files/" + Sha256Hex("orphan"), "orphan");
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  EXPECT_THAT(Entries("files"), SizeIs(1));
  EXPECT_THAT(Entries("locks"), IsEmpty());
}

TEST_F(RepositoryTest, ALockThatIsRenewedHoldsWhateverItsTime) {
  ASSERT_EQ(Store("a", {"kept"}), OkStatus());
  Overwrite("files/" + Sha256Hex("uncommitted"), "uncommitted");
  for (const int days : {-365, 365}) {
    Overwrite("locks/shared-alive", "");
    Shift("locks/shared-alive", std::chrono::hours(24 * days));
    const auto renew = [&] {
      Shift("locks/shared-alive", std::chrono::seconds(1));
      return OkStatus();
    };
    ASSERT_EQ(repository_.CollectGarbage(renew), OkStatus());
    EXPECT_THAT(Entries("files"), SizeIs(2));
  }
}

TEST_F(RepositoryTest, CommitFailsIfAFileIsMissingOrTheLeaseExpired) {
  const auto writer = repository_.BeginWrite("a", NeverCancel).value();
  ASSERT_EQ(Add(writer.get(), "x"), OkStatus());
  EXPECT_EQ(ReasonOf(writer->Commit(ManifestOf({"x", "missing"}))), Reason::kCorruption);
  runtime_.Advance(kTestLease);
  EXPECT_EQ(ReasonOf(writer->Commit(ManifestOf({"x"}))), Reason::kUnavailable);
  EXPECT_THAT(BackupNames(), IsEmpty());
}

TEST_F(RepositoryTest, CommitFailsIfGcTreatedItsLockAsExpiredAndDeletedItsFiles) {
  const auto writer = repository_.BeginWrite("a", NeverCancel).value();
  ASSERT_EQ(Add(writer.get(), "x"), OkStatus());
  Expire("locks/" + Entries("locks").at(0).filename().string());
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  ASSERT_THAT(Entries("files"), IsEmpty());
  EXPECT_EQ(ReasonOf(writer->Commit(ManifestOf({"x"}))), Reason::kCorruption);
  EXPECT_THAT(BackupNames(), IsEmpty());
}

TEST_F(RepositoryTest, DiskFullLeavesNoBackupAndRetrySucceeds) {
  const std::vector<std::string> contents = {"small", std::string(1 << 20, 'x')};
  {
    const testing::ScopedFileSizeLimit limit(1000);
    EXPECT_EQ(ReasonOf(Store("a", contents)), Reason::kDiskFull);
  }
  EXPECT_THAT(BackupNames(), IsEmpty());
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  EXPECT_THAT(Entries("files"), IsEmpty());
  EXPECT_EQ(Store("a", contents), OkStatus());
}

TEST_F(RepositoryTest, AnUnreachableTargetIsUnavailable) {
  Overwrite("file", "");
  Repository broken("t", MakeDirectoryStore(&runtime_, temp_.Join("file")), &runtime_, kTestLease);
  EXPECT_EQ(ReasonOf(broken.List().status()), Reason::kUnavailable);
  EXPECT_EQ(ReasonOf(broken.BeginWrite("a", NeverCancel).status()), Reason::kUnavailable);
}

TEST_F(RepositoryTest, ANewBackupReplacesCorruptFilesInsteadOfReusingThem) {
  ASSERT_EQ(Store("a", {"content"}), OkStatus());
  for (const std::string corrupt : {"cont", "contenT", "content2"}) {
    Overwrite("files/" + Sha256Hex("content"), corrupt);
    ASSERT_EQ(Store(corrupt, {"content"}), OkStatus());
    EXPECT_EQ(Load("content"), OkStatus()) << corrupt;
  }
}

TEST_F(RepositoryTest, AddWithAForgedHashDoesNotOverwriteAnExistingFile) {
  ASSERT_EQ(Store("a", {"content"}), OkStatus());
  const auto writer = repository_.BeginWrite("b", NeverCancel).value();
  for (const std::string forged : {"", "evil"}) {
    StringSource source(forged);
    EXPECT_EQ(ReasonOf(writer->Add({"x", forged.size(), Sha256Hex("content")}, &source)),
              Reason::kCorruption);
  }
  EXPECT_EQ(Load("content"), OkStatus());
}

TEST_F(RepositoryTest, UnreadableManifestBlocksGarbageCollectionUntilDeleted) {
  ASSERT_EQ(Store("a", {"x"}), OkStatus());
  ASSERT_EQ(Store("b", {"y"}), OkStatus());
  Overwrite("manifests/a", "torn");
  EXPECT_EQ(ReasonOf(repository_.List().value().front().error), Reason::kCorruption);
  ASSERT_EQ(repository_.Delete("b"), OkStatus());
  EXPECT_THAT(repository_.CollectGarbage(NeverCancel).ToString(), HasSubstr("backup 'a'"));
  EXPECT_THAT(Entries("files"), SizeIs(2));
  ASSERT_EQ(repository_.Delete("a"), OkStatus());
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  EXPECT_THAT(Entries("files"), IsEmpty());
}

TEST_F(RepositoryTest, RetentionKeepsTheNewestBackupsOfOneLabel) {
  ASSERT_EQ(Store("manual", {"x"}), OkStatus());
  for (const char* name : {"z", "y", "x"}) ASSERT_EQ(Store(name, {"x"}, "nightly"), OkStatus());
  // Keeps two backups that have the same label as backup "x".
  Retain("x", 2);
  EXPECT_THAT(BackupNames(), ElementsAre("manual", "y", "x"));
}

TEST_F(RepositoryTest, RetentionKeepsTheLastBackupOfDataThatNewerOnesLack) {
  const std::function<void(Manifest*)> losses[] = {
      [](Manifest* manifest) { manifest->collections.clear(); },
      [](Manifest* manifest) { manifest->cluster_id = "replacement"; },
      [](Manifest* manifest) { manifest->collections[0].id = CollectionId(2); },
      [](Manifest* manifest) { manifest->collections[0].settings.config.name = "other"; },
      [](Manifest* manifest) { manifest->collections[0].shards[0].point_count = 0; },
  };
  for (const auto& lose_data : losses) {
    adjust_ = [](Manifest*) {};
    Schedule("last", 1);
    adjust_ = lose_data;
    for (const char* name : {"a", "b"}) Schedule(name, 1);
    EXPECT_EQ(Load("last"), OkStatus()) << &lose_data - losses;
    for (const std::string& name : BackupNames()) ASSERT_EQ(repository_.Delete(name), OkStatus());
  }
}

TEST_F(RepositoryTest, RetentionDoesNotRelyOnADamagedBackup) {
  for (const char* name : {"oldest", "intact", "damaged"}) Schedule(name, 3);
  Overwrite("files/" + Sha256Hex("damaged"), "Damaged");
  adjust_ = [](Manifest* manifest) { manifest->collections[0].id = CollectionId(2); };
  Schedule("new", 1);
  EXPECT_THAT(BackupNames(), ElementsAre("intact", "damaged", "new"));
}

TEST_F(RepositoryTest, RetentionCountsOnlyCompleteBackups) {
  for (const char* name : {"a", "b"}) Schedule(name, 2);
  adjust_ = [](Manifest* manifest) { manifest->missing_collections = {"unavailable"}; };
  Schedule("partial", 2);
  adjust_ = [](Manifest*) {};
  Schedule("c", 2);
  EXPECT_THAT(BackupNames(), ElementsAre("b", "partial", "c"));
}

TEST_F(RepositoryTest, RetentionIgnoresTheTimesOfBackups) {
  int night = 0;
  for (const int64_t time_ms : {5'000, 9'000'000, 6'000, 10, 7'000, 20}) {
    time_ms_ = time_ms;
    Schedule(std::to_string(++night), 2);
    if (night == 1) continue;
    EXPECT_THAT(BackupNames(), ElementsAre(std::to_string(night - 1), std::to_string(night)));
  }
}

TEST_F(RepositoryTest, RetentionNeverDeletesANewerBackup) {
  for (const char* name : {"a", "b"}) ASSERT_EQ(Store(name, {name}, "nightly"), OkStatus());
  for (const char* name : {"a", "b", "a"}) Retain(name, 1);
  EXPECT_THAT(BackupNames(), ElementsAre("b"));
}

TEST_F(RepositoryTest, ASharedLockKeepsTheFilesOfADeletedBackup) {
  Schedule("restoring", 1);
  auto lock = repository_.LockShared(NeverCancel).value();
  Schedule("new", 1);
  EXPECT_EQ(Load("restoring"), OkStatus());
  lock.reset();
  ASSERT_EQ(repository_.CollectGarbage(NeverCancel), OkStatus());
  EXPECT_EQ(ReasonOf(Load("restoring")), Reason::kCorruption);
}

}  // namespace
}  // namespace vectron::backup
