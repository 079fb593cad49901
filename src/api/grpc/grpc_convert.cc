#include "api/grpc/grpc_convert.h"

#include <absl/container/flat_hash_map.h>
#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "api/grpc/grpc_filter.h"
#include "api/grpc/grpc_settings.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/message_json.h"
#include "api/rest/qdrant_json/settings_json.h"
#include "gateway/decode_budget.h"
#include "gateway/tenancy.h"
#include "model/derived_vectors.h"
#include "model/payload/index_message.h"
#include "model/payload/uuid.h"
#include "model/settings_reflection.h"
#include "model/text/analysis_json.h"
#include "model/text/bm25.h"
#include "model/validation.h"

namespace vectron::api {
namespace {

using google::protobuf::RepeatedField;
using google::protobuf::RepeatedPtrField;

std::vector<float> ToFloats(const RepeatedField<float>& values) {
  return std::vector<float>(values.begin(), values.end());
}

void FillFloats(const std::vector<float>& values, RepeatedField<float>* out) {
  out->Add(values.begin(), values.end());
}

// The enums of a vector field have the same numbers in the API and in model/collection.h.
StatusOr<Metric> ToMetric(v1::Metric metric) {
  if (metric == v1::METRIC_UNSPECIFIED) {
    return InvalidArgument(
        "metric is missing: use METRIC_L2, METRIC_COSINE, METRIC_DOT or METRIC_MANHATTAN to "
        "match the embedding model");
  }
  if (v1::Metric_IsValid(metric)) return static_cast<Metric>(metric);
  return InvalidArgument(fmt::format("unknown metric {}", static_cast<int>(metric)));
}

StatusOr<Quantization> ToQuantization(v1::Quantization quantization) {
  for (const Quantization known : kQuantizations) {
    if (static_cast<int>(known) == static_cast<int>(quantization)) return known;
  }
  return InvalidArgument(fmt::format("unknown quantization {}", static_cast<int>(quantization)));
}

StatusOr<VectorConfig> ToVectorConfig(const v1::VectorConfig& message) {
  VectorConfig config{.name = message.name(), .dimension = message.dimension()};
  config.idf_weighting = message.idf_weighting();
  config.model = message.model();
  VECTRON_ASSIGN_OR_RETURN(config.source,
                           TextSource::Make({message.source().begin(), message.source().end()},
                                            message.source_template()));
  config.on_disk = message.on_disk();
  if (!v1::Datatype_IsValid(message.datatype())) {
    return InvalidArgument(
        fmt::format("unknown datatype {}", static_cast<int>(message.datatype())));
  }
  config.datatype = static_cast<Datatype>(message.datatype());
  if (message.kind() == v1::VECTOR_KIND_SPARSE) {
    config.kind = VectorKind::kSparse;
    config.metric = Metric::kDot;
    if (message.metric() == v1::METRIC_UNSPECIFIED || message.metric() == v1::METRIC_DOT) {
      return config;
    }
    return InvalidArgument("sparse vectors support only METRIC_DOT");
  }
  if (message.kind() == v1::VECTOR_KIND_MULTI) {
    config.kind = VectorKind::kMulti;
  } else if (message.kind() != v1::VECTOR_KIND_UNSPECIFIED &&
             message.kind() != v1::VECTOR_KIND_DENSE) {
    return InvalidArgument(fmt::format("unknown vector kind {}", static_cast<int>(message.kind())));
  }
  VECTRON_ASSIGN_OR_RETURN(config.metric, ToMetric(message.metric()));
  config = WithDefaultQuantization(std::move(config));
  if (message.quantization() != v1::QUANTIZATION_UNSPECIFIED) {
    VECTRON_ASSIGN_OR_RETURN(config.quantization, ToQuantization(message.quantization()));
  }
  VECTRON_RETURN_IF_ERROR(MergeIndexSettings(message.hnsw(), &config.index));
  return config;
}

// Records that the client has asked for automatic quantization. The gateway would otherwise take it
// for the default, which it replaces in a cluster that does not support it yet.
void DeclareAutomaticQuantization(const v1::VectorConfig& message,
                                  cluster::CollectionSettings* settings) {
  if (message.quantization() != v1::QUANTIZATION_AUTO || message.kind() == v1::VECTOR_KIND_SPARSE)
    return;
  auto& fields = *settings->attributes.declared.mutable_fields();
  fields[message.name()].mutable_quantization_config()->set_automatic(true);
}

void FillVectorConfig(const VectorConfig& config, v1::VectorConfig* out) {
  out->set_name(config.name);
  out->set_dimension(config.dimension);
  out->set_metric(static_cast<v1::Metric>(config.metric));
  out->set_quantization(static_cast<v1::Quantization>(config.quantization));
  out->set_kind(static_cast<v1::VectorKind>(config.kind));
  out->set_idf_weighting(config.idf_weighting);
  out->set_model(config.model);
  for (const PayloadPath& path : config.source.fields()) out->add_source(path.ToString());
  out->set_source_template(config.source.text_template());
  out->set_on_disk(config.on_disk);
  out->set_datatype(static_cast<v1::Datatype>(config.datatype));
  if (!config.is_sparse()) FillIndexSettings(config.index, out->mutable_hnsw());
}

// `Message` is v1::Record or v1::ScoredRecord.
template <typename Message>
void FillRecordFields(Record record, Message* out) {
  FillPointId(record.id, out->mutable_id());
  out->set_version(record.version);
  if (!record.payload.empty()) out->set_payload(std::move(record.payload));
  for (NamedVector& vector : record.vectors) {
    if (vector.name.empty() && vector.vector_count == 0) {
      FillFloats(vector.values, out->mutable_vector());
    } else {
      v1::NamedVector* named_vector = out->add_vectors();
      named_vector->set_name(std::move(vector.name));
      FillFloats(vector.values, named_vector->mutable_values());
      named_vector->mutable_indices()->Add(vector.indices.begin(), vector.indices.end());
      named_vector->set_vector_count(vector.vector_count);
    }
  }
}

void FillOrderValue(const OrderValue& value, v1::OrderValue* out) {
  if (const auto* integer = std::get_if<int64_t>(&value)) {
    out->set_integer(*integer);
  } else if (const auto* large = std::get_if<uint64_t>(&value)) {
    out->set_unsigned_integer(*large);
  } else {
    out->set_number(std::get<double>(value));
  }
}

void FillExplanation(const gateway::SearchResult::Explanation& explanation, v1::Explanation* out) {
  out->set_query(static_cast<uint32_t>(explanation.query));
  out->set_shard_id(explanation.shard.value());
  out->set_plan(explanation.search.plan);
  out->set_matching_count(explanation.search.matching_count);
  out->set_compared_count(explanation.search.compared_count);
  out->set_vector_read_count(explanation.search.vector_read_count);
  out->set_ef(explanation.search.ef);
  out->set_index_reason(explanation.search.index_reason);
  for (const auto& [name, time_us] : explanation.search.phases_us) {
    v1::Explanation::Phase* phase = out->add_phases();
    phase->set_name(name);
    phase->set_time_us(time_us);
  }
}

StatusOr<Bm25Embedding> Embed(const v1::Bm25Text& message, TextRole role) {
  Bm25Options options;
  if (message.has_k()) options.k = message.k();
  if (message.has_b()) options.b = message.b();
  if (message.has_average_length()) options.avg_len = message.average_length();
  if (message.has_analysis()) {
    options.text = ToTextAnalysis(message.analysis());
    VECTRON_RETURN_IF_ERROR(NormalizeTextAnalysis(&options.text));
  }
  VECTRON_ASSIGN_OR_RETURN(Bm25Embedding embedding, gateway::RunDecoder([&] {
                             return EmbedBm25(message.text(), options, role);
                           }));
  VECTRON_RETURN_IF_ERROR(
      gateway::ChargeDecodedEmbedding(message.text(), embedding.indices.size()));
  return embedding;
}

StatusOr<NamedVector> ToNamedVector(const v1::NamedVector& message) {
  NamedVector vector{message.name(),
                     ToFloats(message.values()),
                     {message.indices().begin(), message.indices().end()},
                     message.vector_count()};
  if (!message.has_bm25()) return vector;
  if (ContentBytes(vector) > 0)
    return InvalidArgument("a vector must have either values or bm25 text, not both");
  VECTRON_ASSIGN_OR_RETURN(Bm25Embedding embedding, Embed(message.bm25(), TextRole::kDocument));
  vector.values = std::move(embedding.values);
  vector.indices = std::move(embedding.indices);
  return vector;
}

Status ConvertSearchQuery(const v1::Query& message, SearchQuery* query) {
  query->vector_name = message.vector_name();
  query->vector = ToFloats(message.vector());
  query->indices = {message.indices().begin(), message.indices().end()};
  if (message.has_bm25()) {
    if (!query->vector.empty() || !query->indices.empty())
      return InvalidArgument("a query must have either a vector or bm25 text, not both");
    VECTRON_ASSIGN_OR_RETURN(Bm25Embedding embedding, Embed(message.bm25(), TextRole::kQuery));
    query->vector = std::move(embedding.values);
    query->indices = std::move(embedding.indices);
  }
  query->k = message.k();
  VECTRON_RETURN_IF_ERROR(MergeSearchParams(message, &query->params));
  VECTRON_ASSIGN_OR_RETURN(query->filter, ToFilter(message.filter()));
  if (!message.has_after()) return OkStatus();
  StatusOr<PointId> id = ToPointId(message.after().id());
  if (!id.ok()) return Annotate(id.status(), "after");
  query->after = {.score = message.after().score(), .id = *std::move(id)};
  return OkStatus();
}

}  // namespace

StatusOr<PointId> ToPointId(const v1::PointId& id) {
  if (!id.tenant().empty()) VECTRON_RETURN_IF_ERROR(ValidateTenant(id.tenant()));
  switch (id.id_case()) {
    case v1::PointId::kNumber:
      return PointId(id.number()).WithTenant(id.tenant());
    case v1::PointId::kText: {
      auto uuid = CanonicalUuid(id.text());
      return PointId(uuid.has_value() ? *std::move(uuid) : id.text()).WithTenant(id.tenant());
    }
    case v1::PointId::ID_NOT_SET:
      break;
  }
  return InvalidArgument("the id is missing: set either number or text");
}

StatusOr<std::vector<PointId>> ToPointIds(const RepeatedPtrField<v1::PointId>& ids) {
  std::vector<PointId> values;
  values.reserve(static_cast<size_t>(ids.size()));
  for (int i = 0; i < ids.size(); ++i) {
    VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(PointId)));
    StatusOr<PointId> id = ToPointId(ids[i]);
    if (!id.ok()) return Annotate(id.status(), fmt::format("point {}", i));
    values.push_back(*std::move(id));
  }
  return values;
}

