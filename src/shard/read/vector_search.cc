#include "shard/read/vector_search.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/budget.h"
#include "index/common/offset_pagination.h"
#include "index/postings/max_score.h"
#include "index/postings/terms.h"
#include "shard/index/stored_vectors.h"
#include "shard/read/filter_evaluator.h"
#include "shard/read/search_effort.h"

namespace vectron::shard {
namespace {

// Upper bound on k. A search multiplies k by small factors, and the products must fit in 32 bits.
// The bound does not matter in practice, because this many hits need tens of gigabytes of memory.
constexpr uint32_t kHitCountMax = uint32_t{1} << 28;

// Memory per search hit, summed over the representations of a hit that are alive at the same time.
constexpr size_t kHitBytes = 3 * sizeof(index::Hit) + sizeof(ScoredRecord);

// A tenant's search is exact if at most this many points match per unit of beam width. A collection
// of that size is scanned too (index/hnsw/search/search_plan.cc).
constexpr uint64_t kExactMatchesPerWidth = 32;

}  // namespace

StatusOr<std::vector<ScoredRecord>> VectorSearch::Run() {
  if (query_.k == 0) return InvalidArgument("k is 0, but must be at least 1");
  VECTRON_ASSIGN_OR_RETURN(const Hits hits,
                           query_.text.has_value() ? FindByText(*query_.text) : FindByVector());
  VECTRON_RETURN_IF_ERROR(status_);
  std::vector<ScoredRecord> results;
  results.reserve(hits.size());
  for (const index::ScoredHit& hit : hits) {
    if (query_.params.has_score_threshold() &&
        IsBetterScore(sort_metric_, query_.params.score_threshold(), hit.score)) {
      break;
    }
    results.emplace_back().score = hit.score;
    VECTRON_ASSIGN_OR_RETURN(results.back().record.id, context_.numbers().IdOf(hit.label));
  }
  return results;
}

StatusOr<VectorSearch::Hits> VectorSearch::FindByVector() {
  const Schema& schema = context_.view().schema();
  VECTRON_ASSIGN_OR_RETURN(const size_t field_number, schema.Require(query_.vector_name));
  const VectorConfig& config = schema.vector(field_number);
  // A query by examples always ranks higher scores first, as kDot does.
  sort_metric_ = query_.examples.has_value() ? Metric::kDot : config.metric;
  VECTRON_ASSIGN_OR_RETURN(const ReadView::Entry* const entry, context_.IndexOfField(field_number));
  VECTRON_ASSIGN_OR_RETURN(const uint64_t matching_count, Select(config.is_sparse()));
  if (selected_.has_value() && selected_->empty()) return Hits();

  index::SearchOptions options = MakeOptions(config);
  options.trusts_error_bounds = !options.exact || options.effort.is_reference;
  if (!config.is_sparse() && !limits_.tenant.empty())
    options.exact |= matching_count <= kExactMatchesPerWidth * options.Width();
  const bool is_later_page =
      !config.is_sparse() && !options.exact && query_.offset > 0 && query_.offset < options.k;
  MemoryCharge memory;
  const uint64_t found_max = uint64_t{options.k} * (is_later_page ? index::kPageSearchGrowth : 1);
  VECTRON_RETURN_IF_ERROR(memory.Add(std::min(found_max, matching_count) * kHitBytes));

  const index::SearchTrace trace;
  const ReadView& view = context_.view();
  const StoredVectors vectors(view.store, field_number, view.snapshot.get(), view.live->end());
  const auto newest_live = [this] { return context_.state().newest_numbers(); };
  const index::SearchScope scope{.vectors = &vectors,
                                 .live = view.live.get(),
                                 .selected = selected_.has_value() ? &*selected_ : nullptr,
                                 .tenant = limits_.tenant,
                                 .point_count = view.state.hash.point_count,
                                 .vector_count = view.state.totals.vector_counts[field_number],
                                 .newest_live = newest_live};
  const auto find = [&](const index::SearchOptions& step) {
    return entry->reader->Search(query_, scope, step);
  };
  const auto is_before = [this](const auto& a, const auto& b) { return IsBefore(a, b); };
  VECTRON_ASSIGN_OR_RETURN(Hits hits, is_later_page ? index::SearchPages(options.k - query_.offset,
                                                                         options, find, is_before)
                                                    : find(options));
  explainer_.EndSearch(trace);
  if (config.kind == VectorKind::kDense && explainer_.is_enabled()) {
    const VectorConfig settings = context_.state().indexes.SettingsOf(schema, field_number);
    const uint32_t ef = trace.reached_width() != 0 ? trace.reached_width() : options.Width();
    explainer_.SetIndex(ef, IndexReasonOf(settings, UsesIvf(config)));
  }
  return hits;
}

StatusOr<VectorSearch::Hits> VectorSearch::FindByText(const TextScoring& text) {
  std::vector<const index::Postings*> indexes;
  std::set<std::string> scopes;
  for (const TextScoring::Field& field : text.fields) {
    VECTRON_ASSIGN_OR_RETURN(indexes.emplace_back(), context_.IndexOfText(field.index));
    VECTRON_ASSIGN_OR_RETURN(const auto of_field, index::ScopesOf(*indexes.back(), limits_.tenant));
    scopes.insert(of_field.begin(), of_field.end());
  }
  VECTRON_ASSIGN_OR_RETURN(const uint64_t matching_count, Select(/*is_sparse=*/true));
  const index::SearchOptions options = MakeOptions({});
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(memory.Add(std::min<uint64_t>(options.k, matching_count) * kHitBytes));
  const index::SearchTrace trace;
  index::MaxScoreSearch search(context_.view().live.get(),
                               selected_.has_value() ? &*selected_ : nullptr, &options);
  for (const std::string& scope : scopes) {
    std::vector<index::QueryTerm> terms;
    MemoryCharge terms_memory;
    for (size_t i = 0; i < indexes.size(); ++i) {
      const index::Bm25Saturation saturation{text.k, text.b, text.fields[i].average_length};
      for (const auto& [term, weight] : text.fields[i].terms) {
        VECTRON_ASSIGN_OR_RETURN(auto lists, indexes[i]->Find(scope + term));
        if (lists.empty()) continue;
        terms.push_back({index::PostingCursor(std::move(lists), saturation), weight});
        VECTRON_RETURN_IF_ERROR(terms_memory.Add(terms.back().cursor.memory_bytes()));
      }
    }
    VECTRON_RETURN_IF_ERROR(search.Run(std::move(terms)));
  }
  explainer_.EndSearch(trace);
  return index::WithScores(Metric::kDot, search.TakeHits());
}

StatusOr<uint64_t> VectorSearch::Select(bool is_sparse) {
  // A tenant's terms are its own anyway.
  const bool needs_set = !query_.filter.empty() || (!limits_.tenant.empty() && !is_sparse);
  if (needs_set) {
    VECTRON_ASSIGN_OR_RETURN(selected_,
                             FilterEvaluator(&context_, limits_.tenant).Select(query_.filter));
    explainer_.EndPhase("filter");
  }
  VECTRON_ASSIGN_OR_RETURN(const uint64_t count,
                           needs_set ? selected_->size() : context_.CountAll(limits_.tenant));
  explainer_.SetMatchingCount(count);
  return count;
}

index::SearchOptions VectorSearch::MakeOptions(const VectorConfig& config) {
  index::SearchOptions options;
  options.k = std::min(query_.k, kHitCountMax);
  options.effort =
      limits_.effort.has_value()
          ? *limits_.effort
          : ResolveEffort(query_.params, config.index.ef_search(), limits_.shard_count);
  options.exact = query_.params.exact();
  options.shard_count = limits_.shard_count;
  options.ignore_codes = query_.params.ignore_quantization();
  options.rescore = !query_.params.skip_rescoring();
  options.oversampling = std::max(query_.params.oversampling(), 1.0f);
  options.label_max = context_.view().live->end() - 1;
  options.label_less = [this](uint64_t a, uint64_t b) { return HasLowerId(a, b); };
  if (query_.after.has_value()) {
    options.effort = options.effort.AtLeast(index::kLaterPageEfMin, options.ShareOf(options.k));
    after_key_ = query_.after->id.Key();
    options.after = {query_.after->score,
                     [this](uint64_t label) { return after_key_ < KeyOf(label); }};
  }
  return options;
}

bool VectorSearch::IsBefore(const index::ScoredHit& a, const index::ScoredHit& b) {
  return a.score != b.score ? IsBetterScore(sort_metric_, a.score, b.score)
                            : HasLowerId(a.label, b.label);
}

bool VectorSearch::HasLowerId(Number a, Number b) {
  const std::string a_key = KeyOf(a);
  const int order = a_key.compare(KeyOf(b));
  return order != 0 ? order < 0 : a < b;
}

const std::string& VectorSearch::KeyOf(Number number) {
  constexpr size_t kKeptKeysMax = 4'096;
  if (const auto found = keys_.find(number); found != keys_.end()) return found->second;
  if (keys_.size() == kKeptKeysMax) keys_.clear();
  const StatusOr<std::string_view> key =
      number < context_.view().live->end() ? context_.numbers().KeyOf(number) : std::string_view();
  status_.Update(key.status());
  return keys_[number] = key.value_or("");
}

}  // namespace vectron::shard
