#include "model/collection.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/string_map.h"
#include "model/derived_vectors.h"
#include "model/settings_reflection.h"
#include "model/text/bm25.h"

namespace vectron {
namespace {

// Returns the byte offset of the first unprintable character in UTF-8 `text`, or text.size() if
// there is none. The unprintable characters are control characters (U+0000 to U+001F, U+007F to
// U+009F), line separators and text direction marks (U+061C, U+200E, U+200F, U+2028 to U+202E,
// U+2066 to U+2069). They would garble a line of output that contains the text.
size_t FindUnprintable(std::string_view text) {
  const auto byte = [&](size_t i) {
    return i < text.size() ? static_cast<unsigned char>(text[i]) : 0u;
  };
  for (size_t i = 0; i < text.size(); ++i) {
    const unsigned first = byte(i);
    const unsigned second = byte(i + 1);
    const unsigned third = byte(i + 2);
    if (first < 0x20 || first == 0x7f || (first == 0xc2 && second < 0xa0)) return i;
    if (first == 0xd8 && second == 0x9c) return i;
    if (first != 0xe2) continue;
    if (second == 0x80 && (third == 0x8e || third == 0x8f)) return i;
    if (second == 0x80 && third >= 0xa8 && third <= 0xae) return i;
    if (second == 0x81 && third >= 0xa6 && third <= 0xa9) return i;
  }
  return text.size();
}

// Names appear in URLs, messages and tables, but never in file paths. They are compared bytewise,
// without Unicode normalization. `what` names the field in the error message.
Status ValidateName(std::string_view what, std::string_view name) {
  if (name.empty()) return InvalidArgument(fmt::format("{} must not be empty", what));
  if (name.size() > kCollectionNameBytesMax) {
    return MakeError(Reason::kLimitExceeded, fmt::format("{} has {} bytes, the limit is {}", what,
                                                         name.size(), kCollectionNameBytesMax));
  }
  if (!simdjson::validate_utf8(name.data(), name.size())) {
    return InvalidArgument(fmt::format("{} is not valid UTF-8", what));
  }
  if (name == "." || name == "..") {
    return InvalidArgument(
        fmt::format("{} must not be '{}', which is not allowed in a URL path", what, name));
  }
  if (const size_t slash = name.find_first_of("/\\"); slash != std::string_view::npos) {
    return InvalidArgument(
        fmt::format("{} must not contain '{}', which is a URL path separator", what, name[slash]));
  }
  if (const size_t offset = FindUnprintable(name); offset != name.size()) {
    return InvalidArgument(
        fmt::format("{} must not contain control characters, line separators or text direction "
                    "marks; found one at byte {}",
                    what, offset));
  }
  return OkStatus();
}

Status CheckRange(std::string_view field, uint64_t value, uint64_t low, uint64_t high) {
  if (value >= low && value <= high) return OkStatus();
  return MakeError(Reason::kLimitExceeded,
                   fmt::format("{} is {}, it must be {} to {}", field, value, low, high));
}

Status ValidateSparseConfig(const VectorConfig& config) {
  if (config.name.empty()) return InvalidArgument("a sparse vector needs a name");
  if (config.dimension != 0 || config.metric != Metric::kDot || config.on_disk) {
    return InvalidArgument(fmt::format(
        "sparse vector field '{}' must use the dot metric and must not set a dimension or on_disk",
        config.name));
  }
  return OkStatus();
}

Status ValidateVectorConfig(const VectorConfig& config) {
  const std::string_view name = config.is_derived() ? MainNameOf(config.name) : config.name;
  if (!name.empty()) VECTRON_RETURN_IF_ERROR(ValidateName("vector name", name));
  if (config.is_derived() && config.model.empty()) {
    return InvalidArgument(
        fmt::format("vector field '{}' has a 'source', so it needs a 'model'", config.name));
  }
  if (config.datatype > (config.is_sparse() ? Datatype::kFloat32 : Datatype::kUint8)) {
    return InvalidArgument(fmt::format("vector field '{}' has an invalid datatype", config.name));
  }
  if (!config.model.empty()) {
    VECTRON_RETURN_IF_ERROR(ValidateModelName(config.model));
    if (config.kind != VectorKind::kDense || IsSameModel(config.model, kBm25Model)) {
      return InvalidArgument(
          fmt::format("vector field '{}' cannot have the model '{}': the field and the model must "
                      "both be dense, with one vector per text",
                      config.name, config.model));
    }
  }
  if (config.is_sparse()) return ValidateSparseConfig(config);
  if (config.idf_weighting) {
    return InvalidArgument(fmt::format(
        "vector field '{}' is dense, but IDF weighting requires a sparse one", config.name));
  }
  VECTRON_RETURN_IF_ERROR(CheckRange("dimension", config.dimension, 1, kDimensionMax));
  return ValidateIndexSettings(config.index);
}

}  // namespace

bool model::operator==(const IndexSettings& a, const IndexSettings& b) {
  const std::vector<const SettingField*>& fields = IndexSettingsInEffect();
  return std::all_of(fields.begin(), fields.end(), [&](const SettingField* field) {
    return GetSetting(a, *field) == GetSetting(b, *field);
  });
}

std::string_view MetricName(Metric metric) {
  switch (metric) {
    case Metric::kL2:
      return "l2";
    case Metric::kCosine:
      return "cosine";
    case Metric::kDot:
      return "dot";
    case Metric::kManhattan:
      return "manhattan";
  }
  return "unknown";
}

std::string_view QuantizationName(Quantization value) {
  switch (value) {
    case Quantization::kNone:
      return "none";
    case Quantization::kSq8:
      return "sq8";
    case Quantization::kRabitq1:
      return "rabitq1";
    case Quantization::kRabitq2:
      return "rabitq2";
    case Quantization::kRabitq4:
      return "rabitq4";
    case Quantization::kAuto:
      return "auto";
  }
  return "unknown";
}

uint32_t BitsPerDimension(Quantization value) {
  switch (value) {
    case Quantization::kNone:
      break;
    case Quantization::kAuto:
    case Quantization::kSq8:
      return 8;
    case Quantization::kRabitq1:
      return 1;
    case Quantization::kRabitq2:
      return 2;
    case Quantization::kRabitq4:
      return 4;
  }
  return 32;
}

Quantization EffectiveQuantization(Quantization requested, Metric metric, uint32_t dimension) {
  const bool can_use_rabitq = metric != Metric::kManhattan && dimension > 64;
  return IsLowBit(requested) && !can_use_rabitq ? Quantization::kSq8 : requested;
}

StatusOr<Metric> MetricFromName(std::string_view name) {
  for (Metric metric : kMetrics) {
    if (name == MetricName(metric)) return metric;
  }
  return InvalidArgument(fmt::format("metric '{}' is not one of l2, cosine, dot, manhattan", name));
}

StatusOr<Quantization> QuantizationFromName(std::string_view name) {
  for (Quantization value : kQuantizations) {
    if (name == QuantizationName(value)) return value;
  }
  return InvalidArgument(fmt::format(
      "quantization '{}' is not one of auto, none, sq8, rabitq1, rabitq2, rabitq4", name));
}

Status ValidateCollectionName(std::string_view name) {
  return ValidateName("collection name", name);
}

std::string MakeStagingName(uint64_t random) { return fmt::format(".restore-{:016x}", random); }

bool IsStagingName(std::string_view name) {
  constexpr std::string_view kPrefix = ".restore-";
  return name.starts_with(kPrefix) && name.size() == kPrefix.size() + 16 &&
         name.find_first_not_of("0123456789abcdef", kPrefix.size()) == std::string_view::npos;
}

Status ValidateNewCollectionName(std::string_view name) {
  if (!IsStagingName(name)) return ValidateCollectionName(name);
  return InvalidArgument(fmt::format("the name '{}' is reserved for restores", name));
}

Status ValidateIdSetName(std::string_view name) { return ValidateName("id set name", name); }

Status CollectionNotFound(std::string_view name) {
  return MakeError(Reason::kCollectionNotFound, fmt::format("there is no collection '{}'", name));
}

Status ValidateVectorConfigs(const std::vector<VectorConfig>& vectors) {
  VECTRON_RETURN_IF_ERROR(
      CheckRange("the number of vector fields", vectors.size(), 0, kVectorFieldsMax));
  StringSet names;
  for (const VectorConfig& vector : vectors) {
    VECTRON_RETURN_IF_ERROR(ValidateVectorConfig(vector));
    if (!names.insert(vector.name).second) {
      return InvalidArgument(fmt::format("vector name '{}' appears twice", vector.name));
    }
  }
  return OkStatus();
}

Status ValidateModelName(std::string_view name) {
  const auto is_allowed = [](char c) {
    return absl::ascii_isalnum(c) || std::string_view("._-/:@+").contains(c);
  };
  const auto contains = [&](std::string_view part) { return name.contains(part); };
  if (!name.empty() && name.size() <= kCollectionNameBytesMax && name.front() != '/' &&
      std::all_of(name.begin(), name.end(), is_allowed) && !contains("//") && !contains("..")) {
    return OkStatus();
  }
  return InvalidArgument(
      fmt::format("the name of an embedding model must have 1 to {} letters, digits or characters "
                  "of '._-/:@+', and must not be a URL or a file path",
                  kCollectionNameBytesMax));
}

bool IsSameModel(std::string_view a, std::string_view b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [](char x, char y) {
    return absl::ascii_tolower(x) == absl::ascii_tolower(y);
  });
}

