#include "cli/admin/decommission.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <charconv>
#include <optional>
#include <string_view>

#include "base/runtime.h"
#include "cli/admin/cluster_operation.h"
#include "cli/admin/group_health.h"
#include "cli/admin/status_line.h"
#include "cli/json_output.h"

namespace vectron::cli {
namespace {

constexpr std::chrono::milliseconds kPollPeriod{500};

// Returns the pod's ordinal, for example 4 for "db-4.db-peers:6335" in the StatefulSet "db".
std::optional<uint32_t> OrdinalOf(std::string_view address, const std::string& statefulset) {
  std::string_view pod = address.substr(0, address.find_first_of(".:"));
  if (!pod.starts_with(statefulset + "-")) return std::nullopt;
  pod.remove_prefix(statefulset.size() + 1);
  uint32_t ordinal = 0;
  const auto [end, error] = std::from_chars(pod.data(), pod.data() + pod.size(), ordinal);
  if (error != std::errc() || end != pod.data() + pod.size()) return std::nullopt;
  return ordinal;
}

StatusOr<std::set<uint64_t>> SelectNodes(const DecommissionOptions& options,
                                         const v1::ClusterStatusResponse& status) {
  std::set<uint64_t> unknown(options.nodes.begin(), options.nodes.end());
  std::set<uint64_t> selected;
  bool has_pods = false;
  for (const v1::WorkerStatus& node : status.workers()) {
    const auto ordinal = OrdinalOf(node.internal_address(), options.statefulset);
    has_pods |= ordinal.has_value();
    const bool matches =
        unknown.erase(node.node_id()) > 0 || (ordinal.has_value() && *ordinal >= options.replicas);
    if (matches && node.state() != v1::WORKER_STATE_REMOVED) selected.insert(node.node_id());
  }
  if (!unknown.empty())
    return InvalidArgument(fmt::format("node {} does not exist", *unknown.begin()));
  if (!options.statefulset.empty() && !has_pods) {
    return InvalidArgument(fmt::format("no node is a pod of '{}'", options.statefulset));
  }
  return selected;
}

// Fails if too few nodes would remain for the replicas of the Raft group `group`.
Status CheckCapacity(const v1::GroupStatus& group, const std::set<uint64_t>& leaving_nodes,
                     const v1::ClusterStatusResponse& status) {
  size_t required_count = 0;
  bool is_affected = false;
  for (const auto& replica : group.replicas()) {
    required_count += replica.state() == v1::MEMBER_STATE_LEAVING ? 0 : 1;
    is_affected |= leaving_nodes.contains(replica.node_id());
  }
  required_count = std::min<size_t>(required_count, group.replica_count());
  // Only the placement group, which stores the cluster metadata, belongs to no collection.
  const bool is_placement = group.collection().empty();
  const v1::Role role = is_placement ? v1::ROLE_PLACEMENT : v1::ROLE_WORKER;
  size_t remaining = 0;
  for (const v1::WorkerStatus& node : status.workers()) {
    const bool is_remaining =
        node.state() == v1::WORKER_STATE_UP && !leaving_nodes.contains(node.node_id());
    const bool has_role = std::count(node.roles().begin(), node.roles().end(), role) > 0;
    remaining += is_remaining && has_role && node.alive() ? 1 : 0;
  }
  if (!is_affected || remaining >= required_count) return OkStatus();
  return InvalidArgument(fmt::format(
      "{} needs {} live nodes, and only {} would remain: add nodes, or first reduce its replicas "
      "with `vectron admin {}`",
      NameOf(group), required_count, remaining, is_placement ? "remove-placement" : "replication"));
}

Status WaitUntilStopped(const AdminOptions& admin, uint64_t id, Client* client) {
  StatusLine line;
  for (;;) {
    VECTRON_ASSIGN_OR_RETURN(const auto status, FetchStatus(admin, client));
    const bool is_alive =
        std::any_of(status.workers().begin(), status.workers().end(),
                    [id](const auto& node) { return node.node_id() == id && node.alive(); });
    if (!is_alive) return OkStatus();
    line.Show(fmt::format("remove node {}", id),
              "its pod is still running; scale the StatefulSet down");
    SystemRuntime().SleepFor(kPollPeriod);
  }
}

void PrintSummary(const AdminOptions& admin, const std::set<uint64_t>& nodes, const char* action) {
  if (admin.json) {
    JsonOutput json;
    json.Key(action).Value(nodes.size());
    fmt::print("{}", json.Finish());
  } else if (nodes.empty()) {
    fmt::print("No nodes to decommission.\n");
  } else {
    fmt::print("Nodes {}: {}.\n", action, fmt::join(nodes, ", "));
  }
}

}  // namespace

StatusOr<std::set<uint64_t>> PlanDecommission(const DecommissionOptions& options,
                                              const v1::ClusterStatusResponse& status) {
  if (!status.placement_error().empty()) {
    return MakeError(Reason::kUnavailable, status.placement_error());
  }
  VECTRON_ASSIGN_OR_RETURN(std::set<uint64_t> nodes, SelectNodes(options, status));
  for (const v1::GroupStatus& group : status.groups()) {
    VECTRON_RETURN_IF_ERROR(CheckCapacity(group, nodes, status));
  }
  return nodes;
}

Status Decommission(const AdminOptions& admin, const DecommissionOptions& options) {
  if (options.nodes.empty() && options.statefulset.empty()) {
    return InvalidArgument("either --node or --statefulset is required");
  }
  Client client(admin.server);
  VECTRON_ASSIGN_OR_RETURN(const auto status, FetchStatus(admin, &client));
  VECTRON_ASSIGN_OR_RETURN(const std::set<uint64_t> nodes, PlanDecommission(options, status));
  v1::ChangeClusterResponse response;
  // Start draining every selected node before waiting for any of them, so that no replica moves to
  // a node that is about to leave.
  std::vector<ClusterOperation> drains;
  for (const uint64_t node : nodes) {
    ClusterOperation& drain = drains.emplace_back();
    drain.request.mutable_drain_node()->set_node_id(node);
    drain.description = fmt::format("drain node {}", node);
    VECTRON_RETURN_IF_ERROR(SendClusterChange(admin, drain.request, &client, &response));
  }
  for (const ClusterOperation& drain : drains)
    VECTRON_RETURN_IF_ERROR(WaitUntilDone(admin, drain, &client));
  if (!options.drain_only) {
    for (const uint64_t node : nodes) {
      if (options.nodes.empty()) VECTRON_RETURN_IF_ERROR(WaitUntilStopped(admin, node, &client));
      v1::ChangeClusterRequest remove;
      remove.mutable_remove_node()->set_node_id(node);
      VECTRON_RETURN_IF_ERROR(SendClusterChange(admin, remove, &client, &response));
    }
  }
  PrintSummary(admin, nodes, options.drain_only ? "drained" : "removed");
  return OkStatus();
}

}  // namespace vectron::cli
