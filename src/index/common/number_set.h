#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <roaring/roaring.hh>
#include <span>
#include <vector>

namespace vectron::index {

// Identifies one version of a point, like a document number in Lucene. Each write of a point gets
// the next number, starting at 1, and a number is never reused.
using Number = uint64_t;

// Numbers with the same high half form a *range*. Bitmaps and postings hold only the low half.
inline uint32_t RangeOf(Number number) { return static_cast<uint32_t>(number >> 32); }
inline uint32_t LowOf(Number number) { return static_cast<uint32_t>(number); }
inline Number NumberAt(uint32_t range, uint32_t low) { return Number{range} << 32 | low; }

// `values` may be unsorted and contain duplicates.
Roaring MakeBitmap(std::vector<uint32_t> values);

// A set of numbers, as one Roaring bitmap per range. Concurrent reads are safe.
class NumberSet {
 public:
  NumberSet() = default;
  NumberSet(uint32_t range, Roaring lows);
  // `numbers` may be unsorted and contain duplicates.
  static NumberSet Of(const std::vector<Number>& numbers);
  // The numbers in [begin, end).
  static NumberSet Between(Number begin, Number end);

  bool empty() const { return ranges_.empty(); }
  uint64_t size() const;
  size_t memory_bytes() const;
  bool Contains(Number number) const {
    const Roaring* const lows = Lows(RangeOf(number));
    return lows != nullptr && lows->contains(LowOf(number));
  }
  // Returns null if the set has no number in `range`.
  const Roaring* Lows(uint32_t range) const {
    const auto found = ranges_.find(range);
    return found == ranges_.end() ? nullptr : &found->second;
  }

  void Add(Number number) { ranges_[RangeOf(number)].add(LowOf(number)); }
  NumberSet& operator|=(const NumberSet& other);
  NumberSet& operator&=(const NumberSet& other);
  NumberSet& operator-=(const NumberSet& other);
  friend NumberSet operator&(const NumberSet& a, const NumberSet& b);
  // Compresses runs of consecutive numbers.
  void Optimize();

  // Visits a set in ascending order. The set must not change meanwhile.
  class Cursor {
   public:
    explicit Cursor(const NumberSet* set) : set_(*set) { Seek(0); }

    bool valid() const { return range_ != set_.ranges_.end(); }
    Number number() const { return NumberAt(range_->first, lows_.current_value); }
    // Moves to the first number that is at least `number`.
    void Seek(Number number);
    void Next() {
      if (!roaring_advance_uint32_iterator(&lows_)) Start(std::next(range_));
    }
    // Moves past as many numbers of the current range as fit into `buffer`, and returns their low
    // halves. This is much faster than Next.
    std::span<uint32_t> Read(std::span<uint32_t> buffer);

   private:
    using Range = std::map<uint32_t, Roaring>::const_iterator;
    void Start(Range range);

    const NumberSet& set_;
    Range range_;
    roaring_uint32_iterator_t lows_{};
  };

 private:
  void DropEmptyRanges();

  std::map<uint32_t, Roaring> ranges_;  // No bitmap is empty.
};

}  // namespace vectron::index
