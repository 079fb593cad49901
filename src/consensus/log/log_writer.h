#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <string>

#include "base/error.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "consensus/log/log_store.h"

namespace vectron::consensus {

// Appends batches from all Raft groups to the node's shared log. Batches that arrive during one
// fsync are merged and written as a single log record (group commit). Thread-safe.
//
// On a full disk, writes stay queued and unacknowledged, and are retried in order. Any other error
// is permanent and is returned for all later writes.
class LogWriter {
 public:
  using Done = std::function<void(Status)>;

  // If `has_thread` is false, the caller must drive the writer with Poll.
  LogWriter(LogStore* store, Runtime* runtime, MetricsRegistry* metrics, bool has_thread);
  ~LogWriter();

  // `done` is called on the writer's thread, in submission order.
  void Submit(LogBatch batch, Done done);

  // Writes queued batches when there is no thread. Returns false if it made no progress.
  bool Poll();

  // Returns true if the last write failed because the disk was full.
  bool disk_full() const { return disk_full_.load(std::memory_order_relaxed); }

  // Returns the permanent error that fails all writes, or OK.
  Status error() const;

  // Returns true if the disk is not full but a write has been pending for longer than the stall
  // timeout, which is 4 s plus 1 s per MB being written.
  bool IsStalled();

  // Writes the queued batches, or fails them if the disk is full, then joins the thread.
  // Idempotent.
  void Stop();

 private:
  struct Write {
    LogBatch batch;
    Done done;
  };

  void Run();
  // Dequeues the writes that will be merged into the next log record.
  std::deque<Write> TakeWritesForRecord() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Status WriteAll(std::deque<Write>* writes);

  LogStore* const store_;
  Runtime* const runtime_;
  prometheus::Histogram* fsync_seconds_ = nullptr;
  prometheus::Counter* records_ = nullptr;
  prometheus::Counter* bytes_ = nullptr;
  std::atomic<bool> disk_full_{false};

  mutable Mutex mutex_;
  Status error_ ABSL_GUARDED_BY(mutex_);
  CondVar wake_;
  std::deque<Write> queue_ ABSL_GUARDED_BY(mutex_);
  // The time after which the oldest pending write is stalled. TimePoint::max() if none is pending.
  TimePoint stall_deadline_ ABSL_GUARDED_BY(mutex_) = TimePoint::max();
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  Thread thread_;
};

}  // namespace vectron::consensus
