#pragma once

#include <functional>
#include <memory>

#include "base/responder.h"
#include "placement/catalog.h"
#include "placement/group_client.h"

namespace vectron::placement {

// Commits one catalog command linearizably (docs/adr/0048): raises the fences that it needs, waits
// until the shards enforce them, and then proposes it. Restarts if a concurrent change intervenes.
// Abandoning it at any step is safe; the leader clears leftover marks.
//
// One step runs at a time, and the pending callback owns the object.
class FencedChange : public std::enable_shared_from_this<FencedChange> {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    std::shared_ptr<GroupClient> client;
    // Has the same contract as PendingChanges::AddFences.
    std::function<void(FenceScopes, Callback<FenceVersions>)> await_fences;
  };
  // What to do when a shard does not commit its fence.
  enum class Mode { kAbort, kForce };

  // `done` receives the command's result, a GroupClient error, or FenceFailed.
  FencedChange(Environment environment, Command command, Mode mode, Deadline deadline,
               Callback<CommandResult> done);

  // `catalog` is the result of a linearizable read.
  void Start(const Catalog& catalog);

 private:
  void AwaitFences(FenceScopes scopes);
  void Commit(std::optional<FenceVersions> fences);
  void Restart();

  const Environment environment_;
  const Command command_;
  const Mode mode_;
  const Deadline deadline_;
  Responder<CommandResult> respond_;
};

}  // namespace vectron::placement
