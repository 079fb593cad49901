#include "shard/read/read_context.h"

#include <algorithm>
#include <utility>

#include "index/postings/terms.h"
#include "shard/store/tenant_table.h"

namespace vectron::shard {

const index::Postings* ReadContext::Find(const IndexDefinition& definition) const {
  const ReadView::Entry* const entry = view_->Find(definition.SerializeAsString());
  if (entry == nullptr) return nullptr;
  if (!entry->index->was_used.load(std::memory_order_relaxed)) entry->index->was_used = true;
  return entry->reader->postings();
}

StatusOr<const index::Postings*> ReadContext::FindOrRequest(const IndexDefinition& definition,
                                                            std::string_view tenant,
                                                            uint64_t scan_count) {
  if (const index::Postings* const postings = Find(definition)) return postings;
  if (waiting_ == Waiting::kNever) return nullptr;
  const IndexPtr index = state_.indexes.Request(definition, tenant);
  if (index == nullptr) return nullptr;
  has_missed_index_ = true;
  // Indexing a point takes longer than testing it, but is done only once.
  constexpr uint64_t kIndexedPerScanned = 4;
  const Number end = view_->live->end();
  const uint64_t backlog =
      std::min(end - std::min(end, index->cursor.load()), view_->state.hash.point_count);
  if (waiting_ == Waiting::kIfRequired || backlog > kIndexedPerScanned * scan_count) return nullptr;
  return Await(definition);
}

StatusOr<const ReadView::Entry*> ReadContext::IndexOfField(size_t field_number) {
  if (view_->fields[field_number] != nullptr) return view_->fields[field_number];
  return Await(FieldIndex(view_->schema(), field_number));
}

StatusOr<const index::Postings*> ReadContext::IndexOfText(const IndexedText& text) {
  const IndexDefinition definition = TextIndex(text.path, text.analysis);
  if (const index::Postings* const postings = Find(definition)) return postings;
  // The gateway may have learned of the index before this node.
  state_.indexes.Request(definition, {});
  return Await(definition);
}

Status ReadContext::Await(const IndexDefinition& definition) {
  has_missed_index_ = true;
  awaited_.push_back(definition.SerializeAsString());
  return MakeError(Reason::kUnavailable, Describe(definition) + " is being built");
}

StatusOr<uint64_t> ReadContext::CountAll(std::string_view tenant) const {
  if (tenant.empty()) return view_->state.hash.point_count;
  VECTRON_ASSIGN_OR_RETURN(const TenantEntry entry,
                           TenantTable(view_->store.get(), view_->snapshot.get()).Find(tenant));
  return static_cast<uint64_t>(entry.point_count);
}

StatusOr<NumberSet> ReadContext::SelectAll(std::string_view tenant) {
  if (tenant.empty()) return view_->live->All();
  // The store lists a tenant's numbers too, only more slowly, so this never waits.
  VECTRON_ASSIGN_OR_RETURN(const index::Postings* const points,
                           FindOrRequest(PointsIndex(), {}, 0));
  if (points != nullptr) {
    NumberSet numbers;
    VECTRON_RETURN_IF_ERROR(
        points->Collect(index::TermRange::Only(index::ScopeOf(tenant)), &numbers));
    return view_->live->LiveOf(numbers);
  }
  std::vector<Number> numbers;
  VECTRON_RETURN_IF_ERROR(numbers_.ForEachByKey(tenant, {}, [&](Number number, std::string_view) {
    numbers.push_back(number);
    return true;
  }));
  return NumberSet::Of(numbers);
}

Status ReadContext::ForEachRecord(
    const NumberSet& numbers,
    absl::FunctionRef<Status(Number, const PointId&, const RecordView&)> visit) {
  std::vector<Number> batch;
  std::vector<std::string> keys;
  for (NumberSet::Cursor it(&numbers); it.valid(); batch.clear(), keys.clear()) {
    for (; it.valid() && batch.size() < kRecordsPerRead; it.Next()) {
      VECTRON_ASSIGN_OR_RETURN(keys.emplace_back(),
                               numbers_.KeyOf(batch.emplace_back(it.number())));
    }
    VECTRON_RETURN_IF_ERROR(
        view_->ForEachRecord(keys, [&](size_t i, const PointId& id, const RecordView& record) {
          return visit(batch[i], id, record);
        }));
  }
  return OkStatus();
}

}  // namespace vectron::shard
