#pragma once

#include <chrono>
#include <cstdint>

namespace vectron {

// The environment variable that turns on the test configuration if it is "1".
inline constexpr char kTestConfigVariable[] = "VECTRON_TEST_SMALL_THRESHOLDS";

// Small replacements for the thresholds above which the server works differently. With them, a few
// hundred points reach in seconds the code that otherwise needs a large shard. They change no
// format and no guarantee, but make the server slower. Modeled on TigerBeetle's `test_min`.
//
// Each field replaces or scales a value in the place that it names. The values are in
// test_config.cc.
struct TestConfig {
  uint64_t full_scan_threshold_components;  // index::HnswOptions
  uint64_t filtered_scan_cost_factor;       // index/hnsw/search/search_plan.cc
  uint64_t bulk_backlog_min;                // index::HnswOptions
  uint64_t bulk_cell_size_min;              // index/hnsw/bulk/candidate_search.cc
  uint64_t train_count_min;                 // index/hnsw/code_store.cc
  uint64_t ivf_list_size_max;               // index::IvfContext
  uint64_t ivf_buffer_bytes;                // index/ivf/ivf_index.cc

  std::chrono::milliseconds checkpoint_interval;  // shard::ShardOptions
  uint64_t checkpoint_changed_min;                // shard::ShardOptions
  double checkpoint_changed_fraction;             // shard::ShardOptions
  std::chrono::seconds compaction_delay_max;      // worker::WorkerOptions

  std::chrono::milliseconds unload_after;  // worker/shard_reclaimer.cc. Regardless of memory.
  uint64_t large_index_bytes;              // shard::ShardOptions

  uint64_t flush_threshold_bytes;  // consensus::HostOptions
  uint64_t log_segment_bytes;      // consensus::HostOptions

  uint64_t feed_page_bytes;  // gateway/changes_request.cc

  uint64_t shard_memory_divisor;  // Divides the memory of placement::ShardSizeMax.
};

// Returns null unless the test configuration is on, which is fixed for the life of the process.
// Thread-safe.
const TestConfig* ActiveTestConfig();

// Returns `field` of the test configuration if that is on, and otherwise `normal`.
inline uint64_t TestValueOr(uint64_t TestConfig::* field, uint64_t normal) {
  const TestConfig* const test = ActiveTestConfig();
  return test != nullptr ? test->*field : normal;
}

}  // namespace vectron
