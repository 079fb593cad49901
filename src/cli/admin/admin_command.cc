#include "cli/admin/admin_command.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <charconv>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/logging.h"
#include "cli/admin/api_keys.h"
#include "cli/admin/cluster_client.h"
#include "cli/admin/cluster_operation.h"
#include "cli/admin/cluster_report.h"
#include "cli/admin/collection_report.h"
#include "cli/admin/compact.h"
#include "cli/admin/comparison.h"
#include "cli/admin/decommission.h"
#include "cli/backup/backup_command.h"
#include "cli/client.h"
#include "cli/exit_codes.h"
#include "cli/server_address.h"
#include "model/collection.h"
#include "server/salvage.h"

namespace vectron::cli {
namespace {

// The default per-shard timeout of `verify` and `compact`. It is long because both read the whole
// shard.
constexpr double kShardScanTimeoutSeconds = 3600;

// The union of all subcommands' arguments; each subcommand uses a subset.
struct Arguments {
  AdminOptions options;
  std::string collection;
  std::string new_name;
  uint64_t collection_id = 0;
  uint64_t shard = 0;
  uint64_t node = 0;
  uint64_t from = 0;
  uint64_t to = 0;
  uint32_t factor = 0;
  uint32_t shard_count = 0;
  std::string read_replica_count;
  std::string label;
  bool check = false;
  bool dropped = false;
  bool no_wait = false;
  bool accept_data_loss = false;
  bool time_has_passed = false;
  DecommissionOptions decommission;
  ApiKeyOptions key;
};

Status RunStatus(const Arguments& arguments) {
  Client client(arguments.options.server);
  VECTRON_ASSIGN_OR_RETURN(const auto status, FetchStatus(arguments.options, &client));
  fmt::print("{}", arguments.options.json ? StatusJson(status) : StatusText(status));
  return arguments.check ? CheckHealthy(status) : OkStatus();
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
  if (arguments.dropped) {
    VECTRON_ASSIGN_OR_RETURN(const auto status, FetchStatus(arguments.options, &client));
    if (!status.placement_error().empty())
      return MakeError(Reason::kUnavailable, status.placement_error());
    fmt::print("{}", arguments.options.json ? DroppedCollectionsJson(status)
                                            : DroppedCollectionsText(status));
    return OkStatus();
  }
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
  operation.success_message = fmt::format("Moved the replica of shard {} to node {} from node {}.",
                                          arguments.shard, arguments.to, arguments.from);
  return operation;
}

ClusterOperation TransferLeader(const Arguments& arguments) {
  ClusterOperation operation;
  v1::TransferLeadership* change = operation.request.mutable_transfer_leadership();
  change->set_shard_id(arguments.shard);
  change->set_to_node_id(arguments.to);
  operation.description =
      fmt::format("make node {} the leader of shard {}", arguments.to, arguments.shard);
  operation.success_message =
      fmt::format("Node {} is now the leader of shard {}.", arguments.to, arguments.shard);
  return operation;
}

ClusterOperation Drain(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_drain_node()->set_node_id(arguments.node);
  operation.description = fmt::format("drain node {}", arguments.node);
  operation.success_message = fmt::format(
      "Node {} is drained and can be stopped: it has no replicas and will not receive any. Use "
      "`remove-worker` to remove it permanently, or `undrain` to return it to service.",
      arguments.node);
  return operation;
}

ClusterOperation Undrain(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_undrain_node()->set_node_id(arguments.node);
  operation.description = fmt::format("undrain node {}", arguments.node);
  operation.success_message = fmt::format("Node {} can receive replicas again.", arguments.node);
  return operation;
}

ClusterOperation RemoveWorker(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_remove_node()->set_node_id(arguments.node);
  operation.description = fmt::format("remove node {}", arguments.node);
  operation.success_message = fmt::format(
      "Node {} was permanently removed. It can rejoin only as a new node, with an empty data "
      "directory.",
      arguments.node);
  return operation;
}

ClusterOperation RecoverShard(const Arguments& arguments) {
  ClusterOperation operation;
  v1::RecoverShard* change = operation.request.mutable_recover_shard();
  change->set_shard_id(arguments.shard);
  change->set_accept_data_loss(arguments.accept_data_loss);
  operation.description = fmt::format("recover shard {}", arguments.shard);
  operation.success_message = fmt::format(
      "Recovered shard {}. Its other replicas will be recreated if enough workers are available.",
      arguments.shard);
  return operation;
}

ClusterOperation AddPlacement(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_add_placement_member()->set_node_id(arguments.node);
  operation.description = fmt::format("add node {} to the placement group", arguments.node);
  operation.success_message =
      fmt::format("Node {} is now a member of the placement group.", arguments.node);
  return operation;
}

ClusterOperation RemovePlacement(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_remove_placement_member()->set_node_id(arguments.node);
  operation.description = fmt::format("remove node {} from the placement group", arguments.node);
  operation.success_message =
      fmt::format("Node {} is no longer a member of the placement group.", arguments.node);
  return operation;
}

ClusterOperation SetReplication(const Arguments& arguments) {
  ClusterOperation operation;
  v1::SetReplicationFactor* change = operation.request.mutable_set_replication_factor();
  change->set_collection(arguments.collection);
  change->set_replication_factor(arguments.factor);
  const char* replicas = arguments.factor == 1 ? "replica" : "replicas";
  operation.description = fmt::format("change each shard of '{}' to {} {}", arguments.collection,
                                      arguments.factor, replicas);
  operation.success_message = fmt::format("Each shard of '{}' now has {} {}.", arguments.collection,
                                          arguments.factor, replicas);
  return operation;
}

ClusterOperation Reshard(const Arguments& arguments) {
  ClusterOperation operation;
  const std::string& name = arguments.collection;
  operation.request.mutable_reshard()->set_collection(name);
  operation.request.mutable_reshard()->set_shard_count(arguments.shard_count);
  if (arguments.shard_count == 0) {
    operation.description = fmt::format("cancel the resharding of '{}'", name);
    operation.success_message = fmt::format(
        "No number of shards is requested for '{}' any more. Splits and merges that have finished, "
        "or were finishing, are not undone.",
        name);
    return operation;
  }
  const char* shards = arguments.shard_count == 1 ? "shard" : "shards";
  operation.description = fmt::format("change '{}' to {} {}", name, arguments.shard_count, shards);
  operation.success_message =
      fmt::format("'{}' now has {} {}.", name, arguments.shard_count, shards);
  return operation;
}

ClusterOperation SetReadReplicas(const Arguments& arguments) {
  ClusterOperation operation;
  v1::SetReadReplicas* change = operation.request.mutable_set_read_replicas();
  change->set_collection(arguments.collection);
  const std::string& count = arguments.read_replica_count;
  count == "all"
      ? change->mutable_read_replicas()->set_all(true)
      : change->mutable_read_replicas()->set_count(static_cast<uint32_t>(std::stoul(count)));
  change->mutable_read_replicas()->set_label(arguments.label);
  operation.description = fmt::format("change the read replicas of '{}'", arguments.collection);
  operation.success_message =
      fmt::format("Each shard of '{}' now has its read replicas.", arguments.collection);
  return operation;
}

Status RunDrop(const Arguments& arguments) {
  const AdminOptions& options = arguments.options;
  v1::DropCollectionRequest request;
  request.set_name(arguments.collection);
  Client client(options.server);
  VECTRON_RETURN_IF_ERROR(client.WaitConnected(options.timeout()));
  VECTRON_ASSIGN_OR_RETURN(const auto response, client.Call<v1::DropCollectionResponse>(
                                                    "DropCollection", request, options.timeout()));
  if (!response.existed()) return CollectionNotFound(arguments.collection);
  fmt::print("{}\n", options.json
                         ? std::string(R"({"done": true})")
                         : fmt::format("Dropped '{}'. `vectron admin collections --dropped` "
                                       "shows until when it can be undeleted.",
                                       arguments.collection));
  return OkStatus();
}

ClusterOperation Rename(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_rename_collection()->set_collection(arguments.collection);
  operation.request.mutable_rename_collection()->set_new_name(arguments.new_name);
  operation.success_message =
      fmt::format("Renamed '{}' to '{}'.", arguments.collection, arguments.new_name);
  return operation;
}

ClusterOperation Undelete(const Arguments& arguments) {
  ClusterOperation operation;
  v1::UndeleteCollection* change = operation.request.mutable_undelete_collection();
  change->set_collection(arguments.collection);
  change->set_id(arguments.collection_id);
  change->set_new_name(arguments.new_name.empty() ? arguments.collection : arguments.new_name);
  operation.success_message = fmt::format("The collection is back as '{}'.", change->new_name());
  return operation;
}

ClusterOperation Purge(const Arguments& arguments) {
  ClusterOperation operation;
  operation.request.mutable_purge_collection()->set_collection(arguments.collection);
  operation.request.mutable_purge_collection()->set_id(arguments.collection_id);
  operation.success_message = fmt::format(
      "The dropped '{}' is purged. Its nodes are deleting its files.", arguments.collection);
  return operation;
}

Status RunResumeExpiry(const Arguments& arguments) {
  const AdminOptions& options = arguments.options;
  if (arguments.collection.empty()) {
    ClusterOperation operation;
    operation.request.mutable_resume_expiry()->set_time_has_passed(arguments.time_has_passed);
    operation.success_message = "Expiry follows the clock again.";
    return RunOperation(options, operation, /*wait=*/true);
  }
  v1::ChangeCollectionRequest request;
  request.set_name(arguments.collection);
  request.set_policies(R"({"expiry": {"paused": false}})");
  Client client(options.server);
  VECTRON_RETURN_IF_ERROR(client.WaitConnected(options.timeout()));
  VECTRON_RETURN_IF_ERROR(
      client.Call<v1::ChangeCollectionResponse>("ChangeCollection", request, options.timeout())
          .status());
  fmt::print("{}\n", options.json ? std::string(R"({"done": true})")
                                  : fmt::format("Expiry of '{}' is not paused any more.",
                                                arguments.collection));
  return OkStatus();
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
    command
        ->add_option("--server", options.server,
                     "gRPC address of any node in the cluster; the default is port 6334 of the "
                     "host in VECTRON_URL, or of 127.0.0.1")
        ->type_name("HOST:PORT")
        ->envname("VECTRON_GRPC");
    AddCredentialFlags(command);
    command->add_option("--timeout", options.timeout_seconds, "timeout of each request, in seconds")
        ->check(CLI::Range(0.001, 3600.0))
        ->capture_default_str();
    command->add_flag("--json", options.json, "print the output as JSON");
    command->callback([arguments, run = std::move(run), exit_code = exit_code_] {
      const Status status = [&]() -> Status {
        if (arguments->options.server.empty()) {
          VECTRON_ASSIGN_OR_RETURN(arguments->options.server, DefaultGrpcAddress());
        }
        return run(*arguments);
      }();
      if (!status.ok()) *exit_code = ReportError(status);
      // An unknown collection is a usage error, like an unknown node.
      if (ReasonOf(status) == Reason::kCollectionNotFound) *exit_code = kExitUsage;
    });
    return {command, arguments.get()};
  }