Status ValidateCollectionConfig(const CollectionConfig& config) {
  VECTRON_RETURN_IF_ERROR(ValidateCollectionName(config.name));
  VECTRON_RETURN_IF_ERROR(ValidateVectorConfigs(config.vectors));
  for (const VectorConfig& vector : config.vectors) {
    if (FindVectorField(config.vectors, MainNameOf(vector.name)) == nullptr)
      return ValidateName("vector name", vector.name);
  }
  VECTRON_RETURN_IF_ERROR(CheckRange("shard_count", config.shard_count, 0, kShardCountMax));
  const ReadReplicaConfig& read_replicas = config.read_replicas;
  if (read_replicas.count != ReadReplicaConfig::kAll) {
    VECTRON_RETURN_IF_ERROR(
        CheckRange("read_replicas", read_replicas.count, 0, kReadReplicaCountMax));
  }
  constexpr size_t kLabelBytesMax = 511;
  const std::string& label = read_replicas.label;
  if (!label.empty() && (label.front() == '=' || !label.contains('=') ||
                         label.size() > kLabelBytesMax || !simdjson::validate_utf8(label))) {
    return InvalidArgument("read_replica_label must have the form KEY=VALUE, like a node's label");
  }
  return CheckRange("replication_factor", config.replication_factor, 0, kReplicationFactorMax);
}

