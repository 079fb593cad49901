# Reads and writes data sets, for the benchmarks and the index's tests.
vectron_library(vectron_texmex SOURCES texmex.cc DEPS vectron_base)
target_include_directories(vectron_texmex PUBLIC "${CMAKE_CURRENT_SOURCE_DIR}")

vectron_test(texmex_test SOURCES texmex_test.cc DEPS vectron_texmex)
