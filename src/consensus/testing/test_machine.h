#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "consensus/session_table.h"
#include "consensus/state_machine.h"

namespace vectron::testing {

// A small state machine with all the features of a real one: client sessions that deduplicate
// retried commands, a durable state that lags behind the applied state, and snapshots. Its state is
// a hash of all applied commands and the number of times that each command was applied.
//
// A flush makes the applied state durable, and writes it to the file if one was given. To simulate
// a restart, construct a new TestMachine from that file, or call CloneDurable.
class TestMachine : public consensus::StateMachine {
 public:
  // The state also has eight integer registers, which stand in for the points of a collection. Each
  // command that has a session writes or deletes one of them. Test clients read them to build a
  // history for the linearizability checker.
  using Points = std::array<uint64_t, 8>;  // Point values. 0 means absent.
  struct PointWrite {
    size_t point;
    uint64_t value;
  };
  static PointWrite PointWriteOf(const WriteSession& session);

  // Loads the state from `file` if it exists. If `file` is "", the state is kept only in memory.
  explicit TestMachine(std::string file = "");

  LogIndex AppliedIndex() const override;
  LogIndex DurableIndex() const override;
  StatusOr<std::vector<consensus::ApplyResult>> Apply(
      std::span<const consensus::CommittedEntry> entries) override;
  // Flushes synchronously.
  void RequestFlush() override;
  StatusOr<LogIndex> SaveSnapshot(const std::string& dir) override;
  Status RestoreSnapshot(const std::string& dir) override;

  // Returns a machine with only the durable state, as a restart after a crash would find it.
  std::shared_ptr<TestMachine> CloneDurable() const;

  // Returns the hash of all commands in apply order.
  uint64_t hash() const;
  uint64_t command_count() const;
  Points points() const;
  // Returns how many times `command` was applied.
  int CountOf(const std::string& command) const;
  int restore_count() const;
  int flush_request_count() const;
  // Called for each applied entry before its result is returned. Must not call into the
  // TestMachine.
  using Observer = std::function<void(const consensus::CommittedEntry&)>;
  void SetObserver(Observer observer);
  // Stops counting commands for CountOf. The hash is still updated.
  void DisableCommandCounts();
  // Makes Apply fail with `status` from now on.
  void FailApply(Status status);
  // Makes the next `count` calls of SaveSnapshot fail.
  void FailSaves(int count);

 private:
  struct State {
    LogIndex applied;
    uint64_t hash = 0;
    uint64_t command_count = 0;
    Points points = {};
    std::map<uint64_t, int> commands;             // Apply count by command hash.
    std::map<std::string, std::string> sessions;  // Persisted form of the session table.
  };

  void LoadSessions() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void FlushLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  consensus::ApplyResult ApplyOne(const consensus::CommittedEntry& entry)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string file_;
  mutable Mutex mutex_;
  State state_ ABSL_GUARDED_BY(mutex_);
  State durable_ ABSL_GUARDED_BY(mutex_);
  consensus::SessionTable sessions_ ABSL_GUARDED_BY(mutex_);
  Observer observer_ ABSL_GUARDED_BY(mutex_);
  bool count_commands_ ABSL_GUARDED_BY(mutex_) = true;
  int restore_count_ ABSL_GUARDED_BY(mutex_) = 0;
  int flush_request_count_ ABSL_GUARDED_BY(mutex_) = 0;
  int save_failure_count_ ABSL_GUARDED_BY(mutex_) = 0;
  Status apply_error_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::testing
