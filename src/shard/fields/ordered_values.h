#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <roaring/roaring.hh>
#include <span>
#include <utility>
#include <vector>

#include "shard/fields/version_set.h"

namespace vectron::shard {

// A sorted set of (value, version number) pairs. A version number identifies one version of a point
// (see PayloadIndexes). The pairs are stored in blocks, each with a bitmap of its version numbers,
// so a range query mostly takes the union of whole blocks.
//
// Concurrent reads are safe; writes require external synchronization.
template <typename Value>
class OrderedValues {
 public:
  using VersionSet = ::Roaring;

  void Insert(Value value, uint32_t number);
  size_t size() const { return size_; }

  // Calls visit(value, number) in ascending order for values >= `from`, until it returns false.
  template <typename Visit>
  void Ascend(Value from, Visit&& visit) const;
  // Like Ascend, but in descending order for values <= `from`.
  template <typename Visit>
  void Descend(Value from, Visit&& visit) const;
  // For each value that satisfies `predicate`, adds its version numbers to `found`. The matching
  // values must form one interval within [low, high]. Calls `should_continue` once per block and
  // stops if it returns false.
  template <typename Predicate, typename ShouldContinue>
  void AddRange(Value low, Value high, const Predicate& predicate,
                const ShouldContinue& should_continue, VersionSet* found) const;

 private:
  static constexpr size_t kBlockMax = 1'024;
  static constexpr size_t kUnsortedMax = 64;

  // Packed to save memory. This is a struct because std::pair is not trivially copyable.
  struct [[gnu::packed]] Entry {
    Value value;
    uint32_t number;

    friend bool operator<(const Entry& a, const Entry& b) {
      return a.value != b.value ? a.value < b.value : a.number < b.number;
    }
  };

  // New entries are appended to a block unsorted, and are sorted later in batches. Inserting each
  // entry at its sorted position would be slow: it would move half of the block on average, and the
  // block is usually not in the CPU cache.
  struct Block {
    // `sorted` must not be empty.
    explicit Block(std::span<const Entry> sorted);

    bool Has(const Entry& entry) const;
    // Returns the entries in order, using `scratch` if they need sorting.
    const std::vector<Entry>& SortedEntries(std::vector<Entry>* scratch) const;

    std::vector<Entry> entries;
    size_t sorted_count;  // Length of the sorted prefix of `entries`.
    Value min_value;
    VersionSet numbers;
  };

  static void SortFrom(size_t sorted_count, std::vector<Entry>* entries) {
    const auto middle = entries->begin() + static_cast<std::ptrdiff_t>(sorted_count);
    std::sort(middle, entries->end());
    std::inplace_merge(entries->begin(), middle, entries->end());
  }
  // Returns the first block whose last entry is not less than `entry`.
  size_t BlockOf(const Entry& entry) const {
    return static_cast<size_t>(std::lower_bound(last_entries_.begin(), last_entries_.end(), entry) -
                               last_entries_.begin());
  }
  // Splits the sorted block at `block_index` after its first `count` entries.
  void Split(size_t block_index, size_t count);

