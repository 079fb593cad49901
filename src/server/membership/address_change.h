#pragma once

#include "base/error.h"
#include "server/config.h"
#include "server/membership/identity.h"

namespace vectron::server {

// Determines whether a data directory was moved or copied when a node starts on it with `config`,
// and updates the address and the cluster id in `identity` (ADR 56). Must run before the node
// contacts any other node.
//
// A member that starts at a new advertised address has either moved or been copied, and its files
// are the same in both cases. The first matching rule applies:
//
// 1. If --copy-name is new, the node belongs to the copy of the cluster with that name.
// 2. If its address is unchanged, or --moved-from names the old one, it is the same member.
// 3. If it is a standalone node without --peers or --join, it may start at any address.
// 4. If --peers has only new addresses, it belongs to a copy whose name is a hash of that list.
// 5. Otherwise it must not start. Returns INVALID_ARGUMENT with a message that lists the options.
Status ResolveAddressChange(const ServeConfig& config, Identity* identity);

}  // namespace vectron::server
