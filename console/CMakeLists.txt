# Builds the web console with npm and embeds its files in the library vectron_console. The build
# runs on a copy of the sources, so that it does not write to the source tree.

set(work "${CMAKE_CURRENT_BINARY_DIR}/npm")
set(generated "${CMAKE_CURRENT_BINARY_DIR}/console_files.cc")
set(embed "${CMAKE_COMMAND}" "-DOUTPUT=${generated}")
set(embed_script -P "${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake")

if(VECTRON_CONSOLE)
  find_program(NPM npm)
  if(NOT NPM)
    message(FATAL_ERROR "The web console needs npm. Install it, or set -DVECTRON_CONSOLE=OFF.")
  endif()
  file(MAKE_DIRECTORY "${work}")

  set(manifests package.json package-lock.json .npmrc)
  add_custom_command(
    OUTPUT installed.stamp
    COMMAND "${CMAKE_COMMAND}" -E copy ${manifests} "${work}"
    COMMAND "${NPM}" --prefix "${work}" ci --include=dev --no-audit --no-fund --loglevel=error
    COMMAND "${CMAKE_COMMAND}" -E touch "${CMAKE_CURRENT_BINARY_DIR}/installed.stamp"
    DEPENDS ${manifests}
    WORKING_DIRECTORY "${CMAKE_CURRENT_SOURCE_DIR}"
    COMMENT "Installing the npm packages of the web console"
    VERBATIM)

  set(top_level_sources index.html tsconfig.json vite.config.js)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS src/*)
  add_custom_command(
    OUTPUT "${generated}"
    COMMAND "${CMAKE_COMMAND}" -E rm -rf "${work}/src"
    COMMAND "${CMAKE_COMMAND}" -E copy_directory src "${work}/src"
    COMMAND "${CMAKE_COMMAND}" -E copy ${top_level_sources} "${work}"
    COMMAND "${NPM}" --prefix "${work}" run --silent build -- --logLevel warn
    COMMAND ${embed} "-DDIRECTORY=${work}/dist" ${embed_script}
    DEPENDS "${CMAKE_CURRENT_BINARY_DIR}/installed.stamp" embed.cmake ${top_level_sources} ${sources}
    WORKING_DIRECTORY "${CMAKE_CURRENT_SOURCE_DIR}"
    COMMENT "Building the web console"
    VERBATIM)

  if(VECTRON_BUILD_TESTS)
    # Vite does not check types.
    add_test(NAME console_check COMMAND "${NPM}" --prefix "${work}" run --silent check)
  endif()
else()
  add_custom_command(OUTPUT "${generated}" COMMAND ${embed} ${embed_script} DEPENDS embed.cmake
                     VERBATIM)
endif()

add_library(vectron_console STATIC "${generated}")
target_link_libraries(vectron_console PRIVATE vectron_flags)
