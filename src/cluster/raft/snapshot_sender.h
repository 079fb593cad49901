#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <set>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/thread_pool.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/peer/peer_identity.h"
#include "cluster/raft/handshake.h"
#include "consensus/transport.h"
#include "net/grpc/client/client_channel.h"
#include "net/grpc/client/client_loop.h"

namespace vectron::cluster {

struct SnapshotSenderOptions {
  int concurrent_max = 2;
  size_t waiting_max = 1'024;
  uint64_t bytes_per_second = 256 << 20;  // Rate limit across all transfers. 0 means unlimited.
  size_t chunk_bytes = 256 << 10;
  // A transfer fails if it makes no progress for this long.
  std::chrono::milliseconds progress_timeout{10'000};
  std::chrono::milliseconds retry_delay{100};
  std::chrono::milliseconds retry_delay_max{1'000};
};

// Sends snapshots to other nodes, a few at a time, each on its own stream. If a stream breaks, the
// transfer resumes on a new stream from the last received byte. Thread-safe.
class SnapshotSender {
 public:
  // The pointers are not owned and must outlive the sender.
  struct Environment {
    net::ClientLoop* loop = nullptr;
    const PeerDirectory* directory = nullptr;
    ThreadPool* read_pool = nullptr;  // Reads the snapshot files.
    IdentityService* identity = nullptr;
  };
  using Done = std::function<void(Status)>;

  // `self` identifies this node.
  SnapshotSender(const LocalNodeIdentity& self, const SnapshotSenderOptions& options,
                 const Environment& environment);
  ~SnapshotSender();

  // See consensus::Transport.
  void Send(NodeId to, consensus::SnapshotTransfer snapshot, Done done);
  // Fails all queued and running transfers, and returns after their callbacks have run. Must not be
  // called from a Done callback.
  void FailAll();
  // Like FailAll, and also rejects new transfers. Idempotent.
  void Stop();

 private:
  class Transfer;

  // Counts `bytes` against the rate limit and returns how long to wait before sending them.
  Duration ReserveBandwidth(size_t bytes);
  void OnDone(const std::shared_ptr<Transfer>& transfer);
  void StartQueuedTransfers();

  const LocalNodeIdentity self_;
  const SnapshotSenderOptions options_;
  const Environment environment_;

  Mutex mutex_;
  CondVar idle_;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::deque<std::shared_ptr<Transfer>> waiting_ ABSL_GUARDED_BY(mutex_);
  std::set<std::shared_ptr<Transfer>> running_ ABSL_GUARDED_BY(mutex_);
  TimePoint next_send_at_ ABSL_GUARDED_BY(mutex_);  // When the rate limit allows the next chunk.
};

}  // namespace vectron::cluster
