#include "index/ivf/ivf_search.h"

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>

#include "base/budget.h"
#include "base/coverage_mark.h"
#include "base/interruptible_sort.h"
#include "index/common/dot_product_scale.h"
#include "index/common/hit_order.h"
#include "index/common/search_trace.h"
#include "index/ivf/ivf_files.h"

namespace vectron::index {
namespace {

// A search reads at least this many codes, times the beam width of its effort and the square root
// of the scope's size. So a width gives a similar recall at all sizes, and about that of the graph.
constexpr double kCodesPerWidth = 0.6;
// The more codes a search has not seen, the more neighbors can hide among them. So in place of
// StoppingRule::kLateFactor, it uses this power of the ratio of all codes to those that it needed
// for its early candidates. That is about 3 with a selective filter, and 7 among a million.
constexpr double kLateExponent = 0.36;
// A client that sets a beam width expects bounded work. It gets at most this many times the
// minimum.
constexpr double kWidthGrowthMax = 10;
// A search reads about this many vectors at most to order those that tie with its last hit.
constexpr size_t kTiedCountMax = 65'536;
// These bound the memory of a search. The reads of a batch overlap.
constexpr size_t kChunksPerBatch = 256;
constexpr size_t kVectorBatchBytes = 512 << 10;
// A filter that matches more than this fraction of the vectors has matches in nearly all lists.
constexpr uint64_t kListedMatchesDivisor = 4;
// An estimate is almost never off by more than this many times its standard error.
constexpr double kErrorsMax = 4;

uint64_t SizeOf(const IvfScope& scope) {
  return std::min(scope.vector_count, scope.selected ? scope.selected->size() : UINT64_MAX);
}

// Whether reading all vectors of the scope is cheaper than looking for them in the lists.
bool IsTiny(const IvfState& state, const IvfScope& scope) {
  constexpr uint64_t kMembersPerRead = 1'000;
  return SizeOf(scope) <=
         state.tree->context().list_size_max + scope.vector_count / kMembersPerRead;
}

// Tests members, which come in no order, several times faster than a NumberSet does.
class ScopeTest {
 public:
  ScopeTest(const IvfScope& scope, const IvfEdits& edits) : scope_(scope), edits_(edits) {}

  Status Prepare() {
    constexpr uint64_t kBitsPerVectorMax = 16;
    if (scope_.selected == nullptr || scope_.selected->empty()) return OkStatus();
    NumberSet::Cursor cursor(scope_.selected);
    edited_ = edits_.MembersOf(*scope_.selected);
    VECTRON_RETURN_IF_ERROR(memory_.Add(edited_.size() * sizeof(Number)));
    first_ = cursor.number();
    for (const Number member : edited_) first_ = std::min(first_, member);
    const uint64_t span = scope_.live->end() - first_;
    if (span > kBitsPerVectorMax * scope_.vector_count) return OkStatus();
    VECTRON_RETURN_IF_ERROR(memory_.Add(span / 8));
    bits_.resize(span / 64 + 1);
    const auto add = [words = bits_.data(), first = first_](Number member) {
      words[(member - first) / 64] |= uint64_t{1} << (member - first) % 64;
    };
    for (uint32_t buffer[256]; cursor.valid();) {
      const uint32_t range = RangeOf(cursor.number());
      for (const uint32_t low : cursor.Read(buffer)) add(NumberAt(range, low));
    }
    for (const Number member : edited_) add(member);
    return ChargeWorkOrFail(2 * (scope_.selected->size() + edited_.size()));
  }

  // The members of the selected points that have been edited.
  std::span<const Number> edited() const { return edited_; }

  bool operator()(Number member) const {
    if (bits_.empty()) return IsInSets(member);
    const uint64_t bit = member - first_;
    return bit / 64 < bits_.size() && (bits_[bit / 64] >> bit % 64 & 1) != 0;
  }

