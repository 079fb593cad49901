#pragma once

// Assertions that stay enabled in release builds. Use them for invariants and for arguments from
// our own code. Invalid external input must produce a Status and never reach an assertion.

namespace vectron::internal {

// Prints the failed condition and its source location to stderr, then aborts.
[[noreturn]] void CheckFailed(const char* condition, const char* file, int line);

}  // namespace vectron::internal

#define VECTRON_CHECK(condition)                     \
  (__builtin_expect(static_cast<bool>(condition), 1) \
       ? static_cast<void>(0)                        \
       : ::vectron::internal::CheckFailed(#condition, __FILE__, __LINE__))

#define VECTRON_CHECK_OK(expression) VECTRON_CHECK((expression).ok())
