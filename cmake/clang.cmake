# Toolchain file of the clang and fuzz presets: clang 14 on Debian 12, clang 19 on Debian 13.
find_program(CMAKE_C_COMPILER NAMES clang-14 clang-19 REQUIRED)
find_program(CMAKE_CXX_COMPILER NAMES clang++-14 clang++-19 REQUIRED)