 private:
  bool IsInSets(Number member) const {
    const auto has = [this](Number number) {
      return scope_.selected ? scope_.selected->Contains(number) : scope_.live->Contains(number);
    };
    return has(member) ||
           (!edits_.empty() && !scope_.live->Contains(member) && has(edits_.NumberOf(member)));
  }

  const IvfScope& scope_;
  const IvfEdits& edits_;
  std::vector<Number> edited_;
  Number first_ = 0;
  std::vector<uint64_t> bits_;
  MemoryCharge memory_;
};

// A query, for exact distances.
class ExactQuery {
 public:
  ExactQuery(const IvfSpace& space, std::span<const float> query)
      : space_(space), scale_(space.metric(), query, &scratch_) {
    space.Prepare(scale_.vector().data(), &prepared_);
  }

  const DotProductScale& scale() const { return scale_; }
  float ScaledDistanceTo(const float* vector) const {
    const auto* const row = reinterpret_cast<const std::byte*>(vector);
    float distance = 0;
    space_.FloatDistances(prepared_, &row, 1, &distance);
    return distance;
  }

 private:
  const IvfSpace& space_;
  std::vector<float> scratch_;
  const DotProductScale scale_;
  PreparedQuery prepared_;
};

using VectorVisitor = absl::FunctionRef<Status(Number, const float*)>;

size_t VectorsPerBatch(const IvfSpace& space) {
  return std::clamp<size_t>(kVectorBatchBytes / (space.dimension() * sizeof(float)), 1, 256);
}

// Skips the numbers that have no vector.
Status ReadVectors(const IvfSpace& space, const VectorSource& source,
                   std::span<const Number> numbers, VectorVisitor visit) {
  const size_t batch_size = std::min(numbers.size(), VectorsPerBatch(space));
  const auto values = std::make_unique_for_overwrite<float[]>(batch_size * space.dimension());
  std::vector<VectorSource::Request> requests;
  for (size_t first = 0; first < numbers.size(); first += batch_size, requests.clear()) {
    for (size_t i = 0; i < std::min(batch_size, numbers.size() - first); ++i) {
      SearchTrace::AddVectorRead();
      requests.push_back({.label = numbers[first + i],
                          .vector = {&values[i * space.dimension()], space.dimension()}});
    }
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(
        requests.size() * (work::kRecord + work::DistanceCost(space.dimension()))));
    VECTRON_RETURN_IF_ERROR(source.Read(requests));
    for (const VectorSource::Request& request : requests) {
      if (request.is_found) VECTRON_RETURN_IF_ERROR(visit(request.label, request.vector.data()));
    }
  }
  return OkStatus();
}

// Returns the numbers of all vectors, and some that are dead.
NumberSet NumbersOf(const IvfState& state) {
  NumberSet numbers;
  for (const std::shared_ptr<const IvfBatch>& batch : state.batches)
    numbers |= NumberSet::Of(batch->numbers);
  for (const IvfEdits::Edit& edit : state.edits.All()) numbers.Add(edit.number);
  for (IvfNodeId id = 0; id < state.tree->id_end(); ++id) {
    const IvfNode* const list = state.tree->Find(id);
    if (list == nullptr || list->level > 0 || !ChargeWork(list->members.size() * work::kLookup))
      continue;
    for (const IvfMember member : list->members) {
      if (!member.is_spilled()) numbers.Add(member.number());
    }
  }
  return numbers;
}

Status ReadAllVectors(const IvfState& state, const IvfScope& scope, VectorVisitor visit) {
  const IvfSpace& space = state.tree->space();
  NumberSet all = scope.selected != nullptr ? *scope.selected : scope.live->All();
  if (all.size() > scope.vector_count) all &= NumbersOf(state);
  std::vector<Number> numbers;
  for (NumberSet::Cursor it(&all); it.valid(); numbers.clear()) {
    for (; it.valid() && numbers.size() < VectorsPerBatch(space); it.Next())
      numbers.push_back(it.number());
    SearchTrace::AddCompared(numbers.size());
    VECTRON_RETURN_IF_ERROR(ReadVectors(space, *scope.source, numbers, visit));
  }
  return OkStatus();
}

class IvfSearch {
 public:
  IvfSearch(const IvfState& state, const IvfScope& scope, const ScopeTest& is_in_scope,
            std::span<const float> query, const SearchOptions& options)
      : state_(state),
        tree_(*state.tree),
        space_(tree_.space()),
        scope_(scope),
        is_in_scope_(is_in_scope),
        options_(options),
        exact_(space_, query),
        order_(space_.metric(), options, exact_.scale()) {}

