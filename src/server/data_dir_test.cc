#include "server/data_dir.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "base/testing/temp_dir.h"

namespace vectron::server {
namespace {

class DataDirTest : public ::testing::Test {
 protected:
  void Write(const std::string& name, const std::string& text) {
    std::ofstream(dir_ + "/" + name) << text;
  }

  Status OpenStatus() { return DataDir::Open(dir_).status(); }

  const vectron::testing::TempDir root_;
  const std::string dir_ = root_.Join("a/b");
};

TEST_F(DataDirTest, CreatesMissingDirectoryAndReopensIt) {
  ASSERT_TRUE(OpenStatus().ok()) << OpenStatus();
  ASSERT_TRUE(OpenStatus().ok()) << OpenStatus();
  EXPECT_TRUE(std::filesystem::exists(dir_ + "/FORMAT"));
}

TEST_F(DataDirTest, SecondOpenFailsAndNamesTheLockHolder) {
  auto first = DataDir::Open(dir_);
  ASSERT_TRUE(first.ok());
  const Status second = OpenStatus();
  EXPECT_TRUE(IsDataDirInUse(second)) << second;
  EXPECT_NE(second.message().find("pid " + std::to_string(getpid())), absl::string_view::npos);
  first->reset();
  EXPECT_TRUE(OpenStatus().ok());
}

TEST_F(DataDirTest, RejectsNewerAndMalformedFormats) {
  ASSERT_TRUE(OpenStatus().ok());
  std::filesystem::create_directories(dir_ + "/raft");
  Write("FORMAT", "vectron data, format 4\n");
  EXPECT_EQ(ReasonOf(OpenStatus()), Reason::kIncompatibleFormat);
  for (const char* text : {"", "vectron data, format ", "vectron data, format 1x\n",
                           "vectron data, format 0\n", "something else\n"}) {
    Write("FORMAT", text);
    EXPECT_EQ(ReasonOf(OpenStatus()), Reason::kCorruption) << text;
  }
  Write("FORMAT", "vectron data, format 3\n");
  EXPECT_TRUE(OpenStatus().ok());
}

TEST_F(DataDirTest, DirectoryWithoutDataIsNewWhateverHappenedToItsFormatFile) {
  ASSERT_TRUE(OpenStatus().ok());
  Write("ports.json", "{}");
  Write("identity.tmp", "left by a crash during the first start");
  std::filesystem::create_directories(dir_ + "/backups");
  for (const char* text :
       {"", "vectron data, for", "vectron data, format 1\n", "vectron data, format 7\n"}) {
    Write("FORMAT", text);
    EXPECT_EQ(OpenStatus(), OkStatus()) << text;
  }
  std::filesystem::remove(dir_ + "/FORMAT");
  EXPECT_EQ(OpenStatus(), OkStatus());
  // The data that follows is protected by the new file.
  std::filesystem::create_directories(dir_ + "/raft");
  EXPECT_EQ(OpenStatus(), OkStatus());
}

TEST_F(DataDirTest, LeavesUnrelatedDirectoryUntouched) {
  std::filesystem::create_directories(dir_);
  Write("ports.json", "[22, 80]");
  EXPECT_EQ(ReasonOf(OpenStatus()), Reason::kInvalidArgument);
  Write("thesis.tex", "\\documentclass");
  EXPECT_EQ(ReasonOf(OpenStatus()), Reason::kInvalidArgument);
  EXPECT_FALSE(std::filesystem::exists(dir_ + "/FORMAT"));
  EXPECT_FALSE(std::filesystem::exists(dir_ + "/LOCK"));
}

TEST_F(DataDirTest, ReportsMissingFormatFileAsCorruption) {
  std::filesystem::create_directories(dir_ + "/raft");
  // A directory that contains only raft/ may belong to another program, so this is not corruption.
  EXPECT_EQ(ReasonOf(OpenStatus()), Reason::kInvalidArgument);
  std::filesystem::create_directories(dir_ + "/shards");
  std::filesystem::create_directories(dir_ + "/placement");
  Write("ports.json", "{}");
  const Status status = OpenStatus();
  EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
  EXPECT_NE(status.message().find("/a/b/FORMAT is missing"), absl::string_view::npos) << status;
  EXPECT_FALSE(std::filesystem::exists(dir_ + "/FORMAT"));
}

TEST_F(DataDirTest, CreationErrorNamesThePath) {
  std::ofstream(root_.Join("a")) << "a file";
  EXPECT_NE(OpenStatus().message().find(root_.path()), absl::string_view::npos) << OpenStatus();
}

TEST_F(DataDirTest, WritePortsReplacesTheWholeFile) {
  auto dir = DataDir::Open(dir_);
  ASSERT_TRUE(dir.ok());
  ASSERT_TRUE((*dir)->WritePortsFile("{\"first\": 1, \"long\": true}").ok());
  ASSERT_TRUE((*dir)->WritePortsFile("{}").ok());
  std::stringstream text;
  text << std::ifstream(dir_ + "/ports.json").rdbuf();
  EXPECT_EQ(text.str(), "{}");
}

}  // namespace
}  // namespace vectron::server
