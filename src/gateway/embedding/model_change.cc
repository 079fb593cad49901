#include "gateway/embedding/model_change.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "model/derived_vectors.h"
#include "model/validation.h"

namespace vectron::gateway {
namespace {

template <typename Map>
const typename Map::mapped_type& FindOrDefault(const Map& map, const std::string& key) {
  const auto found = map.find(key);
  return found != map.end() ? found->second : Map::mapped_type::default_instance();
}

StatusOr<VectorConfig> FindMainField(const CollectionConfig& config, const std::string& name) {
  VECTRON_ASSIGN_OR_RETURN(const VectorConfig* const field, FindVectorConfig(config, name));
  if (field->kind == VectorKind::kDense && !IsAlternateName(name)) return *field;
  return InvalidArgument(fmt::format("vector field '{}' cannot have an embedding model", name));
}

}  // namespace

Status StartModelChange(const std::string& name, const ModelChangeRequest& request,
                        cluster::CollectionSettings* settings) {
  std::vector<VectorConfig>& fields = settings->config.vectors;
  VECTRON_ASSIGN_OR_RETURN(const VectorConfig main, FindMainField(settings->config, name));
  VectorConfig next = main;
  next.name = AlternateNameOf(name);
  next.model = request.model;
  next.metric = request.metric.value_or(main.metric);
  next.dimension = request.dimension;
  if (!request.source.empty()) next.source = request.source;
  if (!next.is_derived()) {
    return InvalidArgument(fmt::format(
        "vector field '{}' has no 'source' yet: name the payload fields that have its text", name));
  }
  if (request.keep_seconds > 0 && !main.is_derived()) {
    return InvalidArgument(fmt::format(
        "the vectors of field '{}' cannot be kept up to date, because it has no 'source'; give it "
        "one before you change its model",
        name));
  }
  const auto is_requested = [&](const VectorConfig& field) {
    return IsSameModel(field.model, next.model) && field.source == next.source &&
           field.metric == next.metric &&
           (next.dimension == 0 || field.dimension == next.dimension);
  };
  if (is_requested(main)) {
    return InvalidArgument(
        fmt::format("vector field '{}' already has this model and this source", name));
  }
  if (const VectorConfig* const alternate = FindVectorField(fields, next.name)) {
    if (!is_requested(*alternate)) {
      return InvalidArgument(
          fmt::format("vector field '{}' also has vectors of the model '{}'; cancel that first",
                      name, alternate->model));
    }
  } else {
    auto& declared = *settings->attributes.declared.mutable_fields();
    const model::DeclaredSettings::Field index_settings = FindOrDefault(declared, name);
    declared[next.name] = index_settings;
    fields.push_back(next);
  }
  model::ModelChange& change = (*settings->attributes.policies.mutable_model_changes())[next.name];
  change.set_switches(!request.holds);
  change.set_keep_seconds(request.keep_seconds);
  change.clear_removed_at_s();
  return OkStatus();
}

Status RequestSwitch(const std::string& name, std::string_view model, bool accepts_loss,
                     cluster::CollectionSettings* settings) {
  VECTRON_ASSIGN_OR_RETURN(const VectorConfig main, FindMainField(settings->config, name));
  const std::string alternate = AlternateNameOf(name);
  const VectorConfig* const other = FindVectorField(settings->config.vectors, alternate);
  if (other == nullptr || (!model.empty() && !IsSameModel(other->model, model))) {
    if (!model.empty() && IsSameModel(main.model, model)) return OkStatus();
    return InvalidArgument(fmt::format("vector field '{}' has no {} to switch to", name,
                                       other == nullptr ? "other model" : "such model"));
  }
  model::ModelChange& change = (*settings->attributes.policies.mutable_model_changes())[alternate];
  change.set_switches(true);
  change.set_accepts_loss(accepts_loss);
  change.clear_removed_at_s();
  return OkStatus();
}

Status CancelModelChange(const std::string& name, cluster::CollectionSettings* settings) {
  VECTRON_RETURN_IF_ERROR(FindMainField(settings->config, name).status());
  RemoveVectorField(AlternateNameOf(name), &settings->config);
  return OkStatus();
}

void SwitchModels(const std::string& name, int64_t now_s, cluster::CollectionSettings* settings) {
  const std::string alternate_name = AlternateNameOf(name);
  const auto find = [&](const std::string& wanted) -> VectorConfig& {
    std::vector<VectorConfig>& fields = settings->config.vectors;
    return *std::find_if(fields.begin(), fields.end(),
                         [&](const VectorConfig& field) { return field.name == wanted; });
  };
  VectorConfig& main = find(name);
  VectorConfig& alternate = find(alternate_name);
  std::swap(main, alternate);
  std::swap(main.name, alternate.name);
  const auto swap_entries = [&](auto* map) {
    const auto of_main = FindOrDefault(*map, name);
    const auto of_alternate = FindOrDefault(*map, alternate_name);
    (*map)[name] = of_alternate;
    (*map)[alternate_name] = of_main;
  };
  model::Policies& policies = settings->attributes.policies;
  swap_entries(settings->attributes.declared.mutable_fields());
  swap_entries(policies.mutable_backfill()->mutable_fields());
  model::ModelChange& change = (*policies.mutable_model_changes())[alternate_name];
  if (change.keep_seconds() == 0 || !alternate.is_derived())
    return RemoveVectorField(alternate_name, &settings->config);
  change.clear_switches();
  change.clear_accepts_loss();
  change.set_removed_at_s(now_s + static_cast<int64_t>(change.keep_seconds()));
}

void CopyChangesToAlternates(const cluster::CollectionSettings& from,
                             cluster::CollectionSettings* to) {
  auto& declared = *to->attributes.declared.mutable_fields();
  for (VectorConfig& alternate : to->config.vectors) {
    if (!IsAlternateName(alternate.name)) continue;
    const VectorConfig* const old = FindCounterpart(from.config.vectors, alternate.name);
    const VectorConfig* const main = FindCounterpart(to->config.vectors, alternate.name);
    if (old == nullptr || main == nullptr || !IsSameVectorSpace(*old, *main)) continue;
    const model::DeclaredSettings::Field settings = FindOrDefault(declared, main->name);
    const auto& old_settings = FindOrDefault(from.attributes.declared.fields(), old->name);
    if (*old == *main && settings.SerializeAsString() == old_settings.SerializeAsString()) continue;
    alternate = WithIndexSettings(alternate, *main);
    alternate.index = main->index;
    declared[alternate.name] = settings;
  }
}

const model::ModelChange& ModelChangeOf(const cluster::CollectionAttributes& attributes,
                                        const std::string& field) {
  return FindOrDefault(attributes.policies.model_changes(), field);
}

const model::Backfill::Field& BackfillOf(const cluster::CollectionAttributes& attributes,
                                         const std::string& field) {
  return FindOrDefault(attributes.policies.backfill().fields(), field);
}

ShardStats WithoutAlternates(const CollectionConfig& config, ShardStats stats) {
  for (const DerivedCount& count : stats.derived_counts) {
    const VectorConfig* const field = FindVectorField(config.vectors, count.field);
    if (field == nullptr || !IsAlternateName(field->name)) continue;
    stats.vector_bytes -=
        std::min(stats.vector_bytes, count.count * field->dimension * BytesPerValue(*field));
  }
  return stats;
}

DerivedProgress ProgressOf(const cluster::CollectionAttributes& attributes, const ShardStats& stats,
                           const std::string& field) {
  DerivedProgress progress;
  for (const DerivedCount& count : stats.derived_counts)
    progress.embedded_count += count.field == field ? count.count : 0;
  const model::Backfill::Field& found = BackfillOf(attributes, field);
  const uint64_t missing = stats.point_count - std::min(stats.point_count, progress.embedded_count);
  progress.textless_count = std::min(found.textless_count(), missing);
  progress.rejected_count = std::min(found.rejected_count(), missing - progress.textless_count);
  progress.pending_count = missing - progress.textless_count - progress.rejected_count;
  return progress;
}

}  // namespace vectron::gateway