size_t BytesPerValue(const VectorConfig& config) {
  if (config.is_sparse()) return sizeof(uint32_t) + sizeof(float);
  if (config.datatype == Datatype::kUint8) return 1;
  return config.datatype == Datatype::kFloat16 ? 2 : sizeof(float);
}

bool IsSameVectorSpace(const VectorConfig& a, const VectorConfig& b) {
  VectorConfig changed = a;
  changed.quantization = b.quantization;
  changed.index = b.index;
  changed.idf_weighting = b.idf_weighting;
  changed.on_disk = b.on_disk;
  changed.added_version = b.added_version;
  if (!a.is_derived()) changed.model = b.model;
  return changed == b;
}

VectorConfig WithIndexSettings(VectorConfig current, const VectorConfig& desired) {
  if (!current.is_sparse()) current.on_disk = desired.on_disk;
  if (current.kind != VectorKind::kDense) return current;
  current.quantization = desired.quantization;
  CopyIndexSettings(model::SettingOptions::REBUILD, desired.index, &current.index);
  return current;
}

VectorConfig WithDefaultQuantization(VectorConfig config) {
  if (config.kind == VectorKind::kDense) config.quantization = Quantization::kAuto;
  return config;
}

Quantization GraphQuantizationOf(const VectorConfig& config) {
  if (config.on_disk && config.quantization == Quantization::kNone) return Quantization::kSq8;
  return EffectiveQuantization(config.quantization, config.metric, config.dimension);
}

std::string_view IndexReasonOf(const VectorConfig& config, bool has_ivf) {
  using Settings = model::IndexSettings;
  if (!SupportsIvf(config)) return "only_kind";
  if (config.index.kind() == Settings::KIND_AUTO)
    return has_ivf ? "exceeds_memory" : "fits_in_memory";
  return has_ivf == UsesIvf(config) ? "pinned" : "being_replaced";
}

const VectorConfig* FindVectorField(const std::vector<VectorConfig>& vectors,
                                    std::string_view name) {
  for (const VectorConfig& vector : vectors) {
    if (vector.name == name) return &vector;
  }
  return nullptr;
}

Status AddVectorField(VectorConfig vector, CollectionConfig* config) {
  VECTRON_RETURN_IF_ERROR(ValidateName("vector name", vector.name));
  const VectorConfig* const existing = FindVectorField(config->vectors, vector.name);
  if (existing == nullptr) {
    config->vectors.push_back(std::move(vector));
    return OkStatus();
  }
  if (vector.dimension == 0 && !vector.model.empty()) vector.dimension = existing->dimension;
  if (IsSameVectorSpace(*existing, vector) && existing->idf_weighting == vector.idf_weighting &&
      IsSameModel(existing->model, vector.model)) {
    return OkStatus();
  }
  return InvalidArgument(
      fmt::format("vector field '{}' already exists with different settings", vector.name));
}

void RemoveVectorField(std::string_view name, CollectionConfig* config) {
  std::erase_if(config->vectors, [&](const VectorConfig& vector) {
    return vector.name == name || MainNameOf(vector.name) == name;
  });
}

std::vector<HashRange> SplitHashSpace(uint32_t count) { return SplitHashRange({}, count); }

std::vector<HashRange> SplitHashRange(const HashRange& range, uint32_t count) {
  VECTRON_CHECK(count >= 1);
  const __uint128_t size = __uint128_t{range.last - range.first} + 1;
  const auto start_of = [&](uint32_t i) {
    return range.first + static_cast<uint64_t>(size * i / count);
  };
  std::vector<HashRange> ranges;
  for (uint32_t i = 0; i < count; ++i) ranges.push_back({start_of(i), start_of(i + 1) - 1});
  return ranges;
}

bool IsPartitionOf(const std::vector<HashRange>& parts, const HashRange& whole) {
  __uint128_t next = whole.first;
  for (const HashRange& part : parts) {
    if (part.first != next || part.last < part.first) return false;
    next = __uint128_t{part.last} + 1;
  }
  return next == __uint128_t{whole.last} + 1;
}

}  // namespace vectron
