#include "index/hnsw/search/searcher.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "base/random.h"
#include "index/common/search_trace.h"
#include "index/hnsw/quantization_noise.h"
#include "index/hnsw/search/low_bit_rescorer.h"
#include "index/hnsw/search/quantization_error_model.h"
#include "index/hnsw/search/slot_scan.h"

namespace vectron::index {
namespace {

// InlineFilter keeps a pool of candidates, whether or not they match the filter. The pool's
// capacity is this factor times the beam width (ef). Only matching candidates count toward the beam
// width.
constexpr size_t kInlinePoolFactor = 8;
// Maximum number of graph searches, each with a wider beam, when deleted nodes fill the beam.
constexpr int kAttemptsMax = 3;

// Factor by which k_ grows when a search returns too few usable hits.
constexpr size_t kRetryKGrowth = 4;
// If other vectors may have the same score as the last hit, the graph search is repeated with a
// larger k_, up to this value. With thousands of such ties, a scan is just as fast.
constexpr size_t kTieRetryKMax = 4096;

// Adaptive ef widens the beam for data whose intrinsic dimension exceeds this value. Text
// embeddings usually exceed it, and image descriptors and pixels usually do not. See MakeBeam.
constexpr float kReferenceIntrinsicDimension = 28;

}  // namespace

bool Searcher::HasMostlyNegativeProducts(std::span<const float> query) {
  constexpr size_t kSampled = 48;
  constexpr size_t kSampledMin = 12;
  constexpr size_t kDrawsMax = 4 * kSampled;
  constexpr double kPositiveFractionMin = 1.0 / 6;
  const uint64_t slot_count = core_.SlotCount();
  if (core_.options.metric != Metric::kDot || slot_count == 0) return false;
  const Scorer scorer = core_.MakeScorerIf(&read_error_, [this](const CodeSet& set) {
    return set.rabitq != nullptr || set.lossless || !core_.vectors.is_in_memory();
  });
  scorer.Prepare(query.data(), &scratch_.query);
  size_t count = 0;
  double shortest = HUGE_VAL;
  double longest = 0;
  // Weight each sample by the square root of its norm. Tiny vectors should count for little because
  // they do not help the graph search even if their inner products are positive. The square root
  // keeps one very long vector from dominating.
  double sum = 0;
  double sum_positive = 0;
  Random random(1);  // Every query samples the same vectors, so they stay in the CPU cache.
  for (size_t draw = 0; draw < kDrawsMax && count < kSampled; ++draw) {
    const auto slot = static_cast<Slot>(random.Below(slot_count));
    if (filter_.has_predicate() && !ChargeWork(work::kLookup)) return false;
    if (!filter_.Passes(slot)) continue;
    ++count;
    const double norm = scorer.Norm(slot);
    shortest = std::min(shortest, norm);
    longest = std::max(longest, norm);
    sum += std::sqrt(norm);
    if (scorer.Distance(scratch_.query, slot) <= 0) sum_positive += std::sqrt(norm);
  }
  return count >= kSampledMin && sum_positive < kPositiveFractionMin * sum &&
         longest > Scorer::kSimilarNormRatio * shortest;
}

StatusOr<std::vector<Hit>> Searcher::Run(std::span<const float> query) {
  const EpochManager::Guard guard = core_.epochs.Enter();
  StatusOr<std::vector<Hit>> hits = Search(query);
  VECTRON_RETURN_IF_ERROR(read_error_);
  if (growth_.has_value()) SearchTrace::SetReachedWidth(static_cast<uint32_t>(growth_->width()));
  return hits;
}

StatusOr<std::vector<Hit>> Searcher::Search(std::span<const float> query) {
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord + query.size()));
  core_.space.Prepare(query.data(), &scratch_.exact_query);
  bool use_graph = !options_.exact;
  // The graph search also finds the hits before the pagination cursor, which are then dropped. To
  // make it likely that enough hits remain, search for at least ef / 2.
  if (options_.after.has_value()) k_ = std::max<size_t>(k_, options_.Width() / 2);
  std::vector<Hit> hits;
  while (use_graph) {
    const Outcome outcome = Find(query, &hits);
    if (outcome == Outcome::kAborted) return CheckBudget();
    if (outcome == Outcome::kNeedsScan) break;
    const Completeness completeness = Truncate(&hits);
    if (completeness == Completeness::kComplete) return hits;
    // Finding the first of thousands of tied vectors would read them all from disk.
    if (completeness == Completeness::kTied && limits_reads_) return hits;
    k_ *= kRetryKGrowth;
    use_graph = completeness == Completeness::kTooFew || k_ <= kTieRetryKMax;
  }
  SearchTrace::SetPlan("scan");
  FullScan scan(core_, options_, order_, filter_, &scratch_, &read_error_);
  if (!scan.Run(query, &hits)) return CheckBudget();
  return hits;
}

