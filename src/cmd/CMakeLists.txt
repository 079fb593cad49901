# The revision changes more often than anything else: it is a header of its own
# that only version.cc includes.
set(VECTRON_GENERATED_DIR "${CMAKE_CURRENT_BINARY_DIR}/generated")
file(MAKE_DIRECTORY "${VECTRON_GENERATED_DIR}")
add_custom_target(vectron_revision
  COMMAND ${CMAKE_COMMAND} -D "SOURCE_DIR=${CMAKE_SOURCE_DIR}"
          -D "OUTPUT=${VECTRON_GENERATED_DIR}/vectron_revision.h"
          -P "${CMAKE_CURRENT_SOURCE_DIR}/write_revision.cmake"
  BYPRODUCTS "${VECTRON_GENERATED_DIR}/vectron_revision.h"
  COMMENT "" VERBATIM)

set_source_files_properties(version.cc PROPERTIES COMPILE_DEFINITIONS
  "VECTRON_VERSION=\"${PROJECT_VERSION}\";VECTRON_BUILD_TYPE=\"${CMAKE_BUILD_TYPE}\"")
vectron_library(vectron_cmd
  SOURCES
    admin/admin_command.cc
    admin/cluster_client.cc
    admin/cluster_report.cc
    admin/collection_report.cc
    admin/compact.cc
    admin/comparison.cc
    admin/decommission.cc
    admin/group_health.cc
    admin/cluster_operation.cc
    admin/operation_progress.cc
    admin/status_line.cc
    client.cc
    cluster/bootstrap.cc
    cluster/generation_file.cc
    cluster/identity.cc
    cluster/readiness.cc
    config.cc
    data_dir.cc
    exit_codes.cc
    file_budget.cc
    json_writer.cc
    table.cc
    version.cc
    web_origin.cc
  DEPS vectron_common vectron_proto_v1 vectron_rpc
  PRIVATE_DEPS yaml-cpp vectron_xxhash CLI11::CLI11 vectron_placement vectron_proto_grpc vectron_storage)
add_dependencies(vectron_cmd vectron_revision)
if(TARGET generated_sources)
  add_dependencies(generated_sources vectron_revision)
endif()
target_include_directories(vectron_cmd PRIVATE "${VECTRON_GENERATED_DIR}")

vectron_library(vectron_bench
  SOURCES
    bench/ack_log.cc
    bench/bench_command.cc
    bench/dot_block.cc
    bench/ground_truth.cc
    bench/ingest.cc
    bench/latency_histogram.cc
    bench/load.cc
    bench/process_stats.cc
    bench/progress.cc
    bench/rpc_baseline.cc
    bench/search.cc
    bench/verify.cc
  DEPS vectron_cmd
  PRIVATE_DEPS CLI11::CLI11)


# The server: `vectron serve`.
vectron_library(vectron_serve
  SOURCES
    cluster/address_file.cc
    cluster/cluster_joiner.cc
    cluster/cached_map.cc
    cluster/local_status.cc
    cluster/peer_network.cc
    cluster/placement_member.cc
    housekeeper.cc
    node.cc
    serve.cc
  DEPS vectron_cmd vectron_consensus vectron_gateway vectron_gateway_grpc vectron_gateway_rest
       vectron_peer vectron_placement vectron_rpc vectron_worker
  PRIVATE_DEPS CLI11::CLI11)

add_executable(vectron main.cc)
target_link_libraries(vectron PRIVATE vectron_bench vectron_cmd vectron_serve CLI11::CLI11)

vectron_test(cmd_test
  SOURCES
    admin/cluster_report_test.cc
    admin/decommission_test.cc
    admin/operation_progress_test.cc
    bench/bench_test.cc
    cluster/address_file_test.cc
    cluster/bootstrap_test.cc
    cluster/generation_file_test.cc
    cluster/identity_test.cc
    cluster/readiness_test.cc
    config_test.cc
    data_dir_test.cc
    file_budget_test.cc
    table_test.cc
    web_origin_test.cc
  DEPS vectron_bench vectron_cmd vectron_serve)