  // Adds a subcommand whose operation is complete when the server responds.
  std::pair<CLI::App*, Arguments*> AddImmediate(
      const std::string& name, const std::string& help,
      ClusterOperation (*make_operation)(const Arguments&)) {
    return Add(name, help, [make_operation](const Arguments& arguments) {
      return RunOperation(arguments.options, make_operation(arguments), !arguments.no_wait);
    });
  }

  // Adds a subcommand whose operation continues in the background after the server responds.
  std::pair<CLI::App*, Arguments*> AddLongRunning(
      const std::string& name, const std::string& help,
      ClusterOperation (*make_operation)(const Arguments&)) {
    const auto added = AddImmediate(name, help, make_operation);
    added.first->add_flag(
        "--no-wait", added.second->no_wait,
        "return once the operation is accepted, without waiting for it to finish");
    return added;
  }

 private:
  CLI::App* const admin_;
  int* const exit_code_;
};

// Validates a positive 64-bit id. CLI11's own validators clamp out-of-range numbers and print
// bounds with hundreds of digits.
CLI::Validator IsId() {
  return CLI::Validator(
      [](const std::string& text) -> std::string {
        uint64_t id = 0;
        const char* end = text.data() + text.size();
        const auto [rest, error] = std::from_chars(text.data(), end, id);
        if (error == std::errc() && rest == end && id > 0) return {};
        return fmt::format("'{}' is not a valid id; expected a positive integer", text);
      },
      "");
}

void AddRequiredIdOption(CLI::App* command, const std::string& flag, uint64_t* value,
                         const std::string& help) {
  command->add_option(flag, *value, help)->type_name("N")->required()->check(IsId());
}

void AddDecommission(Commands* commands) {
  const auto [command, arguments] = commands->Add(
      "decommission", "Scale down: drain nodes, then remove them from the cluster",
      [](const Arguments& parsed) { return Decommission(parsed.options, parsed.decommission); });
  DecommissionOptions& options = arguments->decommission;
  CLI::Option* node =
      command->add_option("--node", options.nodes, "id of a node to decommission; may be repeated")
          ->type_name("N")
          ->check(IsId());
  CLI::Option* statefulset = command
                                 ->add_option("--statefulset", options.statefulset,
                                              "decommission the pods of this Kubernetes "
                                              "StatefulSet whose ordinal is --replicas or higher")
                                 ->type_name("NAME")
                                 ->excludes(node);
  statefulset->needs(
      command
          ->add_option("--replicas", options.replicas, "number of pods of the StatefulSet to keep")
          ->needs(statefulset));
  command->add_flag("--drain-only", options.drain_only, "drain the nodes but do not remove them");
}

void AddResumeExpiry(Commands* commands) {
  const auto [command, arguments] =
      commands->Add("resume-expiry",
                    "Confirm that the clock is right after a jump, or resume a paused collection",
                    RunResumeExpiry);
  CLI::Option* collection =
      command->add_option("--collection", arguments->collection,
                          "resume this collection, whose `expiry.paused` is set");
  command
      ->add_flag("--time-has-passed", arguments->time_has_passed,
                 "add the jump to the age of points, which deletes those that have outlived their "
                 "time to live")
      ->excludes(collection);
}

void AddCreateKey(Commands* commands) {
  const auto [command, arguments] =
      commands->Add("create", "Create a named API key and print its secret",
                    [](const Arguments& parsed) { return CreateKey(parsed.options, parsed.key); });
  ApiKeyOptions& key = arguments->key;
  // Reject an empty --tenant (for example, from an unset shell variable), because it would
  // create a key that is not restricted to a tenant.
  const CLI::Validator is_not_empty(
      [](const std::string& text) -> std::string {
        return text.empty() ? "the value is empty" : "";
      },
      "");
  command->add_option("--name", key.name, "unique name of the key")->required();
  command->add_option("--global", key.global, "access level for all collections and the cluster")
      ->check(CLI::IsMember({"read", "write", "manage"}));
  command->add_option("--read", key.read, "collection that the key may read; may be repeated");
  command->add_option("--write", key.write,
                      "collection that the key may read and write; may be repeated");
  command->add_option("--manage", key.manage,
                      "collection that the key may read, write, create, change and drop; may be "
                      "repeated");
  command
      ->add_option("--tenant", key.tenant,
                   "bind the key to this tenant of multi-tenant collections")
      ->check(is_not_empty);
  const std::map<std::string, uint32_t> units = {{"s", 1}, {"m", 60}, {"h", 3600}, {"d", 86'400}};
  command
      ->add_option("--expires-in", key.expires_in_seconds,
                   "lifetime, such as 90m or 30d; by default, the key never expires")
      ->transform(CLI::AsNumberWithUnit(units, CLI::AsNumberWithUnit::UNIT_REQUIRED))
      ->check(CLI::Range(1u, UINT32_MAX));
  command->add_option("--requests-per-minute-max", key.requests_per_minute_max,
                      "rate limit on each node; by default, there is none");
}

void AddKeyCommands(CLI::App* admin, int* exit_code) {
  CLI::App* keys = admin->add_subcommand("keys", "Create, list and revoke named API keys");
  keys->require_subcommand(1);
  keys->footer(
      "Named keys take effect only on nodes that have --api-key or --read-only-api-key.\nA node "
      "with neither allows every request.");
  Commands commands(keys, exit_code);
  AddCreateKey(&commands);
  commands.Add("list", "List the named API keys, without their secrets",
               [](const Arguments& parsed) { return ListKeys(parsed.options); });
  const auto [revoke, arguments] = commands.Add(
      "revoke", "Delete a named API key",
      [](const Arguments& parsed) { return RevokeKey(parsed.options, parsed.key.name); });
  revoke->add_option("--name", arguments->key.name, "name of the key")->required();
}

Status RunSalvage(const server::SalvageOptions& options) {
  VECTRON_RETURN_IF_ERROR(SetUpLogging("warn"));
  VECTRON_ASSIGN_OR_RETURN(const server::SalvageReport report, server::Salvage(options));
  for (const std::string& line : report.lines) fmt::print("{}\n", line);
  if (report.lines.empty()) {
    fmt::print(
        "Nothing needs salvage. Replicas that have peers were not checked: the node rebuilds them "
        "from those. If all of those are damaged or lost too, add --abandon-peers.\n");
    return OkStatus();
  }
  if (!report.has_repairs) return InvalidArgument("nothing was changed");
  if (!options.accept_data_loss) {
    return InvalidArgument(
        "nothing was changed; to salvage as described, repeat the command with --accept-data-loss");
  }
  fmt::print("Salvaged. The node can be started. The damaged files are in {}/quarantine.\n",
             options.data_dir);
  return OkStatus();
}

void AddSalvage(CLI::App* admin, int* exit_code) {
  auto options = std::make_shared<server::SalvageOptions>();
  CLI::App* command = admin->add_subcommand(
      "salvage", "Repair a stopped node's damaged data that has no other replica (may lose data)");
  command->add_option("--data-dir", options->data_dir, "data directory of the node")
      ->type_name("DIR")
      ->required();
  command->add_flag(
      "--accept-data-loss", options->accept_data_loss,
      "perform the repair; without this flag, the command only reports what would be lost");
  command->add_flag(
      "--abandon-peers", options->abandon_peers,
      "make this node the only one of its cluster; use it if all other nodes are damaged or lost");
  command->callback([options, exit_code] {
    const Status status = RunSalvage(*options);
    if (!status.ok()) *exit_code = ReportError(status);
  });
}

void AddCollectionCommands(Commands* commands) {
  const auto [list, list_arguments] =
      commands->Add("collections", "List collections and their sizes", RunCollections);
  list->add_flag("--dropped", list_arguments->dropped,
                 "list the dropped collections that can be undeleted instead");
  const auto drop =
      commands->Add("drop", "Drop a collection, which can then be undeleted for a while", RunDrop);
  const auto rename = commands->AddImmediate("rename", "Rename a collection", Rename);
  const auto undelete =
      commands->AddImmediate("undelete", "Bring back a dropped collection", Undelete);
  const auto purge =
      commands->AddImmediate("purge", "Delete the data of a dropped collection now", Purge);
  for (const auto& [command, arguments] : {drop, rename, undelete, purge})
    command->add_option("--collection", arguments->collection, "collection name")->required();
  rename.first->add_option("--to", rename.second->new_name, "the new name")->required();
  undelete.first->add_option("--as", undelete.second->new_name, "a new name for the collection");
  for (const auto& [added, fallback] :
       {std::pair(undelete, "the one dropped last"), std::pair(purge, "all of them")}) {
    added.first
        ->add_option(
            "--id", added.second->collection_id,
            fmt::format("selects one of the dropped collections of that name; the default is {}",
                        fallback))
        ->type_name("N")
        ->check(IsId());
  }
}

void AddScalingCommands(Commands* commands) {
  {
    const auto [command, arguments] = commands->AddLongRunning(
        "reshard", "Change the number of shards of a collection, while it serves requests",
        Reshard);
    command->add_option("--collection", arguments->collection, "collection name")->required();
    CLI::App* goal = command->add_option_group("goal");
    goal->require_option(1);
    goal->add_option("--shards", arguments->shard_count,
                     "number of shards, which also becomes the collection's minimum")
        ->check(CLI::Range(1u, kShardCountMax));
    goal->add_flag("--cancel")->description("cancel an earlier request");
  }
  const auto [command, arguments] = commands->AddLongRunning(
      "read-replicas", "Change the replicas of a collection that serve reads but do not vote",
      SetReadReplicas);
  command->add_option("--collection", arguments->collection, "collection name")->required();
  const CLI::Validator is_count(
      [](const std::string& text) -> std::string {
        uint32_t count = 0;
        const char* end = text.data() + text.size();
        const auto [rest, error] = std::from_chars(text.data(), end, count);
        if (text == "all" || (error == std::errc() && rest == end)) return {};
        return fmt::format("'{}' is neither a number nor 'all'", text);
      },
      "");
  command
      ->add_option("--count", arguments->read_replica_count,
                   "read replicas per shard, or 'all' for one on every other worker")
      ->type_name("N|all")
      ->required()
      ->check(is_count);
  command->add_option("--label", arguments->label, "use only nodes with this label")
      ->type_name("KEY=VALUE");
}

void AddOperationCommands(Commands* commands) {
  {
    const auto [command, arguments] =
        commands->AddLongRunning("move", "Move a shard replica to another worker", Move);
    AddRequiredIdOption(command, "--shard", &arguments->shard,
                        "shard id, as listed by 'vectron admin shards'");
    AddRequiredIdOption(command, "--from", &arguments->from,
                        "id of the node that currently hosts the replica");
    AddRequiredIdOption(command, "--to", &arguments->to, "id of the node to move the replica to");
  }
  {
    const auto [command, arguments] = commands->AddImmediate(
        "transfer-leader", "Transfer leadership of a shard to another replica", TransferLeader);
    AddRequiredIdOption(command, "--shard", &arguments->shard,
                        "shard id, as listed by 'vectron admin shards'");
    AddRequiredIdOption(command, "--to", &arguments->to,
                        "id of the node that should become the leader");
  }
  {
    const auto [command, arguments] = commands->AddLongRunning(
        "recover-shard",
        "Continue a shard from its best copy after a permanent loss of quorum (may lose data)",
        RecoverShard);
    AddRequiredIdOption(command, "--shard", &arguments->shard,
                        "shard id, as listed by 'vectron admin shards'");
    command->add_flag(
        "--accept-data-loss", arguments->accept_data_loss,
        "perform the recovery; without this flag, the command only reports what could be lost");
  }
  using Add = std::pair<CLI::App*, Arguments*> (Commands::*)(
      const std::string&, const std::string&, ClusterOperation (*)(const Arguments&));
  struct NodeCommand {
    const char* name;
    const char* help;
    Add add;
    ClusterOperation (*make_operation)(const Arguments&);
  };
  for (const NodeCommand& entry : {
           NodeCommand{"drain", "Move all replicas off a node and stop assigning new ones to it",
                       &Commands::AddLongRunning, Drain},
           NodeCommand{"undrain", "Allow a drained node to host replicas again",
                       &Commands::AddImmediate, Undrain},
           NodeCommand{"remove-worker",
                       "Permanently remove a drained or dead node from the cluster",
                       &Commands::AddImmediate, RemoveWorker},
           NodeCommand{"add-placement",
                       "Add a node to the placement group, which stores the cluster metadata",
                       &Commands::AddLongRunning, AddPlacement},
           NodeCommand{"remove-placement", "Remove a node from the placement group",
                       &Commands::AddLongRunning, RemovePlacement},
       }) {
    const auto [command, arguments] =
        (commands->*entry.add)(entry.name, entry.help, entry.make_operation);
    AddRequiredIdOption(command, "--node", &arguments->node,
                        "node id, as listed by 'vectron admin status'");
  }
  const auto [command, arguments] = commands->AddLongRunning(
      "replication", "Change the replication factor of a collection", SetReplication);
  command->add_option("--collection", arguments->collection, "collection name")->required();
  command->add_option("--factor", arguments->factor, "number of replicas per shard")
      ->required()
      ->check(CLI::Range(1u, kReplicationFactorMax));
}

}  // namespace

void AddAdminCommand(CLI::App* app, int* exit_code) {
  CLI::App* admin = app->add_subcommand("admin", "Inspect and manage a running cluster");
  admin->require_subcommand(1);
  admin->footer(
      "Commands that start a long-running operation wait for it and show progress on a "
      "terminal.\nInterrupting a command does not cancel its operation, and repeating a command is "
      "safe.");
  Commands commands(admin, exit_code);
  const auto [status, status_options] =
      commands.Add("status", "Show unhealthy shards, all nodes and the placement group", RunStatus);
  status->add_flag("--check", status_options->check,
                   "exit with code 1 unless the placement group and all shards are healthy");
  commands.Add("ready",
               "Exit with code 0 if the node is ready; intended for container health checks",
               RunReady);
  AddCollectionCommands(&commands);
  AddCloneCommand(admin, exit_code);
  const auto [shards, arguments] =
      commands.Add("shards", "List the replicas of every shard, unhealthy shards first", RunShards);
  shards->add_option("--collection", arguments->collection,
                     "list only the shards of this collection");
  const auto [verify, verify_options] =
      commands.Add("verify", "Check that all replicas of each shard have identical contents",
                   RunVerify, kShardScanTimeoutSeconds);
  verify->add_option("--collection", verify_options->collection,
                     "verify only the shards of this collection");
  verify
      ->add_option("--shard", verify_options->shard,
                   "verify only the shard with this id, as listed by 'vectron admin shards'")
      ->type_name("N")
      ->check(IsId());
  const auto [compact, compact_options] =
      commands.Add("compact", "Purge a collection's deleted data from the files of all replicas",
                   RunCompact, kShardScanTimeoutSeconds);
  compact->add_option("--collection", compact_options->collection, "collection name")->required();
  AddOperationCommands(&commands);
  AddScalingCommands(&commands);
  AddDecommission(&commands);
  AddResumeExpiry(&commands);
  AddKeyCommands(admin, exit_code);
  AddSalvage(admin, exit_code);
}

}  // namespace vectron::cli
