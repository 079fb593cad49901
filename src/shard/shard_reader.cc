#include "shard/shard_reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <memory>
#include <optional>
#include <utility>
#include <variant>

#include "base/interruptible_sort.h"
#include "base/retry_window.h"
#include "index/search/offset_pagination.h"
#include "index/search_trace.h"
#include "model/payload/filter.h"
#include "shard/explainer.h"
#include "shard/fields/payload_indexes.h"
#include "shard/filter_context.h"
#include "shard/read_limiter.h"
#include "shard/record.h"
#include "shard/sets/id_set_store.h"
#include "shard/shard_state.h"
#include "shard/tenant_table.h"

namespace vectron::shard {
namespace {

// Upper bound on k. A search multiplies k by small factors, and the products must fit in 32 bits.
// The bound does not matter in practice, because this many hits need tens of gigabytes of memory.
constexpr uint32_t kHitCountMax = uint32_t{1} << 28;
// Memory per search hit, summed over the representations of a hit that are alive at the same time.
constexpr size_t kHitBytes =
    2 * sizeof(index::Hit) + sizeof(PointIndex::Neighbor) + sizeof(ScoredRecord);

uint32_t RequestedHitCount(const SearchQuery& query) { return std::min(query.k, kHitCountMax); }

bool PassesThreshold(Metric metric, float score, float threshold) {
  return !IsBetterScore(metric, threshold, score);
}

// Returns the metric that orders the scores. A query that is given as positive and negative example
// vectors always ranks higher scores first, as kDot does.
Metric SortMetricOf(const SearchQuery& query, const VectorConfig& config) {
  return query.examples.has_value() ? Metric::kDot : config.metric;
}

// Returns true if a hit passes the query's score threshold and pagination cursor.
bool IsWithinBounds(const SearchQuery& query, Metric metric, float score, const PointId& id) {
  if (query.params.has_score_threshold() &&
      !PassesThreshold(metric, score, query.params.score_threshold())) {
    return false;
  }
  if (!query.after.has_value()) return true;
  if (score != query.after->score) return IsBetterScore(metric, query.after->score, score);
  return query.after->id < id;
}

bool IsBetter(Metric metric, const ScoredRecord& a, const ScoredRecord& b) {
  if (a.score != b.score) return IsBetterScore(metric, a.score, b.score);
  return a.record.id < b.record.id;
}

// Returns the ef of a search on this shard.
uint32_t EfOf(const SearchQuery& query, const ReadLimits& limits, const VectorConfig& config) {
  // A collection's ef applies to the merged result. A shard has only its share of the nearest
  // points, and a smaller graph. The exponent keeps recall level on real data (docs/adr/0028).
  constexpr double kShardExponent = -0.5;
  uint32_t ef = query.params.ef();
  if (ef == 0) {
    const double share = std::pow(limits.shard_count, kShardExponent);
    ef = static_cast<uint32_t>(
        std::ceil(share * (limits.ef != 0 ? limits.ef : config.index.ef_search())));
  }
  return query.after.has_value() ? std::max(ef, index::kLaterPageEfMin) : ef;
}

// A tenant's search is exact if at most this many points match per unit of ef. A collection of that
// size is scanned too (index/search/search_plan.cc).
constexpr uint64_t kExactMatchesPerEf = 32;

// Returns the number of extra hits to fetch on the given search attempt.
uint32_t ExtraHits(int attempt) { return attempt == 1 ? 0 : 16u << (2 * (attempt - 2)); }

StatusOr<uint64_t> CountAll(const ShardState& state, std::string_view tenant) {
  if (tenant.empty()) return state.point_count.load(std::memory_order_relaxed);
  VECTRON_ASSIGN_OR_RETURN(const TenantEntry entry, TenantTable(state.store.get()).Find(tenant));
  return static_cast<uint64_t>(entry.point_count);
}

// For reads that use the payload indexes only if they have a filter.
std::string_view IndexedTenant(const FilterRef& filter, std::string_view tenant) {
  return filter.empty() ? std::string_view() : tenant;
}

// Turns an empty filter into a match-all filter, for reads that always need the payload indexes.
FilterRef FilterOrAll(const FilterRef& filter) { return filter.empty() ? MatchAll() : filter; }

}  // namespace

template <typename Read>
auto ShardReader::ReadFrom(const FilterRef& filter, std::string_view tenant, Read&& read,
                           const PayloadPath* order_or_facet_path) const {
  using Result = decltype(read(states_.Current(), nullptr));
  FilterContext filter_context;
  filter_context.order_or_facet_path = order_or_facet_path;
  filter_context.tenant = tenant;
  const bool needs_indexes = !filter.empty() || !tenant.empty();
  if (!filter.empty()) {
    StatusOr<Filter> parsed = CompileFilter(filter);
    if (!parsed.ok()) return Result(parsed.status());
    filter_context.filter = *std::move(parsed);
  }
  for (;;) {
    if (needs_indexes) {
      const Status prepared = payload_indexer_.PrepareFilterContext(&filter_context);
      if (!prepared.ok()) return Result(prepared);
    }
    const auto guard = states_.Enter();
    const ShardState& state = states_.Current();
    const Status serveable = state.CheckServeable();
    if (!serveable.ok()) return Result(serveable);
    // A snapshot restore may have replaced the state since the filter context was prepared.
    if (needs_indexes && (filter_context.entry == nullptr ||
                          state.payload_indexes.Find(tenant) != filter_context.entry)) {
      continue;
    }
    Result result = read(state, needs_indexes ? &filter_context : nullptr);
    if (!result.ok()) return Result(state.RecordIfCorrupt(result.status()));
    return result;
  }
}

StatusOr<std::vector<ScoredRecord>> ShardReader::Search(const SearchQuery& query,
                                                        const Select& select,
                                                        const ReadLimits& limits,
                                                        SearchExplanation* explanation,
                                                        const PinnedState* pinned) const {
  Explainer explainer(clock_, explanation);
  return ReadFrom(query.filter, limits.tenant,
                  [&](const ShardState& state, const FilterContext* filter_context) {
                    return SearchIn(state, query, filter_context, select, limits, pinned,
                                    &explainer);
                  });
}

StatusOr<std::vector<ScoredRecord>> ShardReader::SearchIn(
    const ShardState& state, const SearchQuery& query, const FilterContext* filter_context,
    const Select& select, const ReadLimits& limits, const PinnedState* pinned,
    Explainer* explainer) const {
  if (pinned != nullptr && pinned->state.get() != &state)
    return RecoveringError("the replica has changed");
  const Schema& schema = state.store->schema();
  VECTRON_ASSIGN_OR_RETURN(const size_t field_number, schema.Require(query.vector_name));
  const VectorConfig& config = schema.vector(field_number);
  const Metric metric = SortMetricOf(query, config);
  const uint32_t k = RequestedHitCount(query);
  index::SearchOptions options;
  options.ef = EfOf(query, limits, config);
  options.exact = query.params.exact();
  options.shard_count = limits.shard_count;
  options.ignore_codes = query.params.ignore_quantization();
  options.rescore = !query.params.skip_rescoring();
  options.oversampling = std::max(query.params.oversampling(), 1.0f);

  // A point may be deleted or updated after the index returns it but before its record is read. If
  // that removes the hit or worsens its score, a point that the index did not return may belong in
  // the top k, so the search is retried with extra hits. No retry is needed if k hits remain that
  // score at least as well as the last hit that the index returned.
  constexpr int kAttemptCountMax = 4;
  std::optional<PayloadIndexes::VersionSet> slots;
  PayloadIndexes::VersionSet selected;
  if (filter_context != nullptr) {
    const PayloadIndexes& payload_indexes = *filter_context->payload_indexes;
    VECTRON_ASSIGN_OR_RETURN(selected,
                             payload_indexes.Select(filter_context->filter, *filter_context->view));
    explainer->SetMatchingCount(selected.cardinality());
    explainer->EndPhase("filter");
    if (selected.isEmpty() && pinned == nullptr) return std::vector<ScoredRecord>();
    options.filter_count = selected.cardinality();
    slots = payload_indexes.SlotsOf(selected, *filter_context->view, field_number);
    options.exact |=
        !limits.tenant.empty() && *options.filter_count <= kExactMatchesPerEf * options.ef;
  } else {
    explainer->SetMatchingCount(state.point_count.load(std::memory_order_relaxed));
  }
  const uint64_t matching_count =
      options.filter_count.value_or(state.point_count.load(std::memory_order_relaxed));
  MemoryCharge memory;
  const bool is_later_page = !options.exact && query.offset > 0 && query.offset < k;
  const uint64_t found_max = uint64_t{k} * (is_later_page ? index::kPageSearchGrowth : 1);
  VECTRON_RETURN_IF_ERROR(memory.Add(std::min(found_max, matching_count) * kHitBytes));
  const index::SearchTrace trace;
  for (int attempt = 1;; ++attempt) {
    LogIndex searched_log_index =
        filter_context != nullptr ? filter_context->view->applied : state.applied();
    const uint64_t relocations = filter_context != nullptr ? filter_context->relocations_ended
                                                           : state.relocations_ended.load();
    options.k = k + ExtraHits(attempt);
    options.filter_slots = slots.has_value() ? &slots->roaring : nullptr;
    if (filter_context != nullptr && !slots.has_value()) {
      options.filter = [&, field_number](index::Slot slot) {
        return filter_context->payload_indexes->IsSlotSelectedOrNewer(
            selected, *filter_context->view, field_number, slot);
      };
    }
    const auto find = [&](const index::SearchOptions& search_options)
        -> StatusOr<std::vector<PointIndex::Neighbor>> {
      if (options.filter_count == 0) return std::vector<PointIndex::Neighbor>();
      return query.examples.has_value()
                 ? state.index->SearchByExamples(field_number, query, search_options)
                 : state.index->Search(field_number, {query.vector, query.indices}, search_options,
                                       query.after.has_value() ? &*query.after : nullptr);
    };
    const auto comes_before = [&](const auto& a, const auto& b) {
      return a.score != b.score ? IsBetterScore(metric, a.score, b.score) : a.id < b.id;
    };
    VECTRON_ASSIGN_OR_RETURN(auto neighbors,
                             is_later_page
                                 ? index::SearchPages(k - query.offset, options, find, comes_before)
                                 : find(options));
    explainer->EndSearch(trace);
    // If a compaction ran during the search, it may have moved any point to another slot (position
    // in the vector index). Treat every point as if it had been written during the search.
    // The hits must also be scored again for a pinned state, which may be older than the index.
    if (state.relocations_begun > relocations || pinned != nullptr) searched_log_index = LogIndex();
    // Points written after `searched_log_index` were not tested against the filter, so FillRecords
    // must recheck them. For a query by examples, it must also recompute their scores.
    const bool needs_recheck =
        (filter_context != nullptr || query.examples.has_value() || pinned != nullptr) &&
        LogIndex(state.store_visible_max.load()) > searched_log_index;
    // A point that was overwritten after the filter was evaluated has a new slot that is not in
    // `slots`, so the search may have missed it.
    std::vector<PointId> rewritten;
    if (needs_recheck && slots.has_value()) {
      constexpr size_t kRewrittenMax = 100;
      rewritten = filter_context->payload_indexes->OverwrittenPoints(
          selected, limits.tenant.empty() ? kRewrittenMax + 1 : SIZE_MAX);
      if (limits.tenant.empty() && rewritten.size() > kRewrittenMax) {
        slots.reset();
        continue;
      }
    }
    if (pinned != nullptr) {
      const std::vector<PointId> changed = pinned->batches.ChangedIds(limits.tenant);
      rewritten.insert(rewritten.end(), changed.begin(), changed.end());
    }
    std::unique_ptr<storage::Snapshot> own_snapshot;
    if (pinned == nullptr && (needs_recheck || select.includes_payload_or_vectors()))
      own_snapshot = state.store->database().NewSnapshot();
    const storage::Snapshot* const snapshot =
        pinned != nullptr ? pinned->snapshot.get() : own_snapshot.get();
    if (!rewritten.empty()) {
      VECTRON_ASSIGN_OR_RETURN(
          rewritten, BestOf(state, query, filter_context, *snapshot, std::move(rewritten)));
    }
    // True if searching for more hits cannot add to the result.
    bool is_exhausted = neighbors.size() < options.k;
    // Another tenant's point may have taken a slot that this tenant has freed since the view.
    const bool has_lost_hits =
        !limits.tenant.empty() && std::erase_if(neighbors, [&](const auto& hit) {
                                    return hit.id.tenant() != limits.tenant;
                                  }) > 0;
    std::vector<ScoredRecord> results;
    results.reserve(neighbors.size());
    for (PointIndex::Neighbor& neighbor : neighbors) {
      if (query.params.has_score_threshold() &&
          !PassesThreshold(metric, neighbor.score, query.params.score_threshold())) {
        is_exhausted = true;  // all remaining hits are worse
        break;
      }
      ScoredRecord& result = results.emplace_back();
      result.record.id = std::move(neighbor.id);
      result.score = neighbor.score;
    }
    const float worst = IsBetterScore(metric, 0, 1) ? HUGE_VALF : -HUGE_VALF;
    const float last_score = results.empty() ? worst : results.back().score;
    for (PointId& id : rewritten) {
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(results.size() * work::kStep));
      const bool is_found = std::any_of(results.begin(), results.end(),
                                        [&](const auto& result) { return result.record.id == id; });
      if (is_found) continue;
      // FillRecords computes the real score.
      results.emplace_back().record.id = std::move(id);
      results.back().score = worst;
    }
    if (snapshot == nullptr || (results.empty() && !has_lost_hits)) return results;
    VECTRON_ASSIGN_OR_RETURN(const bool complete,
                             FillRecords(state, query, searched_log_index, filter_context, select,
                                         limits, *snapshot, &results));
    explainer->EndPhase("records");
    const bool has_enough =
        results.size() >= k && !IsBetterScore(metric, last_score, results[k - 1].score);
    if (results.size() > k) results.resize(k);
    if ((complete && !has_lost_hits) || is_exhausted || has_enough || attempt == kAttemptCountMax)
      return results;
  }
}

