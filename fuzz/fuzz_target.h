#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

// A fuzz target is one source file that defines the two functions below. It is built into the
// executable fuzz_<name>. With the CMake preset `fuzz`, the executable uses libFuzzer and runs
// until stopped. With all other presets, it uses standalone_driver.cc and is a ctest test, which
// runs a fixed, reproducible series of mutations of the initial corpus.

// Feeds untrusted `input` to the code under test and checks its properties. Must not crash or hang.
void FuzzOne(std::string_view input);

// Returns the initial corpus: valid or nearly valid inputs.
std::vector<std::string> FuzzSeeds();
