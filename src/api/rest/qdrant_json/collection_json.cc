#include "api/rest/qdrant_json/collection_json.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>
#include <vector>

#include "api/rest/qdrant_json/declared_settings.h"
#include "api/rest/qdrant_json/derived_json.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/json_reader.h"
#include "api/rest/qdrant_json/message_json.h"
#include "api/rest/qdrant_json/payload_index_json.h"
#include "api/rest/qdrant_json/settings_json.h"
#include "base/string_map.h"
#include "model/derived_vectors.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {
namespace {

// Indexed by Datatype.
constexpr std::string_view kDatatypeNames[] = {"float32", "float16", "uint8"};

Status ReadDatatype(JsonReader* json, VectorSettings* vector) {
  if (json->TryReadNull()) return OkStatus();
  std::string name;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
  if (IsOneOf(name, {"turbo4", "turbo8", "turbo16"})) {
    if (name == "turbo4") vector->declared.set_is_turbo4(true);
    if (name == "turbo8") vector->declared.set_is_turbo8(true);
    if (name == "turbo16") vector->declared.set_is_turbo16(true);
    return OkStatus();
  }
  const auto* found = std::find(std::begin(kDatatypeNames), std::end(kDatatypeNames), name);
  if (found == std::end(kDatatypeNames)) {
    return json->Unsupported(
        "the supported datatypes are float32, float16, uint8, turbo4, turbo8 and turbo16");
  }
  vector->config.datatype = static_cast<Datatype>(found - kDatatypeNames);
  return OkStatus();
}

// Reads a "multivector_config": {"comparator":"max_sim"}.
Status ReadComparator(JsonReader* json, VectorConfig* config) {
  if (json->TryReadNull()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key != "comparator") return json->UnknownField(key);
    std::string comparator;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&comparator));
    config->kind = VectorKind::kMulti;
    return comparator == "max_sim" ? OkStatus() : json->Error("the only comparator is max_sim");
  }));
  return config->is_multi() ? OkStatus() : json->Error("the 'comparator' is missing");
}

// Parses the settings of a vector field, one JSON member per call. This lets it handle both the
// unnamed field, whose settings are directly in "vectors", and a named field.
class VectorSettingsParser {
 public:
  explicit VectorSettingsParser(VectorSettings* vector) : vector_(vector) {}

  Status Read(JsonReader* json, std::string_view key) {
    if (key == "size") {
      has_size_ = true;
      return ReadUint32(json, 1, kDimensionMax, &vector_->config.dimension);
    }
    if (key == "distance") {
      has_distance_ = true;
      return ReadDistance(json, &vector_->config.metric);
    }
    if (key == "model")
      return json->TryReadNull() ? OkStatus() : json->ReadString(&vector_->config.model);
    if (SourceParser::Reads(key)) return source_.Read(json, key);
    if (key == "datatype") return ReadDatatype(json, vector_);
    if (key == "multivector_config") return ReadComparator(json, &vector_->config);
    return ReadDenseFieldSetting(json, key, &vector_->declared);
  }

  Status Finish(JsonReader* json) {
    VECTRON_ASSIGN_OR_RETURN(vector_->config.source, source_.Finish());
    if (vector_->config.is_derived() && vector_->config.model.empty())
      return json->Error("a 'source' needs a 'model'");
    if (!vector_->config.model.empty()) {
      // If the size is missing, the gateway asks the model.
      if (!has_distance_) vector_->config.metric = Metric::kCosine;
      return OkStatus();
    }
    if (!has_size_) return json->Error("'size' is missing");
    return has_distance_ ? OkStatus() : json->Error("'distance' is missing");
  }

 private:
  VectorSettings* const vector_;
  SourceParser source_;
  bool has_size_ = false;
  bool has_distance_ = false;
};

// Returns true if `name`, the first member of "vectors", is a setting of the unnamed vector field
// rather than the name of a vector field.
bool IsUnnamedVectorSetting(JsonReader* json, std::string_view name) {
  return json->Peek() != JsonReader::Kind::kObject ||
         IsOneOf(name, {"hnsw_config", "quantization_config", "multivector_config"});
}

