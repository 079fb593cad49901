#include "api/rest/qdrant_json/settings_json.h"

#include <fmt/format.h>

#include <utility>

#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/message_json.h"
#include "base/json_object.h"
#include "model/validation.h"

namespace vectron::api::rest {
namespace {

// Maps the older names of settings, which Qdrant still accepts, to the current ones.
std::string_view CurrentNameOf(std::string_view key) {
  if (key == "optimizer_config") return "optimizers_config";
  if (key == "quantization") return "quantization_config";
  const bool has_unit = IsOneOf(key, {"full_scan_threshold_kb", "indexing_threshold_kb",
                                      "max_segment_size_kb", "memmap_threshold_kb"});
  return has_unit ? key.substr(0, key.rfind('_')) : key;
}

Status ReadHnsw(JsonReader* json, model::IndexSettings* hnsw) {
  return json->ReadObject([&](std::string_view key) -> Status {
    VECTRON_RETURN_IF_ERROR(ReadMessageField(json, CurrentNameOf(key), hnsw));
    if (key == "m" && hnsw->has_m()) {
      hnsw->set_m_is_zero(hnsw->m() == 0);
      if (hnsw->m_is_zero()) hnsw->clear_m();
    }
    return OkStatus();
  });
}

// Reads "Auto", "Disabled", or an object with one kind of quantization.
Status ReadQuantizer(JsonReader* json, Declared::Quantizer* quantizer) {
  if (json->Peek() == JsonReader::Kind::kString) {
    std::string text;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
    text == "Auto" ? quantizer->set_automatic(true) : quantizer->set_disabled(true);
    if (text == "Auto" || text == "Disabled") return OkStatus();
    return json->Error(R"(expected an object, "Auto" or "Disabled")");
  }
  int kind_count = 0;
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) {
    if (json->Peek() != JsonReader::Kind::kNull) ++kind_count;
    return ReadMessageField(json, key, quantizer);
  }));
  if (kind_count != 1) return json->Error("expected one of scalar, product, binary and turbo");
  if (quantizer->has_scalar() && !quantizer->scalar().has_type()) {
    return json->Error("'type' is missing");
  }
  if (quantizer->has_product() && !quantizer->product().has_compression()) {
    return json->Error("'compression' is missing");
  }
  return OkStatus();
}

// Reads "hnsw_config" or "quantization_config". `Settings` is Declared or Declared::Field.
template <typename Settings>
Status ReadIndexSetting(JsonReader* json, std::string_view key, Settings* settings) {
  if (key != "hnsw_config" && key != "quantization_config") return json->UnknownField(key);
  if (json->TryReadNull()) return OkStatus();
  return key == "hnsw_config" ? ReadHnsw(json, settings->mutable_hnsw_config())
                              : ReadQuantizer(json, settings->mutable_quantization_config());
}

Status ReadOptimizer(JsonReader* json, Declared::Optimizer* optimizer) {
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key != "max_optimization_threads" || json->Peek() != JsonReader::Kind::kString) {
      return ReadMessageField(json, CurrentNameOf(key), optimizer);
    }
    std::string text;
    VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
    optimizer->set_automatic_threads(true);
    return text == "auto" ? OkStatus() : json->Error("expected an integer or \"auto\"");
  });
}

// Reads "vectors" or "sparse_vectors", and calls read(name, declared field) for each field.
template <typename Read>
Status ReadFieldPatches(JsonReader* json, SettingsPatch* patch, const Read& read) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadObject([&](std::string_view key) -> Status {
    const std::string name(key);
    auto& fields = *patch->declared.mutable_fields();
    if (fields.contains(name)) return json->Error("a vector field is either dense or sparse");
    if (fields.size() == kVectorFieldsMax) {
      return json->Error(fmt::format("more than {} vector fields", kVectorFieldsMax));
    }
    return read(name, &fields[name]);
  });
}

