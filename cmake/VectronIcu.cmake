# vectron_icu: Unicode properties, normalization and word boundaries (docs/adr/0052).
#
# ICU's data archive is 30 MB and is linked as a whole, including time zones and locale data. Static
# builds instead link a 3 MB package with only the items that tokenization needs.
find_package(ICU QUIET REQUIRED COMPONENTS uc data)
add_library(vectron_icu INTERFACE)
if(NOT VECTRON_ARCHIVES)
  target_link_libraries(vectron_icu INTERFACE ICU::uc)
  return()
endif()

find_program(ICUPKG_PROGRAM icupkg PATHS /usr/sbin /sbin REQUIRED)
string(REGEX MATCH "^[0-9]+" icu_major "${ICU_VERSION}")
set(icu_package icudt${icu_major}l)  # l: little-endian
set(icu_dir "${CMAKE_BINARY_DIR}/icu")
get_target_property(icu_code ICU::uc IMPORTED_LOCATION)
get_target_property(icu_data ICU::data IMPORTED_LOCATION)
foreach(library icu_code icu_data)
  vectron_archive_of("${${library}}" ${library})
  if(NOT "${${library}}" MATCHES "\\.a$")
    message(FATAL_ERROR "ICU has no static archive next to ${${library}}: install libicu-dev")
  endif()
endforeach()

# Extracts the data package from the archive and repackages the items that are needed.
set(icu_script "${icu_dir}/pick.cmake")
file(CONFIGURE OUTPUT "${icu_script}" @ONLY CONTENT [[
function(run)
  execute_process(COMMAND ${ARGN} WORKING_DIRECTORY "@icu_dir@" OUTPUT_VARIABLE output
                  ERROR_QUIET COMMAND_ERROR_IS_FATAL ANY)
  set(output "${output}" PARENT_SCOPE)
endfunction()
file(REMOVE_RECURSE "@icu_dir@/items" "@icu_dir@/picked")
file(MAKE_DIRECTORY "@icu_dir@/items" "@icu_dir@/picked")
run("@CMAKE_AR@" x "@icu_data@")
run("@CMAKE_OBJCOPY@" -O binary --only-section=.rodata @icu_package@_dat.o @icu_package@.dat)
run("@ICUPKG_PROGRAM@" -l @icu_package@.dat)
string(REGEX MATCHALL "brkitr/[^\n]+" required_items "${output}")
list(APPEND required_items nfkc.nrm)
list(JOIN required_items "\n" required_items)
file(WRITE "@icu_dir@/required_items.txt" "${required_items}\n")
run("@ICUPKG_PROGRAM@" -d items -x required_items.txt @icu_package@.dat)
run("@ICUPKG_PROGRAM@" -tl -s items -a required_items.txt new picked/@icu_package@.dat)
file(REMOVE_RECURSE "@icu_dir@/items" "@icu_dir@/@icu_package@_dat.o"
     "@icu_dir@/@icu_package@.dat")
]])
set(icu_picked "${icu_dir}/picked/${icu_package}.dat")
add_custom_command(OUTPUT "${icu_picked}" COMMAND "${CMAKE_COMMAND}" -P "${icu_script}"
                   DEPENDS "${icu_script}" "${icu_data}" VERBATIM)

# ICU looks for its data under this name.
file(CONFIGURE OUTPUT "${icu_dir}/data.c" @ONLY CONTENT [[
__asm__(".section .rodata\n"
        ".balign 16\n"
        ".global icudt@icu_major@_dat\n"
        "icudt@icu_major@_dat:\n"
        ".incbin \"@icu_picked@\"\n"
        ".previous\n");
]])
set_source_files_properties("${icu_dir}/data.c" PROPERTIES OBJECT_DEPENDS "${icu_picked}")
add_library(vectron_icu_data STATIC "${icu_dir}/data.c")
target_link_libraries(vectron_icu INTERFACE "${icu_code}" vectron_icu_data ${CMAKE_DL_LIBS})
