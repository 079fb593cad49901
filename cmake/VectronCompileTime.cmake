# Shortens gcc unity builds with precompiled headers and with less optimization for cold code,
# which is code that does not run per request.
#
# Other builds use no precompiled headers, so that they find missing includes and their
# compile_commands.json works with clang-tidy and editors.
if(NOT VECTRON_UNITY_BUILD OR NOT CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # Debian 12's Abseil uses uintptr_t without including this.
  add_compile_options("$<$<COMPILE_LANGUAGE:CXX>:SHELL:-include cstdint>")
  function(vectron_precompile)
  endfunction()
  return()
endif()

# By default gcc collects garbage whenever its heap doubles from 128 MB, which takes a large part of
# the time for a unity file. With this minimum of 512 MB, the first collection happens at 1 GB.
add_compile_options($<$<COMPILE_LANGUAGE:CXX>:--param=ggc-min-heapsize=524288>)

# The flags of each variant of code, <main|test>_<hot|cold>, on top of the build type's flags.
option(VECTRON_COLD_CODE "Optimize less where speed does not matter" ON)
if(VECTRON_COLD_CODE AND CMAKE_BUILD_TYPE STREQUAL "Debug")
  set(VECTRON_FLAGS_main_cold -O0)
  set(VECTRON_FLAGS_test_cold -O0)
elseif(VECTRON_COLD_CODE AND CMAKE_BUILD_TYPE STREQUAL "Release")
  set(VECTRON_FLAGS_main_cold -O1)
  set(VECTRON_FLAGS_test_hot -Og -D_GLIBCXX_ASSERTIONS)
  set(VECTRON_FLAGS_test_cold -O0 -D_GLIBCXX_ASSERTIONS)
endif()

# Defines the target pch_<kind>_<hot|cold>, which precompiles HEADERS into the directory
# pch/<kind>_<hot|cold> of the build tree. gcc needs one copy for each optimization level.
#
# CMake's target_precompile_headers allows one header per target, but a target here can have both
# hot and cold sources.
function(vectron_define_pch kind)
  cmake_parse_arguments(ARG "" "" "HEADERS;DEPS" ${ARGN})
  list(TRANSFORM ARG_HEADERS REPLACE ".+" "#include <\\0>\n")
  list(JOIN ARG_HEADERS "" includes)
  foreach(variant ${kind}_hot ${kind}_cold)
    set(header "${CMAKE_BINARY_DIR}/pch/${variant}/pch.h")
    file(CONFIGURE OUTPUT "${header}" CONTENT "${includes}")
    set_source_files_properties("${header}" PROPERTIES LANGUAGE CXX)

    # An object library, so that CMake supplies the usual flags and runs ccache.
    set(compiled pch_${variant}_object)
    add_library(${compiled} OBJECT EXCLUDE_FROM_ALL "${header}")
    target_link_libraries(${compiled} PRIVATE vectron_flags ${ARG_DEPS})
    target_compile_options(${compiled} PRIVATE -x c++-header)
    target_compile_options(${compiled} PRIVATE ${VECTRON_FLAGS_${variant}})

    add_custom_command(OUTPUT "${header}.gch"
      COMMAND ${CMAKE_COMMAND} -E create_symlink $<TARGET_OBJECTS:${compiled}> "${header}.gch"
      DEPENDS ${compiled} $<TARGET_OBJECTS:${compiled}> VERBATIM)
    add_custom_target(pch_${variant} DEPENDS "${header}.gch")
  endforeach()
endfunction()

# Widely used system headers only. A change to a precompiled header rebuilds everything, so no
# project header belongs here.
set(pch_headers
    algorithm array atomic bit charconv chrono cmath condition_variable cstddef cstdint cstring deque
    filesystem fstream functional limits map memory mutex numeric optional set span sstream string
    string_view thread tuple utility variant vector
    absl/container/flat_hash_map.h absl/container/flat_hash_set.h absl/functional/any_invocable.h
    absl/functional/function_ref.h absl/status/statusor.h
    fmt/format.h prometheus/registry.h roaring/roaring.hh simdjson.h
    # What protoc's output includes.
    google/protobuf/descriptor.pb.h
    google/protobuf/extension_set.h google/protobuf/generated_message_reflection.h
    google/protobuf/map_entry.h google/protobuf/map_field_inl.h google/protobuf/message.h)
# Their libraries, whose macros must be the same wherever a precompiled header is used.
set(VECTRON_PCH_DEPS fmt::fmt simdjson::simdjson)
vectron_define_pch(main HEADERS ${pch_headers} DEPS ${VECTRON_PCH_DEPS})
if(VECTRON_BUILD_TESTS)
  vectron_define_pch(test HEADERS ${pch_headers} gmock/gmock.h gtest/gtest.h
                     DEPS ${VECTRON_PCH_DEPS} GTest::gmock)
endif()

# vectron_precompile(<target> [TEST] [COLD] SOURCES a.cc ...)
#   Compiles SOURCES, which belong to the target and have no flags of their own, with a precompiled
#   header. TEST selects the header that includes GoogleTest. COLD lowers the optimization level.
function(vectron_precompile target)
  cmake_parse_arguments(ARG "TEST;COLD" "" "SOURCES" ${ARGN})
  set(kind main)
  if(ARG_TEST)
    set(kind test)
  endif()
  # A plain debug build is for quick edits. Only the vector index is unusable without optimization.
  if(CMAKE_BUILD_TYPE STREQUAL "Debug" AND NOT VECTRON_SANITIZE AND NOT target MATCHES "index")
    set(ARG_COLD TRUE)
  endif()
  set(variant ${kind}_hot)
  if(ARG_COLD AND VECTRON_FLAGS_${kind}_cold)
    set(variant ${kind}_cold)
  endif()
  set(options -Winvalid-pch -Wno-error=invalid-pch ${VECTRON_FLAGS_${variant}})
  set(header "${CMAKE_BINARY_DIR}/pch/${variant}/pch.h")
  set_source_files_properties(${ARG_SOURCES} PROPERTIES
    COMPILE_OPTIONS "${options};-include;${header}" OBJECT_DEPENDS "${header}.gch")
  target_link_libraries(${target} PRIVATE ${VECTRON_PCH_DEPS})
  add_dependencies(${target} pch_${variant})
  # Tools that run the commands in compile_commands.json need the precompiled header to exist.
  add_dependencies(generated_sources pch_${variant})
endfunction()
