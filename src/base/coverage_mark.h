#pragma once

#include <string_view>

namespace vectron {

// Records that a rare path has run, so that a test can prove that it reached the path, like
// TigerBeetle's marks and FoundationDB's code probes. With the test configuration
// (base/test_config.h), logs "coverage mark: NAME" once per process. Otherwise it only tests a
// flag.
//
// `name` must be a string literal of lower-case letters and underscores. The simulator finds the
// calls in the source, and fails if its seeds never reach one of them. Thread-safe.
void CoverageMark(std::string_view name);

}  // namespace vectron
