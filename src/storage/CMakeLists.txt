vectron_library(vectron_storage
  SOURCES
    damaged_database.cc
    database.cc
    database_options.cc
    file.cc
    file_corruption.cc
    file_format.cc
    file_scrub.cc
    files.cc
    open_file_allocator.cc
    overlapped_reads.cc
    purge.cc
    quarantine.cc
    rocks_logger.cc
    rocks_status.cc
    shared_resources.cc
  DEPS vectron_base ${VECTRON_ROCKSDB}
  PRIVATE_DEPS vectron_lz4 vectron_xxhash)

if(VECTRON_BUILD_TESTS)
  # Disk fault injection for tests.
  vectron_library(vectron_storage_testing
    TEST
    SOURCES
      testing/faulty_disk.cc
    DEPS vectron_storage)
endif()

vectron_test(storage_test
  SOURCES
    damaged_database_test.cc
    database_test.cc
    file_scrub_test.cc
    open_file_allocator_test.cc
    overlapped_reads_test.cc
  DEPS vectron_storage vectron_storage_testing)
