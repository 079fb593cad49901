#include "gateway/strict_mode.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <variant>

#include "model/payload/filter.h"
#include "model/vector_values.h"

namespace vectron::gateway {
namespace {

using Type = PayloadType;

// Returns the number of values that a condition lists.
uint64_t ConditionValueCount(const Condition& condition) {
  if (const auto* has_id = std::get_if<HasId>(&condition.body)) return has_id->ids.size();
  const auto* field = std::get_if<FieldCondition>(&condition.body);
  uint64_t size = 1;
  for (size_t i = 0; field != nullptr && i < field->predicates.size(); ++i) {
    const auto* match = std::get_if<MatchValues>(&field->predicates[i]);
    if (match != nullptr) {
      size = std::max<uint64_t>(size, match->strings.size() + match->integers.size());
    }
  }
  return size;
}

bool IndexSupports(const PayloadIndex& index, const MatchValues& match) {
  const bool supports_integers = index.type == Type::kInteger && index.lookup.value_or(true);
  const bool supports_strings = index.type == Type::kKeyword || index.type == Type::kUuid;
  if (match.boolean.has_value()) return index.type == Type::kBool;
  if (!match.strings.empty() && !supports_strings) return false;
  if (!match.integers.empty() && !supports_integers) return false;
  return supports_integers || supports_strings || index.type == Type::kBool;
}

// Returns whether `index` can evaluate `predicate`. The rules are Qdrant's, because strict mode is
// part of the Qdrant-compatible API and must reject the same filters.
bool IndexSupports(const PayloadIndex& index, const ValuePredicate& predicate) {
  if (const auto* match = std::get_if<MatchValues>(&predicate)) return IndexSupports(index, *match);
  if (const auto* text = std::get_if<MatchText>(&predicate)) {
    if (text->kind == MatchText::Kind::kPrefix) {
      return index.type == Type::kKeyword && index.prefix.value_or(false);
    }
    if (text->kind == MatchText::Kind::kSubstring) return index.type == Type::kKeyword;
    if (index.type != Type::kText) return false;
    return text->kind != MatchText::Kind::kPhrase || index.text.supports_phrases();
  }
  if (std::holds_alternative<NumberRange>(predicate)) {
    return index.type == Type::kFloat ||
           (index.type == Type::kInteger && index.range.value_or(true));
  }
  if (std::holds_alternative<TimeRange>(predicate)) return index.type == Type::kDatetime;
  return index.type == Type::kGeo;
}

Status MissingIndexError(std::string_view path, std::string_view what = "") {
  return InvalidArgument(fmt::format(
      "Index required but not found for \"{}\"{}. Help: Create an index for this key or use a "
      "different filter.",
      path, what));
}

Status CheckAtMost(uint64_t limit, uint64_t value, std::string_view what) {
  if (value <= limit) return OkStatus();
  return InvalidArgument(
      fmt::format("Limit exceeded {} > {} for \"{}\". Help: Reduce the \"{}\" parameter to or "
                  "below {}.",
                  value, limit, what, what, limit));
}

// Whether every point that matches `filter` has one of a list of values in the field at `path`.
bool RequiresValueAt(const Filter& filter, const std::string& path) {
  return std::any_of(filter.must.begin(), filter.must.end(), [&](const Condition& condition) {
    if (const auto* inner = std::get_if<Filter>(&condition.body))
      return RequiresValueAt(*inner, path);
    const auto* field = std::get_if<FieldCondition>(&condition.body);
    if (field == nullptr || field->predicates.size() != 1) return false;
    const auto* match = std::get_if<MatchValues>(&field->predicates.front());
    return match != nullptr && match->kind == MatchValues::Kind::kAny &&
           field->path.ToString() == path;
  });
}

}  // namespace

Status StrictModeChecker::CheckTimeout() const {
  return CheckAtMost(mode_.max_timeout(), options_.timeout_s.value_or(0), "timeout");
}

Status StrictModeChecker::CheckLimit(uint64_t limit) const {
  return CheckAtMost(mode_.max_query_limit(), limit, "limit");
}

Status StrictModeChecker::CheckParams(const model::SearchParams& params) const {
  if (params.exact() && !mode_.search_allow_exact()) {
    return InvalidArgument("Exact search disabled! Help: Set exact=false.");
  }
  const double limit = mode_.search_max_oversampling();
  if (params.oversampling() > static_cast<float>(limit)) {
    return InvalidArgument(
        fmt::format("Limit exceeded {} > {} for \"oversampling\". Help: Reduce the "
                    "\"oversampling\" parameter to or below {}.",
                    params.oversampling(), limit, limit));
  }
  if (params.recall() != 0 && mode_.has_search_max_hnsw_ef()) {
    return InvalidArgument(
        "A recall target could exceed the limit for \"hnsw_ef\". Help: Set \"hnsw_ef\" instead.");
  }
  return CheckAtMost(mode_.search_max_hnsw_ef(), params.ef(), "hnsw_ef");
}

Status StrictModeChecker::CheckFilter(const FilterRef& filter, FilterUse use) const {
  if (filter.empty()) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const Filter parsed, CompileFilter(filter));
  uint64_t count = 0;
  uint64_t size = 0;
  ForEachCondition(parsed, "", [&](const Condition& condition, const std::string&) {
    ++count;
    size = std::max(size, ConditionValueCount(condition));
  });
  if (count > mode_.filter_max_conditions()) {
    return InvalidArgument(fmt::format(
        "Filter condition limit reached ({} > {}). Help: Reduce the amount of conditions of your "
        "filter.",
        count, mode_.filter_max_conditions()));
  }
  if (size > mode_.condition_max_size()) {
    return InvalidArgument(fmt::format(
        "Condition size limit reached ({} > {}). Help: Reduce the size of your condition.", size,
        mode_.condition_max_size()));
  }
  const bool allows_unindexed = use == FilterUse::kRead ? mode_.unindexed_filtering_retrieve()
                                                        : mode_.unindexed_filtering_update();
  return allows_unindexed ? OkStatus() : CheckIndexed(parsed);
}

