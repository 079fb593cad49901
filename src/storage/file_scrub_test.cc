#include "storage/file_scrub.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "base/testing/eventually.h"
#include "base/testing/temp_dir.h"

namespace vectron::storage {
namespace {

using ::testing::AllOf;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::Not;
namespace fs = std::filesystem;

constexpr Family kMetaFamily = 0;
constexpr Family kRecordsFamily = 1;
constexpr Family kVectorsFamily = 2;
constexpr int kKeyCount = 300;
constexpr size_t kVectorBytes = 2000;

std::string KeyOf(int i) { return "key" + std::to_string(1000 + i); }

// Provides a database with table and blob files that tests can corrupt and reopen.
class FileScrubTest : public ::testing::Test {
 protected:
  FileScrubTest() : resources_(std::make_shared<SharedResources>(SharedResources::Options())) {
    options_.dir = dir_.Join("db");
    options_.durability = Durability::kFlush;
    options_.families = {{"meta", FamilyProfile::kMeta, 1 << 20},
                         {"records", FamilyProfile::kRecords, 4 << 20},
                         {"vectors", FamilyProfile::kVectors, 4 << 20}};
    options_.families[kVectorsFamily].blob_bytes_min = 256;
    EXPECT_TRUE(TryOpen().ok());
    Fill('a');
  }

  Status TryOpen() {
    database_.reset();
    auto opened = Database::Open(options_, resources_);
    if (opened.ok()) database_ = *std::move(opened);
    return opened.status();
  }

  void Fill(char content) {
    WriteBatch batch(*database_);
    batch.Put(kMetaFamily, "state", std::string(1, content));
    for (int i = 0; i < kKeyCount; ++i) {
      batch.Put(kRecordsFamily, KeyOf(i), "record" + std::to_string(i));
      batch.Put(kVectorsFamily, KeyOf(i), std::string(kVectorBytes, content));
    }
    ASSERT_TRUE(database_->Write(batch).ok());
    ASSERT_TRUE(database_->Flush().ok());
  }

  std::vector<StoredFile> Files() const {
    auto files = database_->ListFiles();
    EXPECT_TRUE(files.ok()) << files.status();
    return *files;
  }
  StoredFile BlobFile() const {
    for (const StoredFile& file : Files()) {
      if (file.is_blob) return file;
    }
    ADD_FAILURE() << "no blob file";
    return {};
  }

  void FlipByte(const std::string& path, uint64_t offset) const {
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    file.seekg(static_cast<std::streamoff>(offset));
    const char byte = static_cast<char>(file.get());
    file.seekp(static_cast<std::streamoff>(offset));
    file.put(static_cast<char>(byte ^ 0x40));
    ASSERT_TRUE(file.good()) << path;
  }

