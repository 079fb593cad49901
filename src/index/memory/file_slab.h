#pragma once

#include <cstddef>
#include <string>

#include "base/error.h"

namespace vectron::index {

// File-backed memory that grows in place. The OS writes its pages to disk and evicts them under
// memory pressure. The files are unnamed, so they disappear when the process exits or crashes, and
// no file descriptors are kept open.
class FileSlab {
 public:
  // Reserves address space for `bytes`, none of which is usable until Extend. start() is nullptr if
  // the reservation failed.
  explicit FileSlab(size_t bytes);
  ~FileSlab();
  FileSlab(const FileSlab&) = delete;
  FileSlab& operator=(const FileSlab&) = delete;

  std::byte* start() const { return start_; }
  size_t size_bytes() const { return bytes_; }
  // Returns the number of usable bytes, which are allocated on disk. New bytes are zero.
  size_t mapped_bytes() const { return mapped_bytes_; }

  // Makes the first `bytes` usable by mapping a new file in `dir`. The disk blocks are
  // preallocated, because running out of space during a mapped write would kill the process.
  // Returns DISK_FULL if there is not enough space.
  Status Extend(size_t bytes, const std::string& dir);

 private:
  const size_t bytes_;  // A multiple of the page size.
  size_t mapped_bytes_ = 0;
  std::byte* start_ = nullptr;
};

// Starts asynchronous readahead of [start, start + bytes) within a FileSlab.
void ReadAhead(const std::byte* start, size_t bytes);

// Frees the disk space of the whole pages in a range of a FileSlab. Does nothing where the kernel
// (before Linux 5.14) or the file system lacks support.
void PunchHole(std::byte* start, size_t bytes);
// Allocates disk space for a range that may be in a hole. False if the disk is full: writing to
// the range would then raise SIGBUS.
bool FillHole(std::byte* start, size_t bytes);

}  // namespace vectron::index
