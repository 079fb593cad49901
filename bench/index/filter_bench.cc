// Recall and latency of each plan for a filtered search, against the planner's choice.
//
// It tries several selectivities and several spatial distributions of the matching vectors
// (MatchLayout). The exit code is 2 if, in any combination, the chosen plan misses the recall or
// latency limit.

#include <fmt/format.h>
#include <sys/stat.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <limits>
#include <memory>
#include <string>
#include <vector>

#include "base/check.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "data_set.h"
#include "filter_sets.h"
#include "index/hnsw/hnsw.h"
#include "index/kernels/kernels.h"
#include "stopwatch.h"

namespace vectron::bench {
namespace {

struct Arguments {
  DataSetFiles files;
  std::string checkpoint;
  int threads = 2;
  int passes = 7;
  uint32_t ef = 128;
  bool predicate = false;
  std::vector<double> selectivities = {0.5, 0.1, 0.01, 0.001, 0.0001};
};

constexpr index::FilterPlan kPlans[] = {index::FilterPlan::kScan, index::FilterPlan::kTwoHop,
                                        index::FilterPlan::kInline, index::FilterPlan::kAuto};
constexpr size_t kPlanCount = std::size(kPlans);
constexpr size_t kAutoPlanIndex = kPlanCount - 1;

constexpr double kRecallMin = 0.95;
// Limit on the ratio of the chosen plan's latency to that of the fastest plan with enough recall.
constexpr double kLatencyRatioMax = 1.2;

// Fills the cache of a loaded `index`. Returns false unless the index was built from `data`.
bool RestoreVectors(const DataSet& data, index::Hnsw* index) {
  bool matches = index->Stats().live_count == data.count();
  index->ForEachLive([&](index::Slot slot, uint64_t label) {
    matches = matches && label < data.count() &&
              index->FingerprintOf(slot) == index::Fingerprint({data.Row(label), data.dimension});
    if (matches && index->NeedsVectors())
      index->RestoreVector(slot, {data.Row(label), data.dimension});
  });
  if (!matches || !index->FinishLoad().empty()) return false;
  while (index->FillCache()) {
  }
  return true;
}

// Loads the checkpoint if it exists. Otherwise builds the index and writes the checkpoint.
StatusOr<std::unique_ptr<index::Hnsw>> LoadOrBuild(const Arguments& arguments,
                                                   const DataSet& data) {
  index::HnswOptions options{.runtime = &SystemRuntime()};
  options.dimension = static_cast<uint32_t>(data.dimension);
  options.vector_source = MakeVectorSource(data);
  struct stat stat{};
  if (!arguments.checkpoint.empty() && ::stat(arguments.checkpoint.c_str(), &stat) == 0) {
    VECTRON_ASSIGN_OR_RETURN(auto index, index::Hnsw::Load(options, arguments.checkpoint));
    if (RestoreVectors(data, index.get())) return index;
    return InvalidArgument(
        fmt::format("{} was not built from {}", arguments.checkpoint, arguments.files.base));
  }
  VECTRON_ASSIGN_OR_RETURN(auto index, index::Hnsw::Create(options));
  for (size_t i = 0; i < data.count(); ++i) {
    VECTRON_RETURN_IF_ERROR(index->Put({data.Row(i), data.dimension}, i).status());
  }
  SystemRuntime().RunInParallel("build", arguments.threads, [&](int) {
    while (index->IndexPending(64) > 0) {
    }
  });
  if (!arguments.checkpoint.empty()) {
    VECTRON_RETURN_IF_ERROR(
        index->WriteCheckpoint(*index->TakeSnapshot(), arguments.checkpoint, 0));
  }
  return index;
}

struct PlanResult {
  double recall = 0;
  double microseconds = 0;
};
using PlanResults = std::array<PlanResult, kPlanCount>;

// Measures one combination of match layout and selectivity.
class Measurement {
 public:
  Measurement(const Arguments& arguments, const index::Hnsw& index, const DataSet& data,
              const FilterSets& filters)
      : arguments_(arguments), index_(index), data_(data), filters_(filters) {}