StatusOr<std::vector<Point>> ToPoints(const RepeatedPtrField<v1::Point>& points) {
  std::vector<Point> values;
  values.reserve(static_cast<size_t>(points.size()));
  for (int i = 0; i < points.size(); ++i) {
    const v1::Point& message = points[i];
    const size_t vector_count = static_cast<size_t>(message.vectors_size()) + 1;
    VECTRON_RETURN_IF_ERROR(
        gateway::ChargeDecodedBytes(sizeof(Point) + vector_count * sizeof(NamedVector)));
    Point& point = values.emplace_back();
    StatusOr<PointId> id = ToPointId(message.id());
    if (!id.ok()) return Annotate(id.status(), fmt::format("point {}", i));
    point.id = *std::move(id);
    point.payload = message.payload();
    point.vectors.reserve(static_cast<size_t>(message.vectors_size()) +
                          (message.vector().empty() ? 0 : 1));
    if (!message.vector().empty()) point.vectors.push_back({"", ToFloats(message.vector())});
    for (const v1::NamedVector& vector : message.vectors()) {
      StatusOr<NamedVector> named_vector = ToNamedVector(vector);
      if (!named_vector.ok()) return Annotate(named_vector.status(), fmt::format("point {}", i));
      point.vectors.push_back(*std::move(named_vector));
    }
  }
  return values;
}

