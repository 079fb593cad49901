#include "worker/index_threads.h"

#include <algorithm>

namespace vectron::worker {
namespace {

// A shard's turn takes up to tens of milliseconds.
constexpr size_t kVectorsPerTurn = 64;
// Bounds for the sleep time of an idle thread. Idle threads must poll for work as well as wait for
// Notify, because Raft followers apply log entries without calling Notify.
constexpr std::chrono::milliseconds kSleepMin{5};
constexpr std::chrono::milliseconds kSleepMax{500};

}  // namespace

IndexThreads::IndexThreads(Runtime* runtime, const ShardTable* table, int thread_count)
    : table_(table), thread_count_(thread_count) {
  for (int i = 0; i < thread_count; ++i) {
    threads_.push_back(runtime->StartThread("index-" + std::to_string(i),
                                            ThreadPriority::kBackground,
                                            [this, i] { Run(static_cast<size_t>(i)); }));
  }
}

IndexThreads::~IndexThreads() { Stop(); }

void IndexThreads::Notify() {
  if (sleeping_count_.load(std::memory_order_relaxed) == 0) return;
  {
    MutexLock lock(mutex_);
    ++notify_count_;
  }
  wake_.NotifyAll();
}

void IndexThreads::Stop() {
  {
    MutexLock lock(mutex_);
    stop_ = true;
  }
  wake_.NotifyAll();
  for (Thread& thread : threads_) thread.Join();
}

void IndexThreads::Run(size_t thread_index) {
  // Polling many shards is expensive, so keep the total poll rate independent of the thread count.
  const std::chrono::milliseconds sleep_max = thread_count_ * kSleepMax;
  std::chrono::milliseconds sleep = kSleepMin;
  while (!stop_) {
    bool made_progress = false;
    bool is_waiting = false;
    {
      const std::vector<HostedShardPtr> shards = table_->All();
      for (size_t i = 0; i < shards.size() && !stop_; ++i) {
        const HostedShardPtr& hosted = shards[(thread_index + i) % shards.size()];
        if (hosted->shard->IsWaitingForBatch()) {
          is_waiting = true;
        } else {
          made_progress |= hosted->shard->DoIndexWork(kVectorsPerTurn);
        }
      }
    }
    if (made_progress) {
      sleep = kSleepMin;
      continue;
    }
    MutexLock lock(mutex_);
    const uint64_t before = notify_count_;
    ++sleeping_count_;
    if (!stop_) wake_.WaitFor(mutex_, sleep);
    --sleeping_count_;
    sleep = is_waiting || notify_count_ != before ? kSleepMin : std::min(2 * sleep, sleep_max);
  }
}

}  // namespace vectron::worker
