#include "shard/fields/payload_indexes.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <mutex>
#include <utility>

#include "base/interruptible_sort.h"
#include "base/logging.h"
#include "base/random.h"
#include "model/payload/order.h"
#include "shard/fields/facet_counter.h"

namespace vectron::shard {
namespace {

// A column is the in-memory index of one payload field. Each write of a point creates a new version
// of that point, identified by a version number (`number` in this file).

// Below these thresholds, keeping obsolete versions is cheaper than rebuilding the columns.
constexpr size_t kObsoleteVersionsMin = 1 << 20;
constexpr size_t kObsoleteBytesMin = 64 << 20;
constexpr size_t kTenantObsoleteVersionsMin = 256;
// A field gets a column when a filter uses it, even if the user has not declared an index for it.
// This is the maximum number of such undeclared columns, which is limited because every write must
// update all columns. Filters on further fields scan the payloads.
constexpr size_t kColumnsMax = 64;
// Delay before retrying to build a column that did not fit in memory. Each attempt is expensive.
constexpr std::chrono::minutes kOversizedRetryDelay{5};
// Reading one payload takes about as long as scanning this many column values.
constexpr size_t kValuesPerPayload = 64;

// Returns the amount that one operation on the set charges to the request's work budget.
uint64_t SetOperationCost(const PayloadIndexes::VersionSet& set) {
  return work::kRecord + set.getSizeInBytes();
}

// Returns non-nested conditions that every point matching `nested` also matches. For example, if
// one element of the array "a" has both x = 1 and y = 2, the point matches a.x = 1 and a.y = 2.
std::vector<Condition> ImpliedBy(const Nested& nested) {
  std::vector<Condition> implied;
  for (const Condition& condition : nested.filter.must) {
    const auto* const field = std::get_if<FieldCondition>(&condition.body);
    if (field == nullptr || field->count || field->is_empty || field->is_null) continue;
    FieldCondition flat = *field;
    flat.path.steps.insert(flat.path.steps.begin(), nested.path.steps.begin(),
                           nested.path.steps.end());
    implied.push_back({std::move(flat)});
  }
  return implied;
}

// Calls visit(field condition) for each condition that is evaluated using a column.
template <typename Visit>
void ForEachField(const Filter& filter, const Visit& visit) {
  ForEachCondition(filter, "", [&](const Condition& condition, const std::string& outer) {
    if (!outer.empty()) return;
    if (const auto* field = std::get_if<FieldCondition>(&condition.body)) visit(*field);
    if (const auto* nested = std::get_if<Nested>(&condition.body)) {
      for (const Condition& implied : ImpliedBy(*nested))
        visit(std::get<FieldCondition>(implied.body));
    }
  });
}

StringSet PathsOf(const Filter& filter) {
  StringSet paths;
  ForEachField(filter, [&](const FieldCondition& field) { paths.insert(field.path.ToString()); });
  return paths;
}

// Calls visit(match) for each text match that uses an analyzer.
template <typename Visit>
void ForEachTextMatch(const FieldCondition& condition, const Visit& visit) {
  for (const ValuePredicate& predicate : condition.predicates) {
    const auto* const match = std::get_if<MatchText>(&predicate);
    if (match != nullptr && match->analyzer != nullptr) visit(*match);
  }
}

struct Entry {
  OrderValue value;
  uint32_t number = 0;
};

// Appends to `entries` the first `count_max` values, in `order`, whose versions are in `selected`.
// Also appends any further such values that equal the last one.
template <typename Value>
Status TakeFirst(const OrderedValues<Value>& values, const OrderBy& order,
                 const PayloadIndexes::VersionSet& selected, size_t count_max,
                 std::vector<Entry>* entries) {
  size_t count = 0;
  Value last{};
  const auto take = [&](Value value, uint32_t number) {
    if (!ChargeWork(work::kLookup) || (count >= count_max && value != last)) return false;
    if (!selected.contains(number)) return true;
    if (order.start_from.has_value()) {
      const OrderValue& start = *order.start_from;
      const bool is_outside =
          order.is_descending ? IsOrderedBefore(start, value) : IsOrderedBefore(value, start);
      if (is_outside) return true;
    }
    entries->push_back({value, number});
    last = value;
    ++count;
    return true;
  };
  const OrderValue start = order.start_from.value_or(order.is_descending ? HUGE_VAL : -HUGE_VAL);
  const auto from = SaturatingCast<Value>(ToExactNumber(start));
  order.is_descending ? values.Descend(from, take) : values.Ascend(from, take);
  return CheckBudget();
}

}  // namespace

template <typename Visit>
Status PayloadIndexes::ForEachPayload(const storage::Snapshot* snapshot, Visit&& visit) const {
  storage::IterateOptions keys = KeysWithPrefix(PointId::KeyPrefixOf(tenant_), snapshot);
  keys.read.fill_cache = !tenant_.empty();
  const auto it = store_.database().NewIterator(Store::kPoints, std::move(keys));
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_ASSIGN_OR_RETURN(const PointId id, PointId::FromKey(it->key()));
    VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(it->value()));
    VECTRON_RETURN_IF_ERROR(visit(id, record.payload));
  }
  return it->status();
}

