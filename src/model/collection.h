#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "model/text_source.h"
#include "vectron/model/index.pb.h"

namespace vectron {

enum class Metric : uint8_t {
  kL2 = 1,         // Euclidean distance; a lower score is better.
  kCosine = 2,     // Cosine similarity, or 0 if either vector is zero; a higher score is better.
  kDot = 3,        // Inner product; a higher score is better.
  kManhattan = 4,  // Sum of absolute differences; a lower score is better.
};
inline constexpr Metric kMetrics[] = {Metric::kL2, Metric::kCosine, Metric::kDot,
                                      Metric::kManhattan};

// Returns whether score `a` ranks before score `b`. All search results use this order, with ties
// broken by point id.
constexpr bool IsBetterScore(Metric metric, float a, float b) {
  return metric == Metric::kL2 || metric == Metric::kManhattan ? a < b : a > b;
}

enum class Quantization : uint8_t {
  kNone = 1,  // Graph search uses 32-bit floats.
  kSq8 = 2,   // Graph search uses 8-bit codes, followed by exact rescoring.
  // Like kSq8, with RaBitQ codes of 1, 2 or 4 bits per dimension (ADR 69).
  kRabitq1 = 3,
  kRabitq2 = 4,
  kRabitq4 = 5,
  // Each replica chooses one of the four kinds of codes from its vectors and its memory (ADR 110).
  kAuto = 6,
};
inline constexpr Quantization kQuantizations[] = {Quantization::kNone,    Quantization::kSq8,
                                                  Quantization::kRabitq1, Quantization::kRabitq2,
                                                  Quantization::kRabitq4, Quantization::kAuto};

// Returns the number of bits per dimension that graph search uses: 32, 8, 4, 2 or 1. For kAuto, it
// returns the most that the index may choose.
uint32_t BitsPerDimension(Quantization value);
inline bool IsLowBit(Quantization value) { return BitsPerDimension(value) < 8; }
// Returns the quantization that an index uses when `requested` is configured. Low-bit quantization
// falls back to 8 bits for the manhattan metric, which RaBitQ cannot estimate, and for 64 or fewer
// dimensions, where an 8-bit code already fits in one cache line.
Quantization EffectiveQuantization(Quantization requested, Metric metric, uint32_t dimension);

std::string_view MetricName(Metric metric);             // "l2", "cosine", "dot", "manhattan"
std::string_view QuantizationName(Quantization value);  // "none", "sq8", "rabitq1", ...
// These fail with INVALID_ARGUMENT, listing the accepted values, if `name` is unknown.
StatusOr<Metric> MetricFromName(std::string_view name);
StatusOr<Quantization> QuantizationFromName(std::string_view name);

namespace model {
// Compares the settings that are in effect. One that is not set equals its default.
bool operator==(const IndexSettings& a, const IndexSettings& b);
}  // namespace model

enum class VectorKind : uint8_t {
  kDense = 1,   // Exactly `dimension` values.
  kSparse = 2,  // Values at a subset of 2^32 indices. Searched exactly, by inner product.
  // One or more dense vectors per point, such as token embeddings. The score is MaxSim: the sum,
  // over the query's vectors, of the similarity to the point's nearest vector. Searched exactly, by
  // a full scan.
  kMulti = 3,
};

// The values that the components of a dense vector or multivector can have. Written values are
// rounded to the datatype (model/vector_values.h).
enum class Datatype : uint8_t { kFloat32 = 0, kFloat16 = 1, kUint8 = 2 };

// The settings of a vector field: a named vector that each point of the collection can have.
struct VectorConfig {
  std::string name;        // Empty for the default vector field, which is dense.
  uint32_t dimension = 0;  // 0 for sparse vectors.
  Metric metric = Metric::kL2;
  // The APIs make kAuto the default of a dense field. The default here is part of the definitions
  // of the indexes that have no such codes, so it must not change.
  Quantization quantization = Quantization::kSq8;
  model::IndexSettings index;
  VectorKind kind = VectorKind::kDense;
  // Sparse vectors only. Weights each component of the query by its inverse document frequency.
  bool idf_weighting = false;
  // Not for sparse vectors. Reads the original vectors from disk when needed, instead of keeping
  // them in memory (ADR 70).
  bool on_disk = false;
  Datatype datatype = Datatype::kFloat32;
  // The cluster map version at which this field was added, or 0 if it was created with the
  // collection. It distinguishes the field from a removed field that had the same name. Set by the
  // placement driver.
  uint64_t added_version = 0;
  // Only for kDense. The only embedding model whose texts the field accepts, or empty for any.
  // Shards know it only if the field is derived.
  std::string model = {};
  // If not empty, the field is derived (model/derived_vectors.h), and has a model.
  TextSource source = {};