namespace {

StatusOr<UpdateMode> ToUpdateMode(v1::UpdateMode mode) {
  switch (mode) {
    case v1::UPDATE_MODE_UNSPECIFIED:
    case v1::UPDATE_MODE_UPSERT:
      return UpdateMode::kUpsert;
    case v1::UPDATE_MODE_INSERT_ONLY:
      return UpdateMode::kInsertOnly;
    case v1::UPDATE_MODE_UPDATE_ONLY:
      return UpdateMode::kUpdateOnly;
    default:
      return InvalidArgument(fmt::format("unknown update mode {}", static_cast<int>(mode)));
  }
}

template <typename Request>
StatusOr<UpsertPoints> ToUpsert(const Request& request) {
  UpsertPoints op;
  VECTRON_ASSIGN_OR_RETURN(op.points, ToPoints(request.points()));
  VECTRON_ASSIGN_OR_RETURN(op.mode, ToUpdateMode(request.mode()));
  VECTRON_ASSIGN_OR_RETURN(op.condition, ToFilter(request.condition()));
  return op;
}

}  // namespace

StatusOr<UpsertPoints> ToUpsertPoints(const v1::StoreVectorRequest& request) {
  return ToUpsert(request);
}

StatusOr<UpsertPoints> ToUpsertPoints(const v1::StoreVectorsRequest& request) {
  return ToUpsert(request);
}

