#include "shard/store/schema.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <functional>

#include "model/derived_vectors.h"

namespace vectron::shard {
namespace {

Status CheckIndices(const VectorConfig& config, const NamedVector& vector) {
  if (!config.is_sparse()) {
    if (vector.indices.empty()) return OkStatus();
    return InvalidArgument(
        fmt::format("vector \"{}\" is dense and cannot have indices", config.name));
  }
  const std::vector<uint32_t>& indices = vector.indices;
  if (indices.size() != vector.values.size()) {
    return InvalidArgument(fmt::format("vector \"{}\" has {} indices and {} values", config.name,
                                       indices.size(), vector.values.size()));
  }
  // Indices must be strictly increasing.
  if (std::adjacent_find(indices.begin(), indices.end(), std::greater_equal<>()) == indices.end()) {
    return OkStatus();
  }
  return InvalidArgument(
      fmt::format("vector \"{}\" has duplicate or unsorted indices", config.name));
}

Status CheckVector(const VectorConfig& config, const NamedVector& vector) {
  VECTRON_RETURN_IF_ERROR(CheckIndices(config, vector));
  const std::vector<float>& values = vector.values;
  const bool has_valid_size = config.is_multi()
                                  ? !values.empty() && values.size() % config.dimension == 0
                                  : config.is_sparse() || values.size() == config.dimension;
  if (!has_valid_size) {
    return InvalidArgument(fmt::format("vector \"{}\" has {} dimensions, not {}", config.name,
                                       values.size(), config.dimension));
  }
  bool finite = true;
  for (const float value : values) finite = finite && std::isfinite(value);
  if (!finite) {
    return InvalidArgument(
        fmt::format("vector \"{}\" has a value that is not finite", config.name));
  }
  return OkStatus();
}

}  // namespace

uint16_t Schema::LiveMask(uint16_t mask, uint64_t version) const {
  for (size_t field_number = 0; field_number < field_states_.size(); ++field_number) {
    if (version < field_states_[field_number].changed_at_index)
      mask &= static_cast<uint16_t>(~(1u << field_number));
  }
  return mask;
}

bool Schema::HasSameFieldAt(const Schema& next, size_t field_number) const {
  if (field_number >= size() || field_number >= next.size()) return false;
  FieldNumberState state = next.field_state(field_number);
  VectorConfig field = next.vector(field_number);
  state.first_name = field_state(field_number).first_name;
  if (field.is_derived()) {
    field.name = vector(field_number).name;
    field.source = vector(field_number).source;
  }
  return state == field_state(field_number) && IsSameVectorSpace(vector(field_number), field);
}

std::string_view Schema::FirstNameOf(std::string_view name) const {
  for (size_t field_number = 0; field_number < field_states_.size(); ++field_number) {
    const std::optional<std::string>& first_name = field_states_[field_number].first_name;
    if (first_name.has_value() && vectors_[field_number].name == name) return *first_name;
  }
  return name;
}

std::optional<size_t> Schema::Find(std::string_view name) const {
  for (size_t field_number = 0; field_number < vectors_.size(); ++field_number) {
    if (vectors_[field_number].name == name && !field_state(field_number).is_vacant)
      return field_number;
  }
  return std::nullopt;
}

StatusOr<size_t> Schema::Require(std::string_view name) const {
  const std::optional<size_t> field_number = Find(name);
  if (field_number.has_value()) return *field_number;
  std::string names;
  for (const VectorConfig& config : vectors_) {
    if (!Find(config.name).has_value()) continue;  // Skip vector fields that were removed.
    names += fmt::format("{}\"{}\"", names.empty() ? "" : ", ", config.name);
  }
  return InvalidArgument(
      fmt::format("there is no vector field \"{}\"; available vector fields: {}", name, names));
}

Status Schema::Check(const Point& point) const {
  for (size_t i = 0; i < point.vectors.size(); ++i) {
    const NamedVector& vector = point.vectors[i];
    if (IsDerivedVector(vector)) {
      const VectorConfig any{.dimension = static_cast<uint32_t>(vector.values.size())};
      VECTRON_RETURN_IF_ERROR(CheckVector(any, vector));
      continue;
    }
    VECTRON_ASSIGN_OR_RETURN(const size_t field_number, Require(vector.name));
    VECTRON_RETURN_IF_ERROR(CheckVector(vectors_[field_number], vector));
    for (size_t j = 0; j < i; ++j) {
      if (point.vectors[j].name == vector.name) {
        return InvalidArgument(fmt::format("vector \"{}\" is given twice", vector.name));
      }
    }
  }
  return OkStatus();
}

}  // namespace vectron::shard