  StatusOr<std::vector<Hit>> Scan() {
    SearchTrace::SetPlan("scan");
    VECTRON_RETURN_IF_ERROR(ReadAllVectors(
        state_, scope_,
        [this](Number number, const float* vector) { return Add(HitOf(number, vector)); }));
    return Finish();
  }

  StatusOr<std::vector<Hit>> Run() {
    CoverageMark("ivf_searched");
    SearchTrace::SetPlan("ivf");
    VECTRON_RETURN_IF_ERROR(CompareBatches());
    if (scope_.selected != nullptr && state_.directory != nullptr &&
        scope_.selected->size() < scope_.vector_count / kListedMatchesDivisor) {
      lists_ = state_.directory->Find(tree_, *scope_.selected, is_in_scope_.edited());
    }
    if (lists_.has_value() && lists_->count == 0) return Finish();
    std::vector<float> row(space_.row_size());
    space_.MakeRow(exact_.scale().vector().data(), row.data());
    Probe probe(&space_, row.data());
    const double width = std::max(width_, options_.k);
    optimism_ = options_.ignore_codes ? kErrorsMax : 1.2 + std::log2(width) / 5;
    // Many points are too near to a cursor to tell on which side they are.
    constexpr size_t kCursorFactor = 16;
    candidate_count_max_ = static_cast<size_t>(std::max(8 * width + 64, 2 * RescoredMin())) *
                           (options_.after.has_value() ? kCursorFactor : 1);
    for (;; candidate_count_max_ *= 4) {
      MemoryCharge memory;
      VECTRON_RETURN_IF_ERROR(memory.Add(std::min<size_t>(candidate_count_max_, SizeOf(scope_)) *
                                         4 * sizeof(Candidate)));
      VECTRON_RETURN_IF_ERROR(FindHits(probe));
      if (seeks_ties_) VECTRON_RETURN_IF_ERROR(FindTies(probe));
      const bool has_ties = options_.label_less && CountTies() > 1 && CountTies() < kTiedCountMax;
      if (has_ties && !seeks_ties_) {
        // Equal vectors have equal estimates, so one unlucky estimate could hide many of them.
        optimism_ = kErrorsMax;
        seeks_ties_ = true;
        continue;
      }
      const bool needs_all_candidates = hits_.size() < options_.k || options_.after.has_value() ||
                                        (has_ties && candidate_count_max_ < kTiedCountMax);
      if (!needs_all_candidates || dropped_bound_ >= threshold_) return Finish();
    }
  }

 private:
  struct Candidate {
    bool operator<(const Candidate& other) const { return bound < other.bound; }

    double bound;  // The lowest likely value of its measure.
    double estimate;
    Number member;
    double position;  // The value of `code_count_` after its list.
  };
  // Chunks whose codes are read together.
  struct ChunkBatch {
    struct List {
      double product;  // See Probe::ProductWith.
      double position;
      size_t matches_end;  // In `matches`.
    };
    // Returns the positions of the matches in refs[r]. The result is empty without a filter.
    std::span<const uint32_t> MatchesOf(size_t r) const {
      return std::span(matches)
          .first(lists[r].matches_end)
          .subspan(r > 0 ? lists[r - 1].matches_end : 0);
    }