std::vector<PointId> IdsOf(const RepeatedPtrField<v1::Point>& points) {
  std::vector<PointId> ids;
  ids.reserve(static_cast<size_t>(points.size()));
  for (const v1::Point& point : points) ids.push_back(*ToPointId(point.id()));
  return ids;
}

StatusOr<std::vector<PayloadPath>> ToPaths(const RepeatedPtrField<std::string>& texts,
                                           const char* field) {
  std::vector<PayloadPath> paths;
  for (const std::string& text : texts) {
    StatusOr<PayloadPath> path = gateway::DecodePayloadPath(text);
    if (!path.ok()) return Annotate(path.status(), field);
    paths.push_back(*std::move(path));
  }
  return paths;
}

StatusOr<Tenants> ToTenants(const std::string& tenant) {
  if (tenant.empty()) return Tenants();
  VECTRON_RETURN_IF_ERROR(ValidateTenant(tenant));
  return Tenants{tenant};
}

WriteSession ToWriteSession(const v1::WriteSession& session) {
  return {.session = session.session(),
          .sequence = session.sequence(),
          .acked_below = session.acked_below()};
}

Status ParseReadOptions(const v1::ReadOptions& read, gateway::RequestOptions* options) {
  switch (read.consistency()) {
    case v1::CONSISTENCY_UNSPECIFIED:
    case v1::CONSISTENCY_LINEARIZABLE:
      options->consistency = Consistency::kLinearizable;
      break;
    case v1::CONSISTENCY_SESSION:
      options->consistency = Consistency::kSession;
      break;
    case v1::CONSISTENCY_EVENTUAL:
      options->consistency = Consistency::kEventual;
      break;
    default:
      return InvalidArgument(
          fmt::format("unknown consistency {}", static_cast<int>(read.consistency())));
  }
  // The session token lists a log index per shard, for read-your-writes consistency. Limit its
  // size, because the token is scanned once per shard and copied for each stage of a query.
  constexpr int kTokenShardsMax = 65'536;
  if (read.session().shards_size() > kTokenShardsMax) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("the session token has {} shards, the limit is {}",
                                 read.session().shards_size(), kTokenShardsMax));
  }
  for (const v1::SessionToken::Shard& shard : read.session().shards()) {
    options->session.seen.emplace_back(ShardId(shard.shard_id()), LogIndex(shard.log_index()));
  }
  options->tenants.assign(read.tenants().begin(), read.tenants().end());
  return gateway::NormalizeTenants(&options->tenants);
}

StatusOr<std::vector<SearchQuery>> ToQueries(const RepeatedPtrField<v1::Query>& queries) {
  const auto count = static_cast<size_t>(queries.size());
  VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(count * sizeof(SearchQuery)));
  std::vector<SearchQuery> values(count);
  for (int i = 0; i < queries.size(); ++i) {
    const Status status = ConvertSearchQuery(queries[i], &values[static_cast<size_t>(i)]);
    if (!status.ok()) return Annotate(status, fmt::format("query {}", i));
  }
  return values;
}

