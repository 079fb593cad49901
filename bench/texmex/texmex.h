#pragma once

#include <cstdint>
#include <cstdio>
#include <memory>
#include <span>
#include <string>

#include "base/error.h"

// Readers and writers for the TEXMEX file formats (http://corpus-texmex.irisa.fr). Each record is a
// little-endian int32 dimension followed by that many components: float32 (.fvecs), uint8 (.bvecs)
// or int32 (.ivecs).

namespace vectron {

// A read-only memory-mapped file. Immutable and thread-safe.
class MappedFile {
 public:
  static StatusOr<std::unique_ptr<MappedFile>> Open(const std::string& path);
  ~MappedFile();
  MappedFile(const MappedFile&) = delete;
  MappedFile& operator=(const MappedFile&) = delete;

  const char* data() const { return data_; }
  size_t size() const { return size_; }

 private:
  MappedFile(const char* data, size_t size) : data_(data), size_(size) {}

  const char* const data_;
  const size_t size_;
};

// The vectors of a .fvecs or .bvecs file. Immutable and thread-safe.
class VectorFile {
 public:
  // Opens the file and validates all record headers. Returns NOT_FOUND if it does not exist.
  // Returns INVALID_ARGUMENT, identifying the file and record, for an unsupported extension, an
  // empty or truncated file, or inconsistent dimensions.
  static StatusOr<VectorFile> Open(const std::string& path);

  size_t count() const { return count_; }
  uint32_t dimension() const { return dimension_; }

  // Copies a row to `out`. Requires `row` < count() and out.size() == dimension().
  void CopyRow(size_t row, std::span<float> out) const;

 private:
  std::unique_ptr<MappedFile> file_;
  size_t count_ = 0;
  uint32_t dimension_ = 0;
  bool is_uint8_ = false;  // True for uint8 components, false for float32.
};

// The rows of an .ivecs file. In a ground truth file, row i lists the true neighbors of query i,
// nearest first. Immutable and thread-safe.
class IvecsFile {
 public:
  // Returns the same errors as VectorFile::Open.
  static StatusOr<IvecsFile> Open(const std::string& path);

  size_t count() const { return count_; }
  uint32_t width() const { return width_; }
  std::span<const int32_t> Row(size_t row) const;

 private:
  std::unique_ptr<MappedFile> file_;
  size_t count_ = 0;
  uint32_t width_ = 0;
};

// Writes an .ivecs file, row by row. Not thread-safe.
class IvecsFileWriter {
 public:
  static StatusOr<std::unique_ptr<IvecsFileWriter>> Create(const std::string& path);
  ~IvecsFileWriter();
  IvecsFileWriter(const IvecsFileWriter&) = delete;
  IvecsFileWriter& operator=(const IvecsFileWriter&) = delete;

  Status Append(std::span<const int32_t> row);
  // Must be called to complete the file.
  Status Close();

 private:
  IvecsFileWriter(std::string path, std::FILE* file) : path_(std::move(path)), file_(file) {}

  const std::string path_;
  std::FILE* file_;
};

}  // namespace vectron
