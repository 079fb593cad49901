#include "shard/read/shard_reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/budget.h"
#include "index/postings/terms.h"
#include "model/tenant.h"
#include "shard/read/explainer.h"
#include "shard/read/facet_counter.h"
#include "shard/read/filter_evaluator.h"
#include "shard/read/read_limiter.h"
#include "shard/read/statistics_collector.h"
#include "shard/read/term_counts.h"
#include "shard/read/vector_search.h"
#include "shard/store/id_set_store.h"
#include "shard/store/tenant_table.h"

namespace vectron::shard {
namespace {

const Clock& ClockOf(const ReadContext& context) {
  return *context.state().indexes.context().runtime;
}

}  // namespace

Status ShardReader::ForEachPoint(size_t count, absl::FunctionRef<const PointId&(size_t)> id_at,
                                 const Select& select,
                                 absl::FunctionRef<StatusOr<bool>(size_t, Record)> visit) const {
  const storage::Snapshot* const snapshot = view_.snapshot.get();
  std::vector<std::string> keys;
  keys.reserve(std::min(count, kRecordsPerRead));
  for (size_t first = 0; first < count; first += kRecordsPerRead, keys.clear()) {
    for (size_t i = first; i < std::min(first + kRecordsPerRead, count); ++i)
      keys.push_back(id_at(i).Key());
    VECTRON_ASSIGN_OR_RETURN(const auto records, view_.store->ReadRecords(keys, snapshot));
    for (size_t i = 0; i < keys.size(); ++i) {
      if (!records[i].has_value()) {
        VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord));
        continue;
      }
      VECTRON_ASSIGN_OR_RETURN(
          Record record,
          view_.store->MakeRecord(id_at(first + i), keys[i], *records[i], select, snapshot));
      VECTRON_ASSIGN_OR_RETURN(const bool wants_more, visit(first + i, std::move(record)));
      if (!wants_more) return OkStatus();
    }
  }
  return OkStatus();
}

StatusOr<std::vector<ScoredRecord>> ShardReader::Search(const SearchQuery& query,
                                                        const Select& select,
                                                        const ReadLimits& limits,
                                                        SearchExplanation* explanation) {
  Explainer explainer(ClockOf(context_), explanation);
  VECTRON_ASSIGN_OR_RETURN(std::vector<ScoredRecord> hits,
                           VectorSearch(&context_, &query, &limits, &explainer).Run());
  if (!select.includes_payload_or_vectors() || hits.empty()) return hits;
  ReadLimiter limiter(limits);
  VECTRON_RETURN_IF_ERROR(ForEachPoint(
      hits.size(), [&](size_t i) -> const PointId& { return hits[i].record.id; }, select,
      [&](size_t i, Record record) -> StatusOr<bool> {
        VECTRON_RETURN_IF_ERROR(limiter.AddOrFail(hits[i].record = std::move(record)));
        return true;
      }));
  explainer.EndPhase("records");
  return hits;
}

StatusOr<std::vector<Record>> ShardReader::Get(std::span<const PointId> ids, const Select& select,
                                               const ReadLimits& limits) const {
  ReadLimiter limiter(limits);
  std::vector<Record> found;
  VECTRON_RETURN_IF_ERROR(ForEachPoint(
      ids.size(), [&](size_t i) -> const PointId& { return ids[i]; }, select,
      [&](size_t, Record record) -> StatusOr<bool> {
        VECTRON_RETURN_IF_ERROR(limiter.AddOrFail(found.emplace_back(std::move(record))));
        return true;
      }));
  return found;
}

StatusOr<ScrollPage> ShardReader::Scroll(const ScrollQuery& query, const Select& select,
                                         const ReadLimits& limits) {
  if (!query.id_set.empty()) return ScrollIdSet(query, limits);
  SearchExplanation explanation;
  Explainer explainer(ClockOf(context_), query.explain ? &explanation : nullptr);
  explainer.SetPlan(query.order_by      ? "order_by_field"
                    : query.sample_seed ? "sample"
                                        : "order_by_id");
  const bool is_plain = query.filter.empty() && !query.order_by && !query.sample_seed;
  if (is_plain && query.explain)
    explainer.SetMatchingCount(context_.CountAll(limits.tenant).value_or(0));
  VECTRON_ASSIGN_OR_RETURN(ScrollPage page,
                           is_plain ? ScrollAll(query, select, limits)
                                    : ScrollSelected(query, select, limits, &explainer));
  explainer.EndPhase("records");
  if (query.explain) page.explanation = std::move(explanation);
  return page;
}