    std::vector<IvfChunkRef> refs;
    std::vector<List> lists;  // For each of `refs`.
    std::vector<uint32_t> matches;
  };

  size_t ListCount() const {
    return lists_.has_value() ? lists_->count : tree_.totals().list_count;
  }
  bool HasReadAllLists() const { return visited_.size() == ListCount(); }

  // Reads lists, starting with the nearest, until the StoppingRule is met and there are k hits.
  Status FindHits(Probe& probe) {
    candidates_.clear();
    visited_.clear();
    next_list_ = 0;
    code_count_ = 0;
    dropped_bound_ = HUGE_VAL;
    const bool has_target = options_.effort.recall != 0;
    const double codes_per_width = kCodesPerWidth * std::sqrt(static_cast<double>(SizeOf(scope_)));
    double wanted = std::max(codes_per_width * width_, 4.0 * std::max(width_, options_.k));
    const double wanted_max =
        has_target ? codes_per_width * StoppingRule::kWidthMax : kWidthGrowthMax * wanted;
    while (!HasReadAllLists()) {
      VECTRON_RETURN_IF_ERROR(ScanLists(probe, wanted - code_count_));
      const double needed = std::min(CodeCountToStop(), wanted_max);
      // Each round waits for the disk, so it must not be tiny.
      wanted = std::clamp(needed, 1.25 * code_count_, 2 * code_count_);
      if (code_count_ < needed && !HasReadAllLists()) continue;
      VECTRON_RETURN_IF_ERROR(Rescore());
      if (hits_.size() == options_.k) break;
      wanted = 2 * code_count_;
    }
    if (has_target)
      SearchTrace::SetReachedWidth(static_cast<uint32_t>(std::ceil(code_count_ / codes_per_width)));
    return OkStatus();
  }

  // Returns the number of codes at which the StoppingRule is met if no better candidate appears.
  double CodeCountToStop() {
    // A vector is in two lists, so it may be a candidate twice.
    const size_t count = std::min(candidates_.size(), 2 * rule_.watched_count);
    const auto by_estimate = [cursor = CursorMeasure()](const Candidate& a, const Candidate& b) {
      return std::pair(a.estimate < cursor, a.estimate) <
             std::pair(b.estimate < cursor, b.estimate);
    };
    if (!InterruptibleSort(&candidates_, by_estimate, count)) return 0;
    absl::flat_hash_map<Number, double> first_positions;
    first_positions.reserve(rule_.watched_count);
    for (const Candidate& candidate : candidates_) {
      if (const auto found = first_positions.find(candidate.member);
          found != first_positions.end()) {
        found->second = std::min(found->second, candidate.position);
      } else if (first_positions.size() < rule_.watched_count) {
        first_positions.emplace(candidate.member, candidate.position);
      }
    }
    const size_t early_count = rule_.watched_count - rule_.late_count_max;
    if (first_positions.size() < early_count) return HUGE_VAL;
    std::vector<double> positions;
    for (const auto& [member, position] : first_positions) positions.push_back(position);
    const auto last_early = positions.begin() + static_cast<ptrdiff_t>(early_count - 1);
    std::nth_element(positions.begin(), last_early, positions.end());
    const double share = std::max(*last_early, 1.0) / (2 * static_cast<double>(SizeOf(scope_)));
    return *last_early * std::pow(share, -kLateExponent);
  }

  // Returns the number of rescored vectors that have the score of the k-th hit.
  size_t CountTies() const {
    if (hits_.size() < options_.k) return 0;
    const float score = order_.Score(hits_.back());
    return static_cast<size_t>(
        std::count_if(rescored_.begin(), rescored_.end(),
                      [&](const auto& entry) { return entry.second == score; }));
  }