StatusOr<std::vector<PointId>> ShardReader::BestOf(const ShardState& state,
                                                   const SearchQuery& query,
                                                   const FilterContext* filter_context,
                                                   const storage::Snapshot& snapshot,
                                                   std::vector<PointId> ids) const {
  if (ids.size() <= query.k) return ids;
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  std::vector<ScoredRecord> hits;
  for (PointId& id : ids) hits.emplace_back().record.id = std::move(id);
  VECTRON_RETURN_IF_ERROR(
      FillRecords(state, query, LogIndex(), filter_context, {}, {}, snapshot, &hits).status());
  ids.clear();
  for (size_t i = 0; i < std::min<size_t>(hits.size(), query.k); ++i)
    ids.push_back(std::move(hits[i].record.id));
  return ids;
}

StatusOr<bool> ShardReader::FillRecords(const ShardState& state, const SearchQuery& query,
                                        LogIndex searched_log_index,
                                        const FilterContext* filter_context, const Select& select,
                                        const ReadLimits& limits, const storage::Snapshot& snapshot,
                                        std::vector<ScoredRecord>* results) const {
  const Schema& schema = state.store->schema();
  VECTRON_ASSIGN_OR_RETURN(const size_t field_number, schema.Require(query.vector_name));
  const Metric metric = SortMetricOf(query, schema.vector(field_number));
  // A filter can require that a point is in an id set (a named, stored set of point ids). Read the
  // sets from this snapshot too. Otherwise, if a point was removed from a set and then updated
  // during the search, a search that filters by that set could return the point's new contents.
  const IdSetReader id_sets(&state.store->database(), &snapshot);
  ReadLimiter limiter(limits);
  std::vector<std::string> keys;
  keys.reserve(results->size());
  for (const ScoredRecord& result : *results) keys.push_back(result.record.id.Key());
  std::vector<ScoredRecord> filled_records;
  filled_records.reserve(results->size());
  bool complete = true;
  bool rescored = false;
  for (size_t first = 0; first < keys.size(); first += kRecordsPerRead) {
    const size_t count = std::min(kRecordsPerRead, keys.size() - first);
    const auto batch_keys = std::span(keys).subspan(first, count);
    VECTRON_ASSIGN_OR_RETURN(const auto records, state.store->ReadRecords(batch_keys, &snapshot));
    for (size_t i = first; i < first + count; ++i) {
      const std::optional<std::string>& record = records[i - first];
      if (!record.has_value()) {
        complete = false;
        continue;
      }
      ScoredRecord& result = (*results)[i];
      VECTRON_ASSIGN_OR_RETURN(const RecordView view, DecodeRecord(*record));
      // A record's version is the log index of its last write. If it is at most
      // `searched_log_index`, the search scored the point's current vector. Otherwise the vector
      // may have changed, so rescore the point.
      if (view.header.version > searched_log_index.value()) {
        rescored = true;
        VECTRON_ASSIGN_OR_RETURN(const std::optional<float> score,
                                 ScoreStoredPoint(state, query, keys[i], view.header, snapshot));
        bool passes = score.has_value() && IsWithinBounds(query, metric, *score, result.record.id);
        if (passes && filter_context != nullptr) {
          FilterInput filter_input = FilterInputOf(result.record.id, view, schema);
          filter_input.id_sets = &id_sets;
          VECTRON_ASSIGN_OR_RETURN(passes, Matches(filter_context->filter, filter_input));
        }
        const float before = std::exchange(result.score, score.value_or(0));
        if (!passes || IsBetterScore(metric, before, *score)) {
          complete = false;
        }
        if (!passes) continue;
      }
      VECTRON_ASSIGN_OR_RETURN(
          result.record,
          state.store->MakeRecord(PointId(result.record.id), keys[i], *record, select, &snapshot));
      VECTRON_RETURN_IF_ERROR(limiter.AddOrFail(result.record));
      filled_records.push_back(std::move(result));
    }
  }
  if (rescored) {
    InterruptibleSort(&filled_records, [metric](const ScoredRecord& a, const ScoredRecord& b) {
      return IsBetter(metric, a, b);
    });
  }
  *results = std::move(filled_records);
  return complete;
}