// Reads "vectors": {"size":..., "distance":...} or {NAME:{"size":..., "distance":...}, ...}.
Status ReadVectors(JsonReader* json, std::vector<VectorSettings>* vectors, Declared* declared) {
  if (json->TryReadNull()) return OkStatus();
  // Prevent reallocation, because the parser below keeps a pointer into `vectors`.
  vectors->reserve(kVectorFieldsMax);
  std::optional<VectorSettingsParser> unnamed;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view name) -> Status {
    if (vectors->empty() && IsUnnamedVectorSetting(json, name))
      unnamed.emplace(&vectors->emplace_back());
    if (unnamed.has_value()) return unnamed->Read(json, name);
    if (vectors->size() >= kVectorFieldsMax) {
      return json->Error(fmt::format("more than {} vector fields", kVectorFieldsMax));
    }
    VectorSettings& vector = vectors->emplace_back();
    vector.config.name = name;
    VectorSettingsParser fields(&vector);
    VECTRON_RETURN_IF_ERROR(
        json->ReadObject([&](std::string_view key) { return fields.Read(json, key); }));
    return fields.Finish(json);
  }));
  declared->set_vectors_are_named(!unnamed.has_value());
  return unnamed.has_value() ? unnamed->Finish(json) : OkStatus();
}

// Reads "sparse_vectors": {NAME:{"modifier":"idf"}, ...}.
Status ReadSparseVectors(JsonReader* json, std::vector<VectorSettings>* vectors) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadObject([&](std::string_view name) -> Status {
    if (vectors->size() >= kVectorFieldsMax) {
      return json->Error(fmt::format("more than {} vector fields", kVectorFieldsMax));
    }
    if (name.empty()) return json->ValidationError("Sparse vector name cannot be empty");
    VectorConfig& config = vectors->emplace_back().config;
    config.name = name;
    config.metric = Metric::kDot;
    config.kind = VectorKind::kSparse;
    std::optional<bool> idf_weighting;
    VECTRON_RETURN_IF_ERROR(ReadSparseField(json, &idf_weighting, &vectors->back().declared));
    config.idf_weighting = idf_weighting.value_or(false);
    return OkStatus();
  });
}

// Reads the settings of a sparse vector field that is added to an existing collection:
// {"modifier":"idf","datatype":"float32"}. Sparse values are always stored as 32-bit floats.
Status ReadNewSparseVectorField(JsonReader* json, VectorSettings* vector) {
  vector->config.metric = Metric::kDot;
  vector->config.kind = VectorKind::kSparse;
  std::optional<bool> idf_weighting;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) -> Status {
    if (key == "modifier") return ReadSparseModifier(json, &idf_weighting);
    if (key != "datatype") return json->UnknownField(key);
    return json->TryReadNull() ? OkStatus()
                               : ReadMessageField(json, key, vector->declared.mutable_index());
  }));
  vector->config.idf_weighting = idf_weighting.value_or(false);
  return OkStatus();
}

Status ReadShardingMethod(JsonReader* json, CollectionConfig* config) {
  if (json->TryReadNull()) return OkStatus();
  std::string method;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&method));
  config->is_multitenant = method == "custom";
  return IsOneOf(method, {"auto", "custom"}) ? OkStatus() : json->Error("expected auto or custom");
}

struct CreateRequest {
  CollectionConfig config;
  std::vector<VectorSettings> vectors;
  std::vector<VectorSettings> sparse_vectors;
  Declared declared;
  uint32_t write_consistency_factor = 1;
  cluster::CollectionAttributes attributes;
  model::Policies policies;
};

