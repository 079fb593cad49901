#include "auth/change_description.h"

#include <fmt/format.h>

#include <variant>
#include <vector>

namespace vectron::auth {
namespace {

std::string DescribeAliases(const std::vector<cluster::AliasChange>& changes) {
  std::string text;
  for (const cluster::AliasChange& change : changes) {
    if (!text.empty()) text += ", ";
    if (!change.collection.empty()) {
      text += fmt::format("set alias {} to collection {}", change.alias, change.collection);
    } else if (!change.rename_from.empty()) {
      text += fmt::format("rename alias {} to {}", change.rename_from, change.alias);
    } else {
      text += fmt::format("delete alias {}", change.alias);
    }
  }
  return text;
}

struct ChangeDescriber {
  std::string operator()(const cluster::SetReplicationFactor& change) const {
    return fmt::format("set replication factor of {} to {}", change.collection,
                       change.replication_factor);
  }
  std::string operator()(const cluster::MoveReplica& change) const {
    return fmt::format("move shard {} from node {} to node {}", change.shard.value(),
                       change.from.value(), change.to.value());
  }
  std::string operator()(const cluster::TransferLeadership& change) const {
    return fmt::format("transfer leadership of shard {} to node {}", change.shard.value(),
                       change.to.value());
  }
  std::string operator()(const cluster::DrainNode& change) const {
    return fmt::format("drain node {}", change.node.value());
  }
  std::string operator()(const cluster::UndrainNode& change) const {
    return fmt::format("undrain node {}", change.node.value());
  }
  std::string operator()(const cluster::RemoveNode& change) const {
    return fmt::format("remove node {}", change.node.value());
  }
  std::string operator()(const cluster::AddPlacementMember& change) const {
    return fmt::format("add node {} to the placement group", change.node.value());
  }
  std::string operator()(const cluster::RemovePlacementMember& change) const {
    return fmt::format("remove node {} from the placement group", change.node.value());
  }
  std::string operator()(const cluster::SetPayloadIndex& change) const {
    return fmt::format("{} payload index on field {} of collection {}",
                       change.index.has_value() ? "create" : "drop", change.field,
                       change.collection);
  }
  std::string operator()(const cluster::RecoverShard& change) const {
    return fmt::format("recover shard {}", change.shard.value());
  }
  std::string operator()(const cluster::ChangeSettings& change) const {
    return fmt::format("change settings of {}", change.from.config.name);
  }
  std::string operator()(const cluster::ChangeAliases& change) const {
    return DescribeAliases(change.changes);
  }
  std::string operator()(const cluster::ForceDropCollection& change) const {
    return fmt::format("drop collection {} by force", change.name);
  }
  std::string operator()(const cluster::ForceChangeAliases& change) const {
    return "by force: " + DescribeAliases(change.changes);
  }
  std::string operator()(const cluster::CreateApiKey& change) const {
    return fmt::format("create API key {}", change.key.name);
  }
  std::string operator()(const cluster::RevokeApiKey& change) const {
    return fmt::format("revoke API key {}", change.name);
  }
  std::string operator()(const cluster::PublishCollection& change) const {
    return fmt::format("publish restored collection {}", change.name);
  }
};

}  // namespace

std::string DescribeChange(const cluster::ClusterChange& change) {
  return std::visit(ChangeDescriber(), change);
}

}  // namespace vectron::auth