  // Each pass runs all queries with each plan. The order of the plans changes between passes so
  // that no plan always inherits its CPU cache state from the same predecessor. The fastest run of
  // each query is used.
  PlanResults Run() const {
    std::array<std::vector<double>, kPlanCount> seconds;
    seconds.fill(std::vector<double>(data_.query_count(), std::numeric_limits<double>::max()));
    PlanResults results;
    for (int pass = 0; pass < arguments_.passes; ++pass) {
      for (size_t i = 0; i < kPlanCount; ++i) {
        const size_t position = pass % 2 == 0 ? i : kPlanCount - 1 - i;
        const size_t p = (static_cast<size_t>(pass / 2) + position) % kPlanCount;
        const std::vector<std::vector<index::Hit>> found = RunPass(kPlans[p], &seconds[p]);
        if (pass == 0) results[p].recall = RecallOfPass(found);
      }
    }
    for (size_t p = 0; p < kPlanCount; ++p) {
      for (const double elapsed : seconds[p]) results[p].microseconds += elapsed * 1e6;
      results[p].microseconds /= static_cast<double>(data_.query_count());
    }
    return results;
  }

 private:
  std::vector<std::vector<index::Hit>> RunPass(index::FilterPlan plan,
                                               std::vector<double>* seconds) const {
    std::vector<std::vector<index::Hit>> found;
    for (size_t i = 0; i < data_.query_count(); ++i) {
      index::SearchOptions options = Options(i);
      options.filter_plan = plan;
      const double start = Seconds(ClockType::kWall);
      found.push_back(Search(i, options));
      (*seconds)[i] = std::min((*seconds)[i], Seconds(ClockType::kWall) - start);
    }
    return found;
  }

  double RecallOfPass(const std::vector<std::vector<index::Hit>>& found) const {
    size_t hits = 0;
    size_t expected_count = 0;
    for (size_t i = 0; i < found.size(); ++i) {
      const std::vector<index::Hit>& truth = Truth(i);
      expected_count += truth.size();
      for (const index::Hit& hit : truth) {
        hits += std::find(found[i].begin(), found[i].end(), hit) != found[i].end();
      }
    }
    return static_cast<double>(hits) / static_cast<double>(expected_count);
  }

  const std::vector<index::Hit>& Truth(size_t query) const {
    if (truth_.size() == query) {
      index::SearchOptions options = Options(query);
      options.exact = true;
      truth_.push_back(Search(query, options));
    }
    return truth_[query];
  }

  index::SearchOptions Options(size_t query) const {
    const roaring_bitmap_t* set = filters_.ForQuery(query);
    index::SearchOptions options;
    options.k = kTopK;
    options.effort = {.ef = arguments_.ef};
    if (arguments_.predicate) {
      options.filter = [set](index::Slot slot) { return roaring_bitmap_contains(set, slot); };
      options.filter_count = roaring_bitmap_get_cardinality(set);
    } else {
      options.filter_slots = set;
    }
    return options;
  }

  std::vector<index::Hit> Search(size_t query, const index::SearchOptions& options) const {
    auto hits = index_.Search({data_.Query(query), data_.dimension}, options);
    VECTRON_CHECK_OK(hits);
    return std::move(hits).value();
  }