uint32_t PayloadIndexes::LatestVersionOf(const PointId& id) const {
  const uint32_t number =
      latest_versions_.Find(IdTable::HashOf(id), [&](uint32_t other) { return ids_[other] == id; });
  return number == index::kNoSlot ? 0 : number;
}

uint32_t PayloadIndexes::NewVersion(const PointId& id) {
  const auto number = static_cast<uint32_t>(ids_.size());
  ids_.push_back(id);
  const uint32_t previous = previous_version_.emplace_back(LatestVersionOf(id));
  if (previous == 0) {
    latest_versions_.Insert(IdTable::HashOf(id), number);
  } else {
    latest_versions_.Replace(IdTable::HashOf(id), previous, number);
    visible_.remove(previous);
    for (size_t field_number = 0; field_number < tenant_slots_.size(); ++field_number)
      tenant_slots_[field_number].remove(slot_by_version_[field_number][previous]);
  }
  for (std::vector<index::Slot>& slots : slot_by_version_) slots.push_back(index::kNoSlot);
  return number;
}

uint32_t PayloadIndexes::VersionAt(const PointId& id, const ReadView& view) const {
  uint32_t number = LatestVersionOf(id);
  while (number >= view.end) number = previous_version_[number];
  return number;
}

Status PayloadIndexes::AssignInitialVersions(const PointIndex& index) {
  if (!tenant_.empty()) {
    slot_by_version_.assign(store_.schema().size(), {index::kNoSlot});
    versions_with_vector_.resize(store_.schema().size());
    tenant_slots_.resize(store_.schema().size());
    return ForEachPayload(nullptr, [&](const PointId& id, std::string_view) {
      visible_.add(last_put_version_ = NewVersion(id));
      index.ReportSlots(id, this);
      return OkStatus();
    });
  }
  VECTRON_ASSIGN_OR_RETURN(const StoreState stored, store_.ReadState());
  latest_versions_.Reserve(stored.hash.point_count);
  VECTRON_RETURN_IF_ERROR(ForEachPayload(nullptr, [this](const PointId& id, std::string_view) {
    visible_.add(NewVersion(id));
    return ChargeWorkOrFail(work::kRecord);
  }));
  version_by_slot_ =
      std::vector<index::TypedSlabArray<std::atomic<uint32_t>>>(store_.schema().size());
  for (size_t field_number = 0; field_number < version_by_slot_.size(); ++field_number) {
    if (!version_by_slot_[field_number].Reserve(index.Stats(field_number).slot_count + 1)) {
      return MakeError(Reason::kOverloaded, "out of memory for payload indexes");
    }
  }
  slot_by_version_.assign(version_by_slot_.size(),
                          std::vector<index::Slot>(ids_.size(), index::kNoSlot));
  versions_with_vector_.resize(version_by_slot_.size());
  index.ForEachLive([this](size_t field_number, index::Slot slot, const PointId& id) {
    const uint32_t number = LatestVersionOf(id);
    if (number == 0) return;
    version_by_slot_[field_number][slot].store(number, std::memory_order_release);
    slot_by_version_[field_number][number] = slot;
    versions_with_vector_[field_number].add(number);
  });
  return OkStatus();
}