StatusOr<OrderBy> ToOrderBy(const v1::OrderBy& message) {
  OrderBy order{.is_descending = message.descending()};
  StatusOr<PayloadPath> path = gateway::DecodePayloadPath(message.path());
  if (!path.ok()) return Annotate(path.status(), "path");
  order.path = *std::move(path);
  switch (message.start_from().value_case()) {
    case v1::OrderValue::kInteger:
      order.start_from = message.start_from().integer();
      break;
    case v1::OrderValue::kUnsignedInteger:
      order.start_from = message.start_from().unsigned_integer();
      break;
    case v1::OrderValue::kNumber:
      order.start_from = message.start_from().number();
      break;
    case v1::OrderValue::VALUE_NOT_SET:
      break;
  }
  return order;
}

StatusOr<cluster::CollectionSettings> ToCollectionSettings(const v1::CollectionConfig& message) {
  cluster::CollectionSettings settings{
      .config = {.name = message.name(), .shard_count = message.shard_count()}};
  CollectionConfig& config = settings.config;
  if (message.replication_factor() != 0) config.replication_factor = message.replication_factor();
  config.read_replicas = cluster::FromMessage(message.read_replicas());
  config.is_multitenant = message.multitenant();
  for (const v1::VectorConfig& vector : message.vectors()) {
    StatusOr<VectorConfig> value = ToVectorConfig(vector);
    if (!value.ok()) return Annotate(value.status(), fmt::format("vector '{}'", vector.name()));
    config.vectors.push_back(*std::move(value));
    DeclareAutomaticQuantization(vector, &settings);
  }
  return settings;
}

Status ApplyCollectionChange(const v1::ChangeCollectionRequest& request,
                             cluster::CollectionSettings* settings) {
  if (static_cast<size_t>(std::max(request.add_vectors_size(), request.remove_vectors_size())) >
      kVectorFieldsMax) {
    return InvalidArgument(
        fmt::format("cannot add or remove more than {} vector fields", kVectorFieldsMax));
  }
  const auto& removed = request.remove_vectors();
  for (const std::string& name : removed) RemoveVectorField(name, &settings->config);
  for (const v1::VectorConfig& message : request.add_vectors()) {
    if (std::ranges::contains(removed, message.name())) {
      return InvalidArgument(
          fmt::format("vector field '{}' is both added and removed", message.name()));
    }
    VECTRON_ASSIGN_OR_RETURN(VectorConfig added, ToVectorConfig(message));
    VECTRON_RETURN_IF_ERROR(AddVectorField(std::move(added), &settings->config));
    DeclareAutomaticQuantization(message, settings);
  }
  for (const v1::ChangeCollectionRequest::Vector& change : request.vectors()) {
    VECTRON_RETURN_IF_ERROR(FindVectorConfig(settings->config, change.name()).status());
    for (VectorConfig& vector : settings->config.vectors) {
      if (vector.name != change.name()) continue;
      model::IndexSettings index = vector.index;
      VECTRON_RETURN_IF_ERROR(MergeIndexSettings(change, &index));
      CopyIndexSettings(model::SettingOptions::SEARCH, index, &vector.index);
      if (change.has_idf_weighting()) vector.idf_weighting = change.idf_weighting();
      if (change.has_on_disk()) vector.on_disk = change.on_disk();
      if (vector.is_sparse()) continue;
      CopyIndexSettings(model::SettingOptions::REBUILD, index, &vector.index);
      if (change.quantization() != v1::QUANTIZATION_UNSPECIFIED) {
        VECTRON_ASSIGN_OR_RETURN(vector.quantization, ToQuantization(change.quantization()));
      }
    }
  }
  if (!request.policies().empty()) {
    model::Policies patch;
    const auto read = [&](rest::JsonReader* json) {
      return json->ReadObject(
          [&](std::string_view key) { return rest::ReadPolicy(json, key, &patch); });
    };
    VECTRON_RETURN_IF_ERROR(Annotate(rest::ReadJson(request.policies(), read), "policies"));
    VECTRON_RETURN_IF_ERROR(rest::MergePolicies(patch, settings));
  }
  if (request.has_metadata()) settings->attributes.metadata = request.metadata();
  if (request.has_strict_mode()) settings->attributes.strict_mode.Clear();
  return rest::MergeStrictMode(request.strict_mode(), &settings->attributes.strict_mode);
}

