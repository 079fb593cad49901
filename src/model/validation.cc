#include "model/validation.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstring>
#include <limits>
#include <span>

#include "base/budget.h"
#include "base/json_object.h"
#include "model/derived_vectors.h"
#include "model/payload/filter.h"
#include "model/settings_reflection.h"
#include "model/text/analysis_json.h"
#include "model/vector_values.h"
#include "model/write_op.h"

namespace vectron {
namespace {

// If |v|^2 is below this bound for every stored vector and query, no distance or inner product
// overflows: |a - b|^2 <= (|a| + |b|)^2 <= 4 max(|a|^2, |b|^2).
constexpr float kSquaredNormMax = std::numeric_limits<float>::max() / 4;

// Four floats in one SIMD register. SquaredNorm is vectorized by hand, because the compiler is not
// allowed to reorder float additions.
using Lanes = float __attribute__((vector_size(16)));

Lanes LoadLanes(const float* values) {
  Lanes lanes;
  std::memcpy(&lanes, values, sizeof(lanes));
  return lanes;
}

// The result is not finite if any value is NaN or infinite.
float SquaredNorm(std::span<const float> values) {
  constexpr size_t kStep = 16;
  Lanes sums[4] = {};
  size_t i = 0;
  for (; i + kStep <= values.size(); i += kStep) {
    for (size_t j = 0; j < 4; ++j) {
      const Lanes lanes = LoadLanes(values.data() + i + 4 * j);
      sums[j] += lanes * lanes;
    }
  }
  const Lanes sum = (sums[0] + sums[1]) + (sums[2] + sums[3]);
  float total = (sum[0] + sum[1]) + (sum[2] + sum[3]);
  for (; i < values.size(); ++i) total += values[i] * values[i];
  return total;
}

Status LimitExceeded(std::string_view what, uint64_t value, uint64_t max) {
  return MakeError(Reason::kLimitExceeded,
                   fmt::format("{} is {}, the limit is {}", what, value, max));
}

// Returns the error for a vector whose squared norm is NaN or too large.
Status InvalidNormError(std::span<const float> values) {
  for (size_t i = 0; i < values.size(); ++i) {
    if (std::isnan(values[i])) return InvalidArgument(fmt::format("component {} is NaN", i));
    if (std::isinf(values[i])) return InvalidArgument(fmt::format("component {} is infinite", i));
  }
  return InvalidArgument(
      fmt::format("norm is too large: the sum of squared components must be less than {:.2g}",
                  kSquaredNormMax));
}

// An empty sparse vector is valid and matches nothing.
Status ValidateSparse(std::span<const float> values, std::span<const uint32_t> indices) {
  if (values.size() != indices.size()) {
    return InvalidArgument(
        fmt::format("got {} indices but {} values", indices.size(), values.size()));
  }
  for (size_t i = 1; i < indices.size(); ++i) {
    if (indices[i - 1] < indices[i]) continue;
    return InvalidArgument(indices[i - 1] == indices[i]
                               ? fmt::format("index {} is given twice", indices[i])
                               : std::string("indices are not in ascending order"));
  }
  return SquaredNorm(values) < kSquaredNormMax ? OkStatus() : InvalidNormError(values);
}

Status ValidateDense(const VectorConfig& config, std::span<const float> values) {
  if (values.size() != config.dimension) {
    return InvalidArgument(
        fmt::format("dimension {}, expected {}", values.size(), config.dimension));
  }
  // NaN fails the comparison too.
  return SquaredNorm(values) < kSquaredNormMax ? OkStatus() : InvalidNormError(values);
}

// Checks that the values fit the field's datatype. Query vectors are not rounded to the datatype,
// so they skip this check.
Status ValidateDatatype(const VectorConfig& config, std::span<const float> values) {
  for (size_t i = 0; config.datatype == Datatype::kFloat16 && i < values.size(); ++i) {
    if (std::abs(values[i]) < kFloat16Overflow) continue;
    return InvalidArgument(fmt::format("component {} is too large for float16", i));
  }
  return OkStatus();
}

// Validates each vector of a multivector as a dense vector.
Status ValidateMulti(const VectorConfig& config, std::span<const float> values) {
  if (values.empty()) return InvalidArgument("multivector is empty");
  for (size_t i = 0; i < values.size(); i += config.dimension) {
    const auto row = values.subspan(i, std::min<size_t>(config.dimension, values.size() - i));
    VECTRON_RETURN_IF_ERROR(ValidateDense(config, row));
  }
  return OkStatus();
}

// The caller adds the vector name to error messages.
Status ValidateValues(const VectorConfig& config, std::span<const float> values,
                      std::span<const uint32_t> indices) {
  if (config.is_sparse()) return ValidateSparse(values, indices);
  if (!indices.empty()) {
    return InvalidArgument(
        "expected a dense vector, got a sparse vector; that includes text for the model "
        "qdrant/bm25. Use a sparse vector field, or a dense embedding model");
  }
  return config.is_multi() ? ValidateMulti(config, values) : ValidateDense(config, values);
}

std::string VectorLabel(std::string_view name) {
  return name.empty() ? "vector" : fmt::format("vector '{}'", name);
}

std::string VectorFieldNames(const CollectionConfig& config) {
  std::string names;
  for (const VectorConfig& vector : config.vectors) {
    if (IsAlternateName(vector.name)) continue;
    names += fmt::format("{}'{}'", names.empty() ? "" : ", ", vector.name);
  }
  return names.empty() ? "none" : names;
}

const NamedVector* FindVector(const Point& point, std::string_view name) {
  for (const NamedVector& vector : point.vectors) {
    if (vector.name == name) return &vector;
  }
  return nullptr;
}

Status ValidateId(const PointId& id) {
  return id.is_number() ? OkStatus() : PointId::ValidateText(id.text());
}

Status ValidateVectorCount(const VectorConfig& config, const NamedVector& vector) {
  if (!config.is_multi()) return InvalidArgument("expected a single vector, got a multivector");
  if (vector.values.size() == uint64_t{vector.vector_count} * config.dimension) return OkStatus();
  return InvalidArgument(fmt::format("dimension {}, expected {}",
                                     vector.values.size() / vector.vector_count, config.dimension));
}

// A point may omit vector fields. A search on a field that the point omits does not return it.
Status ValidateVectors(const CollectionConfig& config, const Point& point) {
  for (const NamedVector& vector : point.vectors) {
    if (IsDerivedVector(vector)) continue;  // The shard checks it once it knows its field.
    VECTRON_ASSIGN_OR_RETURN(const VectorConfig* expected, FindVectorConfig(config, vector.name));
    if (FindVector(point, vector.name) != &vector) {
      return InvalidArgument(fmt::format("{} is given twice", VectorLabel(vector.name)));
    }
    Status status = ValidateValues(*expected, vector.values, vector.indices);
    if (status.ok()) status = ValidateDatatype(*expected, vector.values);
    if (status.ok() && vector.vector_count > 0) {
      status = ValidateVectorCount(*expected, vector);
    }
    if (!status.ok()) return Annotate(status, VectorLabel(vector.name));
  }
  return OkStatus();
}

Status ValidatePayload(std::string_view payload, const Limits& limits) {
  const Status status = ValidateJsonObject(
      payload, {.bytes_max = limits.payload_bytes_max, .depth_max = limits.payload_depth_max});
  return status.ok() ? status : Annotate(status, "payload");
}

Status ValidatePoint(const CollectionConfig& config, const Point& point, const Limits& limits) {
  VECTRON_RETURN_IF_ERROR(
      ChargeWorkOrFail(work::kLookup + point.payload.size() * work::kParsedByte));
  VECTRON_RETURN_IF_ERROR(ValidateId(point.id));
  VECTRON_RETURN_IF_ERROR(ValidateVectors(config, point));
  return point.payload.empty() ? OkStatus() : ValidatePayload(point.payload, limits);
}

// Identifies a point in an error message. Omits an invalid id, which may be too long or
// unprintable.
std::string PointLabel(size_t position, const PointId& id) {
  if (!ValidateId(id).ok()) return fmt::format("point {}", position);
  return fmt::format("point {} (id {})", position, id.ToString());
}

Status RequireNonEmpty(std::string_view what, size_t count) {
  return count > 0 ? OkStatus() : InvalidArgument(fmt::format("the request has no {}", what));
}

Status ValidateCount(std::string_view what, size_t count, size_t count_max) {
  if (count <= count_max) return RequireNonEmpty(what, count);
  return LimitExceeded(fmt::format("the number of {}", what), count, count_max);
}

// A committed write cannot be aborted, so its cost is estimated from the number of points and
// checked against the request's memory and scan budgets before it is proposed to Raft.
Status ValidateWriteSize(size_t point_count, const Limits& limits) {
  constexpr uint64_t kScanBytesPerPoint = 128;
  const uint64_t points_max_by_memory =
      limits.request_memory_bytes_max / kMemoryBytesPerWrittenPoint;
  const uint64_t points_max_by_scan = limits.write_scan_bytes_max / kScanBytesPerPoint;
  if (point_count <= std::min(points_max_by_memory, points_max_by_scan)) return OkStatus();
  return MakeError(
      Reason::kLimitExceeded,
      fmt::format("a write to {} points exceeds the {} budget, which covers {} points; "
                  "use smaller batches",
                  point_count, points_max_by_memory < points_max_by_scan ? "memory" : "scan",
                  std::min(points_max_by_memory, points_max_by_scan)));
}

Status ValidateWrittenIds(const std::vector<PointId>& ids, const Limits& limits) {
  VECTRON_RETURN_IF_ERROR(ValidateWriteSize(ids.size(), limits));
  return ValidateIds(ids);
}

Status ValidateCondition(const FilterRef& condition) {
  const Status status = CompileFilter(condition).status();
  return status.ok() ? status : Annotate(status, "the condition");
}

Status Validate(const CollectionConfig& config, const UpsertPoints& op, const Limits& limits) {
  VECTRON_RETURN_IF_ERROR(ValidateCondition(op.condition));
  VECTRON_RETURN_IF_ERROR(RequireNonEmpty("points", op.points.size()));
  VECTRON_RETURN_IF_ERROR(ValidateWriteSize(op.points.size(), limits));
  for (size_t i = 0; i < op.points.size(); ++i) {
    Status status = ValidatePoint(config, op.points[i], limits);
    if (!status.ok()) return Annotate(status, PointLabel(i, op.points[i].id));
  }
  return OkStatus();
}

Status Validate(const CollectionConfig&, const DeletePoints& op, const Limits& limits) {
  return ValidateWrittenIds(op.ids, limits);
}

// The payload is written to every point, so a small request can cause a large write. The points'
// existing payloads are available only on the shard, which checks their size when it applies the
// write.
Status ValidatePayloadUpdate(const std::vector<PointId>& ids, std::string_view payload,
                             const Limits& limits) {
  VECTRON_RETURN_IF_ERROR(ValidateWrittenIds(ids, limits));
  VECTRON_RETURN_IF_ERROR(ValidatePayload(payload, limits));
  const uint64_t written_bytes = uint64_t{ids.size()} * payload.size();
  if (ids.size() == 1 || written_bytes <= limits.request_bytes_max) return OkStatus();
  return MakeError(
      Reason::kLimitExceeded,
      fmt::format("a payload of {} bytes for {} points would write {} bytes, the limit is {}; "
                  "change fewer points per request",
                  payload.size(), ids.size(), written_bytes, limits.request_bytes_max));
}

Status Validate(const CollectionConfig&, const SetPayload& op, const Limits& limits) {
  // The payload is inserted at the path `op.at`. Each step of that path adds one level of nesting.
  Limits inner = limits;
  if (op.at.steps.size() >= limits.payload_depth_max) {
    return LimitExceeded("the depth of the payload", op.at.steps.size() + 1,
                         limits.payload_depth_max);
  }
  inner.payload_depth_max -= op.at.steps.size();
  return ValidatePayloadUpdate(op.ids, op.payload, inner);
}

Status Validate(const CollectionConfig&, const OverwritePayload& op, const Limits& limits) {
  return ValidatePayloadUpdate(op.ids, op.payload, limits);
}

Status Validate(const CollectionConfig&, const DeletePayloadKeys& op, const Limits& limits) {
  VECTRON_RETURN_IF_ERROR(ValidateWrittenIds(op.ids, limits));
  VECTRON_RETURN_IF_ERROR(RequireNonEmpty("payload keys", op.keys.size() + op.paths.size()));
  // Each key uses memory while the write is applied, so limit their number here. No later check
  // does: deletions are accepted even when memory is nearly full, and applying a committed write is
  // not subject to a memory budget.
  size_t key_count = op.keys.size();
  for (const PayloadPath& path : op.paths) key_count += path.steps.size();
  const size_t key_count_max = limits.request_memory_bytes_max / kMemoryBytesPerDeletedKey;
  if (key_count <= key_count_max) return OkStatus();
  return MakeError(Reason::kLimitExceeded,
                   fmt::format("deleting {} keys and path steps exceeds the memory budget, which "
                               "covers {}; delete fewer keys per request",
                               key_count, key_count_max));
}

Status Validate(const CollectionConfig&, const ClearPayload& op, const Limits& limits) {
  return ValidateWrittenIds(op.ids, limits);
}

Status Validate(const CollectionConfig& config, const UpdateVectors& op, const Limits& limits) {
  VECTRON_RETURN_IF_ERROR(ValidateCondition(op.condition));
  VECTRON_RETURN_IF_ERROR(RequireNonEmpty("points", op.points.size()));
  VECTRON_RETURN_IF_ERROR(ValidateWriteSize(op.points.size(), limits));
  for (size_t i = 0; i < op.points.size(); ++i) {
    const Point& point = op.points[i];
    Status status = ValidatePoint(config, point, limits);
    if (status.ok() && point.vectors.empty()) status = InvalidArgument("no vectors to update");
    if (status.ok() && !point.payload.empty()) {
      status = InvalidArgument("a vector update must not include a payload");
    }
    if (!status.ok()) return Annotate(status, PointLabel(i, point.id));
  }
  return OkStatus();
}

Status Validate(const CollectionConfig& config, const DeleteVectors& op, const Limits& limits) {
  VECTRON_RETURN_IF_ERROR(ValidateWrittenIds(op.ids, limits));
  VECTRON_RETURN_IF_ERROR(ValidateCount("vector names", op.names.size(), kVectorFieldsMax));
  for (const std::string& name : op.names) {
    VECTRON_RETURN_IF_ERROR(FindVectorConfig(config, name).status());
  }
  return OkStatus();
}

Status Validate(const CollectionConfig&, const ChangeIdSet& op, const Limits&) {
  const bool is_marker = KeyStateOfMarker(op.name) != KeyState::kImplicit;
  const bool sets = op.kind == ChangeIdSet::Kind::kReplace || op.kind == ChangeIdSet::Kind::kAdd;
  if (is_marker && sets && op.ids.empty()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(ValidateIdSetName(UnqualifiedName(op.name)));
  const std::string_view tenant = TenantOfName(op.name);
  if (std::any_of(op.ids.begin(), op.ids.end(),
                  [&](const PointId& id) { return id.tenant() != tenant; }) ||
      (!op.source.empty() && TenantOfName(op.source) != tenant)) {
    return InvalidArgument("an id set and its ids belong to one tenant");
  }
  const bool has_ids =
      op.kind != ChangeIdSet::Kind::kRename && op.kind != ChangeIdSet::Kind::kDelete;
  if (op.kind == ChangeIdSet::Kind::kRename) {
    VECTRON_RETURN_IF_ERROR(ValidateIdSetName(UnqualifiedName(op.source)));
    if (op.source == op.name) return InvalidArgument("an id set cannot be renamed to itself");
  }
  if (!has_ids && !op.ids.empty())
    return InvalidArgument("this id set operation does not accept ids");
  if (op.ids.empty()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(ValidateCount("ids", op.ids.size(), kIdSetChangeIdsMax));
  return ValidateIds(op.ids);
}

Status Validate(const CollectionConfig&, const DeleteTenant& op, const Limits&) {
  return ValidateTenant(op.tenant);
}

Status ValidateStep(const CollectionConfig& config, const WriteStep& step, const Limits& limits) {
  if (step.filter.empty()) return ValidateWrite(config, step.op, limits);
  VECTRON_RETURN_IF_ERROR(CompileFilter(step.filter).status());
  // Check the rest of the operation with a stand-in for the points that will match.
  WriteOp op = step.op;
  std::vector<PointId>* const ids = MutableIdsOf(&op);
  if (ids == nullptr || !ids->empty()) return InvalidArgument("the operation cannot have a filter");
  ids->push_back(PointId().WithTenant(step.tenant()));
  return ValidateWrite(config, op, limits);
}

Status Validate(const CollectionConfig& config, const AtomicBatch& op, const Limits& limits) {
  VECTRON_RETURN_IF_ERROR(ValidateCount("operations", op.steps.size(), limits.batch_queries_max));
  size_t id_count = 0;
  for (size_t i = 0; i < op.steps.size(); ++i) {
    const Status status = ValidateStep(config, op.steps[i], limits);
    if (!status.ok()) return Annotate(status, fmt::format("operations[{}]", i));
    id_count += CountIds(op.steps[i].op);
  }
  return ValidateWriteSize(id_count, limits);
}

// Checks that the write is qualified exactly if the collection is multi-tenant.
Status ValidateQualification(const CollectionConfig& config, const WriteOp& op) {
  bool is_valid = true;
  const auto check = [&](bool has_tenant) { is_valid &= has_tenant == config.is_multitenant; };
  ForEachId(op, [&](const PointId& id) { check(id.has_tenant()); });
  if (const auto* set = std::get_if<ChangeIdSet>(&op)) check(!TenantOfName(set->name).empty());
  if (std::holds_alternative<DeleteTenant>(op)) check(true);
  if (is_valid) return OkStatus();
  return config.is_multitenant ? TenantRequiredError(config.name)
                               : NotMultitenantError(config.name);
}

Status ValidateExamples(const VectorConfig& config, const ExampleScoring& examples) {
  const size_t count = examples.positives.size() + examples.negatives.size();
  const bool is_paired = examples.kind == ExampleScoring::Kind::kDiscover ||
                         examples.kind == ExampleScoring::Kind::kContext;
  // A discovery query may have no example pairs. It is then a nearest neighbor search for its
  // target vector.
  if (examples.kind != ExampleScoring::Kind::kDiscover) {
    VECTRON_RETURN_IF_ERROR(RequireNonEmpty("examples", count));
  }
  if (is_paired && examples.positives.size() != examples.negatives.size()) {
    return InvalidArgument("every pair needs a positive and a negative example");
  }
  if (examples.kind == ExampleScoring::Kind::kWeightedSum) {
    const std::vector<float>& weights = examples.weights;
    const auto is_finite = [](float weight) { return std::isfinite(weight); };
    if (!examples.negatives.empty() || weights.size() != count ||
        !std::all_of(weights.begin(), weights.end(), is_finite)) {
      return InvalidArgument("every example needs a finite weight");
    }
  }
  for (const auto* list : {&examples.positives, &examples.negatives}) {
    for (const QueryVector& example : *list) {
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::DistanceCost(example.values.size())));
      const Status status = ValidateValues(config, example.values, example.indices);
      if (!status.ok()) return Annotate(status, "an example");
    }
  }
  return OkStatus();
}

// Returns whether `query.vector` is used for scoring.
bool HasTarget(const SearchQuery& query) {
  return !query.examples.has_value() || query.examples->kind == ExampleScoring::Kind::kDiscover;
}

Status ValidateVectorQuery(const CollectionConfig& config, const SearchQuery& query) {
  VECTRON_ASSIGN_OR_RETURN(const VectorConfig* vector, FindVectorConfig(config, query.vector_name));
  Status status =
      HasTarget(query) ? ValidateValues(*vector, query.vector, query.indices) : OkStatus();
  if (status.ok() && query.examples.has_value()) {
    status = ValidateExamples(*vector, *query.examples);
  }
  return status.ok() ? status : Annotate(status, VectorLabel(query.vector_name));
}

Status ValidateIndexedText(IndexedText index) { return NormalizeTextAnalysis(&index.analysis); }

Status ValidateTextScoring(const TextScoring& text) {
  if (!(text.k >= 0 && text.k <= 1e6F)) {
    return InvalidArgument(fmt::format("bm25.k is {}, but must be from 0 to 1000000", text.k));
  }
  if (!(text.b >= 0 && text.b <= 1)) {
    return InvalidArgument(fmt::format("bm25.b is {}, but must be from 0 to 1", text.b));
  }
  if (text.fields.size() > kTextFieldsMax) return InvalidArgument("too many text fields");
  const auto is_positive = [](float value) { return value > 0 && std::isfinite(value); };
  for (const TextScoring::Field& field : text.fields) {
    VECTRON_RETURN_IF_ERROR(ValidateIndexedText(field.index));
    const auto has_weight = [&](const auto& term) { return is_positive(term.second); };
    if (!is_positive(field.average_length) ||
        !std::all_of(field.terms.begin(), field.terms.end(), has_weight)) {
      return InvalidArgument("the weights and the average length of a text must be positive");
    }
  }
  return OkStatus();
}

// Returns whether both paths go through all elements of one array.
bool ShareArray(const PayloadPath& a, const PayloadPath& b) {
  const auto end = std::mismatch(a.steps.begin(), a.steps.end(), b.steps.begin(), b.steps.end());
  return std::any_of(a.steps.begin(), end.first, PayloadPath::Step::IsWildcard);
}

}  // namespace

Status ValidateWrite(const CollectionConfig& config, const WriteOp& op, const Limits& limits) {
  VECTRON_RETURN_IF_ERROR(ValidateQualification(config, op));
  return std::visit([&](const auto& typed) { return Validate(config, typed, limits); }, op);
}

Status ValidateSearch(const CollectionConfig& config, const SearchQuery& query) {
  VECTRON_RETURN_IF_ERROR(query.text.has_value() ? ValidateTextScoring(*query.text)
                                                 : ValidateVectorQuery(config, query));
  if (query.k == 0) return InvalidArgument("k is 0, it must be at least 1");
  VECTRON_RETURN_IF_ERROR(ValidateSearchParams(query.params));
  if (query.params.recall() != 0 && query.params.ef() != 0)
    return InvalidArgument("recall and hnsw_ef cannot be combined, because each sets the effort");
  VECTRON_RETURN_IF_ERROR(CheckFilterLimits(query.filter.size_stats()));
  if (!query.after.has_value()) return OkStatus();
  if (query.offset > 0) return InvalidArgument("offset and after cannot be combined");
  if (!std::isfinite(query.after->score)) return InvalidArgument("after: the score is not finite");
  const Status status = ValidateId(query.after->id);
  return status.ok() ? status : Annotate(status, "after");
}

Status ValidateSelect(const CollectionConfig& config, const Select& select) {
  for (const std::string& name : select.vector_names) {
    VECTRON_RETURN_IF_ERROR(FindVectorConfig(config, name).status());
  }
  return OkStatus();
}

Status ValidateScroll(const ScrollQuery& query) {
  if (query.limit == 0) return InvalidArgument("limit is 0, it must be at least 1");
  VECTRON_RETURN_IF_ERROR(CheckFilterLimits(query.filter.size_stats()));
  const bool is_ordered = query.order_by.has_value() || query.sample_seed.has_value();
  if (!query.id_set.empty() && (is_ordered || !query.filter.empty())) {
    return InvalidArgument("scrolling an id set does not support ordering or filters");
  }
  if (query.order_by.has_value() && query.sample_seed.has_value()) {
    return InvalidArgument("order_by and random sampling cannot be combined");
  }
  if (query.order_by.has_value() && query.order_by->start_from.has_value()) {
    const auto* const start = std::get_if<double>(&*query.order_by->start_from);
    if (start != nullptr && !std::isfinite(*start)) {
      return InvalidArgument("order_by.start_from is not a finite number");
    }
  }
  if (!query.from.has_value()) return OkStatus();
  if (is_ordered) {
    return InvalidArgument("a start id cannot be combined with order_by or random sampling");
  }
  Status status = ValidateId(*query.from);
  return status.ok() ? status : Annotate(status, "start id");
}

Status ValidateAggregation(const CollectionConfig& config, const AggregationQuery& query) {
  VECTRON_RETURN_IF_ERROR(CheckFilterLimits(query.filter.size_stats()));
  if (std::holds_alternative<TenantAggregation>(query.spec) && !config.is_multitenant)
    return NotMultitenantError(config.name);
  if (const auto* terms = std::get_if<TermAggregation>(&query.spec)) {
    if (terms->patterns.size() > kTermPatternsMax) return InvalidArgument("too many term patterns");
    return ValidateIndexedText(terms->index);
  }
  if (const auto* statistics = std::get_if<StatisticsAggregation>(&query.spec)) {
    if (statistics->is_datetime && statistics->interval != 0)
      return InvalidArgument("the interval of datetimes must be a period, such as \"day\"");
    if (!statistics->is_datetime && statistics->unit != CalendarUnit::kNone)
      return InvalidArgument("a period is an interval only for the type \"datetime\"");
    if (statistics->group_by.has_value() && ShareArray(statistics->path, *statistics->group_by)) {
      return InvalidArgument(
          "'key' and 'group_by' are in the same array, but only whole points can be grouped");
    }
  }
  const auto* spec = std::get_if<SparseIndexAggregation>(&query.spec);
  if (spec == nullptr) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const VectorConfig* vector, FindVectorConfig(config, spec->vector_name));
  if (!vector->is_sparse()) {
    return InvalidArgument(fmt::format("{} is not sparse", VectorLabel(spec->vector_name)));
  }
  return OkStatus();
}

