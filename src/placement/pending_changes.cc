#include "placement/pending_changes.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

namespace vectron::placement {
namespace {

// Returns nullopt while the creation is in progress. It has been committed, so the only error is
// OUTCOME_UNKNOWN: any other would tell the caller that the call had no effect.
std::optional<StatusOr<cluster::CollectionInfo>> CreationOutcome(const std::string& name,
                                                                 CollectionId id, bool expired,
                                                                 const Catalog& catalog,
                                                                 const Liveness& liveness,
                                                                 TimePoint now) {
  const auto found = catalog.collections.find(name);
  if (found == catalog.collections.end() || found->second.id != id) {
    return MakeError(
        Reason::kOutcomeUnknown,
        fmt::format("collection '{}' was created, but was dropped before it was ready", name));
  }
  const std::vector<cluster::ShardInfo>& shards = found->second.shards;
  const auto leaderless_shard = std::find_if(shards.begin(), shards.end(), [&](const auto& shard) {
    return !liveness.HasLeader(shard, now);
  });
  if (leaderless_shard == shards.end()) return found->second;
  const size_t alive_count = std::count_if(
      leaderless_shard->replicas.begin(), leaderless_shard->replicas.end(),
      [&](const cluster::ShardReplica& replica) {
        const cluster::ReplicaReport* report = liveness.ReportOf(leaderless_shard->id, replica);
        const bool has_failed = report != nullptr && !report->failure.empty();
        return liveness.IsAlive(replica.node, now) && !has_failed;
      });
  if (!expired && 2 * alive_count > leaderless_shard->replicas.size()) return std::nullopt;
  return MakeError(
      Reason::kOutcomeUnknown,
      fmt::format("collection '{}' was created, but is not ready: shard {} has no leader yet", name,
                  leaderless_shard->id.value()));
}

// A shard's fence is the oldest version of the routing metadata that it accepts in a request.
// Returns nullopt while the request is still waiting for a shard to enforce its new fence.
std::optional<StatusOr<FenceVersions>> FenceOutcome(const FenceScopes& scopes, FenceMode mode,
                                                    Deadline leaderless_deadline, Deadline deadline,
                                                    const Catalog& catalog,
                                                    const Liveness& liveness, TimePoint now) {
  StatusOr<FenceVersions> fences = CheckFencesRaised(scopes, catalog);
  if (!fences.ok()) return fences;
  bool is_complete = true;
  for (const auto& [name, scope] : scopes) {
    for (const cluster::ShardInfo* entry : catalog.collections.at(name).AllShards()) {
      const cluster::ShardInfo& shard = *entry;
      if (EnforcesFence(shard, liveness)) continue;
      is_complete = false;
      if (now < deadline && (now < leaderless_deadline || liveness.HasLeader(shard, now))) continue;
      if (mode == FenceMode::kForce) return fences;
      return FenceNotCommittedError(
          fmt::format("nothing was changed: shard {} of collection '{}' did not confirm the change "
                      "in time. If the shard has permanently lost its quorum, recover it first. To "
                      "drop the collection or change its aliases anyway, pass force=true",
                      shard.id.value(), name));
    }
  }
  if (!is_complete) return std::nullopt;
  return fences;
}

// Returns nullopt while the leadership transfer is in progress.
std::optional<StatusOr<uint64_t>> TransferOutcome(ShardId shard, NodeId node, bool expired,
                                                  const Catalog& catalog,
                                                  const Liveness& liveness) {
  const std::vector<cluster::ReplicaReport>& reports = liveness.Replicas(node);
  const bool is_leader = std::any_of(reports.begin(), reports.end(), [&](const auto& report) {
    return report.shard == shard && report.is_leader;
  });
  if (is_leader) return catalog.map_version;
  if (!expired) return std::nullopt;
  return MakeError(
      Reason::kUnavailable,
      fmt::format(
          "node {} did not become the leader of shard {} in time; its replica may be lagging",
          node.value(), shard.value()));
}

template <typename T>
std::function<void()> BindCompletion(Responder<T> respond, StatusOr<T> result) {
  auto shared = std::make_shared<Responder<T>>(std::move(respond));
  return [shared, result = std::move(result)] { (*shared)(result); };
}

}  // namespace

void PendingChanges::AddCreationWait(std::string name, CollectionId id, Deadline deadline,
                                     Callback<cluster::CollectionInfo> done) {
  creations_.push_back({std::move(name), id, deadline, Responder(std::move(done))});
}

void PendingChanges::AddFenceWait(FenceScopes scopes, FenceMode mode, Deadline leaderless_deadline,
                                  Deadline deadline, Callback<FenceVersions> done) {
  fence_waits_.push_back(
      {std::move(scopes), mode, leaderless_deadline, deadline, Responder(std::move(done))});
}

FenceVersions PendingChanges::AbandonedFences(const Catalog& catalog) const {
  FenceVersions fences;
  for (const auto& [name, info] : catalog.collections) {
    if (info.pending_change_scope != FenceScope::kNone) fences[name] = info.fence_version();
  }
  for (const FenceWait& wait : fence_waits_) {
    for (const auto& [name, scope] : wait.scopes) {
      if (scope != FenceScope::kNone) fences.erase(name);
    }
  }
  return fences;
}

PendingChanges::Completions PendingChanges::FailFenceWaits(const Status& status) {
  Completions completions;
  for (FenceWait& wait : std::exchange(fence_waits_, {})) {
    completions.push_back(BindCompletion<FenceVersions>(std::move(wait.respond), status));
  }
  return completions;
}

void PendingChanges::AddLeaderTransferWait(ShardId shard, NodeId node, Deadline deadline,
                                           Callback<uint64_t> done) {
  transfers_.push_back({shard, node, deadline, Responder(std::move(done))});
}

PendingChanges::Completions PendingChanges::CollectFinished(const Catalog& catalog,
                                                            const Liveness& liveness,
                                                            TimePoint now) {
  Completions completions;
  std::vector<Creation> creations;
  for (Creation& creation : creations_) {
    auto outcome = CreationOutcome(creation.name, creation.id, now >= creation.deadline, catalog,
                                   liveness, now);
    if (outcome.has_value()) {
      completions.push_back(BindCompletion(std::move(creation.respond), *std::move(outcome)));
    } else {
      creations.push_back(std::move(creation));
    }
  }
  creations_ = std::move(creations);
  for (FenceWait& wait : std::exchange(fence_waits_, {})) {
    auto outcome = FenceOutcome(wait.scopes, wait.mode, wait.leaderless_deadline, wait.deadline,
                                catalog, liveness, now);
    if (outcome.has_value()) {
      completions.push_back(BindCompletion(std::move(wait.respond), *std::move(outcome)));
    } else {
      fence_waits_.push_back(std::move(wait));
    }
  }
  std::vector<Transfer> transfers;
  for (Transfer& transfer : transfers_) {
    auto outcome =
        TransferOutcome(transfer.shard, transfer.node, now >= transfer.deadline, catalog, liveness);
    if (outcome.has_value()) {
      completions.push_back(BindCompletion(std::move(transfer.respond), *std::move(outcome)));
    } else {
      transfers.push_back(std::move(transfer));
    }
  }
  transfers_ = std::move(transfers);
  return completions;
}

}  // namespace vectron::placement