  std::vector<std::unique_ptr<Block>> blocks_;
  std::vector<Entry> last_entries_;  // The greatest entry of each block.
  size_t size_ = 0;
};

template <typename Value>
OrderedValues<Value>::Block::Block(std::span<const Entry> sorted)
    : sorted_count(sorted.size()), min_value(sorted.front().value) {
  entries.reserve(kBlockMax + 1);  // avoids doubling the capacity
  entries.assign(sorted.begin(), sorted.end());
  std::vector<uint32_t> version_numbers;
  version_numbers.reserve(sorted.size());
  for (const Entry& entry : sorted) version_numbers.push_back(entry.number);
  numbers = MakeVersionSet(std::move(version_numbers));
}

template <typename Value>
bool OrderedValues<Value>::Block::Has(const Entry& entry) const {
  const auto middle = entries.begin() + static_cast<std::ptrdiff_t>(sorted_count);
  return std::binary_search(entries.begin(), middle, entry) ||
         std::any_of(middle, entries.end(),
                     [&](const Entry& other) { return !(other < entry) && !(entry < other); });
}

template <typename Value>
auto OrderedValues<Value>::Block::SortedEntries(std::vector<Entry>* scratch) const
    -> const std::vector<Entry>& {
  if (sorted_count == entries.size()) return entries;
  *scratch = entries;
  SortFrom(sorted_count, scratch);
  return *scratch;
}

template <typename Value>
void OrderedValues<Value>::Insert(Value value, uint32_t number) {
  const Entry entry{value, number};
  if (blocks_.empty()) {
    blocks_.push_back(std::make_unique<Block>(std::span(&entry, 1)));
    last_entries_.push_back(entry);
    size_ = 1;
    return;
  }
  const bool is_last = last_entries_.back() < entry;
  if (is_last) last_entries_.back() = entry;
  const size_t at = is_last ? blocks_.size() - 1 : BlockOf(entry);
  Block& block = *blocks_[at];
  if (!block.numbers.addChecked(number) && block.Has(entry)) return;
  block.entries.push_back(entry);
  block.min_value = std::min(block.min_value, value);
  ++size_;
  const size_t count = block.entries.size();
  if (count <= std::min(block.sorted_count + kUnsortedMax, kBlockMax)) return;
  SortFrom(std::exchange(block.sorted_count, count), &block.entries);
  // For ascending inserts, split at the end so that blocks stay full.
  if (count > kBlockMax) Split(at, is_last ? kBlockMax : kBlockMax / 2);
}

template <typename Value>
void OrderedValues<Value>::Split(size_t block_index, size_t count) {
  const std::unique_ptr<Block> full_block = std::move(blocks_[block_index]);
  const std::span<const Entry> entries(full_block->entries);
  const auto offset = static_cast<std::ptrdiff_t>(block_index);
  blocks_[block_index] = std::make_unique<Block>(entries.subspan(count));
  blocks_.insert(blocks_.begin() + offset, std::make_unique<Block>(entries.first(count)));
  last_entries_.insert(last_entries_.begin() + offset, entries[count - 1]);
}

template <typename Value>
template <typename Visit>
void OrderedValues<Value>::Ascend(Value from, Visit&& visit) const {
  const Entry first{from, 0};
  std::vector<Entry> scratch;
  for (size_t at = BlockOf(first); at < blocks_.size(); ++at) {
    const std::vector<Entry>& entries = blocks_[at]->SortedEntries(&scratch);
    for (auto it = std::lower_bound(entries.begin(), entries.end(), first); it != entries.end();
         ++it) {
      if (!visit(Value{it->value}, uint32_t{it->number})) return;
    }
  }
}

template <typename Value>
template <typename Visit>
void OrderedValues<Value>::Descend(Value from, Visit&& visit) const {
  const Entry last{from, UINT32_MAX};
  std::vector<Entry> scratch;
  for (size_t at = std::min(BlockOf(last) + 1, blocks_.size()); at-- > 0;) {
    const std::vector<Entry>& entries = blocks_[at]->SortedEntries(&scratch);
    for (auto it = std::upper_bound(entries.begin(), entries.end(), last); it != entries.begin();) {
      --it;
      if (!visit(Value{it->value}, uint32_t{it->number})) return;
    }
  }
}

template <typename Value>
template <typename Predicate, typename ShouldContinue>
void OrderedValues<Value>::AddRange(Value low, Value high, const Predicate& predicate,
                                    const ShouldContinue& should_continue,
                                    VersionSet* found) const {
  std::vector<uint32_t> version_numbers;
  std::vector<const VersionSet*> sets{found};
  for (size_t at = BlockOf({low, 0}); at < blocks_.size() && should_continue(); ++at) {
    const Block& block = *blocks_[at];
    if (block.min_value > high) break;
    if (predicate(block.min_value) && predicate(Value{last_entries_[at].value})) {
      sets.push_back(&block.numbers);
      continue;
    }
    for (const Entry& entry : block.entries) {
      if (predicate(Value{entry.value})) version_numbers.push_back(entry.number);
    }
  }
  if (sets.size() > 1) *found = VersionSet::fastunion(sets.size(), sets.data());
  found->addMany(version_numbers.size(), version_numbers.data());
}

}  // namespace vectron::shard
