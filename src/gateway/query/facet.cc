#include "gateway/query/facet.h"

#include <fmt/format.h>

#include <utility>

#include "gateway/memory_bytes.h"
#include "gateway/merge.h"

namespace vectron::gateway {

Task<MergedAggregationResult> CountFacet(DataGateway* gateway, Limits limits,
                                         std::string collection, AggregationQuery query,
                                         RequestOptions options) {
  auto& facet = std::get<FieldAggregation>(query.spec);
  MergedAggregationResult result;
  MemoryCharge memory(options.budget);
  do {
    auto page = co_await AwaitCall<MergedAggregationResult>(
        [&](auto done) { gateway->Aggregate(collection, query, options, std::move(done)); });
    VECTRON_CO_RETURN_IF_ERROR(page.status());
    MergeSessionToken(page->token, &result.token);
    result.aggregation.point_count = page->aggregation.point_count;
    // Later pages have larger values, so ties stay in value order.
    for (auto& count : page->aggregation.counts)
      result.aggregation.counts.push_back(std::move(count));
    KeepMostFrequent(facet.limit, &result.aggregation.counts);
    const size_t bytes = MemoryBytes(result);
    if (bytes > limits.response_bytes_max) {
      co_return MakeError(
          Reason::kResponseTooLarge,
          fmt::format("the facet's values and counts exceed {} bytes; lower its limit",
                      limits.response_bytes_max));
    }
    page->memory.reset();
    memory.Release();
    VECTRON_CO_RETURN_IF_ERROR(memory.Add(bytes));
    facet.from = std::move(page->aggregation.next);
  } while (facet.from.has_value());
  co_return std::move(result);
}

}  // namespace vectron::gateway