Status StrictModeChecker::CheckIndexed(const Filter& filter) const {
  Status status;
  ForEachCondition(filter, "", [&](const Condition& condition, const std::string& path_prefix) {
    const auto* field = std::get_if<FieldCondition>(&condition.body);
    if (field == nullptr || !status.ok()) return;
    const std::string path = path_prefix + field->path.ToString();
    const auto index = info_.payload_schema.find(path);
    const bool is_indexed = index != info_.payload_schema.end() &&
                            std::all_of(field->predicates.begin(), field->predicates.end(),
                                        [&](const ValuePredicate& predicate) {
                                          return IndexSupports(index->second, predicate);
                                        });
    if (!is_indexed) status = MissingIndexError(path);
  });
  return status;
}

Status StrictModeChecker::CheckFieldIsIndexed(const PayloadPath& path,
                                              std::string_view usage) const {
  if (mode_.unindexed_filtering_retrieve()) return OkStatus();
  const std::string field = path.ToString();
  return info_.payload_schema.contains(field) ? OkStatus() : MissingIndexError(field, usage);
}

Status StrictModeChecker::CheckTenantFilter(const FilterRef& filter) const {
  if (!mode_.require_tenant_filter() || !options_.tenants.empty()) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const Filter parsed, CompileFilter(filter));
  std::vector<std::string> keys;
  for (const auto& [key, index] : info_.payload_schema) {
    if (!index.is_tenant.value_or(false)) continue;
    if (RequiresValueAt(parsed, key)) return OkStatus();
    keys.push_back(key);
  }
  if (keys.empty()) return OkStatus();
  return InvalidArgument(
      fmt::format("Tenant filter required by require_tenant_filter. Help: Add a `match` condition "
                  "with `value` or `any` on \"{}\" to the `must` of the filter.",
                  fmt::join(keys, "\" or \"")));
}

// A query's filter also applies to its prefetches, and it returns only points that they found.
Status StrictModeChecker::CheckTenantFilter(const QueryTree& tree) const {
  Status status = tree.tenants.empty() ? CheckTenantFilter(tree.filter) : OkStatus();
  if (status.ok() || tree.prefetches.empty()) return status;
  for (const QueryTree& prefetch : tree.prefetches)
    VECTRON_RETURN_IF_ERROR(CheckTenantFilter(prefetch));
  return OkStatus();
}

Status StrictModeChecker::CheckRead(uint64_t limit, const FilterRef& filter) const {
  VECTRON_RETURN_IF_ERROR(CheckLimit(limit));
  VECTRON_RETURN_IF_ERROR(CheckFilter(filter, FilterUse::kRead));
  return CheckTenantFilter(filter);
}

