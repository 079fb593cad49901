#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"
#include "cli/admin/cluster_client.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::cli {

struct ShardComparison {
  std::string collection;
  uint64_t shard = 0;
  v1::VerifyShardResponse response;
  std::string failure = {};                  // set if the VerifyShard RPC itself failed
  std::vector<uint64_t> rebuilt_nodes = {};  // Those whose replicas the cluster is replacing.
};

// `vectron admin verify`: compares the replicas of each shard in turn, shows progress on a terminal
// and prints the results. If `collection` is non-empty, only its shards are compared. If `shard` is
// non-zero, only that shard is compared. Returns CORRUPTION if any replicas differ or are corrupt,
// and UNAVAILABLE if any could not be compared. The cluster rebuilds a replica that differs from
// the majority (ADR 95), so this waits a few seconds to report whether it does. If a shard is
// split or merged before its turn, its successors are compared instead.
Status CompareReplicas(const AdminOptions& options, const std::string& collection, uint64_t shard);

std::string ComparisonText(const std::vector<ShardComparison>& shards);
std::string ComparisonJson(const std::vector<ShardComparison>& shards);
// Returns OK if the replicas of every shard are equal. Errors are as for CompareReplicas.
Status ComparisonStatus(const std::vector<ShardComparison>& shards);

}  // namespace vectron::cli
