// Benchmarks the vector index under concurrent writes. Measures search recall and latency during
// ingestion, and the effect of repeatedly replacing every vector on recall, memory and replacement
// cost. Each result is compared with a limit, and the exit code is 2 if any limit is exceeded.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <atomic>
#include <cmath>
#include <memory>
#include <numeric>
#include <string>
#include <vector>

#include "base/check.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "concurrent_searcher.h"
#include "data_set.h"
#include "hnswlib_index.h"
#include "index/kernels/kernels.h"
#include "index/vector_index.h"
#include "stopwatch.h"
#include "texmex.h"

namespace vectron::bench {
namespace {

struct Arguments {
  std::string base;
  std::string queries;
  size_t count = 100'000;
  // The default is large enough to keep the standard error of the measured recall loss well below
  // the pass/fail limit, kRecallLossMax.
  size_t query_limit = 10'000;
  size_t rounds = 10;
  int threads = 1;
  uint32_t ef = 64;
  double replacement_us_max = 250;
  // While more than this many vectors are unindexed, the inserting thread stops inserting and helps
  // to build the graph. Set it above `count` to disable this throttling, which simulates a client
  // that writes as fast as it can.
  uint64_t pending_max = 2000;
};

// Sleep interval of an idle thread.
constexpr Duration kIdleSleep = std::chrono::microseconds(200);
// Consecutive polls without work after which the index is considered idle.
constexpr int kIdlePolls = 100;

// Pass/fail limits; see ChurnBenchmark::Run.
constexpr double kRecallLossMax = 0.003;
constexpr double kRecallLossWhileIngestingMax = 0.005;
constexpr double kMemoryFactorMax = 1.3;
// Limit on the time per replacement, as a fraction of hnswlib's time per update. Unlike
// Arguments::replacement_us_max, this limit does not depend on the speed of the machine.
constexpr double kReplacementFactorMax = 0.25;

// Number of hnswlib updates to time. Each takes about a millisecond.
constexpr size_t kHnswlibUpdates = 5'000;

struct IndexMeasurement {
  double recall = 0;
  uint64_t memory_bytes = 0;
  std::vector<double> recalls;  // Per-query recall.
};

struct RecallLoss {
  double mean = 0;
  double error = 0;  // Standard error of the mean.
};

// Returns the mean per-query drop in recall from `before` to `after`.
RecallLoss ComputeRecallLoss(const IndexMeasurement& before, const IndexMeasurement& after) {
  const auto count = static_cast<double>(before.recalls.size());
  RecallLoss loss{before.recall - after.recall};
  double squares = 0;
  for (size_t i = 0; i < before.recalls.size(); ++i) {
    const double deviation = before.recalls[i] - after.recalls[i] - loss.mean;
    squares += deviation * deviation;
  }
  loss.error = std::sqrt(squares / std::max(1.0, count - 1) / count);
  return loss;
}

class ChurnBenchmark {
 public:
  ChurnBenchmark(const Arguments& arguments, const VectorFile& base, const VectorFile& queries)
      : arguments_(arguments), base_(base), row_(base.dimension()) {
    index_ = MakeIndex();
    queries_.resize(std::min(arguments.query_limit, queries.count()),
                    std::vector<float>(queries.dimension()));
    for (size_t i = 0; i < queries_.size(); ++i) queries.CopyRow(i, queries_[i]);
  }

  // Returns true if all results are within their limits.
  bool Run() {
    StartBackground();
    const double recall_while_ingesting = Ingest();
    WaitUntilIdle();
    const IndexMeasurement built = MeasureAndPrint("built", *index_, 0);
    uint64_t memory_bytes = built.memory_bytes;
    RecallLoss worst_loss;
    double slowest = 0;
    for (size_t round = 1; round <= arguments_.rounds; ++round) {
      const double start = Seconds(ClockType::kProcess);
      ReplaceAll(round);
      WaitUntilIdle();
      const double seconds =
          (Seconds(ClockType::kProcess) - start) / static_cast<double>(arguments_.count);
      slowest = std::max(slowest, seconds);
      const IndexMeasurement state =
          MeasureAndPrint(fmt::format("round {}", round), *index_, seconds);
      memory_bytes = std::max(memory_bytes, state.memory_bytes);
      // Measure the recall loss after the first and last rounds only. Recall depends on the data,
      // so the baseline is a fresh index of the same vectors.
      if (round != 1 && round != arguments_.rounds) continue;
      const RecallLoss round_loss = ComputeRecallLoss(BuildFreshIndex(round), state);
      fmt::print("loss       {:.4f} +- {:.4f}\n", round_loss.mean, round_loss.error);
      if (round == 1 || round_loss.mean > worst_loss.mean) worst_loss = round_loss;
    }
    ReplaceWhileSearching();
    StopBackground();
    const double baseline = MeasureHnswlibUpdate();

    fmt::print("\n");
    bool passed = CheckLimit(fmt::format("recall loss, +-{:.4f}", worst_loss.error),
                             worst_loss.mean, kRecallLossMax);
    passed &= CheckLimit("recall loss during ingestion", built.recall - recall_while_ingesting,
                         kRecallLossWhileIngestingMax);
    passed &=
        CheckLimit("peak memory / initial memory",
                   static_cast<double>(memory_bytes) / static_cast<double>(built.memory_bytes),
                   kMemoryFactorMax);
    passed &= CheckLimit("CPU us per replacement", slowest * 1e6, arguments_.replacement_us_max);
    return CheckLimit("replacement time / hnswlib", slowest / baseline, kReplacementFactorMax) &&
           passed;
  }

