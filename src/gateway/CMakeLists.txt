vectron_library(vectron_gateway
  SOURCES
    batch_write.cc
    catalog_check.cc
    catalog_snapshot.cc
    cluster_change.cc
    core.cc
    decode_budget.cc
    filtered_write.cc
    gateway.cc
    mark_request.cc
    merge.cc
    partial_write.cc
    query/example_vectors.cc
    query/formula.cc
    query/fusion.cc
    query/groups.cc
    query/mmr.cc
    query/query_filter.cc
    query/query_plan.cc
    query/query_executor.cc
    query/group_executor.cc
    query/distance_matrix.cc
    query/query_dispatch.cc
    query/vector_lookup.cc
    read_requests.cc
    request_metrics.cc
    retry.cc
    routing.cc
    settings_change.cc
    starting_gateway.cc
    strict_mode.cc
    aggregation_request.cc
    write_request.cc
    write_sessions.cc
  DEPS vectron_common)

# The public gRPC interface over it.
vectron_library(vectron_gateway_grpc
  SOURCES
    grpc/grpc_cluster.cc
    grpc/grpc_convert.cc
    grpc/grpc_filter.cc
    grpc/grpc_query.cc
    grpc/grpc_service.cc
    grpc/grpc_store_stream.cc
    grpc/grpc_write.cc
    grpc/payload_projection.cc
    grpc/search_response.cc
  DEPS vectron_gateway vectron_rpc vectron_proto_v1)

vectron_test(gateway_test
  SOURCES
    testing/fake_cluster.cc
    catalog_snapshot_test.cc
    filtered_write_test.cc
    gateway_reads_test.cc
    gateway_test.cc
    parts_test.cc
    query/merge_hits_test.cc
    query/query_dispatch_test.cc
    strict_mode_test.cc
  DEPS vectron_gateway)

# Under ThreadSanitizer protobuf's headers lay out map fields otherwise than the
# distribution's library, which crashes on them.
if(VECTRON_BUILD_TESTS AND NOT VECTRON_SANITIZE MATCHES "thread")
  vectron_test(gateway_grpc_test
    SOURCES
      testing/fake_cluster.cc
      grpc/grpc_cluster_test.cc
      grpc/grpc_query_test.cc
      grpc/grpc_service_test.cc
      grpc/search_response_test.cc
    DEPS vectron_gateway_grpc vectron_proto_status)
endif()

add_subdirectory(rest)
