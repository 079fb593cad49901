#pragma once

#include <cstdint>

#include "base/memory_limit.h"
#include "base/mutex.h"

namespace vectron::shard {

// Reserves the memory that a shard's index has freed but would need again after a crash, so that
// writes cannot use it (ADR 53). A restart loads the last checkpoint, so the index again reaches
// the largest size that it has had since then.
// Thread-safe.
class RecoveryMemoryReservation {
 public:
  // `memory` must outlive this object. Null means unlimited.
  explicit RecoveryMemoryReservation(MemoryLimit* memory) : memory_(memory) {}
  ~RecoveryMemoryReservation();
  RecoveryMemoryReservation(const RecoveryMemoryReservation&) = delete;
  RecoveryMemoryReservation& operator=(const RecoveryMemoryReservation&) = delete;

  // Records the current size of the index.
  void SetIndexBytes(uint64_t index_bytes);
  // Call BeginCheckpoint when a checkpoint takes its snapshot of the index, and EndCheckpoint when
  // that checkpoint is durable.
  void BeginCheckpoint(uint64_t index_bytes);
  void EndCheckpoint();

  // Returns true if writes are being rejected for lack of memory and a checkpoint would release a
  // significant amount of reserved memory.
  bool NeedsCheckpoint() const;

 private:
  void Update() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  MemoryLimit* const memory_;
  mutable Mutex mutex_;
  // Invariant: index_bytes_ <= peak_since_begin_bytes_ <= peak_bytes_.
  uint64_t index_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  // The peak since the last call to BeginCheckpoint.
  uint64_t peak_since_begin_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  // The peak since the last durable checkpoint took its snapshot.
  uint64_t peak_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t reserved_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::shard
