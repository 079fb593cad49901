#include "gateway/query/query_dispatch.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <memory>
#include <optional>
#include <utility>

#include "gateway/merge.h"
#include "gateway/query/query_executor.h"
#include "gateway/query/wait_group.h"
#include "gateway/read_requests.h"
#include "model/validation.h"

namespace vectron::gateway {
namespace {

void SearchDirectly(DataGateway* gateway, std::string collection, std::vector<QueryTree> trees,
                    Select select, RequestOptions options, Callback<SearchResult> reply) {
  std::vector<SearchQuery> searches;
  std::vector<uint32_t> offsets;
  for (QueryTree& tree : trees) {
    SearchQuery& search = searches.emplace_back();
    search.vector_name = std::move(tree.vector_name);
    auto& nearest = std::get<NearestQuery>(tree.query);
    search.vector = std::move(std::get<QueryVector>(nearest.vector).values);
    search.k = LimitPlusOffset(tree);
    search.params = std::move(tree.params);
    search.after = std::move(tree.after);
    search.offset = tree.offset;
    search.filter = std::move(tree.filter);
    offsets.push_back(tree.offset);
  }
  gateway->Search(std::move(collection), std::move(searches), std::move(select), std::move(options),
                  [offsets = std::move(offsets),
                   reply = std::move(reply)](StatusOr<SearchResult> result) mutable {
                    if (!result.ok()) return reply(result.status());
                    for (size_t i = 0; i < offsets.size(); ++i) {
                      std::vector<ScoredRecord>& hits = result->results[i];
                      const auto skipped = std::min<ptrdiff_t>(offsets[i], std::ssize(hits));
                      hits.erase(hits.begin(), hits.begin() + skipped);
                    }
                    reply(std::move(result));
                  });
}

bool IsCausedByQuery(const Status& status) {
  const Reason reason = ReasonOf(status);
  return reason == Reason::kInvalidArgument || reason == Reason::kUnsupported ||
         reason == Reason::kPointNotFound || reason == Reason::kCollectionNotFound;
}

// Returns the point id in `tree` or its prefetches that `status` reports as missing.
std::optional<PointId> MissingPointOf(QueryTree* tree, const Status& status) {
  std::optional<PointId> missing;
  const ErrorDetails details = DetailsOf(status);
  VisitVectors(tree, [&](const VectorInput& input) {
    const auto* id = std::get_if<PointId>(&input);
    if (id == nullptr || missing.has_value()) return;
    const auto detail = DetailsOf(PointNotFound(*id)).front();
    if (std::ranges::contains(details, detail)) missing = *id;
  });
  for (QueryTree& prefetch : tree->prefetches) {
    if (!missing.has_value()) missing = MissingPointOf(&prefetch, status);
  }
  return missing;
}

// Appends the results of the next queries of a batch.
void AppendResults(SearchResult next, SearchResult* all) {
  const size_t first = all->results.size();
  for (auto& hits : next.results) all->results.push_back(std::move(hits));
  for (auto& [query, error] : next.errors) all->errors[first + query] = std::move(error);
  for (auto& [query, hits] : next.prefetch_results)
    all->prefetch_results[first + query] = std::move(hits);
  for (auto& [query, hits] : next.highlights) all->highlights[first + query] = std::move(hits);
  for (SearchResult::Explanation& explanation : next.explanations) {
    explanation.query += first;
    all->explanations.push_back(std::move(explanation));
  }
  std::vector<ShardId>& missing = all->missing_shards;
  for (const ShardId shard : next.missing_shards) {
    if (!std::ranges::contains(missing, shard)) missing.push_back(shard);
  }
  MergeSessionToken(next.token, &all->token);
  all->memory.reset();  // The caller charges the whole result.
}

// Calls run(queries, callback) for each half of the batch, and joins the results.
template <typename Run>
void RunHalves(const Limits& limits, std::vector<QueryTree> queries, const Run& run,
               Callback<SearchResult> reply) {
  const auto halves = std::make_shared<std::array<SearchResult, 2>>();
  const auto calls =
      WaitGroup::Begin([halves, limits, reply = std::move(reply)](Status status) mutable {
        auto& [all, second] = *halves;
        if (!status.ok()) return reply(std::move(status));
        AppendResults(std::move(second), &all);
        status = CheckResponseSize(all.results, limits);
        status.ok() ? reply(std::move(all)) : reply(std::move(status));
      });
  const auto middle = queries.begin() + std::ssize(queries) / 2;
  std::array<std::vector<QueryTree>, 2> parts;
  std::move(queries.begin(), middle, std::back_inserter(parts[0]));
  std::move(middle, queries.end(), std::back_inserter(parts[1]));
  for (size_t i = 0; i < parts.size(); ++i) run(std::move(parts[i]), calls->AddCall(&(*halves)[i]));
  calls->DoneAdding();
}

}  // namespace

bool MoveTenantsToOptions(std::vector<QueryTree>* queries, RequestOptions* options) {
  if (queries->empty()) return true;
  const auto differs = [&](const QueryTree& tree) {
    return tree.tenants != queries->front().tenants;
  };
  if (std::any_of(queries->begin(), queries->end(), differs)) return false;
  if (!queries->front().tenants.empty()) options->tenants = queries->front().tenants;
  for (QueryTree& tree : *queries) tree.tenants.clear();
  return true;
}

void RunQueries(DataGateway* gateway, Runtime* runtime, const Limits& limits,
                std::string collection, std::vector<QueryTree> queries, Select select,
                RequestOptions options, Callback<SearchResult> reply) {
  if (!MoveTenantsToOptions(&queries, &options)) {
    const auto run = [&](std::vector<QueryTree> half, Callback<SearchResult> done) {
      RunQueries(gateway, runtime, limits, collection, std::move(half), select, options,
                 std::move(done));
    };
    return RunHalves(limits, std::move(queries), run, std::move(reply));
  }
  const bool are_plain = std::all_of(queries.begin(), queries.end(), IsPlainSearch);
  auto nodes = RunWithBudget(options.budget.get(), [&] { return PlanQueries(&queries, limits); });
  if (!nodes.ok()) return reply(nodes.status());
  if (are_plain) {
    return SearchDirectly(gateway, std::move(collection), std::move(queries), std::move(select),
                          std::move(options), std::move(reply));
  }
  // `nodes` point to the elements of `queries`. Moving a std::vector does not relocate its
  // elements, so those pointers stay valid.
  StartOwned(std::make_unique<QueryExecutor>(gateway, runtime, limits, std::move(collection),
                                             std::move(queries), *std::move(nodes),
                                             std::move(select), std::move(options)),
             std::move(reply));
}

void RunQueriesIsolatingErrors(DataGateway* gateway, Runtime* runtime, const Limits& limits,
                               const std::string& collection, std::vector<QueryTree> queries,
                               const Select& select, const RequestOptions& options,
                               Callback<SearchResult> reply) {
  std::vector<QueryTree> attempt = queries;
  auto on_result = [=, queries = std::move(queries),
                    reply = std::move(reply)](StatusOr<SearchResult> result) mutable {
    if (result.ok() || !IsCausedByQuery(result.status())) return reply(std::move(result));
    if (queries.size() < 2) {
      if (queries.empty() || !queries[0].may_fail_alone) return reply(std::move(result));
      SearchResult failed;
      failed.results.emplace_back();
      failed.errors[0] = {result.status(), MissingPointOf(queries.data(), result.status())};
      return reply(std::move(failed));
    }
    const auto run = [&](std::vector<QueryTree> half, Callback<SearchResult> done) {
      RunQueriesIsolatingErrors(gateway, runtime, limits, collection, std::move(half), select,
                                options, std::move(done));
    };
    RunHalves(limits, std::move(queries), run, std::move(reply));
  };
  RunQueries(gateway, runtime, limits, collection, std::move(attempt), select, options,
             std::move(on_result));
}

}  // namespace vectron::gateway