StatusOr<ScrollPage> ShardReader::ScrollAll(const ScrollQuery& query, const Select& select,
                                            const ReadLimits& limits) const {
  const storage::Snapshot* const snapshot = view_.snapshot.get();
  const auto it = view_.store->database().NewIterator(
      Store::kPoints, KeysWithPrefix(PointId::KeyPrefixOf(limits.tenant), snapshot,
                                     query.from.has_value() ? query.from->Key() : ""));
  ReadLimiter limiter(limits);
  ScrollPage page;
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_ASSIGN_OR_RETURN(PointId id, PointId::FromKey(it->key()));
    if (page.records.size() == query.limit || limiter.full()) {
      page.next = std::move(id);
      return page;
    }
    VECTRON_ASSIGN_OR_RETURN(Record record, view_.store->MakeRecord(std::move(id), it->key(),
                                                                    it->value(), select, snapshot));
    VECTRON_RETURN_IF_ERROR(limiter.Add(record));
    page.records.push_back(std::move(record));
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  return page;
}

StatusOr<ScrollPage> ShardReader::ScrollSelected(const ScrollQuery& query, const Select& select,
                                                 const ReadLimits& limits, Explainer* explainer) {
  VECTRON_ASSIGN_OR_RETURN(const NumberSet selected,
                           FilterEvaluator(&context_, limits.tenant).Select(query.filter));
  explainer->SetMatchingCount(selected.size());
  explainer->EndPhase("filter");
  // Only a scroll by id has a next page. Any other cannot stop at the size limit, and fails
  // instead.
  const bool is_by_id = !query.order_by.has_value() && !query.sample_seed.has_value();
  const size_t limit =
      is_by_id ? std::min<size_t>(query.limit, limits.page_memory_bytes_max / sizeof(Record) + 1)
               : query.limit;
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(
      memory.Add(std::min<uint64_t>(limit, selected.size()) * sizeof(OrderedPoint)));
  VECTRON_ASSIGN_OR_RETURN(
      const std::vector<OrderedPoint> points,
      FirstSelected(query, limits.tenant, selected, limit + (is_by_id ? 1 : 0)));
  if (!is_by_id) explainer->EndPhase("order");

  ReadLimiter limiter(limits);
  ScrollPage page;
  VECTRON_RETURN_IF_ERROR(ForEachPoint(
      std::min(limit, points.size()), [&](size_t i) -> const PointId& { return points[i].id; },
      select,
      [&](size_t i, Record record) -> StatusOr<bool> {
        record.order_value = points[i].value;
        VECTRON_RETURN_IF_ERROR(is_by_id ? limiter.Add(record) : limiter.AddOrFail(record));
        page.records.push_back(std::move(record));
        return !is_by_id || !limiter.full();
      }));
  if (is_by_id && page.records.size() < points.size()) page.next = points[page.records.size()].id;
  return page;
}

StatusOr<std::vector<OrderedPoint>> ShardReader::FirstSelected(const ScrollQuery& query,
                                                               std::string_view tenant,
                                                               const NumberSet& selected,
                                                               size_t count_max) {
  if (!query.order_by.has_value()) {
    return query.sample_seed.has_value()
               ? Sample(context_, selected, *query.sample_seed, count_max)
               : FirstById(context_, tenant, selected, query.from, count_max);
  }
  StatusOr<std::vector<OrderedPoint>> points;
  VECTRON_RETURN_IF_ERROR(WithValues(
      query.order_by->path, tenant, selected, [&](const auto& values, const auto& scopes) {
        points = FirstByValue(context_, values, scopes, selected, *query.order_by, count_max);
        return points.status();
      }));
  return points;
}

StatusOr<const index::Postings*> ShardReader::FindValues(const PayloadPath& path,
                                                         std::string_view tenant, uint64_t count) {
  // Reading one payload takes about as long as passing this many postings.
  constexpr uint64_t kPostingsPerPayload = 64;
  VECTRON_ASSIGN_OR_RETURN(const uint64_t point_count, context_.CountAll(tenant));
  if (count * kPostingsPerPayload < point_count) return nullptr;
  return context_.FindOrRequest(ValuesIndex(path), tenant, count);
}

