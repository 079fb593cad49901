#pragma once

#include "base/error.h"
#include "base/ids.h"
#include "consensus/host.h"
#include "consensus/log/log_store.h"
#include "consensus/membership.h"

namespace vectron::consensus {

// Unsafe recovery. After a group permanently loses quorum, a new replica takes over the log of a
// surviving replica on the same node and becomes the only member. GroupOptions::recovered_from
// holds the ID of the surviving replica.
//
// All entries in the log are treated as committed. This keeps the most data: any of them may have
// been committed, and no quorum remains to decide. The membership change is written as ordinary log
// entries in a new term, so a replica that joins later ends up with the same membership whether it
// replays the log or installs a snapshot.
//
// Messages from other members of the old group are addressed to the surviving replica's ID. The new
// replica has a different ID, so it ignores them.

// Performs unsafe recovery. Updates the log state `state` and its decoded membership `local`, and
// adds the corresponding log writes to `batch`. `node` is the local node and `applied` is the state
// machine's applied index. Errors: CORRUPTION, or INVALID_ARGUMENT if the surviving replica is not
// a member of the group.
Status UnsafeRecover(const GroupOptions& options, NodeId node, LogIndex applied,
                     const LogStore& log, GroupLogState* state, LocalMembership* local,
                     LogBatch* batch);

}  // namespace vectron::consensus