StatusOr<std::optional<float>> ShardReader::ScoreStoredPoint(
    const ShardState& state, const SearchQuery& query, std::string_view key,
    const RecordHeader& header, const storage::Snapshot& snapshot) const {
  const Schema& schema = state.store->schema();
  VECTRON_ASSIGN_OR_RETURN(const size_t field_number, schema.Require(query.vector_name));
  VECTRON_ASSIGN_OR_RETURN(
      const std::vector<NamedVector> vectors,
      state.store->ReadVectors(key, header, std::vector<std::string>{query.vector_name},
                               &snapshot));
  if (vectors.empty()) return std::optional<float>();
  const size_t example_count =
      query.examples ? query.examples->positives.size() + query.examples->negatives.size() : 0;
  VECTRON_RETURN_IF_ERROR(
      ChargeWorkOrFail((1 + example_count) * work::DistanceCost(vectors.front().values.size())));
  if (!query.examples.has_value()) {
    return state.index->Score(field_number, {query.vector, query.indices}, vectors.front());
  }
  VECTRON_ASSIGN_OR_RETURN(const float score,
                           state.index->ScoreByExamples(field_number, query, vectors.front()));
  return std::optional<float>(score);
}

StatusOr<std::vector<Record>> ShardReader::Get(std::span<const PointId> ids, const Select& select,
                                               const ReadLimits& limits) const {
  const auto guard = states_.Enter();
  const ShardState& state = states_.Current();
  VECTRON_RETURN_IF_ERROR(state.CheckServeable());
  auto records = GetFrom(state, ids, select, limits);
  if (!records.ok()) return state.RecordIfCorrupt(records.status());
  return records;
}

