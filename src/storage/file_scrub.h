#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/error.h"
#include "storage/database.h"

namespace rocksdb {
class FileChecksumGenerator;
class RandomAccessFile;
}  // namespace rocksdb

namespace vectron::storage {

// One incremental pass over the table and blob files of a database, which verifies them against the
// checksums recorded when they were written. This detects corruption in rarely read data while
// other replicas still have an intact copy. The scrub uses direct I/O if the file system supports
// it, so that it checks the disk instead of the page cache and does not evict hot pages.
//
// Covers the files that were live when the scrub began. Newer files are left to the next scrub. Not
// thread-safe.
class FileScrub {
 public:
  // `database` must outlive the scrub. Leaves out the files for which `skips` returns true.
  static StatusOr<std::unique_ptr<FileScrub>> Begin(
      const Database& database, const std::function<bool(const std::string& path)>& skips = {});
  ~FileScrub();

  struct StepResult {
    uint64_t read_bytes = 0;
    bool is_pass_complete = false;
  };
  // Verifies about `bytes_max` more bytes. A CORRUPTION error identifies the file and the location
  // in it. After any other error, such as a temporarily unreadable file, the next call continues
  // with the next file. No file stays open between calls.
  StatusOr<StepResult> Step(uint64_t bytes_max);

  // Returns the total size of the files that the scrub covers.
  uint64_t total_bytes() const { return total_bytes_; }

 private:
  FileScrub(const Database& database, std::vector<StoredFile> files);

  // Opens files_[next_]. Returns null if the file has since become obsolete and been deleted.
  StatusOr<std::unique_ptr<rocksdb::RandomAccessFile>> OpenFile() const;
  // Reads the next chunk of file_ and returns its size.
  StatusOr<uint64_t> ReadNextChunk();
  Status FinishFile();
  void AdvanceToNextFile();

  const Database& database_;
  const std::vector<StoredFile> files_;
  uint64_t total_bytes_ = 0;
  size_t next_ = 0;  // Index into files_.
  // The state of the file being read.
  std::unique_ptr<rocksdb::RandomAccessFile> file_;
  std::unique_ptr<rocksdb::FileChecksumGenerator> checksum_;
  uint64_t offset_ = 0;
  // The buffer is aligned for direct I/O.
  struct BufferDeleter {
    void operator()(char* buffer) const;
  };
  std::unique_ptr<char, BufferDeleter> buffer_;
};

// Runs a complete scrub without throttling. Returns the first error, as reported by
// FileScrub::Step.
Status VerifyFiles(const Database& database);

}  // namespace vectron::storage
