vectron_library(vectron_net
  SOURCES
    grpc/channel.cc
    grpc/client/client_call.cc
    grpc/client/client_channel.cc
    grpc/client/client_connection.cc
    grpc/client/client_loop.cc
    grpc/client/client_session.cc
    grpc/client/resolver.cc
    grpc/client/socket.cc
    grpc/connection_acceptor.cc
    grpc/frame_sender.cc
    grpc/grpc_server.cc
    grpc/grpc_wire.cc
    grpc/health_service.cc
    grpc/http2_connection.cc
    grpc/http2_refusal.cc
    grpc/http2_session.cc
    grpc/parsed_size.cc
    grpc/reflection_service.cc
    grpc/server_call.cc
    grpc/server_loop.cc
    grpc/status.cc
    grpc/urgency.cc
    host_port.cc
  DEPS vectron_base gRPC::grpc++ protobuf::libprotobuf vectron_nghttp2
  PRIVATE_DEPS vectron_proto_grpc vectron_proto_status absl::strings absl::synchronization)

vectron_test(grpc_server_test
  OPTIMIZED
  SOURCES
    grpc/connection_acceptor_test.cc
    grpc/grpc_server_test.cc
    grpc/grpc_wire_test.cc
    grpc/http2_session_test.cc
    grpc/status_test.cc
  DEPS vectron_net vectron_proto_grpc vectron_proto_status)

vectron_test(grpc_client_test
  SOURCES grpc/client/client_channel_test.cc
  DEPS vectron_net)
