#pragma once

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "placement/catalog.h"
#include "placement/commands.h"

namespace vectron::placement::testing {

inline CollectionConfig Config(const std::string& name, uint32_t shard_count = 0,
                               uint32_t replication_factor = 1) {
  CollectionConfig config;
  config.name = name;
  VectorConfig vector;
  vector.dimension = 8;
  config.vectors = {vector};
  config.shard_count = shard_count;
  config.replication_factor = replication_factor;
  return config;
}

// Returns nodes 1 to `count`. A store id identifies a node's data directory. Here it equals the
// node id.
inline std::vector<cluster::NodeInfo> InitialMembers(uint64_t count) {
  std::vector<cluster::NodeInfo> initial_members(count);
  for (uint64_t i = 0; i < count; ++i) {
    initial_members[i].node = NodeId(i + 1);
    initial_members[i].store = StoreId(i + 1);
  }
  return initial_members;
}

// Returns the request of a new node, which has a store id but no node id yet.
inline cluster::RegisterRequest Registration(uint64_t store, std::string address = "",
                                             cluster::Labels labels = {}) {
  cluster::RegisterRequest request;
  request.store = StoreId(store);
  request.addresses.internal = std::move(address);
  request.labels = std::move(labels);
  return request;
}

inline CommandResult ApplyOk(const Command& command, Catalog* catalog) {
  const auto result = ApplyCommand(command, catalog);
  EXPECT_TRUE(result.ok()) << result.status();
  return result.value_or(CommandResult());
}

// Returns the catalog (cluster metadata) of a cluster "c1" that node 1 bootstrapped and the other
// nodes then joined.
inline Catalog ClusterOf(uint64_t node_count) {
  Catalog catalog;
  ApplyOk(commands::InitCluster("c1", InitialMembers(1), 1), &catalog);
  for (uint64_t store = 2; store <= node_count; ++store)
    ApplyOk(commands::RegisterNode(Registration(store)), &catalog);
  return catalog;
}

}  // namespace vectron::placement::testing
