#pragma once

#include <string>

#include "base/error.h"
#include "net/grpc/client/resolver.h"

namespace vectron::server {

// A data directory's `addresses` file holds the last observed IP address of each peer, so that the
// node can start while DNS is down (ADR 50). It is only a cache, so losing it is not an error.

// Returns an empty list if the file is missing or unreadable.
//
// Also returns an empty list if the directory was copied or the DNS search domains have changed
// since the file was written. This node may then be part of a clone of the cluster, and the saved
// IP addresses would connect it to the original cluster.
net::Resolver::HostIps LoadAddresses(const std::string& dir);
// Writes the file atomically and durably. Errors: DISK_FULL, INTERNAL.
Status SaveAddresses(const std::string& dir, const net::Resolver::HostIps& ips);

}  // namespace vectron::server
