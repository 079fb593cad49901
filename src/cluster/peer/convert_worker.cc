#include "cluster/peer/convert_worker.h"

#include <cmath>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "model/payload/index_message.h"
#include "model/write_codec.h"

namespace vectron::cluster {
namespace {

using google::protobuf::RepeatedPtrField;

// These enums are converted by casting.
static_assert(static_cast<int>(Consistency::kEventual) == peer::ReadOptions::Consistency_MAX);
static_assert(static_cast<int>(ExampleScoring::Kind::kWeightedSum) ==
              peer::ExampleScoring::Kind_MAX);

// Pack and Unpack convert the parts of requests and responses. They follow the same contract as
// ToProto and FromProto (see convert.h).

void Pack(const PointId& id, internal::PointId* out) { EncodePointId(id, out); }

Status Unpack(const internal::PointId& message, PointId* out) {
  VECTRON_ASSIGN_OR_RETURN(*out, DecodePointId(message));
  return out->is_number() ? OkStatus() : PointId::ValidateText(out->text());
}

void Pack(const PayloadPath& path, std::string* out) { *out = path.ToString(); }

Status Unpack(const std::string& text, PayloadPath* out) {
  VECTRON_ASSIGN_OR_RETURN(*out, PayloadPath::Parse(text));
  return OkStatus();
}

template <typename Message>
void PackFilter(const FilterRef& filter, Message* out) {
  if (!filter.empty()) *out->mutable_filter() = filter.message();
}

template <typename Message>
FilterRef UnpackFilter(const Message& message) {
  return message.has_filter() ? FilterRef::Of(message.filter()) : FilterRef();
}

void PackVector(const std::vector<float>& values, const std::vector<uint32_t>& indices,
                peer::Vector* out) {
  EncodeArray(values, out->mutable_values());
  if (!indices.empty()) EncodeArray(indices, out->mutable_indices());
}

Status UnpackVector(const peer::Vector& message, std::vector<float>* values,
                    std::vector<uint32_t>* indices) {
  VECTRON_RETURN_IF_ERROR(DecodeArray(message.values(), values));
  return DecodeArray(message.indices(), indices);
}

void Pack(const QueryVector& vector, peer::Vector* out) {
  PackVector(vector.values, vector.indices, out);
}

Status Unpack(const peer::Vector& message, QueryVector* out) {
  return UnpackVector(message, &out->values, &out->indices);
}

void Pack(const NamedVector& vector, peer::Vector* out) {
  PackVector(vector.values, vector.indices, out);
  if (!vector.name.empty()) out->set_name(vector.name);
  out->set_vector_count(vector.vector_count);
}

Status Unpack(const peer::Vector& message, NamedVector* out) {
  out->name = message.name();
  out->vector_count = message.vector_count();
  return UnpackVector(message, &out->values, &out->indices);
}

void Pack(const OrderValue& value, peer::OrderValue* out) {
  if (const auto* integer = std::get_if<int64_t>(&value)) {
    out->set_integer(*integer);
  } else if (const auto* unsigned_integer = std::get_if<uint64_t>(&value)) {
    out->set_unsigned_integer(*unsigned_integer);
  } else {
    out->set_number(std::get<double>(value));
  }
}

std::optional<OrderValue> UnpackOrderValue(const peer::OrderValue& message) {
  if (message.has_integer()) return message.integer();
  if (message.has_unsigned_integer()) return message.unsigned_integer();
  if (message.has_number()) return message.number();
  return std::nullopt;
}

void Pack(const SearchExplanation& explanation, peer::SearchExplanation* out) {
  out->set_plan(explanation.plan);
  out->set_matching_count(explanation.matching_count);
  out->set_compared_count(explanation.compared_count);
  out->set_vector_read_count(explanation.vector_read_count);
  out->set_ef(explanation.ef);
  out->set_index_reason(explanation.index_reason);
  for (const auto& [name, duration_us] : explanation.phases_us) {
    peer::SearchExplanation::Phase* phase = out->add_phases();
    phase->set_name(name);
    phase->set_duration_us(duration_us);
  }
}

Status Unpack(const peer::SearchExplanation& message, SearchExplanation* out) {
  out->plan = message.plan();
  out->matching_count = message.matching_count();
  out->compared_count = message.compared_count();
  out->vector_read_count = message.vector_read_count();
  out->ef = message.ef();
  out->index_reason = message.index_reason();
  for (const peer::SearchExplanation::Phase& phase : message.phases()) {
    out->phases_us.emplace_back(phase.name(), phase.duration_us());
  }
  return OkStatus();
}

// Declared here so that PackAll and UnpackAll find them.
void Pack(const SearchQuery& query, peer::SearchQuery* out);
Status Unpack(const peer::SearchQuery& message, SearchQuery* out);

template <typename T, typename Message>
void PackAll(const std::vector<T>& values, RepeatedPtrField<Message>* out) {
  out->Reserve(static_cast<int>(values.size()));
  for (const T& value : values) Pack(value, out->Add());
}

template <typename T, typename Message>
Status UnpackAll(const RepeatedPtrField<Message>& messages, std::vector<T>* out) {
  out->reserve(static_cast<size_t>(messages.size()));
  for (const Message& message : messages) {
    VECTRON_RETURN_IF_ERROR(Unpack(message, &out->emplace_back()));
  }
  return OkStatus();
}

void Pack(const ExampleScoring& examples, peer::ExampleScoring* out) {
  out->set_kind(static_cast<peer::ExampleScoring::Kind>(examples.kind));
  PackAll(examples.positives, out->mutable_positives());
  PackAll(examples.negatives, out->mutable_negatives());
  out->mutable_weights()->Add(examples.weights.begin(), examples.weights.end());
}

Status Unpack(const peer::ExampleScoring& message, ExampleScoring* out) {
  if (message.kind() == peer::ExampleScoring::KIND_UNSPECIFIED ||
      !peer::ExampleScoring::Kind_IsValid(message.kind())) {
    return InvalidArgument("unknown kind of example scoring");
  }
  out->kind = static_cast<ExampleScoring::Kind>(message.kind());
  out->weights.assign(message.weights().begin(), message.weights().end());
  VECTRON_RETURN_IF_ERROR(UnpackAll(message.positives(), &out->positives));
  return UnpackAll(message.negatives(), &out->negatives);
}

void Pack(const IndexedText& index, peer::IndexedText* out) {
  out->set_path(index.path.ToString());
  FillTextAnalysis(index.analysis, out->mutable_analysis());
}

Status Unpack(const peer::IndexedText& message, IndexedText* out) {
  out->analysis = ToTextAnalysis(message.analysis());
  VECTRON_ASSIGN_OR_RETURN(out->path, PayloadPath::Parse(message.path()));
  return OkStatus();
}

void Pack(const TextScoring& text, peer::TextScoring* out) {
  out->set_k(text.k);
  out->set_b(text.b);
  for (const TextScoring::Field& field : text.fields) {
    peer::TextScoring::Field* const packed = out->add_fields();
    Pack(field.index, packed->mutable_index());
    packed->set_average_length(field.average_length);
    for (const auto& [term, weight] : field.terms) {
      peer::TextScoring::Term* const entry = packed->add_terms();
      entry->set_text(term);
      entry->set_weight(weight);
    }
  }
}

Status Unpack(const peer::TextScoring& message, TextScoring* out) {
  out->k = message.k();
  out->b = message.b();
  for (const peer::TextScoring::Field& packed : message.fields()) {
    TextScoring::Field& field = out->fields.emplace_back();
    VECTRON_RETURN_IF_ERROR(Unpack(packed.index(), &field.index));
    field.average_length = packed.average_length();
    for (const auto& term : packed.terms()) field.terms.emplace_back(term.text(), term.weight());
  }
  return OkStatus();
}

void Pack(const SearchQuery& query, peer::SearchQuery* out) {
  if (!query.vector_name.empty()) out->set_vector_name(query.vector_name);
  PackVector(query.vector, query.indices, out->mutable_vector());
  out->set_k(query.k);
  *out->mutable_params() = query.params;
  if (query.after.has_value()) {
    out->mutable_after()->set_score(query.after->score);
    Pack(query.after->id, out->mutable_after()->mutable_id());
  }
  out->set_offset(query.offset);
  PackFilter(query.filter, out);
  if (query.examples.has_value()) Pack(*query.examples, out->mutable_examples());
  if (query.text.has_value()) Pack(*query.text, out->mutable_text());
}

Status Unpack(const peer::SearchQuery& message, SearchQuery* out) {
  // Ignoring an option would silently return results that the client did not ask for.
  if (!model::SearchParams::GetReflection()->GetUnknownFields(message.params()).empty()) {
    return InvalidArgument("the search sets an option that this node's version does not support");
  }
  out->vector_name = message.vector_name();
  VECTRON_RETURN_IF_ERROR(UnpackVector(message.vector(), &out->vector, &out->indices));
  out->k = message.k();
  out->params = message.params();
  if (message.has_after()) {
    out->after = SearchQuery::Hit{.score = message.after().score()};
    VECTRON_RETURN_IF_ERROR(Unpack(message.after().id(), &out->after->id));
  }
  out->offset = message.offset();
  out->filter = UnpackFilter(message);
  if (message.has_text()) VECTRON_RETURN_IF_ERROR(Unpack(message.text(), &out->text.emplace()));
  return message.has_examples() ? Unpack(message.examples(), &out->examples.emplace()) : OkStatus();
}

void Pack(const Select& select, peer::Select* out) {
  out->set_payload(select.payload);
  out->set_vectors(select.vectors);
  for (const std::string& name : select.vector_names) out->add_vector_names(name);
  PackAll(select.payload_include, out->mutable_payload_include());
  PackAll(select.payload_exclude, out->mutable_payload_exclude());
}

Status Unpack(const peer::Select& message, Select* out) {
  out->payload = message.payload();
  out->vectors = message.vectors();
  out->vector_names.assign(message.vector_names().begin(), message.vector_names().end());
  VECTRON_RETURN_IF_ERROR(UnpackAll(message.payload_include(), &out->payload_include));
  return UnpackAll(message.payload_exclude(), &out->payload_exclude);
}

void Pack(const ShardRoute& route, peer::ShardRoute* out) {
  out->set_shard(route.shard.value());
  out->set_version(route.version);
  out->set_catalog_version(route.catalog.version);
  out->set_via_alias(route.catalog.via_alias);
}

ShardRoute UnpackRoute(const peer::ShardRoute& message) {
  return {ShardId(message.shard()),
          message.version(),
          {message.catalog_version(), message.via_alias()}};
}

// Packs the `route` and `read` fields of a read request.
template <typename Request, typename Message>
void PackRead(const Request& request, Message* out) {
  Pack(request.route, out->mutable_route());
  const ReadOptions& options = request.read;
  peer::ReadOptions* read = out->mutable_read();
  read->set_consistency(static_cast<peer::ReadOptions::Consistency>(options.consistency));
  read->set_min_index(options.min_index.value());
  if (!options.tenant.empty()) read->set_tenant(options.tenant);
  if (options.work_max.has_value()) read->set_work_max(*options.work_max);
  if (options.memory_bytes_max.has_value()) read->set_memory_bytes_max(*options.memory_bytes_max);
  if (options.view_index.has_value()) read->set_view_index(options.view_index->value());
  read->set_view_lease(static_cast<peer::ReadOptions::ViewLease>(options.view_lease));
}

template <typename Message, typename Request>
Status UnpackRead(const Message& message, Request* out) {
  out->route = UnpackRoute(message.route());
  const peer::ReadOptions& read = message.read();
  if (!peer::ReadOptions::Consistency_IsValid(read.consistency())) {
    return InvalidArgument("unknown consistency level");
  }
  out->read.consistency = static_cast<Consistency>(read.consistency());
  out->read.min_index = LogIndex(read.min_index());
  if (!read.tenant().empty()) VECTRON_RETURN_IF_ERROR(ValidateTenant(read.tenant()));
  out->read.tenant = read.tenant();
  if (read.has_work_max()) out->read.work_max = read.work_max();
  if (read.has_memory_bytes_max()) out->read.memory_bytes_max = read.memory_bytes_max();
  if (read.has_view_index()) out->read.view_index = LogIndex(read.view_index());
  if (!peer::ReadOptions::ViewLease_IsValid(read.view_lease()))
    return InvalidArgument("unknown view lease");
  out->read.view_lease = static_cast<ViewLease>(read.view_lease());
  return OkStatus();
}

void PackTimes(const WorkerTimes& times, peer::WorkerTimes* out) {
  out->set_read_index_us(times.read_index_us);
  out->set_queue_us(times.queue_us);
  out->set_execute_us(times.execute_us);
  out->set_commit_us(times.commit_us);
}

WorkerTimes UnpackTimes(const peer::WorkerTimes& message) {
  return {message.read_index_us(), message.queue_us(), message.execute_us(), message.commit_us()};
}

template <typename Response>
void PackReadHeader(const Response& response, peer::ReadHeader* out) {
  out->set_read_index(response.seen_index.value());
  out->set_seen_index(response.seen_index.value());
  out->set_work_used(response.work_used);
  PackTimes(response.times, out->mutable_times());
}

template <typename Response>
void UnpackReadHeader(const peer::ReadHeader& message, Response* out) {
  out->seen_index = LogIndex(message.seen_index());
  out->work_used = message.work_used();
  out->times = UnpackTimes(message.times());
}

// ParseBounded (convert.h) limits the memory of the parsed protobuf message, but not of the structs
// built from it. A record that takes two bytes on the wire becomes a much larger ScoredRecord, so
// the number of records needs its own limit.
constexpr size_t kRecordsPerMessageMax = kDecodedBytesMax / sizeof(ScoredRecord);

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
void PackRecords(const std::vector<Row>& rows, peer::Records* out) {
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
    if (has_vectors) PackAll(record.vectors, out->add_vectors()->mutable_vectors());
    if (has_order_values) {
      peer::OrderValue* value = out->add_order_values();
      if (record.order_value.has_value()) Pack(*record.order_value, value);
    }
  }
}

// `remaining` is the number of records that the rest of the message may still contain.
template <typename Row>
Status UnpackRecords(const peer::Records& message, size_t* remaining, std::vector<Row>* out) {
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
  if (static_cast<size_t>(count) > *remaining) return InvalidArgument("too many records");
  *remaining -= static_cast<size_t>(count);
  out->resize(static_cast<size_t>(count));
  for (int i = 0; i < count; ++i) {
    Row& row = (*out)[static_cast<size_t>(i)];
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
      VECTRON_RETURN_IF_ERROR(UnpackAll(message.vectors(i).vectors(), &record.vectors));
    }
    if (!message.order_values().empty()) {
      record.order_value = UnpackOrderValue(message.order_values(i));
    }
  }
  return OkStatus();
}

