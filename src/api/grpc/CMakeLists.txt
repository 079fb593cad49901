vectron_library(vectron_api_grpc
  SOURCES
    grpc_cluster.cc
    grpc_convert.cc
    grpc_filter.cc
    grpc_service.cc
    grpc_settings.cc
    grpc_store_stream.cc
    grpc_write.cc
    payload_projection.cc
    request_parser.cc
    standby_methods.cc
  DEPS vectron_auth vectron_gateway vectron_net vectron_proto_v1 vectron_standby
  PRIVATE_DEPS vectron_api_rest)

# ThreadSanitizer changes the layout of protobuf's map fields, which crashes the distribution's
# uninstrumented library.
if(NOT VECTRON_SANITIZE MATCHES "thread")
  vectron_test(grpc_api_test
    OPTIMIZED
    SOURCES
      grpc_cluster_test.cc
      grpc_filter_test.cc
      grpc_service_test.cc
      grpc_settings_test.cc
      request_parser_test.cc
      grpc_response_test.cc
    DEPS vectron_api_grpc vectron_gateway_testing vectron_proto_status vectron_proto_v1_stubs)
endif()
