vectron_library(vectron_peer
  SOURCES
    convert_placement.cc
    convert_worker.cc
    hello.cc
    peer_channel.cc
    peer_channels.cc
    peer_directory.cc
    peer_identity.cc
    peer_server.cc
    placement_client.cc
    placement_service.cc
    placement_stub.cc
    raft/delivery.cc
    raft/handshake.cc
    raft/incoming_call.cc
    raft/incoming_streams.cc
    raft/message_queue.cc
    raft/peer_link.cc
    raft/raft_transport.cc
    raft/snapshot_files.cc
    raft/snapshot_receiver.cc
    raft/snapshot_sender.cc
    raft/stream_messages.cc
    relay_service.cc
    worker_service.cc
    worker_stubs.cc
  DEPS vectron_common vectron_rpc vectron_rpc_client
  PRIVATE_DEPS vectron_xxhash)

vectron_test(peer_test
  SOURCES convert_test.cc peer_directory_test.cc peer_server_test.cc placement_client_test.cc
          wire_test.cc worker_stubs_test.cc
  DEPS vectron_peer)
vectron_test(peer_raft_test
  SOURCES raft/message_queue_test.cc raft/raft_transport_test.cc raft/snapshot_files_test.cc
          raft/snapshot_transfer_test.cc
  DEPS vectron_peer)
