#pragma once

#include <fmt/format.h>

#include <cstddef>

#include "base/budget.h"
#include "base/error.h"
#include "model/data_ops.h"
#include "shard/shard_options.h"

namespace vectron::shard {

// Enforces the size limits of one read. Also counts each returned record against the request's
// limits on CPU work and memory (base/budget.h). Not thread-safe.
class ReadLimiter {
 public:
  explicit ReadLimiter(const ReadLimits& limits) : limits_(limits) {}

  bool full() const {
    return bytes_ >= limits_.bytes_max || memory_.bytes() >= limits_.page_memory_bytes_max;
  }
  Status Add(const Record& record) {
    bytes_ += ContentBytes(record);
    ++record_count_;
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup + ContentBytes(record)));
    return memory_.Add(MemoryBytes(record));
  }
  // Like Add, but also fails if the records added so far exceed the byte limit.
  Status AddOrFail(const Record& record) {
    VECTRON_RETURN_IF_ERROR(Add(record));
    if (bytes_ <= limits_.bytes_max) return OkStatus();
    if (record_count_ == 1 && limits_.allow_one_oversized_record) return OkStatus();
    return MakeError(Reason::kResponseTooLarge,
                     fmt::format("the requested points exceed {} bytes of payload and vectors; "
                                 "request fewer points or omit fields that are not needed",
                                 limits_.bytes_max));
  }

 private:
  const ReadLimits& limits_;
  MemoryCharge memory_;
  size_t bytes_ = 0;
  size_t record_count_ = 0;
};

}  // namespace vectron::shard