Status ShardReader::WithValues(
    const PayloadPath& path, std::string_view tenant, const NumberSet& selected,
    absl::FunctionRef<Status(const index::Postings&, const std::vector<std::string>&)> use) {
  VECTRON_ASSIGN_OR_RETURN(const index::Postings* const postings,
                           FindValues(path, tenant, selected.size()));
  if (postings != nullptr) {
    VECTRON_ASSIGN_OR_RETURN(const auto scopes, index::ScopesOf(*postings, tenant));
    return use(*postings, scopes);
  }
  index::SegmentBuilder builder(index::PostingValues::kNone);
  PayloadParser parser;
  MemoryCharge memory;
  const auto add = [&](Number number, const PointId&, const RecordView& record) -> Status {
    VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(record.payload));
    builder.BeginPoint(number);
    index::AddValueTerms(payload, path, &builder);
    return memory.Add(builder.memory_bytes() - std::min(builder.memory_bytes(), memory.bytes()));
  };
  VECTRON_RETURN_IF_ERROR(context_.ForEachRecord(selected, add));
  return use(index::Postings(builder.Finish()), {""});
}

StatusOr<ScrollPage> ShardReader::ScrollIdSet(const ScrollQuery& query,
                                              const ReadLimits& limits) const {
  const IdSetReader reader(&view_.store->database(), view_.snapshot.get());
  VECTRON_ASSIGN_OR_RETURN(const IdSetInfo set,
                           reader.Require(QualifyName(limits.tenant, query.id_set)));
  ReadLimiter limiter(limits);
  ScrollPage page;
  VECTRON_RETURN_IF_ERROR(reader.ForEachId(set, query.from, [&](PointId id) -> StatusOr<bool> {
    if (page.records.size() == query.limit || limiter.full()) {
      page.next = std::move(id);
      return false;
    }
    page.records.emplace_back().id = std::move(id);
    VECTRON_RETURN_IF_ERROR(limiter.Add(page.records.back()));
    return true;
  }));
  return page;
}

StatusOr<uint64_t> ShardReader::Count(const FilterRef& filter, std::string_view tenant) {
  if (filter.empty()) return context_.CountAll(tenant);
  VECTRON_ASSIGN_OR_RETURN(const NumberSet selected,
                           FilterEvaluator(&context_, tenant).Select(filter));
  return selected.size();
}

StatusOr<AggregationResult> ShardReader::Aggregate(const AggregationQuery& query,
                                                   const ReadLimits& limits) {
  return std::visit([&](const auto& spec) { return AggregateBy(spec, query.filter, limits); },
                    query.spec);
}

StatusOr<AggregationResult> ShardReader::AggregateBy(const FieldAggregation& spec,
                                                     const FilterRef& filter,
                                                     const ReadLimits& limits) {
  VECTRON_ASSIGN_OR_RETURN(const NumberSet selected,
                           FilterEvaluator(&context_, limits.tenant).Select(filter));
  AggregationResult result{.point_count = selected.size()};
  const auto count = [&](const auto& values, const auto& scopes) {
    return FacetCounter(&spec, limits.bytes_max, &values, &selected).Count(scopes, &result);
  };
  VECTRON_RETURN_IF_ERROR(WithValues(spec.path, limits.tenant, selected, count));
  return result;
}

StatusOr<AggregationResult> ShardReader::AggregateBy(const StatisticsAggregation& spec,
                                                     const FilterRef& filter,
                                                     const ReadLimits& limits) {
  VECTRON_ASSIGN_OR_RETURN(NumberSet unread,
                           FilterEvaluator(&context_, limits.tenant).Select(filter));
  AggregationResult result{.point_count = unread.size()};
  StatisticsCollector collector(&spec, limits.bytes_max);
  if (spec.group_by.has_value()) {
    const auto assign = [&](const auto& values, const auto& scopes) {
      return collector.AssignGroups(values, scopes, unread);
    };
    VECTRON_RETURN_IF_ERROR(WithValues(*spec.group_by, limits.tenant, unread, assign));
  }
  // For a path such as `items[].price`, an index does not say which points have several values.
  if (std::none_of(spec.path.steps.begin(), spec.path.steps.end(), PayloadPath::Step::IsWildcard)) {
    VECTRON_ASSIGN_OR_RETURN(const index::Postings* const postings,
                             FindValues(spec.path, limits.tenant, unread.size()));
    if (postings != nullptr) {
      VECTRON_ASSIGN_OR_RETURN(const auto scopes, index::ScopesOf(*postings, limits.tenant));
      VECTRON_RETURN_IF_ERROR(collector.AddIndexed(*postings, scopes, &unread));
    }
  }
  PayloadParser parser;
  const auto add = [&](Number number, const PointId&, const RecordView& record) -> Status {
    VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(record.payload));
    return collector.AddPayload(number, payload);
  };
  VECTRON_RETURN_IF_ERROR(context_.ForEachRecord(unread, add));
  collector.Finish(&result);
  return result;
}

