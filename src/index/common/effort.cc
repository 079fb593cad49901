#include "index/common/effort.h"

#include <algorithm>
#include <cmath>

// The constants in this file were fitted to the data sets of ADR 97.

namespace vectron::index {
namespace {

// A search for fewer hits needs about the same effort as a search for this many.
constexpr size_t kEffectiveKMin = 10;

// A graph search of NarrowWidth misses this share of the neighbors. The share falls with this power
// of the width.
constexpr double kNarrowMissRate = 0.35;
constexpr double kMissRateExponent = 1.6;

double NarrowWidth(size_t k) {
  return std::sqrt(static_cast<double>(kEffectiveKMin * std::max(k, kEffectiveKMin)));
}

// Returns the share of the neighbors that a search may miss. It is never 0.
double MissRateOf(double recall) { return std::max(1 - recall, 1e-4); }

}  // namespace

uint32_t Effort::WidthOfRecall(size_t k) const {
  const double factor = std::pow(kNarrowMissRate / MissRateOf(recall), 1 / kMissRateExponent);
  return static_cast<uint32_t>(std::ceil(factor * NarrowWidth(k)));
}

double Effort::Recall(size_t k) const {
  if (recall != 0) return recall;
  // A graph search keeps a few more candidates than it returns, whatever its ef.
  const size_t width = std::max<size_t>(ef, std::max(k, kEffectiveKMin) + 5);
  const double factor = static_cast<double>(width) / NarrowWidth(k);
  return 1 - kNarrowMissRate * std::pow(factor, -kMissRateExponent);
}

Effort Effort::AtLeast(uint32_t width, size_t k) const {
  if (ef != 0) return {.ef = std::max(ef, width)};
  return {.recall = std::max(recall, Effort{.ef = width}.Recall(k))};
}

Effort Effort::Reference(size_t k) const {
  return {.ef = 8 * std::clamp<uint32_t>(Width(k), 128, 65'536), .is_reference = true};
}

StoppingRule::StoppingRule(double recall, size_t k) {
  // More than k candidates are watched, because a few would be late or early by chance.
  watched_count = 4 * std::max(k, kEffectiveKMin);
  const double late_share_max = 0.6 * std::pow(MissRateOf(recall), 0.35);
  late_count_max = static_cast<size_t>(late_share_max * static_cast<double>(watched_count));
}

}  // namespace vectron::index
