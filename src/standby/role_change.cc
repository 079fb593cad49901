#include "standby/role_change.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "standby/mirror_plan.h"

namespace vectron::standby {
namespace {

using Request = peer::ChangeRoleRequest;
using Change = std::optional<cluster::ChangeStandby>;  // Empty if there is nothing to change.

struct Peer {
  RemoteCatalog catalog;
  std::optional<double> lag_seconds;
};

Task<Peer> DescribePeer(const Context* context, net::EventLoop* loop, Remote remote) {
  VECTRON_CO_ASSIGN_OR_RETURN(const auto cluster,
                              RemoteCluster::Open(remote, context->runtime, loop));
  const peer::DescribeRequest request;
  VECTRON_CO_ASSIGN_OR_RETURN(const peer::Description description,
                              co_await context->Await<peer::Description>([&](auto done) {
                                cluster->Call<peer::Description>(kDescribeMethod, request,
                                                                 2 * kCallTimeout, std::move(done));
                              }));
  if (description.cluster_id() == context->cluster_id)
    co_return InvalidArgument(fmt::format("{} belongs to this same cluster", remote.address()));
  Peer found;
  VECTRON_CO_ASSIGN_OR_RETURN(found.catalog, RemoteCatalog::Of(description));
  if (description.has_lag_seconds()) found.lag_seconds = description.lag_seconds();
  co_return found;
}

StatusOr<Change> PlanFollow(const cluster::ClusterMap& map, const Request::Follow& follow,
                            const RemoteCatalog& primary) {
  constexpr int kCollectionsMax = 1'000;
  const Standby& before = map.standby.message;
  if (map.standby.is_standby() && before.remote_id() != primary.cluster_id) {
    return InvalidArgument(fmt::format("this cluster follows another one, at {}; promote it first",
                                       before.remote().address()));
  }
  if (!map.standby.is_standby() && primary.standby.stage() != Standby::PRIMARY) {
    return InvalidArgument(fmt::format("{} is itself a standby, of {}", follow.primary().address(),
                                       primary.standby.remote().address()));
  }
  if (follow.collections_size() > kCollectionsMax)
    return InvalidArgument(fmt::format("at most {} collections can be listed", kCollectionsMax));
  for (const std::string& name : follow.collections()) {
    VECTRON_RETURN_IF_ERROR(ValidateNewCollectionName(name));
    for (const cluster::CollectionInfo& source : primary.collections) {
      if (!std::binary_search(source.aliases.begin(), source.aliases.end(), name)) continue;
      return InvalidArgument(fmt::format("'{}' is an alias; list its collection, '{}', instead",
                                         name, source.config.name));
    }
  }
  cluster::ChangeStandby change;
  Standby& after = change.standby.message;
  // A standby keeps its progress when it gets a new address or key.
  if (map.standby.is_standby()) after = before;
  if (!map.standby.is_standby()) after.set_stage(Standby::FOLLOWING);
  if (!std::equal(after.collections().begin(), after.collections().end(),
                  follow.collections().begin(), follow.collections().end())) {
    after.clear_complete_at_ms();
  }
  *after.mutable_remote() = follow.primary();
  *after.mutable_collections() = follow.collections();
  after.set_remote_id(primary.cluster_id);
  after.clear_error();
  VECTRON_RETURN_IF_ERROR(PlanFollowing(map, primary, follow.replaces(), &change));
  return Change(std::move(change));
}

StatusOr<Change> PlanSwitch(const Context& context, const cluster::ClusterMap& map,
                            const Request& request, const Peer& successor) {
  const Remote& remote = request.switch_to();
  // Writes wait until the successor has caught up.
  constexpr double kLagSecondsMax = 30;
  const Standby& before = map.standby.message;
  const Standby& other = successor.catalog.standby;
  if (map.standby.is_standby()) {
    // It may be the same command again.
    if (before.remote_id() == successor.catalog.cluster_id && before.switch_id() != 0)
      return Change();
    return InvalidArgument("this cluster is a standby; run the command against the primary");
  }
  if (other.stage() == Standby::PRIMARY || other.remote_id() != context.cluster_id)
    return InvalidArgument(fmt::format("{} is not a standby of this cluster", remote.address()));
  if (other.is_ahead() || successor.lag_seconds.value_or(kLagSecondsMax) >= kLagSecondsMax) {
    return InvalidArgument(fmt::format(
        "the standby has not caught up, so writes would pause for long; see `vectron standby "
        "status --server {}`",
        remote.address()));
  }
  cluster::ChangeStandby change = PlanDemotion(map, context.cluster_id, successor.catalog).change;
  Standby& after = change.standby.message;
  after.set_stage(Standby::DEMOTED);
  after.set_switch_id(context.runtime->NewSeed() | 1);
  after.set_switch_timeout_ms(request.switch_timeout_ms());
  *after.mutable_remote() = remote;
  after.set_remote_id(successor.catalog.cluster_id);
  *after.mutable_collections() = other.collections();
  after.set_complete_at_ms(context.runtime->WallTimeMs());
  return Change(std::move(change));
}

StatusOr<Change> PlanEmergencyPromotion(const cluster::ClusterMap& map,
                                        const Request::Promote& promote) {
  if (!map.standby.is_standby()) return Change();
  if (map.standby.message.complete_at_ms() == 0 && !promote.is_forced()) {
    return InvalidArgument(
        "the standby has never had all of the primary's data; with --force, it is promoted with "
        "the collections whose copy is complete");
  }
  return Change(PlanPromotion(map));
}

StatusOr<Change> Plan(const Context& context, const cluster::ClusterMap& map,
                      const Request& request, const Peer& other) {
  switch (request.change_case()) {
    case Request::kFollow:
      return PlanFollow(map, request.follow(), other.catalog);
    case Request::kPromote:
      return PlanEmergencyPromotion(map, request.promote());
    case Request::kSwitchTo:
      return PlanSwitch(context, map, request, other);
    case Request::kCancelSwitch:
      return map.standby.message.stage() == Standby::DEMOTED &&
                     map.standby.message.switch_id() == request.cancel_switch()
                 ? Change(PlanCancellation(map))
                 : Change();
    case Request::CHANGE_NOT_SET:
      break;
  }
  return InvalidArgument("the change is missing or is not supported by this version");
}

}  // namespace

Task<> ChangeRole(const Context* context, net::EventLoop* loop, peer::ChangeRoleRequest request) {
  constexpr int kAttemptsMax = 20;
  Peer other;
  if (request.has_follow() || request.has_switch_to()) {
    const Remote& remote = request.has_follow() ? request.follow().primary() : request.switch_to();
    VECTRON_CO_ASSIGN_OR_RETURN(other, co_await DescribePeer(context, loop, remote));
  }
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    VECTRON_CO_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, co_await context->ReadMap());
    VECTRON_CO_ASSIGN_OR_RETURN(Change change, Plan(*context, *map, request, other));
    if (!change.has_value()) co_return OkStatus();
    if (change->standby.is_standby()) change->standby.message.set_owner(context->owner_id);
    const StatusOr<uint64_t> version = co_await context->Commit(map, *std::move(change));
    if (ReasonOf(version.status()) != Reason::kConditionFailed) co_return version.status();
  }
  co_return MakeError(Reason::kUnavailable, "too many concurrent changes to the standby");
}

}  // namespace vectron::standby