  // Reads further lists for as long as they have vectors that tie with the k-th hit.
  Status FindTies(Probe& probe) {
    for (size_t known_count = 0; !HasReadAllLists();) {
      const size_t count = CountTies();
      if (count == std::exchange(known_count, count) || count >= kTiedCountMax) break;
      VECTRON_RETURN_IF_ERROR(ScanLists(probe, code_count_ / 2));
      VECTRON_RETURN_IF_ERROR(Rescore());
    }
    return OkStatus();
  }

  Probe::Measure measure() const {
    return space_.metric() == Metric::kL2 ? Probe::Measure::kSquaredDistance
                                          : Probe::Measure::kNegatedProduct;
  }
  double MeasureOf(double scaled_distance) const {
    if (space_.metric() == Metric::kL2) return scaled_distance * scaled_distance;
    return space_.metric() == Metric::kCosine ? scaled_distance - 1 : scaled_distance;
  }
  // Covers the rounding errors of both sides of a comparison.
  static double SlackOf(double measure) { return 1e-6 * std::abs(measure); }
  double RescoredMin() const {
    const double count = std::max(double{options_.oversampling} * options_.k,
                                  options_.ignore_codes ? 2.0 * width_ : 0);
    return std::min(count, static_cast<double>(SizeOf(scope_)));
  }

  Hit HitOf(Number number, const float* vector) const {
    return {0, exact_.ScaledDistanceTo(vector), number};
  }

  Status Add(const Hit& hit) {
    if (order_.IsAfterCursor(hit)) hits_.push_back(hit);
    return hits_.size() / 2 > options_.k + size_t{64} ? TrimHits() : OkStatus();
  }

  Status TrimHits() {
    if (!InterruptibleSort(&hits_, order_, options_.k)) return CheckBudget();
    hits_.resize(std::min<size_t>(hits_.size(), options_.k));
    return OkStatus();
  }

  StatusOr<std::vector<Hit>> Finish() {
    VECTRON_RETURN_IF_ERROR(TrimHits());
    for (Hit& hit : hits_) hit.distance = exact_.scale().ToOriginalDistance(hit.distance);
    return std::move(hits_);
  }

