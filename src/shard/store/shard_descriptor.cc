#include "shard/store/shard_descriptor.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "base/check.h"
#include "model/derived_vectors.h"
#include "model/map_version.h"
#include "model/vector_config_codec.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {
namespace {

namespace pb = ::vectron::internal;

StatusOr<pb::ShardDescriptor> Parse(std::string_view bytes) {
  pb::ShardDescriptor message;
  if (message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return message;
  return Corruption("cannot parse shard descriptor");
}

// The `added_version` of an orphaned vector field. A field is orphaned if the shard still has it,
// but the cluster metadata (the catalog) lost it in an unsafe recovery from quorum loss.
constexpr uint64_t kOrphanedVersion = UINT64_MAX;

// Returns the placeholder for an unused position (field number) in ShardDescriptor::vectors. The
// placeholder is a sparse vector field, because an empty sparse index is cheap. No real vector
// field can be named "/".
VectorConfig VacantConfig() {
  return {.name = "/", .metric = Metric::kDot, .kind = VectorKind::kSparse};
}

// Gives each field that continues as a derived field of `desired` the name and the source that it
// has there. A field whose name another one takes is removed as of `index`. Returns whether
// anything has changed.
bool ContinueAsDerivedFields(const std::vector<VectorConfig>& desired, uint64_t applied_version,
                             uint64_t index, std::vector<VectorConfig>* vectors,
                             std::vector<FieldNumberState>* states) {
  if (!HasDerivedFields(desired)) return false;
  const std::vector<VectorConfig> before = *vectors;
  for (const VectorConfig& field : desired) {
    const VectorConfig* const old = field.is_derived() ? FindPredecessor(before, field) : nullptr;
    if (old == nullptr || IsSameVectorSpace(*old, field)) continue;
    const bool is_recreated =
        field.added_version > applied_version && field.added_version != old->added_version;
    if (is_recreated) continue;
    const auto number = static_cast<size_t>(old - before.data());
    if (old->name != field.name) {
      const auto other = static_cast<size_t>(FindVectorField(before, field.name) - before.data());
      const VectorConfig* const swapped = FindVectorField(desired, old->name);
      if (swapped == nullptr || FindPredecessor(before, *swapped) != &before[other]) {
        (*vectors)[other] = VacantConfig();
        (*states)[other] = {index, true};
      }
      (*states)[number].first_name = (*states)[number].first_name.value_or(old->name);
    }
    (*vectors)[number].name = field.name;
    (*vectors)[number].model = field.model;
    (*vectors)[number].source = field.source;
  }
  return *vectors != before;
}

}  // namespace

void EncodeDescriptor(const ShardDescriptor& descriptor, pb::ShardDescriptor* out) {
  for (const VectorConfig& config : descriptor.vectors) {
    pb::VectorField* const vector = out->add_vectors();
    EncodeVectorConfig(config, vector);
    if (!config.is_derived()) vector->clear_model();
  }
  for (const FieldNumberState& field_state : descriptor.field_states) {
    auto* encoded = out->add_slots();
    encoded->set_since(field_state.changed_at_index);
    encoded->set_is_vacant(field_state.is_vacant);
    if (field_state.first_name.has_value()) encoded->set_first_name(*field_state.first_name);
  }
  out->set_first(descriptor.range.first);
  out->set_last(descriptor.range.last);
  out->set_version(descriptor.version);
}

std::string EncodeDescriptor(const ShardDescriptor& descriptor) {
  pb::ShardDescriptor message;
  EncodeDescriptor(descriptor, &message);
  std::string encoded;
  VECTRON_CHECK(message.SerializeToString(&encoded));
  return encoded;
}

StatusOr<ShardDescriptor> DecodeDescriptor(const pb::ShardDescriptor& message) {
  ShardDescriptor descriptor;
  for (const auto& vector : message.vectors()) {
    std::optional<VectorConfig> config = DecodeVectorConfig(vector);
    if (!config.has_value()) {
      return Corruption(fmt::format(
          "invalid shard descriptor: vector field \"{}\" has an unknown kind", vector.name()));
    }
    descriptor.vectors.push_back(*std::move(config));
  }
  descriptor.range = {message.first(), message.last()};
  descriptor.version = message.version();
  for (const auto& slot : message.slots()) {
    descriptor.field_states.push_back({slot.since(), slot.is_vacant()});
    if (slot.has_first_name()) descriptor.field_states.back().first_name = slot.first_name();
  }
  std::vector<VectorConfig> live = descriptor.vectors;
  if (!descriptor.field_states.empty()) {
    if (descriptor.field_states.size() != live.size() || live.size() > kVectorFieldsMax) {
      return Corruption("invalid shard descriptor: bad number of vector fields");
    }
    live.clear();
    for (size_t field_number = 0; field_number < descriptor.field_states.size(); ++field_number) {
      if (descriptor.field_states[field_number].is_vacant) {
        descriptor.vectors[field_number] = VacantConfig();
      } else {
        live.push_back(descriptor.vectors[field_number]);
      }
    }
  }
  const Status valid = ValidateVectorConfigs(live);
  if (!valid.ok()) {
    return Corruption(fmt::format("invalid shard descriptor: {}", std::string(valid.message())));
  }
  if (descriptor.version == 0 || descriptor.range.first > descriptor.range.last) {
    return Corruption("invalid shard descriptor: bad hash range or version");
  }
  return descriptor;
}

StatusOr<ShardDescriptor> DecodeDescriptor(std::string_view bytes) {
  VECTRON_ASSIGN_OR_RETURN(const pb::ShardDescriptor message, Parse(bytes));
  return DecodeDescriptor(message);
}

void EncodeDesiredVectors(const std::vector<VectorConfig>& vectors, pb::DesiredVectors* out) {
  pb::ShardDescriptor message;
  EncodeDescriptor(ShardDescriptor{.vectors = vectors}, &message);
  *out->mutable_vectors() = message.vectors();
}

StatusOr<std::vector<VectorConfig>> DecodeDesiredVectors(const pb::DesiredVectors& message) {
  pb::ShardDescriptor wrapper;
  *wrapper.mutable_vectors() = message.vectors();
  wrapper.set_version(1);
  VECTRON_ASSIGN_OR_RETURN(ShardDescriptor descriptor, DecodeDescriptor(wrapper));
  return std::move(descriptor.vectors);
}

bool IsOrphaned(const VectorConfig& vector) { return vector.added_version == kOrphanedVersion; }

ShardDescriptor WithDesiredVectorFields(ShardDescriptor current,
                                        const std::vector<VectorConfig>& desired,
                                        uint64_t applied_version, uint64_t desired_version,
                                        uint64_t index) {
  // After an unsafe recovery of the placement driver, a vector field that is missing from `desired`
  // was not necessarily removed: the recovered catalog may date from before the field was added.
  // Each such recovery raises the cluster map version by kRecoveryVersionGap.
  const bool was_recovered =
      desired_version / kRecoveryVersionGap != applied_version / kRecoveryVersionGap;
  std::vector<VectorConfig>& vectors = current.vectors;
  std::vector<FieldNumberState> field_states = current.field_states;
  field_states.resize(vectors.size());
  bool has_changed =
      ContinueAsDerivedFields(desired, applied_version, index, &vectors, &field_states);
  for (size_t field_number = 0; field_number < vectors.size(); ++field_number) {
    if (field_states[field_number].is_vacant ||
        field_states[field_number].changed_at_index == index) {
      continue;
    }
    VectorConfig& existing = vectors[field_number];
    const VectorConfig* const desired_config = FindVectorField(desired, existing.name);
    const bool is_same_space =
        desired_config != nullptr && IsSameVectorSpace(*desired_config, existing);
    // True if the desired field is a newer field with the same name as `existing`. Being added
    // after `applied_version` is not enough: if this replica was created from a recent cluster map,
    // `existing` may already be that new field.
    const bool is_recreated = desired_config != nullptr &&
                              desired_config->added_version > applied_version &&
                              desired_config->added_version != existing.added_version;
    if (IsOrphaned(existing)) {
      if (!is_same_space && !is_recreated) continue;
    } else if (is_same_space && (!is_recreated || was_recovered)) {
      continue;
    }
    if (IsOrphaned(existing) && is_same_space) {
      existing.added_version = desired_config->added_version;
    } else if (was_recovered && !is_recreated) {
      existing.added_version = kOrphanedVersion;
    } else {
      existing = VacantConfig();
      field_states[field_number] = {index, true};
    }
    has_changed = true;
  }
  for (const VectorConfig& vector : desired) {
    if (FindVectorField(vectors, vector.name) != nullptr) continue;
    size_t field_number = 0;
    while (field_number < field_states.size() && !field_states[field_number].is_vacant)
      ++field_number;
    // The field numbers can run out, because orphaned fields keep theirs.
    if (field_number == kVectorFieldsMax) break;
    vectors.resize(std::max(vectors.size(), field_number + 1));
    field_states.resize(vectors.size());
    vectors[field_number] = vector;
    field_states[field_number] = {index, false};
    has_changed = true;
  }
  if (has_changed) current.field_states = std::move(field_states);
  return current;
}

bool MatchesVectorFields(const ShardDescriptor& descriptor,
                         const std::vector<VectorConfig>& vectors) {
  size_t count = 0;
  for (size_t field_number = 0; field_number < descriptor.vectors.size(); ++field_number) {
    if (!descriptor.field_states.empty() && descriptor.field_states[field_number].is_vacant)
      continue;
    const VectorConfig& existing = descriptor.vectors[field_number];
    const VectorConfig* const desired_config = FindVectorField(vectors, existing.name);
    if (desired_config != nullptr && IsSameVectorSpace(*desired_config, existing)) {
      ++count;
    } else if (!IsOrphaned(existing)) {
      return false;
    }
  }
  return count == vectors.size();
}

bool HasSameVectorFields(const ShardDescriptor& a, const ShardDescriptor& b) {
  const auto is_same = [](const VectorConfig& x, const VectorConfig& y) {
    return IsSameVectorSpace(x, y) && x.added_version == y.added_version;
  };
  return a.field_states == b.field_states &&
         std::equal(a.vectors.begin(), a.vectors.end(), b.vectors.begin(), b.vectors.end(),
                    is_same);
}

}  // namespace vectron::shard
