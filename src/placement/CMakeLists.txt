vectron_library(vectron_placement
  COLD
  SOURCES
    catalog.cc
    catalog_codec.cc
    catalog_machine.cc
    cluster_status.cc
    cluster_view.cc
    command_codec.cc
    driver.cc
    fenced_change.cc
    fencing.cc
    group_client.cc
    labels.cc
    lag_meter.cc
    liveness.cc
    map_watchers.cc
    node_selector.cc
    admin_commands.cc
    pending_changes.cc
    pin_table.cc
    placement.cc
    placement_metrics.cc
    read_replica_planner.cc
    recovery.cc
    resharding_planner.cc
    salvage.cc
    scheduler.cc
    shard_recovery.cc
    timekeeper.cc
  DEPS vectron_model vectron_consensus vectron_proto_v1
  PRIVATE_DEPS vectron_catalog_proto vectron_coroutines)

if(VECTRON_BUILD_TESTS)
  vectron_test(placement_test
    OPTIMIZED
    SOURCES
      api_keys_test.cc
      catalog_codec_test.cc
      catalog_test.cc
      cluster_change_test.cc
      collection_plan_test.cc
      fencing_test.cc
      lag_meter_test.cc
      liveness_test.cc
      admin_commands_test.cc
      pin_table_test.cc
      placement_group_test.cc
      placement_test.cc
      recovery_test.cc

      resharding_planner_test.cc
      scheduler_simulation_test.cc
      scheduler_test.cc
      testing/simulated_cluster.cc
    DEPS vectron_placement vectron_consensus_testing vectron_fake_host vectron_proto_internal)
endif()
