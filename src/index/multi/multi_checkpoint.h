#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/error.h"
#include "base/runtime.h"
#include "index/common/rate_limited_file.h"
#include "index/common/search_options.h"

namespace vectron::index {

// What a checkpoint holds for each document. The vectors are only in the caller's store (ADR 70).
struct DocumentEntry {
  uint64_t label;
  Slot slot;
  uint32_t value_count;  // The number of vectors times their dimension.
  uint64_t fingerprint;
};

// Writes the checkpoint of a MultivectorSet, an index in which each document has several vectors
// (as in ColBERT). Documents must be added in ascending order of their slot (internal id). The
// methods return DISK_FULL or INTERNAL on failure.
class MultiCheckpointWriter {
 public:
  MultiCheckpointWriter(const std::string& path, Runtime* runtime, uint64_t bytes_per_second_max)
      : file_(path, runtime, bytes_per_second_max) {}

  Status Begin(uint32_t dimension);
  Status Add(const DocumentEntry& document);
  Status End();

 private:
  RateLimitedFile file_;
  uint64_t document_count_ = 0;
};

// Calls `add` for each document in the file, and stops if `add` fails. The file is untrusted input.
// Returns CORRUPTION, INCOMPATIBLE_FORMAT or INTERNAL on failure.
using DocumentCallback = std::function<Status(const DocumentEntry& document)>;
Status ReadMultiCheckpoint(const std::string& path, uint32_t dimension,
                           const DocumentCallback& add);

}  // namespace vectron::index