 private:
  static bool CheckLimit(const std::string& name, double value, double limit) {
    const bool passed = value <= limit;
    fmt::print("{:<30} {:>9.4f}  at most {:<7g} {}\n", name, value, limit,
               passed ? "ok" : "FAILED");
    return passed;
  }

  std::unique_ptr<index::VectorIndex> MakeIndex() const {
    index::IndexOptions options{.runtime = &SystemRuntime()};
    options.dimension = static_cast<uint32_t>(base_.dimension());
    auto index = index::VectorIndex::Create(options);
    VECTRON_CHECK_OK(index);
    return std::move(index).value();
  }

  index::Slot Put(size_t row, index::VectorIndex* index) {
    base_.CopyRow(row % base_.count(), row_);
    const auto slot = index->Put(row_, row);
    VECTRON_CHECK_OK(slot);
    return *slot;
  }

  // Builds and measures a fresh index of the vectors that are live after `round`.
  IndexMeasurement BuildFreshIndex(size_t round) {
    const auto index = MakeIndex();
    const double start = Seconds(ClockType::kProcess);
    for (size_t i = 0; i < arguments_.count; ++i) Put(round * arguments_.count + i, index.get());
    SystemRuntime().RunInParallel("build", arguments_.threads + 1, [&](int) {
      while (index->IndexPending(64) > 0) {
      }
    });
    const double seconds = Seconds(ClockType::kProcess) - start;
    return MeasureAndPrint("rebuilt", *index, seconds / static_cast<double>(arguments_.count));
  }

  // Returns the CPU seconds that hnswlib takes to replace one vector, including the repair of its
  // incoming edges, in an index of the same size and data.
  double MeasureHnswlibUpdate() {
    const index::IndexOptions options;
    HnswlibIndex baseline(options.metric, base_.dimension(), arguments_.count, options.m,
                          options.ef_construction);
    const auto put = [&](size_t row, size_t label) {
      base_.CopyRow(row % base_.count(), row_);
      baseline.Add(row_.data(), static_cast<uint32_t>(label));
    };
    const double start = Seconds(ClockType::kProcess);
    for (size_t i = 0; i < arguments_.count; ++i) put(i, i);
    const double built = Seconds(ClockType::kProcess);
    const size_t updates = std::min(arguments_.count, kHnswlibUpdates);
    for (size_t i = 0; i < updates; ++i) put(arguments_.count + i, i);
    const double update = (Seconds(ClockType::kProcess) - built) / static_cast<double>(updates);
    fmt::print("hnswlib    {:.0f} us per vector to build, {:.0f} us per update\n",
               (built - start) / static_cast<double>(arguments_.count) * 1e6, update * 1e6);
    return update;
  }

  void ThrottleInserts() {
    while (index_->Stats().unindexed_vector_count > arguments_.pending_max)
      index_->IndexPending(64);
  }

  bool RunIndexingStep() { return index_->IndexPending(64) > 0 || index_->Consolidate(); }

  void StartBackground() {
    for (int i = 0; i < arguments_.threads; ++i) {
      background_.push_back(std::make_unique<Thread>("link", ThreadPriority::kNormal, [this] {
        while (!stop_) {
          // Sleep so that idling is not counted as CPU time.
          if (!RunIndexingStep()) SystemRuntime().SleepFor(kIdleSleep);
        }
      }));
    }
  }

  void StopBackground() {
    stop_ = true;
    for (auto& thread : background_) thread->Join();
    background_.clear();
  }

  // Waits until there has been no background work for a while. A single idle poll is not enough,
  // because another thread may be doing the work.
  void WaitUntilIdle() {
    for (int idle = 0; idle < kIdlePolls;) {
      const bool made_progress = RunIndexingStep();
      idle = made_progress || index_->Stats().unindexed_vector_count > 0 ? 0 : idle + 1;
      if (!made_progress) SystemRuntime().SleepFor(kIdleSleep);
    }
  }

  // Inserts the vectors at full speed while searching concurrently. Returns the recall of those
  // searches.
  double Ingest() {
    ConcurrentSearcher searches(*index_, queries_, arguments_.ef);
    for (size_t i = 0; i < arguments_.count; ++i) {
      slots_.push_back(Put(i, index_.get()));
      ThrottleInserts();
    }
    searches.Stop();
    fmt::print("during ingestion: {}\n", searches.Summary());
    return searches.recall();
  }