Status ReadParams(JsonReader* json, SettingsPatch* patch) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key == "replication_factor") {
      if (json->TryReadNull()) return OkStatus();
      return ReadUint32(json, 1, kReplicationFactorMax, &patch->replication_factor.emplace());
    }
    if (IsOneOf(key, {"read_replicas", "read_replica_label"})) {
      if (json->TryReadNull()) return OkStatus();
      return key == "read_replicas"
                 ? ReadReadReplicaCount(json, &patch->read_replica_count.emplace())
                 : json->ReadString(&patch->read_replica_label.emplace());
    }
    if (key == "write_consistency_factor") {
      return ReadUint32(json, 1, kReplicationFactorMax, &patch->write_consistency_factor);
    }
    return ReadMessageField(json, key, patch->declared.mutable_params());
  });
}

Status ReadMember(JsonReader* json, std::string_view key, SettingsPatch* patch) {
  if (key == "vectors") {
    return ReadFieldPatches(json, patch, [&](const std::string& name, Declared::Field* field) {
      if (json->TryReadNull()) return OkStatus();
      return json->ReadObject([&](std::string_view member) {
        if (SourceParser::Reads(member)) return patch->sources[name].Read(json, member);
        if (member != "model") return ReadDenseFieldSetting(json, member, field);
        return json->TryReadNull() ? OkStatus() : json->ReadString(&patch->models[name]);
      });
    });
  }
  if (key == "sparse_vectors") {
    return ReadFieldPatches(json, patch, [&](const std::string& name, Declared::Field* field) {
      return ReadSparseField(json, &patch->idf_weighting[name], field);
    });
  }
  if (key == "params") return ReadParams(json, patch);
  if (IsOneOf(key, {"expiry", "tenant_limits"})) return ReadPolicy(json, key, &patch->policies);
  if (key == "metadata") return ReadObjectText(json, &patch->metadata);
  if (key == "strict_mode_config") {
    VECTRON_RETURN_IF_ERROR(ReadObjectText(json, &patch->strict_mode));
    model::StrictMode validated;
    return MergeStrictMode(patch->strict_mode, &validated);
  }
  return ReadCollectionSetting(json, key, &patch->declared);
}

// Rejects the changes that look as if they turned expiry off, but would not.
Status CheckExpiryPatch(const model::Expiry& patch, const model::Expiry& current) {
  constexpr std::string_view kHowToDisable = R"(to turn expiry off, set "expiry" to "Disabled")";
  if (patch.ByteSizeLong() == 0 && IsActive(current))
    return InvalidArgument(fmt::format("the request changes nothing: {}", kHowToDisable));
  const bool clears_one_part = patch.has_ttl_seconds() != patch.has_field() && !HasRule(patch);
  const bool has_other_part =
      patch.has_field() ? current.ttl_seconds() > 0 : !current.field().empty();
  if (!clears_one_part || !has_other_part) return OkStatus();
  return InvalidArgument(
      fmt::format("this would leave a part of the expiry rule, which deletes points: {}; to "
                  "change the rule, set both ttl_seconds and field",
                  kHowToDisable));
}

// Declares which model and which texts the field's vectors come from. It computes none of them
// again.
Status ApplyModelPatch(const SettingsPatch& patch, VectorConfig* field) {
  const VectorConfig before = *field;
  if (patch.models.contains(field->name)) field->model = patch.models.at(field->name);
  if (patch.sources.contains(field->name)) {
    VECTRON_ASSIGN_OR_RETURN(TextSource source, patch.sources.at(field->name).Finish());
    if (!source.empty()) field->source = std::move(source);
  }
  if (!field->is_derived()) return OkStatus();
  if (IsSameModel(before.model, field->model)) field->model = before.model;
  const bool keeps_model = before.model.empty() || before.model == field->model;
  if (keeps_model && (!before.is_derived() || before.source == field->source)) return OkStatus();
  return InvalidArgument(
      fmt::format("another model or source needs new vectors in the field '{}'; to compute them, "
                  "use POST /collections/NAME/model",
                  field->name));
}

}  // namespace

