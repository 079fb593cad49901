#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "consensus/state_machine.h"

namespace vectron::consensus {

// One change to the persisted form of a SessionTable. Sets `key` to `value`, or deletes it if
// `value` is nullopt. Later changes override earlier ones.
struct SessionChange {
  std::string key;
  std::optional<std::string> value;
};

std::string EncodeApplyResult(const ApplyResult& result);
// Returns nullopt if `bytes` is malformed.
std::optional<ApplyResult> DecodeApplyResult(std::string_view bytes);

// Provides exactly-once semantics for a state machine (RIFL: Lee et al., "Implementing
// linearizability at large scale and low latency", SOSP 2015). Stores the result of each applied
// sequence number of each client session until the client acknowledges it. Usage:
//
//   if (auto previous = sessions.Find(entry.session)) return *previous;
//   ApplyResult result = ...;
//   sessions.Record(entry.session, entry.index, result, &changes);
//   // Write `changes` under a dedicated key prefix, in the same WriteBatch as the
//   // entry's effects and the applied index.
//
// The table is bounded. When more than `session_count_max` sessions are active, the least recently
// used one becomes idle: it loses its results and keeps only its lowest acceptable sequence number
// (its floor). A retry below the floor gets OUTCOME_FORGOTTEN and is not applied. When more than
// `idle_session_count_max` sessions are idle, the oldest one is deleted. Eviction depends only on
// the log, so all replicas evict the same sessions.
//
// The limits affect the replicated state and must be identical on all replicas. Not thread-safe.
// Owned by the state machine.
class SessionTable {
 public:
  struct Options {
    size_t session_count_max = 4096;         // Sessions that keep their results.
    size_t idle_session_count_max = 262144;  // Sessions that keep only their floor.
    size_t result_count_max = 1024;          // Results per session.
    size_t result_bytes_max = 64 << 10;      // Larger results are not stored.
  };

  SessionTable() : SessionTable(Options{}) {}
  explicit SessionTable(const Options& options);

  // Looks up the write that has the session id and sequence number in `write`. Returns:
  // - nullopt if the write is new and should be applied. A write without a session is always new.
  // - the stored result if the write has already been applied.
  // - OUTCOME_FORGOTTEN if the write may have been applied, but no result is stored. The caller
  //   must not apply it.
  std::optional<ApplyResult> Find(const WriteSession& write) const;

  // Records the result of applying `write` at `index`. Appends to `changes` the updates that the
  // caller must persist. Replaces an earlier result. Find must not have returned OUTCOME_FORGOTTEN.
  void Record(const WriteSession& write, LogIndex index, const ApplyResult& result,
              std::vector<SessionChange>* changes);

  // For moving sessions to another table. RaiseFloor drops the results below `floor`.
  struct ExportedSession {
    uint64_t floor = 0;
    std::map<uint64_t, ApplyResult> results;  // By sequence number.
  };
  std::map<uint64_t, ExportedSession> Export() const;
  void RaiseFloor(uint64_t id, uint64_t floor, LogIndex index, std::vector<SessionChange>* changes);

  // To restore a persisted table, call Load for each stored pair in any order, then FinishLoad.
  // Both return CORRUPTION for data that Record or Dump did not produce.
  Status Load(std::string_view key, std::string_view value);
  Status FinishLoad();

  // Returns the whole table as changes to an empty table.
  std::vector<SessionChange> Dump() const;

  void Clear();

  // Returns the number of sessions that keep their results.
  size_t session_count() const { return active_.size(); }
  size_t idle_session_count() const { return idle_.size(); }

 private:
  struct Session {
    // Results of sequence numbers below this have been discarded.
    uint64_t floor = 0;
    uint64_t sequence_max = 0;
    LogIndex last_index;  // Index of the last recorded entry.
    bool idle = false;
    std::map<uint64_t, std::string> results;  // Encoded results by sequence number.
  };
  // Each session's last index and ID, oldest first.
  using SessionsByAge = std::set<std::pair<LogIndex, uint64_t>>;

  // Returns the session, which becomes the most recently used one.
  Session& Touch(uint64_t id, LogIndex index);

  void DropResultsBelow(uint64_t floor, uint64_t id, Session* session,
                        std::vector<SessionChange>* changes);
  void EvictSessions(std::vector<SessionChange>* changes);
  static std::string EncodeSession(const Session& session);
  std::string EncodeResult(const ApplyResult& result) const;

  Options options_;
  absl::flat_hash_map<uint64_t, Session> sessions_;
  // Each session is in exactly one of `active_` and `idle_`.
  SessionsByAge active_;
  SessionsByAge idle_;
};

}  // namespace vectron::consensus
