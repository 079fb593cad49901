#pragma once

#include <string>
#include <vector>

#include "base/error.h"
#include "cluster/peer/peer_directory.h"
#include "net/grpc/client/resolver.h"
#include "server/membership/identity.h"

namespace vectron::server {

// The contents of a data directory's `addresses` file (ADR 50).
struct SavedAddresses {
  // The last observed IP address of each peer, for starting without DNS.
  net::Resolver::HostIps ips;
  cluster::PeerDirectory::NodeAddressMap retired;

  bool operator==(const SavedAddresses&) const = default;
};

// Empty if there is no file. Omits `ips` if the directory was copied or the DNS search domains have
// changed: the same names may then belong to a restored copy of the cluster. CORRUPTION,
// INCOMPATIBLE_FORMAT.
StatusOr<SavedAddresses> LoadAddresses(const std::string& dir);
// Atomic and durable. DISK_FULL, INTERNAL.
Status SaveAddresses(const std::string& dir, const SavedAddresses& addresses);

// The addresses that a node must stop using when it starts at `own_address` with `seeds` (--peers
// or --join). If all of those are new to it, the whole cluster has moved or was restored from a
// backup, and the original may still run at the remembered addresses. Otherwise none.
cluster::PeerDirectory::NodeAddressMap AddressesToRetire(const Identity& identity,
                                                         const std::string& own_address,
                                                         const std::vector<std::string>& seeds);

}  // namespace vectron::server