void PayloadIndexes::Declare(const Filter& filter) {
  std::vector<Columns::node_type> dropped;  // destroyed after the lock is released
  const std::unique_lock lock(mutex_);
  if (declared_ != PathsOf(filter)) oversized_.clear();
  for (const std::string& path : std::exchange(declared_, PathsOf(filter))) {
    if (!declared_.contains(path)) dropped.push_back(columns_.extract(path));
  }
  for (auto& [path, column] : columns_) column.guard.set_is_declared(declared_.contains(path));
  UpdateDeclaredBytes();
}

bool PayloadIndexes::IsDeclared(const Filter& filter) const {
  const std::shared_lock lock(mutex_);
  return declared_ == PathsOf(filter);
}

bool PayloadIndexes::CanHaveColumn(const std::string& path, const Columns& building) const {
  const auto oversized = oversized_.find(path);
  if (oversized != oversized_.end() && clock_.Now() < oversized->second) return false;
  if (columns_.contains(path)) return true;
  size_t count = 0;
  for (const Columns* columns : {&columns_, &building}) {
    for (const auto& [other, column] : *columns) count += declared_.contains(other) ? 0 : 1;
  }
  return count < kColumnsMax || declared_.contains(path);
}

bool PayloadIndexes::HasRequiredColumns(const Filter& filter, const PayloadPath* path,
                                        const ReadView& view) const {
  const std::shared_lock lock(mutex_);
  const auto is_ineligible = [&](const PayloadPath& at) {
    return !CanHaveColumn(at.ToString(), {});
  };
  const auto column_at = [&](const PayloadPath& at) { return ColumnAt(at.ToString(), view); };
  bool has_all = path == nullptr || column_at(*path) != nullptr || is_ineligible(*path);
  ForEachField(filter, [&](const FieldCondition& field) {
    const Column* const column = column_at(field.path);
    has_all =
        has_all && ((column != nullptr && column->CanEvaluate(field)) || is_ineligible(field.path));
  });
  return has_all;
}

PayloadIndexes::PendingColumns PayloadIndexes::BeginBuild(const Filter& filter,
                                                          const PayloadPath* path) const {
  PendingColumns pending;
  const std::shared_lock lock(mutex_);
  const auto require = [&](const FieldCondition& field) {
    const std::string name = field.path.ToString();
    const auto present = columns_.find(name);
    if (present != columns_.end() && present->second.column.CanEvaluate(field)) return;
    if (!pending.columns_.contains(name) && !CanHaveColumn(name, pending.columns_)) return;
    const auto [it, is_new] = pending.columns_.try_emplace(
        name, PathColumn{field.path, {}, 0, {memory_, declared_.contains(name)}});
    Column& column = it->second.column;
    // If the field already has a column, that column lacks the text postings for this condition and
    // will be replaced. The new column must also support the old column's analyzers.
    if (is_new && present != columns_.end()) {
      for (const TextPostings& postings : present->second.column.postings())
        column.AddPostings(postings.analyzer());
    }
    ForEachTextMatch(field, [&](const MatchText& match) {
      if (column.PostingsFor(match) == nullptr) column.AddPostings(match.analyzer);
    });
  };
  if (path != nullptr) require({.path = *path});
  ForEachField(filter, require);
  scanned_count_.store(0, std::memory_order_relaxed);
  return pending;
}

void PayloadIndexes::AddToColumns(PayloadValue payload, uint32_t number, Columns* columns,
                                  std::vector<std::string>* dropped) {
  for (auto next = columns->begin(); next != columns->end();) {
    const auto it = next++;
    PathColumn& entry = it->second;
    if (entry.column.Add(payload, entry.path, number, &entry.guard)) continue;
    dropped->push_back(it->first);
    columns->erase(it);
    if (CheckBudget().ok()) ReleaseFreeHeap();  // the other columns may fit now
  }
}

void PayloadIndexes::MarkOversized(const std::vector<std::string>& paths) {
  for (const std::string& path : paths) {
    VECTRON_LOG_WARN(
        "{}: the index of field '{}' does not fit the memory limit; filters on it scan the "
        "payloads",
        store_.database().dir(), path);
    const TimePoint now = clock_.Now();
    absl::erase_if(oversized_, [now](const auto& entry) { return entry.second <= now; });
    oversized_[path] = now + kOversizedRetryDelay;
  }
}

