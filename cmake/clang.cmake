# Toolchain file of the clang and fuzz presets.
find_program(CMAKE_C_COMPILER clang-22 REQUIRED)
find_program(CMAKE_CXX_COMPILER clang++-22 REQUIRED)

# Use the standard library of the GCC on PATH. The one that comes with the system may lack C++23.
execute_process(COMMAND g++ -print-libgcc-file-name OUTPUT_VARIABLE libgcc COMMAND_ERROR_IS_FATAL ANY)
cmake_path(GET libgcc PARENT_PATH gcc_directory)
set(CMAKE_CXX_FLAGS_INIT "--gcc-install-dir=${gcc_directory}")
