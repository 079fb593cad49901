# Completes and embeds the document that /openapi.json serves.
find_program(VECTRON_PYTHON python3 REQUIRED)
set(generator "${PROJECT_SOURCE_DIR}/python/vectron_tools/openapi.py")
file(GLOB model_protos "${PROJECT_SOURCE_DIR}/proto/vectron/model/*.proto")
add_custom_command(
  OUTPUT "${CMAKE_CURRENT_BINARY_DIR}/openapi.cc"
  COMMAND "${VECTRON_PYTHON}" -I "${generator}" "--protoc=$<TARGET_FILE:protobuf::protoc>"
          "--cpp=${CMAKE_CURRENT_BINARY_DIR}/openapi.cc"
  DEPENDS "${generator}" openapi.json ${model_protos} protobuf::protoc
  VERBATIM)

vectron_library(vectron_api_rest
  SOURCES
    admin_routes.cc
    alias_routes.cc
    api_key_routes.cc
    backup_call.cc
    backup_routes.cc
    call.cc
    call_options.cc
    change_routes.cc
    cluster_routes.cc
    collection_routes.cc
    console_routes.cc
    derived_routes.cc
    qdrant_json/backup_json.cc
    qdrant_json/cluster_json.cc
    qdrant_json/collection_json.cc
    qdrant_json/declared_settings.cc
    qdrant_json/derived_json.cc
    qdrant_json/fields.cc
    qdrant_json/formula_json.cc
    qdrant_json/id_set_json.cc
    qdrant_json/json_reader.cc
    qdrant_json/message_json.cc
    qdrant_json/order_json.cc
    qdrant_json/payload_index_json.cc
    qdrant_json/points_json.cc
    qdrant_json/query_json.cc
    qdrant_json/query_kinds.cc
    qdrant_json/query_vector.cc
    qdrant_json/settings_json.cc
    qdrant_json/statistics_json.cc
    qdrant_json/status_json.cc
    qdrant_json/tenant_json.cc
    qdrant_json/text_json.cc
    qdrant_json/vector_json.cc
    qdrant_json/write_json.cc
    group_routes.cc
    http/compression.cc
    http/connection.cc
    http/cors.cc
    http/media_type.cc
    http/multipart.cc
    http/response.cc
    http/server.cc
    http/url.cc
    id_set_routes.cc
    matrix_routes.cc
    point_routes.cc
    query_routes.cc
    rest_api.cc
    rest_metrics.cc
    router.cc
    scroll_stream.cc
    service_routes.cc
    snapshot_routes.cc
    tenant_routes.cc
    write_result.cc
    write_routes.cc
    "${CMAKE_CURRENT_BINARY_DIR}/openapi.cc"
  DEPS vectron_auth vectron_console vectron_gateway
  PRIVATE_DEPS vectron_backup vectron_net Boost::headers ZLIB::ZLIB)
target_compile_definitions(vectron_api_rest PRIVATE VECTRON_VERSION="${PROJECT_VERSION}")

vectron_test(rest_test
  SOURCES
    testing/fake_gateway.cc
    cluster_routes_test.cc
    console_routes_test.cc
    qdrant_json/decode_budget_test.cc
    qdrant_json/json_reader_test.cc
    http/cors_test.cc
    http/media_type_test.cc
    http/multipart_test.cc
    http/server_test.cc
    testing/test_client.cc
    http/url_test.cc
    id_set_routes_test.cc
    openapi_test.cc
    payload_index_routes_test.cc
    query_routes_test.cc
    rest_api_test.cc
    settings_routes_test.cc
    write_routes_test.cc
  DEPS vectron_api_rest OpenSSL::SSL)
if(VECTRON_BUILD_TESTS)
  target_compile_definitions(rest_test PRIVATE VECTRON_VERSION="${PROJECT_VERSION}")
endif()