  testing::TempDir dir_;
  DatabaseOptions options_;
  std::shared_ptr<SharedResources> resources_;
  std::unique_ptr<Database> database_;
};

TEST_F(FileScrubTest, ReadsIntactFilesOnceInBoundedSteps) {
  uint64_t total = 0;
  for (const StoredFile& file : Files()) {
    EXPECT_EQ(file.size_bytes, fs::file_size(file.path));
    total += file.size_bytes;
  }
  EXPECT_GT(total, kKeyCount * kVectorBytes);
  auto scrub = FileScrub::Begin(*database_);
  ASSERT_TRUE(scrub.ok()) << scrub.status();
  EXPECT_EQ((*scrub)->total_bytes(), total);
  uint64_t read_bytes = 0;
  int step_count = 0;
  for (bool is_pass_complete = false; !is_pass_complete; ++step_count) {
    const auto step_result = (*scrub)->Step(1);
    ASSERT_TRUE(step_result.ok()) << step_result.status();
    EXPECT_LE(step_result->read_bytes, 1u << 20);
    read_bytes += step_result->read_bytes;
    is_pass_complete = step_result->is_pass_complete;
  }
  EXPECT_EQ(read_bytes, total);
  EXPECT_GE(step_count, 4);  // At least one step per file.
  EXPECT_TRUE(VerifyFiles(*database_).ok());
}

TEST_F(FileScrubTest, DetectsFlippedByteAndReportsFile) {
  for (const StoredFile& file : Files()) {
    for (uint64_t at = 0; at < file.size_bytes; at += 1 + file.size_bytes / 25) {
      FlipByte(file.path, at);
      const Status status = VerifyFiles(*database_);
      EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << at << ": " << status;
      EXPECT_THAT(std::string(status.message()), HasSubstr(file.path));
      FlipByte(file.path, at);
    }
  }
  EXPECT_TRUE(VerifyFiles(*database_).ok());
}

TEST_F(FileScrubTest, ReportsOffsetOfCorruption) {
  const StoredFile blob = BlobFile();
  // After the file header, each record has a 32-byte header, the key and the value.
  constexpr uint64_t kFileHeader = 30;
  const uint64_t record_bytes = 32 + KeyOf(0).size() + kVectorBytes;
  const uint64_t third_record_offset = kFileHeader + 2 * record_bytes;
  FlipByte(blob.path, third_record_offset + 500);
  EXPECT_THAT(std::string(VerifyFiles(*database_).message()),
              HasSubstr("in the value at offset " + std::to_string(third_record_offset)));
  FlipByte(blob.path, third_record_offset + 500);
  FlipByte(blob.path, third_record_offset + 9);  // The value length.
  EXPECT_THAT(
      std::string(VerifyFiles(*database_).message()),
      HasSubstr("in the header of the value at offset " + std::to_string(third_record_offset)));
  FlipByte(blob.path, third_record_offset + 9);
  for (const StoredFile& file : Files()) {
    if (file.is_blob) continue;
    FlipByte(file.path, 5);
    EXPECT_THAT(std::string(VerifyFiles(*database_).message()), HasSubstr("offset 0"));
    FlipByte(file.path, 5);
  }
}

TEST_F(FileScrubTest, GetFailsForCorruptValuesButNotForIntactOnes) {
  const StoredFile blob = BlobFile();
  FlipByte(blob.path, 30 + 100);  // Within the first value.
  ASSERT_TRUE(TryOpen().ok());
  const auto corrupt = database_->Get(kVectorsFamily, KeyOf(0));
  EXPECT_EQ(ReasonOf(corrupt.status()), Reason::kCorruption) << corrupt.status();
  EXPECT_THAT(std::string(corrupt.status().message()), HasSubstr(options_.dir));
  EXPECT_EQ(**database_->Get(kVectorsFamily, KeyOf(1)), std::string(kVectorBytes, 'a'));
  for (const StoredFile& file : Files()) {
    if (!file.is_blob) FlipByte(file.path, 5);  // Within the only data block.
  }
  ASSERT_TRUE(TryOpen().ok());
  EXPECT_EQ(ReasonOf(database_->Get(kRecordsFamily, KeyOf(7)).status()), Reason::kCorruption);
}

TEST_F(FileScrubTest, OpenRejectsMissingResizedOrCorruptFiles) {
  for (const StoredFile& file : Files()) {
    const auto expect_rejected = [&] {
      const Status status = TryOpen();
      EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
      EXPECT_THAT(std::string(status.message()),
                  AllOf(HasSubstr(options_.dir), HasSubstr(fs::path(file.path).stem())));
    };
    database_.reset();
    const std::string backup = dir_.Join("backup");
    fs::copy_file(file.path, backup, fs::copy_options::overwrite_existing);
    fs::resize_file(file.path, file.size_bytes - 1);
    expect_rejected();
    fs::resize_file(file.path, file.size_bytes + 1);
    expect_rejected();
    fs::remove(file.path);
    expect_rejected();
    fs::copy_file(backup, file.path);
    if (!file.is_blob) {
      FlipByte(file.path, file.size_bytes - 3);  // the footer's magic number
      expect_rejected();
      FlipByte(file.path, file.size_bytes - 3);
    }
    ASSERT_TRUE(TryOpen().ok());
  }
}

TEST_F(FileScrubTest, ResumesWithinAFileButDoesNotKeepItOnDisk) {
  const auto overwrite_large_value = [&] {
    WriteBatch batch(*database_);
    batch.Put(kVectorsFamily, KeyOf(0), std::string(3 << 20, 'x'));
    ASSERT_TRUE(database_->Write(batch).ok());
    ASSERT_TRUE(database_->Flush().ok());
  };
  overwrite_large_value();
  for (const bool deletes_file : {false, true}) {
    auto scrub = FileScrub::Begin(*database_);
    ASSERT_TRUE(scrub.ok()) << scrub.status();
    ASSERT_TRUE((*scrub)->Step(1 << 20).ok());  // Ends within the large value.
    if (deletes_file) {
      overwrite_large_value();
      ASSERT_TRUE(database_->PurgeDeletedValues(kVectorsFamily, nullptr).ok());
      // RocksDB may delete the files a moment after the compaction has returned.
      ASSERT_TRUE(Eventually([&] { return database_->ListNonLiveFiles()->empty(); }));
    }
    for (const auto& descriptor : fs::directory_iterator("/proc/self/fd")) {
      std::error_code ignored;
      EXPECT_THAT(fs::read_symlink(descriptor, ignored).string(), Not(EndsWith(".blob (deleted)")));
    }
    const auto rest = (*scrub)->Step(~uint64_t{0});
    ASSERT_TRUE(rest.ok()) << rest.status();
    EXPECT_TRUE(rest->is_pass_complete);
  }
}

TEST_F(FileScrubTest, SkipsFilesDeletedDuringScrub) {
  auto scrub = FileScrub::Begin(*database_);
  ASSERT_TRUE(scrub.ok()) << scrub.status();
  Fill('b');
  for (const Family family : {kMetaFamily, kRecordsFamily, kVectorsFamily}) {
    ASSERT_TRUE(database_->CompactRange(family, "", "").ok());
  }
  ASSERT_TRUE(database_->PurgeDeletedValues(kVectorsFamily, nullptr).ok());
  while (true) {
    const auto step_result = (*scrub)->Step(1 << 20);
    ASSERT_TRUE(step_result.ok()) << step_result.status();
    if (step_result->is_pass_complete) break;
  }
  EXPECT_TRUE(VerifyFiles(*database_).ok());
}

TEST_F(FileScrubTest, MissingLiveFileIsCorruption) {
  auto scrub = FileScrub::Begin(*database_);
  ASSERT_TRUE(scrub.ok()) << scrub.status();
  const std::string blob = BlobFile().path;
  fs::remove(blob);
  Status status;
  for (bool is_pass_complete = false; !is_pass_complete && status.ok();) {
    const auto step_result = (*scrub)->Step(1 << 20);
    status = step_result.status();
    is_pass_complete = step_result.ok() && step_result->is_pass_complete;
  }
  EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
  EXPECT_THAT(std::string(status.message()), HasSubstr(blob + " is missing"));
}

}  // namespace
}  // namespace vectron::storage
