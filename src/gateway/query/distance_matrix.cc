#include "gateway/query/distance_matrix.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <span>
#include <utility>

#include "base/interruptible_sort.h"
#include "base/task.h"
#include "gateway/memory_bytes.h"
#include "gateway/merge.h"
#include "gateway/query/similarity_join.h"
#include "gateway/query/vector_math.h"
#include "model/payload/filter_ref.h"
#include "model/validation.h"

namespace vectron::gateway {
namespace {

// Limit on the total size of the filters in one batch. Each query's filter lists all sampled ids,
// so a larger sample means fewer queries per batch.
constexpr size_t kBatchFilterBytes = 1 << 20;
// After this many rows of the matrix, the request gives its thread to other requests.
constexpr size_t kJoinedRowsPerTurn = 64;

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

// The nearest neighbors that were found so far for each point of a sample. Not thread-safe.
class NeighborLists {
 public:
  NeighborLists(size_t point_count, size_t limit)
      : limit_(limit), heaps_(point_count), thresholds_(point_count, -HUGE_VALF) {}

  // For each point, the similarity that a new neighbor needs.
  std::span<const float> thresholds() const { return thresholds_; }

  void Offer(size_t point, size_t neighbor, float similarity) {
    if (similarity < thresholds_[point]) return;
    ChargeWork(work::kLookup);
    std::vector<Entry>& heap = heaps_[point];
    heap.emplace_back(-similarity, neighbor);
    std::push_heap(heap.begin(), heap.end());
    if (heap.size() > limit_) {
      std::pop_heap(heap.begin(), heap.end());
      heap.pop_back();
    }
    if (heap.size() == limit_) thresholds_[point] = -heap.front().first;
  }

  // Returns the neighbors of `point`, best first, with ties in the order of `ids`.
  std::vector<ScoredRecord> Take(size_t point, const std::vector<PointId>& ids, Metric metric) {
    std::vector<Entry> entries = std::move(heaps_[point]);
    std::sort_heap(entries.begin(), entries.end());
    std::vector<ScoredRecord> hits(entries.size());
    for (size_t i = 0; i < hits.size(); ++i) {
      const auto [negated, neighbor] = entries[i];
      hits[i].record.id = ids[neighbor];
      hits[i].score = metric == Metric::kL2          ? std::sqrt(negated)
                      : metric == Metric::kManhattan ? negated
                                                     : -negated;
    }
    return hits;
  }

 private:
  using Entry = std::pair<float, size_t>;  // The negated similarity, and the neighbor.

  const size_t limit_;
  std::vector<std::vector<Entry>> heaps_;  // The worst neighbor is on top.
  std::vector<float> thresholds_;
};

// Reads the sample with its vectors, and then finds the neighbors: of dense vectors in the gateway,
// and of the others with one search per point.
class MatrixComputation {
 public:
  MatrixComputation(DataGateway* gateway, size_t batch_queries_max, Reschedule reschedule,
                    std::string collection, MatrixQuery request, RequestOptions options)
      : gateway_(*gateway),
        batch_queries_max_(batch_queries_max),
        reschedule_(std::move(reschedule)),
        collection_(std::move(collection)),
        request_(std::move(request)),
        options_(std::move(options)) {}

  Task<DistanceMatrixResult> Run() {
    const auto info = co_await AwaitCall<cluster::CollectionInfo>(
        [&](auto done) { gateway_.FindCollection(collection_, options_, std::move(done)); });
    VECTRON_CO_RETURN_IF_ERROR(info.status());
    auto sampled = co_await AwaitCall<SearchResult>([&](auto done) {
      std::vector<QueryTree> trees(1);
      trees[0].query = SampleQuery{};
      trees[0].limit = request_.sample_count;
      trees[0].filter = AllOf(request_.filter, HasVectorFilter(request_.vector_name));
      gateway_.Query(collection_, std::move(trees),
                     {.vectors = true, .vector_names = {request_.vector_name}}, options_,
                     std::move(done));
    });
    VECTRON_CO_RETURN_IF_ERROR(sampled.status());
    std::vector<ScoredRecord>& sample = sampled->results.front();
    matrix_.token = std::move(sampled->token);
    matrix_.memory = std::make_shared<MemoryCharge>(options_.budget);
    // A point's vector may have been deleted since it was sampled.
    std::erase_if(sample, [](const ScoredRecord& hit) { return hit.record.vectors.empty(); });
    if (sample.size() < 2) co_return std::move(matrix_);
    VECTRON_CO_RETURN_IF_ERROR(RunWithBudget(options_.budget.get(), [&] {
      InterruptibleSort(&sample,
                        [](const auto& a, const auto& b) { return a.record.id < b.record.id; });
      return OkStatus();
    }));
    for (const ScoredRecord& hit : sample) matrix_.ids.push_back(hit.record.id);
    VECTRON_CO_ASSIGN_OR_RETURN(const VectorConfig* const field,
                                FindVectorConfig(info->config, request_.vector_name));
    if (field->is_sparse() || field->is_multi()) {
      VECTRON_CO_RETURN_IF_ERROR(co_await SearchNeighbors(sample));
    } else {
      VECTRON_CO_RETURN_IF_ERROR(co_await JoinNeighbors(*field, sample));
    }
    co_return std::move(matrix_);
  }

