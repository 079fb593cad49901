#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "backup/object_store.h"
#include "base/error.h"
#include "base/sha256.h"
#include "model/shard_file.h"

namespace vectron::backup {

class StringSource final : public ByteSource {
 public:
  explicit StringSource(std::string bytes) : bytes_(std::move(bytes)) {}

  StatusOr<size_t> Read(std::span<char> buffer) override;

 private:
  std::string bytes_;
  size_t offset_ = 0;
};

// Passes on the bytes of another source and checks them against the size and hash in `file`. On a
// mismatch, Read returns CORRUPTION instead of the final bytes, and so does every later Read.
class VerifyingSource final : public ByteSource {
 public:
  // `source` must outlive this object.
  VerifyingSource(ShardFile file, ByteSource* source) : file_(std::move(file)), source_(*source) {}

  StatusOr<size_t> Read(std::span<char> buffer) override;

 private:
  Status VerifyEnd();

  const ShardFile file_;
  ByteSource& source_;
  Sha256 hash_;
  uint64_t offset_ = 0;
  bool is_at_end_ = false;
  Status verify_status_;  // Valid once is_at_end_ is set.
};

// Passes on the bytes of another source, and reports how many each Read has returned.
class ObservedSource final : public ByteSource {
 public:
  // `source` must outlive this object. Read returns the errors of `on_read`.
  ObservedSource(ByteSource* source, std::function<Status(uint64_t bytes)> on_read)
      : source_(*source), on_read_(std::move(on_read)) {}

  StatusOr<size_t> Read(std::span<char> buffer) override;

 private:
  ByteSource& source_;
  const std::function<Status(uint64_t bytes)> on_read_;
};

// Passes the bytes of `source` to `consume` in chunks of 1 MiB. The last chunk is shorter, and may
// be empty. Stops at the first error.
Status ForEachChunk(ByteSource* source,
                    const std::function<Status(uint64_t offset, std::string_view chunk)>& consume);

// Returns CORRUPTION if `source` has more than `bytes_max` bytes.
StatusOr<std::string> ReadAll(ByteSource* source, size_t bytes_max);

}  // namespace vectron::backup