StatusOr<ChangeIdSet> ToIdSetChange(const v1::ChangeIdSetRequest& request) {
  using Request = v1::ChangeIdSetRequest;
  ChangeIdSet change{.name = request.name()};
  const v1::IdList* ids = nullptr;
  switch (request.change_case()) {
    case Request::kReplace:
      ids = &request.replace();
      break;
    case Request::kAdd:
      change.kind = ChangeIdSet::Kind::kAdd;
      ids = &request.add();
      break;
    case Request::kRemove:
      change.kind = ChangeIdSet::Kind::kRemove;
      ids = &request.remove();
      break;
    case Request::kRenameFrom:
      change.kind = ChangeIdSet::Kind::kRename;
      change.source = request.rename_from();
      return change;
    case Request::kDrop:
      if (!request.drop()) break;
      change.kind = ChangeIdSet::Kind::kDelete;
      return change;
    case Request::CHANGE_NOT_SET:
      break;
  }
  if (ids == nullptr) return InvalidArgument("the id set change is missing");
  VECTRON_ASSIGN_OR_RETURN(change.ids, ToPointIds(ids->ids()));
  return change;
}

void FillPointId(const PointId& id, v1::PointId* out) {
  if (id.is_number()) {
    out->set_number(id.number());
  } else {
    out->set_text(std::string(id.text()));
  }
  if (id.has_tenant()) out->set_tenant(std::string(id.tenant()));
}

void FillSessionToken(const SessionToken& token, v1::SessionToken* out) {
  for (const auto& [shard, index] : token.seen) {
    v1::SessionToken::Shard* seen = out->add_shards();
    seen->set_shard_id(shard.value());
    seen->set_log_index(index.value());
  }
}

void FillSearchResponse(gateway::SearchResult result, v1::SearchResponse* out) {
  for (std::vector<ScoredRecord>& hits : result.results) {
    v1::SearchResponse::Result* hit_list = out->add_results();
    for (ScoredRecord& hit : hits) {
      v1::ScoredRecord* point = hit_list->add_points();
      point->set_score(hit.score);
      FillRecordFields(std::move(hit.record), point);
    }
  }
  for (const ShardId shard : result.missing_shards) out->add_missing_shards(shard.value());
  for (const auto& explanation : result.explanations)
    FillExplanation(explanation, out->add_explanations());
  FillSessionToken(result.token, out->mutable_token());
}

void FillRecords(std::vector<Record> records, RepeatedPtrField<v1::Record>* out) {
  out->Reserve(static_cast<int>(records.size()));
  for (Record& record : records) {
    v1::Record* point = out->Add();
    if (record.order_value.has_value())
      FillOrderValue(*record.order_value, point->mutable_order_value());
    FillRecordFields(std::move(record), point);
  }
}

void FillCollection(const cluster::CollectionInfo& info, v1::Collection* out) {
  out->set_id(info.id.value());
  out->set_created_at_ms(info.created_at_ms);
  v1::CollectionConfig* config = out->mutable_config();
  config->set_name(info.config.name);
  config->set_shard_count(info.config.shard_count);
  config->set_multitenant(info.config.is_multitenant);
  config->set_replication_factor(info.config.replication_factor);
  if (info.config.read_replicas != ReadReplicaConfig())
    *config->mutable_read_replicas() = cluster::ToMessage(info.config.read_replicas);
  out->set_metadata(info.attributes.metadata);
  out->set_strict_mode(rest::StrictModeJson(info.attributes.strict_mode));
  if (const model::Policies& policies = info.attributes.policies;
      policies.has_expiry() || policies.has_tenant_limits()) {
    JsonWriter json(out->mutable_policies());
    rest::WriteMessage(policies, &json);
  }
  for (const VectorConfig& vector : info.config.vectors) {
    if (!IsAlternateName(vector.name)) FillVectorConfig(vector, config->add_vectors());
  }
  for (const auto& [field, index] : info.payload_schema) {
    FillPayloadIndex(index, &(*out->mutable_payload_schema())[field]);
  }
  for (const cluster::ShardInfo& shard : info.shards) {
    v1::Shard* message = out->add_shards();
    message->set_id(shard.id.value());
    message->set_hash_first(shard.range.first);
    message->set_hash_last(shard.range.last);
    message->mutable_epoch()->set_version(shard.epoch.version);
    message->mutable_epoch()->set_conf_version(shard.epoch.conf_version);
    for (const cluster::ShardReplica& replica : shard.replicas) {
      v1::Shard::Replica* peer = message->add_replicas();
      peer->set_replica_id(replica.replica.value());
      peer->set_node_id(replica.node.value());
    }
  }
}

