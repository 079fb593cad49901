#include "cmd/admin/admin_command.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <charconv>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cmd/admin/cluster_client.h"
#include "cmd/admin/cluster_report.h"
#include "cmd/admin/collection_report.h"
#include "cmd/admin/compact.h"
#include "cmd/admin/comparison.h"
#include "cmd/admin/decommission.h"
#include "cmd/admin/order.h"
#include "cmd/exit_codes.h"
#include "common/collection.h"

namespace vectron::cmd {
namespace {

// Per shard. Generous because the whole shard is read.
constexpr double kVerifyTimeoutSeconds = 3600;

// The union of all subcommands' arguments; each subcommand uses a subset.
struct Arguments {
  AdminOptions options;
  std::string collection;
  uint64_t shard = 0;
  uint64_t node = 0;
  uint64_t from = 0;
  uint64_t to = 0;
  uint32_t factor = 0;
  bool no_wait = false;
  bool accept_data_loss = false;
  DecommissionOptions decommission;
};

Status RunStatus(const Arguments& arguments) {
  Client client(arguments.options.server);
  VECTRON_ASSIGN_OR_RETURN(const auto status, FetchStatus(arguments.options, &client));
  fmt::print("{}", arguments.options.json ? StatusJson(status) : StatusText(status));
  return OkStatus();
}

Status RunReady(const Arguments& arguments) {
  Client client(arguments.options.server);
  VECTRON_ASSIGN_OR_RETURN(const bool is_ready, FetchReadiness(arguments.options, &client));
  if (!is_ready) return MakeError(Reason::kUnavailable, "not ready; GET /readyz gives the reason");
  fmt::print("{}\n", arguments.options.json ? R"({"ready": true})" : "ready");
  return OkStatus();
}

Status RunCollections(const Arguments& arguments) {
  Client client(arguments.options.server);
  VECTRON_ASSIGN_OR_RETURN(const auto rows, FetchCollections(arguments.options, &client));
  fmt::print("{}", arguments.options.json ? CollectionsJson(rows) : CollectionsText(rows));
  return OkStatus();
}

Status RunShards(const Arguments& arguments) {
  Client client(arguments.options.server);
  VECTRON_ASSIGN_OR_RETURN(const auto status, FetchStatus(arguments.options, &client));
  VECTRON_ASSIGN_OR_RETURN(const std::string text, arguments.options.json
                                                       ? ShardsJson(status, arguments.collection)
                                                       : ShardsText(status, arguments.collection));
  fmt::print("{}", text);
  return OkStatus();
}

Status RunVerify(const Arguments& arguments) {
  return CompareReplicas(arguments.options, arguments.collection, arguments.shard);
}

Status RunCompact(const Arguments& arguments) {
  return CompactCollection(arguments.options, arguments.collection);
}

ClusterOperation Move(const Arguments& arguments) {
  ClusterOperation operation;
  v1::MoveReplica* change = operation.request.mutable_move_replica();
  change->set_shard_id(arguments.shard);
  change->set_from_node_id(arguments.from);
  change->set_to_node_id(arguments.to);
  operation.description = fmt::format("move the replica of shard {} from node {} to node {}",
                                      arguments.shard, arguments.from, arguments.to);
  operation.success_message =
      fmt::format("Shard {} has its replica on node {}, and none on node {}.", arguments.shard,
                  arguments.to, arguments.from);
  return operation;
}

ClusterOperation TransferLeader(const Arguments& arguments) {
  ClusterOperation operation;
  v1::TransferLeadership* change = operation.request.mutable_transfer_leadership();
  change->set_shard_id(arguments.shard);
  change->set_to_node_id(arguments.to);
  operation.description = fmt::format("let node {} lead shard {}", arguments.to, arguments.shard);
  operation.success_message = fmt::format("Node {} leads shard {}.", arguments.to, arguments.shard);
  return operation;
}

ClusterOperation Drain(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_drain_node()->set_node_id(arguments.node);
  operation.description = fmt::format("drain node {}", arguments.node);
  operation.success_message = fmt::format(
      "Node {} is drained: it has nothing any more, and gets nothing. Its process may be ended; "
      "`remove-worker` takes it out for good, `undrain` back in.",
      arguments.node);
  return operation;
}

ClusterOperation Undrain(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_undrain_node()->set_node_id(arguments.node);
  operation.description = fmt::format("give node {} replicas again", arguments.node);
  operation.success_message = fmt::format("Node {} gets replicas again.", arguments.node);
  return operation;
}

ClusterOperation RemoveWorker(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_remove_node()->set_node_id(arguments.node);
  operation.description = fmt::format("remove node {}", arguments.node);
  operation.success_message = fmt::format(
      "Node {} is removed for good: a process can come back only with an empty data directory, as "
      "another node.",
      arguments.node);
  return operation;
}

ClusterOperation RecoverShard(const Arguments& arguments) {
  ClusterOperation operation;
  v1::RecoverShard* change = operation.request.mutable_recover_shard();
  change->set_shard_id(arguments.shard);
  change->set_accept_data_loss(arguments.accept_data_loss);
  operation.description = fmt::format("bring shard {} back from its last replica", arguments.shard);
  operation.success_message = fmt::format(
      "Shard {} has a leader again. It gets its other replicas as far as there are workers for "
      "them.",
      arguments.shard);
  return operation;
}

ClusterOperation AddPlacement(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_add_placement_member()->set_node_id(arguments.node);
  operation.description = fmt::format("make node {} a member of placement", arguments.node);
  operation.success_message = fmt::format("Node {} is a member of placement.", arguments.node);
  return operation;
}

ClusterOperation RemovePlacement(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_remove_placement_member()->set_node_id(arguments.node);
  operation.description = fmt::format("take node {} out of placement", arguments.node);
  operation.success_message = fmt::format("Node {} is no member of placement.", arguments.node);
  return operation;
}

ClusterOperation Replication(const Arguments& arguments) {
  ClusterOperation operation;
  v1::SetReplicationFactor* change = operation.request.mutable_set_replication_factor();
  change->set_collection(arguments.collection);
  change->set_replication_factor(arguments.factor);
  const char* replicas = arguments.factor == 1 ? "replica" : "replicas";
  operation.description = fmt::format("give each shard of '{}' {} {}", arguments.collection,
                                      arguments.factor, replicas);
  operation.success_message = fmt::format("Each shard of '{}' has {} {}.", arguments.collection,
                                          arguments.factor, replicas);
  return operation;
}

class Commands {
 public:
  Commands(CLI::App* admin, int* exit_code) : admin_(admin), exit_code_(exit_code) {}

