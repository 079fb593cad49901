#include "storage/open_file_allocator.h"

#include <gtest/gtest.h>
#include <rocksdb/db.h>

#include <memory>
#include <numeric>
#include <string>
#include <vector>

#include "base/testing/temp_dir.h"

// A database's share is its part of the process's open file limit: its max_open_files option.

namespace vectron::storage {
namespace {

class OpenFileAllocatorTest : public ::testing::Test {
 protected:
  static constexpr int kFiles = 4000;

  ~OpenFileAllocatorTest() override {
    while (!databases_.empty()) CloseLast();
  }

  void OpenOne() {
    rocksdb::Options options;
    options.create_if_missing = true;
    options.max_open_files = allocator_.Reserve();
    rocksdb::DB* database = nullptr;
    const std::string name = std::to_string(databases_.size());
    const rocksdb::Status opened = rocksdb::DB::Open(options, dir_.Join(name), &database);
    ASSERT_TRUE(opened.ok()) << opened.ToString();
    databases_.emplace_back(database);
    allocator_.Add(database, options.max_open_files);
  }

  void CloseLast() {
    allocator_.Remove(databases_.back().get());
    databases_.pop_back();
  }

  std::vector<int> Limits() const {
    std::vector<int> limits;
    for (const auto& database : databases_) {
      limits.push_back(database->GetDBOptions().max_open_files);
    }
    return limits;
  }

  testing::TempDir dir_;
  OpenFileAllocator allocator_{kFiles};
  std::vector<std::unique_ptr<rocksdb::DB>> databases_;
};

TEST_F(OpenFileAllocatorTest, TotalStaysWithinOpenFileLimit) {
  for (int i = 0; i < 17; ++i) {
    OpenOne();
    const std::vector<int> limits = Limits();
    EXPECT_LE(std::accumulate(limits.begin(), limits.end(), 0), kFiles);
    EXPECT_EQ(limits, std::vector<int>(limits.size(), limits.front()));
    EXPECT_GE(limits.front(), kFiles / 32);
  }
  EXPECT_EQ(Limits().front(), kFiles / 32);
}

TEST_F(OpenFileAllocatorTest, SharesGrowAfterDatabasesClose) {
  for (int i = 0; i < 9; ++i) OpenOne();
  CloseLast();
  // The shares do not grow yet, because opening one more database would shrink them again.
  EXPECT_EQ(Limits().front(), kFiles / 16);
  while (databases_.size() > 4) CloseLast();
  EXPECT_EQ(Limits(), std::vector<int>(4, kFiles / 8));
}

TEST_F(OpenFileAllocatorTest, FailedOpenReleasesItsShare) {
  for (int i = 0; i < 20; ++i) {
    allocator_.Reserve();
    allocator_.Remove(nullptr);
  }
  OpenOne();
  EXPECT_EQ(Limits().front(), kFiles / 8);
}

TEST(OpenFileAllocator, ShareIsAtLeastRocksDbMinimum) {
  OpenFileAllocator allocator(10);
  EXPECT_EQ(allocator.Reserve(), OpenFileAllocator::kShareMin);
}

}  // namespace
}  // namespace vectron::storage
