#include "model/cluster_version.h"

#include <fmt/format.h>

namespace vectron {

Status RequireFeature(const Feature& feature, ClusterVersion version) {
  if (IsEnabled(feature, version)) return OkStatus();
  return MakeError(
      Reason::kUnsupported,
      fmt::format("{} requires cluster version {}, but the cluster is at version {}: upgrade all "
                  "nodes and remove --cluster-version-max; `vectron admin status` shows the "
                  "versions of each node",
                  feature.name, feature.since, version),
      {{"cluster_version", std::to_string(version)},
       {"required_cluster_version", std::to_string(feature.since)}});
}

std::string VersionRange::ToString() const {
  return min == max ? std::to_string(min) : fmt::format("{}-{}", min, max);
}

Status CheckClusterVersionSupported(std::string_view node, const VersionRange& versions,
                                    ClusterVersion version, Reason reason) {
  if (version == 0 || versions.Contains(version)) return OkStatus();
  return MakeError(
      reason,
      fmt::format("incompatible versions: the cluster is at version {}, but {} supports {}; {}",
                  version, node, versions.ToString(),
                  version > versions.max ? "run a newer release, or remove --cluster-version-max"
                                         : "first upgrade the cluster to an intermediate release"));
}

Status CheckVersionRangesOverlap(std::string_view node, const VersionRange& versions,
                                 std::string_view other, const VersionRange& other_versions) {
  if (versions.Overlaps(other_versions)) return OkStatus();
  return MakeError(
      Reason::kIncompatibleFormat,
      fmt::format("incompatible versions: {} supports cluster versions {}, but {} supports {}",
                  node, versions.ToString(), other, other_versions.ToString()));
}

}  // namespace vectron
