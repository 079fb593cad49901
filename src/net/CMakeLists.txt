vectron_library(vectron_net
  SOURCES
    connection_table.cc
    dns.cc
    event_loop.cc
    grpc/call_dispatcher.cc
    grpc/client/client_call.cc
    grpc/client/client_channel.cc
    grpc/client/client_connection.cc
    grpc/client/client_session.cc
    grpc/client/resolver.cc
    grpc/grpc_server.cc
    grpc/grpc_wire.cc
    grpc/health_service.cc
    grpc/http2_connection.cc
    grpc/http2_session.cc
    grpc/http2_transport.cc
    grpc/parsed_size.cc
    grpc/reflection_service.cc
    grpc/server_call.cc
    grpc/status.cc
    host_port.cc
    inflate.cc
    listener.cc
    stream.cc
    timer.cc
    tls_context.cc
    x509.cc
  DEPS vectron_base protobuf::libprotobuf vectron_nghttp2
  PRIVATE_DEPS vectron_proto_grpc vectron_proto_status absl::strings Boost::headers
               OpenSSL::SSL ZLIB::ZLIB)
if(VECTRON_SANITIZE MATCHES thread AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # GCC warns that ThreadSanitizer does not support the memory fences in Asio. The warning can be
  # ignored, because Asio also takes locks there, which ThreadSanitizer does track.
  target_compile_options(vectron_net PRIVATE -Wno-tsan)
endif()

# A separate library, so that only binaries that use the HTTP client load libcurl.
vectron_library(vectron_net_http
  COLD
  SOURCES http/http_client.cc
  DEPS vectron_base
  PRIVATE_DEPS vectron_curl)

vectron_test(net_test
  SOURCES event_loop_test.cc inflate_test.cc listener_test.cc
  DEPS vectron_net ZLIB::ZLIB)

vectron_test(grpc_server_test
  OPTIMIZED
  SOURCES
    grpc/connection_limits_test.cc
    grpc/grpc_server_test.cc
    grpc/grpc_wire_test.cc
    grpc/http2_session_test.cc
    grpc/status_test.cc
  DEPS vectron_net vectron_proto_grpc vectron_proto_status gRPC::grpc++)

vectron_test(grpc_client_test
  SOURCES grpc/client/client_channel_test.cc
  DEPS vectron_net OpenSSL::SSL)

if(VECTRON_BUILD_TESTS)
  add_executable(grpc_interop_server testing/interop_server.cc)
  vectron_precompile(grpc_interop_server COLD SOURCES testing/interop_server.cc)
  target_link_libraries(grpc_interop_server PRIVATE vectron_net OpenSSL::SSL)
  set_target_properties(grpc_interop_server PROPERTIES
    RUNTIME_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}/tests")
endif()
