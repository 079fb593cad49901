#include "placement/fenced_change.h"

#include <utility>

#include "placement/fencing.h"

namespace vectron::placement {

FencedChange::FencedChange(Environment environment, Command command, Mode mode, Deadline deadline,
                           Callback<CommandResult> done)
    : environment_(std::move(environment)),
      command_(std::move(command)),
      mode_(mode),
      deadline_(deadline),
      respond_(std::move(done)) {}

void FencedChange::Start(const Catalog& catalog) {
  Catalog changed = catalog;
  const Status dry_run = ApplyCommand(command_, &changed).status();
  if (!dry_run.ok()) return respond_(dry_run);
  FenceScopes scopes = RequiredFences(catalog, changed);
  if (scopes.empty()) return Commit(FenceVersions());
  if (RaisedFences(scopes, catalog).ok()) return AwaitFences(std::move(scopes));
  environment_.client->Change(
      {command_.time_ms, RaiseFences{scopes}}, deadline_,
      [self = shared_from_this(), scopes](const StatusOr<CommandResult>& raised) {
        if (raised.ok()) return self->AwaitFences(scopes);
        if (!IsOutcomeUnknown(raised.status())) return self->respond_(raised.status());
        // Only the fence is in doubt; the command was never proposed.
        self->respond_(MakeError(Reason::kUnavailable, "placement could not prepare the change"));
      });
}

void FencedChange::AwaitFences(FenceScopes scopes) {
  environment_.await_fences(
      std::move(scopes), [self = shared_from_this()](StatusOr<FenceVersions> fences) {
        if (fences.ok()) return self->Commit(*std::move(fences));
        if (ReasonOf(fences.status()) == Reason::kStaleEpoch) return self->Restart();
        const bool is_forced = self->mode_ == Mode::kForce && IsFenceFailure(fences.status());
        is_forced ? self->Commit(std::nullopt) : self->respond_(fences.status());
      });
}

void FencedChange::Commit(std::optional<FenceVersions> fences) {
  environment_.client->Change({command_.time_ms, command_.body, std::move(fences)}, deadline_,
                              [self = shared_from_this()](StatusOr<CommandResult> result) {
                                if (ReasonOf(result.status()) == Reason::kStaleEpoch)
                                  return self->Restart();
                                self->respond_(std::move(result));
                              });
}

void FencedChange::Restart() {
  if (environment_.clock->Now() >= deadline_) {
    return respond_(MakeError(Reason::kUnavailable,
                              "timed out behind concurrent changes; nothing was changed"));
  }
  environment_.client->Read(deadline_,
                            [self = shared_from_this()](const StatusOr<CatalogPtr>& catalog) {
                              if (!catalog.ok()) return self->respond_(catalog.status());
                              self->Start(**catalog);
                            });
}

}  // namespace vectron::placement
