// The vector index against hnswlib: build time, QPS at equal recall, memory.
//
// Both get the same data and parameters. Measurements alternate between the two so that background
// load affects both equally.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <atomic>
#include <cmath>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/check.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "contender.h"
#include "data_set.h"
#include "index/kernels/kernels.h"
#include "index/testing/synthetic_datasets.h"
#include "index_report.h"

namespace vectron::bench {
namespace {

struct Arguments {
  // Parallel lists with one entry per data set. If `metrics` is shorter, its last
  // entry is repeated.
  std::vector<std::string> bases;
  std::vector<std::string> queries;
  std::vector<std::string> truths;
  std::vector<std::string> metrics;  // Defaults to l2.
  size_t base_limit = ~size_t{0};
  size_t query_limit = ~size_t{0};
  std::vector<std::string> kinds;  // Names of synthetic data sets.
  size_t count = 20'000;           // Number of vectors in each synthetic data set.
  uint64_t seed = 1;
  std::string quantization = "sq8";
  std::string json;
  std::string checkpoint;
  int rounds = 3;
  int search_threads = 2;
  BuildOptions build;
  bool skip_hnswlib = false;
  bool cpu_time = false;
};

constexpr uint32_t kEfs[] = {10, 12, 14, 16,  20,  24,  28,  32,  40,  48, 56,
                             64, 80, 96, 112, 128, 160, 192, 256, 384, 512};
// The ef sweep stops once recall exceeds this value.
constexpr double kSweepRecallMax = 0.995;
// Recall is always reported at these ef values: a collection's default, and a typical choice for
// high recall.
constexpr uint32_t kReportedEfs[] = {100, 512};
// Number of queries in a synthetic data set.
constexpr size_t kSyntheticQueryCount = 1000;
// Thread scaling is measured at the lowest ef that reaches this recall.
constexpr double kScalingRecall = 0.95;
// Duration of one throughput measurement. It is long enough to average out speed
// fluctuations on a shared machine.
constexpr double kScalingSeconds = 1;
constexpr int kScalingRounds = 9;

double Median(std::vector<double> values) {
  std::sort(values.begin(), values.end());
  return values[values.size() / 2];
}

// Times writing and loading a checkpoint. The load is mostly served from the page cache.
StatusOr<CheckpointTimes> MeasureCheckpoint(const Arguments& arguments, const DataSet& data,
                                            index::Hnsw& index) {
  CheckpointTimes times;
  const double start = Seconds(ClockType::kWall);
  VECTRON_RETURN_IF_ERROR(index.WriteCheckpoint(*index.TakeSnapshot(), arguments.checkpoint, 0));
  times.write_seconds = Seconds(ClockType::kWall) - start;
  times.size_bytes = std::filesystem::file_size(arguments.checkpoint);
  index::HnswOptions options = index.options();
  options.vector_source = MakeVectorSource(data);
  std::vector<double> seconds;
  for (int round = 0; round < arguments.rounds; ++round) {
    const double load_start = Seconds(ClockType::kWall);
    VECTRON_ASSIGN_OR_RETURN(const auto loaded, index::Hnsw::Load(options, arguments.checkpoint));
    if (loaded->NeedsVectors()) {
      index.ForEachLive([&](index::Slot slot, uint64_t label) {
        loaded->RestoreVector(slot, {data.Row(label), data.dimension});
      });
    }
    VECTRON_CHECK(loaded->FinishLoad().empty());
    seconds.push_back(Seconds(ClockType::kWall) - load_start);
    VECTRON_CHECK(loaded->Stats().live_count == index.Stats().live_count);
  }
  times.load_seconds = Median(seconds);
  return times;
}

// Measures recall and QPS at each ef, alternating between the indexes.
void Sweep(const Arguments& arguments, const DataSet& data, std::vector<Contender>* contenders) {
  const ClockType clock_type = arguments.cpu_time ? ClockType::kThread : ClockType::kWall;
  const std::vector<double> bounds = KthNeighborDistances(data);
  for (const uint32_t ef : kEfs) {
    std::vector<std::vector<double>> qps(contenders->size());
    std::vector<double> recall(contenders->size());
    for (int round = 0; round < arguments.rounds; ++round) {
      for (size_t c = 0; c < contenders->size(); ++c) {
        const Contender& contender = (*contenders)[c];
        if (!contender.points.empty() && contender.points.back().recall > kSweepRecallMax) continue;
        contender.set_ef(ef);
        std::vector<std::vector<uint32_t>> found(data.query_count());
        const double start = Seconds(clock_type);
        for (size_t i = 0; i < found.size(); ++i) contender.search(data.Query(i), &found[i]);
        qps[c].push_back(static_cast<double>(found.size()) / (Seconds(clock_type) - start));
        recall[c] = RecallOf(found, bounds, data);
      }
    }
    for (size_t c = 0; c < contenders->size(); ++c) {
      if (!qps[c].empty()) (*contenders)[c].points.push_back({ef, recall[c], Median(qps[c])});
    }
  }
}

// Outliers are base vectors that are far from all others. Uses each outlier as a query, and returns
// the fraction of these searches that find the outlier itself.
double OutlierRecall(const DataSet& data, const Contender& contender) {
  std::vector<uint32_t> labels;
  size_t found = 0;
  for (const uint32_t row : data.outliers) {
    const float* const query = data.Row(row);
    contender.search(query, &labels);
    found += CountWithinDistance(data, query, labels, DistanceOf(data, query, row)) > 0;
  }
  return data.outliers.empty()
             ? std::nan("")
             : static_cast<double>(found) / static_cast<double>(data.outliers.size());
}

void MeasureRecall(const DataSet& data, std::vector<Contender>* contenders) {
  const std::vector<double> bounds = KthNeighborDistances(data);
  for (Contender& contender : *contenders) {
    for (const uint32_t ef : kReportedEfs) {
      contender.set_ef(ef);
      std::vector<std::vector<uint32_t>> found(data.query_count());
      for (size_t i = 0; i < found.size(); ++i) contender.search(data.Query(i), &found[i]);
      contender.recall_samples.push_back(
          {ef, RecallOf(found, bounds, data), OutlierRecall(data, contender)});
    }
  }
}

// Returns the total QPS of `threads` threads, each starting at a different query. With a CPU clock,
// the result is scaled as if each thread had its own core.
double MeasureQps(int threads, ClockType clock_type, const DataSet& data,
                  const Contender& contender) {
  std::atomic<size_t> searches{0};
  const double start = Seconds(clock_type);
  const double end = Seconds(ClockType::kWall) + kScalingSeconds;
  SystemRuntime().RunInParallel("search", threads, [&](int thread) {
    std::vector<uint32_t> labels;
    const size_t count = data.query_count();
    const size_t first = count / static_cast<size_t>(threads) * static_cast<size_t>(thread);
    size_t done = 0;
    for (; Seconds(ClockType::kWall) < end; ++done) {
      contender.search(data.Query((first + done) % count), &labels);
    }
    searches += done;
  });
  const double seconds = Seconds(clock_type) - start;
  return static_cast<double>(searches) /
         (clock_type == ClockType::kWall ? seconds : seconds / threads);
}

// Measures thread scaling at the lowest ef that reaches kScalingRecall.
void MeasureThreadScaling(const Arguments& arguments, const DataSet& data,
                          std::vector<Contender>* contenders) {
  const ClockType clock_type = arguments.cpu_time ? ClockType::kProcess : ClockType::kWall;
  std::vector<std::vector<double>> single_thread_qps(contenders->size());
  std::vector<std::vector<double>> multi_thread_qps(contenders->size());
  std::vector<std::vector<double>> ratio(contenders->size());
  for (Contender& contender : *contenders) {
    for (const SweepPoint& point : contender.points) {
      contender.thread_scaling.ef = point.ef;
      if (point.recall >= kScalingRecall) break;
    }
    contender.set_ef(contender.thread_scaling.ef);
  }
  for (int round = 0; round < kScalingRounds; ++round) {
    for (size_t c = 0; c < contenders->size(); ++c) {
      single_thread_qps[c].push_back(MeasureQps(1, clock_type, data, (*contenders)[c]));
      multi_thread_qps[c].push_back(
          MeasureQps(arguments.search_threads, clock_type, data, (*contenders)[c]));
      ratio[c].push_back(multi_thread_qps[c].back() / single_thread_qps[c].back());
    }
  }
  for (size_t c = 0; c < contenders->size(); ++c) {
    ThreadScaling& scaling = (*contenders)[c].thread_scaling;
    scaling.single_thread_qps = Median(single_thread_qps[c]);
    scaling.multi_thread_qps = Median(multi_thread_qps[c]);
    scaling.ratio = Median(ratio[c]);
  }
}

struct DataSetSource {
  std::string name;
  std::function<StatusOr<DataSet>()> read;
};

StatusOr<std::vector<DataSetSource>> SourcesOf(const Arguments& arguments) {
  const std::vector<std::string>& bases = arguments.bases;
  if (bases.size() != arguments.queries.size() || arguments.truths.size() > bases.size()) {
    return InvalidArgument("each --base needs one --queries and at most one --groundtruth");
  }
  if (bases.empty() && arguments.kinds.empty()) return InvalidArgument("specify --base or --kind");
  if (bases.empty() && !arguments.metrics.empty()) {
    return InvalidArgument("--metric applies only to --base; each --kind defines its own metric");
  }
  std::vector<DataSetSource> sources;
  for (size_t i = 0; i < bases.size(); ++i) {
    Metric metric = Metric::kL2;
    if (const size_t metric_count = arguments.metrics.size(); metric_count > 0) {
      VECTRON_ASSIGN_OR_RETURN(metric,
                               MetricFromName(arguments.metrics[std::min(i, metric_count - 1)]));
    }
    const DataSetFiles files{.base = bases[i],
                             .queries = arguments.queries[i],
                             .truth = i < arguments.truths.size() && arguments.truths[i] != "-"
                                          ? arguments.truths[i]
                                          : "",
                             .base_limit = arguments.base_limit,
                             .query_limit = arguments.query_limit};
    const std::string dir_name = std::filesystem::absolute(bases[i]).parent_path().filename();
    sources.push_back({dir_name, [files, metric] { return ReadDataSet(files, metric); }});
  }
  for (const std::string& kind : arguments.kinds) {
    sources.push_back({kind, [kind, &arguments] {
                         return MakeDataSet(kind, arguments.count,
                                            std::min(arguments.query_limit, kSyntheticQueryCount),
                                            arguments.seed);
                       }});
  }
  return sources;
}

StatusOr<IndexReport> Measure(const Arguments& arguments, const DataSetSource& source) {
  VECTRON_ASSIGN_OR_RETURN(DataSet data, source.read());
  if (data.metric == Metric::kManhattan && !arguments.skip_hnswlib) {
    return InvalidArgument("hnswlib does not support the manhattan metric; use --skip-hnswlib");
  }
  IndexReport report{.name = source.name,
                     .vectors = data.count(),
                     .queries = data.query_count(),
                     .dimension = data.dimension,
                     .k = data.k,
                     .metric = std::string(MetricName(data.metric)),
                     .isa = index::BestKernels().name,
                     .build = arguments.build,
                     .rounds = arguments.rounds,
                     .search_threads = arguments.search_threads};
  fmt::print("{}: {} vectors, {} queries, {} dimensions, {}; isa: {}\n", report.name,
             report.vectors, report.queries, report.dimension, report.metric, report.isa);
  std::fflush(stdout);
  std::shared_ptr<index::Hnsw> vectron_index;
  report.contenders.push_back(BuildVectron(arguments.build, data, &vectron_index));
  fmt::print("vectron built in {:.2f} s\n", report.contenders[0].build_seconds);
  std::fflush(stdout);
  if (!arguments.checkpoint.empty()) {
    VECTRON_ASSIGN_OR_RETURN(report.checkpoint, MeasureCheckpoint(arguments, data, *vectron_index));
    fmt::print("checkpoint of {} bytes written in {:.2f} s, loaded in {:.3f} s\n",
               report.checkpoint->size_bytes, report.checkpoint->write_seconds,
               report.checkpoint->load_seconds);
    std::fflush(stdout);
  }
  if (!arguments.skip_hnswlib) {
    report.contenders.push_back(BuildHnswlib(arguments.build, data));
    fmt::print("hnswlib built in {:.2f} s\n", report.contenders[1].build_seconds);
    std::fflush(stdout);
  }
  if (data.truth.empty()) ComputeGroundTruth(*vectron_index, &data);
  if (data.outliers.empty()) FindOutliers(*vectron_index, &data);
  Sweep(arguments, data, &report.contenders);
  MeasureRecall(data, &report.contenders);
  if (arguments.search_threads > 1) MeasureThreadScaling(arguments, data, &report.contenders);
  PrintTables(report);
  std::fflush(stdout);
  return report;
}

Status WriteJson(const Arguments& arguments, const std::vector<IndexReport>& reports) {
  if (arguments.json.empty()) return OkStatus();
  std::ofstream json(arguments.json);
  if (!reports.empty()) json << ReportsJson(reports);
  json.close();
  return json.good() ? OkStatus() : InvalidArgument(fmt::format("cannot write {}", arguments.json));
}

Status Run(Arguments arguments) {
  VECTRON_ASSIGN_OR_RETURN(arguments.build.quantization,
                           QuantizationFromName(arguments.quantization));
  arguments.build.clock_type = arguments.cpu_time ? ClockType::kProcess : ClockType::kWall;
  VECTRON_ASSIGN_OR_RETURN(const std::vector<DataSetSource> sources, SourcesOf(arguments));
  // Write the JSON file now, so that a bad path is detected before minutes of measurements. Rewrite
  // it after each data set, so that the results so far survive if a later data set fails.
  std::vector<IndexReport> reports;
  VECTRON_RETURN_IF_ERROR(WriteJson(arguments, reports));
  for (const DataSetSource& source : sources) {
    VECTRON_ASSIGN_OR_RETURN(IndexReport report, Measure(arguments, source));
    reports.push_back(std::move(report));
    VECTRON_RETURN_IF_ERROR(WriteJson(arguments, reports));
  }
  if (reports.size() > 1) PrintSummary(reports);
  return OkStatus();
}

}  // namespace
}  // namespace vectron::bench

