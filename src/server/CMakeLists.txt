# The git revision changes with every commit, so only version.cc includes its header.
set(VECTRON_GENERATED_DIR "${CMAKE_CURRENT_BINARY_DIR}/generated")
file(MAKE_DIRECTORY "${VECTRON_GENERATED_DIR}")
add_custom_target(vectron_revision
  COMMAND ${CMAKE_COMMAND} -D "SOURCE_DIR=${CMAKE_SOURCE_DIR}"
          -D "OUTPUT=${VECTRON_GENERATED_DIR}/vectron_revision.h"
          -P "${CMAKE_CURRENT_SOURCE_DIR}/write_revision.cmake"
  BYPRODUCTS "${VECTRON_GENERATED_DIR}/vectron_revision.h"
  COMMENT "" VERBATIM)
add_dependencies(generated_sources vectron_revision)

set_source_files_properties(version.cc PROPERTIES COMPILE_DEFINITIONS
  "VECTRON_VERSION=\"${PROJECT_VERSION}\";VECTRON_BUILD_TYPE=\"${CMAKE_BUILD_TYPE}\"")
vectron_library(vectron_server
  COLD
  SOURCES
    access_settings.cc
    config.cc
    data_dir.cc
    embedding_settings.cc
    file_budget.cc
    housekeeper.cc
    membership/address_change.cc
    membership/address_file.cc
    membership/bootstrap.cc
    membership/cached_map.cc
    membership/cluster_joiner.cc
    membership/generation_file.cc
    membership/identity.cc
    membership/local_status.cc
    membership/mirrored_file.cc
    membership/peer_network.cc
    membership/placement_member.cc
    membership/placement_recovery.cc
    membership/readiness.cc
    membership/time_file.cc
    node.cc
    salvage.cc
    stray_replicas.cc
    tls_reloader.cc
    version.cc
    web_origin.cc
  DEPS vectron_api_grpc vectron_api_qdrant_grpc vectron_api_rest vectron_backup vectron_cluster
       vectron_consensus vectron_embedding vectron_placement vectron_standby vectron_worker
  PRIVATE_DEPS vectron_index vectron_storage vectron_xxhash yaml-cpp)
add_dependencies(vectron_server vectron_revision)
target_include_directories(vectron_server PRIVATE "${VECTRON_GENERATED_DIR}")

vectron_test(server_test
  SOURCES
    config_test.cc
    data_dir_test.cc
    file_budget_test.cc
    membership/address_change_test.cc
    membership/address_file_test.cc
    membership/bootstrap_test.cc
    membership/generation_file_test.cc
    membership/identity_test.cc
    membership/readiness_test.cc
    membership/time_file_test.cc
    tls_reloader_test.cc
    web_origin_test.cc
  DEPS vectron_server)

vectron_test(backup_restore_test
  SOURCES backup_restore_test.cc
  DEPS vectron_backup vectron_consensus_testing vectron_gateway vectron_placement vectron_worker)
