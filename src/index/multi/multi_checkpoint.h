#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "index/checkpoint/rate_limited_file.h"
#include "index/vector_index.h"

namespace vectron::index {

// Writes the checkpoint of a MultiIndex, with documents in slot order. Returns the same errors as
// RateLimitedFile.
class MultiCheckpointWriter {
 public:
  MultiCheckpointWriter(const std::string& path, const Clock& clock, uint64_t bytes_per_second_max)
      : file_(path, clock, bytes_per_second_max) {}

  Status Begin(uint32_t dimension);
  Status Add(Slot slot, uint64_t label, std::span<const float> values);
  Status End();

 private:
  RateLimitedFile file_;
  uint64_t document_count_ = 0;
};

// Calls `add` for each document in the file and stops at its first error. The input is untrusted.
// Returns CORRUPTION, INCOMPATIBLE_FORMAT or INTERNAL on failure.
using AddDocument = std::function<Status(Slot slot, uint64_t label, std::vector<float> values)>;
Status ReadMultiCheckpoint(const std::string& path, uint32_t dimension, const AddDocument& add);

}  // namespace vectron::index
