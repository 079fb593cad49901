#include "storage/overlapped_reads.h"

#include <rocksdb/file_system.h>

#include <string>
#include <utility>

namespace vectron::storage {
namespace {

thread_local bool defers_blob_reads = false;

class DeferringFile final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  DeferringFile(std::unique_ptr<rocksdb::FSRandomAccessFile> file, bool is_blob)
      : FSRandomAccessFileOwnerWrapper(std::move(file)), is_blob_(is_blob) {}

  rocksdb::IOStatus MultiRead(rocksdb::FSReadRequest* requests, size_t count,
                              const rocksdb::IOOptions& options,
                              rocksdb::IODebugContext* debug) override {
    if (defers_blob_reads && (is_blob_ || count > 1)) {
      // This is readahead(2), which does not wait for the data.
      for (size_t i = 0; i < count; ++i) {
        Prefetch(requests[i].offset, requests[i].len, options, debug).PermitUncheckedError();
      }
      if (is_blob_) return rocksdb::IOStatus::Busy();
    }
    return FSRandomAccessFileOwnerWrapper::MultiRead(requests, count, options, debug);
  }

 private:
  const bool is_blob_;
};

class DeferringFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "DeferringFileSystem"; }

  rocksdb::IOStatus NewRandomAccessFile(const std::string& path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = FileSystemWrapper::NewRandomAccessFile(path, options, file, debug);
    if (status.ok())
      *file = std::make_unique<DeferringFile>(std::move(*file), path.ends_with(".blob"));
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
