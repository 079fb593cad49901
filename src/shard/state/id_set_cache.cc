#include "shard/state/id_set_cache.h"

#include <algorithm>
#include <utility>

#include "base/budget.h"

namespace vectron::shard {
namespace {

constexpr size_t kCachedSetsMax = 256;
constexpr size_t kChangedIdsMax = 16'384;

StatusOr<NumberSet> ReadWholeSet(const ReadView& view, const IdSetInfo& set) {
  std::vector<Number> numbers;
  std::vector<std::string> keys;
  const auto look_up = [&]() -> Status {
    VECTRON_ASSIGN_OR_RETURN(const auto found, view.Numbers().Find(std::exchange(keys, {})));
    std::remove_copy(found.begin(), found.end(), std::back_inserter(numbers), Number{0});
    return OkStatus();
  };
  const auto add = [&](const PointId& id) -> StatusOr<bool> {
    keys.push_back(id.Key());
    if (keys.size() == kRecordsPerRead) VECTRON_RETURN_IF_ERROR(look_up());
    return true;
  };
  const IdSetReader sets(&view.store->database(), view.snapshot.get());
  VECTRON_RETURN_IF_ERROR(sets.ForEachId(set, std::nullopt, add));
  VECTRON_RETURN_IF_ERROR(look_up());
  return NumberSet::Of(numbers);
}

// Corrects `numbers` for the `written` numbers and the `changed` ids.
StatusOr<NumberSet> UpdateSet(const ReadView& view, const IdSetInfo& set, const NumberSet& numbers,
                              NumberSet written, const std::vector<PointId>& changed) {
  NumberReader reader = view.Numbers();
  std::vector<std::string> keys;
  for (const PointId& id : changed) keys.push_back(id.Key());
  VECTRON_ASSIGN_OR_RETURN(std::vector<Number> changed_numbers, reader.Find(keys));
  std::erase(changed_numbers, 0);
  written |= NumberSet::Of(changed_numbers);
  NumberSet updated = view.live->LiveOf(numbers);
  updated -= written;
  const IdSetReader sets(&view.store->database(), view.snapshot.get());
  for (NumberSet::Cursor it(&written); it.valid(); it.Next()) {
    VECTRON_ASSIGN_OR_RETURN(const PointId id, reader.IdOf(it.number()));
    VECTRON_ASSIGN_OR_RETURN(const bool is_member, sets.Has(set, id));
    if (is_member) updated.Add(it.number());
  }
  return updated;
}

}  // namespace

StatusOr<std::shared_ptr<const NumberSet>> IdSetCache::Find(const std::string& name,
                                                            const ReadView& view) {
  VECTRON_ASSIGN_OR_RETURN(const IdSetInfo set,
                           IdSetReader(&view.store->database(), view.snapshot.get()).Require(name));
  Entry cached;
  std::optional<std::vector<PointId>> changed;
  {
    MutexLock lock(mutex_);
    if (const auto found = entries_.find(name); found != entries_.end()) {
      found->second.last_use = ++use_count_;
      cached = found->second;
      changed = ChangedIds(name, cached.applied, view.applied());
    }
  }
  NumberSet written;
  if (changed.has_value()) written = view.live->Without(*cached.live);
  if (changed.has_value() && changed->empty() && written.empty()) return cached.numbers;

  // The result outlives the request, and the size of a set is limited.
  const BudgetScope unlimited(nullptr);
  VECTRON_ASSIGN_OR_RETURN(NumberSet numbers,
                           changed.has_value() && written.size() + changed->size() < set.count
                               ? UpdateSet(view, set, *cached.numbers, std::move(written), *changed)
                               : ReadWholeSet(view, set));
  numbers.Optimize();
  const auto shared = std::make_shared<const NumberSet>(std::move(numbers));
  Insert(name, {view.applied(), view.live, shared});
  return shared;
}

std::optional<std::vector<PointId>> IdSetCache::ChangedIds(const std::string& name, LogIndex a,
                                                           LogIndex b) const {
  if (std::min(a, b) < forgotten_) return std::nullopt;
  std::vector<PointId> ids;
  for (auto it = changes_.rbegin(); it != changes_.rend() && it->index > std::min(a, b); ++it) {
    const ChangeIdSet& change = it->change;
    if (it->index > std::max(a, b) || change.name != name) continue;
    if (change.kind != ChangeIdSet::Kind::kAdd && change.kind != ChangeIdSet::Kind::kRemove)
      return std::nullopt;
    ids.insert(ids.end(), change.ids.begin(), change.ids.end());
  }
  return ids;
}

void IdSetCache::Insert(const std::string& name, Entry entry) {
  MutexLock lock(mutex_);
  Entry& cached = entries_[name];
  if (entry.applied >= cached.applied) cached = std::move(entry);
  cached.last_use = ++use_count_;
  if (entries_.size() <= kCachedSetsMax) return;
  entries_.erase(std::min_element(
      entries_.begin(), entries_.end(),
      [](const auto& a, const auto& b) { return a.second.last_use < b.second.last_use; }));
}

void IdSetCache::Record(std::span<const ChangeIdSet> changes, LogIndex index) {
  if (changes.empty()) return;
  MutexLock lock(mutex_);
  for (const ChangeIdSet& change : changes) {
    changes_.push_back({index, change});
    changed_id_count_ += 1 + change.ids.size();
  }
  for (; changed_id_count_ > (entries_.empty() ? 0 : kChangedIdsMax); changes_.pop_front()) {
    forgotten_ = changes_.front().index;
    changed_id_count_ -= 1 + changes_.front().change.ids.size();
  }
}

size_t IdSetCache::memory_bytes() const {
  MutexLock lock(mutex_);
  size_t bytes = changed_id_count_ * sizeof(PointId);
  for (const auto& [name, entry] : entries_) bytes += entry.numbers->memory_bytes();
  return bytes;
}

}  // namespace vectron::shard