void PackValue(const AggregationValue& value, peer::ValueCount* out) {
  if (const auto* text = std::get_if<std::string>(&value)) return out->set_text(*text);
  if (const auto* integer = std::get_if<int64_t>(&value)) return out->set_integer(*integer);
  if (const auto* large = std::get_if<uint64_t>(&value)) return out->set_unsigned_integer(*large);
  if (const auto* fraction = std::get_if<double>(&value)) return out->set_fraction(*fraction);
  out->set_boolean(std::get<bool>(value));
}

StatusOr<AggregationValue> UnpackValue(const peer::ValueCount& message) {
  if (message.has_text()) return AggregationValue(message.text());
  if (message.has_integer()) return AggregationValue(message.integer());
  if (message.has_unsigned_integer()) return AggregationValue(message.unsigned_integer());
  if (message.has_boolean()) return AggregationValue(message.boolean());
  if (message.has_fraction() && std::isfinite(message.fraction()))
    return AggregationValue(message.fraction());
  return InvalidArgument("unknown type of aggregated value");
}

void PackStatistics(const Statistics& value, peer::Statistics* out) {
  out->set_count(value.count);
  PackValue(value.min, out->mutable_min());
  PackValue(value.max, out->mutable_max());
  out->mutable_sum_parts()->Add(value.sum_parts.begin(), value.sum_parts.end());
  for (const auto& [key, count] : value.buckets) {
    peer::Statistics::Bucket* const bucket = out->add_buckets();
    bucket->set_key(key);
    bucket->set_count(count);
  }
}

