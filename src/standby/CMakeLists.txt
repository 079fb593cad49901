vectron_library(vectron_standby
  COLD
  SOURCES
    content_hash.cc
    follower.cc
    mirror_plan.cc
    remote_cluster.cc
    role_change.cc
    shard_follower.cc
    standby_service.cc
  DEPS vectron_gateway vectron_net vectron_proto_standby
  PRIVATE_DEPS vectron_catalog_proto vectron_coroutines vectron_xxhash)
