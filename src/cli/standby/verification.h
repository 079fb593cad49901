#pragma once

#include "base/error.h"
#include "cli/client.h"

namespace vectron::cli {

// Compares the points and id sets of each mirror with its source's, while writes continue, and
// prints the result. Both clusters read all their data, and send a hash of each point. Returns
// whether they are equal.
StatusOr<bool> VerifyStandby(Client* standby, Client* primary, bool prints_json);

}  // namespace vectron::cli
