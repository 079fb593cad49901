# Links system libraries statically where a static archive is installed (docs/adr/0017). This makes
# the binary easier to deploy and avoids indirect calls. Sanitizer builds keep shared libraries,
# because ThreadSanitizer's suppressions refer to them by name.
if(VECTRON_SANITIZE)
  set(VECTRON_ARCHIVES_DEFAULT OFF)
else()
  set(VECTRON_ARCHIVES_DEFAULT ON)
endif()
option(VECTRON_ARCHIVES "Link libraries statically where an archive is available"
       ${VECTRON_ARCHIVES_DEFAULT})

if(VECTRON_ARCHIVES)
  # The compiler is newer than the system, whose C++ runtime lacks symbols that the binary needs.
  add_link_options("$<$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>:-static-libstdc++;-static-libgcc>")
endif()

# These libraries are always linked dynamically. They parse untrusted network input, so they must
# get security fixes through system updates. Static libraries that depend on them use the same shared
# libraries.
set(VECTRON_ALWAYS_SHARED "/lib(ssl|crypto|jwt|nghttp2|curl|archive|pugixml)\\.so")

# Sets `result` to the static archive next to a shared library, or to `library` itself if there is
# no archive, the library must stay shared, or VECTRON_ARCHIVES is off.
function(vectron_archive_of library result)
  set(${result} "${library}" PARENT_SCOPE)
  if(NOT VECTRON_ARCHIVES OR "${library}" MATCHES "${VECTRON_ALWAYS_SHARED}")
    return()
  endif()
  if(NOT "${library}" MATCHES "^(/.*)\\.so[.0-9]*$")
    return()
  endif()
  set(archive "${CMAKE_MATCH_1}.a")
  if(EXISTS "${archive}")
    set(${result} "${archive}" PARENT_SCOPE)
  endif()
endfunction()

# Makes this directory's imported targets use static archives instead of shared libraries. Does the
# same for their dependencies that are specified as file paths.
function(vectron_use_archives)
  get_property(targets DIRECTORY PROPERTY IMPORTED_TARGETS)
  foreach(target IN LISTS targets)
    get_target_property(configurations ${target} IMPORTED_CONFIGURATIONS)
    set(properties IMPORTED_LOCATION)
    foreach(configuration IN LISTS configurations)
      list(APPEND properties IMPORTED_LOCATION_${configuration})
    endforeach()
    foreach(property IN LISTS properties)
      get_target_property(library ${target} ${property})
      if(library)
        vectron_archive_of("${library}" library)
        set_target_properties(${target} PROPERTIES ${property} "${library}")
      endif()
    endforeach()

    get_target_property(dependencies ${target} INTERFACE_LINK_LIBRARIES)
    if(dependencies)
      set(archives)
      foreach(dependency IN LISTS dependencies)
        vectron_archive_of("${dependency}" dependency)
        list(APPEND archives "${dependency}")
      endforeach()
      set_target_properties(${target} PROPERTIES INTERFACE_LINK_LIBRARIES "${archives}")
    endif()
  endforeach()
endfunction()