Searcher::Completeness Searcher::Truncate(std::vector<Hit>* hits) const {
  const Completeness if_too_few_hits = found_all_ ? Completeness::kComplete : Completeness::kTooFew;
  if (hits->empty()) return if_too_few_hits;
  const float last_score = order_.Score(hits->back());
  if (options_.after.has_value()) {
    std::erase_if(*hits, [this](const Hit& hit) { return !order_.IsAfterCursor(hit); });
  }
  const size_t k = options_.k;
  if (hits->size() < k) return if_too_few_hits;
  // If the k-th hit ties with the last hit found, vectors that were not found may tie with it too.
  const bool ties_continue = !found_all_ && order_.Score((*hits)[k - 1]) == last_score;
  hits->resize(k);
  return ties_continue ? Completeness::kTied : Completeness::kComplete;
}

Searcher::Outcome Searcher::Find(std::span<const float> query, std::vector<Hit>* hits) {
  const UnindexedQueue::Cursor head = core_.unindexed.Head();
  Scorer scorer = core_.MakeSearchScorer(&read_error_);
  if (options_.ignore_codes || scorer.IsFarOutOfRange(scratch_.exact_query)) {
    scorer = scorer.WithFloats();
  }
  LowBitRescorer low_bit_rescorer(core_, order_, k_, &scratch_);
  bool has_fixed_beam = false;  // Limits the floats that are read in place of low-bit codes.
  std::vector<Hit> rescored;  // The best hits on low-bit codes, if the search went on with floats.
  for (int widenings = 0;; ++widenings) {
    query_fits_in_bytes_ =
        scorer.HasExactCodeDistances(true) &&
        FitsInBytes(scratch_.exact_query.values.As<float>(), core_.space.dimension());
    plan_ = PlanSearch(core_.options, options_, DescribeSearch(scorer, widenings));
    limits_reads_ = limits_reads_ || plan_.limits_scan_reads;
    const bool needs_scan = plan_.is_scan || (options_.filter_plan == FilterPlan::kAuto &&
                                              HasMostlyNegativeProducts(query));
    if (needs_scan && !plan_.limits_scan_reads) return Outcome::kNeedsScan;
    if (has_fixed_beam) plan_.ef_factor_max = 1;
    scorer.Prepare(query.data(), &scratch_.query);
    ResetFound();
    Outcome outcome = needs_scan ? Outcome::kNeedsScan : SearchGraph(scorer);
    if (outcome == Outcome::kNeedsScan && plan_.limits_scan_reads) outcome = ScanCodes(scorer);
    if (outcome != Outcome::kFound) return outcome;
    if (!ScanUnindexed(scorer, head)) return Outcome::kAborted;
    if (scorer.uses_low_bit_codes() && options_.rescore) {
      using Verdict = LowBitRescorer::Verdict;
      const Verdict verdict = low_bit_rescorer.Rescore(scorer, plan_, prune_bound_, hits);
      if (verdict == Verdict::kNeedsFloats) {
        scorer = scorer.WithFloats();
        has_fixed_beam = !core_.vectors.is_in_memory();
        rescored = *hits;
      }
      if (verdict != Verdict::kDone) continue;
    } else if (!SelectBestHits(scorer, hits)) {
      scorer = scorer.WithFloats();
      continue;
    }
    const CandidatePool& found = scratch_.found;
    found_all_ = found.size() == hits->size() && !found.full() && std::isinf(prune_bound_);
    for (const Hit& hit : rescored) {
      const auto is_same = [&](const Hit& other) { return other.slot == hit.slot; };
      if (std::none_of(hits->begin(), hits->end(), is_same)) hits->push_back(hit);
    }
    std::sort(hits->begin(), hits->end(), order_);
    hits->erase(std::unique(hits->begin(), hits->end()), hits->end());
    return Outcome::kFound;
  }
}