Status UnpackStatistics(const peer::Statistics& message, Statistics* out) {
  out->count = message.count();
  VECTRON_ASSIGN_OR_RETURN(out->min, UnpackValue(message.min()));
  VECTRON_ASSIGN_OR_RETURN(out->max, UnpackValue(message.max()));
  out->sum_parts.assign(message.sum_parts().begin(), message.sum_parts().end());
  for (const auto& bucket : message.buckets())
    out->buckets.emplace_back(bucket.key(), bucket.count());
  return OkStatus();
}

}  // namespace

void ToProto(const WriteRequest& value, peer::WriteRequest* out) {
  Pack(value.route, out->mutable_route());
  out->set_session(value.session.session);
  out->set_sequence(value.session.sequence);
  out->set_acked_below(value.session.acked_below);
  EncodeWriteOp(value.op, out->mutable_command());
  out->set_max_mod_index(value.max_mod_index);
  EncodeRange(value.range, out->mutable_range());
  EncodeTenantUsage(value.quotas, out->mutable_quotas());
}

Status FromProto(const peer::WriteRequest& message, WriteRequest* out) {
  out->route = UnpackRoute(message.route());
  out->session = {message.session(), message.sequence(), message.acked_below()};
  VECTRON_ASSIGN_OR_RETURN(out->op, DecodeWriteOp(message.command()));
  out->max_mod_index = message.max_mod_index();
  if (message.has_range()) out->range = DecodeRange(message.range());
  out->quotas = DecodeTenantUsage(message.quotas());
  return OkStatus();
}

