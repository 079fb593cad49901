vectron_library(vectron_cli
  COLD
  SOURCES
    admin/admin_command.cc
    admin/api_keys.cc
    admin/cluster_client.cc
    admin/cluster_operation.cc
    admin/cluster_report.cc
    admin/collection_report.cc
    admin/compact.cc
    admin/comparison.cc
    admin/decommission.cc
    admin/group_health.cc
    admin/operation_progress.cc
    admin/status_line.cc
    backup/backup_client.cc
    backup/backup_command.cc
    cert.cc
    client.cc
    exit_codes.cc
    json_output.cc
    serve.cc
    server_address.cc
    standby/feed_reader.cc
    standby/lost_writes.cc
    standby/standby_command.cc
    standby/verification.cc
    table.cc
  DEPS vectron_net vectron_proto_v1 vectron_server
  PRIVATE_DEPS CLI11::CLI11 vectron_net_http vectron_proto_grpc)

add_library(vectron_main OBJECT main.cc)
vectron_precompile(vectron_main COLD SOURCES main.cc)
target_link_libraries(vectron_main PRIVATE vectron_cli CLI11::CLI11)

# Links the server as `target`. Further arguments are libraries that take precedence.
function(vectron_server_executable target)
  add_executable(${target} $<TARGET_OBJECTS:vectron_main>)
  target_link_libraries(${target} PRIVATE ${ARGN} vectron_cli)
  target_link_options(${target} PRIVATE LINKER:--wrap=_ZNSt13random_device9_M_getvalEv)
  # The linker keeps the first copy of an inline function or template instance. The objects on the
  # request path go first, so that the linker keeps their copies and not those from COLD sources,
  # which are compiled at a lower optimization level.
  foreach(library index shard storage model base consensus worker gateway net cluster api_grpc api_rest)
    target_sources(${target} PRIVATE $<TARGET_OBJECTS:vectron_${library}>)
  endforeach()
endfunction()

vectron_server_executable(vectron)

# The released binary, vectron-optimized, differs only in its build of RocksDB.
set(optimized_rocksdb "${CMAKE_SOURCE_DIR}/build/rocksdb/librocksdb.a")
add_custom_target(optimized_rocksdb
  COMMAND "${CMAKE_SOURCE_DIR}/scripts/build-rocksdb" "${CMAKE_SOURCE_DIR}/build/rocksdb"
  BYPRODUCTS "${optimized_rocksdb}")
vectron_server_executable(vectron_optimized "${optimized_rocksdb}")
add_dependencies(vectron_optimized optimized_rocksdb)
set_target_properties(vectron_optimized PROPERTIES EXCLUDE_FROM_ALL ON OUTPUT_NAME vectron-optimized)

vectron_test(cli_test
  SOURCES
    admin/cluster_report_test.cc
    admin/decommission_test.cc
    admin/operation_progress_test.cc
    json_output_test.cc
    table_test.cc
  DEPS vectron_cli)
