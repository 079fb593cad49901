#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/responder.h"
#include "placement/catalog.h"
#include "placement/group_client.h"

namespace vectron::placement {

// Commits one catalog command linearizably (docs/adr/0048). A collection's fence is the minimum
// cluster map version that its shards accept in a request. This class raises the fences that the
// command needs, waits until the shards enforce them, and then proposes the command. After a change
// of settings commits, it also waits for a second fence, which rejects requests that still use the
// old settings. It restarts if a concurrent change intervenes. Abandoning the change at any step is
// safe, because the leader clears leftover `pending_change_scope` values.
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

  // `done` receives the command's result, a GroupClient error, FenceFailed, or OUTCOME_UNKNOWN if
  // the command was committed but a shard did not confirm the second fence.
  FencedChange(Environment environment, Command command, Deadline deadline,
               Callback<CommandResult> done);

  // `catalog` is the result of a linearizable read.
  void Start(const Catalog& catalog);

 private:
  void AwaitFences(FenceScopes scopes);
  void Commit(FenceVersions fences);
  void OnCommitted(const CommandResult& result);
  void Restart();

  const Environment environment_;
  const Command command_;
  const Deadline deadline_;
  std::string reconfigured_collection_;  // The collection whose second fence to wait for, if any.
  Responder<CommandResult> respond_;
};

}  // namespace vectron::placement
