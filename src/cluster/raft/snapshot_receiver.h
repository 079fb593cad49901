#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/error.h"
#include "base/runtime.h"
#include "base/thread_pool.h"
#include "cluster/raft/raft_dispatcher.h"
#include "cluster/raft/snapshot_files.h"
#include "cluster/raft/stream_messages.h"

namespace vectron::cluster {

struct SnapshotReceiverOptions {
  size_t concurrent_max = 4;
  // How long a partially received snapshot is kept for a new stream to resume it.
  std::chrono::milliseconds resume_timeout{60'000};
};

// Receives Raft snapshots for the host, the consensus::Host that runs this node's Raft groups. Each
// snapshot is written to a directory that the host chooses, and is passed to the host once it is
// complete. A sender opens a stream and sends a header, which describes the snapshot, followed by
// the data in chunks.
//
// All work happens on one thread. Run() is thread-safe. Begin(), Write() and DropIdle() must be
// called from tasks passed to Run().
class SnapshotReceiver {
 public:
  // `dispatcher` must outlive the receiver.
  SnapshotReceiver(Runtime* runtime, const SnapshotReceiverOptions& options,
                   RaftDispatcher* dispatcher);

  // Queues `task` for the receiver thread, which runs tasks in FIFO order. Returns false if the
  // queue is full.
  bool Run(std::function<void()> task) { return thread_.TrySubmit(std::move(task)); }
  // Runs the queued tasks and stops the thread. Idempotent.
  void Stop() { thread_.Stop(); }

  // A snapshot that is being received.
  struct IncomingTransfer {
    SnapshotHeader header;
    SnapshotWriter writer;
    const void* stream = nullptr;  // The stream that currently owns the transfer.
    TimePoint used_at;
  };

  // Starts receiving a snapshot from `stream`, or resumes an interrupted transfer. Returns null if
  // the snapshot is already complete. Errors: INVALID_ARGUMENT (invalid header), OVERLOADED (too
  // many concurrent snapshots), DISK_FULL, INTERNAL, or the error with which the host rejected the
  // snapshot.
  StatusOr<std::shared_ptr<IncomingTransfer>> Begin(const SnapshotHeader& header,
                                                    const void* stream);
  // Writes a chunk. Returns true if it was the last one and the host now has the snapshot. Errors:
  // UNAVAILABLE (the sender should resend the chunk on a new stream), DISK_FULL, INTERNAL.
  StatusOr<bool> Write(const std::shared_ptr<IncomingTransfer>& snapshot, const void* stream,
                       const SnapshotChunk& chunk);
  // Deletes partial snapshots that have been idle for longer than `resume_timeout`.
  void DropIdle();

 private:
  using Key = std::pair<StoreId, uint64_t>;  // The sender's store id and the transfer id.

  static Key KeyOf(const SnapshotHeader& header) {
    return {header.hello.from.store, header.transfer_id};
  }
  // Gets a directory path from the host, creates it, and returns a writer for it.
  StatusOr<SnapshotWriter> Accept(const SnapshotHeader& header);

  const Clock& clock_;
  const SnapshotReceiverOptions options_;
  RaftDispatcher& dispatcher_;
  std::map<Key, std::shared_ptr<IncomingTransfer>> transfers_;
  std::deque<Key> completed_transfers_;  // The most recently completed transfers.
  ThreadPool thread_;                    // Declared last because it uses the other members.
};

}  // namespace vectron::cluster
