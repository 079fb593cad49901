#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "common/random.h"
#include "consensus/testing/history.h"
#include "consensus/testing/sim_cluster.h"
#include "consensus/testing/subject.h"

namespace vectron::testing {

// One group whose members, network, disks and machines have a hard time, while clients write
// and read; then all is made well, and the group must be, too. What happens follows from the
// seed alone. Throughout it is checked that
//   - replicas apply the same entries, and no term has two leaders,
//   - what was acknowledged is there exactly once, and what was refused never is,
//   - a read sees all writes that were acknowledged before it began, and what any read saw that
//     ended before,
//   - the clients' writes, deletions and reads of all points are linearizable (history.h),
//   - no replica stops, and each can go on after a crash,
//   - in the end all members agree, follow one leader, answer at once, and fall silent,
//   - a real state machine, if there is one, has done with the log what its model does, and has
//     answered so.
class RandomRun {
 public:
  // `subject` outlives the run; null: the group replicates nothing but a TestMachine.
  explicit RandomRun(uint64_t seed, Subject* subject = nullptr);
  ~RandomRun();

  // What was wrong; nothing if all was well.
  std::optional<std::string> Run();

  // How often things came about, some of which only a hard time brings. Hardly two runs have the
  // same.
  struct Tally {
    uint64_t writes = 0;
    uint64_t terms = 0;
    uint64_t memberships = 0;
    uint64_t snapshots = 0;
    uint64_t messages = 0;
    bool operator==(const Tally&) const = default;
  };
  Tally GetTally() const;

 private:
  struct Client {
    uint64_t session = 0;
    uint64_t sequence = 0;
    std::vector<std::string> attempts;  // at the present write
    int64_t begin = 0;                  // of the first of them, in `event_count_`
    bool is_waiting = false;
    TimePoint next;
  };
  // Something wrong that ends by itself.
  struct Fault {
    int node = 0;
    TimePoint end;
    std::function<void()> undo;
  };

  struct Entry {
    Term term;
    WriteSession session;
    std::string command;
  };

  static SimCluster::Options OptionsOf(uint64_t seed);
  static std::string Name(std::vector<consensus::Member> members);
  static int NodeOf(const consensus::Member& member) {
    return static_cast<int>(member.node.value());
  }

  void Fail(const std::string& what);
  void Step();
  void Check();
  void OnApply(const consensus::CommittedEntry& entry);
  Duration SomeTime(uint64_t ms_max);
  int SomeNode();  // that is up; 0 if none is

  std::string MakeCommand(const std::string& name);
  void Write(Client* client);
  void OnWritten(Client* client, const std::string& command,
                 const StatusOr<consensus::Applied>& result);
  void Read();

  // random_run_faults.cc
  enum class Kind {
    kCrash,
    kIsolate,
    kCut,
    kPause,
    kSlow,
    kDepose,
    kCrashAll,
    kTransfer,
    kMembers,
    kFlush,
    kBurst,
    kQuiet,
  };
  // Each run has its own kinds of trouble, more or less of it: what all of them together
  // prevent, a few bring about.
  void ChooseKinds();
  void Disturb();
  void OnRareMoment(int node);
  int Victim();
  void Isolate(int node);
  void Cut(int node);
  void Pause(int node);
  void Slow(int node);
  void Burst(int node);
  void CrashFor(int node, Duration time);
  void EndLater(int node, std::function<void()> undo);
  // Whether a majority might be gone if `node` were, too.
  bool IsEnough(int node) const;
  void ChangeMembers();
  int FreeNode(const std::vector<consensus::Member>& members);

  void Recover();
  bool IsWell() const;
  std::string Describe() const;
  void CheckAnswers();
  void CheckSilence();
  void CheckWrites();
  void CheckHistory();
  void CheckSubject();

  Random random_;
  Subject* const subject_;
  uint64_t command_count_ = 0;
  std::optional<std::string> failure_;
  std::vector<Client> clients_;
  uint64_t log_bytes_max_ = 0;  // when all is well again
  std::vector<Kind> kinds_;     // the more often, the likelier
  uint64_t pause_ms_max_ = 0;   // between troubles
  uint64_t fault_ms_max_ = 0;
  int victim_ = 0;
  SimCluster::Durations durations_;  // of nodes that are not slow
  uint64_t seen_snapshots_ = 0;
  uint64_t burst_count_ = 0;
  std::vector<Fault> faults_;
  TimePoint next_fault_;
  bool is_crashing_ = false;
  bool is_recovering_ = false;

  std::map<LogIndex, Entry> entries_;                   // as the first replica applied them
  std::map<LogIndex, std::string> answers_;             // that clients got
  std::set<std::string> refused_;                       // which nobody may ever apply
  std::vector<std::vector<std::string>> acknowledged_;  // all attempts at each
  LogIndex acknowledged_index_;
  LogIndex read_index_;  // up to which a read that has ended saw the log
  std::map<Term, int> leaders_;
  history::History history_;
  int64_t event_count_ = 0;  // its clock: much happens at one moment of the simulated one

  uint64_t next_replica_ = 100;
  std::set<ReplicaId> members_ever_;
  int changes_ = 0;                                             // that are asked for
  std::vector<consensus::Member> present_members_;              // as the last leader says
  std::map<int, std::vector<consensus::Member>> seen_members_;  // by node
  std::set<std::string> memberships_;                           // that were ever seen
  std::vector<std::string> expected_memberships_;
  std::map<std::string, int> asked_memberships_;  // and how often
  std::set<std::string> refused_memberships_;

  std::unique_ptr<SimCluster> cluster_;  // the last: its end calls back
};

}  // namespace vectron::testing
