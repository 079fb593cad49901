#include "index/postings/max_score.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>
#include <numeric>
#include <utility>

#include "base/budget.h"
#include "base/interruptible_sort.h"
#include "index/common/search_trace.h"

namespace vectron::index {
namespace {

// Iterating over one block of a posting list costs about as much as this many lookups. If the
// filter allows few enough numbers in a window, the search looks them up instead of iterating.
constexpr uint64_t kLookupsPerBlock = 16;

// Converts a sum of products to a score.
float ClampToFloat(double sum) {
  constexpr double kLargest = std::numeric_limits<float>::max();
  return static_cast<float>(std::clamp(sum, -kLargest, kLargest));
}

}  // namespace

MaxScoreSearch::MaxScoreSearch(const LiveNumbers* live, const NumberSet* allowed,
                               const SearchOptions* options)
    : live_(*live), options_(*options), order_(Metric::kDot, *options, DotProductScale()) {
  if (allowed != nullptr) next_allowed_.emplace(allowed);
  SearchTrace::SetPlan("inverted_index");
}

Status MaxScoreSearch::Run(std::vector<QueryTerm> terms) {
  query_ = std::move(terms);
  std::erase_if(query_, [](const QueryTerm& term) { return term.cursor.block_count() == 0; });
  terms_.clear();
  for (QueryTerm& term : query_) terms_.push_back({&term});
  for (Number first = terms_.empty() ? PostingCursor::kEnd : 0; first < live_.end();) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(terms_.size() * work::kLookup));
    first = SearchWindow(first);
  }
  return OkStatus();
}

StatusOr<std::vector<Hit>> MaxScoreSearch::TakeHits() {
  if (!InterruptibleSort(&best_, order_)) return CheckBudget();
  return std::move(best_);
}

Number MaxScoreSearch::SearchWindow(Number first) {
  if (next_allowed_.has_value()) {
    next_allowed_->Seek(first);
    if (!next_allowed_->valid()) return PostingCursor::kEnd;
    first = next_allowed_->number();
  }
  const Number valid_until = UpdateBounds(first);
  const uint64_t block_count =
      std::accumulate(terms_.begin(), terms_.end(), uint64_t{0},
                      [](uint64_t sum, const Term& term) { return sum + term.block_count; });
  size_t non_essential_count = CountNonEssential();
  if (block_count == 0 || non_essential_count == terms_.size()) return valid_until;

  Number next = first + kWindowSize;
  if (next_allowed_.has_value() && FillAllowed(first) <= block_count * kLookupsPerBlock) {
    candidates_.clear();
    for (size_t word = 0; word < allowed_bits_.size(); ++word) {
      for (uint64_t bits = allowed_bits_[word]; bits != 0; bits &= bits - 1)
        candidates_.push_back({first + word * 64 + static_cast<uint64_t>(std::countr_zero(bits))});
    }
    non_essential_count = terms_.size();
  } else {
    // Skip ahead to the next posting of an essential term. Do not skip past `valid_until`, because
    // the score bounds change there and a non-essential term may become essential.
    const Number next_essential = Accumulate(first, non_essential_count);
    next = non_essential_count == 0 ? next_essential : std::min(next_essential, valid_until);
  }
  SearchTrace::AddCompared(candidates_.size());
  AddNonEssential(non_essential_count);
  for (const Candidate& candidate : candidates_) {
    if (candidate.has_term && !CanPrune(candidate.sum)) MaybeAddHit(candidate);
  }
  return next;
}

Number MaxScoreSearch::UpdateBounds(Number first) {
  Number valid_until = PostingCursor::kEnd;
  double magnitude_sum = 0;
  for (Term& term : terms_) {
    term.query->cursor.Seek(first);
    const PostingCursor::BlockBounds bounds = term.query->cursor.BoundsUpTo(first + kWindowSize);
    valid_until = std::min(valid_until, bounds.valid_until);
    term.block_count = bounds.block_count;
    const double a = term.query->weight * double{bounds.weight_min};
    const double b = term.query->weight * double{bounds.weight_max};
    term.max_score = std::max({a, b, 0.0});
    magnitude_sum += std::max(std::abs(a), std::abs(b));
  }
  // error_ is four times the bound on the rounding error of summing the terms' scores (Higham,
  // "Accuracy and Stability of Numerical Algorithms", section 4.2). The factor of four allows for
  // two sums in different orders, and for the rounding errors in `remaining_bound`, to which score
  // bounds are added and from which they are later subtracted.
  error_ = 2 * magnitude_sum * static_cast<double>(terms_.size() + 1) *
           std::numeric_limits<double>::epsilon();
  UpdateThreshold();
  if (best_.size() < options_.k) return valid_until;
  std::sort(terms_.begin(), terms_.end(),
            [](const Term& a, const Term& b) { return a.max_score < b.max_score; });
  return valid_until;
}