Status ReadCollectionSetting(JsonReader* json, std::string_view key, Declared* collection) {
  key = CurrentNameOf(key);
  if (key == "rescoring_strategy") return ReadMessageField(json, key, collection);
  if (key != "optimizers_config") return ReadIndexSetting(json, key, collection);
  return json->TryReadNull() ? OkStatus()
                             : ReadOptimizer(json, collection->mutable_optimizer_config());
}

Status ReadDenseFieldSetting(JsonReader* json, std::string_view key, Declared::Field* field) {
  if (key == "on_disk" || key == "memory") return ReadMessageField(json, key, field);
  return ReadIndexSetting(json, key, field);
}

Status ReadSparseModifier(JsonReader* json, std::optional<bool>* idf_weighting) {
  if (json->TryReadNull()) return OkStatus();
  std::string modifier;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&modifier));
  *idf_weighting = modifier == "idf";
  return IsOneOf(modifier, {"idf", "none"}) ? OkStatus() : json->Error("expected idf or none");
}

Status ReadSparseField(JsonReader* json, std::optional<bool>* idf_weighting,
                       Declared::Field* field) {
  if (json->TryReadNull()) return OkStatus();
  return json->ReadObject([&](std::string_view key) -> Status {
    if (key == "index") return ReadMessageField(json, key, field);
    return key == "modifier" ? ReadSparseModifier(json, idf_weighting) : json->UnknownField(key);
  });
}

Status ReadReadReplicaCount(JsonReader* json, uint32_t* count) {
  if (json->Peek() != JsonReader::Kind::kString)
    return ReadUint32(json, 0, kReadReplicaCountMax, count);
  std::string text;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
  *count = ReadReplicaConfig::kAll;
  return text == "all" ? OkStatus() : json->Error("expected an integer or \"all\"");
}

Status ReadObjectText(JsonReader* json, std::string* text) {
  if (json->TryReadNull()) return OkStatus();
  if (json->Peek() != JsonReader::Kind::kObject) return json->Error("expected an object");
  std::string_view raw;
  VECTRON_RETURN_IF_ERROR(json->ReadRaw(&raw));
  *text = raw;
  return OkStatus();
}

Status ReadStrictMode(JsonReader* json, model::StrictMode* mode) {
  if (json->TryReadNull()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(json->ReadObject([&](std::string_view key) {
    // Shards do not track the size of their payloads.
    return key == "max_collection_payload_size_bytes"
               ? RejectUnlessNull(json, "max_collection_payload_size_bytes is")
               : ReadMessageField(json, key, mode);
  }));
  return ValidateStrictMode(*mode);
}

Status MergeStrictMode(std::string_view text, model::StrictMode* mode) {
  if (text.empty()) return OkStatus();
  Status status = ValidateJsonObject(text, {.bytes_max = kCollectionAttributesBytesMax});
  if (status.ok())
    status = ReadJson(text, [&](JsonReader* json) { return ReadStrictMode(json, mode); });
  return Annotate(status, "strict_mode_config");
}

std::string StrictModeJson(const model::StrictMode& mode) {
  std::string text;
  JsonWriter json(&text);
  if (mode.ByteSizeLong() > 0) WriteMessage(mode, &json);
  return text;
}

Status ReadPolicy(JsonReader* json, std::string_view key, model::Policies* policies) {
  if (key != "expiry") return ReadMessageField(json, key, policies);
  model::Expiry* const expiry = policies->mutable_expiry();
  if (json->Peek() != JsonReader::Kind::kString) return ReadMessageField(json, key, policies);
  std::string text;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
  expiry->set_ttl_seconds(0);
  expiry->set_field("");
  expiry->set_paused(false);
  return text == "Disabled" ? OkStatus() : json->Error("expected an object or \"Disabled\"");
}

Status MergePolicies(const model::Policies& patch, cluster::CollectionSettings* settings) {
  if (!settings->config.is_multitenant &&
      (patch.has_tenant_limits() || !patch.tenant_overrides().empty())) {
    return InvalidArgument("only a multi-tenant collection can have limits on tenants");
  }
  model::Policies& policies = settings->attributes.policies;
  if (patch.has_expiry())
    VECTRON_RETURN_IF_ERROR(CheckExpiryPatch(patch.expiry(), policies.expiry()));
  policies.MergeFrom(patch);
  if (!patch.expiry().field().empty()) policies.mutable_expiry()->set_reads_numbers(true);
  if (patch.has_expiry() && !HasRule(policies.expiry()) && !policies.expiry().paused())
    policies.clear_expiry();
  return ValidatePolicies(policies);
}

StatusOr<SettingsPatch> ParseSettingsPatch(std::string_view body) {
  SettingsPatch patch;
  int member_count = 0;
  VECTRON_RETURN_IF_ERROR(ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) {
    ++member_count;
    return ReadMember(json, key, &patch);
  }));
  // Clients send null for the settings that they leave unchanged.
  if (member_count > 1 && patch.policies.expiry().ByteSizeLong() == 0)
    patch.policies.clear_expiry();
  return patch;
}

