#pragma once

#include <map>

#include "base/ids.h"
#include "consensus/log/log_record.h"
#include "consensus/membership.h"

namespace vectron::consensus {

// The memberships that a replica has applied, by log index. A snapshot must carry the membership at
// its index, but the Raft core keeps only the current one.
//
// Invariants:
// - The history is never empty, and its indexes increase in the order in which they are recorded.
// - Truncation keeps the membership that is in effect at the truncated index.
//
// Not thread-safe.
class MembershipHistory {
 public:
  // Starts the history with `local`, the membership stored in this replica's log, which took effect
  // at `index`.
  MembershipHistory(GroupId group, ReplicaId self, LogIndex index, const LocalMembership& local);

  // Index at which the latest membership took effect.
  LogIndex latest_index() const { return memberships_.rbegin()->first; }
  // True if this replica was a member and the latest membership excludes it.
  bool was_removed() const { return was_removed_; }
  // Returns the membership in effect at `index`, or null if the history starts after it.
  const Membership* At(LogIndex index) const;

  // Records that applying the entry at `index` resulted in `membership`. Also adds the membership
  // to `batch`, so that it is persisted in the log.
  void Record(LogIndex index, const Membership& membership, LogBatch* batch);
  // Replaces the history with the membership of a restored snapshot.
  void ResetToSnapshot(LogIndex index, const Membership& membership);
  // Discards the memberships that were superseded at or before `index`.
  void Truncate(LogIndex index);

 private:
  const GroupId group_;
  const ReplicaId self_;

  std::map<LogIndex, Membership> memberships_;
  bool was_removed_;
};

}  // namespace vectron::consensus
