#include "placement/fencing.h"

#include <algorithm>

namespace vectron::placement {
namespace {

FenceScope ScopeOfChange(const cluster::CollectionInfo& before,
                         const cluster::CollectionInfo& after) {
  // The replication factor affects no request, and must stay changeable while shards are down.
  if (before.config.vectors != after.config.vectors || before.attributes != after.attributes ||
      before.payload_schema != after.payload_schema) {
    return FenceScope::kAll;
  }
  const bool keeps_aliases = std::includes(after.aliases.begin(), after.aliases.end(),
                                           before.aliases.begin(), before.aliases.end());
  return keeps_aliases ? FenceScope::kNone : FenceScope::kAliases;
}

}  // namespace

FenceScopes RequiredFences(const Catalog& before, const Catalog& after) {
  FenceScopes scopes;
  for (const auto& [name, info] : before.collections) {
    const auto kept = after.collections.find(name);
    const FenceScope scope =
        kept == after.collections.end() ? FenceScope::kAll : ScopeOfChange(info, kept->second);
    if (scope != FenceScope::kNone) scopes[name] = scope;
  }
  return scopes;
}

StatusOr<FenceVersions> RaisedFences(const FenceScopes& scopes, const Catalog& catalog) {
  FenceVersions versions;
  for (const auto& [name, scope] : scopes) {
    const auto found = catalog.collections.find(name);
    if (found == catalog.collections.end() || found->second.changing < scope) {
      return MakeError(Reason::kStaleEpoch, "the collection is not fenced for this change");
    }
    versions[name] = found->second.fence_version();
  }
  return versions;
}

bool EnforcesFence(const cluster::ShardInfo& shard, const Liveness& liveness) {
  const uint64_t version = shard.fence.version();
  // One replica suffices: it applies only committed entries.
  const auto has_applied = [&](const cluster::ShardReplica& replica) {
    const cluster::ReplicaReport* report = liveness.ReportOf(shard.id, replica);
    return report != nullptr && report->fence_version >= version;
  };
  // A shard that is corrupt or out of disk space everywhere cannot commit anything, and dropping it
  // is the remedy. Its workers enforce the fence from their map.
  const auto is_stuck_and_informed = [&](const cluster::ShardReplica& replica) {
    const cluster::ReplicaReport* report = liveness.ReportOf(shard.id, replica);
    const bool has_failed = report != nullptr && !report->failure.empty();
    return (has_failed || liveness.HasResourceAlarm(replica.node)) &&
           liveness.MapVersion(replica.node) >= version;
  };
  return std::any_of(shard.replicas.begin(), shard.replicas.end(), has_applied) ||
         std::all_of(shard.replicas.begin(), shard.replicas.end(), is_stuck_and_informed);
}

}  // namespace vectron::placement