Status PayloadIndexes::AdvanceBuild(const ReadView& view, PendingColumns* pending) const {
  PayloadParser parser;
  const auto add = [&](uint32_t number, std::string_view text) -> Status {
    VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(text));
    scanned_count_.fetch_add(1, std::memory_order_relaxed);
    AddToColumns(payload, number, &pending->columns_, &pending->oversized_);
    return ChargeWorkOrFail(work::kRecord);
  };
  if (pending->columns_.empty()) {
    // No columns are missing, or none fit in memory.
  } else if (pending->end_ == 0) {
    VECTRON_RETURN_IF_ERROR(
        ForEachPayload(view.store.get(), [&](const PointId& id, std::string_view text) {
          const uint32_t number = [&] {
            const std::shared_lock lock(mutex_);
            return VersionAt(id, view);
          }();
          return add(number, text);
        }));
  } else {
    VersionSet already_added;
    already_added.addRange(0, pending->end_);
    VECTRON_RETURN_IF_ERROR(
        ForEachRecord(view.visible - already_added, view,
                      [&](uint32_t number, const PointId&, const RecordView& record) {
                        return add(number, record.payload);
                      }));
  }
  pending->end_ = view.end;
  return OkStatus();
}

void PayloadIndexes::FinishBuild(PendingColumns pending) {
  const std::unique_lock lock(mutex_);
  for (auto& [name, building] : pending.columns_) building.since = pending.end_;
  scanned_count_.store(0, std::memory_order_relaxed);
  // Replaced columns stay in `pending`, which is destroyed after the lock is released.
  columns_.swap(pending.columns_);
  columns_.merge(pending.columns_);

  UpdateDeclaredBytes();
  MarkOversized(pending.oversized_);
}

void PayloadIndexes::Put(const PointId& id, std::string_view payload) {
  thread_local PayloadParser parser;
  // Stored payloads have already been validated.
  const StatusOr<PayloadValue> value = parser.Parse(payload);
  const std::unique_lock lock(mutex_);
  last_put_version_ = NewVersion(id);
  visible_.add(last_put_version_);
  if (!value.ok()) return;
  std::vector<std::string> dropped;
  AddToColumns(*value, last_put_version_, &columns_, &dropped);

  UpdateDeclaredBytes();
  MarkOversized(dropped);
}

void PayloadIndexes::UpdateDeclaredBytes() {
  uint64_t bytes = 0;
  for (const auto& [path, column] : columns_) {
    if (column.guard.is_declared()) bytes += column.guard.admitted_bytes();
  }
  declared_bytes_.store(bytes, std::memory_order_relaxed);
}

void PayloadIndexes::Remove(const PointId& id) {
  const std::unique_lock lock(mutex_);
  NewVersion(id);
}

void PayloadIndexes::OnSlotAssigned(size_t field_number, index::Slot slot) {
  if (tenant_.empty()) {
    version_by_slot_[field_number][slot].store(last_put_version_, std::memory_order_release);
    // Grow the array to cover slot + 1, which the next vector may use. An out-of-memory failure can
    // be ignored, because allocating that vector would fail too.
    (void)version_by_slot_[field_number].Reserve(uint64_t{slot} + 2);
  } else {
    // When a vector is relocated, its version is assigned the old slot and then the new one.
    tenant_slots_[field_number].remove(slot_by_version_[field_number][last_put_version_]);
    tenant_slots_[field_number].add(slot);
  }
  const std::unique_lock lock(mutex_);
  slot_by_version_[field_number][last_put_version_] = slot;
  versions_with_vector_[field_number].add(last_put_version_);
}

bool PayloadIndexes::IsStale() const {
  const std::shared_lock lock(mutex_);
  const size_t size_threshold = 2 * visible_.cardinality() + 1;
  if (ids_.size() <= size_threshold) return false;
  size_t bytes = 0;
  for (const auto& [path, column] : columns_) bytes += column.column.value_bytes();
  const size_t excess = ids_.size() - size_threshold;
  // A shard can have the indexes of thousands of tenants.
  if (!tenant_.empty()) return excess > kTenantObsoleteVersionsMin;
  return excess > kObsoleteVersionsMin || excess * (bytes / ids_.size()) > kObsoleteBytesMin;
}

