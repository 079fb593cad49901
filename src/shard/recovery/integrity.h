#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "base/error.h"
#include "index/postings/segment.h"
#include "shard/store/state_hash.h"
#include "storage/file_scrub.h"

namespace vectron::shard {

class Shard;
class ShardState;

// Checks of a shard's files. Damage to the store is recorded in ShardState::CorruptionStatus. A
// `check_cancelled` function is called regularly, and stops the check if it returns an error.

// Reads all stored data, and returns CORRUPTION unless it matches the maintained hash and sizes.
Status VerifyContents(const ShardState& state, const std::function<Status()>& check_cancelled);
// Runs VerifyContents, and returns the hash that this replica had at `marker_index`, for comparison
// with other replicas. That entry, the *marker*, must have been created by EncodeDescriptorCommand.
// Returns UNAVAILABLE if the replica has no hash for it: only the most recent ones are kept, and
// none survive a restart.
StatusOr<StateHash> VerifyShard(const Shard& shard, LogIndex marker_index,
                                const std::function<Status()>& check_cancelled);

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