SearchFacts Searcher::DescribeSearch(const Scorer& scorer, int widenings) {
  SearchFacts facts{.k = k_,
                    .live_count = core_.live_count.load(std::memory_order_relaxed),
                    .slot_count = core_.SlotCount(),
                    .node_count = core_.indexed_vector_count.load(std::memory_order_relaxed),
                    .row_bytes = scorer.row_bytes(),
                    .has_bitmap_filter = filter_.has_bitmap(),
                    .widenings = widenings,
                    .reads_source = !core_.vectors.is_in_memory()};
  if (scorer.uses_low_bit_codes()) {
    facts.precision = Precision::kLowBit;
    facts.bits = scorer.codes()->bits();
  } else if (!scorer.uses_floats() && !query_fits_in_bytes_) {
    facts.precision = Precision::kEightBit;
  }
  if (!filter_.passes_all()) {
    facts.matches = filter_.EstimateCount(facts.slot_count, facts.live_count);
  }
  return facts;
}

bool Searcher::ScanUnindexed(const Scorer& scorer, UnindexedQueue::Cursor from) {
  // A filter predicate may be slow and may reject many slots in a row, so count each tested slot
  // against the request's work budget (base/budget.h).
  bool aborted = false;
  const auto keep = [&](Slot slot) {
    aborted = aborted || (filter_.has_predicate() && !ChargeWork(work::kLookup));
    return !aborted && filter_.Passes(slot);
  };
  const auto next = [&](size_t count_max, Slot* slots) {
    return core_.unindexed.ReadIf(&from, count_max, slots, keep);
  };
  // The graph search may already have found some of these slots.
  const bool scanned = ScanSlots(scorer, scratch_.query, next, [this](float distance, Slot slot) {
    scratch_.found.InsertUnique(distance, slot);
  });
  return scanned && !aborted;
}

Searcher::Outcome Searcher::ScanCodes(const Scorer& scorer) {
  SearchTrace::SetPlan("scan");
  ResetFound();
  CandidatePool& found = scratch_.found;
  bool aborted = false;
  SlotFilter::Iterator iterator(filter_, core_.SlotCount());
  const auto next = [&](size_t count_max, Slot* slots) {
    return aborted ? 0 : iterator.Next(count_max, slots);
  };
  const bool scanned = ScanSlots(scorer, scratch_.query, next, [&](float distance, Slot slot) {
    if (!(distance < found.bound())) return;
    aborted = aborted || !ChargeWork(work::kLookup);
    if (!aborted && filter_.PassesPredicate(slot)) found.Insert(distance, slot);
  });
  return scanned && !aborted ? Outcome::kFound : Outcome::kAborted;
}

Searcher::Outcome Searcher::SearchGraph(const Scorer& scorer) {
  const Graph::EntryPoint entry = core_.graph.entry_point();
  // The graph is empty, or temporarily contains only nodes that are being removed.
  if (entry.slot == kNoSlot) return LiveIndexedCount() == 0 ? Outcome::kFound : Outcome::kNeedsScan;
  // Load the slot count after the entry point, so that entry.slot is less than the slot count.
  const GraphSearcher graph_searcher(core_.graph, scorer, core_.SlotCount());
  if (!filter_.passes_all()) return SearchFiltered(graph_searcher, scorer, entry);
  return SearchUnfiltered(
      graph_searcher, scorer,
      graph_searcher.Descend(scratch_.query, entry, 0, plan_.ef, &scratch_.graph_search));
}

Searcher::Outcome Searcher::SearchFiltered(const GraphSearcher& graph_searcher,
                                           const Scorer& scorer, Graph::EntryPoint entry) {
  const Candidate start = graph_searcher.ChooseStart(
      scratch_.query,
      graph_searcher.Descend(scratch_.query, entry, 0, plan_.ef, &scratch_.graph_search), plan_.ef);
  if (plan_.inline_nodes_min > 0) {
    const TraversalResult end = InlineFilter(scorer, start);
    if (end == TraversalResult::kAborted) return Outcome::kAborted;
    if (end == TraversalResult::kFinished && FoundEnough()) return Outcome::kFound;
    ResetFound();  // The matches are not near the query.
  }
  return plan_.two_hop_ef > 0 ? SearchTwoHop(scorer, start) : Outcome::kNeedsScan;
}

