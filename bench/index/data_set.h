#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/error.h"
#include "index/hnsw/hnsw.h"
#include "model/collection.h"
#include "texmex.h"

namespace vectron::bench {

// Number of neighbors requested when measuring recall.
inline constexpr size_t kTopK = 10;

// The files of a data set, and limits on the number of rows read from them.
struct DataSetFiles {
  std::string base;
  std::string queries;
  std::string truth;  // Ground truth file; may be empty.
  size_t base_limit = ~size_t{0};
  size_t query_limit = ~size_t{0};
};

// An in-memory data set. Immutable once its ground truth has been filled in.
struct DataSet {
  Metric metric = Metric::kL2;
  size_t dimension = 0;
  uint32_t k = kTopK;  // Number of neighbors per query.
  std::vector<float> base;
  std::vector<float> queries;
  std::vector<std::vector<uint32_t>> truth;  // The k nearest rows for each query.
  std::vector<uint32_t> outliers;            // Rows of `base` that are far from all others.

  size_t count() const { return base.size() / dimension; }
  size_t query_count() const { return queries.size() / dimension; }
  const float* Row(size_t i) const { return base.data() + i * dimension; }
  const float* Query(size_t i) const { return queries.data() + i * dimension; }
};

// Validates the first `limit` rows of `file`. Returns INVALID_ARGUMENT if there are no rows, if a
// value is not finite, or if the metric is cosine and a row is all zeros. `name` identifies the
// file in the error message.
Status CheckRows(const VectorFile& file, const std::string& name, size_t limit, Metric metric);

// Reads a data set. For cosine, vectors and queries are normalized, because the benchmarks also run
// hnswlib, whose C++ API has no cosine metric. `truth` is left empty if there is no ground truth
// file or if only some of the base vectors are read.
StatusOr<DataSet> ReadDataSet(const DataSetFiles& files, Metric metric);

// Generates one of the synthetic data sets of index/testing/synthetic_datasets.h. Returns
// INVALID_ARGUMENT if `kind` is not the name of one of them.
StatusOr<DataSet> MakeDataSet(const std::string& kind, size_t count, size_t query_count,
                              uint64_t seed);

// Returns a source for an index whose labels are row numbers. `data` must outlive it.
std::shared_ptr<const index::VectorSource> MakeVectorSource(const DataSet& data);

// Fills `data->truth` by exact searches on `index`, whose labels must be row numbers.
void ComputeGroundTruth(const index::Hnsw& index, DataSet* data);
// Samples a few thousand vectors, and fills `data->outliers` with those that are farthest from
// their nearest neighbor in `index`. Does nothing if the metric is the dot product.
void FindOutliers(const index::Hnsw& index, DataSet* data);

// Returns the distance to the k-th true neighbor of each query. Any result within that distance
// counts as correct.
std::vector<double> KthNeighborDistances(const DataSet& data);
// Returns the recall of `found`, which has one row of results per query. A result is correct if it
// is within its query's distance in `bounds`, which comes from KthNeighborDistances.
double RecallOf(const std::vector<std::vector<uint32_t>>& found, const std::vector<double>& bounds,
                const DataSet& data);
// Returns the number of `labels` within distance `bound` of `query`.
size_t CountWithinDistance(const DataSet& data, const float* query,
                           const std::vector<uint32_t>& labels, double bound);
double DistanceOf(const DataSet& data, const float* query, uint32_t row);

}  // namespace vectron::bench
