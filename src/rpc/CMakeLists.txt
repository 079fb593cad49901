vectron_library(vectron_rpc
  SOURCES
    channel.cc
    connection_acceptor.cc
    frame_sender.cc
    grpc_server.cc
    grpc_wire.cc
    health_service.cc
    host_port.cc
    http2_connection.cc
    http2_refusal.cc
    http2_session.cc
    reflection_service.cc
    server_call.cc
    server_loop.cc
    status.cc
    urgency.cc
  DEPS vectron_common gRPC::grpc++ protobuf::libprotobuf vectron_nghttp2
  PRIVATE_DEPS vectron_proto_grpc vectron_proto_status absl::strings absl::synchronization)

vectron_test(rpc_test
  SOURCES connection_acceptor_test.cc grpc_server_test.cc grpc_wire_test.cc http2_session_test.cc
          status_test.cc
  DEPS vectron_rpc vectron_proto_grpc vectron_proto_status)

add_subdirectory(client)
add_subdirectory(peer)
