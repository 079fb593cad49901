#pragma once

#include <string>

#include "base/error.h"
#include "base/runtime.h"

namespace vectron::backup::aws {

// Runs a profile's `credential_process` with /bin/sh, and returns its standard output. Discards its
// standard error, which may contain secrets. Returns UNAVAILABLE if it fails, prints too much or
// takes longer than 20 seconds, and then kills its process group. Blocks.
StatusOr<std::string> RunCredentialProcess(const std::string& command, Runtime* runtime);

}  // namespace vectron::backup::aws