  bool is_derived() const { return !source.empty(); }
  bool is_sparse() const { return kind == VectorKind::kSparse; }
  bool is_multi() const { return kind == VectorKind::kMulti; }
  bool operator==(const VectorConfig&) const = default;
};

// Returns the size of one component in the field's datatype. For a sparse field, it includes the
// index.
size_t BytesPerValue(const VectorConfig& config);
// Returns true if `a` and `b` have the same name and hold the same kind of values, so that they
// differ at most in settings that can be changed.
bool IsSameVectorSpace(const VectorConfig& a, const VectorConfig& b);
// Returns a copy of `current` whose index build settings are taken from `desired`. Sparse
// vector fields have no such settings.
VectorConfig WithIndexSettings(VectorConfig current, const VectorConfig& desired);
// Returns `config` with the quantization that a new field gets unless the client chooses one.
VectorConfig WithDefaultQuantization(VectorConfig config);
// Returns the quantization that the graph of a dense field uses. See EffectiveQuantization. An
// `on_disk` field always has codes, or else each step of a search would read from the disk.
Quantization GraphQuantizationOf(const VectorConfig& config);
// Whether an IVF index can serve the field (ADR 96). Its codes estimate only inner products.
inline bool SupportsIvf(const VectorConfig& config) {
  return config.kind == VectorKind::kDense && config.metric != Metric::kManhattan;
}
// In a shard's descriptor, this tells which index serves the field, even if no setting pins it.
inline bool UsesIvf(const VectorConfig& config) {
  return SupportsIvf(config) && config.index.kind() == model::IndexSettings::KIND_IVF;
}
// Returns why a field with these settings has, or does not have, an IVF index. See
// Explanation.index_reason in vectron.proto.
std::string_view IndexReasonOf(const VectorConfig& config, bool has_ivf);
// Returns the vector field with this name, or null.
const VectorConfig* FindVectorField(const std::vector<VectorConfig>& vectors,
                                    std::string_view name);

// Replicas that serve reads but do not vote, so that commits do not wait for them.
struct ReadReplicaConfig {
  static constexpr uint32_t kAll = UINT32_MAX;  // One on every worker that has no voter.

  uint32_t count = 0;      // Per shard.
  std::string label = {};  // KEY=VALUE. If not empty, only nodes with this label host them.

  bool operator==(const ReadReplicaConfig&) const = default;
};

// The settings that a user specifies when creating a collection.
struct CollectionConfig {
  std::string name;
  std::vector<VectorConfig> vectors;
  // The initial and the minimum number of shards; 0 means 1. More appear as the data grows.
  uint32_t shard_count = 0;
  uint32_t replication_factor = 0;  // 0 means 3 if the cluster has at least 3 workers, otherwise 1.
  // The replication factor was chosen for a cluster of fewer than 3 workers, and becomes 3 when the
  // cluster has that many. Set by the placement driver.
  bool is_replication_provisional = false;
  ReadReplicaConfig read_replicas = {};
  bool is_multitenant = false;  // See model/tenant.h.

  bool operator==(const CollectionConfig&) const = default;
};

inline constexpr uint32_t kDimensionMax = 65'535;
inline constexpr size_t kCollectionNameBytesMax = 255;
inline constexpr size_t kVectorFieldsMax = 16;
inline constexpr uint32_t kShardCountMax = 1024;
inline constexpr uint32_t kReplicationFactorMax = 7;
inline constexpr uint32_t kReadReplicaCountMax = 1024;

// Checks the name of a collection or vector field. A valid name has 1 to 255 bytes of UTF-8, is not
// "." or "..", and contains no '/', '\', control characters, line separators or text direction
// marks.
Status ValidateCollectionName(std::string_view name);
// Restoring a backup builds a staging collection under a reserved name, and then renames it
// (ADR 61). Staging collections are not listed, fenced (model/fence.h) or rebalanced, and do not
// delay a node's startup.
std::string MakeStagingName(uint64_t random);
bool IsStagingName(std::string_view name);
// Like ValidateCollectionName, but also rejects staging names.
Status ValidateNewCollectionName(std::string_view name);
// An id set is a stored set of point ids that filters can reference. Its name follows the same
// rules as a collection name.
Status ValidateIdSetName(std::string_view name);
// The name of an embedding model has 1 to 255 letters, digits or characters of "._-/:@+". It is not
// a URL or a file path, because a provider might load the model from there.
Status ValidateModelName(std::string_view name);
// Model names are not case-sensitive.
bool IsSameModel(std::string_view a, std::string_view b);

// Checks the number of vector fields and their names, dimensions, metrics and index settings.
Status ValidateVectorConfigs(const std::vector<VectorConfig>& vectors);
// Returns a COLLECTION_NOT_FOUND error.
Status CollectionNotFound(std::string_view name);

// Checks everything in `config` that does not depend on cluster state: the name, the vector
// fields, and the shard and replica counts. The error identifies the invalid setting.
Status ValidateCollectionConfig(const CollectionConfig& config);

// Adds a vector field. Has no effect if the same field exists, so that the request is idempotent.
// Returns INVALID_ARGUMENT if the name is empty or belongs to a field with different settings.
Status AddVectorField(VectorConfig vector, CollectionConfig* config);
// Removes the vector field with this name, if there is one, and its alternate.
void RemoveVectorField(std::string_view name, CollectionConfig* config);

// A contiguous range of the 64-bit hash space. Both ends are inclusive, so that the whole space is
// representable.
struct HashRange {
  uint64_t first = 0;
  uint64_t last = ~uint64_t{0};

  bool Contains(uint64_t hash) const { return first <= hash && hash <= last; }
  bool Contains(const HashRange& other) const { return first <= other.first && other.last <= last; }
  bool Overlaps(const HashRange& other) const { return first <= other.last && other.first <= last; }
  // Requires Overlaps(other).
  HashRange Intersection(const HashRange& other) const {
    return {std::max(first, other.first), std::min(last, other.last)};
  }
  // The share of the hash space, in (0, 1].
  double Fraction() const { return (static_cast<double>(last - first) + 1) * 0x1p-64; }
  bool operator==(const HashRange&) const = default;
};

// Splits the hash space into `count` (>= 1) ranges of equal size, in ascending order.
std::vector<HashRange> SplitHashSpace(uint32_t count);
// Splits `range`, which has at least `count` hashes, in the same way.
std::vector<HashRange> SplitHashRange(const HashRange& range, uint32_t count);
// Returns whether `parts` are in ascending order and cover `whole` exactly once.
bool IsPartitionOf(const std::vector<HashRange>& parts, const HashRange& whole);

}  // namespace vectron