void ToProto(const WriteResult& value, peer::WriteResult* out) {
  out->set_index(value.index.value());
  out->set_changed_count(value.changed_count);
  out->mutable_step_counts()->Add(value.step_counts.begin(), value.step_counts.end());
  PackTimes(value.times, out->mutable_times());
}

Status FromProto(const peer::WriteResult& message, WriteResult* out) {
  *out = {LogIndex(message.index()), message.changed_count()};
  out->step_counts.assign(message.step_counts().begin(), message.step_counts().end());
  out->times = UnpackTimes(message.times());
  return OkStatus();
}

void ToProto(const SearchRequest& value, peer::SearchRequest* out) {
  PackRead(value, out);
  PackAll(value.queries.all(), out->mutable_queries());
  Pack(value.select, out->mutable_select());
  out->mutable_ef_search()->Add(value.ef_search.begin(), value.ef_search.end());
  out->set_client(value.client.value());
}

Status FromProto(const peer::SearchRequest& message, SearchRequest* out) {
  VECTRON_RETURN_IF_ERROR(UnpackRead(message, out));
  std::vector<SearchQuery> queries;
  VECTRON_RETURN_IF_ERROR(UnpackAll(message.queries(), &queries));
  out->queries = std::move(queries);
  out->ef_search.assign(message.ef_search().begin(), message.ef_search().end());
  out->client = ClientId(message.client());
  return Unpack(message.select(), &out->select);
}

