cmake_minimum_required(VERSION 3.23)
project(vectron VERSION 0.1.0 LANGUAGES C CXX)

list(APPEND CMAKE_MODULE_PATH "${CMAKE_SOURCE_DIR}/cmake")
option(VECTRON_BUILD_TESTS "Build unit tests" ON)
option(VECTRON_BUILD_BENCHMARKS "Build the programs under bench/" ON)
option(VECTRON_UNITY_BUILD "Compile the sources of each directory as one translation unit" ON)
set(VECTRON_SANITIZE "" CACHE STRING "Sanitizers for -fsanitize=, comma separated")

include(VectronCompiler)
include(VectronArchives)
include(VectronDependencies)
include(VectronTargets)

enable_testing()

# What must exist before a source can be read by a tool: targets that generate
# headers add themselves as dependencies.
add_custom_target(generated_sources)

add_subdirectory(proto)
add_subdirectory(src/common)
add_subdirectory(src/index)
add_subdirectory(src/storage)
add_subdirectory(src/consensus)
add_subdirectory(src/rpc)
add_subdirectory(src/shard)
add_subdirectory(src/placement)
add_subdirectory(src/worker)
add_subdirectory(src/gateway)
add_subdirectory(src/cmd)
if(VECTRON_BUILD_BENCHMARKS)
  add_subdirectory(bench)
endif()
if(VECTRON_BUILD_TESTS)
  add_subdirectory(tests)
  add_subdirectory(fuzz)
endif()