StatusOr<std::vector<Record>> ShardReader::GetFrom(const ShardState& state,
                                                   std::span<const PointId> ids,
                                                   const Select& select,
                                                   const ReadLimits& limits) const {
  const auto snapshot = state.store->database().NewSnapshot();
  ReadLimiter limiter(limits);
  std::vector<Record> found;
  std::vector<std::string> keys;
  for (size_t first = 0; first < ids.size(); first += kRecordsPerRead) {
    const auto batch_ids = ids.subspan(first, std::min(kRecordsPerRead, ids.size() - first));
    keys.clear();
    for (const PointId& id : batch_ids) keys.push_back(id.Key());
    VECTRON_RETURN_IF_ERROR(
        ChargeWorkOrFail(batch_ids.size() * work::kRecord));  // also for missing ids
    VECTRON_ASSIGN_OR_RETURN(const auto records, state.store->ReadRecords(keys, snapshot.get()));
    for (size_t i = 0; i < batch_ids.size(); ++i) {
      if (!records[i].has_value()) continue;
      VECTRON_ASSIGN_OR_RETURN(
          Record record,
          state.store->MakeRecord(batch_ids[i], keys[i], *records[i], select, snapshot.get()));
      VECTRON_RETURN_IF_ERROR(limiter.AddOrFail(record));
      found.push_back(std::move(record));
    }
  }
  return found;
}

