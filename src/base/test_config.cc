#include "base/test_config.h"

#include <cstdlib>
#include <string_view>

namespace vectron {

const TestConfig* ActiveTestConfig() {
  static constexpr TestConfig kConfig{
      .full_scan_threshold_components = 0,
      .filtered_scan_cost_factor = 64,
      .bulk_backlog_min = 32,
      .bulk_cell_size_min = 16,
      .train_count_min = 64,
      .ivf_list_size_max = 8,
      .ivf_buffer_bytes = 4 << 10,
      .checkpoint_interval = std::chrono::seconds(2),
      .checkpoint_changed_min = 8,
      .checkpoint_changed_fraction = 0.01,
      .compaction_delay_max = std::chrono::seconds(5),
      .unload_after = std::chrono::seconds(1),
      .large_index_bytes = 64 << 10,
      .flush_threshold_bytes = 8 << 10,
      .log_segment_bytes = 64 << 10,
      .feed_page_bytes = 300,
      .shard_memory_divisor = 256,
  };
  static const bool is_on = [] {
    const char* const value = std::getenv(kTestConfigVariable);
    return value != nullptr && std::string_view(value) == "1";
  }();
  return is_on ? &kConfig : nullptr;
}

}  // namespace vectron
