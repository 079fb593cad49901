#include "index/sparse/sparse_searcher.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>
#include <numeric>
#include <utility>

#include "base/budget.h"
#include "base/interruptible_sort.h"
#include "index/search_trace.h"

// Block-max MaxScore. A slot is a vector's number in the index, like a document id, and a window is
// a range of consecutive slots. See sparse_searcher.h for essential and non-essential terms.

namespace vectron::index {
namespace {

constexpr double kInfinity = std::numeric_limits<double>::infinity();
// Iterating over one block of a posting list costs about as much as this many slot lookups. If the
// filter allows few enough slots in a window, the search looks them up instead of iterating.
constexpr uint64_t kLookupsPerBlock = 16;

}  // namespace

SparseSearcher::SparseSearcher(const SparseCore& core, uint64_t version,
                               const SearchOptions& options)
    : core_(core),
      version_(version),
      options_(options),
      order_(Metric::kDot, options, DotProductScale()) {
  if (options.filter_slots != nullptr) {
    roaring_init_iterator(options.filter_slots, &next_allowed_);
  }
}

StatusOr<std::vector<Hit>> SparseSearcher::Run(SparseVectorView query) {
  SearchTrace::SetPlan("inverted_index");
  query_ = query;
  terms_.reserve(query.size());
  for (const TermWeight& entry : query) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
    const PostingList* const postings = core_.terms.PostingsOf(entry.term);
    if (postings->block_count() > 0) terms_.push_back({PostingCursor(postings), entry.weight});
  }
  for (uint64_t first = terms_.empty() ? PostingCursor::kEnd : 0; first <= kNoSlot;) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(terms_.size() * work::kLookup));
    first = SearchWindow(first);
  }
  if (!InterruptibleSort(&best_, order_)) return CheckBudget();
  return std::move(best_);
}

uint64_t SparseSearcher::SearchWindow(uint64_t first) {
  if (options_.filter_slots != nullptr) {
    if (!roaring_move_uint32_iterator_equalorlarger(&next_allowed_, static_cast<Slot>(first))) {
      return PostingCursor::kEnd;
    }
    first = next_allowed_.current_value;
  }
  const uint64_t valid_until = UpdateBounds(first);
  size_t non_essential_count = CountNonEssential();
  if (non_essential_count == terms_.size()) return valid_until;
  uint64_t next = first + kWindowSlots;
  if (options_.filter_slots != nullptr) {
    const uint64_t allowed_count = FillAllowedSlots(first);
    uint64_t block_count = 0;
    for (const Term& term : terms_) block_count += term.block_count;
    if (allowed_count <= block_count * kLookupsPerBlock) {
      candidates_.clear();
      for (size_t word = 0; word < allowed_.size(); ++word) {
        for (uint64_t bits = allowed_[word]; bits != 0; bits &= bits - 1) {
          const uint64_t slot = first + word * 64 + static_cast<uint64_t>(std::countr_zero(bits));
          candidates_.push_back({static_cast<Slot>(slot)});
        }
      }
      non_essential_count = terms_.size();
    }
  }
  if (non_essential_count < terms_.size()) {
    // Skip ahead to the next posting of an essential term. Do not skip past `valid_until`, because
    // the score bounds change there and a non-essential term may become essential.
    const uint64_t next_essential = Accumulate(first, non_essential_count);
    next = non_essential_count == 0 ? next_essential : std::min(next_essential, valid_until);
  }
  SearchTrace::AddCompared(candidates_.size());
  AddNonEssential(non_essential_count);
  for (const Candidate& candidate : candidates_) {
    if (candidate.has_term && !CanPrune(candidate.sum)) MaybeAddHit(candidate);
  }
  return next;
}