StatusOr<AggregationResult> ShardReader::AggregateBy(const SparseIndexAggregation& spec,
                                                     const FilterRef& filter,
                                                     const ReadLimits& limits) {
  VECTRON_ASSIGN_OR_RETURN(const size_t field_number, view_.schema().Require(spec.vector_name));
  if (!view_.schema().vector(field_number).is_sparse())
    return InvalidArgument("terms can be counted only in a sparse vector field");
  VECTRON_ASSIGN_OR_RETURN(const ReadView::Entry* const entry, context_.IndexOfField(field_number));
  const index::Postings& postings = *entry->reader->postings();
  VECTRON_ASSIGN_OR_RETURN(const index::PostingCounter counter,
                           CounterOf(postings, filter, limits.tenant));
  VECTRON_ASSIGN_OR_RETURN(const auto scopes, index::ScopesOf(postings, limits.tenant));
  const auto count = [&](const std::string& term) -> StatusOr<uint64_t> {
    uint64_t sum = 0;
    for (const std::string& scope : scopes) {
      VECTRON_ASSIGN_OR_RETURN(const auto lists, postings.Find(scope + term));
      sum += counter.Count(lists);
    }
    return sum;
  };
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(memory.Add(spec.indices.size() * sizeof(FacetCounter::ValueCount)));
  AggregationResult result{.point_count = view_.state.totals.vector_counts[field_number]};
  if (!filter.empty() || !limits.tenant.empty()) {
    VECTRON_ASSIGN_OR_RETURN(result.point_count, count(""));
  }
  for (const uint32_t dimension : spec.indices) {
    VECTRON_ASSIGN_OR_RETURN(const uint64_t with_term, count(index::SparseTerm(dimension)));
    result.counts.emplace_back(int64_t{dimension}, with_term);
  }
  return result;
}

StatusOr<AggregationResult> ShardReader::AggregateBy(const TermAggregation& spec,
                                                     const FilterRef& filter,
                                                     const ReadLimits& limits) {
  VECTRON_ASSIGN_OR_RETURN(const index::Postings* const postings, context_.IndexOfText(spec.index));
  VECTRON_ASSIGN_OR_RETURN(const index::PostingCounter counter,
                           CounterOf(*postings, filter, limits.tenant));
  return CountTerms(spec, *postings, counter, limits.tenant);
}

StatusOr<index::PostingCounter> ShardReader::CounterOf(const index::Postings& postings,
                                                       const FilterRef& filter,
                                                       std::string_view tenant) {
  // Even without a filter, a tenant's own numbers keep others' deletions from adding to the work.
  if (filter.empty() && tenant.empty())
    return index::PostingCounter(postings, *view_.live, nullptr);
  VECTRON_ASSIGN_OR_RETURN(const NumberSet selected,
                           FilterEvaluator(&context_, tenant).Select(filter));
  return index::PostingCounter(postings, *view_.live, &selected);
}

StatusOr<AggregationResult> ShardReader::AggregateBy(const IdSetAggregation& spec, const FilterRef&,
                                                     const ReadLimits& limits) const {
  const IdSetReader reader(&view_.store->database(), view_.snapshot.get());
  AggregationResult result;
  if (!spec.name.empty()) {
    VECTRON_ASSIGN_OR_RETURN(const IdSetInfo set,
                             reader.Require(QualifyName(limits.tenant, spec.name)));
    result.counts.emplace_back(spec.name, set.count);
    return result;
  }
  size_t bytes = 0;
  const auto add = [&](const std::string& name, const IdSetInfo& set) -> Status {
    if (KeyStateOfMarker(name) != KeyState::kImplicit) return OkStatus();
    bytes += sizeof(result.counts.front()) + name.size();
    result.counts.emplace_back(name, set.count);
    if (bytes <= limits.bytes_max) return OkStatus();
    return MakeError(Reason::kResponseTooLarge,
                     fmt::format("the names of all id sets exceed {} bytes", limits.bytes_max));
  };
  VECTRON_RETURN_IF_ERROR(reader.ForEachSet(add, limits.tenant));
  return result;
}

StatusOr<AggregationResult> ShardReader::AggregateBy(const TenantAggregation& spec,
                                                     const FilterRef&,
                                                     const ReadLimits& limits) const {
  const TenantTable table(view_.store.get(), view_.snapshot.get());
  AggregationResult result;
  if (limits.tenant.empty()) {
    VECTRON_ASSIGN_OR_RETURN(result.tenants, table.List(spec.from, spec.limit));
  } else if (limits.tenant >= spec.from) {
    VECTRON_ASSIGN_OR_RETURN(const TenantEntry entry, table.Find(limits.tenant));
    if (entry.exists()) result.tenants.push_back(entry.UsageOf(limits.tenant));
  }
  return result;
}

}  // namespace vectron::shard
