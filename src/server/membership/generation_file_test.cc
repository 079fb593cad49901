#include "server/membership/generation_file.h"

#include <gtest/gtest.h>

#include "base/atomic_file.h"
#include "base/runtime.h"
#include "base/testing/temp_dir.h"

// A data directory's generation is a counter plus a random nonce. The node reports it to the
// placement driver (the cluster's metadata service), which uses it to detect a node that runs on a
// stale copy of the directory. In these tests, each call to Open simulates a node start.

namespace vectron::server {
namespace {

class GenerationFileTest : public ::testing::Test {
 protected:
  std::unique_ptr<GenerationFile> Open() {
    auto file = GenerationFile::Open(dir_.path(), &SystemRuntime());
    EXPECT_TRUE(file.ok()) << file.status();
    return file.ok() ? *std::move(file) : nullptr;
  }

  const vectron::testing::TempDir dir_;
};

TEST_F(GenerationFileTest, RestartAdvancesGenerationOnlyAfterAcknowledgment) {
  auto file = Open();
  const cluster::StoreGeneration first = file->Current();
  EXPECT_EQ(first.number, 1u);
  file = Open();
  EXPECT_EQ(file->Current(), first) << "the placement driver has not acknowledged the generation";
  file->OnAcknowledged(first);
  file->RunMaintenance();
  const cluster::StoreGeneration second = file->Current();
  EXPECT_EQ(second.number, 2u) << "the increment was postponed from the restart until now";
  EXPECT_EQ(second.previous_nonce, first.nonce);
  EXPECT_NE(second.nonce, first.nonce);
  file->OnAcknowledged(first);
  file->RunMaintenance();
  EXPECT_EQ(Open()->Current(), second)
      << "a late acknowledgment of the previous generation is ignored";
  file->OnAcknowledged(second);
  file->RunMaintenance();
  EXPECT_EQ(file->Current(), second) << "the next generation is not due yet";
  EXPECT_EQ(Open()->Current().number, 3u);
}

TEST_F(GenerationFileTest, CopyAndOriginalGetDifferentNonces) {
  auto file = Open();
  file->OnAcknowledged(file->Current());
  file->RunMaintenance();
  const std::string path = dir_.Join("generation");
  const std::string copy = **ReadWholeFile(path);
  const cluster::StoreGeneration original = Open()->Current();
  ASSERT_TRUE(WriteFileAtomically(path, copy).ok());
  const cluster::StoreGeneration other = Open()->Current();
  EXPECT_EQ(other.number, original.number);
  EXPECT_NE(other.nonce, original.nonce);
}

TEST_F(GenerationFileTest, DetectsCorruption) {
  Open();
  const std::string path = dir_.Join("generation");
  std::string bytes = **ReadWholeFile(path);
  bytes.back() ^= 1;
  ASSERT_TRUE(WriteFileAtomically(path, bytes).ok());
  ASSERT_TRUE(WriteFileAtomically(path + ".copy", bytes).ok());
  EXPECT_EQ(ReasonOf(GenerationFile::Open(dir_.path(), &SystemRuntime()).status()),
            Reason::kCorruption);
}

}  // namespace
}  // namespace vectron::server
