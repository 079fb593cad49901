#include "cluster/peer/convert_worker.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "model/payload/index_message.h"
#include "model/write_codec.h"

namespace vectron {

// Parts of requests ---------------------------------------------------------------------------

VECTRON_MAP_PROTO(cluster::ShardRoute, peer::ShardRoute) {
  VECTRON_FIELDS(shard, version, derived_fields_hash, fence_version);
  VECTRON_FIELD(catalog_version, value.catalog.version);
  VECTRON_FIELD(via_alias, value.catalog.via_alias);
}

static_assert(static_cast<int>(Consistency::kEventual) == peer::ReadOptions::Consistency_MAX);
VECTRON_MAP_PROTO(cluster::ReadOptions, peer::ReadOptions) {
  VECTRON_FIELDS(min_index, tenant, work_max, memory_bytes_max, view_index);
  VECTRON_ENUM_FIELD(consistency, value.consistency, Consistency::kLinearizable,
                     Consistency::kEventual);
  VECTRON_ENUM_FIELD(view_lease, value.view_lease, ViewLease::kNone, ViewLease::kLong);
  io.Require(value.tenant.empty() || ValidateTenant(value.tenant).ok(), "tenant");
}

VECTRON_MAP_PROTO(Select, peer::Select) {
  VECTRON_FIELDS(payload, vectors, vector_names, payload_include, payload_exclude);
}

VECTRON_MAP_PROTO(QueryVector, peer::Vector) { VECTRON_FIELDS(values, indices); }

static_assert(static_cast<int>(ExampleScoring::Kind::kWeightedSum) ==
              peer::ExampleScoring::Kind_MAX);
VECTRON_MAP_PROTO(ExampleScoring, peer::ExampleScoring) {
  using Kind = ExampleScoring::Kind;
  VECTRON_ENUM_FIELD(kind, value.kind, Kind::kBestScore, Kind::kWeightedSum);
  VECTRON_FIELDS(positives, negatives, weights);
}

void ToProto(const TextAnalysis& text, internal::TextAnalysis* out) { FillTextAnalysis(text, out); }
Status FromProto(const internal::TextAnalysis& message, TextAnalysis* out) {
  *out = ToTextAnalysis(message);
  return OkStatus();
}

using WeightedTerm = std::pair<std::string, float>;
VECTRON_MAP_PROTO(WeightedTerm, peer::TextScoring::Term) {
  VECTRON_FIELD(text, value.first);
  VECTRON_FIELD(weight, value.second);
}
VECTRON_MAP_PROTO(IndexedText, peer::IndexedText) { VECTRON_FIELDS(path, analysis); }
VECTRON_MAP_PROTO(TextScoring::Field, peer::TextScoring::Field) {
  VECTRON_FIELDS(index, average_length, terms);
}
VECTRON_MAP_PROTO(TextScoring, peer::TextScoring) { VECTRON_FIELDS(fields, k, b); }

// The codec of writes accepts any bytes as a text id.
bool IsValidId(const PointId& id) {
  return id.is_number() || PointId::ValidateText(id.text()).ok();
}

VECTRON_MAP_PROTO(SearchQuery::Hit, peer::SearchQuery::Hit) {
  VECTRON_FIELDS(score, id);
  io.Require(IsValidId(value.id), "id");
}

void MapQueryVector(auto& io, auto& value, auto& message) {
  VECTRON_FIELD(values, value.vector);
  VECTRON_FIELDS(indices);
}

VECTRON_MAP_PROTO(SearchQuery, peer::SearchQuery) {
  // Ignoring an option would silently return results that the client did not ask for.
  io.Require(model::SearchParams::GetReflection()->GetUnknownFields(message.params()).empty(),
             "search option, which this node's version does not support");
  VECTRON_FIELDS(vector_name, k, params, after, offset, filter, examples, text);
  MapQueryVector(io, value, VECTRON_SUBMESSAGE(vector));
}

VECTRON_MAP_PROTO(OrderValue, peer::OrderValue) {
  VECTRON_ONEOF_FIELD(integer, value, int64_t);
  VECTRON_ONEOF_FIELD(unsigned_integer, value, uint64_t);
  VECTRON_ONEOF_FIELD(number, value, double);
  io.Require(message.value_case() != 0, "type of order value");
}

VECTRON_MAP_PROTO(OrderBy, peer::ScrollRequest::OrderBy) {
  VECTRON_FIELDS(path, is_descending, start_from);
}

VECTRON_MAP_PROTO(AggregationValue, peer::ValueCount) {
  VECTRON_ONEOF_FIELD(text, value, std::string);
  VECTRON_ONEOF_FIELD(integer, value, int64_t);
  VECTRON_ONEOF_FIELD(unsigned_integer, value, uint64_t);
  VECTRON_ONEOF_FIELD(boolean, value, bool);
  VECTRON_ONEOF_FIELD(fraction, value, double);
  io.Require(message.value_case() != 0 && std::isfinite(message.fraction()), "aggregated value");
}

VECTRON_MAP_PROTO(FieldAggregation, peer::AggregationRequest::Field) {
  VECTRON_FIELDS(path, limit, merges_uuids, counts_fractions, page_bytes_max, from);
}

VECTRON_MAP_PROTO(StatisticsAggregation, peer::StatisticsAggregation) {
  VECTRON_FIELDS(path, is_datetime, interval, group_by);
  VECTRON_ENUM_FIELD(unit, value.unit, CalendarUnit::kNone, CalendarUnit::kYear);
}

VECTRON_MAP_PROTO(SparseIndexAggregation, peer::AggregationRequest::SparseIndex) {
  VECTRON_FIELDS(vector_name, indices);
}
VECTRON_MAP_PROTO(TermPattern, peer::AggregationRequest::TermPattern) {
  VECTRON_FIELDS(text, edits_max);
}
VECTRON_MAP_PROTO(TermAggregation, peer::AggregationRequest::Terms) {
  VECTRON_FIELDS(index, terms, patterns);
}
VECTRON_MAP_PROTO(IdSetAggregation, peer::AggregationRequest::IdSet) { VECTRON_FIELDS(name); }
VECTRON_MAP_PROTO(TenantAggregation, peer::AggregationRequest::Tenants) {
  VECTRON_FIELDS(from, limit);
}

// Parts of responses --------------------------------------------------------------------------

VECTRON_MAP_PROTO(WorkerTimes, peer::WorkerTimes) {
  VECTRON_FIELDS(read_index_us, queue_us, execute_us, commit_us);
}

template <typename Io>
void MapReadHeader(Io& io, auto& value, auto& message) {
  VECTRON_FIELDS(seen_index, work_used, times);
  if constexpr (!Io::kIsReading) VECTRON_FIELD(read_index, value.seen_index);
}

using SearchPhase = std::pair<std::string, uint64_t>;
VECTRON_MAP_PROTO(SearchPhase, peer::SearchExplanation::Phase) {
  VECTRON_FIELD(name, value.first);
  VECTRON_FIELD(duration_us, value.second);
}

VECTRON_MAP_PROTO(SearchExplanation, peer::SearchExplanation) {
  VECTRON_FIELDS(plan, matching_count, compared_count, vector_read_count, ef, index_reason);
  VECTRON_FIELD(phases, value.phases_us);
}

VECTRON_MAP_PROTO(NamedVector, peer::Vector) {
  VECTRON_FIELDS(name, values, indices, vector_count, text_hash);
}
VECTRON_MAP_PROTO(std::vector<NamedVector>, peer::Records::Vectors) {
  VECTRON_FIELD(vectors, value);
}

// ParseBounded (convert.h) limits the memory of the parsed protobuf message, but not of the structs
// built from it. A record that takes two bytes on the wire becomes a much larger ScoredRecord, so
// the number of records needs its own limit.
constexpr size_t kRecordsPerMessageMax = cluster::kDecodedBytesMax / sizeof(ScoredRecord);

// `Row` is Record or ScoredRecord, possibly const.
template <typename Row>
auto& RecordOf(Row& row) {
  if constexpr (requires { row.record; }) {
    return row.record;
  } else {
    return row;
  }
}

template <typename Row>
void ToProto(const std::vector<Row>& rows, peer::Records* out) {
  constexpr bool kIsScored = std::is_same_v<Row, ScoredRecord>;
  bool has_text_ids = false;
  bool has_tenants = false;
  bool has_string_keys = false;
  bool has_payloads = false;
  bool has_vectors = false;
  bool has_order_values = false;
  for (const Row& row : rows) {
    const Record& record = RecordOf(row);
    has_text_ids |= !record.id.is_number();
    has_tenants |= record.id.has_tenant();
    has_string_keys |= record.has_string_key;
    has_payloads |= !record.payload.empty();
    has_vectors |= !record.vectors.empty();
    has_order_values |= record.order_value.has_value();
  }
  const int count = static_cast<int>(rows.size());
  out->mutable_id_numbers()->Reserve(count);
  out->mutable_versions()->Reserve(count);
  if constexpr (kIsScored) out->mutable_scores()->Reserve(count);
  for (const Row& row : rows) {
    const Record& record = RecordOf(row);
    out->add_id_numbers(record.id.is_number() ? record.id.number() : 0);
    out->add_versions(record.version);
    if constexpr (kIsScored) out->add_scores(row.score);
    if (has_text_ids) {
      std::string* text = out->add_id_texts();
      if (!record.id.is_number()) *text = record.id.text();
    }
    if (has_tenants) *out->add_tenants() = record.id.tenant();
    if (has_string_keys) out->add_have_string_keys(record.has_string_key);
    if (has_payloads) out->add_payloads(record.payload);
    if (has_vectors) ToProto(record.vectors, out->add_vectors());
    if (has_order_values) {
      peer::OrderValue* value = out->add_order_values();
      if (record.order_value.has_value()) ToProto(*record.order_value, value);
    }
  }
}

template <typename Row>
Status FromProto(const peer::Records& message, OutPointer<std::vector<Row>> rows) {
  constexpr bool kIsScored = std::is_same_v<Row, ScoredRecord>;
  const int count = message.id_numbers_size();
  const auto is_empty_or_full_size = [count](int size) { return size == 0 || size == count; };
  if (message.versions_size() != count || (kIsScored && message.scores_size() != count) ||
      !is_empty_or_full_size(message.id_texts_size()) ||
      !is_empty_or_full_size(message.tenants_size()) ||
      !is_empty_or_full_size(message.have_string_keys_size()) ||
      !is_empty_or_full_size(message.payloads_size()) ||
      !is_empty_or_full_size(message.vectors_size()) ||
      !is_empty_or_full_size(message.order_values_size())) {
    return InvalidArgument("the arrays of a record list have different lengths");
  }
  if (static_cast<size_t>(count) > kRecordsPerMessageMax)
    return InvalidArgument("too many records");
  rows.pointer->resize(static_cast<size_t>(count));
  for (int i = 0; i < count; ++i) {
    Row& row = (*rows.pointer)[static_cast<size_t>(i)];
    if constexpr (kIsScored) row.score = message.scores(i);
    Record& record = RecordOf(row);
    if (message.id_texts().empty() || message.id_texts(i).empty()) {
      record.id = PointId(message.id_numbers(i));
    } else {
      VECTRON_ASSIGN_OR_RETURN(record.id, PointId::FromString(message.id_texts(i)));
    }
    if (!message.tenants().empty()) {
      VECTRON_RETURN_IF_ERROR(ValidateTenant(message.tenants(i)));
      record.id = record.id.WithTenant(message.tenants(i));
    }
    record.has_string_key = !message.have_string_keys().empty() && message.have_string_keys(i);
    record.version = message.versions(i);
    if (!message.payloads().empty()) record.payload = message.payloads(i);
    if (!message.vectors().empty()) {
      VECTRON_RETURN_IF_ERROR(FromProto(message.vectors(i), &record.vectors));
    }
    if (!message.order_values().empty() && message.order_values(i).value_case() != 0) {
      VECTRON_RETURN_IF_ERROR(FromProto(message.order_values(i), &record.order_value.emplace()));
    }
  }
  return OkStatus();
}

using CountedValue = std::pair<AggregationValue, uint64_t>;
VECTRON_MAP_PROTO(CountedValue, peer::ValueCount) {
  io.Merge(value.first, message);
  VECTRON_FIELD(count, value.second);
}

using HistogramBucket = std::pair<int64_t, uint64_t>;
VECTRON_MAP_PROTO(HistogramBucket, peer::Statistics::Bucket) {
  VECTRON_FIELD(key, value.first);
  VECTRON_FIELD(count, value.second);
}
VECTRON_MAP_PROTO(Statistics, peer::Statistics) {
  VECTRON_FIELDS(count, min, max, sum_parts, buckets);
}

void MapGroupSize(auto& io, auto& value, auto& message) { VECTRON_FIELD(count, value.point_count); }
VECTRON_MAP_PROTO(StatisticsGroup, peer::StatisticsGroup) {
  VECTRON_FIELDS(value, statistics);
  MapGroupSize(io, value, VECTRON_SUBMESSAGE(value));
}

VECTRON_MAP_PROTO(DerivedCount, peer::ShardStats::DerivedCount) { VECTRON_FIELDS(field, count); }

VECTRON_MAP_PROTO(FieldCodes, peer::ShardStats::Codes) { VECTRON_FIELDS(field, bits, reason); }

VECTRON_MAP_PROTO(ShardStats, peer::ShardStats) {
  VECTRON_FIELDS(point_count, indexed_vector_count, unindexed_vector_count, index_bytes,
                 store_bytes, applied, unindexed_payload_count, vector_bytes, searches_per_second,
                 writes_per_second, ivf_fields, shrinkable_index_bytes, derived_counts, points_hash,
                 codes, lacks_index_memory);
}

VECTRON_MAP_PROTO(ShardFile, peer::FileTransferResponse::File) {
  VECTRON_FIELDS(path, size_bytes, sha256);
}

VECTRON_MAP_PROTO(cluster::TargetRef, peer::FileTransferRequest::Target) {
  VECTRON_FIELDS(name, fingerprint, lock_key);
}

// Requests and responses ----------------------------------------------------------------------

VECTRON_MAP_PROTO(cluster::WriteRequest, peer::WriteRequest) {
  VECTRON_FIELDS(route, max_mod_index, quotas);
  VECTRON_FIELDS_OF(value.session, session, sequence, acked_below);
  VECTRON_FIELD(command, value.op);
  VECTRON_FIELD_IF_SET(range, value.range);
}

VECTRON_MAP_PROTO(WriteResult, peer::WriteResult) {
  VECTRON_FIELDS(index, changed_count, step_counts, times);
}

VECTRON_MAP_PROTO(cluster::SearchRequest, peer::SearchRequest) {
  VECTRON_FIELDS(route, read, select, ef_search, client);
  if constexpr (Io::kIsReading) {
    std::vector<SearchQuery> queries;
    VECTRON_FIELD(queries, queries);
    value.queries = std::move(queries);
  } else {
    VECTRON_FIELD(queries, value.queries);
  }
}

VECTRON_MAP_PROTO(cluster::SearchResponse, peer::SearchResponse) {
  size_t record_count = 0;
  for (const peer::Records& hits : message.results()) record_count += hits.id_numbers().size();
  io.Require(record_count <= kRecordsPerMessageMax, "results: too many records");
  MapReadHeader(io, value, VECTRON_SUBMESSAGE(header));
  VECTRON_FIELDS(results, explanations);
}

VECTRON_MAP_PROTO(cluster::GetRequest, peer::GetRequest) {
  VECTRON_FIELDS(route, read, ids, select);
  io.Require(std::all_of(value.ids.begin(), value.ids.end(), IsValidId), "id");
}

VECTRON_MAP_PROTO(cluster::GetResponse, peer::GetResponse) {
  MapReadHeader(io, value, VECTRON_SUBMESSAGE(header));
  VECTRON_FIELDS(records);
}

VECTRON_MAP_PROTO(cluster::ScrollRequest, peer::ScrollRequest) {
  VECTRON_FIELDS(route, read, select, page_memory_bytes_max);
  VECTRON_FIELDS_OF(value.query, from, limit, filter, order_by, sample_seed, id_set, explain);
  io.Require(!value.query.from.has_value() || IsValidId(*value.query.from), "id");
}

VECTRON_MAP_PROTO(cluster::ScrollResponse, peer::ScrollResponse) {
  MapReadHeader(io, value, VECTRON_SUBMESSAGE(header));
  VECTRON_FIELDS_OF(value.page, records, next, explanation);
  io.Require(!value.page.next.has_value() || IsValidId(*value.page.next), "id");
}

VECTRON_MAP_PROTO(cluster::CountRequest, peer::CountRequest) {
  VECTRON_FIELDS(route, read, filter, expired_by);
}

VECTRON_MAP_PROTO(cluster::CountResponse, peer::CountResponse) {
  MapReadHeader(io, value, VECTRON_SUBMESSAGE(header));
  VECTRON_FIELDS(stats);
}

VECTRON_MAP_PROTO(cluster::AggregationRequest, peer::AggregationRequest) {
  VECTRON_FIELDS(route, read);
  VECTRON_FIELD(filter, value.query.filter);
  VECTRON_ONEOF_FIELD(field, value.query.spec, FieldAggregation);
  VECTRON_ONEOF_FIELD(statistics, value.query.spec, StatisticsAggregation);
  VECTRON_ONEOF_FIELD(sparse_index, value.query.spec, SparseIndexAggregation);
  VECTRON_ONEOF_FIELD(terms, value.query.spec, TermAggregation);
  VECTRON_ONEOF_FIELD(id_set, value.query.spec, IdSetAggregation);
  VECTRON_ONEOF_FIELD(tenants, value.query.spec, TenantAggregation);
  io.Require(message.spec_case() != 0, "aggregation");
}

VECTRON_MAP_PROTO(cluster::AggregationResponse, peer::AggregationResponse) {
  MapReadHeader(io, value, VECTRON_SUBMESSAGE(header));
  VECTRON_FIELDS_OF(value.aggregation, point_count, length_sum, tenants, counts, next, groups);
  VECTRON_FIELD_IF_SET(statistics, value.aggregation.statistics);  // Release 2.0 sends none.
}

VECTRON_MAP_PROTO(cluster::AppendMarkerRequest, peer::AppendMarkerRequest) {
  VECTRON_FIELDS(route, seed_id);
}
VECTRON_MAP_PROTO(cluster::AppendMarkerResult, peer::AppendMarkerResult) { VECTRON_FIELDS(index); }

VECTRON_MAP_PROTO(cluster::VerifyRequest, peer::VerifyRequest) {
  VECTRON_FIELDS(route, read);
  VECTRON_FIELD(mark, value.marker_index);
}
VECTRON_MAP_PROTO(cluster::ContentHash, peer::ContentHash) {
  VECTRON_FIELDS(point_count, low, high);
}

VECTRON_MAP_PROTO(cluster::CompactRequest, peer::CompactRequest) {
  VECTRON_FIELDS(route, read);
  VECTRON_FIELD(mark, value.marker_index);
}
VECTRON_MAP_PROTO(cluster::CompactResult, peer::CompactResult) { VECTRON_FIELDS(store_bytes); }

VECTRON_MAP_PROTO(cluster::FileTransferRequest, peer::FileTransferRequest) {
  using Step = cluster::FileTransferRequest::Step;
  VECTRON_FIELDS(route, read, path, offset, data, files, target, map_version);
  VECTRON_FIELD(transfer, value.transfer_id);
  VECTRON_ENUM_FIELD(step, value.step, Step::kExport, Step::kGetProgress);
}
VECTRON_MAP_PROTO(cluster::FileTransferResponse, peer::FileTransferResponse) {
  VECTRON_FIELDS(point_count, files, data, index, progress, done_bytes);
}

VECTRON_MAP_PROTO(cluster::FeedRequest, peer::FeedRequest) { VECTRON_FIELDS(target, batch); }
VECTRON_MAP_PROTO(cluster::FeedResponse, peer::FeedResponse) { VECTRON_FIELDS(progress); }

VECTRON_MAP_PROTO(cluster::ChangesRequest, peer::ChangesRequest) {
  VECTRON_FIELDS(route, read, feed);
}
VECTRON_MAP_PROTO(cluster::ChangesResponse, peer::ChangesResponse) {
  MapReadHeader(io, value, VECTRON_SUBMESSAGE(header));
  VECTRON_FIELDS(page);
}

}  // namespace vectron