  Status CompareBatches() {
    for (const std::shared_ptr<const IvfBatch>& batch : state_.batches) {
      for (size_t i = 0; i < batch->numbers.size(); ++i) {
        if (!is_in_scope_(batch->numbers[i])) continue;
        SearchTrace::AddCompared(1);
        VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::DistanceCost(space_.dimension())));
        VECTRON_RETURN_IF_ERROR(Add(HitOf(state_.edits.NumberOf(batch->numbers[i]),
                                          &batch->values[i * space_.dimension()])));
      }
    }
    return OkStatus();
  }

  // Adds the chunks of the list that have members in the scope, and returns the number of those.
  // Without a filter, that is an estimate.
  double AddChunks(const IvfNode& list, ChunkBatch* batch) const {
    if (scope_.selected == nullptr) {
      if (!list.members.empty()) AppendChunkRefs(list, &batch->refs);
      batch->lists.resize(batch->refs.size());
      return static_cast<double>(list.members.size()) * live_share_;
    }
    ChargeWork(2 * list.members.size());
    std::vector<uint32_t>& matches = batch->matches;
    const size_t begin = matches.size();
    size_t end = begin;
    matches.resize(begin + list.members.size());
    for (size_t c = 0, first = 0; c < list.chunks.size(); first += list.chunks[c++].count) {
      const size_t chunk_begin = end;
      for (uint32_t i = 0; i < list.chunks[c].count; ++i) {
        matches[end] = i;  // Branch-free, because matches are unpredictable.
        end += is_in_scope_(list.members[first + i].number()) ? 1 : 0;
      }
      if (end == chunk_begin) continue;
      batch->refs.push_back({&list, c, first});
      batch->lists.push_back({0, 0, end});
    }
    matches.resize(end);
    return static_cast<double>(end - begin);
  }

  // Adds the candidates among `wanted` more codes of the scope, or all that are left.
  Status ScanLists(Probe& probe, double wanted) {
    const auto list_count = static_cast<double>(ListCount());
    const double per_list = 2 * static_cast<double>(SizeOf(scope_)) / list_count;
    double end = code_count_ + std::max(wanted, 1.0);
    ChunkBatch batch;
    while (code_count_ < end && !HasReadAllLists()) {
      if (next_list_ == nearest_.size()) {
        // Ranks more lists than this round needs, because another one may follow.
        const double count =
            std::max(1.5 * wanted / per_list + 4, 3.0 * static_cast<double>(next_list_));
        nearest_ = tree_.Nearest(probe, IvfTree::Purpose::kSearch, 0,
                                 static_cast<size_t>(std::min(count, list_count)),
                                 lists_ ? &*lists_ : nullptr);
        next_list_ = 0;
        VECTRON_RETURN_IF_ERROR(CheckBudget());
      }
      const IvfTree::Match& match = nearest_[next_list_++];
      const IvfNode& list = tree_.node(match.id);
      const double in_scope = visited_.insert(match.id).second ? AddChunks(list, &batch) : 0;
      if (in_scope == 0) continue;
      // Lists of equal vectors have equal keys. However many there are, they must hide no others.
      if (next_list_ == 1 || match.key != nearest_[next_list_ - 2].key) code_count_ += in_scope;
      for (size_t r = batch.refs.size(); r-- > 0 && batch.refs[r].node == &list;) {
        batch.lists[r].product = match.product;
        batch.lists[r].position = code_count_;
      }
      if (batch.refs.size() < kChunksPerBatch && code_count_ < end) continue;
      VECTRON_RETURN_IF_ERROR(Estimate(probe, std::exchange(batch, {})));
      end += static_cast<double>(std::exchange(earlier_count_, 0));
    }
    return Estimate(probe, batch);
  }

  // Adds to the candidates.
  Status Estimate(Probe& probe, const ChunkBatch& batch) {
    const std::vector<IvfChunkRef>& refs = batch.refs;
    VECTRON_ASSIGN_OR_RETURN(const std::vector<PagePtr> codes,
                             ReadChunks(tree_.context(), member_vectors_, refs, Caching::kFill));
    const double cursor = CursorMeasure();
    for (size_t r = 0; r < refs.size(); ++r) {
      if (r + 1 < refs.size()) PrefetchCodes(space_, codes[r + 1], batch.MatchesOf(r + 1));
      const std::span<const uint32_t> matches = batch.MatchesOf(r);
      const IvfNode& list = *refs[r].node;
      const auto& [values, errors] =
          probe.Estimate(measure(), *list.centroid, batch.lists[r].product, codes[r], matches);
      SearchTrace::AddCompared(values.size());
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup + codes[r]->size() / 8));
      // The errors leave out rounding. That matters in a list of equal vectors, where they are 0.
      const double rounding =
          seeks_ties_ || options_.after ? 2e-5 * probe.norm() * list.centroid->norm() : 0;
      for (size_t i = 0; i < values.size(); ++i) {
        const double bound = values[i] - optimism_ * errors[i] - rounding;
        if (!(bound < dropped_bound_)) continue;
        const Number member =
            list.members[refs[r].first_member + (matches.empty() ? i : matches[i])].number();
        if (matches.empty() && !is_in_scope_(member)) continue;
        if (values[i] + kErrorsMax * errors[i] + rounding < cursor) {
          ++earlier_count_;
        } else {
          candidates_.push_back({bound, values[i], member, batch.lists[r].position});
        }
      }
      if (candidates_.size() / 2 <= candidate_count_max_) continue;
      const auto end = candidates_.begin() + static_cast<ptrdiff_t>(candidate_count_max_);
      std::nth_element(candidates_.begin(), end, candidates_.end());
      dropped_bound_ = std::min(dropped_bound_, end->bound);
      candidates_.erase(end, candidates_.end());
    }
    return OkStatus();
  }

  double CursorMeasure() const {
    if (!options_.after.has_value()) return -HUGE_VAL;
    const double score = options_.after->score;
    const double measure =
        space_.metric() == Metric::kL2 ? score * score : -score * exact_.scale().factor();
    return measure - SlackOf(measure);
  }

  // Adds the candidates that are likely to be hits.
  Status Rescore() {
    if (!InterruptibleSort(&candidates_, std::less())) return CheckBudget();
    const auto rescored_min = static_cast<size_t>(RescoredMin());
    std::vector<Number> numbers;
    for (size_t next = 0;; numbers.clear()) {
      VECTRON_RETURN_IF_ERROR(TrimHits());
      if (hits_.size() == options_.k) {
        threshold_ = MeasureOf(hits_.back().distance);
        threshold_ += SlackOf(threshold_);
      }
      // Small rounds tighten the threshold sooner, and large ones wait less for the disk.
      const size_t round_size = std::max<size_t>(options_.k + 6, rescored_.size());
      for (; next < candidates_.size() && numbers.size() < round_size; ++next) {
        if (candidates_[next].bound > threshold_ && rescored_.size() >= rescored_min) break;
        const Number number = state_.edits.NumberOf(candidates_[next].member);
        if (rescored_.try_emplace(number, NAN).second) numbers.push_back(number);
      }
      if (numbers.empty()) return OkStatus();
      SearchTrace::AddRescored(numbers.size());
      VECTRON_RETURN_IF_ERROR(
          ReadVectors(space_, *scope_.source, numbers, [this](Number number, const float* vector) {
            const Hit hit = HitOf(number, vector);
            rescored_[number] = order_.Score(hit);
            return Add(hit);
          }));
    }
  }

  const IvfState& state_;
  const IvfTree& tree_;
  const IvfSpace& space_;
  const IvfScope& scope_;
  const ScopeTest& is_in_scope_;
  const SearchOptions& options_;
  const ExactQuery exact_;
  const HitOrder order_;
  const MemberVectors member_vectors_{scope_.source, [this] { return state_.edits; }};
  const size_t share_of_k_ = std::min<size_t>(options_.ShareOf(options_.k), SizeOf(scope_));
  const double recall_ = options_.effort.Recall(share_of_k_);
  const StoppingRule rule_{recall_, share_of_k_};
  // The beam width with which a graph would reach that recall.
  const uint32_t width_ = std::max(Effort{.recall = recall_}.Width(share_of_k_),
                                   options_.effort.recall == 0 ? options_.effort.ef : 0);
  const double live_share_ =
      std::min(1.0, static_cast<double>(scope_.vector_count) /
                        static_cast<double>(std::max<uint64_t>(tree_.totals().vector_count, 1)));

  bool seeks_ties_ = false;
  double optimism_ = 0;  // A candidate's bound is this many errors below its estimate.
  size_t candidate_count_max_ = 0;
  std::vector<Candidate> candidates_;
  double dropped_bound_ = HUGE_VAL;        // The lowest of a candidate for which there was no room.
  double threshold_ = HUGE_VAL;            // The measure of the k-th hit.
  std::optional<IvfTree::ListSet> lists_;  // If this is set, no other list needs to be read.
  std::vector<IvfTree::Match> nearest_;
  size_t next_list_ = 0;  // In `nearest_`.
  absl::flat_hash_set<IvfNodeId> visited_;
  size_t earlier_count_ = 0;  // Members that were skipped for being before the cursor.
  double code_count_ = 0;  // The codes of the scope in `visited_`, which measure the work so far.
  absl::flat_hash_map<Number, float> rescored_;  // The scores of the vectors that were read.
  std::vector<Hit> hits_;                        // With scaled distances.
};

