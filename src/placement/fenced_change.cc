#include "placement/fenced_change.h"

#include <utility>

#include "placement/fencing.h"

// A collection's fence is the minimum cluster map version that its shards accept in a request.
// Raising the fence makes the shards reject requests that were routed with older metadata.

namespace vectron::placement {
namespace {

// Returns the collection whose settings or payload indexes `command` sets, or an empty string.
std::string ReconfiguredCollection(const Command& command) {
  if (const auto* index = std::get_if<SetPayloadIndex>(&command.body)) return index->collection;
  const auto* settings = std::get_if<ChangeSettings>(&command.body);
  return settings != nullptr ? settings->from.config.name : std::string();
}

}  // namespace

FencedChange::FencedChange(Environment environment, Command command, Deadline deadline,
                           Callback<CommandResult> done)
    : environment_(std::move(environment)),
      command_(std::move(command)),
      deadline_(deadline),
      respond_(std::move(done)) {}

void FencedChange::Start(const Catalog& catalog) {
  Catalog changed = catalog;
  const Status dry_run = ApplyCommand(command_, &changed).status();
  if (!dry_run.ok()) return respond_(dry_run);
  FenceScopes scopes = RequiredFences(catalog, changed);
  // A settings change that needs a fence raises it twice: before the change is proposed, and again
  // when the change commits. OnCommitted waits until the shards enforce the second fence. It also
  // waits if the command changes nothing, because the command may be a retry of a committed change.
  const bool is_no_op = changed.map_version == catalog.map_version;
  reconfigured_collection_ =
      !scopes.empty() || is_no_op ? ReconfiguredCollection(command_) : std::string();
  if (scopes.empty()) return Commit(FenceVersions());
  if (CheckFencesRaised(scopes, catalog).ok()) return AwaitFences(std::move(scopes));
  environment_.client->Propose(
      {command_.time_ms, RaiseFences{scopes}}, deadline_,
      [self = shared_from_this(), scopes](const StatusOr<CommandResult>& fence_result) {
        if (fence_result.ok()) return self->AwaitFences(scopes);
        if (!IsOutcomeUnknown(fence_result.status())) return self->respond_(fence_result.status());
        // It is unknown whether RaiseFences committed, but command_ was never proposed, so the
        // caller gets a definite failure.
        self->respond_(
            MakeError(Reason::kUnavailable, "the placement driver could not prepare the change"));
      });
}

void FencedChange::AwaitFences(FenceScopes scopes) {
  environment_.await_fences(std::move(scopes),
                            [self = shared_from_this()](StatusOr<FenceVersions> fences) {
                              if (fences.ok()) return self->Commit(*std::move(fences));
                              if (ReasonOf(fences.status()) == Reason::kStaleEpoch)
                                return self->Restart();
                              self->respond_(fences.status());
                            });
}

void FencedChange::Commit(FenceVersions fences) {
  environment_.client->Propose({command_.time_ms, command_.body, std::move(fences)}, deadline_,
                               [self = shared_from_this()](const StatusOr<CommandResult>& result) {
                                 if (ReasonOf(result.status()) == Reason::kStaleEpoch)
                                   return self->Restart();
                                 if (!result.ok()) return self->respond_(result.status());
                                 self->OnCommitted(*result);
                               });
}

void FencedChange::OnCommitted(const CommandResult& result) {
  if (reconfigured_collection_.empty()) return respond_(result);
  environment_.await_fences(
      {{reconfigured_collection_, FenceScope::kNone}},
      [self = shared_from_this(), result](const StatusOr<FenceVersions>& fences) {
        const bool collection_was_dropped = ReasonOf(fences.status()) == Reason::kStaleEpoch;
        if (fences.ok() || collection_was_dropped) return self->respond_(result);
        self->respond_(
            MakeError(Reason::kOutcomeUnknown,
                      "the change was committed, but not every shard has confirmed it, "
                      "so some nodes may still use the old settings; repeat the request"));
      });
}

void FencedChange::Restart() {
  if (environment_.clock->Now() >= deadline_) {
    return respond_(MakeError(Reason::kUnavailable,
                              "timed out because of concurrent changes; nothing was changed"));
  }
  environment_.client->Read(
      deadline_,
      PostingTo<CatalogPtr>(environment_.executor,
                            [self = shared_from_this()](const StatusOr<CatalogPtr>& catalog) {
                              if (!catalog.ok()) return self->respond_(catalog.status());
                              self->Start(**catalog);
                            }));
}

}  // namespace vectron::placement