uint64_t SparseSearcher::UpdateBounds(uint64_t first) {
  uint64_t valid_until = PostingCursor::kEnd;
  double magnitude_sum = 0;
  for (Term& term : terms_) {
    term.cursor.Seek(static_cast<Slot>(first));
    const PostingCursor::BlockBounds bounds = term.cursor.BoundsUpTo(first + kWindowSlots);
    valid_until = std::min(valid_until, bounds.valid_until);
    term.block_count = bounds.block_count;
    const double a = term.weight * double{bounds.weight_min};
    const double b = term.weight * double{bounds.weight_max};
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

size_t SparseSearcher::CountNonEssential() const {
  double sum = 0;
  size_t count = 0;
  for (; count < terms_.size(); ++count) {
    sum += terms_[count].max_score;
    if (!CanPrune(sum)) break;
  }
  return count;
}

uint64_t SparseSearcher::FillAllowedSlots(uint64_t first) {
  allowed_.fill(0);
  uint64_t count = 0;
  for (; next_allowed_.has_value && next_allowed_.current_value < first + kWindowSlots;
       roaring_advance_uint32_iterator(&next_allowed_)) {
    const uint64_t offset = next_allowed_.current_value - first;
    allowed_[offset / 64] |= uint64_t{1} << (offset % 64);
    ++count;
  }
  return count;
}

uint64_t SparseSearcher::Accumulate(uint64_t first, size_t from) {
  uint64_t next = PostingCursor::kEnd;
  for (size_t i = from; i < terms_.size(); ++i) {
    Term& term = terms_[i];
    if (!ChargeWork(term.block_count * work::kLookup)) break;
    const double weight = term.weight;
    next = std::min(next, term.cursor.VisitUpTo(first + kWindowSlots, [&](const Posting& posting) {
      const uint64_t offset = posting.slot - first;
      sums_[offset] += weight * double{posting.weight};
      touched_[offset / 64] |= uint64_t{1} << (offset % 64);
    }));
  }
  double remaining_bound = 0;
  for (size_t i = 0; i < from; ++i) remaining_bound += terms_[i].max_score;
  candidates_.clear();
  for (size_t word = 0; word < touched_.size(); ++word) {
    const uint64_t allowed_bits = options_.filter_slots != nullptr ? allowed_[word] : ~uint64_t{0};
    for (uint64_t bits = std::exchange(touched_[word], 0); bits != 0; bits &= bits - 1) {
      const auto bit = static_cast<uint64_t>(std::countr_zero(bits));
      const uint64_t offset = word * 64 + bit;
      const double sum = std::exchange(sums_[offset], 0);
      if (!(allowed_bits >> bit & 1) || CanPrune(sum + remaining_bound)) continue;
      candidates_.push_back({static_cast<Slot>(first + offset), true, sum});
    }
  }
  return next;
}

void SparseSearcher::AddNonEssential(size_t count) {
  double remaining_bound = 0;
  for (size_t i = 0; i < count; ++i) remaining_bound += terms_[i].max_score;
  // Process the terms with the highest bounds first, to prune candidates early.
  for (size_t i = count; i-- > 0 && !candidates_.empty();) {
    if (!ChargeWork(candidates_.size() * work::kStep)) return candidates_.clear();
    Term& term = terms_[i];
    remaining_bound -= term.max_score;
    size_t kept_count = 0;
    for (Candidate& candidate : candidates_) {
      const Posting* const posting = term.cursor.Find(candidate.slot);
      if (posting != nullptr) {
        candidate.sum += term.weight * double{posting->weight};
        candidate.has_term = true;
      }
      if (!CanPrune(candidate.sum + remaining_bound)) candidates_[kept_count++] = candidate;
    }
    candidates_.resize(kept_count);
  }
}

// Sets the pruning threshold. A sum below it rounds to a float less than the score of the worst hit
// in best_, so it can neither beat nor tie that hit.
void SparseSearcher::UpdateThreshold() {
  if (best_.size() < options_.k) {
    threshold_ = -kInfinity;
    return;
  }
  const float score = order_.Score(best_.front());
  const float below = std::nextafter(score, -std::numeric_limits<float>::infinity());
  threshold_ = std::midpoint(double{score}, double{below}) - error_;
}

void SparseSearcher::MaybeAddHit(const Candidate& candidate) {
  if (!core_.IsVisible(candidate.slot, version_)) return;
  float score = ClampToFloat(candidate.sum - error_);
  if (score != ClampToFloat(candidate.sum + error_))
    score = ClampToFloat(SumInOrder(candidate.slot));
  const Hit hit{candidate.slot, -score, core_.State(candidate.slot).label};
  if (!order_.IsAfterCursor(hit)) return;
  const bool is_full = best_.size() == options_.k;
  if (is_full && !order_(hit, best_.front())) return;
  if (!ChargeWork(work::kLookup)) return;
  if (options_.filter && !options_.filter(candidate.slot)) return;
  if (is_full) {
    std::pop_heap(best_.begin(), best_.end(), order_);
    best_.pop_back();
  }
  best_.push_back(hit);
  std::push_heap(best_.begin(), best_.end(), order_);
  UpdateThreshold();
}

double SparseSearcher::SumInOrder(Slot slot) const {
  if (!ChargeWork(query_.size() * work::kLookup)) return 0;
  double sum = 0;
  for (const TermWeight& entry : query_) {
    const Posting* const posting = core_.terms.PostingsOf(entry.term)->FindPosting(slot);
    if (posting != nullptr) sum += double{entry.weight} * double{posting->weight};
  }
  return sum;
}

}  // namespace vectron::index
