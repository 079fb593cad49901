#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "index/sparse/epoch_allocator.h"
#include "index/sparse/posting_list.h"

namespace vectron::index {

// The term dictionary: a hash table with linear probing that maps each term to its posting list and
// document frequency.
//
// One thread at a time may modify it. Any thread may read it concurrently while holding an epoch
// guard (epoch-based reclamation). After a rehash, a reader that started earlier may keep using the
// old table. This is correct because a reader ignores postings added after it started, and the old
// table still leads to all earlier postings.
class TermTable {
 public:
  struct Entry {
    uint32_t term = 0;
    std::atomic<uint32_t> live_count{0};          // Number of live vectors that contain the term.
    std::atomic<PostingList*> postings{nullptr};  // Null if the entry is unused.
  };

  explicit TermTable(EpochAllocator* memory);
  // Also frees the posting lists. There must be no readers.
  ~TermTable();
  TermTable(const TermTable&) = delete;
  TermTable& operator=(const TermTable&) = delete;

  // Returns null if the term is absent. A term without postings remains until the next rehash.
  const Entry* Find(uint32_t term) const {
    return FindIn(*table_.load(std::memory_order_acquire), term);
  }
  // Returns the postings of `term`, or PostingList::Empty().
  const PostingList* PostingsOf(uint32_t term) const;

  // Only the writer may call these two. The returned entry is valid until the next FindOrAdd.
  Entry* FindOrAdd(uint32_t term);
  Entry* Find(uint32_t term) { return const_cast<Entry*>(std::as_const(*this).Find(term)); }

  // Calls visit(entry) for each term that has postings, in unspecified order.
  template <typename Visit>
  void ForEach(Visit&& visit) const {
    const Table& table = *table_.load(std::memory_order_acquire);
    for (uint64_t i = 0; i <= table.mask; ++i) {
      const Entry& entry = table.entries()[i];
      const PostingList* const postings = entry.postings.load(std::memory_order_acquire);
      if (postings != nullptr && postings != PostingList::Empty()) visit(entry);
    }
  }

 private:
  struct Table {
    Entry* entries() const { return reinterpret_cast<Entry*>(const_cast<Table*>(this) + 1); }
    static size_t BytesFor(uint64_t entry_count) {
      return sizeof(Table) + entry_count * sizeof(Entry);
    }

    uint64_t mask = 0;  // Entry count (a power of two) minus 1.
  };

  Table* Create(uint64_t entry_count);
  // Returns the entry of `term`, or the unused entry where it would be inserted.
  static Entry* Probe(const Table& table, uint32_t term);
  static const Entry* FindIn(const Table& table, uint32_t term);
  // Rebuilds the table with space for more terms, dropping those that have no postings.
  void Rehash();

  EpochAllocator* const memory_;
  uint64_t used_count_ = 0;  // Number of entries in use.
  std::atomic<Table*> table_;
};

}  // namespace vectron::index
