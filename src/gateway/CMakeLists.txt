vectron_library(vectron_gateway
  SOURCES
    aggregation_request.cc
    batch_write.cc
    catalog_check.cc
    catalog_snapshot.cc
    cluster_change.cc
    collection_requests.cc
    core.cc
    decode_budget.cc
    embedding/backfiller.cc
    embedding/derived_write.cc
    embedding/fill.cc
    embedding/model_change.cc
    embedding/text_embedding.cc
    expiry_check.cc
    fallback_resolver.cc
    filtered_write.cc
    gateway.cc
    guards.cc
    gateway_metrics.cc
    verify_or_compact_request.cc
    locate_points.cc
    merge.cc
    partial_write.cc
    query/distance_matrix.cc
    query/vector_math.cc
    query/facet.cc
    query/formula.cc
    query/fusion.cc
    query/group_executor.cc
    query/group_lookup.cc
    query/groups.cc
    query/mmr.cc
    query/query_dispatch.cc
    query/query_executor.cc
    query/query_plan.cc
    query/rerank.cc
    query/similarity_join.cc
    query/text_plan.cc
    query/text_search.cc
    query/vector_lookup.cc
    read_requests.cc
    replica_selector.cc
    request_trace.cc
    retry.cc
    routing.cc
    settings_change.cc
    shard_call.cc
    shard_views.cc
    strict_mode.cc
    tenancy.cc
    write_request.cc
    write_sessions.cc
  DEPS vectron_model vectron_proto_v1
  PRIVATE_DEPS vectron_coroutines vectron_index)

if(VECTRON_BUILD_TESTS)
  vectron_library(vectron_gateway_testing
    TEST
    SOURCES testing/fake_cluster.cc
    DEPS vectron_gateway GTest::gmock)
endif()

vectron_test(gateway_test
  SOURCES
    catalog_snapshot_test.cc
    filtered_write_test.cc
    gateway_reads_test.cc
    gateway_test.cc
    helpers_test.cc
    query/merge_hits_test.cc
    query/query_dispatch_test.cc
    query/similarity_join_test.cc
    replica_selector_test.cc
    routing_test.cc
    strict_mode_test.cc
  DEPS vectron_gateway_testing)