void ToProto(const SearchResponse& value, peer::SearchResponse* out) {
  PackReadHeader(value, out->mutable_header());
  for (const std::vector<ScoredRecord>& hits : value.results) PackRecords(hits, out->add_results());
  PackAll(value.explanations, out->mutable_explanations());
}

Status FromProto(const peer::SearchResponse& message, SearchResponse* out) {
  UnpackReadHeader(message.header(), out);
  size_t remaining = kRecordsPerMessageMax;
  for (const peer::Records& hits : message.results()) {
    VECTRON_RETURN_IF_ERROR(UnpackRecords(hits, &remaining, &out->results.emplace_back()));
  }
  return UnpackAll(message.explanations(), &out->explanations);
}

void ToProto(const GetRequest& value, peer::GetRequest* out) {
  PackRead(value, out);
  PackAll(value.ids, out->mutable_ids());
  Pack(value.select, out->mutable_select());
}

Status FromProto(const peer::GetRequest& message, GetRequest* out) {
  VECTRON_RETURN_IF_ERROR(UnpackRead(message, out));
  VECTRON_RETURN_IF_ERROR(UnpackAll(message.ids(), &out->ids));
  return Unpack(message.select(), &out->select);
}

void ToProto(const GetResponse& value, peer::GetResponse* out) {
  PackReadHeader(value, out->mutable_header());
  PackRecords(value.records, out->mutable_records());
}

Status FromProto(const peer::GetResponse& message, GetResponse* out) {
  UnpackReadHeader(message.header(), out);
  size_t remaining = kRecordsPerMessageMax;
  return UnpackRecords(message.records(), &remaining, &out->records);
}

void ToProto(const ScrollRequest& value, peer::ScrollRequest* out) {
  PackRead(value, out);
  Pack(value.select, out->mutable_select());
  if (value.page_memory_bytes_max.has_value()) {
    out->set_page_memory_bytes_max(*value.page_memory_bytes_max);
  }
  const ScrollQuery& query = value.query;
  if (query.from.has_value()) Pack(*query.from, out->mutable_from());
  out->set_limit(query.limit);
  PackFilter(query.filter, out);
  if (query.order_by.has_value()) {
    peer::ScrollRequest::OrderBy* order = out->mutable_order_by();
    Pack(query.order_by->path, order->mutable_path());
    order->set_is_descending(query.order_by->is_descending);
    if (query.order_by->start_from.has_value()) {
      Pack(*query.order_by->start_from, order->mutable_start_from());
    }
  }
  if (query.sample_seed.has_value()) out->set_sample_seed(*query.sample_seed);
  out->set_id_set(query.id_set);
  out->set_explain(query.explain);
}

Status FromProto(const peer::ScrollRequest& message, ScrollRequest* out) {
  VECTRON_RETURN_IF_ERROR(UnpackRead(message, out));
  if (message.has_page_memory_bytes_max()) {
    out->page_memory_bytes_max = message.page_memory_bytes_max();
  }
  ScrollQuery& query = out->query;
  if (message.has_from()) VECTRON_RETURN_IF_ERROR(Unpack(message.from(), &query.from.emplace()));
  query.limit = message.limit();
  query.filter = UnpackFilter(message);
  if (message.has_order_by()) {
    OrderBy& order = query.order_by.emplace();
    VECTRON_RETURN_IF_ERROR(Unpack(message.order_by().path(), &order.path));
    order.is_descending = message.order_by().is_descending();
    order.start_from = UnpackOrderValue(message.order_by().start_from());
  }
  if (message.has_sample_seed()) query.sample_seed = message.sample_seed();
  query.id_set = message.id_set();
  query.explain = message.explain();
  return Unpack(message.select(), &out->select);
}

void ToProto(const ScrollResponse& value, peer::ScrollResponse* out) {
  PackReadHeader(value, out->mutable_header());
  const ScrollPage& page = value.page;
  PackRecords(page.records, out->mutable_records());
  if (page.next.has_value()) Pack(*page.next, out->mutable_next());
  if (page.explanation.has_value()) Pack(*page.explanation, out->mutable_explanation());
}

