# A separate library, so that the placement driver can use it without depending on the network code.
vectron_library(vectron_catalog_proto
  COLD
  SOURCES catalog_proto.cc
  DEPS vectron_model vectron_proto_internal vectron_proto_v1)

vectron_library(vectron_cluster
  SOURCES
    peer/convert.cc
    peer/convert_placement.cc
    peer/convert_worker.cc
    peer/hello.cc
    peer/map_exchange.cc
    peer/peer_channel.cc
    peer/peer_channels.cc
    peer/peer_directory.cc
    peer/peer_identity.cc
    peer/peer_server.cc
    peer/placement_client.cc
    peer/placement_service.cc
    peer/placement_stub.cc
    peer/relay_service.cc
    peer/worker_service.cc
    peer/worker_stubs.cc
    raft/convert_raft.cc
    raft/raft_dispatcher.cc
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
  DEPS vectron_model vectron_net vectron_proto_peer
  PRIVATE_DEPS vectron_catalog_proto vectron_xxhash OpenSSL::Crypto)

vectron_test(peer_test
  SOURCES
    peer/convert_test.cc
    peer/convert_worker_test.cc
    peer/peer_directory_test.cc
    peer/peer_server_test.cc
    peer/placement_client_test.cc
    peer/worker_stubs_test.cc
  DEPS vectron_cluster)

vectron_test(peer_raft_test
  SOURCES
    raft/message_queue_test.cc
    raft/raft_transport_test.cc
    raft/snapshot_files_test.cc
    raft/snapshot_transfer_test.cc
  DEPS vectron_cluster)
