#pragma once

#include "base/error.h"

namespace vectron::cli {

// Process exit codes, as documented in `vectron --help`.
enum ExitCode : int {
  kExitOk = 0,
  kExitFailure = 1,       // runtime failure
  kExitUsage = 2,         // invalid flag, environment variable, config file or input file
  kExitDataDirInUse = 3,  // another process has locked the data directory
  kExitBadData = 4,       // the data is corrupt or has an incompatible format
  kExitRejected = 5,      // the cluster does not accept this node
};

// Returns an error that has the message of `cause` and that ExitCodeOf maps to kExitRejected.
Status RejectedByCluster(const Status& cause);

// Maps the program's final status to its exit code.
ExitCode ExitCodeOf(const Status& status);

// Prints "vectron: <message>" to stderr and returns ExitCodeOf(status).
ExitCode ReportError(const Status& status);

}  // namespace vectron::cli
