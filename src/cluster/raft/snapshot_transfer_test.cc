#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>
#include <vector>

#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/testing/eventually.h"
#include "base/testing/temp_dir.h"
#include "base/thread.h"
#include "cluster/raft/testing/test_process.h"
#include "net/testing/tcp_proxy.h"

namespace vectron::cluster {
namespace {

namespace fs = std::filesystem;

using std::chrono::milliseconds;
using ::testing::HasSubstr;
using vectron::testing::ContentOf;
using vectron::testing::MakeSnapshot;
using vectron::testing::PortOf;
using vectron::testing::TcpProxy;
using vectron::testing::TempDir;
using vectron::testing::TestProcess;

// Node 1 (`one_`) sends snapshots to node 2 (`two_`) through a proxy that can drop connections.
class SnapshotTransferTest : public ::testing::Test {
 protected:
  void Start() {
    one_.directory.Update({one_.Info(), two_.Info(proxy_.address())});
    two_.directory.Update({one_.Info(), two_.Info()});
    one_.options.send.retry_delay = milliseconds(1);
    one_.options.send.chunk_bytes = 10'000;
    one_.Start();
    two_.Start();
  }
  // Sends the snapshot in `dir` and waits for the result.
  Status Send(const std::string& dir) {
    return SyncCall<bool>([&](Callback<bool> done) {
             auto shared = std::make_shared<Callback<bool>>(std::move(done));
             one_.transport->SendSnapshot(NodeId(2),
                                          {fs::path(dir).filename(), {GroupId(17), "message"}, dir},
                                          [shared](const Status& status) {
                                            status.ok() ? (*shared)(true) : (*shared)(status);
                                          });
           })
        .status();
  }

  const TempDir temp_dir_;
  const std::string dir_ = MakeSnapshot(temp_dir_.path() + "/snapshot", 1'000'000);
  TestProcess one_{1};
  TestProcess two_{2};
  TcpProxy proxy_{PortOf(two_.address())};
};

TEST_F(SnapshotTransferTest, TransfersAllFiles) {
  Start();
  const Status status = Send(dir_);
  ASSERT_TRUE(status.ok()) << status;
  const auto [from, transfer] = two_.receiver.WaitForSnapshot();
  EXPECT_EQ(from, NodeId(1));
  EXPECT_EQ(transfer.message.group, GroupId(17));
  EXPECT_EQ(transfer.message.bytes, "message");
  EXPECT_EQ(ContentOf(transfer.dir), ContentOf(dir_));
}

TEST_F(SnapshotTransferTest, ResumesAfterBrokenStream) {
  Start();
  const auto written_bytes = [&] {
    std::error_code error;
    const auto size = fs::file_size(two_.receiver.dir + "/1-snapshot/store/000001.sst", error);
    return error ? 0 : size;
  };
  proxy_.StallAfter(300'000);
  Thread breaker("breaker", ThreadPriority::kNormal, [&] {
    for (size_t breaks = 1; breaks <= 3; ++breaks) {
      EXPECT_TRUE(Eventually([&] { return proxy_.is_stalled(); }));
      // Chunks that the receiver has not yet written are lost with the stream, so let it catch up.
      EXPECT_TRUE(Eventually([&] { return written_bytes() >= breaks * 250'000; }));
      proxy_.DropConnections();
      if (breaks < 3) proxy_.StallAfter(300'000);
      proxy_.Unstall();
    }
  });
  const Status status = Send(dir_);
  breaker.Join();
  ASSERT_TRUE(status.ok()) << status;
  EXPECT_EQ(ContentOf(two_.receiver.WaitForSnapshot().second.dir), ContentOf(dir_));
  EXPECT_EQ(two_.receiver.snapshot_count(), 1u);
  EXPECT_GE(proxy_.connection_count(), 4);
  // Starting from the beginning would take 3 * 300,000 + 1,000,000 bytes.
  EXPECT_LT(proxy_.sent_bytes(), 1'300'000u);
}

TEST_F(SnapshotTransferTest, QueuesConcurrentTransfers) {
  two_.options.receive.concurrent_max = 1;
  Start();
  SystemRuntime().RunInParallel("sender", 5, [&](int i) {
    const Status status = Send(MakeSnapshot(temp_dir_.path() + "/" + std::to_string(i), 100'000));
    EXPECT_TRUE(status.ok()) << status;
  });
  EXPECT_EQ(two_.receiver.snapshot_count(), 5u);
}

TEST_F(SnapshotTransferTest, RespectsRateLimit) {
  one_.options.send.bytes_per_second = 5'000'000;
  Start();
  const TimePoint begin = SystemRuntime().Now();
  EXPECT_TRUE(Send(dir_).ok());
  EXPECT_GE(SystemRuntime().Now() - begin, milliseconds(190));
}

TEST_F(SnapshotTransferTest, ReportsReceiverRejectionToSender) {
  two_.receiver.rejection = MakeError(Reason::kDiskFull, "not enough free space");
  Start();
  const Status status = Send(dir_);
  EXPECT_EQ(ReasonOf(status), Reason::kDiskFull);
  EXPECT_THAT(std::string(status.message()), HasSubstr("not enough free space"));
}

TEST_F(SnapshotTransferTest, StalledTransferTimesOut) {
  one_.options.send.progress_timeout = milliseconds(100);
  Start();
  two_.Stop();
  EXPECT_EQ(ReasonOf(Send(dir_)), Reason::kUnavailable);
  EXPECT_EQ(ReasonOf(Send(temp_dir_.path() + "/none")), Reason::kInternal);
}

TEST_F(SnapshotTransferTest, TimeInQueueDoesNotCountAsStall) {
  one_.options.send.concurrent_max = 1;
  one_.options.send.progress_timeout = milliseconds(2'000);
  Start();
  const std::string queued = MakeSnapshot(temp_dir_.path() + "/queued", 100'000);
  // Node 3 does not exist, so this transfer blocks the queue for the whole progress timeout.
  one_.transport->SendSnapshot(
      NodeId(3), {"snapshot", {GroupId(17), ""}, dir_}, [](const Status& stalled) {
        EXPECT_THAT(std::string(stalled.message()), HasSubstr("made no progress"));
      });
  const Status status = Send(queued);
  EXPECT_TRUE(status.ok()) << status;
}

TEST_F(SnapshotTransferTest, ClearingReceiverOnSendingNodeFailsPendingTransfers) {
  one_.options.send.bytes_per_second = 1'000;
  Start();
  std::atomic<int> completed = 0;
  for (int i = 0; i < 5; ++i) {
    one_.transport->SendSnapshot(NodeId(2), {"snapshot", {GroupId(17), ""}, dir_},
                                 [&](const Status& status) {
                                   EXPECT_FALSE(status.ok());
                                   ++completed;
                                 });
  }
  one_.transport->SetReceiver(nullptr);
  EXPECT_EQ(completed, 5);
}

}  // namespace
}  // namespace vectron::cluster