TraversalResult Searcher::InlineFilter(const Scorer& scorer, Candidate start) {
  const uint64_t slot_count = core_.SlotCount();
  const Beam beam = MakeBeam(std::min(plan_.found_capacity, plan_.ef), scorer, start);
  const FilteredGraphSearch::InlineFilterParams inline_params{
      .beam = beam,
      .nodes_min = plan_.inline_nodes_min,
      .pool_capacity = std::min<size_t>(
          beam.growth ? beam.width_max() : beam.width * kInlinePoolFactor, slot_count + 1),
      .matches_min = filter_.has_bitmap() ? std::numeric_limits<size_t>::max() : plan_.ef_min};
  FilteredGraphSearch graph_search(core_.graph, scorer, filter_, slot_count,
                                   &scratch_.graph_search);
  SearchTrace::SetPlan("hnsw_inline_filter");
  const TraversalResult end =
      graph_search.InlineFilter(scratch_.query, start, inline_params, &scratch_.found);
  const CandidatePool& pool = scratch_.graph_search.pool;
  prune_bound_ = pool.bound();
  if (pool.cursor() < pool.size()) {
    prune_bound_ = std::min(prune_bound_, pool[pool.cursor()].distance);
  }
  return end;
}

void Searcher::ResetFound() {
  scratch_.found.Reset(plan_.found_capacity);
  prune_bound_ = std::numeric_limits<float>::infinity();
}

Searcher::Outcome Searcher::SearchTwoHop(const Scorer& scorer, Candidate start) {
  const auto choose_beam = [&](bool far) {
    return MakeBeam(far ? plan_.far_two_hop_ef : plan_.two_hop_ef, scorer, start);
  };
  FilteredGraphSearch graph_search(core_.graph, scorer, filter_, core_.SlotCount(),
                                   &scratch_.graph_search);
  SearchTrace::SetPlan("hnsw_two_hop");
  const TraversalResult end = graph_search.TwoHop(scratch_.query, start.slot, choose_beam);
  if (end == TraversalResult::kAborted) return Outcome::kAborted;
  if (end == TraversalResult::kNeedsFallback) return Outcome::kNeedsScan;
  prune_bound_ = scratch_.graph_search.pool.bound();
  CopyLiveResults();
  // If the beam is not full, the search saw only the matches reachable from its starting nodes.
  return scratch_.graph_search.pool.full() && FoundEnough() ? Outcome::kFound : Outcome::kNeedsScan;
}

// Copies the live results to scratch_.found. Does not check the live bitmap if nothing is deleted,
// because each check is a likely cache miss.
void Searcher::CopyLiveResults() {
  if (core_.graph.duplicate_count() > 0) return CopyLiveWithDuplicates();
  const bool all_live = core_.dead_count.load(std::memory_order_acquire) == 0;
  scratch_.found.CopyFrom(scratch_.graph_search.pool, [&](Slot slot) {
    return (all_live || core_.live.Test(slot)) && filter_.IsVisible(slot);
  });
}

// Like CopyLiveResults, but also adds each node's duplicates at the same distance. Identical
// vectors share one graph node: they form a linked list (a chain) whose head is that node.
void Searcher::CopyLiveWithDuplicates() {
  const CandidatePool& pool = scratch_.graph_search.pool;
  CandidatePool& found = scratch_.found;
  found.Reset(found.capacity());
  const bool all_live = core_.dead_count.load(std::memory_order_acquire) == 0;
  const uint64_t slot_count = core_.SlotCount();
  VisitedSet& seen_heads =
      scratch_.graph_search.visited;  // Chain heads that were already processed.
  seen_heads.Reset(slot_count);
  for (size_t i = 0; i < pool.size() && !found.full(); ++i) {
    const auto [distance, slot] = pool[i];
    const bool is_duplicate = core_.graph.IsDuplicate(slot);
    if (!is_duplicate && core_.graph.NextDuplicate(slot) == kNoSlot) {
      if ((all_live || core_.live.Test(slot)) && filter_.IsVisible(slot))
        found.Insert(distance, slot);
      continue;
    }
    // A filtered search can return duplicates from the middle of a chain. Process each chain only
    // once.
    const Slot first = is_duplicate ? core_.graph.Parent(slot) : slot;
    if (first < slot_count && !seen_heads.Insert(first)) continue;
    for (Slot duplicate = first; duplicate != kNoSlot && !found.full();
         duplicate = core_.graph.NextDuplicate(duplicate)) {
      if (filter_.Passes(duplicate)) found.Insert(distance, duplicate);
    }
  }
}

