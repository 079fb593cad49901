#include "backup/repository.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>

#include "backup/directory_store.h"
#include "backup/streams.h"
#include "base/testing/file_size_limit.h"
#include "base/testing/temp_dir.h"

namespace vectron::backup {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr std::chrono::minutes kTestLease{10};

class SkewedClock final : public Clock {
 public:
  TimePoint Now() const override { return SystemClock().Now() + skew.load(); }
  int64_t WallTimeMs() const override { return SystemClock().WallTimeMs(); }

  std::atomic<Duration> skew{Duration::zero()};
};

class RepositoryTest : public ::testing::Test {
 protected:
  static Status NeverCancel() { return OkStatus(); }
  static BackupFile FileOf(const std::string& bytes) {
    return {"store/" + Sha256Hex(bytes), bytes.size(), Sha256Hex(bytes)};
  }
  Manifest ManifestOf(const std::vector<std::string>& contents, const std::string& label = "") {
    CollectionBackup collection;
    collection.settings.config = {"c", {{.dimension = 4}}, 1, 1};
    collection.shards.emplace_back();
    for (const std::string& bytes : contents) collection.shards[0].files.push_back(FileOf(bytes));
    return {++time_ms_, label, {collection}};
  }
  static Status Add(Repository::Writer* writer, const std::string& bytes) {
    StringSource source(bytes);
    return writer->Has(FileOf(bytes)) ? OkStatus() : writer->Add(FileOf(bytes), &source);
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
  // Backdates the lock file `key`, so that its lease appears to have expired.
  void Expire(const std::string& key) const {
    const std::string path = temp_.Join(key);
    std::filesystem::last_write_time(path, std::filesystem::last_write_time(path) - 2 * kTestLease);
  }

  testing::TempDir temp_;
  SkewedClock clock_;
  Repository repository_{"t", MakeDirectoryStore(temp_.path()), &clock_, kTestLease};
  int64_t time_ms_ = 0;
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

TEST_F(RepositoryTest, KeepsFilesThatABackupInProgressReuses) {
  ASSERT_EQ(Store("old", {"shared"}), OkStatus());
  const auto writer = repository_.BeginWrite("new", NeverCancel).value();
  ASSERT_TRUE(writer->Has(FileOf("shared")));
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

TEST_F(RepositoryTest, WritersWaitForAGarbageCollection) {
  ASSERT_EQ(Store("a", {"x"}), OkStatus());
  Overwrite("locks/exclusive-dead", "");
  int wait_count = 0;
  const auto writer = repository_.BeginWrite("b", [&] {
    ++wait_count;
    Expire("locks/exclusive-dead");
    return OkStatus();
  });
  EXPECT_EQ(writer.status(), OkStatus());
  EXPECT_EQ(wait_count, 1);
}

TEST_F(RepositoryTest, CommitFailsIfAFileIsMissingOrTheLeaseExpired) {
  const auto writer = repository_.BeginWrite("a", NeverCancel).value();
  ASSERT_EQ(Add(writer.get(), "x"), OkStatus());
  EXPECT_EQ(ReasonOf(writer->Commit(ManifestOf({"x", "missing"}))), Reason::kCorruption);
  clock_.skew = kTestLease;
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
  Repository broken("t", MakeDirectoryStore(temp_.Join("file")), &clock_, kTestLease);
  EXPECT_EQ(ReasonOf(broken.List().status()), Reason::kUnavailable);
  EXPECT_EQ(ReasonOf(broken.BeginWrite("a", NeverCancel).status()), Reason::kUnavailable);
}

TEST_F(RepositoryTest, DetectsCorruptFilesAndTheNextBackupRepairsThem) {
  ASSERT_EQ(Store("a", {"content"}), OkStatus());
  for (const std::string corrupt : {"cont", "contenT", "content2"}) {
    Overwrite("files/" + Sha256Hex("content"), corrupt);
    EXPECT_EQ(ReasonOf(Load("content")), Reason::kCorruption) << corrupt;
    ASSERT_EQ(Store(corrupt, {"content"}), OkStatus());
    EXPECT_EQ(Load("content"), OkStatus()) << corrupt;
  }
  EXPECT_THAT(Entries("corrupt"), IsEmpty());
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
  ASSERT_EQ(repository_.ApplyRetention("x", 2), OkStatus());
  EXPECT_THAT(BackupNames(), ElementsAre("manual", "y", "x"));
}

}  // namespace
}  // namespace vectron::backup
