#include "storage/testing/faulty_disk.h"

#include <rocksdb/file_system.h>

#include <atomic>
#include <barrier>
#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <system_error>
#include <utility>

#include "base/mutex.h"

namespace vectron::testing {
namespace {

using rocksdb::FSWritableFile;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

// State shared by all files on one disk.
struct DiskState {
  std::atomic<bool> full{false};
  std::atomic<bool> power_off{false};
  Mutex mutex;
  std::map<std::string, uint64_t> synced_bytes ABSL_GUARDED_BY(mutex);
  std::function<uint64_t()> free_bytes_hook ABSL_GUARDED_BY(mutex);

  IOStatus Check() const {
    if (power_off.load()) return IOStatus::IOError("the power is off");
    if (full.load()) return IOStatus::NoSpace("the disk is full");
    return IOStatus::OK();
  }
};

class File : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  File(std::unique_ptr<FSWritableFile>&& file, std::string name, DiskState* disk)
      : FSWritableFileOwnerWrapper(std::move(file)), name_(std::move(name)), disk_(disk) {}

  IOStatus Append(const Slice& data, const IOOptions& options, IODebugContext* debug) override {
    const IOStatus status = disk_->Check();
    if (!status.ok()) return status;
    written_bytes_ += data.size();
    return FSWritableFileOwnerWrapper::Append(data, options, debug);
  }

  IOStatus Append(const Slice& data, const IOOptions& options, const rocksdb::DataVerificationInfo&,
                  IODebugContext* debug) override {
    return Append(data, options, debug);
  }

  // Skips the real sync, because the power loss is only simulated.
  IOStatus Sync(const IOOptions& /*options*/, IODebugContext* /*debug*/) override {
    const IOStatus status = disk_->Check();
    if (status.ok()) RecordSynced();
    return status;
  }

  IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override {
    return Sync(options, debug);
  }

  IOStatus Allocate(uint64_t offset, uint64_t length, const IOOptions& options,
                    IODebugContext* debug) override {
    const IOStatus status = disk_->Check();
    if (!status.ok()) return status;
    return FSWritableFileOwnerWrapper::Allocate(offset, length, options, debug);
  }

 private:
  void RecordSynced() {
    MutexLock lock(disk_->mutex);
    disk_->synced_bytes[name_] = written_bytes_;
  }

  const std::string name_;
  DiskState* const disk_;
  uint64_t written_bytes_ = 0;
};

// Directory entries always survive a simulated power loss.
class Directory : public rocksdb::FSDirectory {
 public:
  IOStatus Fsync(const IOOptions& /*options*/, IODebugContext* /*debug*/) override {
    return IOStatus::OK();
  }
  IOStatus Close(const IOOptions& /*options*/, IODebugContext* /*debug*/) override {
    return IOStatus::OK();
  }
};

}  // namespace

