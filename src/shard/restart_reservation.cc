#include "shard/restart_reservation.h"

#include <algorithm>
#include <utility>

namespace vectron::shard {

RestartReservation::~RestartReservation() {
  if (memory_ != nullptr) memory_->ChangeRestartBytes(reserved_bytes_, 0);
}

void RestartReservation::SetIndexBytes(uint64_t index_bytes) {
  MutexLock lock(mutex_);
  index_bytes_ = index_bytes;
  Update();
}

void RestartReservation::BeginCheckpoint(uint64_t index_bytes) {
  MutexLock lock(mutex_);
  index_bytes_ = index_bytes;
  peak_since_begin_bytes_ = index_bytes;
  Update();
}

void RestartReservation::EndCheckpoint() {
  MutexLock lock(mutex_);
  peak_bytes_ = peak_since_begin_bytes_;
  Update();
}

bool RestartReservation::NeedsCheckpoint() const {
  constexpr uint64_t kSignificantDivisor = 16;
  MutexLock lock(mutex_);
  return memory_ != nullptr && reserved_bytes_ > peak_bytes_ / kSignificantDivisor &&
         memory_->GrowthBytesLeft() == 0;
}

void RestartReservation::Update() {
  peak_since_begin_bytes_ = std::max(peak_since_begin_bytes_, index_bytes_);
  peak_bytes_ = std::max(peak_bytes_, index_bytes_);
  const uint64_t before = std::exchange(reserved_bytes_, peak_bytes_ - index_bytes_);
  if (memory_ != nullptr) memory_->ChangeRestartBytes(before, reserved_bytes_);
}

}  // namespace vectron::shard