Status StrictModeChecker::CheckMatrix(const MatrixQuery& query) const {
  return CheckRead(uint64_t{query.sample_count} * query.limit, query.filter);
}

Status StrictModeChecker::CheckScroll(const ScrollQuery& query) const {
  if (options_.origin == RequestOptions::Origin::kFilteredWrite) {
    return CheckFilter(query.filter, FilterUse::kUpdate);
  }
  if (!query.id_set.empty()) return CheckLimit(query.limit);
  VECTRON_RETURN_IF_ERROR(CheckRead(query.limit, query.filter));
  return query.order_by ? CheckFieldIsIndexed(query.order_by->path, " in order_by") : OkStatus();
}

Status StrictModeChecker::CheckAggregation(const AggregationQuery& query) const {
  if (const auto* spec = std::get_if<StatisticsAggregation>(&query.spec)) {
    VECTRON_RETURN_IF_ERROR(CheckFieldIsIndexed(spec->path, " in the aggregation"));
    if (spec->group_by.has_value())
      VECTRON_RETURN_IF_ERROR(CheckFieldIsIndexed(*spec->group_by, " in the aggregation"));
  }
  const auto* facet = std::get_if<FieldAggregation>(&query.spec);
  if (facet == nullptr) return CheckFilter(query.filter, FilterUse::kRead);
  VECTRON_RETURN_IF_ERROR(CheckRead(facet->limit, query.filter));
  return CheckFieldIsIndexed(facet->path, " in the facet");
}

Status StrictModeChecker::CheckSearches(const std::vector<SearchQuery>& queries) const {
  VECTRON_RETURN_IF_ERROR(
      CheckAtMost(mode_.search_max_batchsize(), queries.size(), "search batch size"));
  for (const SearchQuery& query : queries) {
    VECTRON_RETURN_IF_ERROR(CheckRead(query.k - query.offset, query.filter));
    VECTRON_RETURN_IF_ERROR(CheckParams(query.params));
  }
  return OkStatus();
}

Status StrictModeChecker::CheckQueries(const std::vector<QueryTree>& queries) const {
  VECTRON_RETURN_IF_ERROR(
      CheckAtMost(mode_.search_max_batchsize(), queries.size(), "search batch size"));
  for (const QueryTree& query : queries) {
    VECTRON_RETURN_IF_ERROR(CheckQuery(query));
    VECTRON_RETURN_IF_ERROR(CheckTenantFilter(query));
  }
  return OkStatus();
}

Status StrictModeChecker::CheckQuery(const QueryTree& tree) const {
  VECTRON_RETURN_IF_ERROR(CheckLimit(tree.limit));
  VECTRON_RETURN_IF_ERROR(CheckParams(tree.params));
  VECTRON_RETURN_IF_ERROR(CheckFilter(tree.filter, FilterUse::kRead));
  VECTRON_RETURN_IF_ERROR(CheckFilter(tree.idf_corpus, FilterUse::kRead));
  if (const auto* order = std::get_if<OrderBy>(&tree.query)) {
    VECTRON_RETURN_IF_ERROR(CheckFieldIsIndexed(order->path, " in order_by"));
  }
  if (const auto* formula = std::get_if<FormulaQuery>(&tree.query)) {
    VECTRON_RETURN_IF_ERROR(CheckFormula(formula->formula));
  }
  for (const QueryTree& prefetch : tree.prefetches) VECTRON_RETURN_IF_ERROR(CheckQuery(prefetch));
  return OkStatus();
}

Status StrictModeChecker::CheckFormula(const Expression& term) const {
  using Op = Expression::Op;
  if (term.op == Op::kCondition) return CheckFilter(term.condition, FilterUse::kRead);
  if (term.op == Op::kField || term.op == Op::kTimeField || term.op == Op::kGeoDistance) {
    return CheckFieldIsIndexed(term.path, " in the formula expression");
  }
  for (const Expression& operand : term.operands) VECTRON_RETURN_IF_ERROR(CheckFormula(operand));
  return OkStatus();
}