Status ReadMember(JsonReader* json, std::string_view key, CreateRequest* request) {
  if (key == "vectors") return ReadVectors(json, &request->vectors, &request->declared);
  if (key == "shard_number") {
    return ReadUint32(json, 1, kShardCountMax, &request->config.shard_count);
  }
  if (key == "replication_factor") {
    return ReadUint32(json, 1, kReplicationFactorMax, &request->config.replication_factor);
  }
  if (IsOneOf(key, {"read_replicas", "read_replica_label"})) {
    if (json->TryReadNull()) return OkStatus();
    ReadReplicaConfig& config = request->config.read_replicas;
    return key == "read_replicas" ? ReadReadReplicaCount(json, &config.count)
                                  : json->ReadString(&config.label);
  }
  if (key == "write_consistency_factor") {
    return ReadUint32(json, 1, kReplicationFactorMax, &request->write_consistency_factor);
  }
  if (key == "sharding_method") return ReadShardingMethod(json, &request->config);
  if (IsOneOf(key, {"expiry", "tenant_limits"})) return ReadPolicy(json, key, &request->policies);
  if (IsOneOf(key, {"on_disk_payload", "payload", "id_tracker"})) {
    return ReadMessageField(json, key, request->declared.mutable_params());
  }
  if (key == "wal_config") return ReadMessageField(json, key, &request->declared);
  if (key == "sparse_vectors") return ReadSparseVectors(json, &request->sparse_vectors);
  if (key == "init_from") return RejectUnlessNull(json, "copying a collection is");
  if (key == "strict_mode_config") return ReadStrictMode(json, &request->attributes.strict_mode);
  if (key == "metadata") return ReadObjectText(json, &request->attributes.metadata);
  // Some clients repeat the name from the URL.
  if (IsOneOf(key, {"name", "collection_name"})) return SkipIgnoredValue(json);
  return ReadCollectionSetting(json, key, &request->declared);
}

std::string_view DistanceName(Metric metric) {
  switch (metric) {
    case Metric::kCosine:
      return "Cosine";
    case Metric::kDot:
      return "Dot";
    case Metric::kL2:
      return "Euclid";
    case Metric::kManhattan:
      return "Manhattan";
  }
  return "Euclid";
}

void WriteVectorParams(const VectorConfig& vector, const Declared& shown, JsonWriter* json) {
  const Declared::Field& own = shown.fields().at(vector.name);
  json->Begin('{');
  if (!vector.is_sparse()) {
    json->Key("size").Value(vector.dimension).Key("distance").Value(DistanceName(vector.metric));
  }
  if (vector.idf_weighting) json->Key("modifier").Value("idf");
  WriteMessageFields(own, json);
  if (vector.datatype != Datatype::kFloat32) {
    json->Key("datatype").Value(kDatatypeNames[static_cast<size_t>(vector.datatype)]);
  } else if (own.is_turbo4() || own.is_turbo8() || own.is_turbo16()) {
    json->Key("datatype")
        .Value(own.is_turbo4()   ? "turbo4"
               : own.is_turbo8() ? "turbo8"
                                 : "turbo16");
  }
  if (vector.is_multi()) {
    json->Key("multivector_config").Begin('{').Key("comparator").Value("max_sim").End('}');
  }
  json->End('}');
}

void WriteNamedVectors(const std::vector<VectorConfig>& vectors, const Declared& shown,
                       JsonWriter* json) {
  json->Begin('{');
  for (const VectorConfig& vector : vectors)
    WriteVectorParams(vector, shown, &json->Key(vector.name));
  json->End('}');
}

void WriteParams(const cluster::CollectionInfo& info, const Declared& shown, JsonWriter* json) {
  std::vector<VectorConfig> dense;
  std::vector<VectorConfig> sparse;
  for (const VectorConfig& vector : info.config.vectors) {
    if (!IsAlternateName(vector.name)) (vector.is_sparse() ? sparse : dense).push_back(vector);
  }
  json->Key("params").Begin('{').Key("vectors");
  if (dense.size() == 1 && dense[0].name.empty() && !shown.vectors_are_named()) {
    WriteVectorParams(dense[0], shown, json);
  } else {
    WriteNamedVectors(dense, shown, json);
  }
  if (!sparse.empty()) WriteNamedVectors(sparse, shown, &json->Key("sparse_vectors"));
  json->Key("shard_number").Value(info.shards.size());
  if (info.config.is_multitenant) json->Key("sharding_method").Value("custom");
  json->Key("replication_factor").Value(info.config.replication_factor);
  json->Key("write_consistency_factor").Value(MajorityOf(info.config.replication_factor));
  const ReadReplicaConfig& read_replicas = info.config.read_replicas;
  if (read_replicas.count == ReadReplicaConfig::kAll) {
    json->Key("read_replicas").Value("all");
  } else if (read_replicas.count > 0) {
    json->Key("read_replicas").Value(read_replicas.count);
  }
  if (!read_replicas.label.empty()) json->Key("read_replica_label").Value(read_replicas.label);
  WriteMessageFields(shown.params(), json);
  json->End('}');
}