size_t MaxScoreSearch::CountNonEssential() const {
  double sum = 0;
  size_t count = 0;
  for (; count < terms_.size(); ++count) {
    sum += terms_[count].max_score;
    if (!CanPrune(sum)) break;
  }
  return count;
}

uint64_t MaxScoreSearch::FillAllowed(Number first) {
  allowed_bits_.fill(0);
  uint64_t count = 0;
  for (NumberSet::Cursor& next = *next_allowed_;
       next.valid() && next.number() < first + kWindowSize; next.Next(), ++count) {
    const uint64_t offset = next.number() - first;
    allowed_bits_[offset / 64] |= uint64_t{1} << (offset % 64);
  }
  return count;
}

Number MaxScoreSearch::Accumulate(Number first, size_t from) {
  Number next = PostingCursor::kEnd;
  for (size_t i = from; i < terms_.size(); ++i) {
    if (!ChargeWork(terms_[i].block_count * work::kLookup)) break;
    const auto add = [&, factor = terms_[i].query->weight](Number number, float weight) {
      const uint64_t offset = number - first;
      sums_[offset] += factor * double{weight};
      touched_[offset / 64] |= uint64_t{1} << (offset % 64);
    };
    next = std::min(next, terms_[i].query->cursor.VisitUpTo(first + kWindowSize, add));
  }
  double remaining_bound = 0;
  for (size_t i = 0; i < from; ++i) remaining_bound += terms_[i].max_score;
  candidates_.clear();
  for (size_t word = 0; word < touched_.size(); ++word) {
    const uint64_t allowed = next_allowed_.has_value() ? allowed_bits_[word] : ~uint64_t{0};
    for (uint64_t bits = std::exchange(touched_[word], 0); bits != 0; bits &= bits - 1) {
      const auto bit = static_cast<uint64_t>(std::countr_zero(bits));
      const uint64_t offset = word * 64 + bit;
      const double sum = std::exchange(sums_[offset], 0);
      if (!(allowed >> bit & 1) || CanPrune(sum + remaining_bound)) continue;
      candidates_.push_back({first + offset, true, sum});
    }
  }
  return next;
}

void MaxScoreSearch::AddNonEssential(size_t count) {
  double remaining_bound = 0;
  for (size_t i = 0; i < count; ++i) remaining_bound += terms_[i].max_score;
  // Process the terms with the highest bounds first, to prune candidates early.
  for (size_t i = count; i-- > 0 && !candidates_.empty();) {
    if (!ChargeWork(candidates_.size() * work::kStep)) return candidates_.clear();
    if (terms_[i].block_count == 0) continue;
    QueryTerm& term = *terms_[i].query;
    remaining_bound -= terms_[i].max_score;
    size_t kept_count = 0;
    for (Candidate& candidate : candidates_) {
      if (const std::optional<float> weight = term.cursor.Find(candidate.number)) {
        candidate.sum += term.weight * double{*weight};
        candidate.has_term = true;
      }
      if (!CanPrune(candidate.sum + remaining_bound)) candidates_[kept_count++] = candidate;
    }
    candidates_.resize(kept_count);
  }
}

// Sets the pruning threshold. A sum below it rounds to a float less than the score of the worst hit
// in best_, so it can neither beat nor tie that hit.
void MaxScoreSearch::UpdateThreshold() {
  if (best_.size() < options_.k) {
    threshold_ = -std::numeric_limits<double>::infinity();
    return;
  }
  const float score = order_.Score(best_.front());
  const float below = std::nextafter(score, -std::numeric_limits<float>::infinity());
  threshold_ = std::midpoint(double{score}, double{below}) - error_;
}

void MaxScoreSearch::MaybeAddHit(const Candidate& candidate) {
  if (!next_allowed_.has_value() && !live_.Contains(candidate.number)) return;
  float score = ClampToFloat(candidate.sum - error_);
  if (score != ClampToFloat(candidate.sum + error_))
    score = ClampToFloat(SumInOrder(candidate.number));
  const Hit hit{kNoSlot, -score, candidate.number};
  if (!order_.IsAfterCursor(hit)) return;
  const bool is_full = best_.size() == options_.k;
  if (is_full && !order_(hit, best_.front())) return;
  if (!ChargeWork(work::kLookup)) return;
  if (is_full) {
    std::pop_heap(best_.begin(), best_.end(), order_);
    best_.pop_back();
  }
  best_.push_back(hit);
  std::push_heap(best_.begin(), best_.end(), order_);
  UpdateThreshold();
}

double MaxScoreSearch::SumInOrder(Number number) const {
  if (!ChargeWork(query_.size() * work::kLookup)) return 0;
  double sum = 0;
  for (const QueryTerm& term : query_) {
    if (const std::optional<float> weight = term.cursor.Lookup(number))
      sum += term.weight * double{*weight};
  }
  return sum;
}

}  // namespace vectron::index
