#include "storage/overlapped_reads.h"

#include <fcntl.h>
#include <rocksdb/file_system.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <span>
#include <string>
#include <utility>

namespace vectron::storage {
namespace {

thread_local bool defers_blob_reads = false;

class TableFile final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  using FSRandomAccessFileOwnerWrapper::FSRandomAccessFileOwnerWrapper;

  rocksdb::IOStatus MultiRead(rocksdb::FSReadRequest* requests, size_t count,
                              const rocksdb::IOOptions& options,
                              rocksdb::IODebugContext* debug) override {
    // Prefetch is readahead(2), which does not wait for the data.
    for (size_t i = 0; defers_blob_reads && count > 1 && i < count; ++i)
      Prefetch(requests[i].offset, requests[i].len, options, debug).PermitUncheckedError();
    return FSRandomAccessFileOwnerWrapper::MultiRead(requests, count, options, debug);
  }
};

// RocksDB's own class does not expose its descriptor, which a read that does not wait needs.
class BlobFile final : public rocksdb::FSRandomAccessFile {
 public:
  BlobFile(std::string path, int fd) : path_(std::move(path)), fd_(fd) {}
  ~BlobFile() override { close(fd_); }

  rocksdb::IOStatus Read(uint64_t offset, size_t size, const rocksdb::IOOptions&,
                         rocksdb::Slice* result, char* scratch,
                         rocksdb::IODebugContext*) const override {
    *result = {scratch, 0};
    while (result->size() < size) {
      const size_t done = result->size();
      const ssize_t count =
          pread(fd_, scratch + done, size - done, static_cast<off_t>(offset + done));
      if (count == 0) break;
      if (count < 0 && errno != EINTR)
        return rocksdb::IOStatus::IOError("cannot read " + path_, std::strerror(errno));
      if (count > 0) *result = {scratch, done + static_cast<size_t>(count)};
    }
    return rocksdb::IOStatus::OK();
  }

  rocksdb::IOStatus Prefetch(uint64_t offset, size_t size, const rocksdb::IOOptions&,
                             rocksdb::IODebugContext*) override {
    readahead(fd_, static_cast<off_t>(offset), size);
    return rocksdb::IOStatus::OK();
  }

  rocksdb::IOStatus MultiRead(rocksdb::FSReadRequest* requests, size_t count,
                              const rocksdb::IOOptions& options,
                              rocksdb::IODebugContext* debug) override {
    if (!defers_blob_reads) return FSRandomAccessFile::MultiRead(requests, count, options, debug);
    for (rocksdb::FSReadRequest& request : std::span(requests, count)) {
      // After any failure, including a file system without RWF_NOWAIT, the second run decides.
      const iovec buffer{request.scratch, request.len};
      if (preadv2(fd_, &buffer, 1, static_cast<off_t>(request.offset), RWF_NOWAIT) ==
          static_cast<ssize_t>(request.len)) {
        request.result = {request.scratch, request.len};
        request.status = rocksdb::IOStatus::OK();
      } else {
        Prefetch(request.offset, request.len, options, debug).PermitUncheckedError();
        request.status = rocksdb::IOStatus::Busy();
      }
    }
    return rocksdb::IOStatus::OK();
  }

 private:
  const std::string path_;
  const int fd_;
};

class DeferringFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "DeferringFileSystem"; }

  rocksdb::IOStatus NewRandomAccessFile(const std::string& path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override {
    // If the file cannot be opened, RocksDB makes the error.
    if (const int fd = path.ends_with(".blob") ? open(path.c_str(), O_RDONLY | O_CLOEXEC) : -1;
        fd >= 0) {
      *file = std::make_unique<BlobFile>(path, fd);
      return rocksdb::IOStatus::OK();
    }
    rocksdb::IOStatus status = FileSystemWrapper::NewRandomAccessFile(path, options, file, debug);
    if (status.ok()) *file = std::make_unique<TableFile>(std::move(*file));
    return status;
  }
};

}  // namespace

DeferBlobReads::DeferBlobReads() { defers_blob_reads = true; }
DeferBlobReads::~DeferBlobReads() { defers_blob_reads = false; }

bool DeferBlobReads::IsDeferred(const rocksdb::Status& status) { return status.IsBusy(); }

std::shared_ptr<rocksdb::FileSystem> WithDeferredBlobReads(
    const std::shared_ptr<rocksdb::FileSystem>& base) {
  return std::make_shared<DeferringFileSystem>(base);
}

}  // namespace vectron::storage