PayloadIndexes::ReadViewPtr PayloadIndexes::PublishView(LogIndex applied) {
  ReadViewPtr view = NewViewWithIdSets({}, applied);
  MutexLock lock(view_mutex_);
  latest_view_ = view;
  return view;
}

PayloadIndexes::ReadViewPtr PayloadIndexes::NewViewWithIdSets(
    StringMap<std::shared_ptr<const VersionSet>> id_sets, LogIndex applied) const {
  auto view = std::make_shared<ReadView>();
  view->visible = visible_;
  view->end = static_cast<uint32_t>(ids_.size());
  view->store = store_.database().NewSnapshot();
  view->applied = applied;
  view->id_sets = std::move(id_sets);
  view->slots = tenant_slots_;
  return view;
}

void PayloadIndexes::EndWriteBatch(LogIndex applied) {
  ReadViewPtr old_view;  // destroyed after the lock is released
  {
    MutexLock lock(view_mutex_);
    old_view = std::move(latest_view_);
    latest_view_ = nullptr;
    if (!std::exchange(is_view_requested_, false)) return;
  }
  PublishView(applied);
}

PayloadIndexes::ReadViewPtr PayloadIndexes::PublishedView() const {
  MutexLock lock(view_mutex_);
  is_view_requested_ = true;
  return latest_view_;
}

void PayloadIndexes::DiscardViewBefore(LogIndex index) {
  ReadViewPtr old_view;  // destroyed after the lock is released
  MutexLock lock(view_mutex_);
  if (latest_view_ != nullptr && latest_view_->applied < index) old_view.swap(latest_view_);
}

uint64_t PayloadIndexes::CountPoints() const {
  const std::shared_lock lock(mutex_);
  return visible_.cardinality();
}

PayloadIndexes::VersionSet PayloadIndexes::StillCurrent(const VersionSet& selected) const {
  const std::shared_lock lock(mutex_);
  return selected & visible_;
}

const Column* PayloadIndexes::ColumnAt(const std::string& path, const ReadView& view) const {
  const auto it = columns_.find(path);
  return it == columns_.end() || view.end < it->second.since ? nullptr : &it->second.column;
}

std::optional<PayloadIndexes::VersionSet> PayloadIndexes::SlotsOf(const VersionSet& selected,
                                                                  const ReadView& view,
                                                                  size_t field_number) const {
  // Listing the matching slots (positions in the vector index) takes time proportional to the
  // number of matches. If more than 1 in kMatchFractionDivisor points match, return nullopt: it is
  // then faster for the graph search to check each node that it visits.
  constexpr uint64_t kMatchFractionDivisor = 4;
  const uint64_t count = selected.cardinality();
  if (!tenant_.empty() && 2 * count > view.visible.cardinality()) {
    return view.slots[field_number] - *SlotsOf(view.visible - selected, view, field_number);
  }
  const std::shared_lock lock(mutex_);
  if (tenant_.empty() && count * kMatchFractionDivisor > visible_.cardinality())
    return std::nullopt;
  std::vector<uint32_t> slots(count);
  selected.toUint32Array(slots.data());
  const std::vector<index::Slot>& slot_by_version = slot_by_version_[field_number];
  for (uint32_t& number : slots) number = slot_by_version[number];
  std::erase(slots, index::kNoSlot);
  return MakeVersionSet(std::move(slots));
}

std::vector<PointId> PayloadIndexes::OverwrittenPoints(const VersionSet& selected,
                                                       size_t count_max) const {
  std::vector<PointId> overwritten_ids;
  const std::shared_lock lock(mutex_);
  if (selected.isSubset(visible_)) return overwritten_ids;
  for (const uint32_t number : selected - visible_) {
    if (overwritten_ids.size() == count_max) break;
    const PointId& id = ids_[number];
    if (visible_.contains(LatestVersionOf(id))) overwritten_ids.push_back(id);
  }
  return overwritten_ids;
}