Status ApplySettingsPatch(const SettingsPatch& patch, cluster::CollectionSettings* settings) {
  CollectionConfig* const config = &settings->config;
  for (const auto& field : patch.declared.fields()) {
    const std::string& name = field.first;
    VECTRON_ASSIGN_OR_RETURN(const VectorConfig* vector, FindVectorConfig(*config, name));
    if (vector->is_sparse() == patch.idf_weighting.contains(name)) continue;
    return InvalidArgument(fmt::format("vector field '{}' is {}", name,
                                       vector->is_sparse() ? "sparse" : "not sparse"));
  }
  DeclareSettingsInEffect(settings);
  ApplyDeclaredSettings(patch.declared, settings);
  for (VectorConfig& vector : config->vectors) {
    VECTRON_RETURN_IF_ERROR(ApplyModelPatch(patch, &vector));
    const auto change = patch.idf_weighting.find(vector.name);
    if (change == patch.idf_weighting.end()) continue;
    vector.idf_weighting = change->second.value_or(vector.idf_weighting);
  }
  config->replication_factor = patch.replication_factor.value_or(config->replication_factor);
  if (patch.replication_factor.has_value()) config->is_replication_provisional = false;
  ReadReplicaConfig& read_replicas = config->read_replicas;
  read_replicas = {patch.read_replica_count.value_or(read_replicas.count),
                   patch.read_replica_label.value_or(read_replicas.label)};
  VECTRON_RETURN_IF_ERROR(
      CheckWriteConsistency(patch.write_consistency_factor, config->replication_factor));
  cluster::CollectionAttributes& attributes = settings->attributes;
  if (!patch.metadata.empty()) {
    VECTRON_ASSIGN_OR_RETURN(attributes.metadata,
                             MergeJsonObjects(attributes.metadata, patch.metadata));
    if (attributes.metadata == "{}") attributes.metadata.clear();
  }
  VECTRON_RETURN_IF_ERROR(MergePolicies(patch.policies, settings));
  return MergeStrictMode(patch.strict_mode, &attributes.strict_mode);
}

Status CheckWriteConsistency(uint32_t write_consistency_factor, uint32_t replication_factor) {
  const uint32_t majority = MajorityOf(replication_factor);
  if (write_consistency_factor <= majority) return OkStatus();
  return MakeError(
      Reason::kUnsupported,
      fmt::format("write_consistency_factor {} is not supported: a write is acknowledged by a "
                  "majority, which is {} of {} replicas",
                  write_consistency_factor, majority, replication_factor));
}

}  // namespace vectron::api::rest
