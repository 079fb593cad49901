vectron_library(vectron_backup
  COLD
  SOURCES
    archive.cc
    aws/credential_cache.cc
    aws/credential_chain.cc
    aws/credential_process.cc
    aws/settings.cc
    aws/signing_client.cc
    backup_engine.cc
    clone_collection.cc
    cluster_access.cc
    create_backup.cc
    directory_store.cc
    encrypted_store.cc
    job.cc
    job_queue.cc
    key_ring.cc
    manifest.cc
    object_store.cc
    repository.cc
    restore_backup.cc
    retention.cc
    s3_store.cc
    shard_copier.cc
    snapshots.cc
    staging_collection.cc
    streams.cc
    target_lock.cc
    transfer_meter.cc
    unfinished_uploads.cc
    worker_targets.cc
  DEPS vectron_model
  PRIVATE_DEPS vectron_archive vectron_net_http vectron_pugixml vectron_sodium
               vectron_catalog_proto vectron_cluster vectron_proto_internal
               vectron_shard vectron_storage OpenSSL::Crypto simdjson::simdjson)

vectron_test(backup_test
  SOURCES
    aws/credential_cache_test.cc
    encrypted_store_test.cc
    manifest_test.cc
    repository_test.cc
  DEPS vectron_backup)