// The models are not in "params", because Qdrant's clients reject unknown settings of a vector
// field.
void WriteEmbeddingModels(const CollectionConfig& config, JsonWriter* json) {
  const auto has_model = [](const VectorConfig& vector) {
    return !vector.model.empty() && !IsAlternateName(vector.name);
  };
  if (std::none_of(config.vectors.begin(), config.vectors.end(), has_model)) return;
  json->Key("embedding_models").Begin('{');
  for (const VectorConfig& vector : config.vectors) {
    if (has_model(vector)) json->Key(vector.name).Value(vector.model);
  }
  json->End('}');
}

// Writes which codes the graphs of a dense field use, and why.
void WriteCodes(const VectorConfig& field, const ShardStats& stats, JsonWriter* json) {
  const auto write = [json](uint32_t bits, std::string_view reason) {
    json->Key("codes").Begin('{').Key("bits").Value(bits).Key("reason").Value(reason).End('}');
  };
  for (const FieldCodes& codes : stats.codes) {
    if (codes.field == field.name) return write(codes.bits, codes.reason);
  }
  const std::vector<std::string>& lists = stats.ivf_fields;
  if (field.quantization != Quantization::kAuto && !std::ranges::contains(lists, field.name)) {
    write(BitsPerDimension(GraphQuantizationOf(field)), "configured");
  }
}

void WriteConfig(const cluster::CollectionInfo& info, JsonWriter* json) {
  Declared shown = ReportedSettings({info.config, info.attributes});
  json->Key("config").Begin('{');
  WriteParams(info, shown, json);
  WriteEmbeddingModels(info.config, json);
  shown.clear_params();
  const bool is_quantized = !shown.quantization_config().has_disabled();
  if (!is_quantized) shown.clear_quantization_config();
  WriteMessageFields(shown, json);
  // Clients expect a null quantization_config if quantization is disabled, but in a create request
  // null selects the default quantization. The extra "quantization" member keeps quantization
  // disabled if this config is reused to create a collection.
  if (!shown.has_quantization_config()) json->Key("quantization_config").Null();
  if (!is_quantized) json->Key("quantization").Value("Disabled");
  const std::string strict_mode = StrictModeJson(info.attributes.strict_mode);
  if (!strict_mode.empty()) json->Key("strict_mode_config").Raw(strict_mode);
  WriteMessageFields(info.attributes.policies, json);
  if (!info.attributes.metadata.empty()) json->Key("metadata").Raw(info.attributes.metadata);
  json->End('}');
}

}  // namespace

Status ReadDistance(JsonReader* json, Metric* metric) {
  std::string name;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
  if (name == "Cosine") {
    *metric = Metric::kCosine;
  } else if (name == "Dot") {
    *metric = Metric::kDot;
  } else if (name == "Euclid") {
    *metric = Metric::kL2;
  } else if (name == "Manhattan") {
    *metric = Metric::kManhattan;
  } else {
    return json->Error("expected Cosine, Dot, Euclid or Manhattan");
  }
  return OkStatus();
}

StatusOr<cluster::CollectionSettings> ParseCreateCollection(std::string name,
                                                            std::string_view body) {
  CreateRequest request;
  VECTRON_RETURN_IF_ERROR(ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) {
    return ReadMember(json, key, &request);
  }));
  for (VectorSettings& sparse : request.sparse_vectors) {
    if (std::any_of(request.vectors.begin(), request.vectors.end(),
                    [&](const auto& vector) { return vector.config.name == sparse.config.name; })) {
      return InvalidArgument(
          fmt::format("Dense and sparse vector names must be unique - duplicate found with '{}'",
                      sparse.config.name));
    }
    request.vectors.push_back(std::move(sparse));
  }
  CollectionConfig& config = request.config;
  // An omitted replication factor is 0, and the cluster chooses it later. Assume the minimum of 1.
  VECTRON_RETURN_IF_ERROR(CheckWriteConsistency(request.write_consistency_factor,
                                                std::max(config.replication_factor, 1u)));
  config.name = std::move(name);
  for (VectorSettings& vector : request.vectors) {
    (*request.declared.mutable_fields())[vector.config.name] = std::move(vector.declared);
    config.vectors.push_back(WithDefaultQuantization(std::move(vector.config)));
  }
  cluster::CollectionSettings settings{std::move(config), std::move(request.attributes)};
  ApplyDeclaredSettings(request.declared, &settings);
  VECTRON_RETURN_IF_ERROR(MergePolicies(request.policies, &settings));
  return settings;
}

