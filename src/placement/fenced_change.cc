#include "placement/fenced_change.h"

#include <string>
#include <utility>

#include "placement/commands.h"
#include "placement/fencing.h"
#include "placement/mirrors.h"

namespace vectron::placement {
namespace {

// Returns the collection whose settings or payload indexes `command` sets, or an empty string.
std::string ReconfiguredCollection(const Command& command) {
  if (command.has_set_payload_index()) return command.set_payload_index().collection();
  return command.has_change_settings() ? command.change_settings().from().name() : std::string();
}

struct FencePlan {
  FenceScopes scopes;  // The fences that the shards must enforce before the command is proposed.
  bool must_raise = false;
  std::string reconfigured_collection;  // The collection whose second fence to wait for, if any.
};

// Fails if `command` does.
StatusOr<FencePlan> PlanFences(const Command& command, const Catalog& catalog) {
  Catalog changed = catalog;
  VECTRON_RETURN_IF_ERROR(ApplyCommand(command, &changed).status());
  if (!command.has_change_standby())
    VECTRON_RETURN_IF_ERROR(CheckLeavesMirrorsAlone(catalog, changed));
  FencePlan plan{RequiredFences(catalog, changed)};
  plan.must_raise = !plan.scopes.empty() && !CheckFencesRaised(plan.scopes, catalog).ok();
  // A command that changes nothing may be a retry of a committed change, so it waits too.
  if (!plan.scopes.empty() || changed.map_version == catalog.map_version)
    plan.reconfigured_collection = ReconfiguredCollection(command);
  return plan;
}

bool IsStaleEpoch(const Status& status) { return ReasonOf(status) == Reason::kStaleEpoch; }

}  // namespace

Task<CommandResult> CommitFencedChange(FencedChangeEnvironment environment, Command command,
                                       CatalogPtr catalog, Deadline deadline) {
  GroupClient& client = *environment.client;
  while (true) {
    if (catalog == nullptr) {  // Start over.
      if (environment.clock->Now() >= deadline) {
        co_return MakeError(Reason::kUnavailable,
                            "timed out because of concurrent changes; nothing was changed");
      }
      VECTRON_CO_ASSIGN_OR_RETURN(catalog, co_await client.Read(deadline));
    }
    VECTRON_CO_ASSIGN_OR_RETURN(const FencePlan plan, PlanFences(command, *catalog));
    catalog = nullptr;

    if (plan.must_raise) {
      Command raise = commands::RaiseFences(plan.scopes);
      raise.set_time_ms(command.time_ms());
      const StatusOr<CommandResult> raised = co_await client.Propose(std::move(raise), deadline);
      // `command` was never proposed, so the caller gets a definite failure.
      if (IsOutcomeUnknown(raised.status()))
        co_return MakeError(Reason::kUnavailable,
                            "the placement driver could not prepare the change");
      VECTRON_CO_RETURN_IF_ERROR(raised.status());
    }

    FenceVersions enforced;
    if (!plan.scopes.empty()) {
      StatusOr<FenceVersions> fences = co_await AwaitCall<FenceVersions>(
          [&](auto done) { environment.await_fences(plan.scopes, std::move(done)); });
      if (IsStaleEpoch(fences.status())) continue;
      VECTRON_CO_ASSIGN_OR_RETURN(enforced, std::move(fences));
    }

    Command fenced = commands::WithEnforcedFences(command, enforced);
    environment.complete_command(&fenced);
    const StatusOr<CommandResult> result = co_await client.Propose(std::move(fenced), deadline);
    if (IsStaleEpoch(result.status())) continue;
    if (!result.ok() || plan.reconfigured_collection.empty()) co_return result;

    const StatusOr<FenceVersions> confirmed = co_await AwaitCall<FenceVersions>([&](auto done) {
      environment.await_fences({{plan.reconfigured_collection, FenceScope::kNone}},
                               std::move(done));
    });
    const bool was_dropped = IsStaleEpoch(confirmed.status());
    if (confirmed.ok() || was_dropped) co_return result;
    co_return MakeError(Reason::kOutcomeUnknown,
                        "the change was committed, but not every shard has confirmed it, "
                        "so some nodes may still use the old settings; repeat the request");
  }
}

}  // namespace vectron::placement
