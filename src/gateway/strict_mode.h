#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/data_ops.h"
#include "common/error.h"
#include "gateway/gateway.h"
#include "gateway/query/query_tree.h"
#include "rpc/placement_api.h"

namespace vectron::gateway {

// Limits that a collection sets on its requests (rpc::CollectionNotes), by the names that
// the REST dialect has for them.
struct StrictMode {
  std::optional<bool> enabled;
  std::optional<uint64_t> max_query_limit;
  std::optional<uint64_t> max_timeout;  // in seconds
  std::optional<uint64_t> search_max_hnsw_ef;
  std::optional<uint64_t> search_max_batchsize;
  std::optional<uint64_t> upsert_max_batchsize;
  std::optional<uint64_t> filter_max_conditions;
  std::optional<uint64_t> condition_max_size;  // values that it lists
  std::optional<uint64_t> max_payload_index_count;
  std::optional<bool> search_allow_exact;
  // Filters by fields without an index.
  std::optional<bool> unindexed_filtering_retrieve;
  std::optional<bool> unindexed_filtering_update;
  std::optional<double> search_max_oversampling;  // nothing comes of oversampling
};

// "" is one without limits. INVALID_ARGUMENT for values that cannot be, UNSUPPORTED for limits that
// are not offered. Members that are null are left out.
StatusOr<StrictMode> ParseStrictMode(std::string_view json);
std::string WriteStrictMode(const StrictMode& mode);

// What a request is held to. INVALID_ARGUMENT, saying which limit it is over.
class StrictModeCheck {
 public:
  // Nothing where the collection has no strict mode, or it is not enabled. `info` outlives it.
  static StatusOr<std::optional<StrictModeCheck>> Of(const rpc::CollectionInfo& info);

  Status Timeout(std::optional<uint64_t> seconds) const;
  Status Limit(uint64_t limit) const { return AtMost(mode_.max_query_limit, limit, "limit"); }
  Status Retrieval(const std::string& filter) const;
  // A read of up to `limit` results under `filter`.
  Status Read(uint64_t limit, const std::string& filter) const;
  Status Update(const std::string& filter) const;
  Status Searches(const std::vector<SearchQuery>& queries) const;
  Status Queries(const std::vector<QueryTree>& queries) const;
  Status Groups(const GroupQuery& query) const;
  Status Write(const WriteOp& op) const;
  Status NewIndex(const std::string& field) const;

 private:
  StrictModeCheck(const rpc::CollectionInfo& info, StrictMode mode)
      : info_(info), mode_(std::move(mode)) {}

  static Status AtMost(const std::optional<uint64_t>& limit, uint64_t value, std::string_view what);
  Status Params(uint32_t ef, bool exact) const;
  Status FilterWithin(const std::string& filter, const std::optional<bool>& allows_unindexed) const;
  Status Indexed(const Filter& filter) const;
  Status Formula(const Expression& term) const;
  Status Tree(const QueryTree& tree) const;

  const rpc::CollectionInfo& info_;
  const StrictMode mode_;
};

// What check(StrictModeCheck) says of a client's own request, if the collection has a strict mode.
template <typename Check>
Status CheckStrictly(const rpc::CollectionInfo& info, const RequestOptions& options,
                     const Check& check) {
  if (info.notes.strict_mode.empty() || options.origin == RequestOptions::Origin::kQuery) {
    return OkStatus();
  }
  VECTRON_ASSIGN_OR_RETURN(const std::optional<StrictModeCheck> strict, StrictModeCheck::Of(info));
  if (!strict.has_value()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(strict->Timeout(options.timeout_s));
  return check(*strict);
}

}  // namespace vectron::gateway