Status StrictModeChecker::CheckGroups(const GroupQuery& query) const {
  VECTRON_RETURN_IF_ERROR(CheckLimit(uint64_t{query.query.limit} * query.group_size));
  VECTRON_RETURN_IF_ERROR(CheckQuery(query.query));
  VECTRON_RETURN_IF_ERROR(CheckTenantFilter(query.query));
  if (mode_.unindexed_filtering_retrieve()) return OkStatus();
  const std::string path = query.group_by.ToString();
  const auto index = info_.payload_schema.find(path);
  constexpr std::string_view kHelp = "Help: Create an index supporting `match` for this key.";
  if (index == info_.payload_schema.end()) {
    return InvalidArgument(fmt::format("Index required but not found for \"{}\". {}", path, kHelp));
  }
  if (IndexSupports(index->second, MatchValues())) return OkStatus();
  std::string type(PayloadTypeName(index->second.type));
  type[0] = static_cast<char>(type[0] - 'a' + 'A');
  return InvalidArgument(
      fmt::format("Index of type \"{}\" found for \"{}\". {}", type, path, kHelp));
}

Status StrictModeChecker::CheckVectorSize(const NamedVector& vector) const {
  const auto check = [&](uint64_t limit, uint64_t size, std::string_view unit) {
    if (size <= limit) return OkStatus();
    return InvalidArgument(fmt::format("vector '{}' has {} {}, but strict mode allows {}",
                                       vector.name, size, unit, limit));
  };
  const VectorConfig* const config = FindVectorField(info_.config.vectors, vector.name);
  if (config != nullptr && config->is_multi()) {
    const auto limits = mode_.multivector_config().find(vector.name);
    if (limits == mode_.multivector_config().end()) return OkStatus();
    return check(limits->second.max_vectors(), vector.values.size() / config->dimension, "vectors");
  }
  const auto limits = mode_.sparse_config().find(vector.name);
  if (limits == mode_.sparse_config().end()) return OkStatus();
  return check(limits->second.max_length(), vector.indices.size(), "values");
}

Status StrictModeChecker::CheckCollectionSize(const ShardStats& stats) const {
  const auto check = [](uint64_t limit, uint64_t size, std::string_view name) {
    if (size < limit) return OkStatus();
    return InvalidArgument(
        fmt::format("the collection has reached the strict mode limit {} of {}; delete points or "
                    "raise the limit",
                    name, limit));
  };
  VECTRON_RETURN_IF_ERROR(check(mode_.max_points_count(), stats.point_count, "max_points_count"));
  return check(mode_.max_collection_vector_size_bytes(), stats.vector_bytes,
               "max_collection_vector_size_bytes");
}

Status StrictModeChecker::CheckWrite(const WriteOp& op) const {
  if (const auto* batch = std::get_if<AtomicBatch>(&op)) {
    for (const WriteStep& step : batch->steps) {
      VECTRON_RETURN_IF_ERROR(CheckFilter(step.filter, FilterUse::kUpdate));
      VECTRON_RETURN_IF_ERROR(CheckWrite(step.op));
    }
  }
  for (const Point& point : WrittenPoints(op)) {
    for (const NamedVector& vector : point.vectors)
      VECTRON_RETURN_IF_ERROR(CheckVectorSize(vector));
  }
  if (const auto* upsert = std::get_if<UpsertPoints>(&op)) {
    VECTRON_RETURN_IF_ERROR(CheckFilter(upsert->condition, FilterUse::kUpdate));
    return CheckAtMost(mode_.upsert_max_batchsize(), upsert->points.size(), "upsert limit");
  }
  if (const auto* update = std::get_if<UpdateVectors>(&op)) {
    VECTRON_RETURN_IF_ERROR(CheckFilter(update->condition, FilterUse::kUpdate));
    return CheckAtMost(mode_.upsert_max_batchsize(), update->points.size(), "update limit");
  }
  return OkStatus();
}

Status StrictModeChecker::CheckNewPayloadIndex(const std::string& field) const {
  const uint64_t count = info_.payload_schema.size();
  const bool is_new = !info_.payload_schema.contains(field);
  if (!is_new || count < mode_.max_payload_index_count()) return OkStatus();
  return InvalidArgument(
      fmt::format("Collection already has the maximum number of payload indices ({}). Help: Please "
                  "delete an existing index before creating a new one.",
                  mode_.max_payload_index_count()));
}

}  // namespace vectron::gateway