  // Adds a subcommand. The returned arguments live as long as the subcommand.
  std::pair<CLI::App*, Arguments*> Add(const std::string& name, const std::string& help,
                                       std::function<Status(const Arguments&)> run,
                                       double timeout_seconds = AdminOptions().timeout_seconds) {
    auto arguments = std::make_shared<Arguments>();
    AdminOptions& options = arguments->options;
    options.timeout_seconds = timeout_seconds;
    CLI::App* command = admin_->add_subcommand(name, help);
    command->add_option("--server", options.server, "gRPC address of any process")
        ->type_name("HOST:PORT")
        ->capture_default_str();
    command->add_option("--timeout", options.timeout_seconds, "seconds to wait for an answer")
        ->check(CLI::Range(0.001, 3600.0))
        ->capture_default_str();
    command->add_flag("--json", options.json, "as JSON");
    command->callback([arguments, run = std::move(run), exit_code = exit_code_] {
      const Status status = run(*arguments);
      if (!status.ok()) *exit_code = ReportError(status);
      // An unknown collection is a usage error, like an unknown node.
      if (ReasonOf(status) == Reason::kCollectionNotFound) *exit_code = kExitUsage;
    });
    return {command, arguments.get()};
  }

  // Adds a subcommand whose operation is complete when the server responds.
  std::pair<CLI::App*, Arguments*> AddImmediate(const std::string& name, const std::string& help,
                                                ClusterOperation (*make)(const Arguments&)) {
    return Add(name, help, [make](const Arguments& arguments) {
      return RunOperation(arguments.options, make(arguments), !arguments.no_wait);
    });
  }

  // Adds a subcommand whose operation continues in the background after the server responds.
  std::pair<CLI::App*, Arguments*> AddLongRunning(const std::string& name, const std::string& help,
                                                  ClusterOperation (*make)(const Arguments&)) {
    const auto added = AddImmediate(name, help, make);
    added.first->add_flag("--no-wait", added.second->no_wait,
                          "do not wait until the cluster is there");
    return added;
  }

