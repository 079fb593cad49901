#include "contender.h"

#include <atomic>
#include <cmath>
#include <utility>

#include "base/check.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "hnswlib_index.h"

namespace vectron::bench {

Contender BuildVectron(const BuildOptions& options, const DataSet& data,
                       std::shared_ptr<index::Hnsw>* index) {
  index::HnswOptions index_options{.runtime = &SystemRuntime()};
  index_options.dimension = static_cast<uint32_t>(data.dimension);
  index_options.metric = data.metric;
  index_options.quantization = options.quantization;
  index_options.m = options.m;
  index_options.ef_construction = options.ef_construction;
  if (!options.scan_small_indexes) index_options.full_scan_threshold_components = 0;
  auto created = index::Hnsw::Create(index_options);
  VECTRON_CHECK_OK(created);
  const std::shared_ptr<index::Hnsw> built = std::move(created).value();

  Contender result{.name = "vectron"};
  const double start = Seconds(options.clock_type);
  for (size_t i = 0; i < data.count(); ++i) {
    VECTRON_CHECK_OK(built->Put({data.Row(i), data.dimension}, i));
  }
  result.put_seconds = Seconds(options.clock_type) - start;
  SystemRuntime().RunInParallel("build", options.threads, [&](int) {
    while (built->IndexPending(64) > 0) {
    }
  });
  result.build_seconds = Seconds(options.clock_type) - start;
  const index::SlotStats stats = built->Stats();
  const auto count = static_cast<double>(data.count());
  result.bytes_per_vector = static_cast<double>(stats.memory_bytes + stats.cached_bytes) / count;
  result.hot_bytes_per_vector = static_cast<double>(stats.memory_bytes) / count;

  const auto search = std::make_shared<index::SearchOptions>();
  search->k = data.k;
  result.set_ef = [search](uint32_t ef) { search->effort = {.ef = ef}; };
  result.search = [built, search, dimension = data.dimension](const float* query,
                                                              std::vector<uint32_t>* labels) {
    const auto hits = built->Search({query, dimension}, *search);
    VECTRON_CHECK_OK(hits);
    labels->clear();
    for (const index::Hit& hit : *hits) labels->push_back(static_cast<uint32_t>(hit.label));
  };
  *index = built;
  return result;
}

Contender BuildHnswlib(const BuildOptions& options, const DataSet& data) {
  const auto index = std::make_shared<HnswlibIndex>(data.metric, data.dimension, data.count(),
                                                    options.m, options.ef_construction);
  Contender baseline{.name = "hnswlib"};
  const double start = Seconds(options.clock_type);
  // hnswlib needs its first element before the others are added in parallel.
  index->Add(data.Row(0), 0);
  std::atomic<size_t> next{1};
  SystemRuntime().RunInParallel("build", options.threads, [&](int) {
    for (size_t i = next.fetch_add(1); i < data.count(); i = next.fetch_add(1)) {
      index->Add(data.Row(i), static_cast<uint32_t>(i));
    }
  });
  baseline.build_seconds = Seconds(options.clock_type) - start;
  baseline.bytes_per_vector =
      static_cast<double>(index->memory_bytes()) / static_cast<double>(data.count());
  // Hot bytes are the memory that a graph search reads. hnswlib searches on the float vectors
  // rather than on quantized codes, so all of its memory is hot.
  baseline.hot_bytes_per_vector = baseline.bytes_per_vector;
  baseline.set_ef = [index](uint32_t ef) { index->SetEf(ef); };
  baseline.search = [index, k = data.k](const float* query, std::vector<uint32_t>* labels) {
    index->Search(query, k, labels);
  };
  return baseline;
}

double QpsAtRecall(const Contender& contender, double recall) {
  const SweepPoint* before = nullptr;
  for (const SweepPoint& point : contender.points) {
    if (point.recall >= recall) {
      if (before == nullptr || point.recall == before->recall) return point.qps;
      const double fraction = (recall - before->recall) / (point.recall - before->recall);
      return std::exp(std::log(before->qps) +
                      fraction * (std::log(point.qps) - std::log(before->qps)));
    }
    before = &point;
  }
  return std::nan("");
}

}  // namespace vectron::bench
