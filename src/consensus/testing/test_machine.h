#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/mutex.h"
#include "consensus/session_table.h"
#include "consensus/state_machine.h"

namespace vectron::testing {

// One that a simulated crash can meet.
class SimMachine : public consensus::StateMachine {
 public:
  // What a restart finds after a crash: a machine with the durable state.
  virtual std::shared_ptr<SimMachine> CloneDurable() const = 0;
};

// A small state machine with everything a real one has: exactly-once sessions, a
// durable state that lags behind what is applied, snapshots. Its state is a hash
// over all applied commands, and how often each was applied.
//
// It may have a real machine beside it, which gets the same calls, and then is itself only a
// witness that forgets nothing. Answers are the real one's, as AnswerText has them: its errors,
// too, are of what was applied.
//
// "Durable" is a file that a flush writes, so it outlives the object; without a file
// it is what CloneDurable gives.
class TestMachine : public SimMachine {
 public:
  // Each command of a session also writes or deletes one of some points, which clients can read.
  using Points = std::array<uint64_t, 8>;  // their values; 0: not there
  struct PointWrite {
    size_t point;
    uint64_t value;
  };
  static PointWrite PointWriteOf(const WriteSession& session);

  // Loads the state in `file`, if there is one; "" for none.
  explicit TestMachine(std::string file = "");
  // In memory, with a real one beside it.
  explicit TestMachine(std::shared_ptr<SimMachine> real);

  static std::string AnswerText(const consensus::ApplyResult& result);

  LogIndex AppliedIndex() const override;
  LogIndex DurableIndex() const override;
  StatusOr<std::vector<consensus::ApplyResult>> Apply(
      std::span<const consensus::CommittedEntry> entries) override;
  // Flushes at once.
  void RequestFlush() override;
  StatusOr<LogIndex> SaveSnapshot(const std::string& dir) override;
  Status RestoreSnapshot(const std::string& dir) override;

  std::shared_ptr<SimMachine> CloneDurable() const override;

  const SimMachine& real() const { return *real_; }
  // Over the commands in the order they were applied.
  uint64_t hash() const;
  uint64_t command_count() const;
  Points points() const;
  // How often `command` was applied.
  int CountOf(const std::string& command) const;
  int restore_count() const;
  int flush_request_count() const;
  // Called with each entry that is applied, before its answer; it must not call back.
  using Observer = std::function<void(const consensus::CommittedEntry&)>;
  void SetObserver(Observer observer);
  // Keep no commands for CountOf, only the hash.
  void ForgetCommands();
  // From now on Apply fails.
  void FailApply(Status status);

 private:
  struct State {
    LogIndex applied;
    uint64_t hash = 0;
    uint64_t command_count = 0;
    Points points = {};
    std::map<uint64_t, int> commands;             // by their hash
    std::map<std::string, std::string> sessions;  // stored form
  };

  void LoadSessions() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void FlushLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  consensus::ApplyResult ApplyOne(const consensus::CommittedEntry& entry)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string file_;
  const std::shared_ptr<SimMachine> real_;  // may be null
  mutable Mutex mutex_;
  State state_ ABSL_GUARDED_BY(mutex_);
  State durable_ ABSL_GUARDED_BY(mutex_);
  consensus::SessionTable sessions_ ABSL_GUARDED_BY(mutex_);
  Observer observer_ ABSL_GUARDED_BY(mutex_);
  bool keep_commands_ ABSL_GUARDED_BY(mutex_) = true;
  int restore_count_ ABSL_GUARDED_BY(mutex_) = 0;
  int flush_request_count_ ABSL_GUARDED_BY(mutex_) = 0;
  Status fail_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::testing