Status FromProto(const peer::ScrollResponse& message, ScrollResponse* out) {
  UnpackReadHeader(message.header(), out);
  ScrollPage& page = out->page;
  if (message.has_next()) VECTRON_RETURN_IF_ERROR(Unpack(message.next(), &page.next.emplace()));
  if (message.has_explanation()) {
    VECTRON_RETURN_IF_ERROR(Unpack(message.explanation(), &page.explanation.emplace()));
  }
  size_t remaining = kRecordsPerMessageMax;
  return UnpackRecords(message.records(), &remaining, &page.records);
}

void ToProto(const CountRequest& value, peer::CountRequest* out) {
  if (value.expired_by.has_value()) *out->mutable_expired_by() = *value.expired_by;
  PackRead(value, out);
  PackFilter(value.filter, out);
}

Status FromProto(const peer::CountRequest& message, CountRequest* out) {
  if (message.has_expired_by()) out->expired_by = message.expired_by();
  out->filter = UnpackFilter(message);
  return UnpackRead(message, out);
}

void ToProto(const ShardStats& value, peer::ShardStats* out) {
  out->set_point_count(value.point_count);
  out->set_indexed_vector_count(value.indexed_vector_count);
  out->set_unindexed_vector_count(value.unindexed_vector_count);
  out->set_index_bytes(value.index_bytes);
  out->set_store_bytes(value.store_bytes);
  out->set_applied(value.applied.value());
  out->set_unindexed_payload_count(value.unindexed_payload_count);
  out->set_vector_bytes(value.vector_bytes);
  out->set_searches_per_second(value.searches_per_second);
  out->set_writes_per_second(value.writes_per_second);
  for (const std::string& name : value.ivf_fields) out->add_ivf_fields(name);
  out->set_shrinkable_index_bytes(value.shrinkable_index_bytes);
}

Status FromProto(const peer::ShardStats& message, ShardStats* out) {
  *out = {.point_count = message.point_count(),
          .indexed_vector_count = message.indexed_vector_count(),
          .unindexed_vector_count = message.unindexed_vector_count(),
          .index_bytes = message.index_bytes(),
          .store_bytes = message.store_bytes(),
          .applied = LogIndex(message.applied()),
          .unindexed_payload_count = message.unindexed_payload_count(),
          .vector_bytes = message.vector_bytes(),
          .searches_per_second = message.searches_per_second(),
          .writes_per_second = message.writes_per_second(),
          .ivf_fields = {message.ivf_fields().begin(), message.ivf_fields().end()},
          .shrinkable_index_bytes = message.shrinkable_index_bytes()};
  return OkStatus();
}

void ToProto(const CountResponse& value, peer::CountResponse* out) {
  PackReadHeader(value, out->mutable_header());
  ToProto(value.stats, out->mutable_stats());
}

Status FromProto(const peer::CountResponse& message, CountResponse* out) {
  UnpackReadHeader(message.header(), out);
  return FromProto(message.stats(), &out->stats);
}

void ToProto(const AggregationRequest& value, peer::AggregationRequest* out) {
  PackRead(value, out);
  PackFilter(value.query.filter, out);
  if (const auto* field = std::get_if<FieldAggregation>(&value.query.spec)) {
    Pack(field->path, out->mutable_field()->mutable_path());
    out->mutable_field()->set_limit(field->limit);
    out->mutable_field()->set_merges_uuids(field->merges_uuids);
    out->mutable_field()->set_counts_fractions(field->counts_fractions);
    out->mutable_field()->set_page_bytes_max(field->page_bytes_max);
    if (field->from.has_value()) PackValue(*field->from, out->mutable_field()->mutable_from());
  } else if (const auto* statistics = std::get_if<StatisticsAggregation>(&value.query.spec)) {
    peer::StatisticsAggregation* const spec = out->mutable_statistics();
    Pack(statistics->path, spec->mutable_path());
    spec->set_is_datetime(statistics->is_datetime);
    spec->set_interval(statistics->interval);
    spec->set_unit(static_cast<uint32_t>(statistics->unit));
    if (statistics->group_by.has_value()) Pack(*statistics->group_by, spec->mutable_group_by());
  } else if (const auto* sparse = std::get_if<SparseIndexAggregation>(&value.query.spec)) {
    peer::AggregationRequest::SparseIndex* spec = out->mutable_sparse_index();
    spec->set_vector_name(sparse->vector_name);
    spec->mutable_indices()->Add(sparse->indices.begin(), sparse->indices.end());
  } else if (const auto* terms = std::get_if<TermAggregation>(&value.query.spec)) {
    peer::AggregationRequest::Terms* spec = out->mutable_terms();
    Pack(terms->index, spec->mutable_index());
    for (const std::string& term : terms->terms) spec->add_terms(term);
    for (const TermPattern& pattern : terms->patterns) {
      peer::AggregationRequest::TermPattern* const entry = spec->add_patterns();
      entry->set_text(pattern.text);
      entry->set_edits_max(pattern.edits_max);
    }
  } else if (const auto* tenants = std::get_if<TenantAggregation>(&value.query.spec)) {
    out->mutable_tenants()->set_from(tenants->from);
    out->mutable_tenants()->set_limit(tenants->limit);
  } else {
    out->mutable_id_set()->set_name(std::get<IdSetAggregation>(value.query.spec).name);
  }
}

