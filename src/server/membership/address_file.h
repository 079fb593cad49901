#pragma once

#include <string>

#include "base/error.h"
#include "net/grpc/client/resolver.h"

namespace vectron::server {

// A data directory's `addresses` file holds the last observed IP address of each peer, for starting
// without DNS (ADR 50). It is only a cache, so losing it is not an error.

// Returns an empty list if the file is missing or unreadable, and also if the directory was copied
// or the DNS search domains have changed: the same names may then belong to a restored copy of the
// cluster.
net::Resolver::HostIps LoadAddresses(const std::string& dir);
// Writes the file atomically and durably. Errors: DISK_FULL, INTERNAL.
Status SaveAddresses(const std::string& dir, const net::Resolver::HostIps& ips);

}  // namespace vectron::server
