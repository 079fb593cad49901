# Libraries from the distribution. scripts/install-deps installs all of them.
find_package(Threads REQUIRED)
find_package(absl REQUIRED)
find_package(Protobuf REQUIRED)
find_package(RocksDB CONFIG REQUIRED)
find_package(spdlog REQUIRED)
find_package(fmt REQUIRED)
find_package(prometheus-cpp CONFIG REQUIRED)
find_package(simdjson REQUIRED)
# The library still selects its code for the CPU at run time. Only the header omits it.
target_compile_definitions(simdjson::simdjson INTERFACE SIMDJSON_IMPLEMENTATION_ICELAKE=0
                           SIMDJSON_IMPLEMENTATION_HASWELL=0 SIMDJSON_IMPLEMENTATION_WESTMERE=0)
find_package(yaml-cpp REQUIRED)
if(NOT TARGET yaml-cpp)  # version 0.8 renamed the target
  add_library(yaml-cpp ALIAS yaml-cpp::yaml-cpp)
endif()
find_package(CLI11 REQUIRED)
find_package(roaring REQUIRED)
find_package(zstd REQUIRED)
find_package(ZLIB REQUIRED)
find_package(Boost 1.81 CONFIG REQUIRED)
find_package(OpenSSL REQUIRED)
if(VECTRON_BUILD_TESTS)
  find_package(GTest REQUIRED)
  find_package(gRPC CONFIG REQUIRED)  # an independent client; the server does not link it
endif()

vectron_use_archives()
if(VECTRON_ARCHIVES)
  set(VECTRON_ROCKSDB RocksDB::rocksdb)
else()
  set(VECTRON_ROCKSDB RocksDB::rocksdb-shared)
endif()

# Libraries without a CMake package. Each becomes the target vectron_<name>.
foreach(name archive curl pugixml jwt lz4 nghttp2 sodium stemmer xxhash)
  string(TOUPPER ${name}_LIBRARY library)
  find_library(${library} ${name} REQUIRED)
  vectron_archive_of("${${library}}" path)
  add_library(vectron_${name} INTERFACE)
  target_link_libraries(vectron_${name} INTERFACE ${path})
endforeach()
include(VectronIcu)
include(VectronQdrantProto)
