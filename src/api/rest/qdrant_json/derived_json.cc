#include "api/rest/qdrant_json/derived_json.h"

#include <algorithm>

#include "api/rest/qdrant_json/fields.h"
#include "gateway/embedding/model_change.h"
#include "model/derived_vectors.h"

namespace vectron::api::rest {
namespace {

// A credential that is bound to a tenant gets no statistics of the whole collection.
bool HasProgress(const gateway::CollectionInfoWithStats& report) {
  return !report.stats.derived_counts.empty();
}

void WriteDerivedField(const gateway::CollectionInfoWithStats& report, const VectorConfig& field,
                       JsonWriter* json) {
  json->Key("model").Value(field.model).Key("source").Begin('[');
  for (const PayloadPath& path : field.source.fields()) json->Value(path.ToString());
  json->End(']');
  if (!field.source.text_template().empty())
    json->Key("template").Value(field.source.text_template());
  if (!HasProgress(report)) return;
  const cluster::CollectionAttributes& attributes = report.info.attributes;
  const gateway::DerivedProgress progress =
      gateway::ProgressOf(attributes, report.stats, field.name);
  json->Key("embedded_count").Value(progress.embedded_count);
  json->Key("pending_count").Value(progress.pending_count);
  json->Key("textless_count").Value(progress.textless_count);
  json->Key("rejected_count").Value(progress.rejected_count);
  const std::string& error = gateway::BackfillOf(attributes, field.name).error();
  if (!error.empty()) json->Key("error").Value(error);
}

std::string_view StateOf(const model::ModelChange& change, uint64_t lost_count) {
  if (change.has_removed_at_s()) return "kept";
  if (!change.is_filled()) return "filling";
  if (!change.switches()) return "held";
  return lost_count > 0 && !change.accepts_loss() ? "blocked" : "switching";
}

void WriteAlternate(const gateway::CollectionInfoWithStats& report, const VectorConfig& field,
                    JsonWriter* json) {
  const model::ModelChange& change = gateway::ModelChangeOf(report.info.attributes, field.name);
  const uint64_t lost_count = gateway::BackfillOf(report.info.attributes, field.name).lost_count();
  json->Key("alternate").Begin('{').Key("using").Value(field.name);
  json->Key("state").Value(StateOf(change, lost_count)).Key("size").Value(field.dimension);
  WriteDerivedField(report, field, json);
  if (HasProgress(report)) json->Key("lost_count").Value(lost_count);
  if (change.has_removed_at_s()) json->Key("removed_at").Value(change.removed_at_s());
  json->End('}');
}

}  // namespace

Status SourceParser::Read(JsonReader* json, std::string_view key) {
  if (json->TryReadNull()) return OkStatus();
  if (key == "template") return json->ReadString(&template_);
  const auto read_field = [&]() -> Status {
    if (fields_.size() > kSourceFieldsMax) return Finish().status();
    PayloadPath path;
    VECTRON_RETURN_IF_ERROR(ReadPayloadPath(json, &path));
    fields_.push_back(path.ToString());
    return OkStatus();
  };
  if (json->Peek() != JsonReader::Kind::kArray) return read_field();
  VECTRON_RETURN_IF_ERROR(json->ReadArray(read_field));
  return fields_.empty() ? json->Error("expected at least one payload field") : OkStatus();
}

bool HasPendingVectors(const gateway::CollectionInfoWithStats& report) {
  const std::vector<VectorConfig>& fields = report.info.config.vectors;
  return HasProgress(report) && std::any_of(fields.begin(), fields.end(), [&](const auto& field) {
           return field.is_derived() && !IsAlternateName(field.name) &&
                  gateway::ProgressOf(report.info.attributes, report.stats, field.name)
                          .pending_count > 0;
         });
}

void WriteDerivedVectors(const gateway::CollectionInfoWithStats& report, JsonWriter* json) {
  const std::vector<VectorConfig>& fields = report.info.config.vectors;
  if (!HasDerivedFields(fields)) return;
  json->Key("derived_vectors").Begin('{');
  for (const VectorConfig& field : fields) {
    const VectorConfig* const alternate = FindVectorField(fields, AlternateNameOf(field.name));
    if (IsAlternateName(field.name) || (!field.is_derived() && alternate == nullptr)) continue;
    json->Key(field.name).Begin('{');
    if (field.is_derived()) WriteDerivedField(report, field, json);
    if (alternate != nullptr) WriteAlternate(report, *alternate, json);
    json->End('}');
  }
  json->End('}');
}

}  // namespace vectron::api::rest
