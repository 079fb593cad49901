#pragma once

#include <cstddef>
#include <string>

#include "common/error.h"

namespace vectron::index {

// Memory that files stand for: the system writes it to disk and takes its pages back when others
// need them. It grows in place. The files have no names, so nothing is left of them once the
// process has ended, however it did; nor are they kept open.
class FileSlab {
 public:
  // Room for up to `bytes`, none of which can be used yet. `start()` is nullptr when the system has
  // no addresses left.
  explicit FileSlab(size_t bytes);
  ~FileSlab();
  FileSlab(const FileSlab&) = delete;
  FileSlab& operator=(const FileSlab&) = delete;

  std::byte* start() const { return start_; }
  size_t size_bytes() const { return bytes_; }
  // Usable, and taken from the disk. New bytes read as zeros.
  size_t mapped_bytes() const { return mapped_bytes_; }

  // Makes the first `bytes` usable, by new files in `dir`. Their blocks are taken from the disk
  // before anything is written, which could only end the process if there were none. DISK_FULL.
  Status Extend(size_t bytes, const std::string& dir);

 private:
  const size_t bytes_;  // whole pages
  size_t mapped_bytes_ = 0;
  std::byte* start_ = nullptr;
};

// Has the system read [start, start + bytes), of a FileSlab, from disk. Does not wait.
void ReadAhead(const std::byte* start, size_t bytes);

// Frees the disk space of the whole pages in a range of a FileSlab. Does nothing where the kernel
// (before Linux 5.14) or the file system lacks support.
void PunchHole(std::byte* start, size_t bytes);
// Allocates disk space for a range that may be in a hole. False if the disk is full: writing to
// the range would then raise SIGBUS.
bool FillHole(std::byte* start, size_t bytes);

}  // namespace vectron::index
