# Puts the generated API and the server binary into the Python package. scikit-build-core runs this
# for ../pyproject.toml.
#
# The binary comes from `make build`, so that pip and make share build/release and compile once.
cmake_minimum_required(VERSION 4.4)
project(vectron_package LANGUAGES NONE)

option(VECTRON_CLIENT_ONLY "Leave the server binary out" OFF)

find_package(Python REQUIRED COMPONENTS Interpreter)
set(api "${CMAKE_CURRENT_BINARY_DIR}/api.py")
add_custom_target(api ALL
  COMMAND Python::Interpreter -B -m vectron_tools.python_api --grpc-tools "${api}"
  WORKING_DIRECTORY "${CMAKE_CURRENT_SOURCE_DIR}" VERBATIM)
install(FILES "${api}" DESTINATION vectron)

if(VECTRON_CLIENT_ONLY)
  return()
endif()
if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux")
  message(FATAL_ERROR "The server runs only on Linux. On other systems, use its container image, "
                      "and set VECTRON_CLIENT_ONLY=1 to install the client.")
endif()

set(VECTRON_BINARY "" CACHE STRING "A built server binary to package instead of compiling one")
cmake_path(GET CMAKE_CURRENT_SOURCE_DIR PARENT_PATH root)

if(VECTRON_BINARY)
  cmake_path(ABSOLUTE_PATH VECTRON_BINARY BASE_DIRECTORY "${root}" OUTPUT_VARIABLE binary)
  set(build "${CMAKE_COMMAND}" -E true)
else()
  set(binary "${root}/build/release/vectron")
  find_program(MAKE_PROGRAM make REQUIRED)
  # build/release records the paths of CMake and Ninja, so it must not use the temporary copies in
  # the installer's isolated build environment.
  string(REPLACE ":" ";" path "$ENV{PATH}")
  list(FILTER path EXCLUDE REGEX "/(pip-)?build-env-|/builds-v[0-9]+/")
  list(JOIN path ":" path)
  set(build "${CMAKE_COMMAND}" -E env "PATH=${path}" "${MAKE_PROGRAM}" -C "${root}" build)
endif()

set(stripped "${CMAKE_CURRENT_BINARY_DIR}/vectron")
add_custom_target(server ALL
  COMMAND ${build}
  COMMAND strip -o "${stripped}" "${binary}"
  USES_TERMINAL VERBATIM)
install(PROGRAMS "${stripped}" DESTINATION vectron/bin)
