# vectron_add_sources(<target> SOURCES a.cc ... [TEST] [COLD [directory ...]])
#   Adds sources to a target. With VECTRON_UNITY_BUILD, the sources of each directory are compiled
#   as one translation unit, so that headers are parsed and templates are instantiated only once.
#   File-local names must therefore be unique within a directory.
#   Generated sources (absolute paths) and sources with their own compiler flags are compiled
#   separately; set those flags before this call.
#
#   TEST and COLD are passed to vectron_precompile. COLD applies to the listed directories ("." is
#   the current one, without its subdirectories), or to all if none is listed.
#
#   CMake's own UNITY_BUILD is not used, because it includes sources by absolute path, which
#   prevents checkouts from sharing a ccache.
function(vectron_add_sources target)
  cmake_parse_arguments(ARG "TEST" "" "SOURCES;COLD" ${ARGN})
  set(units)
  foreach(source IN LISTS ARG_SOURCES)
    get_source_file_property(options ${source} COMPILE_OPTIONS)
    get_source_file_property(definitions ${source} COMPILE_DEFINITIONS)
    if(NOT VECTRON_UNITY_BUILD OR IS_ABSOLUTE "${source}" OR options OR definitions)
      target_sources(${target} PRIVATE ${source})
      continue()
    endif()
    cmake_path(GET source PARENT_PATH directory)
    string(MAKE_C_IDENTIFIER "${target}/${directory}" unit)
    file(RELATIVE_PATH path "${CMAKE_SOURCE_DIR}/src" "${CMAKE_CURRENT_SOURCE_DIR}/${source}")
    string(APPEND includes_${unit} "#include \"${path}\"\n")
    list(APPEND units ${unit})
    if(directory STREQUAL "")
      set(directory .)
    endif()
    if("COLD" IN_LIST ARG_KEYWORDS_MISSING_VALUES OR directory IN_LIST ARG_COLD)
      set(cold_${unit} COLD)
    endif()
  endforeach()
  list(REMOVE_DUPLICATES units)
  set(test)
  if(ARG_TEST)
    set(test TEST)
  endif()
  foreach(unit IN LISTS units)
    set(file "${CMAKE_CURRENT_BINARY_DIR}/unity/${unit}.cc")
    file(CONFIGURE OUTPUT "${file}" CONTENT "${includes_${unit}}")
    target_sources(${target} PRIVATE "${file}")
    vectron_precompile(${target} ${test} ${cold_${unit}} SOURCES "${file}")
  endforeach()
endfunction()

# vectron_library(<name> SOURCES a.cc ... DEPS x ... [PRIVATE_DEPS y ...] [COLD [directory ...]]
#                 [TEST])
#   One library per directory. A directory may use only the libraries that it lists;
#   scripts/check-style enforces the same layering for includes.
#
#   COLD marks the library, or the listed directories of it, as code that does not run per request.
#   It is compiled with -O1 in Release and -O0 in Debug. TEST marks a library that only tests use.
function(vectron_library name)
  cmake_parse_arguments(ARG "TEST" "" "SOURCES;DEPS;PRIVATE_DEPS;COLD" ${ARGN})
  set(options)
  if(ARG_COLD OR "COLD" IN_LIST ARG_KEYWORDS_MISSING_VALUES)
    set(options COLD ${ARG_COLD})
  endif()
  if(ARG_TEST)
    list(APPEND options TEST)
    list(APPEND ARG_PRIVATE_DEPS GTest::gmock)
  endif()
  add_library(${name} STATIC)
  vectron_add_sources(${name} SOURCES ${ARG_SOURCES} ${options})
  target_link_libraries(${name} PUBLIC vectron_flags ${ARG_DEPS} PRIVATE ${ARG_PRIVATE_DEPS})
endfunction()

# vectron_test_timeout(<ctest entry> [seconds])
#   Sets the entry's timeout, by default to 300 s. Debug and sanitizer builds get five times as long.
function(vectron_test_timeout entry)
  set(seconds 300)
  if(ARGC GREATER 1)
    set(seconds ${ARGV1})
  endif()
  if(CMAKE_BUILD_TYPE STREQUAL "Debug")
    math(EXPR seconds "${seconds} * 5")
  endif()
  set_tests_properties(${entry} PROPERTIES TIMEOUT ${seconds})
endfunction()

# vectron_test(<name> SOURCES a_test.cc ... DEPS x ... [SHARDS n] [TIMEOUT s] [LABELS l ...]
#              [SINGLE_THREADED] [OPTIMIZED])
#   A GoogleTest binary with one ctest entry, or with n entries that split its tests and can run in
#   parallel. SINGLE_THREADED tests are skipped under ThreadSanitizer, which slows them down greatly
#   and cannot find data races in them.
#
#   Test sources are compiled as COLD (with less optimization), because most take longer to optimize
#   than to run. OPTIMIZED turns that off, for CPU-intensive tests.
function(vectron_test name)
  cmake_parse_arguments(ARG "SINGLE_THREADED;OPTIMIZED" "TIMEOUT;SHARDS" "SOURCES;DEPS;LABELS" ${ARGN})
  if(NOT VECTRON_BUILD_TESTS OR (ARG_SINGLE_THREADED AND VECTRON_SANITIZE MATCHES "thread"))
    return()
  endif()
  set(cold COLD)
  if(ARG_OPTIMIZED)
    set(cold)
  endif()
  add_executable(${name})
  vectron_add_sources(${name} SOURCES ${ARG_SOURCES} TEST ${cold})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}/tests")
  target_link_libraries(${name} PRIVATE vectron_flags ${ARG_DEPS} GTest::gmock GTest::gtest GTest::gtest_main)
  if(NOT ARG_SHARDS)
    set(ARG_SHARDS 1)
  endif()
  foreach(shard RANGE 1 ${ARG_SHARDS})
    set(entry ${name})
    if(ARG_SHARDS GREATER 1)
      set(entry ${name}_${shard})
    endif()
    math(EXPR index "${shard} - 1")
    add_test(NAME ${entry} COMMAND ${name})
    vectron_test_timeout(${entry} ${ARG_TIMEOUT})
    set_tests_properties(${entry} PROPERTIES
      LABELS "unit;${ARG_LABELS}"
      ENVIRONMENT "GTEST_TOTAL_SHARDS=${ARG_SHARDS};GTEST_SHARD_INDEX=${index}")
  endforeach()
endfunction()
