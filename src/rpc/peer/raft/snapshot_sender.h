#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <set>

#include "common/clock.h"
#include "common/mutex.h"
#include "common/thread_pool.h"
#include "consensus/transport.h"
#include "rpc/client/client_channel.h"
#include "rpc/client/client_loop.h"
#include "rpc/peer/peer_directory.h"
#include "rpc/peer/peer_identity.h"
#include "rpc/peer/raft/handshake.h"

namespace vectron::rpc {

struct SnapshotSenderOptions {
  int concurrent_max = 2;
  size_t waiting_max = 1'024;
  uint64_t bytes_per_second = 256 << 20;  // of all together; 0: as fast as it goes
  size_t chunk_bytes = 256 << 10;
  // A transfer that gets no further for so long is given up.
  std::chrono::milliseconds patience{10'000};
  std::chrono::milliseconds retry_delay{100};
  std::chrono::milliseconds retry_delay_max{1'000};
};

// Sends snapshots to other processes, a few at a time, each on a stream of its own. A stream that
// breaks is begun again, and goes on where the last one ended. Thread-safe.
class SnapshotSender {
 public:
  // Not owned; outlive the sender.
  struct Environment {
    ClientLoop* loop = nullptr;
    const PeerDirectory* directory = nullptr;
    ThreadPool* files = nullptr;  // reads the snapshots
    IdentityService* identity = nullptr;
  };
  using Done = std::function<void(Status)>;

  // Of the process `self`.
  SnapshotSender(const ProcessIdentity& self, const SnapshotSenderOptions& options,
                 const Environment& environment);
  ~SnapshotSender();

  // See consensus::Transport.
  void Send(NodeId to, consensus::SnapshotTransfer snapshot, Done done);
  // Ends what waits and what is under way: when this returns, all who asked were told. Not from
  // within a Done.
  void EndAll();
  // The same, and takes no more. Idempotent.
  void Stop();

 private:
  class Transfer;

  // When so many more bytes may be sent.
  Duration Reserve(size_t bytes);
  void OnDone(const std::shared_ptr<Transfer>& transfer);
  void StartWaiting();

  const ProcessIdentity self_;
  const SnapshotSenderOptions options_;
  const Environment environment_;

  Mutex mutex_;
  CondVar idle_;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::deque<std::shared_ptr<Transfer>> waiting_ ABSL_GUARDED_BY(mutex_);
  std::set<std::shared_ptr<Transfer>> running_ ABSL_GUARDED_BY(mutex_);
  TimePoint free_at_ ABSL_GUARDED_BY(mutex_);  // when all that was reserved has been sent
};

}  // namespace vectron::rpc
