#include "index/ivf/ivf_directory.h"

#include <algorithm>
#include <bit>
#include <utility>
#include <vector>

#include "base/budget.h"

namespace vectron::index {
namespace {

// Building the table takes about as long as looking through all lists this many times.
constexpr uint64_t kScansPerBuild = 4;
// With larger gaps between the numbers, the table would more than double in size.
constexpr uint64_t kNumbersPerVectorMax = 16;

// Calls visit(number, id) for each vector and its first list.
template <typename Visit>
void ForEachVector(const IvfTree& tree, Visit&& visit) {
  for (IvfNodeId id = 0; id < tree.id_end(); ++id) {
    const IvfNode* const list = tree.Find(id);
    if (list == nullptr || list->level > 0) continue;
    for (const IvfMember member : list->members) {
      if (!member.is_spilled()) visit(member.number(), id);
    }
  }
}

}  // namespace

// A bitmap of the numbers, whose ranks index `lists`.
struct IvfDirectory::Table {
  struct Word {
    uint64_t bits = 0;
    uint64_t rank = 0;  // The number of bits in the earlier words.
  };

  explicit Table(const IvfTree& tree) : version(tree.version()) {
    Number last = 0;
    ForEachVector(tree, [&](Number number, IvfNodeId) {
      first = std::min(first, number);
      last = std::max(last, number);
    });
    if (first > last || last - first > kNumbersPerVectorMax * tree.totals().vector_count) return;
    words.resize((last - first) / 64 + 1);
    ForEachVector(tree, [this](Number number, IvfNodeId) {
      words[(number - first) / 64].bits |= uint64_t{1} << (number - first) % 64;
    });
    uint64_t count = 0;
    for (Word& word : words) word.rank = std::exchange(count, count + std::popcount(word.bits));
    lists.resize(count);
    ForEachVector(tree, [this](Number number, IvfNodeId id) { lists[*RankOf(number)] = id; });
  }

  std::optional<uint64_t> RankOf(Number number) const {
    const uint64_t at = number - first;
    const uint64_t bit = uint64_t{1} << at % 64;
    if (at / 64 >= words.size() || (words[at / 64].bits & bit) == 0) return std::nullopt;
    return words[at / 64].rank + std::popcount(words[at / 64].bits & (bit - 1));
  }

  const uint64_t version;
  Number first = IvfMember::kNumberMax;
  std::vector<Word> words;  // Empty if the numbers are too far apart.
  std::vector<IvfNodeId> lists;
};

std::shared_ptr<const IvfDirectory::Table> IvfDirectory::TableFor(const IvfTree& tree) {
  {
    MutexLock lock(mutex_);
    const bool is_due =
        table_ == nullptr || (table_->version < tree.version() &&
                              changed_count_ > kScansPerBuild * tree.totals().list_count);
    if (!is_due || is_building_) return table_;
    is_building_ = true;
    table_ = nullptr;
  }
  const auto table = std::make_shared<const Table>(tree);
  changed_count_ = 0;
  memory_bytes_ =
      table->words.size() * sizeof(Table::Word) + table->lists.size() * sizeof(IvfNodeId);
  MutexLock lock(mutex_);
  is_building_ = false;
  return table_ = table;
}

std::optional<IvfTree::ListSet> IvfDirectory::Find(const IvfTree& tree, const NumberSet& numbers,
                                                   std::span<const Number> edited) {
  const std::shared_ptr<const Table> table = TableFor(tree);
  if (table == nullptr || table->version > tree.version()) return std::nullopt;
  const std::vector<IvfNodeId> changed = tree.ChangedSince(table->version);
  changed_count_ += changed.size();
  if (table->words.empty() || changed.size() > tree.totals().list_count / 2) return std::nullopt;
  IvfTree::ListSet found{.has = std::vector<uint8_t>(tree.id_end())};
  const auto add = [&](Number member) {
    if (const std::optional<uint64_t> rank = table->RankOf(member))
      found.has[table->lists[*rank]] = 1;
  };
  NumberSet::Cursor cursor(&numbers);
  for (uint32_t buffer[256]; cursor.valid();) {
    const uint32_t range = RangeOf(cursor.number());
    for (const uint32_t low : cursor.Read(buffer)) add(NumberAt(range, low));
  }
  for (const Number member : edited) add(member);
  ChargeWork(2 * numbers.size());
  for (const IvfNodeId id : changed)
    found.has[id] = tree.Find(id) != nullptr && tree.node(id).level == 0 ? 1 : 0;
  found.count = static_cast<size_t>(std::count(found.has.begin(), found.has.end(), 1));
  return found;
}

}  // namespace vectron::index
