#include "gateway/strict_mode.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <type_traits>
#include <utility>
#include <variant>

#include "model/payload/filter.h"
#include "model/payload/json_writer.h"
#include "model/vector_values.h"

namespace vectron::gateway {
namespace {

using Type = PayloadType;

constexpr std::pair<std::string_view, std::optional<bool> StrictMode::*> kBoolFields[] = {
    {"enabled", &StrictMode::enabled},
    {"search_allow_exact", &StrictMode::search_allow_exact},
    {"unindexed_filtering_retrieve", &StrictMode::unindexed_filtering_retrieve},
    {"unindexed_filtering_update", &StrictMode::unindexed_filtering_update},
};
constexpr std::pair<std::string_view, std::optional<uint64_t> StrictMode::*> kIntegerFields[] = {
    {"max_query_limit", &StrictMode::max_query_limit},
    {"max_timeout", &StrictMode::max_timeout},
    {"search_max_hnsw_ef", &StrictMode::search_max_hnsw_ef},
    {"search_max_batchsize", &StrictMode::search_max_batchsize},
    {"upsert_max_batchsize", &StrictMode::upsert_max_batchsize},
    {"filter_max_conditions", &StrictMode::filter_max_conditions},
    {"condition_max_size", &StrictMode::condition_max_size},
    {"max_payload_index_count", &StrictMode::max_payload_index_count},
    {"read_rate_limit", &StrictMode::read_rate_limit},
    {"write_rate_limit", &StrictMode::write_rate_limit},
    {"max_resident_memory_percent", &StrictMode::max_resident_memory_percent},
    {"max_points_count", &StrictMode::max_points_count},
    {"max_collection_vector_size_bytes", &StrictMode::max_collection_vector_size_bytes},
};
constexpr std::string_view kOversamplingField = "search_max_oversampling";
// This limit is not supported, because shards do not track the size of their payloads.
constexpr std::string_view kUnsupportedLimit = "max_collection_payload_size_bytes";

// A strict_mode_config setting that holds one limit per named vector, for example
// "sparse_config": {"my_vector": {"max_length": 100}}.
struct VectorLimitsField {
  std::string_view name;   // "sparse_config" in the example.
  std::string_view limit;  // "max_length" in the example.
  StrictMode::VectorLimits StrictMode::*member;
};
constexpr VectorLimitsField kVectorLimits[] = {
    {"multivector_config", "max_vectors", &StrictMode::multivector_config},
    {"sparse_config", "max_length", &StrictMode::sparse_config},
};

using Value = simdjson::dom::element;

// `fields` maps JSON keys to members of StrictMode. Returns false if `name` is not one of the keys.
// Otherwise stores `value` in that member of `mode`, or sets `status` on a type mismatch.
template <typename T, typename Fields>
bool ParseScalarField(const Fields& fields, std::string_view name, Value value, StrictMode* mode,
                      Status* status) {
  for (const auto& [field_name, member] : fields) {
    if (field_name != name) continue;
    T read{};
    if (value.get(read) == simdjson::SUCCESS) {
      mode->*member = read;
    } else {
      *status = InvalidArgument(
          fmt::format("strict_mode_config.{}: expected {}", name,
                      std::is_same_v<T, bool> ? "true or false" : "a non-negative integer"));
    }
    return true;
  }
  return false;
}

Status ParseVectorLimits(const VectorLimitsField& field, Value value, StrictMode* mode) {
  const auto malformed = [&] {
    return InvalidArgument(fmt::format(
        R"(strict_mode_config.{}: expected {{"<vector name>": {{"{}": <positive integer>}}}})",
        field.name, field.limit));
  };
  simdjson::dom::object vectors;
  if (value.get(vectors) != simdjson::SUCCESS) return malformed();
  std::map<std::string, uint64_t>& limits = (mode->*field.member).emplace();
  for (const auto vector : vectors) {
    simdjson::dom::object members;
    if (vector.value.get(members) != simdjson::SUCCESS) return malformed();
    for (const auto member : members) {
      if (std::string_view(member.key) != field.limit) return malformed();
      if (member.value.is_null()) continue;
      uint64_t& limit = limits[std::string(vector.key)];
      if (member.value.get(limit) != simdjson::SUCCESS || limit == 0) return malformed();
    }
  }
  return OkStatus();
}

Status ParseField(std::string_view name, Value value, StrictMode* mode) {
  const bool is_null = value.is_null();  // Null is treated as absent.
  Status status;
  if (ParseScalarField<bool>(kBoolFields, name, value, mode, &status) ||
      ParseScalarField<uint64_t>(kIntegerFields, name, value, mode, &status)) {
    if (mode->read_rate_limit == uint64_t{0} || mode->write_rate_limit == uint64_t{0}) {
      return InvalidArgument(fmt::format("strict_mode_config.{}: must be at least 1", name));
    }
    return is_null ? OkStatus() : status;
  }
  if (name == kOversamplingField) {
    if (is_null) return OkStatus();
    if (value.get(mode->search_max_oversampling.emplace()) == simdjson::SUCCESS) return OkStatus();
    return InvalidArgument(fmt::format("strict_mode_config.{}: expected a number", name));
  }
  for (const VectorLimitsField& field : kVectorLimits) {
    if (name == field.name) return is_null ? OkStatus() : ParseVectorLimits(field, value, mode);
  }
  const bool is_known = name == kUnsupportedLimit;
  if (is_known && is_null) return OkStatus();
  return is_known ? MakeError(Reason::kUnsupported,
                              fmt::format("strict_mode_config.{} is not supported", name))
                  : InvalidArgument(fmt::format("strict_mode_config: unknown field '{}'", name));
}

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
    return text->kind != MatchText::Kind::kPhrase || index.text.phrase_matching.value_or(false);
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

}  // namespace

StatusOr<StrictMode> ParseStrictMode(std::string_view json) {
  StrictMode mode;
  if (json.empty()) return mode;
  simdjson::dom::parser parser;
  simdjson::dom::object object;
  if (parser.parse(simdjson::padded_string(json)).get(object) != simdjson::SUCCESS) {
    return InvalidArgument("strict_mode_config: expected an object");
  }
  for (const auto member : object) {
    VECTRON_RETURN_IF_ERROR(ParseField(std::string_view(member.key), member.value, &mode));
  }
  return mode;
}

std::string SerializeStrictMode(const StrictMode& mode) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{');
  for (const auto& [name, member] : kBoolFields) {
    if ((mode.*member).has_value()) json.Key(name).Value(*(mode.*member));
  }
  for (const auto& [name, member] : kIntegerFields) {
    if ((mode.*member).has_value()) json.Key(name).Value(*(mode.*member));
  }
  if (mode.search_max_oversampling.has_value()) {
    json.Key(kOversamplingField).Value(*mode.search_max_oversampling);
  }
  for (const VectorLimitsField& field : kVectorLimits) {
    if (!(mode.*field.member).has_value()) continue;
    json.Key(field.name).Begin('{');
    for (const auto& [vector, limit] : *(mode.*field.member)) {
      json.Key(vector).Begin('{').Key(field.limit).Value(limit).End('}');
    }
    json.End('}');
  }
  json.End('}');
  return out;
}

StatusOr<std::optional<StrictModeChecker>> StrictModeChecker::ForCollection(
    const cluster::CollectionInfo& info) {
  VECTRON_ASSIGN_OR_RETURN(StrictMode mode, ParseStrictMode(info.attributes.strict_mode));
  if (!mode.enabled.value_or(false)) return std::optional<StrictModeChecker>();
  return std::optional<StrictModeChecker>(StrictModeChecker(info, std::move(mode)));
}

Status StrictModeChecker::CheckAtMost(const std::optional<uint64_t>& limit, uint64_t value,
                                      std::string_view what) {
  if (!limit.has_value() || value <= *limit) return OkStatus();
  return InvalidArgument(
      fmt::format("Limit exceeded {} > {} for \"{}\". Help: Reduce the \"{}\" parameter to or "
                  "below {}.",
                  value, *limit, what, what, *limit));
}

Status StrictModeChecker::CheckTimeout(std::optional<uint64_t> seconds) const {
  return CheckAtMost(mode_.max_timeout, seconds.value_or(0), "timeout");
}

Status StrictModeChecker::CheckParams(const model::SearchParams& params) const {
  if (params.exact() && !mode_.search_allow_exact.value_or(true)) {
    return InvalidArgument("Exact search disabled! Help: Set exact=false.");
  }
  const std::optional<double>& limit = mode_.search_max_oversampling;
  if (limit.has_value() && params.oversampling() > static_cast<float>(*limit)) {
    return InvalidArgument(
        fmt::format("Limit exceeded {} > {} for \"oversampling\". Help: Reduce the "
                    "\"oversampling\" parameter to or below {}.",
                    params.oversampling(), *limit, *limit));
  }
  return CheckAtMost(mode_.search_max_hnsw_ef, params.ef(), "hnsw_ef");
}

Status StrictModeChecker::CheckFilter(const FilterRef& filter,
                                      const std::optional<bool>& allows_unindexed) const {
  if (filter.empty()) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const Filter parsed, CompileFilter(filter));
  uint64_t count = 0;
  uint64_t size = 0;
  ForEachCondition(parsed, "", [&](const Condition& condition, const std::string&) {
    ++count;
    size = std::max(size, ConditionValueCount(condition));
  });
  if (mode_.filter_max_conditions.has_value() && count > *mode_.filter_max_conditions) {
    return InvalidArgument(fmt::format(
        "Filter condition limit reached ({} > {}). Help: Reduce the amount of conditions of your "
        "filter.",
        count, *mode_.filter_max_conditions));
  }
  if (mode_.condition_max_size.has_value() && size > *mode_.condition_max_size) {
    return InvalidArgument(fmt::format(
        "Condition size limit reached ({} > {}). Help: Reduce the size of your condition.", size,
        *mode_.condition_max_size));
  }
  return allows_unindexed.value_or(true) ? OkStatus() : CheckIndexed(parsed);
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

Status StrictModeChecker::CheckReadFilter(const FilterRef& filter) const {
  return CheckFilter(filter, mode_.unindexed_filtering_retrieve);
}

Status StrictModeChecker::CheckRead(uint64_t limit, const FilterRef& filter) const {
  VECTRON_RETURN_IF_ERROR(CheckLimit(limit));
  return CheckReadFilter(filter);
}

Status StrictModeChecker::CheckUpdateFilter(const FilterRef& filter) const {
  return CheckFilter(filter, mode_.unindexed_filtering_update);
}

Status StrictModeChecker::CheckSearches(const std::vector<SearchQuery>& queries) const {
  VECTRON_RETURN_IF_ERROR(
      CheckAtMost(mode_.search_max_batchsize, queries.size(), "search batch size"));
  for (const SearchQuery& query : queries) {
    VECTRON_RETURN_IF_ERROR(CheckLimit(query.k - query.offset));
    VECTRON_RETURN_IF_ERROR(CheckParams(query.params));
    VECTRON_RETURN_IF_ERROR(CheckReadFilter(query.filter));
  }
  return OkStatus();
}

Status StrictModeChecker::CheckQueries(const std::vector<QueryTree>& queries) const {
  VECTRON_RETURN_IF_ERROR(
      CheckAtMost(mode_.search_max_batchsize, queries.size(), "search batch size"));
  for (const QueryTree& query : queries) VECTRON_RETURN_IF_ERROR(CheckQuery(query));
  return OkStatus();
}

Status StrictModeChecker::CheckQuery(const QueryTree& tree) const {
  VECTRON_RETURN_IF_ERROR(CheckLimit(tree.limit));
  VECTRON_RETURN_IF_ERROR(CheckParams(tree.params));
  VECTRON_RETURN_IF_ERROR(CheckReadFilter(tree.filter));
  VECTRON_RETURN_IF_ERROR(CheckReadFilter(tree.idf_corpus));
  if (const auto* formula = std::get_if<FormulaQuery>(&tree.query)) {
    VECTRON_RETURN_IF_ERROR(CheckFormula(formula->formula));
  }
  for (const QueryTree& prefetch : tree.prefetches) VECTRON_RETURN_IF_ERROR(CheckQuery(prefetch));
  return OkStatus();
}

Status StrictModeChecker::CheckFormula(const Expression& term) const {
  using Op = Expression::Op;
  if (term.op == Op::kCondition) return CheckReadFilter(term.condition);
  const bool reads_field =
      term.op == Op::kField || term.op == Op::kTimeField || term.op == Op::kGeoDistance;
  if (reads_field && !mode_.unindexed_filtering_retrieve.value_or(true) &&
      !info_.payload_schema.contains(term.path.ToString())) {
    return MissingIndexError(term.path.ToString(), " in the formula expression");
  }
  for (const Expression& operand : term.operands) VECTRON_RETURN_IF_ERROR(CheckFormula(operand));
  return OkStatus();
}

Status StrictModeChecker::CheckGroups(const GroupQuery& query) const {
  VECTRON_RETURN_IF_ERROR(CheckLimit(uint64_t{query.query.limit} * query.group_size));
  VECTRON_RETURN_IF_ERROR(CheckQuery(query.query));
  if (mode_.unindexed_filtering_retrieve.value_or(true)) return OkStatus();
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
  const auto check = [&](const StrictMode::VectorLimits& limits, uint64_t size,
                         std::string_view unit) {
    if (!limits.has_value()) return OkStatus();
    const auto limit = limits->find(vector.name);
    if (limit == limits->end() || size <= limit->second) return OkStatus();
    return InvalidArgument(fmt::format("vector '{}' has {} {}, but strict mode allows {}",
                                       vector.name, size, unit, limit->second));
  };
  for (const VectorConfig& config : info_.config.vectors) {
    if (config.name != vector.name || !config.is_multi()) continue;
    return check(mode_.multivector_config, vector.values.size() / config.dimension, "vectors");
  }
  return check(mode_.sparse_config, vector.indices.size(), "values");
}

Status StrictModeChecker::CheckCollectionSize(uint64_t point_count) const {
  const auto check = [](const std::optional<uint64_t>& limit, uint64_t size,
                        std::string_view name) {
    if (!limit.has_value() || size < *limit) return OkStatus();
    return InvalidArgument(
        fmt::format("the collection has reached the strict mode limit {} of {}; delete points or "
                    "raise the limit",
                    name, *limit));
  };
  VECTRON_RETURN_IF_ERROR(check(mode_.max_points_count, point_count, "max_points_count"));
  // Estimate the size by assuming that each point has exactly one vector in every dense or
  // multivector field.
  uint64_t point_bytes = 0;
  for (const VectorConfig& vector : info_.config.vectors) {
    point_bytes += vector.dimension * sizeof(float);
  }
  return check(mode_.max_collection_vector_size_bytes, point_count * point_bytes,
               "max_collection_vector_size_bytes");
}

Status StrictModeChecker::CheckWrite(const WriteOp& op) const {
  for (const Point& point : WrittenPoints(op)) {
    for (const NamedVector& vector : point.vectors)
      VECTRON_RETURN_IF_ERROR(CheckVectorSize(vector));
  }
  if (const auto* upsert = std::get_if<UpsertPoints>(&op)) {
    VECTRON_RETURN_IF_ERROR(CheckUpdateFilter(upsert->condition));
    return CheckAtMost(mode_.upsert_max_batchsize, upsert->points.size(), "upsert limit");
  }
  if (const auto* update = std::get_if<UpdateVectors>(&op)) {
    VECTRON_RETURN_IF_ERROR(CheckUpdateFilter(update->condition));
    return CheckAtMost(mode_.upsert_max_batchsize, update->points.size(), "update limit");
  }
  return OkStatus();
}

Status StrictModeChecker::CheckNewPayloadIndex(const std::string& field) const {
  const uint64_t count = info_.payload_schema.size();
  const bool is_new = !info_.payload_schema.contains(field);
  if (!is_new || count < mode_.max_payload_index_count.value_or(~uint64_t{0})) return OkStatus();
  return InvalidArgument(
      fmt::format("Collection already has the maximum number of payload indices ({}). Help: Please "
                  "delete an existing index before creating a new one.",
                  *mode_.max_payload_index_count));
}

}  // namespace vectron::gateway