 private:
  CLI::App* const admin_;
  int* const exit_code_;
};

// CLI11's own validators clamp out-of-range numbers and print bounds with hundreds of digits.
CLI::Validator IsId() {
  return CLI::Validator(
      [](const std::string& text) -> std::string {
        uint64_t id = 0;
        const char* end = text.data() + text.size();
        const auto [rest, error] = std::from_chars(text.data(), end, id);
        if (error == std::errc() && rest == end && id > 0) return {};
        return fmt::format("'{}' is no id, which is a whole number from 1 on", text);
      },
      "");
}

void Require(CLI::App* command, const std::string& flag, uint64_t* value, const std::string& help) {
  command->add_option(flag, *value, help)->type_name("N")->required()->check(IsId());
}

void AddDecommission(Commands* commands) {
  const auto [command, arguments] = commands->Add(
      "decommission", "Scale down: drain nodes, then remove them from the cluster",
      [](const Arguments& given) { return Decommission(given.options, given.decommission); });
  DecommissionOptions& options = arguments->decommission;
  CLI::Option* node = command->add_option("--node", options.nodes, "node id; may be repeated")
                          ->type_name("N")
                          ->check(IsId());
  CLI::Option* statefulset =
      command->add_option("--statefulset", options.statefulset, "select this StatefulSet's pods")
          ->type_name("NAME")
          ->excludes(node);
  statefulset->needs(command->add_option("--replicas", options.replicas, "how many pods remain")
                         ->needs(statefulset));
  command->add_flag("--drain-only", options.drain_only, "do not remove the drained nodes");
}

void AddOperationCommands(Commands* commands) {
  {
    const auto [command, arguments] =
        commands->AddLongRunning("move", "Move a replica of a shard to another worker", Move);
    Require(command, "--shard", &arguments->shard, "its id, as `shards` shows it");
    Require(command, "--from", &arguments->from, "the node that has it");
    Require(command, "--to", &arguments->to, "the node that shall have it");
  }
  {
    const auto [command, arguments] = commands->AddImmediate(
        "transfer-leader", "Let another replica of a shard lead it", TransferLeader);
    Require(command, "--shard", &arguments->shard, "its id, as `shards` shows it");
    Require(command, "--to", &arguments->to, "the node that shall lead it");
  }
  {
    const auto [command, arguments] = commands->AddLongRunning(
        "recover-shard",
        "Bring a shard back that lost most of its replicas for good, from the one that is left",
        RecoverShard);
    Require(command, "--shard", &arguments->shard, "its id, as `shards` shows it");
    command->add_flag("--accept-data-loss", arguments->accept_data_loss,
                      "do it; without this the command says what may be lost, and does nothing");
  }
  using Add = std::pair<CLI::App*, Arguments*> (Commands::*)(
      const std::string&, const std::string&, ClusterOperation (*)(const Arguments&));
  struct NodeCommand {
    const char* name;
    const char* help;
    Add add;
    ClusterOperation (*make)(const Arguments&);
  };
  for (const NodeCommand& entry : {
           NodeCommand{"drain", "Move all that a node has to others", &Commands::AddLongRunning,
                       Drain},
           NodeCommand{"undrain", "Let a node have replicas again", &Commands::AddImmediate,
                       Undrain},
           NodeCommand{"remove-worker",
                       "Take a node that is drained or dead out of the cluster for good",
                       &Commands::AddImmediate, RemoveWorker},
           NodeCommand{"add-placement", "Let a node keep the cluster's metadata too",
                       &Commands::AddLongRunning, AddPlacement},
           NodeCommand{"remove-placement", "Let a node keep the cluster's metadata no more",
                       &Commands::AddLongRunning, RemovePlacement},
       }) {
    const auto [command, arguments] = (commands->*entry.add)(entry.name, entry.help, entry.make);
    Require(command, "--node", &arguments->node, "its id, as `status` shows it");
  }
  const auto [command, arguments] = commands->AddLongRunning(
      "replication", "Change how many replicas the shards of a collection have", Replication);
  command->add_option("--collection", arguments->collection, "its name")->required();
  command->add_option("--factor", arguments->factor, "replicas of each shard")
      ->required()
      ->check(CLI::Range(1u, kReplicationFactorMax));
}

}  // namespace

void AddAdminCommand(CLI::App* app, int* exit_code) {
  CLI::App* admin = app->add_subcommand("admin", "Look at a running cluster and change it");
  admin->require_subcommand(1);
  admin->footer(
      "Orders that take time are waited for, with progress on a terminal. Ending the command does "
      "not end\nthem: the cluster goes on by itself. Asking again does no harm.");
  Commands commands(admin, exit_code);
  commands.Add("status", "What is in trouble, the nodes, and who has the metadata", RunStatus);
  commands.Add("ready", "Exit with 0 if the node is ready: a container health check", RunReady);
  commands.Add("collections", "Collections and their sizes", RunCollections);
  const auto [shards, arguments] =
      commands.Add("shards", "Every replica of every shard, those in trouble first", RunShards);
  shards->add_option("--collection", arguments->collection, "only of this one");
  const auto [verify, chosen] =
      commands.Add("verify", "Compare the contents of all replicas of each shard", RunVerify,
                   kVerifyTimeoutSeconds);
  verify->add_option("--collection", chosen->collection, "only the shards of this one");
  verify->add_option("--shard", chosen->shard, "only this one: its id, as `shards` shows it")
      ->type_name("N")
      ->check(IsId());
  const auto [compact, target] =
      commands.Add("compact", "Remove deleted data from the files of all replicas now", RunCompact,
                   kVerifyTimeoutSeconds);
  compact->add_option("--collection", target->collection, "its name")->required();
  AddOperationCommands(&commands);
  AddDecommission(&commands);
}

}  // namespace vectron::cmd
