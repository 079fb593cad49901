#include "gateway/query/distance_matrix.h"

#include <algorithm>
#include <memory>
#include <span>
#include <utility>

#include "base/interruptible_sort.h"
#include "base/task.h"
#include "gateway/memory_bytes.h"
#include "gateway/merge.h"
#include "model/payload/filter_ref.h"

namespace vectron::gateway {
namespace {

// Limit on the total size of the filters in one batch. Each query's filter lists all sampled ids,
// so a larger sample means fewer queries per batch.
constexpr size_t kBatchFilterBytes = 1 << 20;

// Returns a query for the neighbors of each of `points`, and moves their vectors into it. `filter`
// matches the sample, which has `sample_count` points.
std::vector<QueryTree> NeighborQueries(const MatrixQuery& request, std::span<ScoredRecord> points,
                                       const FilterRef& filter, size_t sample_count) {
  std::vector<QueryTree> trees;
  for (ScoredRecord& point : points) {
    QueryTree& tree = trees.emplace_back();
    NamedVector& vector = point.record.vectors.front();
    tree.query =
        NearestQuery{.vector = QueryVector{std::move(vector.values), std::move(vector.indices)}};
    tree.vector_name = request.vector_name;
    tree.filter = filter;
    // Request one extra hit, because the results include the query point itself.
    tree.limit = static_cast<uint32_t>(std::min(size_t{request.limit} + 1, sample_count));
    tree.params.set_exact(true);
  }
  return trees;
}

// Runs one nearest neighbor query per sampled point, in consecutive batches.
Task<DistanceMatrixResult> ComputeMatrix(DataGateway* gateway, size_t batch_queries_max,
                                         std::string collection, MatrixQuery request,
                                         RequestOptions options) {
  auto sampled = co_await AwaitCall<SearchResult>([&](auto done) {
    std::vector<QueryTree> trees(1);
    trees[0].query = SampleQuery{};
    trees[0].limit = request.sample_count;
    trees[0].filter = AllOf(request.filter, HasVectorFilter(request.vector_name));
    gateway->Query(collection, std::move(trees),
                   {.vectors = true, .vector_names = {request.vector_name}}, options,
                   std::move(done));
  });
  VECTRON_CO_RETURN_IF_ERROR(sampled.status());
  std::vector<ScoredRecord>& sample = sampled->results.front();
  DistanceMatrixResult matrix;
  matrix.token = std::move(sampled->token);
  matrix.memory = std::make_shared<MemoryCharge>(options.budget);
  // A point's vector may have been deleted since it was sampled.
  std::erase_if(sample, [](const ScoredRecord& hit) { return hit.record.vectors.empty(); });
  if (sample.size() < 2) co_return std::move(matrix);
  VECTRON_CO_RETURN_IF_ERROR(RunWithBudget(options.budget.get(), [&] {
    InterruptibleSort(&sample,
                      [](const auto& a, const auto& b) { return a.record.id < b.record.id; });
    return OkStatus();
  }));
  for (const ScoredRecord& hit : sample) matrix.ids.push_back(hit.record.id);
  const FilterRef filter = HasIdFilter(matrix.ids);

  while (matrix.nearest.size() < sample.size()) {
    const size_t first = matrix.nearest.size();
    const size_t fitting_count = std::max<size_t>(kBatchFilterBytes / filter.ByteSize(), 1);
    const size_t count =
        std::min(sample.size() - first, std::min(batch_queries_max, fitting_count));
    MemoryCharge batch_memory(options.budget);
    VECTRON_CO_RETURN_IF_ERROR(batch_memory.Add(count * filter.ByteSize()));
    auto rows = co_await AwaitCall<SearchResult>([&](auto done) {
      const auto points = std::span(sample).subspan(first, count);
      gateway->Query(collection, NeighborQueries(request, points, filter, sample.size()), {},
                     options, std::move(done));
    });
    VECTRON_CO_RETURN_IF_ERROR(rows.status());
    batch_memory.Release();
    // Move the memory budget charge for the hits from `rows` to `matrix`.
    rows->memory.reset();
    VECTRON_CO_RETURN_IF_ERROR(matrix.memory->Add(MemoryBytes(*rows)));
    MergeSessionToken(rows->token, &matrix.token);
    for (std::vector<ScoredRecord>& hits : rows->results) {
      const PointId& sample_id = matrix.ids[matrix.nearest.size()];
      std::erase_if(hits, [&](const ScoredRecord& hit) { return hit.record.id == sample_id; });
      if (hits.size() > request.limit) hits.resize(request.limit);
      matrix.nearest.push_back(std::move(hits));
    }
  }
  co_return std::move(matrix);
}

}  // namespace

void ComputeDistanceMatrix(DataGateway* gateway, const Limits& limits,
                           const std::string& collection, const MatrixQuery& request,
                           RequestOptions options, Callback<DistanceMatrixResult> done) {
  ComputeMatrix(gateway, limits.batch_queries_max, collection, request, std::move(options))
      .Start(std::move(done));
}

}  // namespace vectron::gateway
