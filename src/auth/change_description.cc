#include "auth/change_description.h"

#include <fmt/format.h>

#include <variant>
#include <vector>

#include "vectron/v1/vectron.pb.h"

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

std::string DescribeRequest(const v1::ChangeClusterRequest& request) {
  using Request = v1::ChangeClusterRequest;
  switch (request.change_case()) {
    case Request::kSetReplicationFactor:
      return fmt::format("set replication factor of {} to {}",
                         request.set_replication_factor().collection(),
                         request.set_replication_factor().replication_factor());
    case Request::kMoveReplica:
      return fmt::format("move shard {} from node {} to node {}", request.move_replica().shard_id(),
                         request.move_replica().from_node_id(),
                         request.move_replica().to_node_id());
    case Request::kTransferLeadership:
      return fmt::format("transfer leadership of shard {} to node {}",
                         request.transfer_leadership().shard_id(),
                         request.transfer_leadership().to_node_id());
    case Request::kDrainNode:
      return fmt::format("drain node {}", request.drain_node().node_id());
    case Request::kUndrainNode:
      return fmt::format("undrain node {}", request.undrain_node().node_id());
    case Request::kRemoveNode:
      return fmt::format("remove node {}", request.remove_node().node_id());
    case Request::kAddPlacementMember:
      return fmt::format("add node {} to the placement group",
                         request.add_placement_member().node_id());
    case Request::kRemovePlacementMember:
      return fmt::format("remove node {} from the placement group",
                         request.remove_placement_member().node_id());
    case Request::kRecoverShard:
      return fmt::format("recover shard {}", request.recover_shard().shard_id());
    case Request::kReshard:
      if (request.reshard().shard_count() == 0)
        return fmt::format("cancel resharding of {}", request.reshard().collection());
      return fmt::format("reshard {} to {} shards", request.reshard().collection(),
                         request.reshard().shard_count());
    case Request::kSetReadReplicas:
      return fmt::format("set read replicas of {}", request.set_read_replicas().collection());
    case Request::kRenameCollection:
      return fmt::format("rename collection {} to {}", request.rename_collection().collection(),
                         request.rename_collection().new_name());
    case Request::kUndeleteCollection: {
      const v1::UndeleteCollection& change = request.undelete_collection();
      return fmt::format("undelete collection {}{}{}", change.collection(),
                         change.new_name().empty() ? "" : " as ", change.new_name());
    }
    case Request::kPurgeCollection:
      return fmt::format("purge dropped collection {}", request.purge_collection().collection());
    case Request::kResumeExpiry:
      return request.resume_expiry().time_has_passed() ? "resume expiry after time has passed"
                                                       : "resume expiry";
    case Request::CHANGE_NOT_SET:
      break;
  }
  return "unknown change";
}

struct ChangeDescriber {
  std::string operator()(const v1::ChangeClusterRequest& request) const {
    return DescribeRequest(request);
  }
  std::string operator()(const cluster::SetPayloadIndex& change) const {
    return fmt::format("{} payload index on field {} of collection {}",
                       change.index.has_value() ? "create" : "drop", change.field,
                       change.collection);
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
  std::string operator()(const cluster::CloneCollection& change) const {
    return fmt::format("create the shards of clone {}", change.staging_name);
  }
  std::string operator()(const cluster::ChangeStandby&) const { return "change the standby"; }
};

}  // namespace

std::string DescribeChange(const cluster::ClusterChange& change) {
  return std::visit(ChangeDescriber(), change);
}

}  // namespace vectron::auth
