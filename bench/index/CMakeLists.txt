# Benchmarks of the vector index alone, without a server. `bench/run NAME` builds and runs
# NAME_bench, and the target `benchmarks` builds them all.

add_library(bench_common STATIC data_set.cc stopwatch.cc
  "${CMAKE_SOURCE_DIR}/src/index/testing/synthetic_datasets.cc")
target_link_libraries(bench_common PUBLIC vectron_model vectron_index vectron_texmex CLI11::CLI11)

add_executable(filter_bench filter_bench.cc filter_sets.cc)
target_link_libraries(filter_bench PRIVATE bench_common roaring::roaring)

# hnswlib selects its instruction set at compile time, so it is built with -march=native.
find_path(HNSWLIB_INCLUDE_DIR hnswlib/hnswlib.h)
if(HNSWLIB_INCLUDE_DIR)
  add_library(bench_hnswlib STATIC hnswlib_index.cc)
  target_compile_options(bench_hnswlib PRIVATE -march=native -w)
  target_include_directories(bench_hnswlib SYSTEM PRIVATE "${HNSWLIB_INCLUDE_DIR}")
  target_link_libraries(bench_hnswlib PUBLIC bench_common)

  add_executable(index_bench index_bench.cc contender.cc index_report.cc)
  target_link_libraries(index_bench PRIVATE bench_hnswlib)
endif()

get_property(targets DIRECTORY PROPERTY BUILDSYSTEM_TARGETS)
add_custom_target(benchmarks)
add_dependencies(benchmarks vectron-bench ${targets})
list(REMOVE_ITEM targets bench_hnswlib)  # it has its own flags
foreach(target IN LISTS targets)
  get_target_property(sources ${target} SOURCES)
  vectron_precompile(${target} SOURCES ${sources})
endforeach()
