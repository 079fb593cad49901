#include "worker/recall_tuner.h"

#include <algorithm>
#include <bit>
#include <cmath>

namespace vectron::worker {
namespace {

// With fewer samples, a class gets the starting ef.
constexpr double kTrustedWeight = 32;
// With this many, the standard error at a recall of 0.95 is about 0.006.
constexpr double kLearnedWeight = 300;
constexpr double kWeightMax = 1'000;
// Samples lose a factor of e in weight when this share of the vectors is written or deleted.
constexpr double kFadingShare = 0.25;
constexpr size_t kQueryHashesMax = 256;
constexpr size_t kClassCountMax = 2'048;

// The starting curve has a recall of 1 - (base / ef) ^ exponent.
constexpr double kStartingExponent = 4.0 / 3;
double StartingBase(bool is_ivf) { return is_ivf ? 20 : 12; }

double StartingEf(double target, bool is_ivf) {
  return StartingBase(is_ivf) * std::pow(std::max(1 - target, 1e-4), -1 / kStartingExponent);
}

bool Contains(const std::vector<uint32_t>& hashes, uint64_t hash) {
  return std::find(hashes.begin(), hashes.end(), static_cast<uint32_t>(hash)) != hashes.end();
}

}  // namespace

uint32_t RecallTuner::EfOfRung(size_t rung) {
  return static_cast<uint32_t>(std::lround(4 * std::exp2(static_cast<double>(rung) / 2)));
}

RecallTuner::Curve RecallTuner::StartingCurve(bool is_ivf) {
  Curve recalls;
  for (size_t rung = 0; rung < kRungCount; ++rung) {
    recalls[rung] =
        std::max(0.0, 1 - std::pow(StartingBase(is_ivf) / EfOfRung(rung), kStartingExponent));
  }
  return recalls;
}

// Within a class, k and the selectivity of the filter differ by less than a factor of 2 and of 8.
RecallTuner::Key RecallTuner::KeyOf(const Search& search) {
  const shard::DenseSearchFacts& facts = search.facts;
  const auto rarity = static_cast<int>(
      std::bit_width(facts.vector_count / std::max<uint64_t>(facts.matching_count, 1)));
  return {search.shard.value(),
          search.field,
          search.client.value(),
          search.tenant,
          static_cast<int>(std::bit_width(search.k)),
          (rarity + 1) / 3,
          facts.index_hash};
}

double RecallTuner::WeightOf(const Class& known, const shard::DenseSearchFacts& now) {
  const auto difference = [](uint64_t a, uint64_t b) { return std::max(a, b) - std::min(a, b); };
  const uint64_t changed = std::max(difference(now.written_count, known.facts.written_count),
                                    difference(now.vector_count, known.facts.vector_count));
  const uint64_t count =
      std::max<uint64_t>(std::min(now.vector_count, known.facts.vector_count), 1);
  return known.weight *
         std::exp(-static_cast<double>(changed) / static_cast<double>(count) / kFadingShare);
}

RecallTuner::Advice RecallTuner::Advise(const Search& search, double target) {
  const double ef_max = EfOfRung(kRungCount - 1);
  Advice advice{static_cast<uint32_t>(std::min(StartingEf(target, search.facts.is_ivf), ef_max)),
                /*is_new=*/true, /*is_learning=*/true};
  const Key key = KeyOf(search);
  MutexLock lock(mutex_);
  const auto found = classes_.find(key);
  if (found == classes_.end()) return advice;
  Class& known = found->second;
  known.used_at = ++use_count_;
  const double weight = WeightOf(known, search.facts);
  advice.is_new = weight < kTrustedWeight / 2 && known.weight >= kTrustedWeight;
  advice.is_new |= !Contains(known.query_hashes, search.query_hash);
  advice.is_learning = weight < kLearnedWeight;
  if (weight < kTrustedWeight) return advice;

  double below = 0;  // The recall that the previous rung can be trusted to reach.
  for (size_t rung = 0; rung < kRungCount; ++rung) {
    const double mean = known.means[rung];
    // Samples that are all perfect may only have been lucky, so add one that is not.
    const double variance = std::max(0.0, known.mean_squares[rung] - mean * mean) + 0.1 / weight;
    const double trusted = mean - std::sqrt(variance / weight);
    if (trusted >= target) {
      const double back = rung == 0 ? 0 : (trusted - target) / (trusted - below);
      advice.ef = static_cast<uint32_t>(std::ceil(EfOfRung(rung) * std::exp2(-back / 2)));
      return advice;
    }
    below = trusted;
  }
  // The samples are too few to vouch for so high a target.
  for (size_t rung = 0; rung + 1 < kRungCount; ++rung) {
    if (known.means[rung] < 1 - 1e-9) advice.ef = std::max(advice.ef, EfOfRung(rung + 1));
  }
  return advice;
}

void RecallTuner::Evict() {
  const auto client_of = [](const auto& entry) { return std::get<2>(entry.first); };
  absl::flat_hash_map<uint64_t, int> counts;
  for (const auto& entry : classes_) ++counts[client_of(entry)];
  const auto rank_of = [&](const auto& entry) {
    return std::pair(-counts[client_of(entry)], entry.second.used_at);
  };
  classes_.erase(std::min_element(classes_.begin(), classes_.end(),
                                  [&](auto& a, auto& b) { return rank_of(a) < rank_of(b); }));
}

void RecallTuner::Record(const Search& search, const Curve& recalls) {
  const Key key = KeyOf(search);
  MutexLock lock(mutex_);
  if (classes_.size() >= kClassCountMax && !classes_.contains(key)) Evict();
  Class& known = classes_[key];
  const double weight = WeightOf(known, search.facts);
  // The same query has another answer once the data has changed.
  if (weight < known.weight / 2) known.query_hashes.clear();
  if (Contains(known.query_hashes, search.query_hash)) return;
  if (known.query_hashes.size() == kQueryHashesMax)
    known.query_hashes.erase(known.query_hashes.begin());
  known.query_hashes.push_back(static_cast<uint32_t>(search.query_hash));
  known.weight = std::min(weight + 1, kWeightMax);
  known.facts = search.facts;
  known.used_at = ++use_count_;
  for (size_t rung = 0; rung < kRungCount; ++rung) {
    known.means[rung] += (recalls[rung] - known.means[rung]) / known.weight;
    known.mean_squares[rung] +=
        (recalls[rung] * recalls[rung] - known.mean_squares[rung]) / known.weight;
  }
}

}  // namespace vectron::worker
