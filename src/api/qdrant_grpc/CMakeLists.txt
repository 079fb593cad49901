vectron_library(vectron_api_qdrant_grpc
  SOURCES
    collection_methods.cc
    fields.cc
    filter.cc
    formula.cc
    point_methods.cc
    query.cc
    results.cc
    services.cc
    settings.cc
    snapshot_methods.cc
    value.cc
    write.cc
  DEPS vectron_api_grpc
  PRIVATE_DEPS vectron_api_rest vectron_backup vectron_proto_qdrant)
# Current clients still send some deprecated fields.
target_compile_options(vectron_api_qdrant_grpc PRIVATE -Wno-deprecated-declarations)