// With a recall target, the beam grows from `width` until the StoppingRule is met.
//
// Otherwise the search uses adaptive ef. For uniform data in d dimensions, the n-th nearest
// neighbor is (n / k)^(1 / d) times as far as the k-th. Adaptive ef widens the beam until it covers
// that distance for n = `width` and d = kReferenceIntrinsicDimension, or until it reaches its
// maximum growth.
Beam Searcher::MakeBeam(size_t width, const Scorer& scorer, Candidate start) {
  if (options_.effort.ef == 0 && width > 0) {
    growth_.emplace(StoppingRule(options_.effort.recall, std::min(options_.ShareOf(k_), width)),
                    width);
    return {.width = width, .growth = &*growth_};
  }
  if (width <= k_) return {.width = width};
  const float ratio = static_cast<float>(width) / static_cast<float>(k_);
  return {.width = width,
          .width_factor_max = plan_.ef_factor_max,
          .k = k_,
          .distance_ratio =
              std::pow(ratio, (scorer.is_squared() ? 2.0f : 1.0f) / kReferenceIntrinsicDimension),
          .min_distance = scorer.DistanceLowerBound(scratch_.query, start.slot)};
}

// Deleted nodes are traversed and take up space in the beam, so the beam is widened in proportion
// to their share of the graph, and further if they are concentrated near the query.
Searcher::Outcome Searcher::SearchUnfiltered(const GraphSearcher& graph_searcher,
                                             const Scorer& scorer, Candidate start) {
  const uint64_t node_count = core_.indexed_vector_count.load(std::memory_order_relaxed);
  const uint64_t live = LiveIndexedCount();
  const uint64_t dead = node_count > live ? node_count - live : 0;
  const size_t width_max = core_.SlotCount() + 1;
  size_t width = std::min<size_t>(
      plan_.ef + (live > 0 ? plan_.ef * std::min(dead, live) / live : 0), width_max);
  CandidatePool& pool = scratch_.graph_search.pool;
  SearchTrace::SetPlan("hnsw");
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    if (!graph_searcher.SearchLayer(scratch_.query, 0, MakeBeam(width, scorer, start),
                                    &scratch_.graph_search)) {
      return Outcome::kAborted;
    }
    // If the beam is not full, the search has visited every reachable node. Fall back to a scan if
    // the graph has more nodes than that.
    const bool exhausted = !pool.full();
    if (exhausted && pool.size() + core_.graph.duplicate_count() < node_count)
      return Outcome::kNeedsScan;
    prune_bound_ = pool.bound();
    CopyLiveResults();
    if (exhausted || scratch_.found.size() >= k_) break;
    // If most results are deleted, the query is in a region of deleted nodes. Such a region slows
    // every nearby search, so count this search. A high count triggers the removal of deleted
    // nodes from the graph.
    const bool is_mostly_deleted = scratch_.found.size() * 2 < k_;
    if (is_mostly_deleted)
      core_.mostly_deleted_search_count.fetch_add(1, std::memory_order_relaxed);
    if (is_mostly_deleted && attempt > 0) break;  // Fall back to a scan.
    width = std::min<size_t>(width * (is_mostly_deleted ? 8 : 2), width_max);
  }
  return FoundEnough() ? Outcome::kFound : Outcome::kNeedsScan;
}

// Returns whether the graph search found enough results to skip the scan.
bool Searcher::FoundEnough() const {
  return scratch_.found.size() >= std::min<uint64_t>(k_, LiveIndexedCount());
}

uint64_t Searcher::LiveIndexedCount() const {
  const uint64_t live = core_.live_count.load(std::memory_order_relaxed);
  return live - std::min(live, core_.unindexed_vector_count.load(std::memory_order_relaxed));
}

