#include "worker/recall_monitor.h"

#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/budget.h"
#include "base/random.h"
#include "shard/read/shard_reader.h"

namespace vectron::worker {
namespace {

using Hit = SearchQuery::Hit;

// An exact search delays the reclamation of memory, and the closing of its shard.
constexpr std::chrono::seconds kExactSearchTimeMax{10};

bool IsApproximateFirstPage(const SearchQuery& query) {
  constexpr uint32_t kHitCountMax = 1'000;
  return !query.params.exact() && !query.vector.empty() && query.indices.empty() &&
         !query.examples.has_value() && !query.after.has_value() && query.offset == 0 &&
         query.k <= kHitCountMax;
}

// Returns, for each rank in one of `shard_count` shards, the probability that the point of that
// rank is among the best `k` of all shards. Points are spread by hash, so the number of those that
// a shard holds is binomial.
std::vector<double> WeightsOfRanks(uint32_t k, uint32_t shard_count) {
  std::vector<double> weights(k, 1);
  if (shard_count == 1) return weights;
  const double p = 1.0 / shard_count;
  double exactly = std::pow(1 - p, k);  // The probability that the shard holds `rank` of them.
  double more = 1;
  for (uint32_t rank = 0; rank < k; ++rank) {
    more -= exactly;
    weights[rank] = std::max(more, 0.0);
    exactly *= (k - rank) / (rank + 1.0) * p / (1 - p);
  }
  return weights;
}

std::vector<Hit> ToHits(const std::vector<ScoredRecord>& records) {
  std::vector<Hit> hits;
  for (const ScoredRecord& record : records) hits.push_back({record.score, record.record.id});
  return hits;
}

// Returns the hits whose points exist and have not been written since `index`.
StatusOr<std::vector<Hit>> UnchangedSince(const shard::Shard& shard, std::vector<Hit> hits,
                                          LogIndex index) {
  std::vector<PointId> ids;
  for (const Hit& hit : hits) ids.push_back(hit.id);
  VECTRON_ASSIGN_OR_RETURN(
      const std::vector<Record> records,
      shard::ReadOnce(shard, [&](shard::ShardReader& reader) { return reader.Get(ids, {}, {}); }));
  absl::flat_hash_set<PointId> unchanged;
  for (const Record& record : records) {
    if (record.version <= index.value()) unchanged.insert(record.id);
  }
  std::erase_if(hits, [&](const Hit& hit) { return !unchanged.contains(hit.id); });
  return hits;
}

prometheus::Family<prometheus::Counter>& AddRecallCounter(MetricsRegistry* registry,
                                                          const char* name, const char* help) {
  return prometheus::BuildCounter().Name(name).Help(help).Register(*registry);
}

}  // namespace

RecallScore ScoreRecall(std::span<const Hit> exact, std::vector<Hit> found, uint32_t k,
                        uint32_t shard_count) {
  const std::vector<double> weights = WeightsOfRanks(k, shard_count);
  RecallScore score;
  for (size_t rank = 0; rank < exact.size(); ++rank) {
    score.expected += weights[rank];
    // Any point with the same score is as good, but can stand in only once. The id decides if the
    // search has returned approximate scores. Do not recompute them with a filter of ids: a shard's
    // first filter builds its payload indexes, and writes wait for that.
    const auto match = std::find_if(found.begin(), found.end(), [&](const Hit& hit) {
      return hit.score == exact[rank].score || hit.id == exact[rank].id;
    });
    if (match == found.end()) continue;
    found.erase(match);
    score.found += weights[rank];
  }
  return score;
}

RecallMonitor::RecallMonitor(Runtime* runtime, const ShardTable* table, MetricsRegistry* registry,
                             int cpu_percent)
    : runtime_(*runtime),
      table_(*table),
      cpu_percent_(cpu_percent),
      samples_(AddRecallCounter(registry, "vectron_recall_samples_total",
                                "Searches that were repeated exactly, by collection.")),
      expected_(AddRecallCounter(registry, "vectron_recall_expected_hits_total",
                                 "Exact nearest neighbors of the sampled searches.")),
      found_(AddRecallCounter(registry, "vectron_recall_found_hits_total",
                              "Exact nearest neighbors that the sampled searches had found.")) {
  Report(CollectionMetrics<Series>::kOthers, {});  // So that the metrics exist from the start.
  if (cpu_percent == 0) return;
  task_.emplace(runtime,
                PeriodicTask::Options{.name = "recall",
                                      .period = std::chrono::seconds(1),
                                      .priority = ThreadPriority::kBackground},
                [this] { Run(); });
}

void RecallMonitor::Stop() {
  is_stopping_ = true;
  task_.reset();
}

void RecallMonitor::Offer(const Observation& search, LogIndex read_index,
                          const std::vector<ScoredRecord>& hits) {
  if (!is_due_.load(std::memory_order_relaxed) || !IsApproximateFirstPage(*search.query)) return;
  // Reservoir sampling (Vitter's Algorithm R). The first search after a pause would not do: it is
  // never the second one of a request or of a burst.
  const uint64_t count = ++offer_count_;
  if (Random(seed_ + count).Below(count) != 0) return;
  Sample sample{search.shard,       *search.query,           std::string(search.tenant),
                search.shard_count, search.requested_effort, read_index,
                ToHits(hits)};
  MutexLock lock(mutex_);
  sample_ = std::move(sample);
}

void RecallMonitor::Run() {
  tuner_.Expire(runtime_.Now());
  is_due_ = false;
  offer_count_ = 0;
  seed_ = runtime_.NewSeed();
  std::optional<Sample> sample;
  {
    MutexLock lock(mutex_);
    sample.swap(sample_);
  }
  if (const HostedShardPtr hosted = sample.has_value() ? table_.Find(sample->shard) : nullptr) {
    const TimePoint begin = runtime_.Now();
    Measure(*hosted, *sample);
    // The elapsed time is an upper bound of the CPU time, so a busy node takes fewer samples.
    pause_end_ = begin + (runtime_.Now() - begin) * 100 / cpu_percent_;
  }
  is_due_ = runtime_.Now() >= pause_end_;
}

void RecallMonitor::Measure(const HostedShard& hosted, const Sample& sample) {
  Budget budget({.clock = &runtime_,
                 .deadline = runtime_.Now() + kExactSearchTimeMax,
                 .cancelled = &is_stopping_});
  const StatusOr<RecallScore> score =
      RunWithBudget(&budget, [&] { return Evaluate(*hosted.shard, sample); });
  if (!score.ok() || score->expected == 0) return;
  Report(hosted.collection->name, *score);
  // No effort makes up for the errors of estimated scores.
  if (sample.query.params.skip_rescoring()) return;
  tuner_.Record({sample.shard, sample.query.vector_name, sample.tenant}, sample.requested_effort,
                score->found / score->expected, runtime_.Now());
}

StatusOr<RecallScore> RecallMonitor::Evaluate(const shard::Shard& shard, const Sample& sample) {
  const uint32_t k = sample.query.k;
  SearchQuery reference = sample.query;
  reference.params.set_exact(true);
  reference.params.clear_skip_rescoring();
  const shard::ReadLimits limits{.effort = sample.requested_effort.Reference(k),
                                 .tenant = sample.tenant};
  VECTRON_ASSIGN_OR_RETURN(const std::vector<ScoredRecord> nearest,
                           shard::ReadOnce(shard, [&](shard::ShardReader& reader) {
                             return reader.Search(reference, {}, limits, nullptr);
                           }));
  VECTRON_ASSIGN_OR_RETURN(const std::vector<Hit> exact,
                           UnchangedSince(shard, ToHits(nearest), sample.read_index));
  VECTRON_ASSIGN_OR_RETURN(std::vector<Hit> found,
                           UnchangedSince(shard, sample.hits, sample.read_index));
  // A hit that has been written since may rightly have taken the place of an exact one.
  const size_t changed_count = sample.hits.size() - found.size();
  const size_t count = std::min(exact.size(), k - std::min<size_t>(k, changed_count));
  return ScoreRecall(std::span(exact).first(count), std::move(found), k, sample.shard_count);
}

void RecallMonitor::Report(std::string_view collection, RecallScore score) {
  series_.Update(collection, runtime_.Now(), [&](const std::string& label, Series* series) {
    if (series->samples == nullptr) {
      *series = {AddOwned(&samples_, {{"collection", label}}),
                 AddOwned(&expected_, {{"collection", label}}),
                 AddOwned(&found_, {{"collection", label}})};
    }
    if (score.expected > 0) series->samples->Increment();
    series->expected->Increment(score.expected);
    series->found->Increment(score.found);
  });
}

}  // namespace vectron::worker