Status FromProto(const peer::AggregationRequest& message, AggregationRequest* out) {
  VECTRON_RETURN_IF_ERROR(UnpackRead(message, out));
  out->query.filter = UnpackFilter(message);
  switch (message.spec_case()) {
    case peer::AggregationRequest::kField: {
      auto& field = out->query.spec.emplace<FieldAggregation>();
      field.limit = message.field().limit();
      field.merges_uuids = message.field().merges_uuids();
      field.counts_fractions = message.field().counts_fractions();
      field.page_bytes_max = message.field().page_bytes_max();
      if (message.field().has_from()) {
        VECTRON_ASSIGN_OR_RETURN(field.from, UnpackValue(message.field().from()));
      }
      return Unpack(message.field().path(), &field.path);
    }
    case peer::AggregationRequest::kStatistics: {
      const peer::StatisticsAggregation& packed = message.statistics();
      if (packed.unit() > static_cast<uint32_t>(CalendarUnit::kYear)) break;
      auto& spec = out->query.spec.emplace<StatisticsAggregation>();
      spec.is_datetime = packed.is_datetime();
      spec.interval = packed.interval();
      spec.unit = static_cast<CalendarUnit>(packed.unit());
      if (!packed.group_by().empty())
        VECTRON_RETURN_IF_ERROR(Unpack(packed.group_by(), &spec.group_by.emplace()));
      return Unpack(packed.path(), &spec.path);
    }
    case peer::AggregationRequest::kSparseIndex: {
      const peer::AggregationRequest::SparseIndex& spec = message.sparse_index();
      out->query.spec = SparseIndexAggregation{spec.vector_name(),
                                               {spec.indices().begin(), spec.indices().end()}};
      return OkStatus();
    }
    case peer::AggregationRequest::kTerms: {
      auto& spec = out->query.spec.emplace<TermAggregation>();
      spec.terms.assign(message.terms().terms().begin(), message.terms().terms().end());
      for (const auto& pattern : message.terms().patterns()) {
        spec.patterns.push_back({pattern.text(), pattern.edits_max()});
      }
      return Unpack(message.terms().index(), &spec.index);
    }
    case peer::AggregationRequest::kIdSet:
      out->query.spec = IdSetAggregation{message.id_set().name()};
      return OkStatus();
    case peer::AggregationRequest::kTenants:
      out->query.spec = TenantAggregation{message.tenants().from(), message.tenants().limit()};
      return OkStatus();
    case peer::AggregationRequest::SPEC_NOT_SET:
      break;
  }
  return InvalidArgument("unknown aggregation");
}

void ToProto(const AggregationResponse& value, peer::AggregationResponse* out) {
  PackReadHeader(value, out->mutable_header());
  out->set_point_count(value.aggregation.point_count);
  out->set_length_sum(value.aggregation.length_sum);
  EncodeTenantUsage(value.aggregation.tenants, out->mutable_tenants());
  for (const auto& [key, count] : value.aggregation.counts) {
    peer::ValueCount* entry = out->add_counts();
    entry->set_count(count);
    PackValue(key, entry);
  }
  if (value.aggregation.next.has_value()) PackValue(*value.aggregation.next, out->mutable_next());
  PackStatistics(value.aggregation.statistics, out->mutable_statistics());
  for (const StatisticsGroup& group : value.aggregation.groups) {
    peer::StatisticsGroup* const entry = out->add_groups();
    PackValue(group.value, entry->mutable_value());
    entry->mutable_value()->set_count(group.point_count);
    PackStatistics(group.statistics, entry->mutable_statistics());
  }
}

