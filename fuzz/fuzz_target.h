#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

// A fuzz target is one source file that defines the two functions below. The `fuzz` preset links it
// with libFuzzer into fuzz_<name>, which runs until stopped. All other presets link it with
// standalone_driver.cc into a ctest entry of the same name, which runs a fixed, reproducible series
// of mutations of the initial corpus.

// Feeds untrusted `input` to the code under test and checks its properties. Must not crash or hang.
void FuzzOne(std::string_view input);

// Returns the initial corpus: valid or nearly valid inputs.
std::vector<std::string> FuzzSeeds();
