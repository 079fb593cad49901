#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <string>
#include <vector>

#include "base/testing/temp_dir.h"
#include "storage/database.h"

namespace {

// If this is set, every other read that does not wait finds its data in the page cache, and appends
// 'c'. Each read that is started in the background appends 's', and each that waits for a
// value in a blob file appends 'w'.
thread_local std::string* read_events = nullptr;

}  // namespace

// These replace the C library's functions in this test program.
extern "C" ssize_t preadv2(int fd, const iovec* buffers, int count, off_t offset, int flags) {
  if (read_events == nullptr) return syscall(SYS_preadv2, fd, buffers, count, offset, 0, flags);
  if (read_events->size() % 2 == 1) {
    errno = EAGAIN;
    return -1;
  }
  *read_events += 'c';
  return preadv(fd, buffers, count, offset);
}

extern "C" ssize_t readahead(int fd, off64_t offset, size_t size) noexcept {
  if (read_events != nullptr) *read_events += 's';
  return syscall(SYS_readahead, fd, offset, size);
}

// The C library's header may define pread inline, so only the symbol has that name.
ssize_t RecordedPread(int fd, void* buffer, size_t size, off_t offset) __asm__("pread");
ssize_t RecordedPread(int fd, void* buffer, size_t size, off_t offset) {
  constexpr size_t kFooterBytesMax = 64;  // Opening a blob file reads its header and footer.
  if (read_events != nullptr && size > kFooterBytesMax &&
      std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd)).extension() == ".blob") {
    *read_events += 'w';
  }
  return syscall(SYS_pread64, fd, buffer, size, offset);
}

namespace vectron::storage {
namespace {

TEST(OverlappedReads, MultiGetStartsAllUncachedBlobReadsBeforeItWaitsForOne) {
  constexpr size_t kBlobCount = 40;  // More than RocksDB looks up at once.
  const vectron::testing::TempDir dir;
  DatabaseOptions options{.dir = dir.Join("db"),
                          .families = {{"vectors", FamilyProfile::kVectors}},
                          .durability = Durability::kFlush};
  options.families[0].blob_bytes_min = 256;
  const auto db =
      Database::Open(options, std::make_shared<SharedResources>(SharedResources::Options{}))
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

  std::vector<PinnedValue> values(keys.size());
  std::string events;
  read_events = &events;
  const std::vector<bool> found =
      db->MultiGet(0, std::vector<std::string_view>(keys.begin(), keys.end()), values).value();
  read_events = nullptr;
  std::string expected;
  while (expected.size() < kBlobCount) expected += "cs";
  EXPECT_EQ(events, expected + std::string(kBlobCount / 2, 'w'));
  for (size_t i = 0; i <= kBlobCount; ++i) {
    EXPECT_TRUE(found[i]);
    EXPECT_EQ(values[i].ToString(), value_of(keys[i]));
  }
  EXPECT_FALSE(found.back());
}

}  // namespace
}  // namespace vectron::storage