  void ReplaceAll(size_t round) {
    for (size_t i = 0; i < arguments_.count; ++i) {
      const index::Slot old = slots_[i];
      slots_[i] = Put(round * arguments_.count + i, index_.get());
      index_->Delete(old);
      ThrottleInserts();
    }
  }

  void ReplaceWhileSearching() {
    ConcurrentSearcher searches(*index_, queries_, arguments_.ef);
    ReplaceAll(arguments_.rounds + 1);
    searches.Stop();
    fmt::print("during replacement: {}\n", searches.Summary());
  }

  std::vector<index::Hit> Search(const index::VectorIndex& index, size_t i, bool exact) const {
    index::SearchOptions options;
    options.ef = arguments_.ef;
    options.exact = exact;
    auto hits = index.Search(queries_[i], options);
    VECTRON_CHECK_OK(hits);
    return std::move(hits).value();
  }

  double RecallOf(const index::VectorIndex& index, size_t query) const {
    const auto truth = Search(index, query, true);
    const auto hits = Search(index, query, false);
    const auto found = std::count_if(truth.begin(), truth.end(), [&](const index::Hit& hit) {
      return std::find(hits.begin(), hits.end(), hit) != hits.end();
    });
    return static_cast<double>(found) / static_cast<double>(truth.size());
  }

  IndexMeasurement MeasureAndPrint(const std::string& name, const index::VectorIndex& index,
                                   double seconds_per_vector) const {
    const index::IndexStats stats = index.Stats();
    IndexMeasurement state{0, stats.memory_bytes, std::vector<double>(queries_.size())};
    std::atomic<size_t> next{0};
    SystemRuntime().RunInParallel("recall", arguments_.threads + 1, [&](int) {
      for (size_t i = next++; i < queries_.size(); i = next++) {
        state.recalls[i] = RecallOf(index, i);
      }
    });
    state.recall = std::accumulate(state.recalls.begin(), state.recalls.end(), 0.0) /
                   static_cast<double>(queries_.size());
    fmt::print("{:<10} recall@10 {:.4f}, {:.1f} MB, {} slots, {} deleted, {:.0f} us per vector\n",
               name, state.recall, static_cast<double>(stats.memory_bytes) * 1e-6, stats.slot_count,
               stats.deleted_count, seconds_per_vector * 1e6);
    std::fflush(stdout);
    return state;
  }

  const Arguments& arguments_;
  const VectorFile& base_;
  std::vector<float> row_;
  std::vector<std::vector<float>> queries_;
  std::unique_ptr<index::VectorIndex> index_;
  std::vector<index::Slot> slots_;
  std::atomic<bool> stop_ = false;
  std::vector<std::unique_ptr<Thread>> background_;
};

StatusOr<bool> Run(const Arguments& arguments) {
  VECTRON_ASSIGN_OR_RETURN(const VectorFile base, VectorFile::Open(arguments.base));
  VECTRON_ASSIGN_OR_RETURN(const VectorFile queries, VectorFile::Open(arguments.queries));
  if (base.dimension() != queries.dimension()) {
    return InvalidArgument("base and queries have different dimensions");
  }
  VECTRON_RETURN_IF_ERROR(CheckRows(base, arguments.base, base.count(), Metric::kL2));
  VECTRON_RETURN_IF_ERROR(
      CheckRows(queries, arguments.queries, arguments.query_limit, Metric::kL2));
  fmt::print("{} vectors, {} dimensions, ef {}; isa: {}\n", arguments.count, base.dimension(),
             arguments.ef, index::BestKernels().name);
  return ChurnBenchmark(arguments, base, queries).Run();
}

}  // namespace
}  // namespace vectron::bench

int main(int argc, char** argv) {
  vectron::bench::Arguments arguments;
  CLI::App app{
      "Benchmark recall, memory and CPU time of the vector index while vectors are replaced"};
  app.add_option("--base", arguments.base, "vectors (.fvecs or .bvecs), reused cyclically")
      ->required();
  app.add_option("--queries", arguments.queries, "queries: .fvecs or .bvecs")->required();
  app.add_option("--count", arguments.count, "number of vectors in the index")
      ->check(CLI::PositiveNumber);
  app.add_option("--query-limit", arguments.query_limit, "use only the first N queries")
      ->check(CLI::PositiveNumber);
  app.add_option("--rounds", arguments.rounds, "number of times that every vector is replaced")
      ->check(CLI::PositiveNumber);
  app.add_option("--threads", arguments.threads,
                 "background threads for graph construction and consolidation")
      ->check(CLI::Range(0, 1024));
  app.add_option("--ef", arguments.ef, "HNSW ef for searches");
  app.add_option("--replacement-us-max", arguments.replacement_us_max,
                 "limit on the CPU time per replacement, averaged over a round");
  app.add_option("--pending-max", arguments.pending_max,
                 "throttle inserts while more than this many vectors are unindexed");
  CLI11_PARSE(app, argc, argv);
  const auto passed = vectron::bench::Run(arguments);
  if (passed.ok()) return *passed ? 0 : 2;
  fmt::print(stderr, "churn_bench: {}\n", std::string(passed.status().message()));
  return 1;
}
