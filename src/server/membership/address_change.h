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
// 1. If --copy-name names a copy of the cluster that the node does not belong to yet, the node
//    becomes part of that copy, which has its own cluster id.
// 2. If the address is unchanged, or --moved-from is the old address, the node is the same member.
// 3. A standalone node without --peers or --join may start at any address.
// 4. If neither --copy-name nor --moved-from is set, and --peers lists only addresses that the node
//    does not know, the node becomes part of a copy whose name is a hash of that list.
// 5. Otherwise the node must not start. Returns INVALID_ARGUMENT, and says which flags to use.
Status ResolveAddressChange(const ServeConfig& config, Identity* identity);

}  // namespace vectron::server
