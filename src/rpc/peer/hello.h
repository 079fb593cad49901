#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/callback.h"
#include "common/clock.h"
#include "common/ids.h"
#include "common/mutex.h"
#include "rpc/peer/peer_channels.h"
#include "rpc/peer/peer_directory.h"
#include "rpc/peer/value_call.h"
#include "rpc/placement_api.h"

namespace vectron::rpc {

// What a process says of itself to whoever asks, from its first moment on.
struct ProcessHello {
  StoreId store;
  std::string version;  // of the program
  // As far as it is part of a cluster.
  NodeId node;
  std::string cluster_id;
  // The processes that found the cluster together: their internal addresses, as this one was told;
  // once it is formed, their stores, in the same order.
  std::vector<std::string> founders;
  std::vector<StoreId> founder_stores;
  // Where placement's members listen, if it knows them.
  std::vector<std::string> placement_addresses;
  // What it does, and what those who found the cluster do, in their order.
  Roles roles;
  std::vector<Roles> founder_roles;
  // Random, of the run of the program: two that have the same store are still told apart.
  uint64_t instance = 0;
  // kPeerProtocol, as far as it is said.
  uint32_t protocol = 1;
  // Advertised HOST:PORT; filled in by the service.
  std::string address;
  // PeerDirectory::Retired, which nodes that join must adopt; filled in by the service.
  std::vector<std::pair<NodeId, std::string>> retired_addresses;

  bool operator==(const ProcessHello&) const = default;
};

// Thread-safe.
class HelloService final : public ValueService {
 public:
  // `identity` and `directory` may be null, and outlive the service.
  explicit HelloService(ProcessHello hello, const IdentityService* identity = nullptr,
                        const PeerDirectory* directory = nullptr);

  // What is said from now on.
  void Set(ProcessHello hello);

  // UNAVAILABLE, naming both, for a caller of another cluster: it seeks a process that had this
  // address, and numbers of nodes and shards are alike in all clusters. Who is about to join has
  // none.
  Status CheckCaller(const std::string& cluster_id) const;

 private:
  mutable Mutex mutex_;
  ProcessHello hello_ ABSL_GUARDED_BY(mutex_);
};

// Asks the process that listens at `address`. INVALID_ARGUMENT if that is none; UNAVAILABLE,
// DEADLINE_EXCEEDED.
void AskHello(PeerChannels* channels, const std::string& address, Deadline deadline,
              Callback<ProcessHello> done, const ExpectedPeer& expected = {});

}  // namespace vectron::rpc