bool Searcher::SelectBestHits(const Scorer& scorer, std::vector<Hit>* hits) {
  const CandidatePool& found = scratch_.found;
  hits->resize(std::min<size_t>(found.size(), plan_.rescore_count));
  for (size_t i = 0; i < hits->size(); ++i) {
    (*hits)[i] = {found[i].slot, found[i].distance, core_.labels[found[i].slot]};
  }
  const bool is_final = scorer.uses_floats() || hits->empty() || scorer.uses_low_bit_codes() ||
                        (hits->back().distance < Scorer::kExactCodeDistanceMax &&
                         scorer.HasExactCodeDistances(query_fits_in_bytes_));
  if (!is_final) return Rescore(scorer, hits);
  if (!scorer.uses_low_bit_codes() && core_.graph.duplicate_count() > 0 &&
      core_.dead_count.load(std::memory_order_acquire) > 0) {
    // A duplicate is given the distance of its chain head. That distance is only approximate if the
    // chain head was deleted.
    ComputeExactDistances(scorer, *hits, &scratch_);
  } else {
    for (Hit& hit : *hits) hit.distance = static_cast<float>(scorer.ToHitDistance(hit.distance));
  }
  return true;
}

// `hits` must be a prefix of scratch_.found. Computes their exact distances, and appends to `hits`
// any further candidates that quantization may have misranked. Returns false if such candidates may
// lie outside scratch_.found.
bool Searcher::Rescore(const Scorer& scorer, std::vector<Hit>* hits) {
  // Maximum expected fraction of the k nearest that may be lost to quantization.
  constexpr double kRecallLossMax = 0.01;
  // Candidates this many standard deviations beyond the k-th are very unlikely to be misranked.
  constexpr double kZScoreMax = 3;
  const CandidatePool& found = scratch_.found;
  QuantizationErrorModel error_model(core_.options.metric, *scorer.codes()->sq8,
                                     scratch_.exact_query.values.As<float>());
  std::vector<float>& nearest = scratch_.distances;
  for (size_t rescored_count = 0;;) {
    ComputeExactDistances(scorer, std::span(*hits).subspan(rescored_count), &scratch_);
    if (rescored_count == 0 && error_model.needs_samples()) SampleHits(*hits, &error_model);
    rescored_count = hits->size();
    nearest.clear();
    for (const Hit& hit : *hits) nearest.push_back(hit.distance);
    const size_t count = std::min<size_t>(k_, nearest.size());
    if (count == 0) return true;
    std::nth_element(nearest.begin(), nearest.begin() + static_cast<ptrdiff_t>(count - 1),
                     nearest.end());
    if (rescored_count == found.size()) {
      const double bound = scorer.ToHitDistance(std::min(found.bound(), prune_bound_));
      double lost = 0;
      for (size_t i = 0; i < count; ++i) {
        // A hit at distance 0 adds no recall loss. No vector is nearer, and any other vector at
        // distance 0 has the same code as the query, so it was not pruned.
        if (nearest[i] == 0 && bound > 0 && core_.options.metric != Metric::kDot) continue;
        lost += NormalTailProbability(error_model.ZScore(nearest[i], bound));
      }
      return lost <= kRecallLossMax * static_cast<double>(count);
    }
    const double next = scorer.ToHitDistance(found[rescored_count].distance);
    if (error_model.ZScore(nearest[count - 1], next) > kZScoreMax) return true;
    for (size_t batch_size = rescored_count / 2 + 1; batch_size > 0 && hits->size() < found.size();
         --batch_size) {
      const Candidate& candidate = found[hits->size()];
      hits->push_back({candidate.slot, candidate.distance, core_.labels[candidate.slot]});
    }
  }
}

void Searcher::SampleHits(const std::vector<Hit>& hits, QuantizationErrorModel* model) {
  constexpr size_t kExaminedMax = 8;
  thread_local std::vector<float> scratch;
  thread_local std::vector<float> vector;
  vector.resize(core_.space.dimension());
  for (size_t i = 0; i < std::min(hits.size(), kExaminedMax); ++i) {
    core_.space.Normalize(core_.vectors.Vector(hits[i].slot, &scratch, &read_error_),
                          vector.data());
    model->AddSample(vector.data());
  }
}

}  // namespace vectron::index
