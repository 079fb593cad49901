#include "shard/index/recovery_memory_reservation.h"

#include <algorithm>
#include <utility>

namespace vectron::shard {

RecoveryMemoryReservation::~RecoveryMemoryReservation() {
  if (memory_ != nullptr) memory_->UpdateRecoveryMemoryReservation(reserved_bytes_, 0);
}

void RecoveryMemoryReservation::SetIndexBytes(uint64_t index_bytes) {
  MutexLock lock(mutex_);
  index_bytes_ = index_bytes;
  Update();
}

void RecoveryMemoryReservation::BeginCheckpoint(uint64_t index_bytes) {
  MutexLock lock(mutex_);
  index_bytes_ = index_bytes;
  peak_since_begin_bytes_ = index_bytes;
  Update();
}

void RecoveryMemoryReservation::EndCheckpoint() {
  MutexLock lock(mutex_);
  peak_bytes_ = peak_since_begin_bytes_;
  Update();
}

bool RecoveryMemoryReservation::NeedsCheckpoint() const {
  // A checkpoint releases the memory that is reserved for replaying the log after a restart. That
  // is worthwhile only if the reservation exceeds 1/16 of the peak index size.
  constexpr uint64_t kPeakDivisor = 16;
  MutexLock lock(mutex_);
  return memory_ != nullptr && reserved_bytes_ > peak_bytes_ / kPeakDivisor &&
         memory_->GrowthBytesLeft() == 0;
}

void RecoveryMemoryReservation::Update() {
  peak_since_begin_bytes_ = std::max(peak_since_begin_bytes_, index_bytes_);
  peak_bytes_ = std::max(peak_bytes_, index_bytes_);
  const uint64_t before = std::exchange(reserved_bytes_, peak_bytes_ - index_bytes_);
  if (memory_ != nullptr) memory_->UpdateRecoveryMemoryReservation(before, reserved_bytes_);
}

}  // namespace vectron::shard
