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

#include "shard/fields/number_set.h"

namespace vectron::shard {

// Numbers by value, in order of both. They are in blocks, each of which knows the set of its
// numbers: a range takes most of what is in it as a whole.
//
// Thread-safety: that of a container.
template <typename Value>
class OrderedValues {
 public:
  using Numbers = ::Roaring;

  void Insert(Value value, uint32_t number);
  size_t size() const { return size_; }

  // Calls visit(value, number) for what is not before (from, 0), ascending, while it is true.
  template <typename Visit>
  void Ascend(Value from, Visit&& visit) const;
  // The same for what is not after (from, the greatest number), descending.
  template <typename Visit>
  void Descend(Value from, Visit&& visit) const;
  // Adds the numbers of the values that pass. Those between two that pass do, too, and none is
  // outside of [low, high]. Ends when goes_on() is false, which it asks now and then.
  template <typename Passes, typename GoesOn>
  void AddRange(Value low, Value high, const Passes& passes, const GoesOn& goes_on,
                Numbers* found) const;

 private:
  static constexpr size_t kBlockMax = 1'024;
  static constexpr size_t kUnsortedMax = 64;

  // Packed, for there are as many as points; and not a pair, whose copies are made one by one.
  struct [[gnu::packed]] Entry {
    Value value;
    uint32_t number;

    friend bool operator<(const Entry& a, const Entry& b) {
      return a.value != b.value ? a.value < b.value : a.number < b.number;
    }
  };

  // New entries are appended, and put in their places some at a time: to make room for each would
  // move half of a block that is in no cache.
  struct Block {
    // `sorted`: at least one.
    explicit Block(std::span<const Entry> sorted);

    bool Has(const Entry& entry) const;
    // The entries in order; `scratch` has them if they are not so here.
    const std::vector<Entry>& InOrder(std::vector<Entry>* scratch) const;

    std::vector<Entry> entries;
    size_t sorted_count;  // the first so many are in order
    Value least;
    Numbers numbers;
  };

  static void SortFrom(size_t sorted_count, std::vector<Entry>* entries) {
    const auto middle = entries->begin() + static_cast<std::ptrdiff_t>(sorted_count);
    std::sort(middle, entries->end());
    std::inplace_merge(entries->begin(), middle, entries->end());
  }
  // The first block with something that is not before the entry.
  size_t BlockOf(const Entry& entry) const {
    return static_cast<size_t>(std::lower_bound(lasts_.begin(), lasts_.end(), entry) -
                               lasts_.begin());
  }
  // Of a block that is in order: the first `count` stay.
  void Split(size_t at, size_t count);

  std::vector<std::unique_ptr<Block>> blocks_;
  std::vector<Entry> lasts_;  // the greatest of each block
  size_t size_ = 0;
};

template <typename Value>
OrderedValues<Value>::Block::Block(std::span<const Entry> sorted)
    : sorted_count(sorted.size()), least(sorted.front().value) {
  entries.reserve(kBlockMax + 1);  // doubling would take twice as much
  entries.assign(sorted.begin(), sorted.end());
  std::vector<uint32_t> listed;
  listed.reserve(sorted.size());
  for (const Entry& entry : sorted) listed.push_back(entry.number);
  numbers = SetOf(std::move(listed));
}

template <typename Value>
bool OrderedValues<Value>::Block::Has(const Entry& entry) const {
  const auto middle = entries.begin() + static_cast<std::ptrdiff_t>(sorted_count);
  return std::binary_search(entries.begin(), middle, entry) ||
         std::any_of(middle, entries.end(),
                     [&](const Entry& other) { return !(other < entry) && !(entry < other); });
}

template <typename Value>
auto OrderedValues<Value>::Block::InOrder(std::vector<Entry>* scratch) const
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
    lasts_.push_back(entry);
    size_ = 1;
    return;
  }
  const bool is_last = lasts_.back() < entry;
  if (is_last) lasts_.back() = entry;
  const size_t at = is_last ? blocks_.size() - 1 : BlockOf(entry);
  Block& block = *blocks_[at];
  if (!block.numbers.addChecked(number) && block.Has(entry)) return;
  block.entries.push_back(entry);
  block.least = std::min(block.least, value);
  ++size_;
  const size_t count = block.entries.size();
  if (count <= std::min(block.sorted_count + kUnsortedMax, kBlockMax)) return;
  SortFrom(std::exchange(block.sorted_count, count), &block.entries);
  // What only grows at its end fills its blocks.
  if (count > kBlockMax) Split(at, is_last ? kBlockMax : kBlockMax / 2);
}

template <typename Value>
void OrderedValues<Value>::Split(size_t at, size_t count) {
  const std::unique_ptr<Block> whole = std::move(blocks_[at]);
  const std::span<const Entry> entries(whole->entries);
  const auto place = static_cast<std::ptrdiff_t>(at);
  blocks_[at] = std::make_unique<Block>(entries.subspan(count));
  blocks_.insert(blocks_.begin() + place, std::make_unique<Block>(entries.first(count)));
  lasts_.insert(lasts_.begin() + place, entries[count - 1]);
}

template <typename Value>
template <typename Visit>
void OrderedValues<Value>::Ascend(Value from, Visit&& visit) const {
  const Entry first{from, 0};
  std::vector<Entry> scratch;
  for (size_t at = BlockOf(first); at < blocks_.size(); ++at) {
    const std::vector<Entry>& entries = blocks_[at]->InOrder(&scratch);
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
    const std::vector<Entry>& entries = blocks_[at]->InOrder(&scratch);
    for (auto it = std::upper_bound(entries.begin(), entries.end(), last); it != entries.begin();) {
      --it;
      if (!visit(Value{it->value}, uint32_t{it->number})) return;
    }
  }
}

template <typename Value>
template <typename Passes, typename GoesOn>
void OrderedValues<Value>::AddRange(Value low, Value high, const Passes& passes,
                                    const GoesOn& goes_on, Numbers* found) const {
  std::vector<uint32_t> listed;
  std::vector<const Numbers*> whole{found};
  for (size_t at = BlockOf({low, 0}); at < blocks_.size() && goes_on(); ++at) {
    const Block& block = *blocks_[at];
    if (block.least > high) break;
    if (passes(block.least) && passes(Value{lasts_[at].value})) {
      whole.push_back(&block.numbers);
      continue;
    }
    for (const Entry& entry : block.entries) {
      if (passes(Value{entry.value})) listed.push_back(entry.number);
    }
  }
  if (whole.size() > 1) *found = Numbers::fastunion(whole.size(), whole.data());
  found->addMany(listed.size(), listed.data());
}

}  // namespace vectron::shard
