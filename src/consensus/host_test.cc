#include "consensus/host.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <future>
#include <memory>
#include <thread>

#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/testing/eventually.h"
#include "base/testing/temp_dir.h"
#include "consensus/testing/memory_network.h"
#include "consensus/testing/test_machine.h"

namespace vectron::consensus {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::TestMachine;

constexpr GroupId kGroup{7};
constexpr NodeId kNode{1};
constexpr ReplicaId kSelf{1};

// One node running a single-voter group on a real disk.
class HostTest : public ::testing::Test {
 protected:
  ~HostTest() override {
    if (host_ != nullptr) host_->Stop();
  }

  void Open() {
    HostEnvironment environment;
    environment.runtime = &SystemRuntime();
    environment.metrics = &metrics_;
    options_.self = kNode;
    options_.dir = dir_.Join("log");
    auto host = Host::Open(options_, environment);
    ASSERT_TRUE(host.ok()) << host.status();
    host_ = std::move(*host);
  }

  void StartGroup(GroupId group = kGroup) {
    machine_ = std::make_shared<TestMachine>(dir_.Join("machine"));
    GroupOptions options;
    options.group = group;
    options.self = kSelf;
    options.initial_members = {{kSelf, kNode, false}};
    const Status started = host_->StartGroup(options, machine_);
    ASSERT_TRUE(started.ok()) << started;
  }

  void OpenAndStart() {
    Open();
    StartGroup();
  }

  // Restarts the host without flushing the state machine, like a killed process. The OS page cache
  // survives.
  void Restart() {
    host_->Stop();
    host_.reset();
    OpenAndStart();
  }

  std::future<StatusOr<ProposalResult>> ProposeAsync(std::string command, WriteSession session = {},
                                                     Deadline deadline = kNoDeadline) {
    auto promise = std::make_shared<std::promise<StatusOr<ProposalResult>>>();
    auto future = promise->get_future();
    host_->Propose(
        kGroup, {session, std::move(command)}, deadline,
        [promise](StatusOr<ProposalResult> result) { promise->set_value(std::move(result)); });
    return future;
  }

  StatusOr<ProposalResult> Propose(std::string command, WriteSession session = {}) {
    return ProposeAsync(std::move(command), session).get();
  }

  StatusOr<LogIndex> ReadIndex(Deadline deadline = kNoDeadline) {
    std::promise<StatusOr<LogIndex>> promise;
    host_->ReadIndex(kGroup, deadline, [&](StatusOr<LogIndex> r) { promise.set_value(r); });
    return promise.get_future().get();
  }

  Deadline DeadlineAfter(Duration duration) { return SystemRuntime().Now() + duration; }

