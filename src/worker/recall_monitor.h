#pragma once

#include <atomic>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "base/collection_metrics.h"
#include "base/mutex.h"
#include "base/periodic_task.h"
#include "base/runtime.h"
#include "worker/recall_tuner.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Measures the recall of clients' searches by repeating a sample of them exactly (ADR 84). It draws
// one of a second's searches at random, and then pauses for as long as its CPU budget requires.
//
// It also repeats searches that have a recall target at several efs, for the RecallTuner. While
// that is still learning, it takes more samples, and up to a quarter of a core.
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
    ClientId client;
    const SearchQuery* query = nullptr;
    const shard::ReadLimits* limits = nullptr;
    // Set by ChooseEf. The search has a recall target if `tuned` has a value.
    bool is_ivf = false;
    std::optional<RecallTuner::Search> tuned = {};
    RecallTuner::Advice advice = {};
  };

  // For ReadLimits::choose_ef.
  uint32_t ChooseEf(const shard::DenseSearchFacts& facts, Observation* search);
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
    LogIndex read_index;
    std::vector<SearchQuery::Hit> hits = {};
    // The ef of the search that stands for the exact one, where that would take too long.
    uint32_t reference_ef = 0;
    bool is_ivf = false;
    std::optional<RecallTuner::Search> tuned = {};
  };
  // The number of exact nearest neighbors, and how many of them the search has found. Each counts
  // with the probability that it is among the results of the whole collection.
  struct Score {
    double expected = 0;
    double found = 0;
  };
  struct Series {
    OwnedMetric<prometheus::Counter> samples;
    OwnedMetric<prometheus::Counter> expected;
    OwnedMetric<prometheus::Counter> found;
  };

  static Sample MakeSample(const Observation& search, LogIndex read_index);
  void Run();
  // Measures the sample that was drawn in the last period, if any.
  void Monitor();
  void Learn();
  // Adds the recall of the sample at each rung to the tuner.
  void Calibrate(const Sample& sample);
  static StatusOr<Score> Evaluate(const shard::Shard& shard, Sample sample);
  void Report(std::string_view collection, Score score);

  Runtime& runtime_;
  const ShardTable& table_;
  const int cpu_percent_;
  prometheus::Family<prometheus::Counter>& samples_;
  prometheus::Family<prometheus::Counter>& expected_;
  prometheus::Family<prometheus::Counter>& found_;
  CollectionMetrics<Series> series_;
  RecallTuner tuner_;

  std::atomic<bool> is_due_{false};
  std::atomic<uint64_t> offer_count_{0};  // The number of candidates for the next sample.
  std::atomic<uint64_t> seed_{0};
  std::atomic<bool> is_stopping_{false};
  Mutex mutex_;
  std::optional<Sample> sample_ ABSL_GUARDED_BY(mutex_);
  std::deque<Sample> lessons_ ABSL_GUARDED_BY(mutex_);  // Of classes that the tuner is learning.
  size_t lesson_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  // For the task.
  TimePoint pause_end_;
  TimePoint learning_pause_end_;
  std::optional<PeriodicTask> task_;
};

}  // namespace vectron::worker
