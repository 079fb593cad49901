// Measures each quantization type on a data set, and prints one line of JSON per type with:
// - the error of the distances estimated from the quantized codes, and the recall of a brute-force
//   search on those estimates, without rescoring;
// - the recall, search cost and memory use of an HNSW index with default settings. "hot_bytes" is
//   the memory per vector, excluding full-precision vectors that are read only for rescoring.
//   "fallback_rate" is the fraction of recent index operations that were repeated at full precision
//   because the codes were too inaccurate.
//
// quantization.py compares the results with Faiss.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cmath>
#include <ctime>
#include <numeric>

#include "base/runtime.h"
#include "data_set.h"
#include "index/hnsw_index.h"
#include "index/search_trace.h"

namespace vectron::bench {
namespace {

double CpuSeconds() { return static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }

// Computes the estimated and the exact distance from each of the first 100 queries to every base
// vector, and compares the two. Distances are squared for l2.
std::string MeasureEstimator(const index::IndexCore& core, const DataSet& data) {
  const size_t query_count = std::min<size_t>(data.query_count(), 100);
  const index::EpochManager::Guard guard = core.epochs.Enter();
  const index::Scorer code_scorer(core.space, core.codes.current(), /*read_error=*/nullptr);
  const index::Scorer float_scorer = code_scorer.WithFloats();
  const double power = data.metric == Metric::kL2 ? 2 : 1;
  index::PreparedQuery quantized_query;
  index::PreparedQuery exact_query;
  std::vector<float> estimates(data.count());
  std::vector<uint32_t> rows(data.count());
  double sum = 0;
  double squares = 0;
  size_t found_count = 0;
  for (size_t q = 0; q < query_count; ++q) {
    code_scorer.Prepare(data.Query(q), &quantized_query);
    float_scorer.Prepare(data.Query(q), &exact_query);
    for (index::Slot slot = 0; slot < data.count(); ++slot) {
      estimates[slot] = code_scorer.Distance(quantized_query, slot);
      const double error = std::pow(code_scorer.ToHitDistance(estimates[slot]), power) -
                           std::pow(float_scorer.Distance(exact_query, slot), power);
      sum += error;
      squares += error * error;
    }
    std::iota(rows.begin(), rows.end(), 0);
    std::partial_sort(rows.begin(), rows.begin() + kTopK, rows.end(),
                      [&](uint32_t a, uint32_t b) { return estimates[a] < estimates[b]; });
    found_count += CountFound({rows.begin(), rows.begin() + kTopK}, data.truth[q]);
  }
  const auto pair_count = static_cast<double>(query_count * data.count());
  return fmt::format(R"("bias":{:.3g},"rms_error":{:.3g},"estimator_recall":{:.3f})",
                     sum / pair_count, std::sqrt(squares / pair_count),
                     static_cast<double>(found_count) / static_cast<double>(query_count * kTopK));
}

StatusOr<std::string> MeasureSearches(const index::VectorIndex& index, const DataSet& data,
                                      uint32_t ef) {
  index::SearchOptions options;
  options.k = kTopK;
  options.ef = ef;
  std::vector<std::vector<uint32_t>> found(data.query_count());
  const index::SearchTrace trace;
  const double start = CpuSeconds();
  for (size_t q = 0; q < found.size(); ++q) {
    VECTRON_ASSIGN_OR_RETURN(const auto hits,
                             index.Search({data.Query(q), data.dimension}, options));
    for (const index::Hit& hit : hits) found[q].push_back(static_cast<uint32_t>(hit.label));
  }
  const double seconds = CpuSeconds() - start;
  return fmt::format(R"("recall":{:.4f},"compared":{},"rescored":{},"search_us":{:.0f})",
                     RecallOf(found, KthNeighborDistances(data), data),
                     trace.compared_count() / found.size(), trace.rescored_count() / found.size(),
                     1e6 * seconds / static_cast<double>(found.size()));
}

Status Measure(Quantization quantization, uint32_t ef, DataSet* data) {
  index::IndexOptions options{.runtime = &SystemRuntime()};
  options.dimension = static_cast<uint32_t>(data->dimension);
  options.metric = data->metric;
  options.quantization = quantization;
  options.full_scan_threshold_components = 0;  // Disables the brute-force search of small indexes.
  VECTRON_ASSIGN_OR_RETURN(const auto index, index::VectorIndex::Create(options));
  const double start = CpuSeconds();
  // Insert each vector into the graph right after adding it, as a server does, so that the
  // quantizer is trained in the same way as in a server.
  for (size_t i = 0; i < data->count(); ++i) {
    VECTRON_RETURN_IF_ERROR(index->Put({data->Row(i), data->dimension}, i).status());
    index->IndexPending(1);
  }
  const double build_seconds = CpuSeconds() - start;
  const index::IndexStats stats = index->Stats();
  if (data->truth.empty()) ComputeGroundTruth(*index, data);
  VECTRON_ASSIGN_OR_RETURN(const std::string searches, MeasureSearches(*index, *data, ef));
  fmt::print(R"({{"quantization":"{}","code_bytes":{},"hot_bytes":{},"build_s":{:.1f},)"
             R"("fallback_rate":{:.3f},{},{}}})"
             "\n",
             QuantizationName(quantization),
             index::CodeBytes(quantization, data->metric, options.dimension),
             (stats.memory_bytes - stats.cold_bytes) / data->count(), build_seconds,
             stats.fallback_rate, searches,
             MeasureEstimator(static_cast<const index::HnswIndex&>(*index).core(), *data));
  std::fflush(stdout);
  return OkStatus();
}

struct Arguments {
  DataSetFiles files;
  std::string synthetic;
  std::string metric = "cosine";
  std::vector<std::string> quantizations = {"sq8", "rabitq4", "rabitq2", "rabitq1"};
  uint32_t ef = HnswConfig().ef_search;
};

Status Run(const Arguments& arguments) {
  VECTRON_ASSIGN_OR_RETURN(const Metric metric, MetricFromName(arguments.metric));
  const DataSetFiles& files = arguments.files;
  VECTRON_ASSIGN_OR_RETURN(
      DataSet data, arguments.synthetic.empty()
                        ? ReadDataSet(files, metric)
                        : MakeDataSet(arguments.synthetic, files.base_limit, files.query_limit, 1));
  if (data.count() < kTopK) return InvalidArgument("the data set has too few vectors");
  data.k = kTopK;
  for (const std::string& name : arguments.quantizations) {
    VECTRON_ASSIGN_OR_RETURN(const Quantization quantization, QuantizationFromName(name));
    VECTRON_RETURN_IF_ERROR(Measure(quantization, arguments.ef, &data));
  }
  return OkStatus();
}

}  // namespace
}  // namespace vectron::bench

int main(int argc, char** argv) {
  vectron::bench::Arguments arguments;
  CLI::App app("Measures the accuracy and memory of each quantization");
  app.add_option("--base", arguments.files.base, "base vectors (.fvecs or .bvecs)");
  app.add_option("--queries", arguments.files.queries, "query vectors");
  auto* count = app.add_option("--count", arguments.files.base_limit, "number of base vectors");
  auto* query_count =
      app.add_option("--query-count", arguments.files.query_limit, "number of queries");
  app.add_option("--synthetic", arguments.synthetic, "a generated data set, instead of files")
      ->needs(count, query_count);
  app.add_option("--metric", arguments.metric, "metric of the files: cosine, l2 or dot");
  app.add_option("--quantization", arguments.quantizations, "quantizations to measure");
  app.add_option("--ef", arguments.ef, "HNSW ef for searches");
  CLI11_PARSE(app, argc, argv);
  const vectron::Status status = vectron::bench::Run(arguments);
  if (!status.ok()) fmt::print(stderr, "{}\n", std::string(status.message()));
  return status.ok() ? 0 : 1;
}