StatusOr<ScrollPage> ShardReader::Scroll(const ScrollQuery& query, const Select& select,
                                         const ReadLimits& limits) const {
  if (!query.id_set.empty()) return ScrollIdSet(query, limits);
  SearchExplanation explanation;
  Explainer explainer(clock_, query.explain ? &explanation : nullptr);
  const auto by_ids = [&](const ShardState& state, const FilterContext* filter_context) {
    explainer.SetPlan("order_by_id");
    if (filter_context != nullptr)
      return ScrollFiltered(state, query, *filter_context, select, limits, &explainer);
    if (query.explain) explainer.SetMatchingCount(CountAll(state, limits.tenant).value_or(0));
    return ScrollUnfiltered(state, query, select, limits);
  };
  const bool is_ordered = query.order_by.has_value() || query.sample_seed.has_value();
  VECTRON_ASSIGN_OR_RETURN(
      ScrollPage page,
      is_ordered ? ScrollOrdered(query, select, limits, &explainer)
                 : ReadFrom(query.filter, IndexedTenant(query.filter, limits.tenant), by_ids));
  explainer.EndPhase("records");
  if (query.explain) page.explanation = std::move(explanation);
  return page;
}

StatusOr<ScrollPage> ShardReader::ScrollUnfiltered(const ShardState& state,
                                                   const ScrollQuery& query, const Select& select,
                                                   const ReadLimits& limits) const {
  const auto snapshot = state.store->database().NewSnapshot();
  const auto it = state.store->database().NewIterator(
      Store::kPoints, KeysWithPrefix(PointId::KeyPrefixOf(limits.tenant), snapshot.get(),
                                     query.from.has_value() ? query.from->Key() : ""));
  ReadLimiter limiter(limits);
  ScrollPage page;
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_ASSIGN_OR_RETURN(PointId id, PointId::FromKey(it->key()));
    if (page.records.size() == query.limit || limiter.full()) {
      page.next = std::move(id);
      return page;
    }
    VECTRON_ASSIGN_OR_RETURN(
        Record record,
        state.store->MakeRecord(std::move(id), it->key(), it->value(), select, snapshot.get()));
    VECTRON_RETURN_IF_ERROR(limiter.Add(record));
    page.records.push_back(std::move(record));
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  return page;
}

