#include "cluster/raft/snapshot_files.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "base/random.h"
#include "base/testing/temp_dir.h"
#include "cluster/raft/testing/snapshot_dir.h"

namespace vectron::cluster {
namespace {

using ::testing::HasSubstr;
using vectron::testing::ContentOf;
using vectron::testing::MakeSnapshot;
using vectron::testing::TempDir;

// Copies up to `chunk_count` chunks, starting at the first byte that `writer` has not received.
Status Copy(SnapshotReader* reader, SnapshotWriter* writer, int chunk_count = 1 << 30) {
  reader->SeekTo(writer->received_bytes());
  for (int i = 0; i < chunk_count; ++i) {
    VECTRON_ASSIGN_OR_RETURN(const SnapshotChunk chunk, reader->Next(1'000));
    VECTRON_RETURN_IF_ERROR(writer->Write(chunk));
    if (chunk.is_last()) break;
  }
  return OkStatus();
}

TEST(SnapshotFilesTest, CopiesDirectoryTree) {
  const TempDir temp_dir;
  const std::string from = MakeSnapshot(temp_dir.path() + "/from", 50'000);
  const auto files = ListSnapshot(from);
  ASSERT_TRUE(files.ok()) << files.status();
  ASSERT_TRUE(CheckSnapshotFiles(*files).ok());
  SnapshotReader reader(from, *files);
  SnapshotWriter writer(temp_dir.path() + "/to", *files);
  ASSERT_TRUE(writer.Begin().ok());
  // Copy in several steps, as if the transfer were interrupted and resumed after each step.
  for (const int count : {1, 7, 0, 20}) ASSERT_TRUE(Copy(&reader, &writer, count).ok());
  EXPECT_GT(writer.remaining_bytes(), 0u);
  ASSERT_TRUE(Copy(&reader, &writer).ok());
  EXPECT_EQ(writer.remaining_bytes(), 0u);
  EXPECT_EQ(ContentOf(writer.dir()), ContentOf(from));
}

TEST(SnapshotFilesTest, CopiesEmptyFilesAndDirectories) {
  const TempDir temp_dir;
  const std::string from = temp_dir.path() + "/from";
  std::filesystem::create_directories(from + "/a/b");
  std::ofstream(from + "/empty").flush();
  const auto files = ListSnapshot(from);
  ASSERT_TRUE(files.ok());
  SnapshotReader reader(from, *files);
  SnapshotWriter writer(temp_dir.path() + "/to", *files);
  ASSERT_TRUE(writer.Begin().ok());
  ASSERT_TRUE(Copy(&reader, &writer).ok());
  EXPECT_EQ(ContentOf(writer.dir()), ContentOf(from));
}

TEST(SnapshotFilesTest, RejectsInvalidChunks) {
  const TempDir temp_dir;
  const std::vector<SnapshotFile> files = {{"a", 10}, {"b", 10}};
  const auto chunk = [](uint64_t offset, size_t bytes, bool is_last = false) {
    SnapshotChunk created;
    created.set_offset(offset);
    created.set_data(std::string(bytes, 'x'));
    created.set_is_last(is_last);
    created.set_checksum(ChecksumOf(created));
    return created;
  };
  SnapshotWriter writer(temp_dir.path() + "/to", files);
  ASSERT_TRUE(writer.Begin().ok());
  EXPECT_FALSE(writer.Write(chunk(1, 5)).ok());
  EXPECT_FALSE(writer.Write(chunk(0, 11)).ok());
  EXPECT_FALSE(writer.Write(chunk(0, 0)).ok());
  EXPECT_FALSE(writer.Write(chunk(0, 5, true)).ok());
  SnapshotChunk corrupt = chunk(0, 10);
  (*corrupt.mutable_data())[3] ^= 1;
  EXPECT_THAT(std::string(writer.Write(corrupt).message()), HasSubstr("corrupt"));
  EXPECT_TRUE(writer.Write(chunk(0, 10)).ok());
  EXPECT_FALSE(writer.Write(chunk(10, 10)).ok());  // The last chunk must set is_last.
  EXPECT_TRUE(writer.Write(chunk(10, 10, true)).ok());
}

TEST(SnapshotFilesTest, RejectsUnsafeFileLists) {
  const auto check = [](const std::string& path) { return CheckSnapshotFiles({{path, 1}}).ok(); };
  for (const char* path : {"a", "a/b-1.sst", "a/..b", ".hidden", "CURRENT"}) {
    EXPECT_TRUE(check(path)) << path;
  }
  for (const char* path :
       {"", "/", "/a", "..", "a/..", "a/../b", "./a", "a//b", "a/./b", "a\nb", "a b", "\xc3\xa9"}) {
    EXPECT_FALSE(check(path)) << path;
  }
  EXPECT_FALSE(check(std::string("a\0b", 3)));
  EXPECT_FALSE(check(std::string(256, 'a')));
  EXPECT_FALSE(check(std::string(2'000, 'a')));
  EXPECT_FALSE(check("folder/"));
  EXPECT_TRUE(CheckSnapshotFiles({{"folder/", 0}}).ok());
  EXPECT_FALSE(CheckSnapshotFiles({{"a", 1}, {"a", 1}}).ok());
  EXPECT_FALSE(CheckSnapshotFiles({{"a", ~uint64_t{0}}, {"b", 2}}).ok());
  EXPECT_FALSE(CheckSnapshotFiles({{"a", uint64_t{1} << 50}, {"b", 1}}).ok());
}

TEST(SnapshotFilesTest, FailsIfPathIsBothFileAndDirectory) {
  const TempDir temp_dir;
  SnapshotWriter writer(temp_dir.path() + "/to", {{"a", 0}, {"a/b", 1}});
  EXPECT_FALSE(writer.Begin().ok());
}

TEST(SnapshotFilesTest, RejectsSymlinks) {
  const TempDir temp_dir;
  std::filesystem::create_symlink("/etc", temp_dir.path() + "/link");
  EXPECT_THAT(std::string(ListSnapshot(temp_dir.path()).status().message()), HasSubstr("link"));
  EXPECT_FALSE(ListSnapshot(temp_dir.path() + "/none").ok());
}

}  // namespace
}  // namespace vectron::cluster
