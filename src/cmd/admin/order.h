#pragma once

#include <string>

#include "cmd/admin/cluster_client.h"
#include "common/error.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::cmd {

// What an operator asks for, and in words what it comes to: "move shard 17 ...", "shard 17 is on
// ...".
struct Order {
  v1::ChangeClusterRequest request;
  std::string wish;
  std::string result;
};

// Waits, showing progress, for an accepted order that takes time.
Status WaitUntilDone(const AdminOptions& options, const Order& order, Client* client);

// Gives the order, and then, if `waits`, stays until the cluster is there. On a terminal it shows
// on stderr how far that is; without one only what it is that the cluster waits for. Whoever ends
// it meanwhile is told that the cluster goes on by itself.
Status GiveOrder(const AdminOptions& options, const Order& order, bool waits);

}  // namespace vectron::cmd
