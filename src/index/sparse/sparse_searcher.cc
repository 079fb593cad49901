#include "index/sparse/sparse_searcher.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>
#include <numeric>
#include <utility>

#include "common/budget.h"
#include "index/search_trace.h"

namespace vectron::index {
namespace {

constexpr double kInfinity = std::numeric_limits<double>::infinity();
// If a window has at most this many allowed slots per block, looking up each slot is cheaper than
// iterating over the lists.
constexpr uint64_t kAskedPerBlock = 16;

}  // namespace

SparseSearcher::SparseSearcher(const SparseCore& core, uint64_t moment, const Clock& clock,
                               const SearchOptions& options)
    : core_(core),
      moment_(moment),
      limit_{&clock, options.deadline, options.cancelled},
      options_(options),
      order_(Metric::kDot, options, ProductUnit()) {
  if (options.filter_slots != nullptr) {
    roaring_init_iterator(options.filter_slots, &next_allowed_);
  }
}

StatusOr<std::vector<Hit>> SparseSearcher::Run(SparseView query) {
  SearchTrace::SetPlan("postings");
  query_ = query;
  terms_.reserve(query.size());
  for (const TermWeight& entry : query) {
    const PostingList* const postings = core_.terms.PostingsOf(entry.term);
    if (postings->block_count() > 0) terms_.push_back({PostingCursor(postings), entry.weight});
  }
  for (uint64_t first = terms_.empty() ? PostingCursor::kEnd : 0; first <= kNoSlot;) {
    if (limit_.Passed(terms_.size() * work::kLookup)) return GivenUp(limit_);
    first = SearchWindow(first);
  }
  std::sort(best_.begin(), best_.end(), order_);
  return std::move(best_);
}

uint64_t SparseSearcher::SearchWindow(uint64_t first) {
  if (options_.filter_slots != nullptr) {
    if (!roaring_move_uint32_iterator_equalorlarger(&next_allowed_, static_cast<Slot>(first))) {
      return PostingCursor::kEnd;
    }
    first = next_allowed_.current_value;
  }
  const uint64_t until = LookAhead(first);
  size_t optional_count = CountOptional();
  if (optional_count == terms_.size()) return until;
  uint64_t next = first + kWindow;
  if (options_.filter_slots != nullptr) {
    const uint64_t allowed_count = ListAllowed(first);
    uint64_t block_count = 0;
    for (const Term& term : terms_) block_count += term.block_count;
    if (allowed_count <= block_count * kAskedPerBlock) {
      candidates_.clear();
      for (size_t word = 0; word < allowed_.size(); ++word) {
        for (uint64_t bits = allowed_[word]; bits != 0; bits &= bits - 1) {
          const uint64_t slot = first + word * 64 + static_cast<uint64_t>(std::countr_zero(bits));
          candidates_.push_back({static_cast<Slot>(slot)});
        }
      }
      optional_count = terms_.size();
    }
  }
  if (optional_count < terms_.size()) {
    // Beyond the window, the non-essential terms stay non-essential only as far as the bounds are
    // valid.
    const uint64_t reached = Accumulate(first, optional_count);
    next = optional_count == 0 ? reached : std::min(reached, until);
  }
  SearchTrace::AddCompared(candidates_.size());
  Complete(optional_count);
  for (const Candidate& candidate : candidates_) {
    if (candidate.has_term && !IsHopeless(candidate.sum)) Offer(candidate);
  }
  return next;
}

uint64_t SparseSearcher::LookAhead(uint64_t first) {
  uint64_t until = PostingCursor::kEnd;
  double greatest_sum = 0;
  for (Term& term : terms_) {
    term.cursor.GoTo(static_cast<Slot>(first));
    const PostingCursor::Outlook outlook = term.cursor.LookUpTo(first + kWindow);
    until = std::min(until, outlook.until);
    term.block_count = outlook.block_count;
    const double a = term.weight * double{outlook.weight_min};
    const double b = term.weight * double{outlook.weight_max};
    term.most = std::max({a, b, 0.0});
    greatest_sum += std::max(std::abs(a), std::abs(b));
  }
  // Four times the error bound of n additions (Higham, "Accuracy and Stability of Numerical
  // Algorithms", section 4.2). This covers the difference between two sums, and bounds that are
  // added and later subtracted.
  error_ = 2 * greatest_sum * static_cast<double>(terms_.size() + 1) *
           std::numeric_limits<double>::epsilon();
  SetHopeless();
  if (best_.size() < options_.k) return until;
  std::sort(terms_.begin(), terms_.end(),
            [](const Term& a, const Term& b) { return a.most < b.most; });
  return until;
}

size_t SparseSearcher::CountOptional() const {
  double sum = 0;
  size_t count = 0;
  for (; count < terms_.size(); ++count) {
    sum += terms_[count].most;
    if (!IsHopeless(sum)) break;
  }
  return count;
}

uint64_t SparseSearcher::ListAllowed(uint64_t first) {
  allowed_.fill(0);
  uint64_t count = 0;
  for (; next_allowed_.has_value && next_allowed_.current_value < first + kWindow;
       roaring_advance_uint32_iterator(&next_allowed_)) {
    const uint64_t place = next_allowed_.current_value - first;
    allowed_[place / 64] |= uint64_t{1} << (place % 64);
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
    next = std::min(next, term.cursor.VisitUpTo(first + kWindow, [&](const Posting& posting) {
      const uint64_t place = posting.slot - first;
      sums_[place] += weight * double{posting.weight};
      met_[place / 64] |= uint64_t{1} << (place % 64);
    }));
  }
  double rest = 0;
  for (size_t i = 0; i < from; ++i) rest += terms_[i].most;
  candidates_.clear();
  for (size_t word = 0; word < met_.size(); ++word) {
    const uint64_t wanted = options_.filter_slots != nullptr ? allowed_[word] : ~uint64_t{0};
    for (uint64_t bits = std::exchange(met_[word], 0); bits != 0; bits &= bits - 1) {
      const auto bit = static_cast<uint64_t>(std::countr_zero(bits));
      const uint64_t place = word * 64 + bit;
      const double sum = std::exchange(sums_[place], 0);
      if (!(wanted >> bit & 1) || IsHopeless(sum + rest)) continue;
      candidates_.push_back({static_cast<Slot>(first + place), true, sum});
    }
  }
  return next;
}

void SparseSearcher::Complete(size_t count) {
  double rest = 0;
  for (size_t i = 0; i < count; ++i) rest += terms_[i].most;
  // Process the terms with the highest bounds first, to prune candidates early.
  for (size_t i = count; i-- > 0 && !candidates_.empty();) {
    if (!ChargeWork(candidates_.size() * work::kStep)) return candidates_.clear();
    Term& term = terms_[i];
    rest -= term.most;
    size_t kept = 0;
    for (Candidate& candidate : candidates_) {
      const Posting* const posting = term.cursor.Find(candidate.slot);
      if (posting != nullptr) {
        candidate.sum += term.weight * double{posting->weight};
        candidate.has_term = true;
      }
      if (!IsHopeless(candidate.sum + rest)) candidates_[kept++] = candidate;
    }
    candidates_.resize(kept);
  }
}

// A sum that rounds to less than the worst hit's score can neither beat nor tie it.
void SparseSearcher::SetHopeless() {
  if (best_.size() < options_.k) {
    hopeless_below_ = -kInfinity;
    return;
  }
  const float score = order_.Score(best_.front());
  const float below = std::nextafter(score, -std::numeric_limits<float>::infinity());
  hopeless_below_ = std::midpoint(double{score}, double{below}) - error_;
}

void SparseSearcher::Offer(const Candidate& candidate) {
  if (!core_.IsThere(candidate.slot, moment_)) return;
  float score = SparseScore(candidate.sum - error_);
  if (score != SparseScore(candidate.sum + error_)) score = SparseScore(SumInOrder(candidate.slot));
  const Hit hit{candidate.slot, -score, core_.State(candidate.slot).label};
  if (!order_.IsWanted(hit)) return;
  const bool is_full = best_.size() == options_.k;
  if (is_full && !order_(hit, best_.front())) return;
  if (options_.filter && !options_.filter(candidate.slot)) return;
  if (is_full) {
    std::pop_heap(best_.begin(), best_.end(), order_);
    best_.pop_back();
  }
  best_.push_back(hit);
  std::push_heap(best_.begin(), best_.end(), order_);
  SetHopeless();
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
