# vectron-bench, which generates load on a running server. The demo and the Python tests use it too.
vectron_library(vectron_load_generator
  SOURCES
    ack_log.cc
    ground_truth.cc
    ingest.cc
    inner_product_matrix.cc
    latency_histogram.cc
    load.cc
    process_stats.cc
    progress.cc
    replay.cc
    search.cc
    verify.cc
  DEPS vectron_cli vectron_texmex
  PRIVATE_DEPS vectron_proto_grpc)

add_executable(vectron-bench main.cc)
vectron_precompile(vectron-bench COLD SOURCES main.cc)
target_link_libraries(vectron-bench PRIVATE vectron_load_generator CLI11::CLI11)

vectron_test(load_generator_test SOURCES load_generator_test.cc DEPS vectron_load_generator)
