#include "data_set.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <span>
#include <utility>

#include "base/check.h"
#include "index/testing/synthetic_datasets.h"

namespace vectron::bench {
namespace {

Status CheckRow(std::span<const float> row, const std::string& name, size_t i, Metric metric) {
  if (!std::all_of(row.begin(), row.end(), [](float x) { return std::isfinite(x); })) {
    return InvalidArgument(fmt::format("{}: row {} is not finite", name, i));
  }
  const bool zero = std::all_of(row.begin(), row.end(), [](float x) { return x == 0; });
  if (zero && metric == Metric::kCosine) {
    return InvalidArgument(
        fmt::format("{}: row {} is all zeros, so its cosine similarity is undefined", name, i));
  }
  return OkStatus();
}

// Returns the row count, capped at `limit`. Fails if it is zero.
StatusOr<size_t> CountRows(const VectorFile& file, const std::string& name, size_t limit) {
  const size_t count = std::min(file.count(), limit);
  if (count == 0) return InvalidArgument(fmt::format("{}: no vectors", name));
  return count;
}

void NormalizeRow(std::span<float> row) {
  double squares = 0;
  for (const float x : row) squares += static_cast<double>(x) * x;
  for (float& x : row) x = static_cast<float>(x / std::sqrt(squares));
}

StatusOr<std::vector<float>> ReadRows(const VectorFile& file, const std::string& name, size_t limit,
                                      Metric metric) {
  VECTRON_ASSIGN_OR_RETURN(const size_t count, CountRows(file, name, limit));
  std::vector<float> rows(count * file.dimension());
  for (size_t i = 0; i < count; ++i) {
    const std::span<float> row(rows.data() + i * file.dimension(), file.dimension());
    file.CopyRow(i, row);
    VECTRON_RETURN_IF_ERROR(CheckRow(row, name, i, metric));
    if (metric == Metric::kCosine) NormalizeRow(row);
  }
  return rows;
}

}  // namespace

Status CheckRows(const VectorFile& file, const std::string& name, size_t limit, Metric metric) {
  VECTRON_ASSIGN_OR_RETURN(const size_t count, CountRows(file, name, limit));
  std::vector<float> row(file.dimension());
  for (size_t i = 0; i < count; ++i) {
    file.CopyRow(i, row);
    VECTRON_RETURN_IF_ERROR(CheckRow(row, name, i, metric));
  }
  return OkStatus();
}

StatusOr<DataSet> ReadDataSet(const DataSetFiles& files, Metric metric) {
  VECTRON_ASSIGN_OR_RETURN(const VectorFile base, VectorFile::Open(files.base));
  VECTRON_ASSIGN_OR_RETURN(const VectorFile queries, VectorFile::Open(files.queries));
  if (base.dimension() != queries.dimension()) {
    return InvalidArgument("base and queries have different dimensions");
  }
  DataSet data{.metric = metric, .dimension = base.dimension()};
  VECTRON_ASSIGN_OR_RETURN(data.base, ReadRows(base, files.base, files.base_limit, metric));
  VECTRON_ASSIGN_OR_RETURN(data.queries,
                           ReadRows(queries, files.queries, files.query_limit, metric));
  // The ground truth file is valid only if all base vectors were read.
  if (files.truth.empty() || data.count() < base.count()) return data;
  VECTRON_ASSIGN_OR_RETURN(const IvecsFile truth, IvecsFile::Open(files.truth));
  if (truth.count() < data.query_count() || truth.width() < kTopK) {
    return InvalidArgument(fmt::format(
        "the ground truth has fewer rows than there are queries, or fewer than {} columns", kTopK));
  }
  for (size_t i = 0; i < data.query_count(); ++i) {
    const auto row = truth.Row(i).first(kTopK);
    for (const int32_t id : row) {
      if (id >= 0 && static_cast<size_t>(id) < data.count()) continue;
      return InvalidArgument(
          fmt::format("ground truth row {} refers to vector {}, but there are only {} vectors", i,
                      id, data.count()));
    }
    data.truth.emplace_back(row.begin(), row.end());
  }
  return data;
}

StatusOr<DataSet> MakeDataSet(const std::string& kind, size_t count, size_t query_count,
                              uint64_t seed) {
  VECTRON_ASSIGN_OR_RETURN(index::testing::SyntheticDataset generated,
                           index::testing::GenerateDataset(kind, count, query_count, seed));
  DataSet data{.metric = generated.metric,
               .dimension = generated.dimension,
               .k = generated.k,
               .base = std::move(generated.base),
               .queries = std::move(generated.queries),
               .outliers = std::move(generated.outliers)};
  if (data.metric != Metric::kCosine) return data;
  for (std::vector<float>* rows : {&data.base, &data.queries}) {
    for (size_t first = 0; first < rows->size(); first += data.dimension) {
      NormalizeRow({rows->data() + first, data.dimension});
    }
  }
  return data;
}

std::shared_ptr<const index::VectorSource> MakeVectorSource(const DataSet& data) {
  struct Source final : index::VectorSource {
    explicit Source(const DataSet& rows) : data(rows) {}

    Status Read(std::span<Request> requests) const override {
      for (Request& request : requests) {
        if (request.label >= data.count()) continue;
        std::copy_n(data.Row(request.label), data.dimension, request.vector.begin());
        request.is_found = index::Fingerprint(request.vector) == request.fingerprint;
      }
      return OkStatus();
    }

    const DataSet& data;
  };
  return std::make_shared<Source>(data);
}

void ComputeGroundTruth(const index::Hnsw& index, DataSet* data) {
  index::SearchOptions search;
  search.k = data->k;
  search.exact = true;
  for (size_t i = 0; i < data->query_count(); ++i) {
    const auto hits = index.Search({data->Query(i), data->dimension}, search);
    VECTRON_CHECK_OK(hits);
    data->truth.emplace_back();
    for (const index::Hit& hit : *hits) {
      data->truth.back().push_back(static_cast<uint32_t>(hit.label));
    }
  }
}

void FindOutliers(const index::Hnsw& index, DataSet* data) {
  constexpr size_t kSampleSize = 2000;
  constexpr size_t kOutlierCount = 100;
  // An outlier is a vector that is far from its nearest neighbor. The inner product is not a
  // distance, so it has no outliers.
  if (data->metric == Metric::kDot) return;
  index::SearchOptions search;
  search.k = 2;  // The vector itself and its nearest neighbor.
  search.exact = true;
  std::vector<std::pair<float, uint32_t>> nearest;
  const size_t step = std::max<size_t>(data->count() / kSampleSize, 1);
  for (size_t i = 0; i < data->count(); i += step) {
    const auto hits = index.Search({data->Row(i), data->dimension}, search);
    VECTRON_CHECK_OK(hits);
    nearest.emplace_back(hits->back().distance, static_cast<uint32_t>(i));
  }
  std::sort(nearest.begin(), nearest.end(), std::greater<>());
  nearest.resize(std::min(nearest.size(), kOutlierCount));
  for (const auto& [distance, row] : nearest) data->outliers.push_back(row);
}

double DistanceOf(const DataSet& data, const float* query, uint32_t row) {
  const float* const vector = data.Row(row);
  double sum = 0;
  for (size_t d = 0; d < data.dimension; ++d) {
    const double x = vector[d];
    const double q = query[d];
    if (data.metric == Metric::kL2) sum += (x - q) * (x - q);
    if (data.metric == Metric::kManhattan) sum += std::abs(x - q);
    if (data.metric == Metric::kDot || data.metric == Metric::kCosine) sum -= x * q;
  }
  return sum;
}

std::vector<double> KthNeighborDistances(const DataSet& data) {
  std::vector<double> bounds;
  for (size_t i = 0; i < data.truth.size(); ++i) {
    double bound = -std::numeric_limits<double>::infinity();
    for (const uint32_t row : data.truth[i]) {
      bound = std::max(bound, DistanceOf(data, data.Query(i), row));
    }
    bounds.push_back(bound);
  }
  return bounds;
}

size_t CountWithinDistance(const DataSet& data, const float* query,
                           const std::vector<uint32_t>& labels, double bound) {
  constexpr double kRelativeTolerance = 1e-6;  // The indexes compute distances in float.
  const double distance_max = bound + kRelativeTolerance * std::abs(bound);
  return static_cast<size_t>(std::count_if(labels.begin(), labels.end(), [&](uint32_t label) {
    return DistanceOf(data, query, label) <= distance_max;
  }));
}

double RecallOf(const std::vector<std::vector<uint32_t>>& found, const std::vector<double>& bounds,
                const DataSet& data) {
  size_t hits = 0;
  size_t expected_count = 0;
  for (size_t i = 0; i < found.size(); ++i) {
    hits += CountWithinDistance(data, data.Query(i), found[i], bounds[i]);
    expected_count += data.truth[i].size();
  }
  return static_cast<double>(hits) / static_cast<double>(expected_count);
}

}  // namespace vectron::bench