void FillFailedShards(const gateway::CollectionInfoWithStats& report,
                      v1::GetCollectionResponse* out) {
  for (const auto& [shard, status] : report.failed_shards) {
    v1::FailedShard* failed = out->add_failed_shards();
    failed->set_shard_id(shard.value());
    failed->set_reason(std::string(ReasonName(ReasonOf(status))));
    failed->set_message(std::string(status.message()));
  }
}

bool HasMixedOutcomes(const gateway::MergedWriteResult& result) {
  return (result.done.empty() ? 0 : 1) + (result.not_done.empty() ? 0 : 1) +
             (result.unknown.empty() ? 0 : 1) >
         1;
}

v1::WriteOutcome ToWriteOutcome(const gateway::MergedWriteResult& result,
                                const std::vector<PointId>& ids, std::string_view tenant) {
  // The outcomes are sent in a gRPC trailer, and all trailers together are limited to 8 KiB. At two
  // bits per point, 16,384 outcomes take 4 KiB, which still fits after base64 encoding.
  constexpr size_t kPackedOutcomesMax = 16'384;
  absl::flat_hash_map<PointId, v1::WriteOutcome::PointOutcome> outcomes;
  outcomes.reserve(ids.size());
  const auto add = [&](const std::vector<PointId>& listed, v1::WriteOutcome::PointOutcome outcome) {
    for (const PointId& id : listed) {
      outcomes.emplace(id, outcome);
      // The credential may supply the tenant, which is then the only one.
      if (id.has_tenant()) outcomes.emplace(id.WithoutTenant(), outcome);
    }
  };
  add(result.done, v1::WriteOutcome::POINT_OUTCOME_DONE);
  add(result.not_done, v1::WriteOutcome::POINT_OUTCOME_NOT_DONE);
  add(result.unknown, v1::WriteOutcome::POINT_OUTCOME_UNKNOWN);
  v1::WriteOutcome message;
  uint64_t counts[4] = {};
  std::string packed((ids.size() + 3) / 4, '\0');
  for (size_t i = 0; i < ids.size(); ++i) {
    const auto it = outcomes.find(ids[i].has_tenant() ? ids[i] : ids[i].WithTenant(tenant));
    const int outcome = it == outcomes.end() ? v1::WriteOutcome::POINT_OUTCOME_UNKNOWN : it->second;
    ++counts[outcome];
    packed[i / 4] = static_cast<char>(packed[i / 4] | (outcome << (2 * (i % 4))));
  }
  message.set_done_count(counts[v1::WriteOutcome::POINT_OUTCOME_DONE]);
  message.set_not_done_count(counts[v1::WriteOutcome::POINT_OUTCOME_NOT_DONE]);
  message.set_unknown_count(counts[v1::WriteOutcome::POINT_OUTCOME_UNKNOWN]);
  if (ids.size() <= kPackedOutcomesMax) message.set_outcomes(std::move(packed));
  return message;
}

void FillError(const Status& status, v1::Error* out) {
  out->set_code(status.raw_code());
  out->set_message(status.message().data(), status.message().size());
  out->set_reason(std::string(ReasonName(ReasonOf(status))));
  for (auto& [key, value] : DetailsOf(status)) (*out->mutable_metadata())[key] = value;
}

}  // namespace vectron::api