  const Arguments& arguments_;
  const index::Hnsw& index_;
  const DataSet& data_;
  const FilterSets& filters_;
  mutable std::vector<std::vector<index::Hit>> truth_;  // Computed lazily.
};

// Prints one table row. Returns true if the planner's choice meets the recall and latency limits.
bool Report(MatchLayout layout, double selectivity, const PlanResults& results) {
  fmt::print("{:<10} {:>7.4f}", MatchLayoutName(layout), selectivity);
  double best = std::numeric_limits<double>::infinity();
  for (size_t p = 0; p < kPlanCount; ++p) {
    fmt::print("  {:.3f} {:>8.1f}", results[p].recall, results[p].microseconds);
    if (p != kAutoPlanIndex && results[p].recall >= kRecallMin) {
      best = std::min(best, results[p].microseconds);
    }
  }
  const double ratio = results[kAutoPlanIndex].microseconds / best;
  const bool recall_ok = results[kAutoPlanIndex].recall >= kRecallMin;
  const bool passed = recall_ok && ratio <= kLatencyRatioMax;
  fmt::print(" {:>6.2f}x  {}\n", ratio, passed ? "ok" : recall_ok ? "SLOW" : "RECALL");
  std::fflush(stdout);
  return passed;
}

StatusOr<bool> Run(const Arguments& arguments) {
  VECTRON_ASSIGN_OR_RETURN(const DataSet data, ReadDataSet(arguments.files, Metric::kL2));
  for (const double selectivity : arguments.selectivities) {
    if (!(selectivity > 0 && selectivity <= 1)) {
      return InvalidArgument(
          fmt::format("--selectivity {} must be greater than 0 and at most 1", selectivity));
    }
  }
  VECTRON_ASSIGN_OR_RETURN(const auto index, LoadOrBuild(arguments, data));
  fmt::print(
      "{} vectors, {} queries, {} dimensions, ef {}; isa: {}; cells show recall@{} and latency in "
      "us\n",
      data.count(), data.query_count(), data.dimension, arguments.ef, index::BestKernels().name,
      kTopK);
  fmt::print("{:<10} {:>7}  {:^14}  {:^14}  {:^14}  {:^14} {:>7}\n", "layout", "select.", "scan",
             "two-hop", "inline", "chosen", "vs best");
  bool passed = true;
  for (const MatchLayout layout : kMatchLayouts) {
    for (const double selectivity : arguments.selectivities) {
      const double matches = selectivity * static_cast<double>(data.count());
      const FilterSets filters =
          MakeFilterSets(layout, data, std::max<size_t>(static_cast<size_t>(matches), 1));
      passed &= Report(layout, selectivity, Measurement(arguments, *index, data, filters).Run());
    }
  }
  return passed;
}

}  // namespace
}  // namespace vectron::bench

int main(int argc, char** argv) {
  vectron::bench::Arguments arguments;
  arguments.files.query_limit = 100;
  CLI::App app{"Filtered search: recall@10 and time of each plan, and of the planner's choice"};
  app.add_option("--base", arguments.files.base, "vectors: .fvecs or .bvecs")->required();
  app.add_option("--queries", arguments.files.queries, "queries: .fvecs or .bvecs")->required();
  app.add_option("--checkpoint", arguments.checkpoint,
                 "index checkpoint to load; built and written if it does not exist");
  app.add_option("--limit", arguments.files.base_limit, "use only the first N vectors")
      ->check(CLI::PositiveNumber);
  app.add_option("--query-limit", arguments.files.query_limit, "use only the first N queries")
      ->check(CLI::PositiveNumber);
  app.add_option("--threads", arguments.threads, "number of build threads")
      ->check(CLI::Range(1, 1024));
  app.add_option("--passes", arguments.passes, "runs per query and plan; the fastest is used")
      ->check(CLI::Range(1, 1000));
  app.add_option("--ef", arguments.ef, "HNSW ef for searches");
  app.add_option("--selectivity", arguments.selectivities,
                 "fractions of the vectors that match the filter");
  app.add_flag("--predicate", arguments.predicate,
               "pass the filter as a predicate and a count instead of a bitmap");
  CLI11_PARSE(app, argc, argv);
  const auto passed = vectron::bench::Run(arguments);
  if (passed.ok()) return *passed ? 0 : 2;
  fmt::print(stderr, "filter_bench: {}\n", std::string(passed.status().message()));
  return 1;
}
