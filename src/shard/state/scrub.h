#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "base/error.h"
#include "index/postings/segment.h"
#include "storage/file_scrub.h"

namespace vectron::shard {

class ShardState;

struct ScrubProgress {
  uint64_t read_bytes = 0;
  bool is_pass_complete = false;  // If true, the next step starts a new pass.
};

// Verifies the checksums of the store's files and then of the postings, a little at a time. A
// damaged index is built again. Not thread-safe.
class ShardScrub {
 public:
  // Reads roughly `bytes_max` bytes. After an error other than CORRUPTION, such as a temporarily
  // unreadable file, that file is left to the next pass.
  StatusOr<ScrubProgress> Step(ShardState& state, uint64_t bytes_max);

 private:
  std::unique_ptr<storage::FileScrub> store_;
  // The files of postings that remain. The last is verified up to `page_`.
  std::vector<std::weak_ptr<const index::Segment>> segments_;
  size_t page_ = 0;
};

}  // namespace vectron::shard
