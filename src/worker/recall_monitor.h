#pragma once

#include <atomic>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/collection_metrics.h"
#include "base/mutex.h"
#include "base/periodic_task.h"
#include "base/runtime.h"
#include "worker/recall_tuner.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// The number of exact nearest neighbors, and how many of them a search has found. Each counts with
// the probability that it is among the results of the whole collection.
struct RecallScore {
  double expected = 0;
  double found = 0;
};
// Scores the hits that a search for `k` has `found` in one of `shard_count` shards. `exact` has at
// most k hits, best first.
RecallScore ScoreRecall(std::span<const SearchQuery::Hit> exact,
                        std::vector<SearchQuery::Hit> found, uint32_t k, uint32_t shard_count);

// Measures the recall of clients' searches by repeating a sample of them exactly (ADR 84). It draws
// one of a second's searches at random, and then pauses for as long as its CPU budget requires. The
// results go to the metrics and to a RecallTuner.
//
// Thread-safe. The exact searches run on its own thread, at background priority.
class RecallMonitor {
 public:
  // `cpu_percent` is the share of one core that it may use. With 0, it takes no samples.
  RecallMonitor(Runtime* runtime, const ShardTable* table, MetricsRegistry* registry,
                int cpu_percent);
  ~RecallMonitor() { Stop(); }

  // One search, while it runs.
  struct Observation {
    ShardId shard;
    const SearchQuery* query = nullptr;
    std::string_view tenant;
    uint32_t shard_count = 1;
    index::Effort requested_effort;
  };

  // Returns the effort with which to run the search. It is at least the requested one.
  index::Effort EffortOf(const Observation& search) const {
    return tuner_.Correct({search.shard, search.query->vector_name, search.tenant},
                          search.requested_effort);
  }
  // Reports a search that has found `hits` at `read_index`. Most calls only count it.
  void Offer(const Observation& search, LogIndex read_index, const std::vector<ScoredRecord>& hits);

  // Cancels the current exact search and waits for it. Call it from one thread only.
  void Stop();

 private:
  struct Sample {
    ShardId shard;
    SearchQuery query;
    std::string tenant;
    uint32_t shard_count = 1;
    index::Effort requested_effort;
    LogIndex read_index;
    std::vector<SearchQuery::Hit> hits;
  };
  struct Series {
    OwnedMetric<prometheus::Counter> samples;
    OwnedMetric<prometheus::Counter> expected;
    OwnedMetric<prometheus::Counter> found;
  };

  // Measures the sample that was drawn in the last period, if any.
  void Run();
  void Measure(const HostedShard& hosted, const Sample& sample);
  static StatusOr<RecallScore> Evaluate(const shard::Shard& shard, const Sample& sample);
  void Report(std::string_view collection, RecallScore score);

  Runtime& runtime_;
  const ShardTable& table_;
  const int cpu_percent_;
  prometheus::Family<prometheus::Counter>& samples_;
  prometheus::Family<prometheus::Counter>& expected_;
  prometheus::Family<prometheus::Counter>& found_;
  CollectionMetrics<Series> series_;
  RecallTuner tuner_;

  std::atomic<bool> is_due_{false};       // Whether the current period draws a sample.
  std::atomic<uint64_t> offer_count_{0};  // The number of candidates for the next sample.
  std::atomic<uint64_t> seed_{0};
  std::atomic<bool> is_stopping_{false};
  Mutex mutex_;
  std::optional<Sample> sample_ ABSL_GUARDED_BY(mutex_);
  TimePoint pause_end_;  // Used only by the task.
  std::optional<PeriodicTask> task_;
};

}  // namespace vectron::worker