class IvfExampleIndex final : public ExampleIndex {
 public:
  IvfExampleIndex(const IvfState& state, const IvfScope& scope, const ScopeTest& is_in_scope)
      : state_(state), space_(state.tree->space()), scope_(scope), is_in_scope_(is_in_scope) {}

  Metric metric() const override { return space_.metric(); }
  const char* plan() const override { return "ivf_from_examples"; }
  bool ShouldScan() const override {
    // The searches for candidates would read about this many vectors.
    constexpr uint64_t kReadsPerList = 16;
    return SizeOf(scope_) <= kReadsPerList * state_.tree->context().list_size_max ||
           IsTiny(state_, scope_);
  }

  StatusOr<std::vector<Hit>> Search(std::span<const float> query,
                                    const SearchOptions& options) const override {
    return IvfSearch(state_, scope_, is_in_scope_, query, options).Run();
  }

  Status Compare(std::span<const std::span<const float>> examples, const std::vector<Hit>* points,
                 DistancesVisitor visit) const override {
    std::vector<std::unique_ptr<ExactQuery>> queries;
    for (const std::span<const float> example : examples)
      queries.push_back(std::make_unique<ExactQuery>(space_, example));
    std::vector<float> distances(examples.size());
    const auto compare = [&](Number number, const float* vector) {
      for (size_t i = 0; i < queries.size(); ++i)
        distances[i] = queries[i]->scale().ToOriginalDistance(queries[i]->ScaledDistanceTo(vector));
      ChargeWork(queries.size() * work::DistanceCost(space_.dimension()));
      return visit({0, 0, number}, distances);
    };
    if (points == nullptr) return ReadAllVectors(state_, scope_, compare);
    std::vector<Number> numbers;
    for (const Hit& point : *points) numbers.push_back(point.label);
    return ReadVectors(space_, *scope_.source, numbers, compare);
  }

