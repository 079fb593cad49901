# Checks the layering of src/. The Python tests in this directory are run by pytest.
add_test(NAME style_layers COMMAND "${CMAKE_SOURCE_DIR}/scripts/check-style" "${CMAKE_SOURCE_DIR}")

# Tests the placement driver, workers and consensus together in one process, without the gateway.
vectron_test(roles_test
  SOURCES integration/roles_test.cc
  DEPS vectron_placement vectron_worker vectron_storage_testing
  TIMEOUT 300)

# Checks a recorded client history for linearizability.
if(VECTRON_BUILD_TESTS)
  add_executable(check_history history/check_history.cc)
  vectron_precompile(check_history SOURCES history/check_history.cc)
  target_link_libraries(check_history PRIVATE vectron_consensus_testing)
  set_target_properties(check_history PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}/tests")
endif()

# The library that puts a vectron process under the simulator's control. Sanitizers replace the same
# functions of the C library, so they cannot be combined with it.
if(VECTRON_BUILD_TESTS AND NOT VECTRON_SANITIZE)
  set(sources files machine scheduler simulator sockets threads)
  list(TRANSFORM sources REPLACE ".+" "simulation/os/\\0.cc")
  add_library(simulated_os MODULE ${sources})
  target_link_libraries(simulated_os PRIVATE vectron_flags)
  target_compile_options(simulated_os PRIVATE -fPIC)  # Overrides -fPIE.
  # The guards of static variables would call back into this library.
  target_compile_options(simulated_os PRIVATE -fno-threadsafe-statics)
  set_target_properties(simulated_os PROPERTIES LIBRARY_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}/tests")
endif()