std::vector<PointId> PayloadIndexes::PointsOf(const VersionSet& selected,
                                              const std::optional<PointId>& from,
                                              size_t count_max) const {
  const auto is_before = [](const PointId* a, const PointId* b) { return *a < *b; };
  std::vector<const PointId*> first;  // max-heap
  const std::shared_lock lock(mutex_);
  for (const uint32_t number : selected) {
    if (!ChargeWork(work::kStep)) return {};
    const PointId* const id = &ids_[number];
    if (from.has_value() && *id < *from) continue;
    if (first.size() == count_max) {
      if (first.empty() || !is_before(id, first.front())) continue;
      std::pop_heap(first.begin(), first.end(), is_before);
      first.pop_back();
    }
    first.push_back(id);
    std::push_heap(first.begin(), first.end(), is_before);
  }
  if (!InterruptibleSort(&first, is_before)) return {};
  std::vector<PointId> ids;
  ids.reserve(first.size());
  for (const PointId* id : first) ids.push_back(*id);
  return ids;
}

StatusOr<PayloadIndexes::VersionSet> PayloadIndexes::Select(const Filter& filter,
                                                            const ReadView& view) const {
  VECTRON_ASSIGN_OR_RETURN(VersionSet selected, Find(filter, view.visible, view));
  VECTRON_RETURN_IF_ERROR(CheckBudget());
  return selected;
}

StatusOr<PayloadIndexes::VersionSet> PayloadIndexes::Find(const Filter& filter,
                                                          VersionSet candidates,
                                                          const ReadView& view) const {
  // Evaluate indexed conditions first, so that the others read fewer payloads.
  std::vector<const Condition*> unindexed_conditions;
  for (const Condition& condition : filter.must) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(SetOperationCost(candidates)));
    if (const std::optional<VersionSet> found = FindInColumns(condition, view)) {
      candidates &= *found;
    } else {
      unindexed_conditions.push_back(&condition);
    }
  }
  for (const Condition* condition : unindexed_conditions) {
    VECTRON_ASSIGN_OR_RETURN(candidates, Find(*condition, candidates, view));
  }
  for (const Condition& condition : filter.must_not) {
    VECTRON_ASSIGN_OR_RETURN(const VersionSet found, Find(condition, candidates, view));
    candidates -= found;
  }
  if (!filter.should.empty()) {
    VersionSet any;
    for (const Condition& condition : filter.should) {
      VECTRON_ASSIGN_OR_RETURN(const VersionSet found, Find(condition, candidates, view));
      any |= found;
    }
    candidates &= any;
  }
  if (filter.min_should_count == 0) return candidates;
  MemoryCharge memory;
  // at_least[i] holds the versions that match more than i of the conditions.
  std::vector<VersionSet> at_least(
      std::min<uint64_t>(filter.min_should_count, filter.min_should.size() + 1));
  for (const Condition& condition : filter.min_should) {
    VECTRON_ASSIGN_OR_RETURN(const VersionSet found, Find(condition, candidates, view));
    for (size_t i = at_least.size(); i-- > 1;) {
      if (at_least[i - 1].isEmpty()) continue;
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(SetOperationCost(found)));
      if (at_least[i].isEmpty() && at_least[i - 1].intersect(found))
        VECTRON_RETURN_IF_ERROR(memory.Add(candidates.getSizeInBytes()));
      at_least[i] |= at_least[i - 1] & found;
    }
    at_least[0] |= found;
  }
  return candidates & at_least.back();
}

StatusOr<PayloadIndexes::VersionSet> PayloadIndexes::Find(const Condition& condition,
                                                          const VersionSet& candidates,
                                                          const ReadView& view) const {
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(SetOperationCost(candidates)));
  if (const auto* filter = std::get_if<Filter>(&condition.body)) {
    return Find(*filter, candidates, view);
  }
  if (const auto* slice = std::get_if<Slice>(&condition.body)) {
    return FindSlice(*slice, candidates);
  }
  if (const std::optional<VersionSet> found = FindInColumns(condition, view))
    return candidates & *found;
  VersionSet narrowed = candidates;
  if (const auto* nested = std::get_if<Nested>(&condition.body)) {
    for (const Condition& implied : ImpliedBy(*nested)) {
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(SetOperationCost(candidates)));
      if (const std::optional<VersionSet> found = FindInColumns(implied, view)) narrowed &= *found;
    }
  }
  return FindInPayloads(condition, narrowed, view);
}

