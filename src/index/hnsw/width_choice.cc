#include "index/hnsw/width_choice.h"

#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <bit>
#include <vector>

#include "base/logging.h"
#include "base/random.h"
#include "index/hnsw/graph/candidate_pool.h"

namespace vectron::index {
namespace {

constexpr uint32_t kLowBitWidths[] = {4, 2, 1};
constexpr size_t kJudgedQueryCount = 128;
constexpr size_t kJudgedK = 10;
// A query whose search would rescore this many neighbors is in a cluster that the codes cannot
// resolve. The beam of a search is hardly wider, so it would also lose recall.
constexpr size_t kUnresolvedReadCount = 96;
constexpr size_t kNeighborCount = kUnresolvedReadCount * 4 / 3;
constexpr double kUnresolvedShareMax = 0.04;
// A graph search compares a few thousand codes, and mostly waits for their cache lines. Saving two
// lines of each pays for reading the hits from the page cache, and each line for further reads. The
// values allow for real queries, which rescore about half as much again as stored vectors do.
constexpr double kSavedCacheLinesMin = 2;
constexpr double kReadsPerCacheLine = 1.5;
// With more candidates than this within the codes' error, the graph itself gets worse.
constexpr double kReadCountMax = 32;
// The width in use stays unless it exceeds its limits by this factor, so that it does not flap.
constexpr double kKeptWidthSlack = 1.25;

// A stored vector, and the nearest others by their codes.
struct JudgedQuery {
  uint64_t fingerprint = 0;
  std::vector<float> vector;
  PreparedQuery prepared;
  CandidatePool nearest;
};

// What searches would rescore with one width.
struct RescoringCost {
  RabitqQuantizer quantizer;
  double read_count = 0;
  double unresolved_count = 0;
};

bool IsLiveOriginal(const Graph& graph, Slot slot) {
  return (graph.State(slot) & (Graph::kOccupied | Graph::kDead | Graph::kDuplicate)) ==
         Graph::kOccupied;
}

// Fills JudgedQuery::nearest. All queries share one pass, so that each code is fetched once.
void FindNearest(const Scorer& scorer, const Graph& graph, uint64_t slot_count,
                 std::span<JudgedQuery> queries) {
  const size_t block_size = std::max<size_t>((128 << 10) / scorer.row_bytes(), 1);
  std::vector<Slot> slots;
  std::vector<const std::byte*> rows;
  std::vector<float> distances(block_size);
  for (uint64_t next = 0; next < slot_count; slots.clear(), rows.clear()) {
    for (; next < slot_count && slots.size() < block_size; ++next) {
      if (!IsLiveOriginal(graph, static_cast<Slot>(next))) continue;
      slots.push_back(static_cast<Slot>(next));
      rows.push_back(scorer.Row(slots.back()));
    }
    for (JudgedQuery& query : queries) {
      scorer.Distances(query.prepared, rows.data(), rows.size(), distances.data());
      for (size_t i = 0; i < slots.size(); ++i) query.nearest.Insert(distances[i], slots[i]);
    }
  }
}

// Adds what a search for `query` would rescore to `costs`. Returns false if it has too few
// neighbors. Equal vectors count once, because no width tells them apart.
bool AddCosts(const VectorSpace& space, const JudgedQuery& query, std::span<RescoringCost> costs) {
  const size_t dimension = space.dimension();
  PreparedQuery prepared;
  space.Prepare(query.vector.data(), &prepared);
  absl::flat_hash_set<uint64_t> seen = {query.fingerprint};
  std::vector<std::vector<float>> neighbors;
  std::vector<float> distances;
  std::vector<float> vector(dimension);
  for (size_t i = 0; i < query.nearest.size(); ++i) {
    const Slot slot = query.nearest[i].slot;
    if (!seen.insert(space.vectors().fingerprint(slot)).second ||
        !space.vectors().TryCopy(slot, vector.data())) {
      continue;
    }
    const auto* const row = reinterpret_cast<const std::byte*>(vector.data());
    space.FloatDistances(prepared, &row, 1, &distances.emplace_back());
    space.Normalize(vector.data(), neighbors.emplace_back(dimension).data());
  }
  if (neighbors.size() <= kJudgedK) return false;
  std::nth_element(distances.begin(), distances.begin() + kJudgedK - 1, distances.end());
  space.Normalize(query.vector.data(), vector.data());
  for (RescoringCost& cost : costs) {
    const RabitqQuantizer& quantizer = cost.quantizer;
    quantizer.Prepare(vector.data(), &prepared);
    std::vector<uint8_t> code(quantizer.padded_bytes());
    const auto* const row = reinterpret_cast<const std::byte*>(code.data());
    size_t count = 0;
    for (const std::vector<float>& neighbor : neighbors) {
      quantizer.Encode(neighbor.data(), code.data());
      float estimate = 0;
      quantizer.Distances(prepared, &row, 1, &estimate);
      count += quantizer.ZScore(prepared, code.data(), distances[kJudgedK - 1], estimate) <=
               RabitqQuantizer::kRescoredZScoreMax;
    }
    cost.read_count += static_cast<double>(count);
    cost.unresolved_count += count >= kUnresolvedReadCount ? 1 : 0;
  }
  return true;
}

}  // namespace

WidthChoice::WidthChoice(const HnswOptions& options, const VectorSpace& space, const Graph& graph,
                         EpochManager& epochs)
    : options_(options),
      space_(space),
      graph_(graph),
      epochs_(epochs),
      is_automatic_(options.quantization == Quantization::kAuto),
      suitable_bits_(is_automatic_ ? 0
                                   : BitsPerDimension(EffectiveQuantization(
                                         options.quantization, options.metric, options.dimension))),
      bits_max_(is_automatic_ ? options.bits_max : 8) {}

double WidthChoice::SavedCacheLines(uint32_t bits) const {
  const auto bytes_of = [this](uint32_t width) {
    return CodeBytes(QuantizationOfBits(width), options_.metric, options_.dimension);
  };
  return (static_cast<double>(bytes_of(8)) - static_cast<double>(bytes_of(bits))) / 64;
}

bool WidthChoice::CanGain() const { return SavedCacheLines(4) >= kSavedCacheLinesMin; }

WidthChoice::State WidthChoice::Describe(const CodeSet* codes) const {
  const uint32_t suitable_bits = is_judged() ? +suitable_bits_ : 8;
  State state{.bits = codes != nullptr ? codes->bits() : bits()};
  if (state.bits == bits_max_ && state.bits < suitable_bits) state.wider_bits = 2 * state.bits;
  if (bits_max_ < suitable_bits && state.bits <= bits_max_) {
    state.reason = "exceeds_memory";
  } else if (codes != nullptr && codes->lossless) {
    state.reason = "lossless";
  } else if (!CanGain()) {
    state.reason = "no_gain";
  } else {
    state.reason = is_judged() ? "keeps_recall" : "small_field";
  }
  return state;
}

bool WidthChoice::IsJudgementDue(const CodeSet& codes, uint64_t live_count) const {
  // More than this share of recent insertions have found the codes too coarse.
  constexpr double kDriftedFallbackRate = 0.25;
  if (!is_automatic_ || codes.lossless || !CanGain()) return false;
  if (!is_judged()) {
    const double share = options_.collection_share != nullptr ? +*options_.collection_share : 1;
    return live_count > kNeighborCount &&
           static_cast<double>(live_count * options_.dimension) >=
               share * static_cast<double>(options_.narrowed_bytes_min);
  }
  const uint64_t changed_count = changed_count_;
  const uint64_t count = std::min<uint64_t>(judged_count_, live_count);
  // `judged_count_` starts over when the index is loaded, but powers of two do not.
  return std::bit_width(live_count) > std::bit_width(judged_count_.load()) ||
         changed_count > std::max<uint64_t>(count, kNeighborCount) ||
         (changed_count > std::max<uint64_t>(count / 16, kNeighborCount) &&
          codes.rabitq != nullptr && codes.fallback_tracker.fallback_rate() > kDriftedFallbackRate);
}

void WidthChoice::Judge(const CodeSet& codes, uint64_t live_count, uint64_t slot_count) {
  judged_count_ = live_count;
  changed_count_ = 0;
  const Scorer scorer(space_, &codes, /*read_error=*/nullptr);
  std::vector<JudgedQuery> queries;
  queries.reserve(kJudgedQueryCount);
  Random random(slot_count);
  for (uint64_t i = 0; i < kJudgedQueryCount; ++i) {
    // The sample is stratified, so that it covers all phases of a sorted load.
    const uint64_t end = slot_count * (i + 1) / kJudgedQueryCount;
    uint64_t slot = (slot_count * i + random.Below(slot_count)) / kJudgedQueryCount;
    while (slot < end && !IsLiveOriginal(graph_, static_cast<Slot>(slot))) ++slot;
    std::vector<float> vector(space_.dimension());
    const EpochManager::Guard guard = epochs_.Enter();
    if (slot == end || !space_.vectors().TryCopy(static_cast<Slot>(slot), vector.data())) continue;
    JudgedQuery& query = queries.emplace_back(JudgedQuery{
        space_.vectors().fingerprint(static_cast<Slot>(slot)), std::move(vector), {}, {}});
    scorer.Prepare(query.vector.data(), &query.prepared);
    query.nearest.Reset(kNeighborCount);
  }
  FindNearest(scorer, graph_, slot_count, queries);

  std::vector<RescoringCost> costs;
  for (const uint32_t bits : kLowBitWidths) {
    if (queries.empty()) break;
    const auto read = [&](size_t i, float* row) {
      space_.Normalize(queries[i].vector.data(), row);
    };
    costs.push_back({RabitqQuantizer::Train(space_.metric(), space_.dimension(), bits,
                                            queries.size(), read, space_.kernels())});
  }
  double count = 0;
  for (const JudgedQuery& query : queries) {
    const EpochManager::Guard guard = epochs_.Enter();
    count += AddCosts(space_, query, costs) ? 1 : 0;
  }
  uint32_t chosen_bits = 8;
  for (const RescoringCost& cost : costs) {
    const uint32_t bits = cost.quantizer.bits();
    const double allowed = count * (bits == suitable_bits_ ? kKeptWidthSlack : 1);
    const double read_count_max =
        std::min(kJudgedK + 1 + kReadsPerCacheLine * SavedCacheLines(bits), kReadCountMax);
    VECTRON_LOG_DEBUG(
        "among {} vectors of {} bits, {} searches would rescore {}, and {} of them too many",
        live_count, bits, count, cost.read_count, cost.unresolved_count);
    if (count > 0 && cost.read_count <= allowed * read_count_max &&
        cost.unresolved_count <= allowed * kUnresolvedShareMax) {
      chosen_bits = bits;
    }
  }
  suitable_bits_ = chosen_bits;
}

uint16_t WidthChoice::ChangedShare(uint64_t live_count) const {
  if (!is_automatic_ || live_count == 0) return 0;
  return static_cast<uint16_t>(
      (std::min<uint64_t>(changed_count_, live_count) * UINT16_MAX + live_count - 1) / live_count);
}

void WidthChoice::Restore(uint32_t saved_bits, uint32_t suitable_bits, uint16_t changed_share,
                          uint64_t live_count) {
  if (!is_automatic_) return;
  suitable_bits_ = suitable_bits;
  changed_count_ = live_count * changed_share / UINT16_MAX;
  judged_count_ = live_count;
  // Wider codes wait until the node finds room for them.
  if (saved_bits < bits()) bits_max_ = saved_bits;
}

}  // namespace vectron::index