StatusOr<VectorSettings> ParseCreateVectorField(std::string name, std::string_view body) {
  VectorSettings vector;
  vector.config.name = std::move(name);
  int kind_count = 0;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (!IsOneOf(key, {"dense", "sparse"})) return json->UnknownField(key);
        ++kind_count;
        if (key == "sparse") return ReadNewSparseVectorField(json, &vector);
        VectorSettingsParser fields(&vector);
        VECTRON_RETURN_IF_ERROR(
            json->ReadObject([&](std::string_view field) { return fields.Read(json, field); }));
        return fields.Finish(json);
      }));
  if (kind_count != 1) return InvalidArgument("expected exactly one of 'dense' and 'sparse'");
  return vector;
}

Status ApplyCreateVectorField(const VectorSettings& vector, cluster::CollectionSettings* settings) {
  const std::string& name = vector.config.name;
  const CollectionConfig before = settings->config;
  DeclareSettingsInEffect(settings);
  VECTRON_RETURN_IF_ERROR(
      AddVectorField(WithDefaultQuantization(vector.config), &settings->config));
  Declared patch;
  (*patch.mutable_fields())[name] = vector.declared;
  ApplyDeclaredSettings(patch, settings);
  if (FindVectorField(before.vectors, name) == nullptr || settings->config == before) {
    return OkStatus();
  }
  return InvalidArgument(
      fmt::format("vector field '{}' already exists with different index settings", name));
}

std::string WriteCollectionInfo(const gateway::CollectionInfoWithStats& report,
                                const IndexedPointCounts& counts) {
  std::string out;
  JsonWriter json(&out);
  const ShardStats& stats = report.stats;
  json.Begin('{').Key("status");
  if (report.failed_shards.empty()) {
    const bool is_indexed = stats.unindexed_vector_count == 0 && stats.unindexed_payload_count == 0;
    json.Value(is_indexed && !HasPendingVectors(report) ? "green" : "yellow");
    json.Key("optimizer_status").Value("ok");
  } else {
    const auto& [shard, status] = report.failed_shards.front();
    const std::string error_message =
        fmt::format("shard {} cannot serve: {}", shard.value(), std::string(status.message()));
    json.Value("red").Key("optimizer_status").Begin('{').Key("error").Value(error_message).End('}');
  }
  json.Key("indexed_vectors_count").Value(stats.indexed_vector_count);
  if (stats.unindexed_payload_count > 0)
    json.Key("unindexed_payloads_count").Value(stats.unindexed_payload_count);
  json.Key("points_count").Value(stats.point_count);
  json.Key("segments_count").Value(report.info.shards.size());
  json.Key("vector_indexes").Begin('{');
  for (const VectorConfig& field : report.info.config.vectors) {
    if (field.kind != VectorKind::kDense || IsAlternateName(field.name)) continue;
    const auto count = static_cast<uint64_t>(
        std::count(stats.ivf_fields.begin(), stats.ivf_fields.end(), field.name));
    json.Key(field.name).Begin('{').Key("kind").Value(count > 0 ? "ivf" : "hnsw");
    json.Key("reason").Value(IndexReasonOf(field, count > 0));
    json.Key("ivf_shards_count").Value(count);
    WriteCodes(field, stats, &json);
    json.End('}');
  }
  json.End('}');
  WriteDerivedVectors(report, &json);
  WriteConfig(report.info, &json);
  json.Key("payload_schema").Begin('{');
  for (const auto& [field, index] : report.info.payload_schema) {
    json.Key(field);
    const auto count = counts.find(field);
    WritePayloadIndex(index, count == counts.end() ? 0 : count->second, &json);
  }
  json.End('}').End('}');
  return out;
}

}  // namespace vectron::api::rest