StatusOr<ScrollPage> ShardReader::ScrollFiltered(const ShardState& state, const ScrollQuery& query,
                                                 const FilterContext& filter_context,
                                                 const Select& select, const ReadLimits& limits,
                                                 Explainer* explainer) const {
  const storage::Snapshot* const snapshot = filter_context.view->store.get();
  VECTRON_ASSIGN_OR_RETURN(
      const PayloadIndexes::VersionSet selected,
      filter_context.payload_indexes->Select(filter_context.filter, *filter_context.view));
  explainer->SetMatchingCount(selected.cardinality());
  explainer->EndPhase("filter");
  const size_t limit =
      std::min<size_t>(query.limit, limits.page_memory_bytes_max / sizeof(Record) + 1);
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(
      memory.Add(std::min<uint64_t>(limit, selected.cardinality()) * sizeof(PointId)));
  std::vector<PointId> ids =
      filter_context.payload_indexes->PointsOf(selected, query.from, limit + 1);
  ScrollPage page;
  if (ids.size() > limit) {
    page.next = std::move(ids.back());
    ids.pop_back();
  }
  ReadLimiter limiter(limits);
  std::vector<std::string> keys;
  for (size_t first = 0; first < ids.size(); first += kRecordsPerRead) {
    const size_t end = std::min(first + kRecordsPerRead, ids.size());
    keys.clear();
    for (size_t i = first; i < end; ++i) keys.push_back(ids[i].Key());
    VECTRON_ASSIGN_OR_RETURN(const auto records, state.store->ReadRecords(keys, snapshot));
    for (size_t i = first; i < end; ++i) {
      if (!records[i - first].has_value()) continue;
      if (limiter.full()) {
        page.next = std::move(ids[i]);
        return page;
      }
      VECTRON_ASSIGN_OR_RETURN(Record record,
                               state.store->MakeRecord(std::move(ids[i]), keys[i - first],
                                                       *records[i - first], select, snapshot));
      VECTRON_RETURN_IF_ERROR(limiter.Add(record));
      page.records.push_back(std::move(record));
    }
  }
  return page;
}

