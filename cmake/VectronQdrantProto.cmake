# Extracts the .proto files of Qdrant's gRPC API from its official Rust client, which cargo downloads
# but does not build (docs/adr/0065). Sets VECTRON_QDRANT_PROTO_DIR to their directory.
set(qdrant_version 1.20.0)
set(qdrant_sha256 fc635159d58f2516c6fdb225046bc0cd4034c35bb90aed583ac6a5613054bca3)
set(VECTRON_QDRANT_CRATE "" CACHE FILEPATH
    "A copy of qdrant-client-${qdrant_version}.crate, for builds without a network")

set(qdrant_package qdrant-client-${qdrant_version})
set(VECTRON_QDRANT_PROTO_DIR "${CMAKE_BINARY_DIR}/${qdrant_package}/proto")
set(qdrant_stamp "${CMAKE_BINARY_DIR}/${qdrant_package}/${qdrant_sha256}")
if(EXISTS "${qdrant_stamp}")
  return()
endif()

set(qdrant_crate "${VECTRON_QDRANT_CRATE}")
if(NOT qdrant_crate)
  set(cargo_home "$ENV{CARGO_HOME}")
  if(NOT cargo_home)
    set(cargo_home "$ENV{HOME}/.cargo")
  endif()
  set(qdrant_cached "${cargo_home}/registry/cache/*/${qdrant_package}.crate")
  file(GLOB qdrant_copies "${qdrant_cached}")
  if(NOT qdrant_copies)
    # Unlike `cargo fetch`, this downloads the package without its dependencies.
    find_program(CARGO_PROGRAM cargo REQUIRED)
    execute_process(COMMAND ${CARGO_PROGRAM} info --quiet qdrant-client@${qdrant_version}
                    OUTPUT_QUIET)
    file(GLOB qdrant_copies "${qdrant_cached}")
  endif()
  if(NOT qdrant_copies)
    message(FATAL_ERROR "cargo did not download ${qdrant_package}: set VECTRON_QDRANT_CRATE to a copy")
  endif()
  list(GET qdrant_copies 0 qdrant_crate)
endif()

file(SHA256 "${qdrant_crate}" qdrant_actual)
if(NOT qdrant_actual STREQUAL qdrant_sha256)
  message(FATAL_ERROR "${qdrant_crate} has the SHA-256 ${qdrant_actual}, not ${qdrant_sha256}")
endif()
file(ARCHIVE_EXTRACT INPUT "${qdrant_crate}" DESTINATION "${CMAKE_BINARY_DIR}"
     PATTERNS "${qdrant_package}/proto/*.proto")
file(TOUCH "${qdrant_stamp}")