Status FromProto(const peer::AggregationResponse& message, AggregationResponse* out) {
  UnpackReadHeader(message.header(), out);
  out->aggregation.point_count = message.point_count();
  out->aggregation.length_sum = message.length_sum();
  out->aggregation.tenants = DecodeTenantUsage(message.tenants());
  auto& counts = out->aggregation.counts;
  counts.reserve(static_cast<size_t>(message.counts_size()));
  for (const peer::ValueCount& entry : message.counts()) {
    VECTRON_ASSIGN_OR_RETURN(AggregationValue value, UnpackValue(entry));
    counts.emplace_back(std::move(value), entry.count());
  }
  if (message.has_next()) {
    VECTRON_ASSIGN_OR_RETURN(out->aggregation.next, UnpackValue(message.next()));
  }
  for (const peer::StatisticsGroup& entry : message.groups()) {
    StatisticsGroup& group = out->aggregation.groups.emplace_back();
    VECTRON_ASSIGN_OR_RETURN(group.value, UnpackValue(entry.value()));
    group.point_count = entry.value().count();
    VECTRON_RETURN_IF_ERROR(UnpackStatistics(entry.statistics(), &group.statistics));
  }
  if (!message.has_statistics()) return OkStatus();  // Release 2.0 sends none.
  return UnpackStatistics(message.statistics(), &out->aggregation.statistics);
}

void ToProto(const AppendMarkerRequest& value, peer::AppendMarkerRequest* out) {
  Pack(value.route, out->mutable_route());
}

Status FromProto(const peer::AppendMarkerRequest& message, AppendMarkerRequest* out) {
  out->route = UnpackRoute(message.route());
  return OkStatus();
}

void ToProto(const AppendMarkerResult& value, peer::AppendMarkerResult* out) {
  out->set_index(value.index.value());
}

Status FromProto(const peer::AppendMarkerResult& message, AppendMarkerResult* out) {
  out->index = LogIndex(message.index());
  return OkStatus();
}

void ToProto(const VerifyRequest& value, peer::VerifyRequest* out) {
  PackRead(value, out);
  out->set_mark(value.marker_index.value());
}

Status FromProto(const peer::VerifyRequest& message, VerifyRequest* out) {
  out->marker_index = LogIndex(message.mark());
  return UnpackRead(message, out);
}

void ToProto(const ContentHash& value, peer::ContentHash* out) {
  out->set_point_count(value.point_count);
  out->set_low(value.low);
  out->set_high(value.high);
}

Status FromProto(const peer::ContentHash& message, ContentHash* out) {
  *out = {.point_count = message.point_count(), .low = message.low(), .high = message.high()};
  return OkStatus();
}

void ToProto(const CompactRequest& value, peer::CompactRequest* out) {
  PackRead(value, out);
  out->set_mark(value.marker_index.value());
}

Status FromProto(const peer::CompactRequest& message, CompactRequest* out) {
  out->marker_index = LogIndex(message.mark());
  return UnpackRead(message, out);
}

void ToProto(const CompactResult& value, peer::CompactResult* out) {
  out->set_store_bytes(value.store_bytes);
}

Status FromProto(const peer::CompactResult& message, CompactResult* out) {
  out->store_bytes = message.store_bytes();
  return OkStatus();
}

void ToProto(const FileTransferRequest& value, peer::FileTransferRequest* out) {
  PackRead(value, out);
  out->set_transfer(value.transfer_id);
  out->set_step(static_cast<uint32_t>(value.step));
  out->set_path(value.path);
  out->set_offset(value.offset);
  out->set_data(value.data);
}

Status FromProto(const peer::FileTransferRequest& message, FileTransferRequest* out) {
  if (message.step() == 0 ||
      message.step() > static_cast<uint32_t>(FileTransferRequest::Step::kEnd)) {
    return InvalidArgument("unknown step of a file transfer");
  }
  out->transfer_id = message.transfer();
  out->step = static_cast<FileTransferRequest::Step>(message.step());
  out->path = message.path();
  out->offset = message.offset();
  out->data = message.data();
  return UnpackRead(message, out);
}

void ToProto(const FileTransferResponse& value, peer::FileTransferResponse* out) {
  out->set_point_count(value.point_count);
  for (const ShardFile& file : value.files) {
    peer::FileTransferResponse::File* message = out->add_files();
    message->set_path(file.path);
    message->set_size_bytes(file.size_bytes);
    message->set_sha256(file.sha256);
  }
  out->set_data(value.data);
}

Status FromProto(const peer::FileTransferResponse& message, FileTransferResponse* out) {
  out->point_count = message.point_count();
  for (const peer::FileTransferResponse::File& file : message.files()) {
    out->files.push_back({file.path(), file.size_bytes(), file.sha256()});
  }
  out->data = message.data();
  return OkStatus();
}

void ToProto(const FeedRequest& request, peer::FeedRequest* out) {
  out->set_target(request.target.value());
  out->set_batch(request.batch);
}

Status FromProto(const peer::FeedRequest& message, FeedRequest* out) {
  *out = {ShardId(message.target()), message.batch()};
  return OkStatus();
}

void ToProto(const FeedResponse& response, peer::FeedResponse* out) {
  out->set_progress(response.progress);
}

Status FromProto(const peer::FeedResponse& message, FeedResponse* out) {
  out->progress = message.progress();
  return OkStatus();
}

}  // namespace vectron::cluster