class FaultyDisk::FileSystem : public rocksdb::FileSystemWrapper {
 public:
  FileSystem() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}

  const char* Name() const override { return "FaultyDisk"; }

  IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                           std::unique_ptr<FSWritableFile>* result,
                           IODebugContext* debug) override {
    IOStatus status = disk_.Check();
    if (!status.ok()) return status;
    std::unique_ptr<FSWritableFile> file;
    status = FileSystemWrapper::NewWritableFile(name, options, &file, debug);
    if (!status.ok()) return status;
    {
      MutexLock lock(disk_.mutex);
      disk_.synced_bytes[name] = 0;
    }
    *result = std::make_unique<File>(std::move(file), name, &disk_);
    return status;
  }

  IOStatus NewDirectory(const std::string& /*name*/, const IOOptions& /*options*/,
                        std::unique_ptr<rocksdb::FSDirectory>* result,
                        IODebugContext* /*debug*/) override {
    *result = std::make_unique<Directory>();
    return IOStatus::OK();
  }

  IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions& options,
                      IODebugContext* debug) override {
    if (disk_.power_off.load()) return disk_.Check();
    const IOStatus status = FileSystemWrapper::RenameFile(from, to, options, debug);
    MutexLock lock(disk_.mutex);
    const auto it = disk_.synced_bytes.find(from);
    if (status.ok() && it != disk_.synced_bytes.end()) {
      disk_.synced_bytes[to] = it->second;
      disk_.synced_bytes.erase(it);
    }
    return status;
  }

  IOStatus DeleteFile(const std::string& name, const IOOptions& options,
                      IODebugContext* debug) override {
    if (disk_.power_off.load()) return disk_.Check();
    {
      MutexLock lock(disk_.mutex);
      disk_.synced_bytes.erase(name);
    }
    return FileSystemWrapper::DeleteFile(name, options, debug);
  }

  IOStatus GetFreeSpace(const std::string& path, const IOOptions& options, uint64_t* free_bytes,
                        IODebugContext* debug) override {
    {
      MutexLock lock(disk_.mutex);
      if (disk_.free_bytes_hook) {
        *free_bytes = disk_.free_bytes_hook();
        return IOStatus::OK();
      }
    }
    if (disk_.full.load()) {
      *free_bytes = 0;
      return IOStatus::OK();
    }
    return FileSystemWrapper::GetFreeSpace(path, options, free_bytes, debug);
  }

  IOStatus GetFileSize(const std::string& path, const IOOptions& options, uint64_t* size_bytes,
                       IODebugContext* debug) override {
    if (get_file_size_hook_) get_file_size_hook_(path);
    return FileSystemWrapper::GetFileSize(path, options, size_bytes, debug);
  }

  void SetGetFileSizeHook(std::function<void(const std::string&)> get_file_size_hook) {
    get_file_size_hook_ = std::move(get_file_size_hook);
  }

  void SetFreeBytesHook(std::function<uint64_t()> free_bytes_hook) {
    MutexLock lock(disk_.mutex);
    disk_.free_bytes_hook = std::move(free_bytes_hook);
  }

  void DiscardUnsynced() {
    MutexLock lock(disk_.mutex);
    for (const auto& [name, bytes] : disk_.synced_bytes) {
      std::error_code error;
      const uint64_t size = std::filesystem::file_size(name, error);
      if (!error && size > bytes) std::filesystem::resize_file(name, bytes, error);
    }
    disk_.synced_bytes.clear();
  }

  DiskState& disk() { return disk_; }

 private:
  DiskState disk_;
  std::function<void(const std::string&)> get_file_size_hook_;
};

FaultyDisk::FaultyDisk()
    : file_system_(std::make_shared<FileSystem>()), env_(rocksdb::NewCompositeEnv(file_system_)) {}
FaultyDisk::~FaultyDisk() = default;

rocksdb::Env* FaultyDisk::env() { return env_.get(); }
void FaultyDisk::SetFull(bool full) { file_system_->disk().full.store(full); }
void FaultyDisk::SetGetFileSizeHook(
    std::function<void(const std::string& path)> get_file_size_hook) {
  file_system_->SetGetFileSizeHook(std::move(get_file_size_hook));
}
void FaultyDisk::SetFreeBytesHook(std::function<uint64_t()> free_bytes_hook) {
  file_system_->SetFreeBytesHook(std::move(free_bytes_hook));
}
void FaultyDisk::WithoutCompactions(const std::function<void()>& action) {
  // Occupy every thread of the compaction pool. All meet before the action, and again after it.
  using Barrier = std::shared_ptr<std::barrier<>>;
  const auto occupy = [](void* argument) {
    const std::unique_ptr<Barrier> barrier(static_cast<Barrier*>(argument));
    (*barrier)->arrive_and_wait();
    (*barrier)->arrive_and_wait();
  };
  const int thread_count = env_->GetBackgroundThreads(rocksdb::Env::LOW);
  const auto barrier = std::make_shared<std::barrier<>>(thread_count + 1);
  for (int i = 0; i < thread_count; ++i)
    env_->Schedule(occupy, new Barrier(barrier), rocksdb::Env::LOW);
  barrier->arrive_and_wait();
  action();
  barrier->arrive_and_wait();
}

void FaultyDisk::AwaitCompactions() {
  // A compaction may queue another one as it ends.
  for (bool is_idle = false; !is_idle;)
    WithoutCompactions([&] { is_idle = env_->GetThreadPoolQueueLen(rocksdb::Env::LOW) == 0; });
}

void FaultyDisk::CutPower() { file_system_->disk().power_off.store(true); }

void FaultyDisk::RestorePower() {
  file_system_->DiscardUnsynced();
  file_system_->disk().power_off.store(false);
}

}  // namespace vectron::testing
