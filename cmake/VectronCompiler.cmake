# Compiler settings for all Vectron targets.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
  message(FATAL_ERROR "${CMAKE_CXX_COMPILER} is GCC ${CMAKE_CXX_COMPILER_VERSION}, but Vectron "
                      "needs GCC 16. After changing the compiler, delete ${CMAKE_BINARY_DIR}.")
endif()
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
# No source uses modules. Scanning for them would preprocess each file twice, and bypass ccache.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}")

# Libraries and programs share precompiled headers, so they must agree on these two flags.
# CMAKE_POSITION_INDEPENDENT_CODE would compile libraries with -fPIC instead.
add_compile_options(-fPIE -pthread)

# Release keeps CHECKs, which do not depend on NDEBUG, and the tests run on it. Its stack traces have
# function names but no lines, which would take a fifth of the compile time. Debug has light
# optimization and libstdc++ assertions.
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -DNDEBUG")
set(CMAKE_CXX_FLAGS_DEBUG "-O1 -g1 -D_GLIBCXX_ASSERTIONS")
set(CMAKE_C_FLAGS_RELEASE "-O2 -DNDEBUG")
set(CMAKE_C_FLAGS_DEBUG "-O1 -g1")

find_program(CCACHE_PROGRAM ccache)
if(CCACHE_PROGRAM)
  # Relative paths let several checkouts share one cache. Without the sloppiness settings, ccache
  # does not cache compilations that use a precompiled header.
  set(VECTRON_CCACHE ${CMAKE_COMMAND} -E env
      "CCACHE_BASEDIR=${CMAKE_SOURCE_DIR}" "CCACHE_NOHASHDIR=1"
      "CCACHE_SLOPPINESS=pch_defines,time_macros" ${CCACHE_PROGRAM})
  set(CMAKE_C_COMPILER_LAUNCHER ${VECTRON_CCACHE})
  set(CMAKE_CXX_COMPILER_LAUNCHER ${VECTRON_CCACHE})
endif()

add_library(vectron_flags INTERFACE)
target_include_directories(vectron_flags INTERFACE "${CMAKE_SOURCE_DIR}/src")
target_compile_options(vectron_flags INTERFACE -Wall -Wextra -Wno-missing-field-initializers)
# Debian 12's Abseil includes <ciso646>, which has a #warning.
target_compile_options(vectron_flags INTERFACE -Wno-cpp)
# Warnings are errors only with the compilers that CI uses, so that a newer one cannot break a
# user's build.
if("${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}" MATCHES "^(GNU 16|Clang 22)\\.")
  target_compile_options(vectron_flags INTERFACE -Werror)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  target_compile_options(vectron_flags INTERFACE -Wthread-safety -Werror=thread-safety)
  # libstdc++ asks to unroll some loops, which clang cannot always do with a sanitizer.
  target_compile_options(vectron_flags INTERFACE -Wno-pass-failed)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # False positives from gcc in inlined std::string and std::vector code.
  target_compile_options(vectron_flags INTERFACE -Wno-restrict -Wno-array-bounds
                         -Wno-stringop-overflow -Wno-stringop-overread -Wno-maybe-uninitialized)
  # In a unity build gcc treats every source as a header and warns about its file-local types.
  target_compile_options(vectron_flags INTERFACE -Wno-subobject-linkage)
endif()

find_program(LLD_PROGRAM ld.lld)
if(LLD_PROGRAM)
  add_link_options(-fuse-ld=lld)
endif()

if(VECTRON_SANITIZE)
  add_compile_options(-fsanitize=${VECTRON_SANITIZE} -fno-omit-frame-pointer)
  add_link_options(-fsanitize=${VECTRON_SANITIZE})
  if(VECTRON_SANITIZE MATCHES "undefined")
    # Any finding fails the test. The vptr check is off because it reports false positives on
    # objects from the spdlog and fmt libraries.
    add_compile_options(-fno-sanitize-recover=undefined -fno-sanitize=vptr)
  endif()
  if(VECTRON_SANITIZE MATCHES "thread")
    # If __SANITIZE_THREAD__ is defined, protobuf's headers add a member to map fields, which breaks
    # the ABI of the system's protobuf library. libstdc++ uses that macro only to define
    # _GLIBCXX_TSAN, so define _GLIBCXX_TSAN directly.
    add_compile_options(-U__SANITIZE_THREAD__ -D_GLIBCXX_TSAN=1 -Wno-tsan)
    add_compile_definitions(VECTRON_THREAD_SANITIZER=1)
  endif()
  add_compile_definitions(VECTRON_SANITIZED=1)
endif()
