#pragma once

#include <functional>

#include "base/task.h"
#include "placement/catalog.h"
#include "placement/group_client.h"

namespace vectron::placement {

struct FencedChangeEnvironment {
  const Clock* clock = nullptr;
  GroupClient* client = nullptr;
  // Waits until the shards of the given collections enforce their fences. For the errors, see
  // PendingChanges::AddFenceWait.
  std::function<void(FenceScopes, Callback<FenceVersions>)> await_fences;
  // May add to the command just before it is proposed, once the shards have enforced the fences.
  std::function<void(Command*)> complete_command = [](Command*) {};
};

// Commits one change to the catalog (the cluster's metadata) linearizably (docs/adr/0048). Each
// request to a shard carries the version of the metadata that it was routed with. A collection's
// fence is the minimum version that its shards accept. The steps are:
//
// 1. Mark the affected collections as changing, and raise their fences.
// 2. Wait until their shards enforce the new fences.
// 3. Propose the command.
// 4. If the command changes a collection's settings, committing it raises the fence a second time.
//    Wait until the shards enforce this second fence, and so reject requests with the old settings.
//
// If a concurrent change interferes, the steps start over. Abandoning the change at any step is
// safe, because the placement driver's leader clears any marks left over from step 1.
//
// Runs on the client's executor. `catalog` is the result of a linearizable read. Errors:
// - An error from GroupClient.
// - UNAVAILABLE (see FenceNotCommittedError), if a shard did not confirm the first fence.
// - OUTCOME_UNKNOWN, if the command was committed but a shard did not confirm the second fence.
Task<CommandResult> CommitFencedChange(FencedChangeEnvironment environment, Command command,
                                       CatalogPtr catalog, Deadline deadline);

}  // namespace vectron::placement
