vectron_library(vectron_rpc_client
  SOURCES
    client_call.cc
    client_channel.cc
    client_connection.cc
    client_loop.cc
    client_session.cc
    resolver.cc
    socket.cc
  DEPS vectron_common vectron_rpc)

vectron_test(rpc_client_test
  SOURCES client_channel_test.cc
  DEPS vectron_rpc_client)
