#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "base/error.h"

namespace vectron {

// Classifies a write by why it needs disk space.
enum class DiskSpaceUse {
  kAddData,     // Adds data.
  kDeleteData,  // Deletes data. Recording the deletion still takes some space.
  kEssential,   // A few bytes that the process needs in order to start or to free space.
};

// Decides whether the data file system has enough free space for a write, using two thresholds
// derived from the configured reserve. The reserve is kept for flushing, compacting and
// checkpointing data that was already accepted, so writes that add data are rejected when the free
// space falls below it. Deletes are accepted until the free space falls below a quarter of the
// reserve, so that a user can free space. Essential writes are never rejected. Thread-safe.
class DiskSpaceGuard {
 public:
  // `dir` is used in error messages. A reserve of 0 disables all checks.
  DiskSpaceGuard(uint64_t reserve_bytes, std::string dir)
      : reserve_bytes_(reserve_bytes), dir_(std::move(dir)) {}

  // Records the current free space. To avoid flapping, writes that add data are accepted again only
  // when the free space exceeds the reserve by one eighth. Returns true if this call changed
  // which kinds of writes are rejected.
  bool Update(uint64_t free_bytes);

  // Returns DISK_FULL if a write of kind `use` must be rejected. The message says how much free
  // space is needed for writes to resume, and names the command-line flag that sets the reserve.
  Status Check(DiskSpaceUse use) const;
  bool is_low() const { return is_low_.load(std::memory_order_relaxed); }
  uint64_t free_bytes() const { return free_bytes_.load(std::memory_order_relaxed); }

  // The free space required to add data, to delete data, and to resume adding data.
  uint64_t min_free_bytes_to_add() const { return reserve_bytes_; }
  uint64_t min_free_bytes_to_delete() const { return reserve_bytes_ / 4; }
  uint64_t min_free_bytes_to_resume() const { return reserve_bytes_ + reserve_bytes_ / 8; }

 private:
  const uint64_t reserve_bytes_;
  const std::string dir_;
  std::atomic<uint64_t> free_bytes_{~uint64_t{0}};
  std::atomic<bool> is_low_{false};
  std::atomic<bool> rejects_deletes_{false};
};

}  // namespace vectron
