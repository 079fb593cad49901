#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "cluster/raft/stream_messages.h"
#include "net/owned_fd.h"

namespace vectron::cluster {

// A snapshot directory is transferred as a single byte sequence, the concatenation of its files in
// the order in which ListSnapshot returns them. An empty subdirectory appears in that list as a
// path with a trailing '/'.

// Lists `dir` recursively. Returns INTERNAL if an entry cannot be read or is neither a regular file
// nor a directory.
StatusOr<std::vector<SnapshotFile>> ListSnapshot(const std::string& dir);

// Validates an untrusted file list. Returns INVALID_ARGUMENT for paths that escape the directory,
// invalid names, or an implausible total size.
Status CheckSnapshotFiles(const std::vector<SnapshotFile>& files);

uint64_t TotalBytes(const std::vector<SnapshotFile>& files);

// Reads the snapshot in `dir` as a sequence of chunks. Not thread-safe.
class SnapshotReader {
 public:
  SnapshotReader(std::string dir, std::vector<SnapshotFile> files)
      : dir_(std::move(dir)), files_(std::move(files)) {
    SeekTo(0);
  }

  const std::vector<SnapshotFile>& files() const { return files_; }

  // Sets the offset of the next chunk. `position` must not exceed the total size.
  void SeekTo(uint64_t position);
  // Reads up to `bytes_max` from a single file. Returns INTERNAL if the file has shrunk or cannot
  // be read.
  StatusOr<SnapshotChunk> Next(size_t bytes_max);

 private:
  const std::string dir_;
  const std::vector<SnapshotFile> files_;
  uint64_t position_ = 0;
  size_t file_index_ = 0;
  uint64_t offset_ = 0;  // Offset in the current file.
  net::OwnedFd fd_;      // The current file, opened on first read.
};

// Writes a received snapshot into the new directory `dir`. Not thread-safe.
class SnapshotWriter {
 public:
  // `files` must have passed CheckSnapshotFiles.
  SnapshotWriter(std::string dir, std::vector<SnapshotFile> files)
      : dir_(std::move(dir)), files_(std::move(files)), total_bytes_(TotalBytes(files_)) {}

  // Creates the directory. Errors: DISK_FULL, INTERNAL.
  Status Begin();
  // Writes one chunk. After the last chunk, all files are fsynced. Errors: INVALID_ARGUMENT (the
  // chunk is out of sequence or corrupt), DISK_FULL, INTERNAL.
  Status Write(const SnapshotChunk& chunk);

  const std::string& dir() const { return dir_; }
  uint64_t received_bytes() const { return received_bytes_; }
  uint64_t remaining_bytes() const { return total_bytes_ - received_bytes_; }

 private:
  // Syncs and closes the current file, and opens the next non-empty file in `files_`. Also creates
  // any empty files and directories that are listed between the two.
  Status NextFile();
  Status MakeFile(const SnapshotFile& file);
  Status SyncDirectories() const;

  const std::string dir_;
  const std::vector<SnapshotFile> files_;
  const uint64_t total_bytes_;
  uint64_t received_bytes_ = 0;
  size_t next_file_ = 0;
  net::OwnedFd fd_;  // The file being written, `files_[next_file_ - 1]`.
  uint64_t file_bytes_remaining_ = 0;
};

}  // namespace vectron::cluster
