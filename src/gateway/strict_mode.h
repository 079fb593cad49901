#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "cluster/placement_api.h"
#include "gateway/gateway.h"
#include "gateway/query/query_tree.h"
#include "model/data_ops.h"
#include "model/payload/filter_ref.h"
#include "model/settings.h"

namespace vectron::gateway {

// Checks requests against a collection's strict mode (model::StrictMode), which limits the requests
// to it. Each method returns INVALID_ARGUMENT, naming the limit that was exceeded.
class StrictModeChecker {
 public:
  // Both arguments must outlive the checker.
  StrictModeChecker(const cluster::CollectionInfo& info, const RequestOptions& options)
      : info_(info), mode_(info.attributes.strict_mode), options_(options) {}

  Status CheckTimeout() const;
  Status CheckSearches(const std::vector<SearchQuery>& queries) const;
  Status CheckQueries(const std::vector<QueryTree>& queries) const;
  Status CheckGroups(const GroupQuery& query) const;
  Status CheckMatrix(const MatrixQuery& query) const;
  Status CheckScroll(const ScrollQuery& query) const;
  Status CheckCount(const FilterRef& filter) const { return CheckRead(0, filter); }
  Status CheckAggregation(const AggregationQuery& query) const;
  Status CheckWrite(const WriteOp& op) const;
  // Checks that a collection with these totals has not reached its size limits.
  Status CheckCollectionSize(const ShardStats& stats) const;
  Status CheckNewPayloadIndex(const std::string& field) const;

 private:
  enum class FilterUse : uint8_t { kRead, kUpdate };

  Status CheckLimit(uint64_t limit) const;
  // Checks a read of up to `limit` results with `filter`.
  Status CheckRead(uint64_t limit, const FilterRef& filter) const;
  Status CheckParams(const model::SearchParams& params) const;
  Status CheckFilter(const FilterRef& filter, FilterUse use) const;
  Status CheckIndexed(const Filter& filter) const;
  // Checks a field whose values a read uses other than in a filter. `usage` is for the message.
  Status CheckFieldIsIndexed(const PayloadPath& path, std::string_view usage) const;
  Status CheckTenantFilter(const FilterRef& filter) const;
  Status CheckTenantFilter(const QueryTree& tree) const;
  Status CheckFormula(const Expression& term) const;
  Status CheckVectorSize(const NamedVector& vector) const;
  Status CheckQuery(const QueryTree& tree) const;

  const cluster::CollectionInfo& info_;
  const model::StrictMode& mode_;
  const RequestOptions& options_;
};

// Checks the timeout and calls check(StrictModeChecker). Returns OK without checking if strict mode
// is off or the request is an internal read. FanOut calls this for every operation on shards, and
// the gateway calls it for a multi-stage query as a whole.
template <typename Check>
Status EnforceStrictMode(const cluster::CollectionInfo& info, const RequestOptions& options,
                         const Check& check) {
  if (!info.attributes.strict_mode.enabled() ||
      options.origin == RequestOptions::Origin::kInternalRead ||
      options.origin == RequestOptions::Origin::kFill) {
    return OkStatus();
  }
  const StrictModeChecker strict(info, options);
  VECTRON_RETURN_IF_ERROR(strict.CheckTimeout());
  return check(strict);
}

}  // namespace vectron::gateway