int main(int argc, char** argv) {
  vectron::bench::Arguments arguments;
  arguments.build.scan_small_indexes = false;
  CLI::App app{"Compare the vector index with hnswlib: build time, QPS at equal recall@10, memory"};
  app.add_option("--base", arguments.bases,
                 "vectors (.fvecs or .bvecs); repeat for several data sets");
  app.add_option("--queries", arguments.queries, "queries: .fvecs or .bvecs");
  app.add_option("--groundtruth", arguments.truths,
                 "true neighbors (.ivecs); computed by exact search if omitted or '-'");
  app.add_option("--metric", arguments.metrics, "l2 (default), cosine, dot or manhattan");
  std::string kinds = "synthetic data set:";
  for (const auto& kind : vectron::index::testing::DatasetGenerators()) {
    kinds += fmt::format("\n{}: {}", kind.name, kind.description);
  }
  app.add_option("--kind", arguments.kinds, kinds);
  app.add_option("--count", arguments.count, "number of vectors in each synthetic data set")
      ->check(CLI::PositiveNumber);
  app.add_option("--seed", arguments.seed, "random seed for synthetic data");
  app.add_option("--quantization", arguments.quantization,
                 "Vectron's quantization: auto, sq8, rabitq4, rabitq2, rabitq1 or none");
  app.add_option("--json", arguments.json, "write the results to this JSON file");
  app.add_option("--checkpoint", arguments.checkpoint,
                 "time writing a Vectron checkpoint to this file and loading it");
  app.add_option("--limit", arguments.base_limit, "use only the first N vectors of each file")
      ->check(CLI::PositiveNumber);
  app.add_option("--query-limit", arguments.query_limit, "use only the first N queries")
      ->check(CLI::PositiveNumber);
  app.add_option("--rounds", arguments.rounds, "passes per ef value; the median is reported")
      ->check(CLI::Range(1, 99));
  app.add_option("--threads", arguments.build.threads, "number of build threads")
      ->check(CLI::Range(1, 1024));
  app.add_option("--search-threads", arguments.search_threads,
                 "number of threads for the scaling measurement; 1 skips it")
      ->check(CLI::Range(1, 1024));
  app.add_option("--m", arguments.build.m, "HNSW M (edges per graph node)")
      ->check(CLI::Range(vectron::index::kMMin, vectron::index::kMMax));
  app.add_option("--ef-construction", arguments.build.ef_construction, "HNSW ef_construction")
      ->check(CLI::Range(1u, vectron::index::kEfConstructionMax));
  app.add_flag(
      "--scan-small", arguments.build.scan_small_indexes,
      "let Vectron scan small indexes as the database does, instead of always searching the graph");
  app.add_flag("--skip-hnswlib", arguments.skip_hnswlib, "measure Vectron only");
  app.add_flag("--cpu-time", arguments.cpu_time,
               "measure CPU time instead of wall time (for shared machines)");
  CLI11_PARSE(app, argc, argv);
  const vectron::Status status = vectron::bench::Run(arguments);
  if (status.ok()) return 0;
  fmt::print(stderr, "index_bench: {}\n", std::string(status.message()));
  return 1;
}
