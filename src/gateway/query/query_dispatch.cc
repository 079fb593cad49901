#include "gateway/query/query_dispatch.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "gateway/query/query_executor.h"

namespace vectron::gateway {
namespace {

void SearchDirectly(Gateway* gateway, std::string collection, std::vector<QueryTree> trees,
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

}  // namespace

void RunQueries(Gateway* gateway, const Limits& limits, std::string collection,
                std::vector<QueryTree> queries, Select select, RequestOptions options,
                Callback<SearchResult> reply) {
  const bool are_plain = std::all_of(queries.begin(), queries.end(), IsPlainSearch);
  auto nodes = RunWithBudget(options.budget.get(), [&] { return PlanQueries(&queries, limits); });
  if (!nodes.ok()) return reply(nodes.status());
  if (are_plain) {
    return SearchDirectly(gateway, std::move(collection), std::move(queries), std::move(select),
                          std::move(options), std::move(reply));
  }
  // `nodes` point to the elements of `queries`. Moving a std::vector does not relocate its
  // elements, so those pointers stay valid.
  const auto executor =
      std::make_shared<QueryExecutor>(gateway, limits, std::move(collection), std::move(queries),
                                      std::move(select), std::move(options), std::move(reply));
  executor->Start(*std::move(nodes));
}

}  // namespace vectron::gateway
