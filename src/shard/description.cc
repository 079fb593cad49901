#include "shard/description.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "model/map_version.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {
namespace {

namespace pb = ::vectron::internal;

StatusOr<pb::ShardDescription> Parse(std::string_view bytes) {
  pb::ShardDescription message;
  if (message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return message;
  return Corruption("cannot parse shard description");
}

// Stored in place of the `added_version` of an orphaned vector.
constexpr uint64_t kOrphanedVersion = UINT64_MAX;

// Returns the placeholder for a vacant slot. It is sparse, because an empty sparse index is cheap.
// No real vector can have this name.
VectorConfig VacantConfig() {
  return {.name = "/", .metric = Metric::kDot, .kind = VectorKind::kSparse};
}

}  // namespace

void EncodeDescription(const Description& description, pb::ShardDescription* out) {
  for (const VectorConfig& config : description.vectors) {
    auto* vector = out->add_vectors();
    vector->set_name(config.name);
    vector->set_dimension(config.dimension);
    vector->set_metric(static_cast<uint32_t>(config.metric));
    vector->set_quantization(static_cast<uint32_t>(config.quantization));
    vector->set_hnsw_m(config.hnsw.m);
    vector->set_hnsw_ef_construction(config.hnsw.ef_construction);
    vector->set_hnsw_ef_search(config.hnsw.ef_search);
    if (config.kind != VectorKind::kDense) vector->set_kind(static_cast<uint32_t>(config.kind));
    vector->set_idf_weighting(config.idf_weighting);
    vector->set_added_version(config.added_version);
    vector->set_on_disk(config.on_disk);
    vector->set_datatype(static_cast<uint32_t>(config.datatype));
  }
  for (const VectorSlot& slot : description.slots) {
    auto* encoded = out->add_slots();
    encoded->set_since(slot.since);
    encoded->set_is_vacant(slot.is_vacant);
  }
  out->set_first(description.range.first);
  out->set_last(description.range.last);
  out->set_version(description.version);
}

std::string EncodeDescription(const Description& description) {
  pb::ShardDescription message;
  EncodeDescription(description, &message);
  std::string encoded;
  VECTRON_CHECK(message.SerializeToString(&encoded));
  return encoded;
}

StatusOr<Description> DecodeDescription(const pb::ShardDescription& message) {
  Description description;
  for (const auto& vector : message.vectors()) {
    VectorConfig& config = description.vectors.emplace_back();
    config.name = vector.name();
    config.dimension = vector.dimension();
    config.metric = static_cast<Metric>(vector.metric());
    config.quantization = static_cast<Quantization>(vector.quantization());
    if (MetricName(config.metric) == "unknown" ||
        QuantizationName(config.quantization) == "unknown" ||
        vector.kind() > static_cast<uint32_t>(VectorKind::kMulti)) {
      return Corruption(
          fmt::format("invalid shard description: vector \"{}\" has an unknown kind", config.name));
    }
    config.hnsw = {vector.hnsw_m(), vector.hnsw_ef_construction(), vector.hnsw_ef_search()};
    if (vector.kind() != 0) config.kind = static_cast<VectorKind>(vector.kind());
    config.idf_weighting = vector.idf_weighting();
    config.added_version = vector.added_version();
    config.on_disk = vector.on_disk();
    config.datatype = static_cast<Datatype>(vector.datatype());
  }
  description.range = {message.first(), message.last()};
  description.version = message.version();
  for (const auto& slot : message.slots()) {
    description.slots.push_back({slot.since(), slot.is_vacant()});
  }
  std::vector<VectorConfig> live = description.vectors;
  if (!description.slots.empty()) {
    if (description.slots.size() != live.size() || live.size() > kVectorNamesMax) {
      return Corruption("invalid shard description: bad number of vector slots");
    }
    live.clear();
    for (size_t number = 0; number < description.slots.size(); ++number) {
      if (description.slots[number].is_vacant) {
        description.vectors[number] = VacantConfig();
      } else {
        live.push_back(description.vectors[number]);
      }
    }
  }
  const Status valid = ValidateVectorConfigs(live);
  if (!valid.ok()) {
    return Corruption(fmt::format("invalid shard description: {}", std::string(valid.message())));
  }
  if (description.version == 0 || description.range.first > description.range.last) {
    return Corruption("invalid shard description: bad hash range or version");
  }
  return description;
}

StatusOr<Description> DecodeDescription(std::string_view bytes) {
  VECTRON_ASSIGN_OR_RETURN(const pb::ShardDescription message, Parse(bytes));
  return DecodeDescription(message);
}

void EncodeDesiredVectors(const std::vector<VectorConfig>& vectors, pb::DesiredVectors* out) {
  pb::ShardDescription message;
  EncodeDescription(Description{.vectors = vectors}, &message);
  *out->mutable_vectors() = message.vectors();
}

StatusOr<std::vector<VectorConfig>> DecodeDesiredVectors(const pb::DesiredVectors& message) {
  pb::ShardDescription wrapper;
  *wrapper.mutable_vectors() = message.vectors();
  wrapper.set_version(1);
  VECTRON_ASSIGN_OR_RETURN(Description description, DecodeDescription(wrapper));
  return std::move(description.vectors);
}

bool IsOrphaned(const VectorConfig& vector) { return vector.added_version == kOrphanedVersion; }

Description WithDesiredVectors(Description current, const std::vector<VectorConfig>& desired,
                               uint64_t applied_version, uint64_t desired_version, uint64_t index) {
  // After an unsafe placement recovery, a vector that is missing from `desired` was not necessarily
  // removed: the recovered catalog may be older than the vector.
  const bool was_recovered =
      desired_version / kRecoveryVersionGap != applied_version / kRecoveryVersionGap;
  std::vector<VectorConfig>& vectors = current.vectors;
  std::vector<VectorSlot> slots = current.slots;
  slots.resize(vectors.size());
  bool has_changed = false;
  for (size_t number = 0; number < vectors.size(); ++number) {
    if (slots[number].is_vacant || slots[number].since == index) continue;
    VectorConfig& existing = vectors[number];
    const VectorConfig* const desired_config = FindVectorByName(desired, existing.name);
    const bool is_same_space =
        desired_config != nullptr && IsSameVectorSpace(*desired_config, existing);
    // A replica that was created from a recent map already has the vector that was added.
    const bool is_added = desired_config != nullptr &&
                          desired_config->added_version > applied_version &&
                          desired_config->added_version != existing.added_version;
    if (IsOrphaned(existing)) {
      if (!is_same_space && !is_added) continue;
    } else if (is_same_space && (!is_added || was_recovered)) {
      continue;
    }
    if (IsOrphaned(existing) && is_same_space) {
      existing.added_version = desired_config->added_version;
    } else if (was_recovered && !is_added) {
      existing.added_version = kOrphanedVersion;
    } else {
      existing = VacantConfig();
      slots[number] = {index, true};
    }
    has_changed = true;
  }
  for (const VectorConfig& vector : desired) {
    if (FindVectorByName(vectors, vector.name) != nullptr) continue;
    size_t number = 0;
    while (number < slots.size() && !slots[number].is_vacant) ++number;
    if (number == kVectorNamesMax) break;  // orphaned vectors use the remaining numbers
    vectors.resize(std::max(vectors.size(), number + 1));
    slots.resize(vectors.size());
    vectors[number] = vector;
    slots[number] = {index, false};
    has_changed = true;
  }
  if (has_changed) current.slots = std::move(slots);
  return current;
}

bool HasExactVectors(const Description& description, const std::vector<VectorConfig>& vectors) {
  size_t count = 0;
  for (size_t number = 0; number < description.vectors.size(); ++number) {
    if (!description.slots.empty() && description.slots[number].is_vacant) continue;
    const VectorConfig& existing = description.vectors[number];
    const VectorConfig* const desired_config = FindVectorByName(vectors, existing.name);
    if (desired_config != nullptr && IsSameVectorSpace(*desired_config, existing)) {
      ++count;
    } else if (!IsOrphaned(existing)) {
      return false;
    }
  }
  return count == vectors.size();
}

bool HasSameVectors(const Description& a, const Description& b) {
  const auto is_same = [](const VectorConfig& x, const VectorConfig& y) {
    return IsSameVectorSpace(x, y) && x.added_version == y.added_version;
  };
  return a.slots == b.slots && std::equal(a.vectors.begin(), a.vectors.end(), b.vectors.begin(),
                                          b.vectors.end(), is_same);
}

StatusOr<Description> DecodeLegacyDescription(std::string_view stored,
                                              const Description& reference) {
  VECTRON_ASSIGN_OR_RETURN(const pb::ShardDescription message, Parse(stored));
  Description description = reference;
  description.vectors.clear();
  for (const auto& vector : message.vectors()) {
    const VectorConfig* config = FindVectorByName(reference.vectors, vector.name());
    if (config == nullptr || config->dimension != vector.dimension() ||
        static_cast<uint32_t>(config->metric) != vector.metric()) {
      return MakeError(Reason::kIncompatibleFormat,
                       fmt::format("vector \"{}\" is stored with dimension {} and metric {}, which "
                                   "does not match the collection",
                                   vector.name(), vector.dimension(),
                                   MetricName(static_cast<Metric>(vector.metric()))));
    }
    description.vectors.push_back(*config);
  }
  if (description.vectors.size() != reference.vectors.size()) {
    return MakeError(Reason::kIncompatibleFormat,
                     fmt::format("{} vectors are stored, the collection has {}",
                                 description.vectors.size(), reference.vectors.size()));
  }
  return description;
}

}  // namespace vectron::shard
