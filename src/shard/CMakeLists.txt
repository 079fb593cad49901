vectron_library(vectron_shard
  SOURCES
    checkpoint_policy.cc
    command.cc
    description.cc
    fields/column.cc
    fields/field_columns.cc
    fields/field_values.cc
    fields/geo_column.cc
    fields/number_set.cc
    fields/shard_columns.cc
    fields/shard_order.cc
    fields/text_postings.cc
    id_table.cc
    index_checkpoints.cc
    key_pool.cc
    named_index.cc
    point_index.cc
    reader_gate.cc
    record.cc
    schema.cc
    sets/id_set_store.cc
    sets/id_set_versions.cc
    sets/shard_id_sets.cc
    shard.cc
    shard_background.cc
    shard_read.cc
    shard_state.cc
    shard_tally.cc
    state_directory.cc
    store.cc
    write_stage.cc
  DEPS vectron_common vectron_consensus vectron_index vectron_storage roaring::roaring
  PRIVATE_DEPS vectron_proto_internal)

vectron_test(shard_test
  SOURCES
    checkpoint_policy_test.cc
    command_test.cc
    fields/field_columns_test.cc
    fields/field_values_test.cc
    fields/ordered_values_test.cc
    id_table_test.cc
    key_pool_test.cc
    named_index_test.cc
    reader_gate_test.cc
    sets/id_set_test.cc
    shard_concurrency_test.cc
    shard_recovery_test.cc
    shard_replica_test.cc
    shard_sparse_test.cc
    shard_test.cc
    testing/shard_fixture.cc
    vectors_on_disk_test.cc
    write_stage_test.cc
  DEPS vectron_shard vectron_proto_internal vectron_storage_testing
  TIMEOUT 300)
