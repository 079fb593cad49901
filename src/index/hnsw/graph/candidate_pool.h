#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <limits>
#include <vector>

namespace vectron::index {

struct Candidate {
  float distance = 0;
  uint32_t slot = 0;  // The vector's internal id.
};

inline bool Nearer(const Candidate& a, const Candidate& b) {
  return a.distance != b.distance ? a.distance < b.distance : a.slot < b.slot;
}

// The best candidates of a graph search, in one array sorted nearest first, with a flag on those
// already expanded. It replaces the two heaps of the HNSW paper. Insertion moves memory, which for
// a few hundred candidates is cheaper than the branches of heap operations. Not thread-safe.
class CandidatePool {
 public:
  void Reset(size_t capacity) {
    Clear();
    capacity_ = capacity;
    if (slots_.size() >= capacity + 1) return;
    slots_.resize(capacity + 1);
    distances_.resize(capacity + kChunkSize, kInfinity);
  }

  bool full() const { return size_ == capacity_; }
  size_t size() const { return size_; }
  size_t capacity() const { return capacity_; }
  // Returns the distance that a new candidate must be below to enter the pool.
  float bound() const { return full() ? distances_[size_ - 1] : kInfinity; }

  // Returns false if the pool is full and `distance` is not below bound().
  bool Insert(float distance, uint32_t slot) {
    if (full() && !(distance < distances_[size_ - 1])) return false;
    InsertAt(InsertionPoint(distance), distance, slot);
    return true;
  }

  // Like Insert, but also returns false if `slot` is already present at the same distance.
  bool InsertUnique(float distance, uint32_t slot) {
    if (full() && !(distance < distances_[size_ - 1])) return false;
    const size_t position = InsertionPoint(distance);
    if (ContainsAtDistance(position, distance, slot)) return false;
    InsertAt(position, distance, slot);
    return true;
  }

  // Keeps the first `count` candidates and any others that are nearer than `distance`.
  void PruneBeyond(size_t count, float distance) {
    while (size_ > count && !(distances_[size_ - 1] < distance)) distances_[--size_] = kInfinity;
    cursor_ = std::min(cursor_, size_);
  }
  // Lowers the capacity to `capacity`, but not below the current size.
  void Shrink(size_t capacity) { capacity_ = std::max(capacity, size_); }

  // Marks the nearest unexpanded candidate as expanded and stores it in `slot`. Returns false if
  // there is none.
  bool ExpandNext(uint32_t* slot) {
    cursor_ = NextUnexpanded();
    if (cursor_ == size_) return false;
    *slot = slots_[cursor_];
    slots_[cursor_] |= kExpanded;
    return true;
  }
  // Calls visit(slot) for the next `count` unexpanded candidates, without marking them.
  template <typename Visit>
  void PeekNext(size_t count, Visit&& visit) const {
    for (size_t position = NextUnexpanded(); position < size_ && count > 0; ++position) {
      if (slots_[position] & kExpanded) continue;
      visit(slots_[position]);
      --count;
    }
  }

  // Returns the position at which ExpandNext starts looking.
  size_t cursor() const { return cursor_; }

  Candidate operator[](size_t i) const { return {distances_[i], SlotAt(i)}; }

  // Replaces the contents with the nearest candidates of `other` that satisfy keep(slot), up to the
  // capacity.
  template <typename Keep>
  void CopyFrom(const CandidatePool& other, Keep&& keep) {
    Clear();
    for (size_t i = 0; i < other.size_ && size_ < capacity_; ++i) {
      if (!keep(other.SlotAt(i))) continue;
      distances_[size_] = other.distances_[i];
      slots_[size_++] = other.SlotAt(i);
    }
  }

 private:
  // Slots are below 2^31 (see kSlotsMax), so the top bit is free.
  static constexpr uint32_t kExpanded = uint32_t{1} << 31;
  static constexpr float kInfinity = std::numeric_limits<float>::infinity();
  // Number of distances compared per inner loop, which the compiler vectorizes.
  static constexpr size_t kChunkSize = 16;
  // Binary search switches to a linear scan at this size.
  static constexpr size_t kLinearScanMax = 64;

  uint32_t SlotAt(size_t i) const { return slots_[i] & ~kExpanded; }

  void Clear() {
    std::fill(distances_.begin(), distances_.begin() + static_cast<ptrdiff_t>(size_), kInfinity);
    size_ = 0;
    cursor_ = 0;
  }

  // Returns whether `slot` is among the candidates whose distance equals `distance`. `position` is
  // InsertionPoint(distance), so those candidates come directly before it. Duplicate vectors can
  // cause thousands of ties, so slots are compared in chunks.
  bool ContainsAtDistance(size_t position, float distance, uint32_t slot) const {
    for (; position >= kChunkSize && distances_[position - 1] == distance; position -= kChunkSize) {
      const uint32_t* const chunk = slots_.data() + position - kChunkSize;
      uint32_t same = 0;
      for (size_t i = 0; i < kChunkSize; ++i) {
        same |= static_cast<uint32_t>((chunk[i] & ~kExpanded) == slot);
      }
      if (same != 0) return true;
    }
    for (; position > 0 && distances_[position - 1] == distance; --position) {
      if (SlotAt(position - 1) == slot) return true;
    }
    return false;
  }

  // Returns the position of the nearest unexpanded candidate, or size_ if there is none.
  size_t NextUnexpanded() const {
    size_t position = cursor_;
    while (position < size_ && (slots_[position] & kExpanded)) ++position;
    return position;
  }

  // Returns the position after the last candidate whose distance is at most `distance`. The search
  // is branch-free, because the CPU cannot predict the comparisons.
  size_t InsertionPoint(float distance) const {
    size_t low = 0;
    size_t count = size_;
    while (count > kLinearScanMax) {
      const size_t half = count - count / 2;
      const auto after = static_cast<size_t>(!(distance < distances_[low + half - 1]));
      low += half & (size_t{0} - after);
      count -= half;
    }
    // Reading past `count` is harmless, because those entries are farther.
    int32_t nearer_count = 0;
    for (size_t i = 0; i < count; i += kChunkSize) {
      const float* const chunk = distances_.data() + low + i;
      for (size_t j = 0; j < kChunkSize; ++j)
        nearer_count += static_cast<int32_t>(chunk[j] <= distance);
    }
    // If `distance` is infinite, nearer_count includes the kInfinity padding, so clamp the result.
    return std::min(low + static_cast<size_t>(nearer_count), size_);
  }

  void InsertAt(size_t position, float distance, uint32_t slot) {
    const size_t tail_bytes = (size_ - position) * sizeof(float);
    std::memmove(&distances_[position + 1], &distances_[position], tail_bytes);
    std::memmove(&slots_[position + 1], &slots_[position], tail_bytes);
    distances_[position] = distance;
    slots_[position] = slot;
    if (size_ < capacity_) {
      ++size_;
    } else {
      distances_[size_] = kInfinity;
    }
    cursor_ = std::min(cursor_, position);
  }

  // distances_ is padded with kInfinity from index size_ on, so a chunk may extend past size_. Both
  // arrays have at least capacity + 1 elements, to hold the entry that an insertion shifts out.
  std::vector<float> distances_;
  std::vector<uint32_t> slots_;
  size_t capacity_ = 0;
  size_t size_ = 0;
  size_t cursor_ = 0;
};

}  // namespace vectron::index
