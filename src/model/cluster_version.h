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

// Version 1 is the baseline and includes everything. The features of later versions are listed
// here, as `inline constexpr Feature` values. Once a version is released, they must not change.
inline constexpr Feature kExactTenantUsage{2, "exact sizes of tenants"};
inline constexpr Feature kPinnedViews{2, "pinned read views"};
inline constexpr Feature kStoredShardKeys{2, "stored shard keys"};
inline constexpr Feature kNodeCompaction{2, "compaction of former replicas"};
inline constexpr Feature kTextSearch{2, "full-text search"};
inline constexpr Feature kStatistics{3, "aggregations of numbers and datetimes"};
inline constexpr Feature kPagedFacets{3, "facets in pages"};
inline constexpr Feature kSymbolTerms{3, "words with symbols in the default analyzer"};
inline constexpr Feature kCodeTokenizer{3, "the tokenizer 'code'"};
inline constexpr Feature kNestedIndexes{3, "the option 'nested' of a payload index"};
inline constexpr Feature kRename{3, "renaming a collection"};
inline constexpr Feature kUndelete{3, "keeping dropped collections"};
inline constexpr Feature kClone{3, "cloning a collection"};
inline constexpr Feature kDerivedVectors{3, "derived vector fields"};
inline constexpr Feature kDirectTransfers{3, "transfers between workers and backup targets"};
inline constexpr Feature kAutoQuantization{3, "automatic quantization"};
inline constexpr Feature kChangeFeed{3, "the change feed"};
inline constexpr Feature kStandby{3, "a standby"};
inline constexpr Feature kIvfEdits{3, "payload edits in IVF files"};
inline constexpr Feature kEmptiedSources{2, "recovery of a lost source of a resharding"};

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
