# Component benchmarks. vectron-bench (load_generator/) benchmarks a running server.

# Builds all programs below bench/. The default target builds only those that a test runs.
add_custom_target(benchmarks)
add_dependencies(benchmarks vectron-bench)

# Code shared by the index benchmarks.
add_library(bench_common STATIC data_set.cc stopwatch.cc
  "${CMAKE_SOURCE_DIR}/src/index/testing/synthetic_datasets.cc")
target_include_directories(bench_common PUBLIC "${CMAKE_CURRENT_SOURCE_DIR}")
target_link_libraries(bench_common PUBLIC vectron_model vectron_index vectron_texmex)

# Cost and recall of each filtered search plan.
add_executable(filter_bench filter_bench.cc filter_sets.cc)
target_link_libraries(filter_bench PRIVATE bench_common CLI11::CLI11 roaring::roaring)

# Accuracy and memory of each quantization.
add_executable(quantization_bench quantization_bench.cc)
target_link_libraries(quantization_bench PRIVATE bench_common CLI11::CLI11)

# Benchmarks that use hnswlib as a baseline. hnswlib selects its instruction set at compile time, so
# it is built with -march=native.
find_path(HNSWLIB_INCLUDE_DIR hnswlib/hnswlib.h)
if(HNSWLIB_INCLUDE_DIR)
  add_library(bench_hnswlib STATIC hnswlib_index.cc)
  target_compile_options(bench_hnswlib PRIVATE -march=native -w)
  target_include_directories(bench_hnswlib SYSTEM PRIVATE "${HNSWLIB_INCLUDE_DIR}")
  target_link_libraries(bench_hnswlib PUBLIC bench_common)

  add_library(bench_contender STATIC contender.cc)
  target_link_libraries(bench_contender PUBLIC bench_hnswlib)

  add_executable(index_bench index_bench.cc index_report.cc)
  target_link_libraries(index_bench PRIVATE bench_contender CLI11::CLI11)

  # Search during concurrent index updates.
  add_executable(churn_bench churn_bench.cc concurrent_searcher.cc)
  target_link_libraries(churn_bench PRIVATE bench_hnswlib CLI11::CLI11)

  # Cost of a search in Vectron's index or hnswlib, without a server.
  add_executable(inprocess_search inprocess_search.cc search_service.cc)
  target_link_libraries(inprocess_search PRIVATE bench_contender vectron_net vectron_proto_v1)
  if(VECTRON_BUILD_TESTS)
    set_target_properties(inprocess_search PROPERTIES EXCLUDE_FROM_ALL OFF)
  endif()
endif()

# Cost of an RPC between two nodes.
add_executable(peer_bench peer_bench.cc)
target_link_libraries(peer_bench PRIVATE vectron_cluster vectron_proto_status CLI11::CLI11
                                         gRPC::grpc++)

get_property(targets DIRECTORY PROPERTY BUILDSYSTEM_TARGETS)
list(REMOVE_ITEM targets benchmarks)
add_dependencies(benchmarks ${targets})
list(REMOVE_ITEM targets bench_hnswlib)  # it has its own flags
foreach(target IN LISTS targets)
  get_target_property(sources ${target} SOURCES)
  vectron_precompile(${target} SOURCES ${sources})
endforeach()
