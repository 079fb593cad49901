#include "index/sparse/term_table.h"

#include <algorithm>
#include <bit>
#include <new>

namespace vectron::index {
namespace {

constexpr uint64_t kEntriesMin = 64;

}  // namespace

TermTable::TermTable(EpochAllocator* memory) : memory_(memory), table_(Create(kEntriesMin)) {}

TermTable::~TermTable() {
  Table* const table = table_.load();
  PostingWriter writer(memory_);
  for (uint64_t i = 0; i <= table->mask; ++i) {
    Entry& entry = table->entries()[i];
    if (entry.postings.load() != nullptr) writer.RemoveAll(&entry.postings);
  }
  memory_->Free(table, Table::BytesFor(table->mask + 1));
}

TermTable::Table* TermTable::Create(uint64_t entry_count) {
  auto* const table = new (memory_->Allocate(Table::BytesFor(entry_count))) Table;
  table->mask = entry_count - 1;
  for (uint64_t i = 0; i < entry_count; ++i) new (table->entries() + i) Entry;
  return table;
}

TermTable::Entry* TermTable::Probe(const Table& table, uint32_t term) {
  // Fibonacci hashing works well whether terms are hashes or consecutive integers.
  uint64_t i = (term * uint64_t{0x9e3779b97f4a7c15}) >> 32;
  for (;; ++i) {
    Entry* const entry = table.entries() + (i & table.mask);
    if (entry->postings.load(std::memory_order_acquire) == nullptr || entry->term == term) {
      return entry;
    }
  }
}

const TermTable::Entry* TermTable::FindIn(const Table& table, uint32_t term) {
  const Entry* const entry = Probe(table, term);
  // An entry that Probe saw as unused may since have been assigned to another term.
  const bool is_used = entry->postings.load(std::memory_order_acquire) != nullptr;
  return is_used && entry->term == term ? entry : nullptr;
}

const PostingList* TermTable::PostingsOf(uint32_t term) const {
  const Entry* const entry = Find(term);
  return entry != nullptr ? entry->postings.load(std::memory_order_acquire) : PostingList::Empty();
}

TermTable::Entry* TermTable::FindOrAdd(uint32_t term) {
  Entry* entry = Probe(*table_.load(std::memory_order_relaxed), term);
  if (entry->postings.load(std::memory_order_relaxed) != nullptr) return entry;
  // Keep the load factor at most 3/4, so that probe sequences stay short.
  const uint64_t entry_count = table_.load(std::memory_order_relaxed)->mask + 1;
  if (used_count_ >= entry_count / 4 * 3) {
    Rehash();
    entry = Probe(*table_.load(std::memory_order_relaxed), term);
  }
  ++used_count_;
  entry->term = term;
  entry->postings.store(PostingList::Empty(), std::memory_order_release);
  return entry;
}

void TermTable::Rehash() {
  Table* const old = table_.load(std::memory_order_relaxed);
  used_count_ = 0;
  ForEach([this](const Entry&) { ++used_count_; });
  Table* const table = Create(std::max(kEntriesMin, std::bit_ceil(used_count_ * 2)));
  ForEach([table](const Entry& from) {
    Entry* const to = Probe(*table, from.term);
    to->term = from.term;
    to->live_count.store(from.live_count.load(std::memory_order_relaxed),
                         std::memory_order_relaxed);
    to->postings.store(from.postings.load(std::memory_order_relaxed), std::memory_order_relaxed);
  });
  table_.store(table, std::memory_order_release);
  memory_->Retire(old, Table::BytesFor(old->mask + 1));
}

}  // namespace vectron::index
