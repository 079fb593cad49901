vectron_library(vectron_base
  SOURCES
    atomic_file.cc
    budget.cc
    cache_budget.cc
    cgroup.cc
    check.cc
    coverage_mark.cc
    disk_space.cc
    error.cc
    fair_executor.cc
    fair_share.cc
    json_log.cc
    json_object.cc
    json_scanner.cc
    logging.cc
    memory_governor.cc
    metrics.cc
    mutex.cc
    periodic_task.cc
    process_memory.cc
    random_device.cc
    runtime.cc
    scheduler.cc
    sha256.cc
    test_config.cc
    thread.cc
    thread_pool.cc
    timer_queue.cc
    uptime.cc
  DEPS
    absl::cord absl::flat_hash_map absl::flat_hash_set absl::status absl::statusor absl::strings
    absl::time
    fmt::fmt prometheus-cpp::core simdjson::simdjson spdlog::spdlog Threads::Threads vectron_xxhash
  PRIVATE_DEPS OpenSSL::Crypto)

# Every target that defines coroutines (task.h) needs this. In a loop that contains a co_await,
# the SLP vectorizer of GCC 12 read a value before it was loaded, and we know of no fix for that.
add_library(vectron_coroutines INTERFACE)
target_compile_options(vectron_coroutines INTERFACE
  $<$<CXX_COMPILER_ID:GNU>:-fno-tree-slp-vectorize>)

vectron_test(base_test
  SOURCES
    atomic_file_test.cc
    budget_test.cc
    cache_budget_test.cc
    cgroup_test.cc
    collection_metrics_test.cc
    interruptible_sort_test.cc
    disk_space_test.cc
    error_test.cc
    fair_executor_test.cc
    fair_share_test.cc
    json_object_test.cc
    memory_governor_test.cc
    periodic_task_test.cc
    retry_window_test.cc
    scheduler_test.cc
    task_test.cc
    thread_pool_test.cc
    thread_test.cc
    timer_queue_test.cc
  DEPS vectron_base vectron_coroutines)
