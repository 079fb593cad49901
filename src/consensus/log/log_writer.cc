#include "consensus/log/log_writer.h"

#include <chrono>
#include <utility>

#include "base/logging.h"

namespace vectron::consensus {
namespace {

// Size limit for merging batches into one record. A single batch may exceed it.
constexpr size_t kMergedRecordBytesMax = 32 << 20;
constexpr std::chrono::milliseconds kDiskFullRetryInterval{100};
// The disk counts as stalled if a log write takes longer than kLogStallTime plus
// kLogStallTimePerByte for each byte. Clients then get errors for writes that might still succeed,
// so the limit is generous: it allows a disk to pause for a few seconds and then write at 1 MB/s.
constexpr std::chrono::seconds kLogStallTime{4};
constexpr std::chrono::microseconds kLogStallTimePerByte{1};

}  // namespace

LogWriter::LogWriter(LogStore* store, Runtime* runtime, MetricsRegistry* metrics, bool has_thread)
    : store_(store), runtime_(runtime) {
  if (metrics != nullptr) {
    fsync_seconds_ = &prometheus::BuildHistogram()
                          .Name("vectron_log_fsync_seconds")
                          .Help("Time to write one record of the raft log and sync it")
                          .Register(*metrics)
                          .Add({}, LatencyBuckets());
    records_ = &prometheus::BuildCounter()
                    .Name("vectron_log_records_total")
                    .Help("Records written to the raft log")
                    .Register(*metrics)
                    .Add({});
    bytes_ = &prometheus::BuildCounter()
                  .Name("vectron_log_written_bytes_total")
                  .Help("Bytes written to the raft log")
                  .Register(*metrics)
                  .Add({});
  }
  if (has_thread) {
    thread_ = runtime->StartThread("raft-log", ThreadPriority::kLatencyCritical, [this] { Run(); });
  }
}

LogWriter::~LogWriter() { Stop(); }

void LogWriter::Submit(LogBatch batch, Done done) {
  MutexLock lock(mutex_);
  queue_.push_back({std::move(batch), std::move(done)});
  if (stall_deadline_ == TimePoint::max()) stall_deadline_ = runtime_->Now() + kLogStallTime;
  wake_.NotifyOne();
}

Status LogWriter::error() const {
  MutexLock lock(mutex_);
  return error_;
}

bool LogWriter::IsStalled() {
  MutexLock lock(mutex_);
  return !disk_full() && runtime_->Now() > stall_deadline_;
}

std::deque<LogWriter::Write> LogWriter::TakeWritesForRecord() {
  std::deque<Write> batch;
  size_t bytes = 0;
  while (!queue_.empty() &&
         (batch.empty() || bytes + queue_.front().batch.bytes() <= kMergedRecordBytesMax)) {
    bytes += queue_.front().batch.bytes();
    batch.push_back(std::move(queue_.front()));
    queue_.pop_front();
  }
  stall_deadline_ =
      runtime_->Now() + kLogStallTime + static_cast<int64_t>(bytes) * kLogStallTimePerByte;
  return batch;
}

// Merges the batches of all `writes` into one and writes it to the log. The merged batch is kept in
// the first element of `writes`, so the caller can retry with the same argument.
Status LogWriter::WriteAll(std::deque<Write>* writes) {
  LogBatch& batch = writes->front().batch;
  for (size_t i = 1; i < writes->size(); ++i) batch.Add(std::exchange((*writes)[i].batch, {}));
  const TimePoint start = runtime_->Now();
  const uint64_t before = store_->bytes_written();
  const Status status = store_->Write(batch);
  if (records_ != nullptr && status.ok()) {
    records_->Increment();
    bytes_->Increment(static_cast<double>(store_->bytes_written() - before));
    if (batch.must_sync()) {
      fsync_seconds_->Observe(std::chrono::duration<double>(runtime_->Now() - start).count());
    }
  }
  const bool full = ReasonOf(status) == Reason::kDiskFull;
  if (!status.ok() && !full) {
    MutexLock lock(mutex_);
    error_ = status;
  }
  if (full != disk_full_.exchange(full)) {
    if (full) {
      VECTRON_LOG_ERROR("{}; writes are blocked until disk space is available",
                        std::string(status.message()));
    } else {
      VECTRON_LOG_INFO("raft log: disk space is available again");
    }
  }
  return status;
}

bool LogWriter::Poll() {
  std::deque<Write> writes;
  {
    MutexLock lock(mutex_);
    if (queue_.empty()) return false;
    writes = TakeWritesForRecord();
  }
  const Status status = WriteAll(&writes);
  if (ReasonOf(status) == Reason::kDiskFull) {
    MutexLock lock(mutex_);
    while (!writes.empty()) {
      queue_.push_front(std::move(writes.back()));
      writes.pop_back();
    }
    return false;
  }
  for (const Write& write : writes) write.done(status);
  MutexLock lock(mutex_);
  if (queue_.empty()) stall_deadline_ = TimePoint::max();
  return true;
}

void LogWriter::Run() {
  while (true) {
    std::deque<Write> writes;
    {
      MutexLock lock(mutex_);
      if (queue_.empty()) stall_deadline_ = TimePoint::max();
      while (queue_.empty() && !stopping_) wake_.Wait(mutex_);
      if (queue_.empty()) return;
      writes = TakeWritesForRecord();
    }
    Status status = WriteAll(&writes);
    while (ReasonOf(status) == Reason::kDiskFull) {
      {
        MutexLock lock(mutex_);
        if (stopping_) break;
        wake_.WaitFor(mutex_, kDiskFullRetryInterval);
        // Time spent waiting for disk space does not count as a stall.
        stall_deadline_ = runtime_->Now() + kLogStallTime;
      }
      status = WriteAll(&writes);
    }
    for (const Write& write : writes) write.done(status);
  }
}

void LogWriter::Stop() {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    wake_.NotifyAll();
  }
  thread_.Join();
}

}  // namespace vectron::consensus
