#include "concurrent_searcher.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "base/check.h"
#include "stopwatch.h"

namespace vectron::bench {
namespace {

// Recall is measured only once per this many searches, because it takes two brute-force searches.
constexpr size_t kCheckInterval = 256;

double Percentile(std::vector<double> seconds, double fraction) {
  if (seconds.empty()) return std::nan("");
  std::sort(seconds.begin(), seconds.end());
  return seconds[static_cast<size_t>(fraction * static_cast<double>(seconds.size() - 1))];
}

}  // namespace

ConcurrentSearcher::ConcurrentSearcher(const index::VectorIndex& index,
                                       const std::vector<std::vector<float>>& queries, uint32_t ef)
    : index_(index), queries_(queries), ef_(ef), thread_("search", ThreadPriority::kNormal, [this] {
        for (size_t i = 0; !stop_; ++i) {
          if (i % kCheckInterval == 0) CheckRecall(i / kCheckInterval);
          TimeSearch(i);
        }
      }) {}

ConcurrentSearcher::~ConcurrentSearcher() {
  if (!stop_) Stop();
}

void ConcurrentSearcher::Stop() {
  stop_ = true;
  thread_.Join();
}

std::vector<index::Hit> ConcurrentSearcher::Search(size_t i, bool exact) const {
  index::SearchOptions options;
  options.ef = ef_;
  options.exact = exact;
  auto hits = index_.Search(queries_[i % queries_.size()], options);
  VECTRON_CHECK_OK(hits);
  return std::move(hits).value();
}

void ConcurrentSearcher::TimeSearch(size_t i) {
  const double wall_start = Seconds(ClockType::kWall);
  const double cpu_start = Seconds(ClockType::kThread);
  Search(i, false);
  cpu_seconds_.push_back(Seconds(ClockType::kThread) - cpu_start);
  wall_seconds_.push_back(Seconds(ClockType::kWall) - wall_start);
}

void ConcurrentSearcher::CheckRecall(size_t i) {
  // The index is changing, so the ground truth is limited to the vectors that an exact search
  // returns both before and after the approximate search.
  const auto before = Search(i, /*exact=*/true);
  const auto hits = Search(i, /*exact=*/false);
  const auto after = Search(i, /*exact=*/true);
  const bool has_too_few_hits = hits.empty() || hits.size() < after.size();
  const float farthest =
      has_too_few_hits ? std::numeric_limits<float>::infinity() : hits.back().distance;
  for (const index::Hit& hit : before) {
    if (std::find(after.begin(), after.end(), hit) == after.end()) continue;
    if (hit.distance > farthest) continue;
    ++expected_count_;
    found_count_ += std::find(hits.begin(), hits.end(), hit) != hits.end();
  }
}

double ConcurrentSearcher::recall() const {
  return static_cast<double>(found_count_) / static_cast<double>(expected_count_);
}

std::string ConcurrentSearcher::Summary() const {
  const auto microseconds = [](const std::vector<double>& seconds, double fraction) {
    return Percentile(seconds, fraction) * 1e6;
  };
  return fmt::format(
      "{} searches; CPU us: p50 {:.0f}, p99 {:.0f}; wall us: p50 {:.0f}, p99 {:.0f}; recall@10 "
      "{:.4f} over {} neighbors",
      cpu_seconds_.size(), microseconds(cpu_seconds_, 0.5), microseconds(cpu_seconds_, 0.99),
      microseconds(wall_seconds_, 0.5), microseconds(wall_seconds_, 0.99), recall(),
      expected_count_);
}

}  // namespace vectron::bench
