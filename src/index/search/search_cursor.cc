#include "index/search/search_cursor.h"

#include <algorithm>

namespace vectron::index {
namespace {

constexpr size_t kInitialK = 16;
constexpr size_t kMaxK = size_t{1} << 31;

}  // namespace

StatusOr<std::vector<Hit>> SearchCursor::Next(size_t count) {
  while (pending_hits_.size() - next_ < count && !exhausted_) {
    const size_t needed = returned_labels_.size() + std::min(count, size_t{kMaxK});
    VECTRON_RETURN_IF_ERROR(SearchWithK(std::max({needed, 2 * last_k_, kInitialK})));
  }
  std::vector<Hit> hits;
  for (; hits.size() < count && next_ < pending_hits_.size(); ++next_) {
    hits.push_back(pending_hits_[next_]);
    returned_labels_.insert(pending_hits_[next_].label);
  }
  return hits;
}

Status SearchCursor::SearchWithK(size_t k) {
  SearchOptions options = options_;
  options.k = static_cast<uint32_t>(std::min<size_t>(k, kMaxK));
  // Keep ef well above k, so that recall is as good for the last hits as for the first.
  options.ef = std::max(options.ef, options.k / 2 * 3);
  VECTRON_ASSIGN_OR_RETURN(std::vector<Hit> hits, index_.Search(query_, options));
  last_k_ = k;
  exhausted_ = hits.size() < options.k;
  absl::flat_hash_set<uint64_t> seen = returned_labels_;
  std::erase_if(hits, [&](const Hit& hit) { return !seen.insert(hit.label).second; });
  pending_hits_ = std::move(hits);
  next_ = 0;
  return OkStatus();
}

}  // namespace vectron::index