StatusOr<ScrollPage> ShardReader::ScrollOrdered(const ScrollQuery& query, const Select& select,
                                                const ReadLimits& limits,
                                                Explainer* explainer) const {
  explainer->SetPlan(query.order_by.has_value() ? "order_by_field" : "sample");
  const auto read = [&](const ShardState& state,
                        const FilterContext* filter_context) -> StatusOr<ScrollPage> {
    const PayloadIndexes& payload_indexes = *filter_context->payload_indexes;
    const PayloadIndexes::ReadView& view = *filter_context->view;
    VECTRON_ASSIGN_OR_RETURN(const PayloadIndexes::VersionSet selected,
                             payload_indexes.Select(filter_context->filter, view));
    explainer->SetMatchingCount(selected.cardinality());
    explainer->EndPhase("filter");
    MemoryCharge memory;
    VECTRON_RETURN_IF_ERROR(memory.Add(std::min<uint64_t>(query.limit, selected.cardinality()) *
                                       sizeof(PayloadIndexes::OrderedPoint)));
    VECTRON_ASSIGN_OR_RETURN(
        std::vector<PayloadIndexes::OrderedPoint> ordered,
        query.order_by.has_value()
            ? payload_indexes.SortPoints(*query.order_by, selected, view, query.limit)
            : payload_indexes.Sample(*query.sample_seed, selected, query.limit));
    explainer->EndPhase("order");
    // An ordered scroll returns no cursor for a next page, so it cannot stop early at the response
    // size limit. It fails instead.
    ReadLimiter limiter(limits);
    ScrollPage page;
    std::vector<std::string> keys;
    for (size_t first = 0; first < ordered.size(); first += kRecordsPerRead) {
      const size_t end = std::min(first + kRecordsPerRead, ordered.size());
      keys.clear();
      for (size_t i = first; i < end; ++i) keys.push_back(ordered[i].id.Key());
      VECTRON_ASSIGN_OR_RETURN(const auto records,
                               state.store->ReadRecords(keys, view.store.get()));
      for (size_t i = first; i < end; ++i) {
        if (!records[i - first].has_value()) continue;
        VECTRON_ASSIGN_OR_RETURN(
            Record record, state.store->MakeRecord(std::move(ordered[i].id), keys[i - first],
                                                   *records[i - first], select, view.store.get()));
        record.order_value = ordered[i].value;
        VECTRON_RETURN_IF_ERROR(limiter.AddOrFail(record));
        page.records.push_back(std::move(record));
      }
    }
    return page;
  };
  return ReadFrom(FilterOrAll(query.filter), limits.tenant, read,
                  query.order_by.has_value() ? &query.order_by->path : nullptr);
}

StatusOr<ScrollPage> ShardReader::ScrollIdSet(const ScrollQuery& query,
                                              const ReadLimits& limits) const {
  const auto read = [&](const ShardState& state, const FilterContext*) -> StatusOr<ScrollPage> {
    const auto snapshot = state.store->database().NewSnapshot();
    const IdSetReader reader(&state.store->database(), snapshot.get());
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
  };
  return ReadFrom(FilterRef(), {}, read);
}

StatusOr<uint64_t> ShardReader::Count(const FilterRef& filter, std::string_view tenant) const {
  return ReadFrom(
      filter, IndexedTenant(filter, tenant),
      [&](const ShardState& state, const FilterContext* filter_context) -> StatusOr<uint64_t> {
        if (filter_context == nullptr) return CountAll(state, tenant);
        VECTRON_ASSIGN_OR_RETURN(
            const PayloadIndexes::VersionSet selected,
            filter_context->payload_indexes->Select(filter_context->filter, *filter_context->view));
        return selected.cardinality();
      });
}

StatusOr<AggregationResult> ShardReader::Aggregate(const AggregationQuery& query,
                                                   const ReadLimits& limits) const {
  if (const auto* spec = std::get_if<SparseIndexAggregation>(&query.spec)) {
    return AggregateSparseIndices(*spec, query.filter, limits.tenant);
  }
  if (const auto* spec = std::get_if<IdSetAggregation>(&query.spec))
    return AggregateIdSets(*spec, limits);
  if (const auto* spec = std::get_if<TenantAggregation>(&query.spec))
    return AggregateTenants(*spec, limits.tenant);
  return AggregateField(std::get<FieldAggregation>(query.spec), query.filter, limits);
}

StatusOr<AggregationResult> ShardReader::AggregateField(const FieldAggregation& aggregation,
                                                        const FilterRef& filter,
                                                        const ReadLimits& limits) const {
  const auto read = [&](const ShardState&,
                        const FilterContext* filter_context) -> StatusOr<AggregationResult> {
    const PayloadIndexes& payload_indexes = *filter_context->payload_indexes;
    VECTRON_ASSIGN_OR_RETURN(const PayloadIndexes::VersionSet selected,
                             payload_indexes.Select(filter_context->filter, *filter_context->view));
    return payload_indexes.Aggregate(aggregation, selected, *filter_context->view,
                                     limits.bytes_max);
  };
  return ReadFrom(FilterOrAll(filter), limits.tenant, read, &aggregation.path);
}

