#include "worker/worker_metrics.h"

#include <malloc.h>

#include <algorithm>
#include <string>

namespace vectron::worker {
namespace {

const char* NameOf(Operation operation) {
  switch (operation) {
    case Operation::kWrite:
      return "write";
    case Operation::kSearch:
      return "search";
    case Operation::kGet:
      return "get";
    case Operation::kScroll:
      return "scroll";
    case Operation::kCount:
      return "count";
    case Operation::kReadChanges:
      return "read_changes";
    case Operation::kAggregate:
      return "aggregate";
    case Operation::kAppendMarker:
      return "mark";
    case Operation::kCompact:
      return "compact";
    case Operation::kVerify:
      return "verify";
  }
  return "unknown";
}

}  // namespace

WorkerMetrics::WorkerMetrics(MetricsRegistry* registry)
    : registry_(registry),
      requests_(prometheus::BuildCounter()
                    .Name("vectron_worker_requests_total")
                    .Help("Requests to shards by operation and outcome")
                    .Register(*registry)) {
  auto& latencies = prometheus::BuildHistogram()
                        .Name("vectron_worker_request_seconds")
                        .Help("Latency of shard requests in seconds, by operation")
                        .Register(*registry);
  for (size_t i = 0; i < kOperationCount; ++i) {
    latencies_[i] =
        &latencies.Add({{"operation", NameOf(static_cast<Operation>(i))}}, LatencyBuckets());
  }
}

void WorkerMetrics::OnRequest(Operation operation, const Status& status, Duration latency) {
  const Reason reason = status.ok() ? Reason::kNone : ReasonOf(status);
  CounterOf(operation, reason).Increment();
  latencies_[static_cast<size_t>(operation)]->Observe(
      std::chrono::duration<double>(latency).count());
}

prometheus::Counter& WorkerMetrics::CounterOf(Operation operation, Reason reason) {
  auto& cell = counters_[static_cast<size_t>(operation)][static_cast<size_t>(reason)];
  if (prometheus::Counter* cached = cell.load(std::memory_order_acquire)) return *cached;
  // A race is harmless because Add returns the same counter for the same labels.
  prometheus::Counter& counter = requests_.Add(
      {{"operation", NameOf(operation)},
       {"outcome", reason == Reason::kNone ? "OK" : std::string(ReasonName(reason))}});
  cell.store(&counter, std::memory_order_release);
  return counter;
}

void WorkerMetrics::SetGauge(const char* name, const char* help, double value) {
  prometheus::BuildGauge().Name(name).Help(help).Register(*registry_).Add({}).Set(value);
}

void WorkerMetrics::RaiseCounterTo(const char* name, const char* help, double value) {
  auto& counter = prometheus::BuildCounter().Name(name).Help(help).Register(*registry_).Add({});
  if (value > counter.Value()) counter.Increment(value - counter.Value());
}

void WorkerMetrics::Update(const Sources& sources) {
  SetGauge("vectron_worker_searches_running", "Searches currently running",
           static_cast<double>(sources.searches.running_count()));
  SetGauge("vectron_worker_searches_queued", "Searches waiting in the queue",
           static_cast<double>(sources.searches.queue_length()));
  SetGauge("vectron_worker_writes_delayed", "Writes currently delayed by indexing backpressure",
           static_cast<double>(sources.admission.delayed_count()));
  SetGauge("vectron_disk_free_bytes",
           "Free space on the file system that holds the shards, in bytes",
           static_cast<double>(sources.admission.disk_free_bytes()));
  SetGauge("vectron_disk_failing", "1 while the node takes no new replicas because of I/O errors",
           sources.lifecycle.DiskAlarm().ok() ? 0 : 1);
  const ShardLifecycle::Counts counts = sources.lifecycle.CountByState();
  SetGauge("vectron_worker_shards_opening", "Shard replicas that are being opened",
           static_cast<double>(counts.opening));
  SetGauge("vectron_worker_shards_failed", "Shard replicas that cannot serve",
           static_cast<double>(counts.failed));
  SetGauge("vectron_worker_shards_destroying", "Shard replicas that are being destroyed",
           static_cast<double>(counts.destroying));
  SetGauge("vectron_index_cache_bytes",
           "Memory used by the cache of ids and of payload, text and sparse indexes, in bytes",
           static_cast<double>(sources.pages.memory_bytes()));
  UpdateScrub(sources.scrubber);
  const double shard_bytes = UpdateShards(sources);
  UpdateOtherMemory(sources.memory, shard_bytes + UpdateStorage(sources.resources));
}

void WorkerMetrics::UpdateOtherMemory(const MemoryGovernor& memory, double accounted_bytes) {
#if defined(__GLIBC__)
  // Counting the free blocks of the heap delays allocations.
  constexpr uint64_t kUpdatesPerCount = 5;
  if (update_count_++ % kUpdatesPerCount == 0) {
    const struct mallinfo2 heap = mallinfo2();
    const auto allocated_bytes = static_cast<double>(heap.uordblks + heap.hblkhd);
    // The free blocks include the pages that have been returned to the kernel.
    free_heap_bytes_ = std::clamp(static_cast<double>(AnonymousMemoryBytes()) - allocated_bytes,
                                  0.0, static_cast<double>(heap.fordblks));
  }
#endif
  const double rest = std::max(0.0, static_cast<double>(memory.UsedBytes()) - accounted_bytes);
  const double free_heap = std::min(rest, free_heap_bytes_);
  SetGauge("vectron_memory_free_heap_bytes",
           "Estimated memory that has been freed, but that the allocator still holds, in bytes",
           free_heap);
  SetGauge("vectron_memory_other_bytes",
           "Memory in use besides indexes, RocksDB and the free heap, such as that of requests, "
           "the Raft log and threads, in bytes",
           rest - free_heap);
}

double WorkerMetrics::UpdateShards(const Sources& sources) {
  double serving = 0, indexing_payloads = 0, leading = 0, apply_lag = 0, log_entries = 0;
  double points = 0, indexed = 0, unindexed = 0, unloaded = 0;
  auto index_bytes = static_cast<double>(sources.pages.memory_bytes());
  double disk = 0, blob = 0, garbage = 0, memtable = 0, compaction = 0, table_readers = 0;
  for (const HostedShardPtr& hosted : sources.table.All()) {
    ++serving;
    indexing_payloads += hosted->shard->usage().is_warm ? 0 : 1;
    if (const auto group = sources.host.GetStatus(hosted->group()); group.ok()) {
      leading += group->is_leader ? 1 : 0;
      apply_lag += static_cast<double>(group->committed.value() - group->applied.value());
      log_entries +=
          static_cast<double>(group->last_index.value() + 1 - group->first_index.value());
    }
    const ShardStats stats = hosted->shard->Stats();
    points += static_cast<double>(stats.point_count);
    indexed += static_cast<double>(stats.indexed_vector_count);
    unindexed += static_cast<double>(stats.unindexed_vector_count);
    const shard::Residency residency = hosted->shard->usage().residency;
    unloaded += residency == shard::Residency::kUnloaded ? 1 : 0;
    if (residency == shard::Residency::kLoaded)
      index_bytes += static_cast<double>(stats.index_bytes);
    const storage::DatabaseStats store = hosted->shard->StoreStats();
    disk += static_cast<double>(store.disk_bytes);
    blob += static_cast<double>(store.blob_bytes);
    garbage += static_cast<double>(store.blob_garbage_bytes);
    memtable += static_cast<double>(store.memtable_bytes);
    table_readers += static_cast<double>(store.table_reader_bytes);
    compaction += static_cast<double>(store.pending_compaction_bytes);
  }
  SetGauge("vectron_worker_shards_serving", "Shard replicas that are serving", serving);
  SetGauge("vectron_worker_shards_unloaded",
           "Serving shard replicas that are not in memory until their next use", unloaded);
  SetGauge("vectron_worker_shards_indexing_payloads",
           "Shard replicas whose payload indexes are being built", indexing_payloads);
  SetGauge("vectron_worker_shards_leading",
           "Shard replicas that are the leader of their Raft group", leading);
  SetGauge("vectron_shard_apply_lag_entries", "Raft log entries committed but not yet applied",
           apply_lag);
  SetGauge("vectron_shard_log_entries", "Raft log entries retained for all shards", log_entries);
  SetGauge("vectron_points", "Points stored on this worker", points);
  SetGauge("vectron_indexed_vectors", "Vectors indexed in the HNSW graphs", indexed);
  SetGauge("vectron_unindexed_vectors", "Unindexed vectors, which searches scan exhaustively",
           unindexed);
  SetGauge("vectron_index_bytes",
           "Memory used by the indexes of loaded shards, including vectron_index_cache_bytes",
           index_bytes);
  SetGauge("vectron_store_disk_bytes", "Size of the shards' RocksDB files, in bytes", disk);
  SetGauge("vectron_store_blob_bytes", "Size of the shards' RocksDB blob files, in bytes", blob);
  SetGauge("vectron_store_blob_garbage_bytes", "Obsolete data in RocksDB blob files, in bytes",
           garbage);
  SetGauge("vectron_store_memtable_bytes", "Memory used by RocksDB memtables, in bytes", memtable);
  SetGauge("vectron_store_table_reader_bytes",
           "Memory used by open RocksDB files outside the block cache, in bytes", table_readers);
  SetGauge("vectron_store_compaction_pending_bytes",
           "Estimated bytes that pending RocksDB compactions must rewrite", compaction);
  return index_bytes + table_readers;
}

void WorkerMetrics::UpdateScrub(const Scrubber& scrubber) {
  const Scrubber::Stats stats = scrubber.GetStats();
  RaiseCounterTo("vectron_scrub_read_bytes_total", "Bytes of shard files read by the scrubber",
                 static_cast<double>(stats.read_bytes));
  RaiseCounterTo("vectron_scrub_passes_total", "Completed scrub passes over a shard's files",
                 static_cast<double>(stats.pass_count));
  RaiseCounterTo("vectron_scrub_failures_total",
                 "Corrupt or unreadable files found by the scrubber",
                 static_cast<double>(stats.failure_count));
  SetGauge("vectron_scrub_oldest_pass_age_seconds",
           "Seconds since the least recently scrubbed shard was scrubbed; 0 before the first pass",
           static_cast<double>(stats.oldest_pass_age.count()));
}

double WorkerMetrics::UpdateStorage(const storage::SharedResources& resources) {
  const storage::SharedResources::Stats stats = resources.GetStats();
  RaiseCounterTo("vectron_store_flush_written_bytes_total", "Bytes written by RocksDB flushes",
                 static_cast<double>(stats.flush_written_bytes));
  RaiseCounterTo("vectron_store_compaction_written_bytes_total",
                 "Bytes written by RocksDB compactions",
                 static_cast<double>(stats.compaction_written_bytes));
  RaiseCounterTo("vectron_store_blob_written_bytes_total", "Bytes written to RocksDB blob files",
                 static_cast<double>(stats.blob_written_bytes));
  RaiseCounterTo("vectron_store_stall_seconds_total",
                 "Seconds that writes were stalled by RocksDB flushes and compactions",
                 static_cast<double>(stats.stall_us) / 1e6);
  SetGauge("vectron_store_block_cache_bytes", "Memory used by the RocksDB block cache, in bytes",
           static_cast<double>(stats.block_cache_bytes));
  SetGauge("vectron_store_write_buffer_bytes", "Memory used by all RocksDB write buffers, in bytes",
           static_cast<double>(stats.write_buffer_bytes));
  return static_cast<double>(stats.block_cache_bytes + stats.write_buffer_bytes);
}

}  // namespace vectron::worker
