vectron_library(vectron_worker
  SOURCES
    cluster_link.cc
    cluster_time.cc
    compaction_schedule.cc
    compactor.cc
    expirer.cc
    file_transfers.cc
    hash_reporter.cc
    index_threads.cc
    membership_reconciler.cc
    recall_monitor.cc
    replica_directories.cc
    request_handler.cc
    resharder.cc
    salvage.cc
    scrubber.cc
    shard_lifecycle.cc
    unloader.cc
    worker.cc
    worker_metrics.cc
    write_queue.cc
    admission_control.cc
  DEPS vectron_model vectron_consensus vectron_proto_v1 vectron_shard vectron_storage)

if(VECTRON_BUILD_TESTS)
  vectron_test(worker_test
    OPTIMIZED
    SOURCES
      admission_control_test.cc
      cluster_test.cc
      compaction_schedule_test.cc
      shard_lifecycle_test.cc
      worker_test.cc
      write_queue_test.cc
    DEPS vectron_worker vectron_consensus_testing vectron_fake_host vectron_storage_testing)
endif()