std::optional<PayloadIndexes::VersionSet> PayloadIndexes::FindInColumns(
    const Condition& condition, const ReadView& view) const {
  const std::shared_lock lock(mutex_);
  if (const auto* field = std::get_if<FieldCondition>(&condition.body)) {
    const Column* const column = ColumnAt(field->path.ToString(), view);
    if (column == nullptr || !column->CanEvaluate(*field)) return std::nullopt;
    return column->Find(*field, view.visible);
  }
  if (const auto* has_id = std::get_if<HasId>(&condition.body)) return FindIds(*has_id, view);
  if (const auto* vector = std::get_if<HasVector>(&condition.body)) {
    const StatusOr<size_t> number = store_.schema().Require(vector->name);
    return number.ok() ? versions_with_vector_[*number] : VersionSet();
  }
  if (const auto* set = std::get_if<HasIdSet>(&condition.body)) {
    return *view.id_sets.at(set->name);
  }
  return std::nullopt;
}

PayloadIndexes::VersionSet PayloadIndexes::FindIds(const HasId& has_id,
                                                   const ReadView& view) const {
  std::vector<uint32_t> numbers;
  // Ids without a tenant sort first. Finding them in all tenants takes a scan.
  if (tenant_.empty() && ids_.back().has_tenant() && !has_id.ids.empty() &&
      !has_id.ids.front().has_tenant()) {
    for (const uint32_t number : view.visible) {
      if (!ChargeWork(work::kLookup)) break;
      if (has_id.Has(ids_[number])) numbers.push_back(number);
    }
    return MakeVersionSet(std::move(numbers));
  }
  for (const PointId& id : has_id.ids) {
    if (!ChargeWork(work::kLookup)) break;
    numbers.push_back(
        VersionAt(tenant_.empty() || id.has_tenant() ? id : id.WithTenant(tenant_), view));
  }
  return MakeVersionSet(std::move(numbers));
}

StatusOr<PayloadIndexes::VersionSet> PayloadIndexes::FindInPayloads(const Condition& condition,
                                                                    const VersionSet& candidates,
                                                                    const ReadView& view) const {
  Filter filter;
  filter.must.push_back(condition);
  const Schema& schema = store_.schema();
  VersionSet found;
  VECTRON_RETURN_IF_ERROR(
      ForEachRecord(candidates, view,
                    [&](uint32_t number, const PointId& id, const RecordView& record) -> Status {
                      VECTRON_ASSIGN_OR_RETURN(const bool matches,
                                               Matches(filter, FilterInputOf(id, record, schema)));
                      if (matches) found.add(number);
                      return OkStatus();
                    }));
  return found;
}

StatusOr<PayloadIndexes::VersionSet> PayloadIndexes::FindSlice(const Slice& slice,
                                                               const VersionSet& candidates) const {
  std::vector<uint32_t> found;
  const std::shared_lock lock(mutex_);
  for (const uint32_t number : candidates) {
    if (!ChargeWork(work::kLookup)) break;
    if (slice.Has(ids_[number])) found.push_back(number);
  }
  return MakeVersionSet(std::move(found));
}

template <typename Use>
Status PayloadIndexes::WithColumn(const PayloadPath& path, const VersionSet& selected,
                                  const ReadView& view, Use&& use) const {
  {
    const std::shared_lock lock(mutex_);
    const Column* const column = ColumnAt(path.ToString(), view);
    if (column != nullptr && selected.cardinality() * kValuesPerPayload >= column->value_count()) {
      return use(*column);
    }
  }
  Column column;
  PayloadParser parser;
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(ForEachRecord(
      selected, view, [&](uint32_t number, const PointId&, const RecordView& record) -> Status {
        VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(record.payload));
        GrowthGuard unlimited;  // charged to the request's memory budget instead
        if (!column.Add(payload, path, number, &unlimited)) return CheckBudget();
        return memory.Add(column.value_bytes() - std::min(column.value_bytes(), memory.bytes()));
      }));
  const std::shared_lock lock(mutex_);
  return use(column);
}

