#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "consensus/host.h"
#include "consensus/log/log_store.h"

// Offline repair of the log of a group that has no intact replica (`vectron admin salvage`).

namespace vectron::consensus {

// The entries of a group that could be read from a log.
struct SalvagedEntries {
  LogIndex after;  // The index before the first entry.
  LogIndex last;
  // Encoded for EntryReader, with term 1. Lost entries and membership changes are replaced by
  // entries without a command, so that every other entry keeps its index.
  std::string block = {};
  uint64_t lost_count = 0;
  LogIndex first_lost = {};  // 0 if none is lost.
};

// Returns the index before the group's first entry that `log` still has, or 0 if `log` is null or
// lacks the group.
LogIndex IndexBeforeEntries(const LogStore* log, GroupId group);

// Reads the group's entries that follow `after`, whether committed or not. `log` may be damaged
// (LogStore::OpenDamaged), or null if there is none. Each lost entry takes time and memory, and a
// log can start at any index, so `after` must be one that the group has really had.
SalvagedEntries SalvageEntries(const LogStore* log, GroupId group, LogIndex after);

// Returns true if `log` belongs to replica `self` of the group, and a state machine that has
// applied entry `applied` can continue from it.
bool CanResumeFrom(const LogStore& log, GroupId group, ReplicaId self, LogIndex applied);

// Atomically replaces the group's log by one that holds `entries`, all of them committed.
// `entries.after` must not be 0. Errors: those of LogStore::Write.
Status ReplaceGroupLog(GroupId group, ReplicaId self, const std::vector<Member>& members,
                       SalvagedEntries entries, LogStore* log);

}  // namespace vectron::consensus
