#pragma once

#include "base/error.h"
#include "base/ids.h"
#include "consensus/host.h"
#include "consensus/log/log_store.h"
#include "consensus/membership.h"

namespace vectron::consensus {

// Unsafe recovery (GroupOptions::successor_of). After a group permanently loses quorum, a new
// replica takes over a surviving replica's log and becomes the only member.
//
// All entries in the log are treated as committed. This keeps the most data: any of them may have
// been committed, and no quorum remains to decide. The membership change is written as ordinary log
// entries in a new term, so replicas that join later reach the same membership from the log as from
// a snapshot.
//
// Messages from other members of the old group are addressed to the old replica ID, so the new
// replica ignores them.

// Performs unsafe recovery. Updates the log state `state` and its decoded membership `local`, and
// adds the corresponding log writes to `batch`. `node` is the local node and `applied` is the state
// machine's applied index. Errors: CORRUPTION, or INVALID_ARGUMENT if the old replica is not a
// member.
Status UnsafeRecover(const GroupOptions& options, NodeId node, LogIndex applied,
                     const LogStore& log, GroupLogState* state, LocalMembership* local,
                     LogBatch* batch);

}  // namespace vectron::consensus
