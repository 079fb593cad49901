#include "placement/fencing.h"

#include <algorithm>

// A collection's fence is the minimum cluster map version that its shards accept in a request.
// Raising it before a metadata change makes the shards reject requests based on the old metadata.

namespace vectron::placement {
namespace {

// No request depends on the state of a backfill, which changes every few seconds while one runs. A
// change of the origin raises the fence by itself, and must not wait for shards that are down.
bool AreEqualForRequests(cluster::CollectionAttributes a, cluster::CollectionAttributes b) {
  for (model::Policies* policies : {&a.policies, &b.policies}) {
    policies->clear_backfill();
    policies->clear_origin();
  }
  return a == b;
}

FenceScope ScopeOfChange(const cluster::CollectionInfo& before,
                         const cluster::CollectionInfo& after) {
  // Changing the number of replicas needs no fence: it does not affect how requests are handled,
  // and it must be possible while shards are down.
  const bool keeps_settings = before.config.vectors == after.config.vectors &&
                              (before.attributes == after.attributes ||
                               AreEqualForRequests(before.attributes, after.attributes)) &&
                              before.payload_schema == after.payload_schema;
  const bool keeps_aliases = std::includes(after.aliases.begin(), after.aliases.end(),
                                           before.aliases.begin(), before.aliases.end());
  return ScopeUnion(keeps_settings ? FenceScope::kNone : FenceScope::kSettings,
                    keeps_aliases ? FenceScope::kNone : FenceScope::kAliases);
}

}  // namespace

FenceScopes RequiredFences(const Catalog& before, const Catalog& after) {
  FenceScopes scopes;
  for (const auto& [name, info] : before.collections) {
    // A staging collection holds a backup that is being restored. Clients never access it.
    if (IsStagingName(name)) continue;
    const auto updated = after.collections.find(name);
    const bool is_dropped = updated == after.collections.end() || updated->second.id != info.id;
    const FenceScope scope = is_dropped ? FenceScope::kAll : ScopeOfChange(info, updated->second);
    if (scope != FenceScope::kNone) scopes[name] = scope;
  }
  return scopes;
}

StatusOr<FenceVersions> CheckFencesRaised(const FenceScopes& scopes, const Catalog& catalog) {
  FenceVersions versions;
  for (const auto& [name, scope] : scopes) {
    const auto found = catalog.collections.find(name);
    if (found == catalog.collections.end() ||
        !ScopeIncludes(found->second.pending_change_scope, scope)) {
      return MakeError(Reason::kStaleEpoch, "the collection is not fenced for this change");
    }
    versions[name] = found->second.fence_version();
  }
  return versions;
}

bool EnforcesFence(const cluster::ShardInfo& shard, const Liveness& liveness) {
  const uint64_t version = shard.fence.version();
  if (version == 0) return true;
  bool all_have_map = true;
  size_t voter_count = 0;
  size_t unwritable_count = 0;
  for (const cluster::ShardReplica& replica : shard.replicas) {
    const cluster::ReplicaReport* report = liveness.ReportOf(shard.id, replica);
    // One report is enough, because a replica applies the fence only after it is committed.
    if (report != nullptr && report->fence_version >= version) return true;
    all_have_map &= liveness.MapVersion(replica.node) >= version;
    if (replica.state == cluster::ReplicaState::kJoining) continue;
    ++voter_count;
    const bool has_failed = report != nullptr && !report->failure.empty();
    unwritable_count += has_failed || liveness.HasResourceAlarm(replica.node) ? 1 : 0;
  }
  for (const cluster::ShardReplica& replica : shard.read_replicas) {
    all_have_map &= liveness.MapVersion(replica.node) >= version;
  }
  // If at least half of the voters have failed or cannot write, the shard may be unable to commit
  // the fence. It must still be possible to drop the collection. Nodes also enforce the fences in
  // their own copy of the cluster map, so such a shard counts as fenced once all its nodes have a
  // map that contains the fence.
  return all_have_map && 2 * unwritable_count >= voter_count;
}

}  // namespace vectron::placement