  std::optional<std::vector<float>> VectorOf(const Hit& point) const override {
    std::vector<float> vector(space_.dimension());
    VectorSource::Request request{.label = point.label, .vector = vector};
    if (!scope_.source->Read({&request, 1}).ok() || !request.is_found) return std::nullopt;
    return vector;
  }

  std::optional<std::vector<float>> RandomVector(Random& random) const override {
    const IvfTree& tree = *state_.tree;
    for (const IvfNode* node = &tree.node(tree.root()); !node->members.empty();) {
      const IvfMember member = node->members[random.Below(node->members.size())];
      if (node->level == 0) return VectorOf({0, 0, state_.edits.NumberOf(member.number())});
      node = &tree.node(member.node());
    }
    return std::nullopt;
  }

 private:
  const IvfState& state_;
  const IvfSpace& space_;
  const IvfScope& scope_;
  const ScopeTest& is_in_scope_;
};

}  // namespace

StatusOr<std::vector<Hit>> SearchIvf(const IvfState& state, const IvfScope& scope,
                                     std::span<const float> query, const SearchOptions& options) {
  VECTRON_RETURN_IF_ERROR(state.tree->space().Validate(query, "query"));
  if (SizeOf(scope) == 0) return std::vector<Hit>();
  ScopeTest is_in_scope(scope, state.edits);
  IvfSearch search(state, scope, is_in_scope, query, options);
  if ((options.exact && !options.effort.is_reference) || IsTiny(state, scope)) return search.Scan();
  VECTRON_RETURN_IF_ERROR(is_in_scope.Prepare());
  return search.Run();
}

StatusOr<std::vector<ScoredHit>> SearchByExamples(const IvfState& state, const IvfScope& scope,
                                                  const ExampleQuery& query,
                                                  const SearchOptions& options) {
  for (const std::span<const float> example : query.vectors())
    VECTRON_RETURN_IF_ERROR(state.tree->space().Validate(example, "query"));
  ScopeTest is_in_scope(scope, state.edits);
  VECTRON_RETURN_IF_ERROR(is_in_scope.Prepare());
  return SearchByExamples(IvfExampleIndex(state, scope, is_in_scope), query, options);
}

}  // namespace vectron::index