 private:
  Task<> JoinNeighbors(const VectorConfig& field, std::span<ScoredRecord> sample) {
    const size_t count = sample.size();
    const size_t limit = std::min<size_t>(request_.limit, count - 1);
    size_t id_bytes_max = 0;
    std::vector<const float*> vectors;
    for (ScoredRecord& hit : sample) {
      std::vector<float>& values = hit.record.vectors.front().values;
      // Stored vectors of the narrower datatypes do not have unit length, even in Qdrant's API.
      if (field.metric == Metric::kCosine) Normalize(values);
      vectors.push_back(values.data());
      id_bytes_max = std::max(id_bytes_max, hit.record.id.key_bytes());
    }
    VECTRON_CO_RETURN_IF_ERROR(
        matrix_.memory->Add(count * limit * (sizeof(ScoredRecord) + id_bytes_max)));
    MemoryCharge memory(options_.budget);
    VECTRON_CO_RETURN_IF_ERROR(memory.Add(SimilarityJoin::MemoryBytes(field.dimension, count)));
    const SimilarityJoin join(field.metric, field.dimension, std::move(vectors));
    NeighborLists neighbors(count, limit);
    const auto offer = [&](size_t a, size_t b, float similarity) {
      neighbors.Offer(a, b, similarity);
      neighbors.Offer(b, a, similarity);
    };
    for (size_t first = 0; first < count; first += kJoinedRowsPerTurn) {
      VECTRON_CO_RETURN_IF_ERROR(co_await AwaitCall([&](auto done) {
        reschedule_([done = std::move(done)]() mutable { done(OkStatus()); });
      }));
      VECTRON_CO_RETURN_IF_ERROR(RunWithBudget(options_.budget.get(), [&] {
        const size_t end = std::min(first + kJoinedRowsPerTurn, count);
        const Status status =
            join.ForEachPair({first, end}, {0, count}, neighbors.thresholds(), offer);
        // These rows have now met all earlier and all later points.
        for (size_t i = first; i < end; ++i)
          matrix_.nearest.push_back(neighbors.Take(i, matrix_.ids, field.metric));
        return status;
      }));
    }
    co_return OkStatus();
  }

  Task<> SearchNeighbors(std::span<ScoredRecord> sample) {
    // Each query evaluates the filter anew, so leave it out if the sample has all points.
    const bool has_all_points = request_.filter.empty() && sample.size() < request_.sample_count;
    const FilterRef filter = has_all_points ? FilterRef() : HasIdFilter(matrix_.ids);
    const size_t fitting_count = std::max<size_t>(kBatchFilterBytes / (filter.ByteSize() + 1), 1);
    while (matrix_.nearest.size() < sample.size()) {
      const size_t first = matrix_.nearest.size();
      const size_t count =
          std::min(sample.size() - first, std::min(batch_queries_max_, fitting_count));
      MemoryCharge batch_memory(options_.budget);
      VECTRON_CO_RETURN_IF_ERROR(batch_memory.Add(count * filter.ByteSize()));
      auto rows = co_await AwaitCall<SearchResult>([&](auto done) {
        gateway_.Query(
            collection_,
            NeighborQueries(request_, sample.subspan(first, count), filter, sample.size()), {},
            options_, std::move(done));
      });
      VECTRON_CO_RETURN_IF_ERROR(rows.status());
      batch_memory.Release();
      // Move the memory budget charge for the hits from `rows` to `matrix_`.
      rows->memory.reset();
      VECTRON_CO_RETURN_IF_ERROR(matrix_.memory->Add(MemoryBytes(*rows)));
      MergeSessionToken(rows->token, &matrix_.token);
      for (std::vector<ScoredRecord>& hits : rows->results) {
        const PointId& sample_id = matrix_.ids[matrix_.nearest.size()];
        std::erase_if(hits, [&](const ScoredRecord& hit) { return hit.record.id == sample_id; });
        if (hits.size() > request_.limit) hits.resize(request_.limit);
        matrix_.nearest.push_back(std::move(hits));
      }
    }
    co_return OkStatus();
  }

  DataGateway& gateway_;
  const size_t batch_queries_max_;
  const Reschedule reschedule_;
  const std::string collection_;
  const MatrixQuery request_;
  const RequestOptions options_;
  DistanceMatrixResult matrix_;
};

}  // namespace

void ComputeDistanceMatrix(DataGateway* gateway, const Limits& limits, Reschedule reschedule,
                           const std::string& collection, const MatrixQuery& request,
                           RequestOptions options, Callback<DistanceMatrixResult> done) {
  StartOwned(
      std::make_unique<MatrixComputation>(gateway, limits.batch_queries_max, std::move(reschedule),
                                          collection, request, std::move(options)),
      std::move(done));
}

}  // namespace vectron::gateway
