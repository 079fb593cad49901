#include "cluster/raft/raft_transport.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "base/runtime.h"
#include "base/sync_call.h"
#include "cluster/raft/convert_raft.h"
#include "cluster/raft/testing/test_process.h"
#include "net/grpc/client/unary_client_call.h"
#include "net/grpc/status.h"
#include "net/testing/tcp_proxy.h"

namespace vectron::cluster {
namespace {

using consensus::GroupMessage;
using std::chrono::hours;
using std::chrono::milliseconds;
using ::testing::HasSubstr;
using vectron::testing::PortOf;
using vectron::testing::TcpProxy;
using vectron::testing::TestProcess;

constexpr NodeId kOne{1};
constexpr NodeId kTwo{2};

// Two nodes, with a TCP proxy in front of each.
class RaftTransportTest : public ::testing::Test {
 protected:
  // The nodes have each other's addresses but are not started yet.
  void SetUp() override {
    one_.directory.Update({one_.Info(), two_.Info(to_two_.address())});
    two_.directory.Update({one_.Info(to_one_.address()), two_.Info()});
  }
  void StartBoth() {
    one_.Start();
    two_.Start();
    one_.WaitUntilConnectedTo(&two_);
    two_.WaitUntilConnectedTo(&one_);
  }

  TestProcess one_{1};
  TestProcess two_{2};
  TcpProxy to_one_{PortOf(one_.address())};
  TcpProxy to_two_{PortOf(two_.address())};
};

TEST_F(RaftTransportTest, MessagesOfAllGroupsArriveInOrder) {
  StartBoth();
  const size_t before = two_.receiver.WaitForMessages(kOne, 0).size();
  std::vector<GroupMessage> sent;
  for (uint64_t i = 0; i < 200; ++i) {
    sent.push_back({GroupId(1 + i % 7), std::string(i * i * 5, static_cast<char>(i))});
    one_.transport->Send(kTwo, {sent.back()});
  }
  const auto received = two_.receiver.WaitForMessages(kOne, before + sent.size());
  for (size_t i = 0; i < sent.size(); ++i) {
    EXPECT_EQ(received[before + i].group, sent[i].group);
    EXPECT_TRUE(received[before + i].bytes == sent[i].bytes) << i;
  }
}

// A large message is split across several frames. For each frame that carries a part of it, the
// transport passes an empty batch to the receiver to signal progress. Here there are two such
// frames, and the first also carries the complete message "small".
TEST_F(RaftTransportTest, ReportsPartialMessageEvenIfFrameAlsoHasCompleteMessage) {
  StartBoth();
  const size_t before = two_.receiver.WaitForMessages(kOne, 0).size();
  one_.Send(2, {"small", std::string(100 << 10, 'x')});
  two_.receiver.WaitForMessages(kOne, before + 2);
  EXPECT_EQ(two_.receiver.empty_batch_count(), 2);
}

TEST_F(RaftTransportTest, BatchesMessagesWhileNetworkIsBlocked) {
  StartBoth();
  to_two_.Stall();
  const int batches_before = two_.receiver.batch_count();
  const size_t before = two_.receiver.WaitForMessages(kOne, 0).size();
  // Larger than the socket buffers between the nodes.
  const std::string large(20 << 20, 'x');
  one_.Send(2, {large});
  for (int i = 0; i < 1'000; ++i) one_.Send(2, {"small"});
  to_two_.Unstall();
  two_.receiver.WaitForMessages(kOne, before + 1'001);
  EXPECT_LT(two_.receiver.batch_count() - batches_before, 900);
}

TEST_F(RaftTransportTest, CrashedPeerIsReportedOnceAndReconnectedAfterRestart) {
  // With this delay, node 1 reconnects only because the restarted node 2 connects to it first.
  one_.options.link.reconnect_delay = hours(1);
  StartBoth();
  const std::string address = two_.address();
  two_.Stop();
  EXPECT_EQ(one_.receiver.WaitForLoss(kTwo), 1);
  one_.Send(2, {"dropped"});

  TestProcess restarted(2, address);
  restarted.directory.Update({one_.Info(), restarted.Info()});
  restarted.Start();
  one_.WaitUntilConnectedTo(&restarted);
  restarted.WaitUntilConnectedTo(&one_);
  EXPECT_EQ(one_.receiver.loss_count(kTwo), 1);
}

TEST_F(RaftTransportTest, BrokenStreamInEitherDirectionReportsPeerAsLost) {
  StartBoth();
  to_two_.DropConnections();
  one_.receiver.WaitForLoss(kTwo);
  two_.receiver.WaitForLoss(kOne);
  one_.WaitUntilConnectedTo(&two_);
  to_one_.DropConnections();
  one_.receiver.WaitForLoss(kTwo, 2);
  two_.receiver.WaitForLoss(kOne, 2);
  two_.WaitUntilConnectedTo(&one_);
}

TEST_F(RaftTransportTest, UnresponsivePeerIsReportedLost) {
  one_.options.link.keepalive_interval = milliseconds(50);
  one_.options.link.keepalive_timeout = milliseconds(50);
  StartBoth();
  to_two_.Stall();
  one_.receiver.WaitForLoss(kTwo);
  to_two_.Unstall();
  one_.WaitUntilConnectedTo(&two_);
}

// A peer's new address must be learned from the peer itself, because there may be no other node
// left that could report it.
TEST_F(RaftTransportTest, LearnsPeerAddressFromIncomingStream) {
  two_.options.self.address = two_.address();
  one_.directory.Set(two_.Info("127.0.0.1:1"));
  two_.directory.Set(one_.Info());
  one_.Start();
  two_.Start();
  one_.WaitUntilConnectedTo(&two_);
  EXPECT_EQ(one_.directory.Find(kTwo)->addresses.internal, two_.address());
}

TEST_F(RaftTransportTest, RemovedNodeIsDisconnectedAndRejected) {
  StartBoth();
  NodeInfo removed = two_.Info();
  removed.state = NodeState::kRemoved;
  one_.directory.Set(removed);
  two_.receiver.WaitForLoss(kOne);
  const StreamHello hello = MakeStreamHello(one_.Info(), two_.options.self);
  EXPECT_THAT(std::string(one_.transport->ValidateHello(hello).message()),
              HasSubstr("removed from the cluster"));
  EXPECT_EQ(one_.receiver.loss_count(kTwo), 0);
}

// Tests the errors for streams from a node with the wrong identity or version. An identity consists
// of the cluster id, the node id and the store id, which identifies the node's data directory.
class HandshakeRejectionTest : public RaftTransportTest {
 protected:
  void ExpectRejected(const char* cause) {
    one_.options.link.retry_delay_after_rejection = hours(1);
    one_.options.link.reconnect_delay = milliseconds(0);
    one_.Start();
    two_.Start();
    // Check only the direction from node 1 to node 2. The reverse streams are validated separately.
    const Status status =
        two_.transport->ValidateHello(MakeStreamHello(two_.Info(), one_.options.self));
    EXPECT_THAT(std::string(status.message()), HasSubstr(cause));
    EXPECT_TRUE(IsRejection(status));
    while (to_two_.connection_count() == 0) one_.Send(2, {"x"});
    for (int i = 0; i < 20; ++i) {
      one_.Send(2, {"x"});
      SystemRuntime().SleepFor(milliseconds(1));
    }
    EXPECT_LE(to_two_.connection_count(), 2);
    EXPECT_TRUE(two_.receiver.WaitForMessages(kOne, 0).empty());
  }
};

TEST_F(HandshakeRejectionTest, RejectsDifferentCluster) {
  one_.options.self.cluster_id = "other";
  ExpectRejected(
      "cluster id mismatch: node 1 (store 0000000000000065) belongs to cluster 'other', but "
      "node 2 (store 0000000000000066) belongs to cluster 'cluster'");
}

TEST_F(HandshakeRejectionTest, RejectsStreamAddressedToDifferentStore) {
  NodeInfo two = two_.Info(to_two_.address());
  two.store = StoreId(7);
  one_.directory.Set(two);
  one_.Start();
  two_.Start();
  EXPECT_THAT(
      std::string(two_.transport->ValidateHello(MakeStreamHello(two, one_.options.self)).message()),
      HasSubstr("tried to connect to node 2 (store 0000000000000007), but that address belongs to "
                "node 2 (store 0000000000000066)"));
}

TEST_F(HandshakeRejectionTest, RejectsKnownNodeWithNewStoreId) {
  one_.options.self.id.store = StoreId(8);
  ExpectRejected("is registered as node 1 (store 0000000000000065)");
}

TEST_F(HandshakeRejectionTest, RejectsNodeWithoutACommonVersion) {
  one_.options.self.versions = {5, 6};
  two_.options.self.versions = {3, 4};
  ExpectRejected("supports cluster versions 5-6, but node 2 (store 0000000000000066) supports 3-4");
}

TEST_F(HandshakeRejectionTest, RejectsNodeThatDoesNotSupportTheClusterVersion) {
  one_.options.self.versions = {1, 1};
  two_.options.self.versions = {1, 2};
  two_.directory.set_cluster_version(2);
  ExpectRejected("the cluster is at version 2, but node 1 (store 0000000000000065) supports 1");
}

TEST_F(HandshakeRejectionTest, AcceptsNodeWithAnOverlappingVersionRange) {
  one_.options.self.versions = {1, 2};
  two_.options.self.versions = {2, 3};
  two_.directory.set_cluster_version(2);
  two_.Start();
  EXPECT_TRUE(two_.transport->ValidateHello(MakeStreamHello(two_.Info(), one_.options.self)).ok());
}

TEST_F(HandshakeRejectionTest, RejectsOversizedAddress) {
  two_.Start();
  StreamHello hello = MakeStreamHello(two_.Info(), one_.options.self);
  hello.address.assign(301, 'x');
  EXPECT_THAT(std::string(two_.transport->ValidateHello(hello).message()), HasSubstr("301 bytes"));
}

// Sends malformed input, which a Vectron node never produces.
class MalformedStreamTest : public RaftTransportTest {
 protected:
  // Sends `messages` on a new stream and returns its final status.
  Status Call(std::string_view method, std::vector<std::string> messages) {
    class Stream final : public net::ClientCall {
     public:
      Stream(std::string_view method, std::vector<std::string> messages,
             Callback<net::CallOutcome> done)
          : net::ClientCall({.method = method}),
            messages_(std::move(messages)),
            done_(std::move(done)) {}

     private:
      Next TakeNextMessage(std::string* message) override {
        if (next_ == messages_.size()) return Next::kEnd;
        *message = messages_[next_++];
        return Next::kMessage;
      }
      void OnMessage(std::string) override {}
      void OnEnd(net::CallOutcome outcome) override { done_(std::move(outcome)); }

      const std::vector<std::string> messages_;
      size_t next_ = 0;
      Callback<net::CallOutcome> done_;
    };
    net::ClientChannelOptions options;
    options.connection.address = two_.address();
    const auto channel = *net::ClientChannel::Make(options, loop_.get());
    const StatusOr<net::CallOutcome> outcome =
        SyncCall<net::CallOutcome>([&](Callback<net::CallOutcome> done) {
          channel->Start(std::make_shared<Stream>(method, std::move(messages), std::move(done)));
        });
    return outcome.ok() ? net::FromGrpcStatus(outcome->status) : outcome.status();
  }

  const std::unique_ptr<net::ClientLoop> loop_ =
      *net::ClientLoop::Start(&SystemRuntime(), {.name = "malformed"});
};

TEST_F(MalformedStreamTest, EndsStreamWithError) {
  two_.Start();
  const std::string hello = Encode(MakeStreamHello(two_.Info(), one_.options.self));
  const std::string_view kMessages = "/vectron.peer.Raft/Messages";
  EXPECT_EQ(ReasonOf(Call(kMessages, {"garbage"})), Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Call(kMessages, {hello, "garbage"})), Reason::kInvalidArgument);
  EXPECT_TRUE(Call(kMessages, {hello, Encode(MessageFrame{{{GroupId(1), "x"}}, {}})}).ok());
  two_.receiver.WaitForMessages(kOne, 1);

  const std::string_view kSnapshot = "/vectron.peer.Raft/Snapshot";
  const auto header = [&](std::vector<SnapshotFile> files) {
    return Encode(SnapshotHeader{MakeStreamHello(two_.Info(), one_.options.self),
                                 1,
                                 "name",
                                 {GroupId(1), "x"},
                                 std::move(files)});
  };
  EXPECT_EQ(ReasonOf(Call(kSnapshot, {"garbage"})), Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Call(kSnapshot, {header({{"../../etc/passwd", 1}})})),
            Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Call(kSnapshot, {header({{"a", 1}}), "garbage"})), Reason::kInvalidArgument);
  EXPECT_FALSE(Call(kSnapshot, {header({{"a", 1}}), Encode(SnapshotChunk{})}).ok());
  EXPECT_EQ(two_.receiver.snapshot_count(), 0u);
}

}  // namespace
}  // namespace vectron::cluster
