#include "gateway/query/distance_matrix.h"

#include <algorithm>
#include <utility>

#include "base/json_object.h"
#include "gateway/merge.h"
#include "gateway/query/query_filter.h"

namespace vectron::gateway {
namespace {

// Builds one nearest neighbor query per sampled point.
std::vector<QueryTree> NearestQueries(const MatrixQuery& request, std::vector<ScoredRecord> sample,
                                      Matrix* matrix) {
  for (const ScoredRecord& hit : sample) matrix->ids.push_back(hit.record.id);
  const std::string filter = WithIds(matrix->ids);
  std::vector<QueryTree> trees;
  for (ScoredRecord& hit : sample) {
    QueryTree& tree = trees.emplace_back();
    NamedVector& vector = hit.record.vectors.front();
    tree.query =
        NearestQuery{.vector = QueryVector{std::move(vector.values), std::move(vector.indices)}};
    tree.vector_name = request.vector_name;
    tree.filter = filter;
    tree.limit = request.limit + 1;  // The point will find itself.
    tree.exact = true;
  }
  return trees;
}

void ComputeSampleDistances(Gateway* gateway, const std::string& collection,
                            const MatrixQuery& request, RequestOptions options,
                            SearchReport sampled, Callback<Matrix> done) {
  std::vector<ScoredRecord> sample = std::move(sampled.results.front());
  // A point's vector may have been deleted since it was sampled.
  std::erase_if(sample, [](const ScoredRecord& hit) { return hit.record.vectors.empty(); });
  std::sort(sample.begin(), sample.end(),
            [](const ScoredRecord& a, const ScoredRecord& b) { return a.record.id < b.record.id; });
  Matrix matrix;
  matrix.token = std::move(sampled.token);
  if (sample.size() < 2) return done(std::move(matrix));
  // Each query lists all sampled ids in its filter.
  const auto memory = std::make_shared<MemoryCharge>(options.budget);
  size_t filter_bytes = 0;
  for (const ScoredRecord& hit : sample) filter_bytes += hit.record.id.ToString().size();
  if (Status fits = memory->Add(sample.size() * filter_bytes); !fits.ok()) return done(fits);
  std::vector<QueryTree> trees = NearestQueries(request, std::move(sample), &matrix);
  gateway->Query(collection, std::move(trees), {}, std::move(options),
                 [limit = request.limit, memory, matrix = std::move(matrix),
                  done = std::move(done)](StatusOr<SearchReport> report) mutable {
                   if (!report.ok()) return done(report.status());
                   MergeSessionToken(report->token, &matrix.token);
                   matrix.nearest = std::move(report->results);
                   matrix.memory = std::move(report->memory);
                   for (size_t i = 0; i < matrix.ids.size(); ++i) {
                     std::vector<ScoredRecord>& hits = matrix.nearest[i];
                     std::erase_if(hits, [&](const ScoredRecord& hit) {
                       return hit.record.id == matrix.ids[i];
                     });
                     if (hits.size() > limit) hits.resize(limit);
                   }
                   done(std::move(matrix));
                 });
}

}  // namespace

void RunMatrix(Gateway* gateway, const std::string& collection, const MatrixQuery& request,
               RequestOptions options, Callback<Matrix> done) {
  QueryTree sample;
  sample.query = SampleQuery{};
  sample.limit = request.sample_count;
  std::string has_vector = R"({"must":[{"has_vector":)";
  AppendJsonString(request.vector_name, &has_vector);
  sample.filter = AllOf({request.filter, has_vector + "}]}"});
  std::vector<QueryTree> trees;
  trees.push_back(std::move(sample));
  const Select select{.vectors = true, .vector_names = {request.vector_name}};
  gateway->Query(collection, std::move(trees), select, options,
                 [gateway, collection, request, options,
                  done = std::move(done)](StatusOr<SearchReport> report) mutable {
                   if (!report.ok()) return done(report.status());
                   ComputeSampleDistances(gateway, collection, request, std::move(options),
                                          *std::move(report), std::move(done));
                 });
}

}  // namespace vectron::gateway