Status ValidateIds(const std::vector<PointId>& ids) {
  VECTRON_RETURN_IF_ERROR(RequireNonEmpty("ids", ids.size()));
  for (size_t i = 0; i < ids.size(); ++i) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kStep));
    Status status = ValidateId(ids[i]);
    if (!status.ok()) return Annotate(status, PointLabel(i, ids[i]));
  }
  return OkStatus();
}

Status PointNotFound(const PointId& id) {
  return MakeError(
      Reason::kPointNotFound, fmt::format("there is no point {}", id.ToString()),
      {{"missing_point", id.is_number() ? std::to_string(id.number()) : std::string(id.text())}});
}

StatusOr<const VectorConfig*> FindVectorConfig(const CollectionConfig& config,
                                               std::string_view name) {
  for (const VectorConfig& vector : config.vectors) {
    if (vector.name == name) return &vector;
  }
  ErrorDetails details = {{"unknown_vector", std::string(name)}};
  if (name.empty()) {
    details.emplace_back("hint", fmt::format("the request names no vector field. Name one of {}; "
                                             "in a query, set 'using'.",
                                             VectorFieldNames(config)));
  }
  return MakeError(Reason::kInvalidArgument,
                   fmt::format("collection '{}' has no vector field '{}'; its vector fields are {}",
                               config.name, name, VectorFieldNames(config)),
                   details);
}

}  // namespace vectron
