#include "gateway/query/distance_matrix.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/interruptible_sort.h"
#include "gateway/memory_bytes.h"
#include "gateway/merge.h"
#include "model/payload/filter_ref.h"

namespace vectron::gateway {
namespace {

// Runs one nearest neighbor query per sampled point, in consecutive batches.
class MatrixExecutor : public std::enable_shared_from_this<MatrixExecutor> {
 public:
  MatrixExecutor(DataGateway* gateway, size_t batch_queries_max, std::string collection,
                 MatrixQuery request, RequestOptions options, Callback<DistanceMatrixResult> done)
      : gateway_(gateway),
        batch_queries_max_(batch_queries_max),
        collection_(std::move(collection)),
        request_(std::move(request)),
        options_(std::move(options)),
        done_(std::move(done)) {}

  void Start(SearchResult sampled) {
    sample_ = std::move(sampled.results.front());
    sample_memory_ = std::move(sampled.memory);
    matrix_.token = std::move(sampled.token);
    matrix_.memory = std::make_shared<MemoryCharge>(options_.budget);
    // A point's vector may have been deleted since it was sampled.
    std::erase_if(sample_, [](const ScoredRecord& hit) { return hit.record.vectors.empty(); });
    if (sample_.size() < 2) return done_(std::move(matrix_));
    const Status sorted = RunWithBudget(options_.budget.get(), [this] {
      InterruptibleSort(&sample_,
                        [](const auto& a, const auto& b) { return a.record.id < b.record.id; });
      return OkStatus();
    });
    if (!sorted.ok()) return done_(sorted);
    for (const ScoredRecord& hit : sample_) matrix_.ids.push_back(hit.record.id);
    filter_ = HasIdFilter(matrix_.ids);
    SendBatch();
  }

 private:
  // Limit on the total size of the filters in one batch. Each query's filter lists all sampled ids,
  // so a larger sample means fewer queries per batch.
  static constexpr size_t kBatchFilterBytes = 1 << 20;

  void SendBatch() {
    const size_t first = matrix_.nearest.size();
    const size_t count = std::min({sample_.size() - first, batch_queries_max_,
                                   std::max<size_t>(kBatchFilterBytes / filter_.ByteSize(), 1)});
    if (Status charge_status = batch_memory_.Add(count * filter_.ByteSize()); !charge_status.ok())
      return done_(charge_status);
    std::vector<QueryTree> trees(count);
    for (size_t i = 0; i < count; ++i) {
      QueryTree& tree = trees[i];
      NamedVector& vector = sample_[first + i].record.vectors.front();
      tree.query =
          NearestQuery{.vector = QueryVector{std::move(vector.values), std::move(vector.indices)}};
      tree.vector_name = request_.vector_name;
      tree.filter = filter_;
      // Request one extra hit, because the results include the query point itself.
      tree.limit = static_cast<uint32_t>(std::min(size_t{request_.limit} + 1, sample_.size()));
      tree.params.set_exact(true);
    }
    gateway_->Query(collection_, std::move(trees), {}, options_,
                    [self = shared_from_this()](StatusOr<SearchResult> result) {
                      if (!result.ok()) return self->done_(result.status());
                      self->OnRows(*std::move(result));
                    });
  }

  void OnRows(SearchResult result) {
    batch_memory_.Release();
    // Move the memory budget charge for the hits from `result` to `matrix_`.
    result.memory.reset();
    if (Status charge_status = matrix_.memory->Add(MemoryBytes(result)); !charge_status.ok())
      return done_(charge_status);
    MergeSessionToken(result.token, &matrix_.token);
    for (std::vector<ScoredRecord>& hits : result.results) {
      const PointId& sample_id = matrix_.ids[matrix_.nearest.size()];
      std::erase_if(hits, [&](const ScoredRecord& hit) { return hit.record.id == sample_id; });
      if (hits.size() > request_.limit) hits.resize(request_.limit);
      matrix_.nearest.push_back(std::move(hits));
    }
    if (matrix_.nearest.size() < sample_.size()) return SendBatch();
    sample_memory_.reset();
    done_(std::move(matrix_));
  }

  DataGateway* const gateway_;
  const size_t batch_queries_max_;
  const std::string collection_;
  const MatrixQuery request_;
  const RequestOptions options_;
  Callback<DistanceMatrixResult> done_;
  std::vector<ScoredRecord> sample_;  // In id order.
  FilterRef filter_;
  DistanceMatrixResult matrix_;
  ResultMemory sample_memory_;
  MemoryCharge batch_memory_{options_.budget};
};

}  // namespace

void ComputeDistanceMatrix(DataGateway* gateway, const Limits& limits,
                           const std::string& collection, const MatrixQuery& request,
                           RequestOptions options, Callback<DistanceMatrixResult> done) {
  QueryTree sample;
  sample.query = SampleQuery{};
  sample.limit = request.sample_count;
  sample.filter = AllOf(request.filter, HasVectorFilter(request.vector_name));
  std::vector<QueryTree> trees;
  trees.push_back(std::move(sample));
  const Select select{.vectors = true, .vector_names = {request.vector_name}};
  gateway->Query(collection, std::move(trees), select, options,
                 [gateway, batch_queries_max = limits.batch_queries_max, collection, request,
                  options, done = std::move(done)](StatusOr<SearchResult> result) mutable {
                   if (!result.ok()) return done(result.status());
                   std::make_shared<MatrixExecutor>(gateway, batch_queries_max, collection, request,
                                                    std::move(options), std::move(done))
                       ->Start(*std::move(result));
                 });
}

}  // namespace vectron::gateway