StatusOr<AggregationResult> ShardReader::AggregateSparseIndices(const SparseIndexAggregation& spec,
                                                                const FilterRef& filter,
                                                                std::string_view tenant) const {
  const auto aggregation = [&](const ShardState& state,
                               const FilterContext* filter_context) -> StatusOr<AggregationResult> {
    VECTRON_ASSIGN_OR_RETURN(const size_t field_number,
                             state.store->schema().Require(spec.vector_name));
    index::SearchOptions options;
    PayloadIndexes::VersionSet selected;
    std::optional<PayloadIndexes::VersionSet> slots;
    if (filter_context != nullptr) {
      const PayloadIndexes& payload_indexes = *filter_context->payload_indexes;
      VECTRON_ASSIGN_OR_RETURN(
          selected, payload_indexes.Select(filter_context->filter, *filter_context->view));
      // The slot of a replaced version may belong to another point by now.
      slots = payload_indexes.SlotsOf(payload_indexes.StillCurrent(selected), *filter_context->view,
                                      field_number);
      if (slots.has_value()) {
        options.filter_slots = &slots->roaring;
      } else {
        options.filter = [&, field_number](index::Slot slot) {
          return payload_indexes.IsSlotSelected(selected, field_number, slot);
        };
      }
    }
    MemoryCharge memory;
    VECTRON_RETURN_IF_ERROR(
        memory.Add(spec.indices.size() * sizeof(std::pair<AggregationValue, uint64_t>)));
    VECTRON_ASSIGN_OR_RETURN(const index::SparseIndex::TermCounts term_counts,
                             state.index->CountTerms(field_number, spec.indices, options));
    AggregationResult result;
    result.point_count = term_counts.live_count;
    for (size_t i = 0; i < spec.indices.size(); ++i) {
      result.counts.emplace_back(int64_t{spec.indices[i]}, term_counts.counts[i]);
    }
    return result;
  };
  return ReadFrom(filter, tenant, aggregation);
}

StatusOr<AggregationResult> ShardReader::AggregateIdSets(const IdSetAggregation& spec,
                                                         const ReadLimits& limits) const {
  const auto read = [&](const ShardState& state,
                        const FilterContext*) -> StatusOr<AggregationResult> {
    const auto snapshot = state.store->database().NewSnapshot();
    const IdSetReader reader(&state.store->database(), snapshot.get());
    AggregationResult result;
    if (!spec.name.empty()) {
      VECTRON_ASSIGN_OR_RETURN(const IdSetInfo set,
                               reader.Require(QualifyName(limits.tenant, spec.name)));
      result.counts.emplace_back(spec.name, set.count);
      return result;
    }
    size_t bytes = 0;
    VECTRON_RETURN_IF_ERROR(reader.ForEachSet(
        [&](const std::string& name, const IdSetInfo& set) -> Status {
          if (KeyStateOfMarker(name) != KeyState::kImplicit) return OkStatus();
          bytes += sizeof(result.counts.front()) + name.size();
          result.counts.emplace_back(name, set.count);
          if (bytes <= limits.bytes_max) return OkStatus();
          return MakeError(
              Reason::kResponseTooLarge,
              fmt::format("the names of all id sets exceed {} bytes", limits.bytes_max));
        },
        limits.tenant));
    return result;
  };
  return ReadFrom(FilterRef(), {}, read);
}

StatusOr<AggregationResult> ShardReader::AggregateTenants(const TenantAggregation& spec,
                                                          std::string_view tenant) const {
  const auto read = [&](const ShardState& state,
                        const FilterContext*) -> StatusOr<AggregationResult> {
    const TenantTable table(state.store.get());
    AggregationResult result;
    if (tenant.empty()) {
      VECTRON_ASSIGN_OR_RETURN(result.tenants, table.List(spec.from, spec.limit));
    } else if (tenant >= spec.from) {
      VECTRON_ASSIGN_OR_RETURN(const TenantEntry entry, table.Find(tenant));
      if (entry.exists()) result.tenants.push_back(entry.UsageOf(tenant));
    }
    return result;
  };
  return ReadFrom(FilterRef(), {}, read);
}

}  // namespace vectron::shard