StatusOr<AggregationResult> PayloadIndexes::Aggregate(const FieldAggregation& aggregation,
                                                      const VersionSet& selected,
                                                      const ReadView& view,
                                                      size_t bytes_max) const {
  FacetCounter counter(aggregation, bytes_max);
  const auto count_all = [&](const Column& column) { return counter.Count(column, selected); };
  VECTRON_RETURN_IF_ERROR(WithColumn(aggregation.path, selected, view, count_all));
  AggregationResult result;
  result.point_count = selected.cardinality();
  result.counts = counter.TakeTopCounts();
  return result;
}

StatusOr<std::vector<PayloadIndexes::OrderedPoint>> PayloadIndexes::SortPoints(
    const OrderBy& order, const VersionSet& selected, const ReadView& view,
    size_t count_max) const {
  std::vector<OrderedPoint> ordered;
  const auto put_in_order = [&](const Column& column) -> Status {
    std::vector<Entry> entries;
    MemoryCharge memory;
    const auto is_before = [&](const Entry& a, const Entry& b) {
      const ExactNumber x = ToExactNumber(a.value);
      const ExactNumber y = ToExactNumber(b.value);
      return x != y ? (x < y) != order.is_descending : ids_[a.number] < ids_[b.number];
    };
    const auto merge = [&](const auto& values) -> Status {
      std::vector<Entry> new_entries;
      VECTRON_RETURN_IF_ERROR(TakeFirst(values, order, selected, count_max, &new_entries));
      const auto end =
          new_entries.begin() + static_cast<ptrdiff_t>(std::min(new_entries.size(), count_max));
      VECTRON_RETURN_IF_ERROR(memory.Add(std::min(new_entries.size(), count_max) *
                                         (sizeof(Entry) + sizeof(OrderedPoint))));
      if (!InterruptibleSort(&new_entries, is_before, count_max)) return CheckBudget();
      const std::vector<Entry> previous_entries = std::exchange(entries, {});
      std::set_union(previous_entries.begin(), previous_entries.end(), new_entries.begin(), end,
                     std::back_inserter(entries), is_before);
      return OkStatus();
    };
    // A payload value such as 2.0 is in both doubles() and integers(), but must be returned as a
    // double. Merge the doubles first, because set_union keeps the earlier of two equal entries.
    VECTRON_RETURN_IF_ERROR(merge(column.doubles()));
    VECTRON_RETURN_IF_ERROR(merge(column.integers()));
    VECTRON_RETURN_IF_ERROR(merge(column.large_integers()));
    VECTRON_RETURN_IF_ERROR(merge(column.times()));
    if (entries.size() > count_max) entries.resize(count_max);
    for (const Entry& entry : entries) ordered.push_back({entry.value, ids_[entry.number]});
    return OkStatus();
  };
  VECTRON_RETURN_IF_ERROR(WithColumn(order.path, selected, view, put_in_order));
  return ordered;
}

StatusOr<std::vector<PayloadIndexes::OrderedPoint>> PayloadIndexes::Sample(
    uint64_t seed, const VersionSet& selected, size_t count_max) const {
  std::vector<std::pair<int64_t, uint32_t>> first;  // max-heap
  const std::shared_lock lock(mutex_);
  for (const uint32_t number : selected) {
    if (!ChargeWork(work::kLookup)) return CheckBudget();
    const uint64_t random = Random(seed + ids_[number].Hash()).Next();
    const std::pair<int64_t, uint32_t> entry(static_cast<int64_t>(random >> 1), number);
    if (first.size() == count_max) {
      if (entry >= first.front()) continue;
      std::pop_heap(first.begin(), first.end());
      first.pop_back();
    }
    first.push_back(entry);
    std::push_heap(first.begin(), first.end());
  }
  if (!InterruptibleSort(&first, std::less<>())) return CheckBudget();
  std::vector<OrderedPoint> ordered;
  ordered.reserve(first.size());
  for (const auto& [random, number] : first) ordered.push_back({random, ids_[number]});
  return ordered;
}

FilterInput FilterInputOf(const PointId& id, const RecordView& record, const Schema& schema) {
  FilterInput filter_input{&id, record.payload, {}};
  const RecordHeader live = LiveHeader(record.header, schema);
  for (size_t number = 0; number < schema.size(); ++number) {
    if (live.Has(number)) filter_input.vector_names.push_back(schema.vector(number).name);
  }
  return filter_input;
}

}  // namespace vectron::shard