  testing::TempDir dir_;
  HostOptions options_;
  MetricsRegistry metrics_;
  std::unique_ptr<Host> host_;
  std::shared_ptr<TestMachine> machine_;
};

TEST_F(HostTest, ProposalIsAppliedAndAcknowledged) {
  OpenAndStart();
  const auto applied = Propose("a");
  ASSERT_TRUE(applied.ok()) << applied.status();
  EXPECT_EQ(applied->result, std::to_string(applied->index.value()));
  EXPECT_EQ(machine_->CountOf("a"), 1);
  EXPECT_GE(machine_->AppliedIndex(), applied->index);
}

TEST_F(HostTest, ApplicationErrorReachesTheProposer) {
  OpenAndStart();
  EXPECT_EQ(ReasonOf(Propose("error").status()), Reason::kPointNotFound);
  EXPECT_TRUE(Propose("a").ok());
}

TEST_F(HostTest, ReadSeesEveryAcknowledgedWrite) {
  OpenAndStart();
  for (int i = 0; i < 100; ++i) {
    const auto applied = Propose("a");
    ASSERT_TRUE(applied.ok());
    const auto read_index = host_->TryReadIndex(kGroup);
    ASSERT_TRUE(read_index.has_value());
    EXPECT_GE(*read_index, applied->index);
    EXPECT_GE(*ReadIndex(), applied->index);
  }
}

TEST_F(HostTest, RestartReplaysUnflushedEntries) {
  OpenAndStart();
  for (int i = 0; i < 300; ++i) ASSERT_TRUE(Propose("command" + std::to_string(i)).ok());
  const uint64_t hash = machine_->hash();
  Restart();
  ASSERT_TRUE(ReadIndex().ok());
  EXPECT_EQ(machine_->hash(), hash);
  EXPECT_EQ(machine_->command_count(), 300u);
  machine_->RequestFlush();
  ASSERT_TRUE(Propose("more").ok());
  const uint64_t hash2 = machine_->hash();
  Restart();
  ASSERT_TRUE(ReadIndex().ok());
  EXPECT_EQ(machine_->hash(), hash2);
}

TEST_F(HostTest, SoleVoterLeadsImmediatelyAfterLosingAppliedState) {
  OpenAndStart();
  ASSERT_TRUE(Propose("a").ok());
  // The restart loses the applied state, so the membership change at the start of the log must be
  // applied again. The node must still become leader without waiting for the election timeout.
  options_.election_min = options_.election_max = std::chrono::minutes(1);
  Restart();
  ASSERT_TRUE(ReadIndex(DeadlineAfter(std::chrono::seconds(20))).ok());
  EXPECT_EQ(machine_->CountOf("a"), 1);
}

TEST_F(HostTest, RetryIsAppliedOnce) {
  OpenAndStart();
  const WriteSession session{42, 1, 0};
  const auto first = Propose("a", session);
  ASSERT_TRUE(first.ok());
  EXPECT_EQ(Propose("a", session)->result, first->result);
  Restart();
  EXPECT_EQ(Propose("a", session)->result, first->result);
  EXPECT_EQ(machine_->CountOf("a"), 1);
}

TEST_F(HostTest, ConcurrentProposalsAreAllApplied) {
  OpenAndStart();
  std::vector<std::future<StatusOr<ProposalResult>>> responses;
  for (int i = 0; i < 5000; ++i) responses.push_back(ProposeAsync(std::to_string(i)));
  for (auto& response : responses) ASSERT_TRUE(response.get().ok());
  EXPECT_EQ(machine_->command_count(), 5000u);
  const std::string text = RenderMetrics(metrics_);
  EXPECT_THAT(text, ::testing::HasSubstr("vectron_raft_proposals_total 5000"));
  EXPECT_THAT(text, ::testing::HasSubstr("vectron_log_fsync_seconds_count"));
}

TEST_F(HostTest, LargeCommandSurvivesRestart) {
  OpenAndStart();
  const std::string large(64 << 20, 'x');
  ASSERT_TRUE(Propose(large).ok());
  ASSERT_TRUE(Propose("after").ok());
  Restart();
  ASSERT_TRUE(ReadIndex().ok());
  EXPECT_EQ(machine_->CountOf(large), 1);
}

TEST_F(HostTest, OversizedCommandIsRejected) {
  options_.command_bytes_max = 1000;
  OpenAndStart();
  EXPECT_EQ(ReasonOf(Propose(std::string(1001, 'x')).status()), Reason::kLimitExceeded);
  EXPECT_TRUE(Propose(std::string(1000, 'x')).ok());
}

TEST_F(HostTest, ProposalsOverInflightLimitAreRejected) {
  options_.inflight_bytes_max = 100'000;
  OpenAndStart();
  std::vector<std::future<StatusOr<ProposalResult>>> responses;
  for (int i = 0; i < 200; ++i) responses.push_back(ProposeAsync(std::string(10'000, 'x')));
  int done = 0;
  int rejected = 0;
  for (auto& response : responses) {
    const auto result = response.get();
    if (result.ok()) {
      ++done;
    } else {
      EXPECT_EQ(ReasonOf(result.status()), Reason::kOverloaded) << result.status();
      ++rejected;
    }
  }
  EXPECT_GT(done, 0);
  EXPECT_GT(rejected, 0);
  EXPECT_EQ(machine_->command_count(), static_cast<uint64_t>(done));
  EXPECT_TRUE(Propose("a").ok());
}

TEST_F(HostTest, ExpiredProposalIsRejectedAndNotApplied) {
  OpenAndStart();
  ASSERT_TRUE(Propose("a").ok());
  const auto late = ProposeAsync("late", {}, DeadlineAfter(-milliseconds(1))).get();
  EXPECT_EQ(ReasonOf(late.status()), Reason::kUnavailable);
  ASSERT_TRUE(Propose("b").ok());
  EXPECT_EQ(machine_->CountOf("late"), 0);
}

TEST_F(HostTest, UnknownGroupReturnsNotFound) {
  Open();
  EXPECT_EQ(ReasonOf(Propose("a").status()), Reason::kShardNotFound);
  EXPECT_EQ(ReasonOf(ReadIndex().status()), Reason::kShardNotFound);
  EXPECT_FALSE(host_->TryReadIndex(kGroup).has_value());
  EXPECT_EQ(host_->GetStatus(kGroup).status().code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(ReasonOf(host_->StopGroup(kGroup)), Reason::kShardNotFound);
}

TEST_F(HostTest, StartingGroupTwiceIsRejected) {
  OpenAndStart();
  GroupOptions options;
  options.group = kGroup;
  options.self = kSelf;
  EXPECT_EQ(ReasonOf(host_->StartGroup(options, std::make_shared<TestMachine>())),
            Reason::kInvalidArgument);
}

TEST_F(HostTest, LogBelongsToOneReplica) {
  OpenAndStart();
  ASSERT_TRUE(Propose("a").ok());
  Restart();
  EXPECT_THAT(host_->LocalReplicas(), ::testing::ElementsAre(LocalReplica{kGroup, kSelf}));
  ASSERT_TRUE(host_->StopGroup(kGroup).ok());
  const GroupOptions other{kGroup, ReplicaId(2), {}};
  EXPECT_EQ(ReasonOf(host_->StartGroup(other, std::make_shared<TestMachine>())),
            Reason::kInvalidArgument);
  ASSERT_TRUE(host_->DestroyGroup(kGroup).ok());
  EXPECT_THAT(host_->LocalReplicas(), ::testing::IsEmpty());
  EXPECT_TRUE(host_->StartGroup(other, std::make_shared<TestMachine>()).ok());
}

// A state machine whose Apply blocks until it is released.
class StuckMachine : public TestMachine {
 public:
  StatusOr<std::vector<ApplyResult>> Apply(std::span<const CommittedEntry> entries) override {
    is_applying_ = true;
    while (is_stuck_) std::this_thread::yield();
    return TestMachine::Apply(entries);
  }
  bool is_applying() const { return is_applying_; }
  void Unblock() { is_stuck_ = false; }

 private:
  std::atomic<bool> is_applying_{false};
  std::atomic<bool> is_stuck_{true};
};

TEST_F(HostTest, BlockedStateMachineDoesNotBlockOtherGroups) {
  options_.apply_thread_count = 2;
  Open();
  auto stuck = std::make_shared<StuckMachine>();
  const GroupOptions options{GroupId(8), kSelf, {{kSelf, kNode, false}}};
  ASSERT_TRUE(host_->StartGroup(options, stuck).ok());
  while (!stuck->is_applying()) std::this_thread::yield();
  std::thread stopper([&] { EXPECT_TRUE(host_->StopGroup(GroupId(8)).ok()); });
  while (host_->GetStatus(GroupId(8)).ok()) std::this_thread::yield();
  StartGroup();
  EXPECT_TRUE(Propose("a").ok());
  EXPECT_TRUE(host_->StopGroup(kGroup).ok());
  stuck->Unblock();
  stopper.join();
}

TEST_F(HostTest, StoppedGroupResumesWithItsState) {
  OpenAndStart();
  ASSERT_TRUE(Propose("a").ok());
  ASSERT_TRUE(host_->StopGroup(kGroup).ok());
  EXPECT_EQ(ReasonOf(Propose("b").status()), Reason::kShardNotFound);
  EXPECT_EQ(machine_.use_count(), 1);
  StartGroup();
  ASSERT_TRUE(Propose("c").ok());
  EXPECT_EQ(machine_->CountOf("a"), 1);
}

TEST_F(HostTest, DestroyedGroupStartsEmpty) {
  OpenAndStart();
  ASSERT_TRUE(Propose("a").ok());
  ASSERT_TRUE(host_->DestroyGroup(kGroup).ok());
  StartGroup();
  ASSERT_TRUE(Propose("b").ok());
  EXPECT_EQ(machine_->CountOf("a"), 0);
  Restart();
  ASSERT_TRUE(ReadIndex().ok());
  EXPECT_EQ(machine_->command_count(), 1u);
}

// DestroyGroup appends a destroy record to the log that all groups share. The record discards the
// group's earlier entries. If a pending write of the group were appended after the record, the log
// would contain the group without its first entries, and would fail to open.
TEST_F(HostTest, NoWriteFollowsGroupDestroyRecord) {
  constexpr uint64_t kBusyCount = 40;
  constexpr uint64_t kDestroyedCount = 100;
  Open();
  const auto start = [&](uint64_t id) {
    GroupOptions options;
    options.group = GroupId(id);
    options.self = kSelf;
    options.initial_members = {{kSelf, kNode, false}};
    auto machine = std::make_shared<TestMachine>(dir_.Join("machine" + std::to_string(id)));
    ASSERT_TRUE(host_->StartGroup(options, std::move(machine)).ok());
  };
  // Keep other groups busy. Each iteration of the Raft thread's event loop then takes longer, which
  // makes it more likely that a group is destroyed while its last writes are still pending.
  std::atomic<bool> stop{false};
  for (uint64_t id = 1; id <= kBusyCount; ++id) start(id);
  std::thread load([&] {
    while (!stop) {
      std::vector<std::future<void>> responses;
      for (uint64_t id = 1; id <= kBusyCount; ++id) {
        auto completed = std::make_shared<std::promise<void>>();
        responses.push_back(completed->get_future());
        host_->Propose(GroupId(id), {{}, "load"}, kNoDeadline,
                       [completed](const StatusOr<ProposalResult>&) { completed->set_value(); });
      }
      for (auto& response : responses) response.wait();
    }
  });
  for (uint64_t id = kBusyCount + 1; id <= kBusyCount + kDestroyedCount; ++id) {
    start(id);
    std::promise<StatusOr<ProposalResult>> applied;
    host_->Propose(GroupId(id), {{}, "a"}, kNoDeadline,
                   [&](StatusOr<ProposalResult> result) { applied.set_value(std::move(result)); });
    EXPECT_TRUE(applied.get_future().get().ok());
    EXPECT_TRUE(host_->DestroyGroup(GroupId(id)).ok());
  }
  stop = true;
  load.join();
  host_->Stop();
  host_.reset();
  Open();
  ASSERT_NE(host_, nullptr);
  for (uint64_t id = kBusyCount + 1; id <= kBusyCount + kDestroyedCount; ++id) {
    EXPECT_FALSE(host_->HasLog(GroupId(id))) << id;
  }
}

TEST_F(HostTest, StatusReportsLeader) {
  OpenAndStart();
  ASSERT_TRUE(Propose("a").ok());
  const auto status = host_->GetStatus(kGroup);
  ASSERT_TRUE(status.ok());
  EXPECT_TRUE(status->is_leader);
  EXPECT_EQ(status->leader, (Member{kSelf, kNode, false}));
  EXPECT_THAT(status->members, ::testing::ElementsAre(Member{kSelf, kNode, false}));
  EXPECT_TRUE(status->health.ok());
  EXPECT_GE(status->applied, LogIndex(2));
}

TEST_F(HostTest, FailedStateMachineStopsItsGroupOnly) {
  OpenAndStart();
  ASSERT_TRUE(Propose("a").ok());
  machine_->FailApply(Internal("no disk"));
  const auto result = Propose("b");
  EXPECT_FALSE(result.ok());
  EXPECT_EQ(ReasonOf(result.status()), Reason::kOutcomeUnknown) << result.status();
  EXPECT_FALSE(Propose("c").ok());
  EXPECT_FALSE(host_->TryReadIndex(kGroup).has_value());
  EXPECT_FALSE(host_->GetStatus(kGroup)->health.ok());
  const auto failed = machine_;
  StartGroup(GroupId(8));
  std::promise<StatusOr<ProposalResult>> promise;
  host_->Propose(GroupId(8), {{}, "x"}, kNoDeadline,
                 [&](StatusOr<ProposalResult> r) { promise.set_value(std::move(r)); });
  EXPECT_TRUE(promise.get_future().get().ok());
}

TEST_F(HostTest, WaitAppliedCompletesAtIndexOrDeadline) {
  OpenAndStart();
  const auto first = Propose("a");
  ASSERT_TRUE(first.ok());
  const auto wait = [&](LogIndex index, Deadline deadline) {
    auto promise = std::make_shared<std::promise<StatusOr<LogIndex>>>();
    host_->WaitApplied(kGroup, index, deadline, [promise](auto r) { promise->set_value(r); });
    return promise->get_future();
  };
  EXPECT_TRUE(wait(first->index, kNoDeadline).get().ok());
  auto next = wait(Next(first->index), kNoDeadline);
  ASSERT_TRUE(Propose("b").ok());
  EXPECT_TRUE(next.get().ok());
  EXPECT_EQ(ReasonOf(wait(LogIndex(1'000'000), DeadlineAfter(milliseconds(50))).get().status()),
            Reason::kDeadlineExceeded);
}

TEST_F(HostTest, StopCompletesAllPendingRequests) {
  OpenAndStart();
  std::vector<std::future<StatusOr<ProposalResult>>> responses;
  for (int i = 0; i < 1000; ++i) responses.push_back(ProposeAsync(std::string(1000, 'x')));
  auto promise = std::make_shared<std::promise<StatusOr<LogIndex>>>();
  host_->WaitApplied(kGroup, LogIndex(1'000'000), kNoDeadline,
                     [promise](auto r) { promise->set_value(r); });
  host_->Stop();
  host_->Stop();
  EXPECT_EQ(ReasonOf(promise->get_future().get().status()), Reason::kShuttingDown);
  for (auto& response : responses) {
    const auto result = response.get();
    if (result.ok()) continue;
    const Reason reason = ReasonOf(result.status());
    EXPECT_TRUE(reason == Reason::kShuttingDown || reason == Reason::kOutcomeUnknown);
  }
  EXPECT_EQ(ReasonOf(Propose("late").status()), Reason::kShuttingDown);
}

// A request that the host accepts while Stop is running must complete without waiting for the
// host's destructor.
TEST_F(HostTest, RequestsRacingWithStopComplete) {
  for (int round = 0; round < 20; ++round) {
    OpenAndStart();
    std::atomic<int> issued{0};
    std::atomic<int> completed{0};
    std::atomic<bool> stop{false};
    std::vector<std::thread> clients;
    for (int t = 0; t < 3; ++t) {
      clients.emplace_back([&] {
        while (!stop) {
          issued += 2;
          host_->Propose(kGroup, {{}, "a"}, kNoDeadline, [&](const auto&) { ++completed; });
          host_->ReadIndex(kGroup, kNoDeadline, [&](const auto&) { ++completed; });
        }
      });
    }
    while (issued < 100) {
    }
    host_->Stop();
    stop = true;
    for (std::thread& client : clients) client.join();
    ASSERT_EQ(issued.load(), completed.load()) << "round " << round;
  }
}

TEST_F(HostTest, LogIsTruncatedUpToDurableIndex) {
  options_.flush_threshold_bytes = 4 << 20;
  options_.log_segment_bytes = 1 << 20;
  OpenAndStart();
  for (int i = 0; i < 200; ++i) ASSERT_TRUE(Propose(std::string(100'000, 'a' + i % 26)).ok());
  // Wait for the host's periodic log truncation, which runs once a second.
  for (int i = 0; i < 100; ++i) {
    if (host_->GetStatus(kGroup)->first_index > LogIndex(100)) break;
    std::this_thread::sleep_for(milliseconds(50));
    ASSERT_TRUE(Propose("a").ok());
  }
  EXPECT_GT(host_->GetStatus(kGroup)->first_index, LogIndex(100));
  EXPECT_GT(machine_->flush_request_count(), 0);
  const uint64_t hash = machine_->hash();
  Restart();
  ASSERT_TRUE(ReadIndex().ok());
  EXPECT_EQ(machine_->hash(), hash);
}

// The simulations have no threads, so only this test lets a transport's thread run rounds.
TEST(ReplicatedHostTest, ConcurrentReadsOnEveryNodeSeeAcknowledgedWrites) {
  const testing::TempDir dir;
  testing::MemoryNetwork network({.delay_min = {}, .delay_max = {}}, &SystemRuntime());
  const std::jthread deliverer([&](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      if (!network.DeliverDuePackets()) SystemRuntime().SleepFor(std::chrono::microseconds(50));
    }
  });
  std::vector<Member> members;
  for (uint64_t id = 1; id <= 3; ++id) members.push_back({ReplicaId(id), NodeId(id), false});
  std::vector<std::unique_ptr<Host>> hosts;
  for (const Member& member : members) {
    const std::string path = dir.Join(std::to_string(member.node.value()));
    auto host =
        Host::Open({.self = member.node, .dir = path, .seed = member.node.value()},
                   {.runtime = &SystemRuntime(), .transport = network.TransportOf(member.node)});
    ASSERT_TRUE(host.ok()) << host.status();
    hosts.push_back(*std::move(host));
    GroupOptions options;
    options.group = kGroup;
    options.self = member.replica;
    options.initial_members = members;
    ASSERT_TRUE(
        hosts.back()->StartGroup(options, std::make_shared<TestMachine>(path + "-state")).ok());
  }

  // Any request may fail while there is no leader.
  std::atomic<uint64_t> acknowledged = 0;
  std::atomic<int> write_count = 0;
  std::array<std::atomic<int>, 3> confirmed_on_deliverer_counts{};
  std::vector<std::jthread> clients;
  for (size_t i = 0; i < hosts.size(); ++i) {
    clients.emplace_back([&, i](const std::stop_token& stop) {
      while (!stop.stop_requested()) {
        const Deadline deadline = SystemRuntime().Now() + seconds(1);
        const auto written = SyncCall<ProposalResult>(
            [&](auto done) { hosts[i]->Propose(kGroup, {{}, "a"}, deadline, std::move(done)); });
        if (written.ok()) {
          acknowledged = written->index.value();
          ++write_count;
        }
        const uint64_t before = acknowledged;
        const auto read = SyncCall<LogIndex>([&](auto done) {
          hosts[i]->ReadIndex(kGroup, deadline, [&, done = std::move(done)](auto index) mutable {
            confirmed_on_deliverer_counts[i] += std::this_thread::get_id() == deliverer.get_id();
            done(std::move(index));
          });
        });
        EXPECT_GE(read.value_or(LogIndex(before)).value(), before);
      }
    });
  }
  EXPECT_TRUE(Eventually([&] {
    return write_count >= 50 &&
           std::all_of(confirmed_on_deliverer_counts.begin(), confirmed_on_deliverer_counts.end(),
                       [](const auto& count) { return count > 0; });
  }));
}

}  // namespace
}  // namespace vectron::consensus
