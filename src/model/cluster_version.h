#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/error.h"

// Cluster versions let nodes of different releases work together during a rolling upgrade (ADR 58).
//
// Each node supports a range of versions. The cluster version is the highest version that all nodes
// support, and it never decreases. It is stored in the catalog (the cluster's replicated metadata)
// and distributed to all nodes. A node uses only the features that the cluster version enables.
// CONTRIBUTING.md explains how to gate a new feature.

namespace vectron {

using ClusterVersion = uint32_t;

// The versions that this build supports.
inline constexpr ClusterVersion kClusterVersionMin = 1;
inline constexpr ClusterVersion kClusterVersionMax = 3;

// A version-gated feature is anything that an older node would reject, ignore or evaluate
// differently, such as a catalog command, a shard command format, a file format, text analyzer
// behavior or a search option.
struct Feature {
  ClusterVersion since;   // The first version that enables it.
  std::string_view name;  // For error messages.
};

// The table of versions. Once a version is released, its features must not change.
namespace feature {

// Version 1 is the baseline. It includes protobuf messages between nodes, protobuf filters in shard
// commands, the current text analyzers, and every command and search option not listed below.

// Version 2
inline constexpr Feature kForcedAliasChanges{2, "changing aliases with force=true"};
inline constexpr Feature kApiKeys{2, "managing API keys"};
inline constexpr Feature kRateLimits{2, "rate limits in strict mode"};
inline constexpr Feature kDataLimits{2, "limiting the size of the data in strict mode"};
inline constexpr Feature kZeroCosineVectors{2, "storing a zero vector with the cosine metric"};
inline constexpr Feature kPayloadOnlyCollections{2, "a collection without vector fields"};
inline constexpr Feature kDatatypes{2, "a datatype other than float32"};
inline constexpr Feature kTuningHints{2, "storing Qdrant tuning settings that have no effect"};
inline constexpr Feature kBackups{2, "online backup"};
inline constexpr Feature kVectorFieldChanges{2, "changing a collection's vector fields"};
// Version 4 of the filter semantics (FilterVersion), which is numbered separately.
inline constexpr Feature kFilterV4{2, "ignoring invalid geo coordinates in a conditional write"};

// Version 3
inline constexpr Feature kLowBitCodes{3, "quantization with fewer than 8 bits"};
inline constexpr Feature kQuantizationParams{3, "quantization options in a search"};

}  // namespace feature

// Use this to choose between an old and a new format or behavior.
constexpr bool IsEnabled(const Feature& feature, ClusterVersion version) {
  return version >= feature.since;
}

// Use this to reject a request. Returns UNSUPPORTED unless `version` enables the feature. The
// error's details contain the keys "cluster_version" and "required_cluster_version".
Status RequireFeature(const Feature& feature, ClusterVersion version);

// The cluster versions that a node supports, inclusive. The default describes a node that has not
// reported its range yet.
struct VersionRange {
  ClusterVersion min = kClusterVersionMin;
  ClusterVersion max = kClusterVersionMin;

  bool Contains(ClusterVersion version) const { return min <= version && version <= max; }
  bool Overlaps(const VersionRange& other) const {
    return Contains(other.min) || other.Contains(min);
  }
  // Returns "1" or "1-2".
  std::string ToString() const;

  bool operator==(const VersionRange&) const = default;
};

inline constexpr VersionRange kSupportedVersions{kClusterVersionMin, kClusterVersionMax};

// Checks that a node's supported `versions` contain the cluster version, `version`. If they do not,
// returns an error with the code `reason` and a message that names `node` and suggests a fix.
// Always succeeds if `version` is 0 (unknown).
Status CheckClusterVersionSupported(std::string_view node, const VersionRange& versions,
                                    ClusterVersion version,
                                    Reason reason = Reason::kIncompatibleFormat);

// Returns INCOMPATIBLE_FORMAT unless the two named nodes have a version in common.
Status CheckVersionRangesOverlap(std::string_view node, const VersionRange& versions,
                                 std::string_view other, const VersionRange& other_versions);

}  // namespace vectron
