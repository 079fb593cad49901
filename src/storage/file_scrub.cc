#include "storage/file_scrub.h"

#include <absl/cleanup/cleanup.h>
#include <fmt/format.h>
#include <rocksdb/env.h>
#include <rocksdb/file_checksum.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "base/check.h"
#include "storage/file_corruption.h"
#include "storage/rocks_status.h"

namespace vectron::storage {
namespace {

constexpr size_t kReadBytes = 1 << 20;
constexpr size_t kAlignment = 4096;

bool IsMissing(const rocksdb::Status& status) {
  return status.IsNotFound() || status.IsPathNotFound();
}

}  // namespace

void FileScrub::BufferDeleter::operator()(char* buffer) const { std::free(buffer); }

StatusOr<std::unique_ptr<FileScrub>> FileScrub::Begin(
    const Database& database, const std::function<bool(const std::string& path)>& skips) {
  VECTRON_ASSIGN_OR_RETURN(std::vector<StoredFile> files, database.ListFiles());
  if (skips) std::erase_if(files, [&](const StoredFile& file) { return skips(file.path); });
  return std::unique_ptr<FileScrub>(new FileScrub(database, std::move(files)));
}

FileScrub::FileScrub(const Database& database, std::vector<StoredFile> files)
    : database_(database), files_(std::move(files)) {
  for (const StoredFile& file : files_) total_bytes_ += file.size_bytes;
}

FileScrub::~FileScrub() = default;

StatusOr<FileScrub::StepResult> FileScrub::Step(uint64_t bytes_max) {
  // An open file would keep its disk space after a compaction has deleted it.
  const absl::Cleanup close_file = [this] { file_.reset(); };
  StepResult step_result;
  while (next_ < files_.size() && step_result.read_bytes < bytes_max) {
    if (file_ == nullptr) {
      auto opened = OpenFile();
      if (!opened.ok() || *opened == nullptr) AdvanceToNextFile();
      if (!opened.ok()) return opened.status();
      if (*opened == nullptr) continue;
      file_ = *std::move(opened);
    }
    if (checksum_ == nullptr) {
      checksum_ = rocksdb::GetFileChecksumGenCrc32cFactory()->CreateFileChecksumGenerator(
          rocksdb::FileChecksumGenContext());
    }
    const StatusOr<uint64_t> read_bytes = ReadNextChunk();
    if (!read_bytes.ok()) {
      AdvanceToNextFile();
      return read_bytes.status();
    }
    step_result.read_bytes += *read_bytes;
    if (offset_ < files_[next_].size_bytes) continue;
    const Status finished = FinishFile();
    AdvanceToNextFile();
    VECTRON_RETURN_IF_ERROR(finished);
  }
  step_result.is_pass_complete = next_ == files_.size();
  if (step_result.is_pass_complete) buffer_.reset();
  return step_result;
}

StatusOr<std::unique_ptr<rocksdb::RandomAccessFile>> FileScrub::OpenFile() const {
  const StoredFile& stored = files_[next_];
  rocksdb::Env* const env = database_.resources().env_;
  std::unique_ptr<rocksdb::RandomAccessFile> file;
  rocksdb::EnvOptions options;
  options.use_mmap_reads = false;
  options.use_direct_reads = true;
  rocksdb::Status opened = env->NewRandomAccessFile(stored.path, &file, options);
  if (!opened.ok() && !IsMissing(opened)) {
    options.use_direct_reads = false;  // Not every file system supports direct I/O.
    opened = env->NewRandomAccessFile(stored.path, &file, options);
  }
  if (opened.ok()) return file;
  if (!IsMissing(opened)) return database_.FromRocks(opened);
  // A compaction may have deleted the file since the scrub began. If so, return null to skip it.
  VECTRON_ASSIGN_OR_RETURN(const std::vector<StoredFile> live_files, database_.ListFiles());
  const bool is_in_use =
      std::any_of(live_files.begin(), live_files.end(),
                  [&](const StoredFile& f) { return f.number == stored.number; });
  if (!is_in_use) return std::unique_ptr<rocksdb::RandomAccessFile>();
  return Corruption(fmt::format("database {}: {} is missing", database_.dir(), stored.path));
}

StatusOr<uint64_t> FileScrub::ReadNextChunk() {
  if (buffer_ == nullptr) {
    buffer_.reset(static_cast<char*>(std::aligned_alloc(kAlignment, kReadBytes)));
    VECTRON_CHECK(buffer_ != nullptr);
  }
  // A direct read must be aligned at both ends, so always request a full buffer and accept a short
  // read at the end of the file. This also keeps offset_ aligned.
  const StoredFile& stored = files_[next_];
  rocksdb::Slice chunk;
  const rocksdb::Status read = file_->Read(offset_, kReadBytes, &chunk, buffer_.get());
  if (!read.ok()) return database_.FromRocks(read);
  const uint64_t expected_bytes = std::min<uint64_t>(kReadBytes, stored.size_bytes - offset_);
  if (chunk.size() != expected_bytes) {
    return Corruption(fmt::format("database {}: {} has {} bytes at offset {}, expected {}",
                                  database_.dir(), stored.path, chunk.size(), offset_,
                                  expected_bytes));
  }
  checksum_->Update(chunk.data(), chunk.size());
  offset_ += expected_bytes;
  return expected_bytes;
}

Status FileScrub::FinishFile() {
  const StoredFile& stored = files_[next_];
  checksum_->Finalize();
  if (checksum_->GetChecksum() == stored.checksum) return OkStatus();
  return Corruption(fmt::format("database {}: {} does not match its checksum: {}", database_.dir(),
                                stored.path,
                                DescribeCorruption(stored, database_.resources().env_)));
}

void FileScrub::AdvanceToNextFile() {
  file_.reset();
  checksum_.reset();
  offset_ = 0;
  ++next_;
}

Status VerifyFiles(const Database& database) {
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<FileScrub> scrub, FileScrub::Begin(database));
  while (true) {
    VECTRON_ASSIGN_OR_RETURN(const FileScrub::StepResult step_result, scrub->Step(~uint64_t{0}));
    if (step_result.is_pass_complete) return OkStatus();
  }
}

}  // namespace vectron::storage
