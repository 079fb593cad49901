#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <roaring/roaring.hh>
#include <utility>

#include "base/budget.h"
#include "index/common/example_search.h"
#include "index/hnsw/hnsw.h"

namespace vectron::index {
namespace {

class GraphExampleIndex final : public ExampleIndex {
 public:
  // If `exact` is not null, this one ranks by low-bit codes.
  GraphExampleIndex(const Hnsw& index, const SearchOptions& options, const ExampleIndex* exact)
      : index_(index), options_(options), exact_(exact) {}

  Metric metric() const override { return index_.options().metric; }
  const char* plan() const override { return "hnsw_from_examples"; }
  bool ShouldScan() const override {
    const uint64_t count = std::min(options_.filter_count.value_or(UINT64_MAX), stats_.live_count);
    return count == 0 || IsSmallEnoughToScan(count, index_.options(), options_);
  }
  const ExampleIndex* exact() const override { return exact_; }

  StatusOr<std::vector<Hit>> Search(std::span<const float> query,
                                    const SearchOptions& options) const override {
    SearchOptions changed = options;
    if (exact_ != nullptr) changed.rescore = false;
    return index_.Search(query, changed);
  }

  Status Compare(std::span<const std::span<const float>> examples, const std::vector<Hit>* points,
                 DistancesVisitor visit) const override {
    // Allow for vectors that were added after the count was read.
    constexpr uint64_t kCountSlack = 1'024;
    SearchOptions all = options_;
    all.exact = exact_ == nullptr;
    if (exact_ != nullptr) all.filter_plan = FilterPlan::kScan;
    all.k = static_cast<uint32_t>(std::min(stats_.live_count + kCountSlack, kSlotsMax));
    all.after.reset();
    all.label_less = nullptr;
    Roaring slots;
    if (points != nullptr) {
      for (const Hit& point : *points) slots.add(point.slot);
      all.filter = nullptr;
      all.filter_slots = &slots.roaring;
      all.filter_count = all.k = static_cast<uint32_t>(points->size());
    }
    absl::flat_hash_map<Slot, size_t> index_of_slot;
    std::vector<Hit> found;
    std::vector<float> distances;         // One for each example, per candidate.
    std::vector<size_t> distance_counts;  // Number of distances computed per candidate.
    MemoryCharge memory;
    for (size_t i = 0; i < examples.size(); ++i) {
      VECTRON_ASSIGN_OR_RETURN(const std::vector<Hit> hits, Search(examples[i], all));
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(hits.size() * work::kLookup));
      if (i == 0) {
        VECTRON_RETURN_IF_ERROR(
            memory.Add(hits.size() * (kExampleCandidateBytes + examples.size() * sizeof(float))));
        found = hits;
        distances.resize(hits.size() * examples.size());
        distance_counts.resize(hits.size());
        for (size_t j = 0; j < hits.size(); ++j) index_of_slot.emplace(hits[j].slot, j);
      }
      for (const Hit& hit : hits) {
        const auto it = index_of_slot.find(hit.slot);
        // Skip vectors that were added or replaced since the first search.
        if (it == index_of_slot.end() || found[it->second].label != hit.label) continue;
        distances[it->second * examples.size() + i] = hit.distance;
        ++distance_counts[it->second];
      }
    }
    for (size_t i = 0; i < found.size(); ++i) {
      if (distance_counts[i] != examples.size()) continue;
      VECTRON_RETURN_IF_ERROR(
          visit(found[i], std::span(distances).subspan(i * examples.size(), examples.size())));
    }
    return OkStatus();
  }

  std::optional<std::vector<float>> VectorOf(const Hit& point) const override {
    StatusOr<std::vector<float>> vector = index_.GetVector(point.slot);
    return vector.ok() ? std::optional(*std::move(vector)) : std::nullopt;
  }
  std::optional<std::vector<float>> RandomVector(Random& random) const override {
    return VectorOf({static_cast<Slot>(random.Below(stats_.slot_count))});
  }

 private:
  const Hnsw& index_;
  const SearchOptions& options_;
  const ExampleIndex* const exact_;
  const SlotStats stats_ = index_.Stats();
};

}  // namespace

StatusOr<std::vector<ScoredHit>> Hnsw::SearchByExamples(const ExampleQuery& query,
                                                        const SearchOptions& options) const {
  const GraphExampleIndex exact(*this, options, nullptr);
  // If exact scores take disk reads, candidates are found and ranked with low-bit codes first. A
  // cursor needs exact scores.
  if (HasVectorsInMemory() || core_.codes.width().bits == 8 || options.exact ||
      options.ignore_codes || options.after.has_value()) {
    return index::SearchByExamples(exact, query, options);
  }
  return index::SearchByExamples(GraphExampleIndex(*this, options, &exact), query, options);
}

}  // namespace vectron::index
