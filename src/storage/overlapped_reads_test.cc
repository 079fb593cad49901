#include <gtest/gtest.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <string>
#include <vector>

#include "base/testing/temp_dir.h"
#include "storage/database.h"

namespace vectron::storage {
namespace {

// Appends 'p' to a string for each range of a blob file that is prefetched, and 'r' for each that
// is read in a batch.
class BlobReadRecorder final : public rocksdb::FileSystemWrapper {
 public:
  explicit BlobReadRecorder(std::string* events)
      : FileSystemWrapper(rocksdb::FileSystem::Default()), events_(events) {}

  const char* Name() const override { return "BlobReadRecorder"; }

  rocksdb::IOStatus NewRandomAccessFile(const std::string& path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = FileSystemWrapper::NewRandomAccessFile(path, options, file, debug);
    if (status.ok() && path.ends_with(".blob"))
      *file = std::make_unique<File>(std::move(*file), events_);
    return status;
  }

 private:
  class File final : public rocksdb::FSRandomAccessFileOwnerWrapper {
   public:
    File(std::unique_ptr<rocksdb::FSRandomAccessFile> file, std::string* events)
        : FSRandomAccessFileOwnerWrapper(std::move(file)), events_(*events) {}

    rocksdb::IOStatus Prefetch(uint64_t, size_t, const rocksdb::IOOptions&,
                               rocksdb::IODebugContext*) override {
      events_ += 'p';
      return rocksdb::IOStatus::OK();
    }
    rocksdb::IOStatus MultiRead(rocksdb::FSReadRequest* requests, size_t count,
                                const rocksdb::IOOptions& options,
                                rocksdb::IODebugContext* debug) override {
      events_.append(count, 'r');
      return FSRandomAccessFileOwnerWrapper::MultiRead(requests, count, options, debug);
    }

   private:
    std::string& events_;
  };

  std::string* const events_;
};

TEST(OverlappedReads, MultiGetStartsAllBlobReadsBeforeItWaitsForOne) {
  constexpr size_t kBlobCount = 40;  // More than RocksDB looks up at once.
  std::string events;
  const auto env = rocksdb::NewCompositeEnv(std::make_shared<BlobReadRecorder>(&events));
  const vectron::testing::TempDir dir;
  DatabaseOptions options{.dir = dir.Join("db"),
                          .families = {{"vectors", FamilyProfile::kVectors}},
                          .durability = Durability::kFlush};
  options.families[0].blob_bytes_min = 256;
  const auto db =
      Database::Open(options,
                     std::make_shared<SharedResources>(SharedResources::Options{.env = env.get()}))
          .value();
  const auto value_of = [](const std::string& key) { return key + std::string(300, 'x'); };
  std::vector<std::string> keys;
  for (size_t i = 0; i <= kBlobCount; ++i) {  // The last one stays in the memtable.
    keys.push_back(std::to_string(i));
    WriteBatch batch(*db);
    batch.Put(0, keys.back(), value_of(keys.back()));
    ASSERT_TRUE(db->Write(batch).ok());
    if (i % 20 == 19) {
      ASSERT_TRUE(db->Flush().ok());
    }
  }
  keys.emplace_back("absent");
  events.clear();

  std::vector<PinnedValue> values(keys.size());
  const std::vector<bool> found =
      db->MultiGet(0, std::vector<std::string_view>(keys.begin(), keys.end()), values).value();
  EXPECT_EQ(events, std::string(kBlobCount, 'p') + std::string(kBlobCount, 'r'));
  for (size_t i = 0; i <= kBlobCount; ++i) {
    EXPECT_TRUE(found[i]);
    EXPECT_EQ(values[i].ToString(), value_of(keys[i]));
  }
  EXPECT_FALSE(found.back());
}

}  // namespace
}  // namespace vectron::storage
