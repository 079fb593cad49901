#include "cli/backup/backup_command.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "base/runtime.h"
#include "cli/admin/status_line.h"
#include "cli/backup/backup_client.h"
#include "cli/exit_codes.h"
#include "cli/server_address.h"
#include "cli/table.h"
#include "model/payload/json_writer.h"

namespace vectron::cli {
namespace {

using Json = simdjson::dom::element;

// The union of all subcommands' arguments; each subcommand uses a subset.
struct BackupArguments {
  BackupClient::Options client;
  std::string target = "default";
  bool json = false;
  bool no_wait = false;
  std::string name;
  std::vector<std::string> collections;
  std::string label;
  uint32_t keep_count = 0;
  std::string collection;
  std::string new_name;
  uint32_t shard_count = 0;
  uint32_t replication_factor = 0;
  bool replace = false;
  bool pause_expiry = false;
  bool api_keys = false;
  std::string job_id;
};

// These accessors throw simdjson_error if a response lacks the member.
uint64_t NumberMember(Json object, const char* key) { return object[key].get_uint64(); }
std::string FormatSizeMember(Json object, const char* key) {
  return HumanBytes(object[key].get_double());
}

std::string JobProgressText(Json job) {
  std::string shards = fmt::format("{} of {} shards", NumberMember(job, "done_shards"),
                                   NumberMember(job, "total_shards"));
  if (StringMember(job, "kind") == "clone") return shards;
  return fmt::format("{} of {}, {}", FormatSizeMember(job, "done_bytes"),
                     FormatSizeMember(job, "total_bytes"), shards);
}

std::string JobSummaryText(Json job) {
  const std::string kind = StringMember(job, "kind");
  const std::string backup = fmt::format("backup {} in target {}", StringMember(job, "backup"),
                                         StringMember(job, "target"));
  if (kind == "create") {
    return fmt::format("Created {}: {} in total, {} reused from existing files.", backup,
                       FormatSizeMember(job, "total_bytes"), FormatSizeMember(job, "reused_bytes"));
  }
  if (kind == "verify")
    return fmt::format("Verified {}: {}.", backup, FormatSizeMember(job, "total_bytes"));
  if (kind == "clone")
    return fmt::format("Created the clone {}.", job["collections"].at(0).get_string().value());
  if (kind == "delete") return fmt::format("Deleted {}.", backup);
  std::vector<std::string_view> names;
  for (const Json name : job["collections"]) names.push_back(name.get_string());
  return fmt::format("Restored {} from {}.", fmt::join(names, ", "), backup);
}

StatusOr<Json> AwaitJob(BackupClient* client, const std::string& id) {
  using std::chrono::milliseconds;
  StatusLine line;
  for (milliseconds backoff{10};; backoff = std::min(2 * backoff, milliseconds(500))) {
    const StatusOr<Json> job = client->Call("GET", "/backup-jobs/" + net::PercentEncode(id));
    if (ReasonOf(job.status()) != Reason::kRateLimited) {
      if (!job.ok())
        return Annotate(job.status(), fmt::format("cannot get the status of job {}", id));
      const std::string state = StringMember(*job, "state");
      if (state == "succeeded" || state == "failed") return job;
      line.Show(JobProgressText(*job), StringMember(*job, "phase"));
    }
    SystemRuntime().SleepFor(backoff);
  }
}

Status RunJob(const BackupArguments& arguments, const std::string& method, const std::string& path,
              std::string_view body = {}) {
  BackupClient client(arguments.client);
  std::string query = "?wait=false";
  if (path.starts_with("/backups")) query += "&target=" + net::PercentEncode(arguments.target);
  VECTRON_ASSIGN_OR_RETURN(Json job, client.Call(method, path + query, body));
  const std::string id = StringMember(job, "id");
  if (arguments.no_wait) {
    fmt::print("{}\n", arguments.json ? simdjson::minify(job) : "Queued job " + id + ".");
    return OkStatus();
  }
  VECTRON_ASSIGN_OR_RETURN(job, AwaitJob(&client, id));
  if (arguments.json) fmt::print("{}\n", simdjson::minify(job));
  for (const Json warning : job["warnings"]) {
    fmt::print(stderr, "vectron: warning: {}\n", warning.get_string().value());
  }
  if (StringMember(job, "state") == "failed") {
    return MakeError(ReasonFromName(StringMember(job, "reason")), StringMember(job, "error"));
  }
  if (!arguments.json) fmt::print("{}\n", JobSummaryText(job));
  return OkStatus();
}

std::string BackupPath(const BackupArguments& arguments) {
  return "/backups/" + net::PercentEncode(arguments.name);
}

Status CreateBackup(const BackupArguments& arguments) {
  std::string body;
  JsonWriter json(&body);
  json.Begin('{').Key("name").Value(arguments.name).Key("label").Value(arguments.label);
  json.Key("api_keys").Value(arguments.api_keys);
  json.Key("keep").Value(arguments.keep_count).Key("collections").Begin('[');
  for (const std::string& collection : arguments.collections) json.Value(collection);
  json.End(']').End('}');
  return RunJob(arguments, "POST", "/backups", body);
}

Status RestoreBackup(const BackupArguments& arguments) {
  std::string body;
  JsonWriter json(&body);
  json.Begin('{').Key("collection").Value(arguments.collection);
  json.Key("new_name").Value(arguments.new_name).Key("replace").Value(arguments.replace);
  json.Key("api_keys").Value(arguments.api_keys);
  json.Key("pause_expiry").Value(arguments.pause_expiry);
  if (arguments.shard_count != 0) json.Key("shard_number").Value(arguments.shard_count);
  if (arguments.replication_factor != 0) {
    json.Key("replication_factor").Value(arguments.replication_factor);
  }
  json.End('}');
  return RunJob(arguments, "POST", BackupPath(arguments) + "/restore", body);
}

Status CloneCollection(const BackupArguments& arguments) {
  std::string body;
  JsonWriter(&body).Begin('{').Key("new_name").Value(arguments.new_name).End('}');
  const std::string path = "/collections/" + net::PercentEncode(arguments.collection) + "/clone";
  return RunJob(arguments, "POST", path, body);
}

Status VerifyBackup(const BackupArguments& arguments) {
  return RunJob(arguments, "POST", BackupPath(arguments) + "/verify");
}

Status DeleteBackup(const BackupArguments& arguments) {
  return RunJob(arguments, "DELETE", BackupPath(arguments));
}

Status ListBackups(const BackupArguments& arguments) {
  BackupClient client(arguments.client);
  const std::string path = "/backups?target=" + net::PercentEncode(arguments.target);
  VECTRON_ASSIGN_OR_RETURN(const Json backups, client.Call("GET", path));
  Table table({"NAME", "CREATED", "LABEL", "SIZE", "KEY", "COLLECTIONS"});
  for (const Json backup : backups.get_array()) {
    std::vector<std::string> contents;
    for (const Json collection : backup["collections"]) {
      contents.push_back(fmt::format("{} ({} points)", StringMember(collection, "name"),
                                     NumberMember(collection, "points_count")));
    }
    for (const Json name : backup["missing_collections"]) {
      contents.push_back(fmt::format("{} (MISSING)", name.get_string().value()));
    }
    if (const uint64_t count = NumberMember(backup, "api_keys_count"); count > 0) {
      contents.push_back(fmt::format("{} API keys", count));
    }
    if (const std::string error = StringMember(backup, "error"); !error.empty()) {
      contents.push_back("unreadable: " + error);
    }
    table.Add({StringMember(backup, "name"), StringMember(backup, "created_at"),
               StringMember(backup, "label"), FormatSizeMember(backup, "size_bytes"),
               StringMember(backup, "key_id"), fmt::format("{}", fmt::join(contents, ", "))});
  }
  fmt::print("{}", arguments.json ? simdjson::minify(backups) + "\n" : table.Render());
  return OkStatus();
}

Status ListBackupJobs(const BackupArguments& arguments) {
  BackupClient client(arguments.client);
  VECTRON_ASSIGN_OR_RETURN(const Json jobs, client.Call("GET", "/backup-jobs"));
  Table table({"JOB", "KIND", "TARGET", "BACKUP", "STATE", "PROGRESS", "ERROR"});
  for (const Json job : jobs.get_array()) {
    table.Add({StringMember(job, "id"), StringMember(job, "kind"), StringMember(job, "target"),
               StringMember(job, "backup"), StringMember(job, "state"), JobProgressText(job),
               StringMember(job, "error")});
  }
  fmt::print("{}", arguments.json ? simdjson::minify(jobs) + "\n" : table.Render());
  return OkStatus();
}

Status CancelBackupJob(const BackupArguments& arguments) {
  BackupClient client(arguments.client);
  const std::string path = "/backup-jobs/" + net::PercentEncode(arguments.job_id);
  VECTRON_RETURN_IF_ERROR(client.Call("DELETE", path).status());
  VECTRON_ASSIGN_OR_RETURN(const Json job, AwaitJob(&client, arguments.job_id));
  const bool was_cancelled = ReasonFromName(StringMember(job, "reason")) == Reason::kCancelled;
  const char* const text = was_cancelled ? "Cancelled the job." : "The job had already finished.";
  fmt::print("{}\n", arguments.json ? simdjson::minify(job) : text);
  return OkStatus();
}

// Adds subcommands that share their arguments and their connection flags.
class BackupCommands {
 public:
  using Run = Status (*)(const BackupArguments&);

  BackupCommands(CLI::App* parent, int* exit_code) : parent_(parent), exit_code_(exit_code) {}

  BackupArguments& arguments() const { return *arguments_; }

  CLI::App* Add(const char* name, const char* description, Run run) const {
    CLI::App* command = parent_->add_subcommand(name, description);
    BackupClient::Options& client = arguments_->client;
    command
        ->add_option("--url", client.url,
                     "a node's REST address; the default is port 6333 of the host in VECTRON_GRPC, "
                     "or of localhost")
        ->envname("VECTRON_URL");
    command->add_option("--api-key", client.api_key, "an API key with cluster-wide 'manage' access")
        ->envname("VECTRON_API_KEY");
    command->add_option("--ca-cert", client.ca_cert, "the CA that signed the node's certificate")
        ->envname("VECTRON_CA_CERT");
    command
        ->add_option("--tls-server-name", client.tls_server_name,
                     "the host name to expect in the node's certificate")
        ->envname("VECTRON_TLS_SERVER_NAME");
    command->add_flag("--json", arguments_->json, "print the output as JSON");
    command->callback([run, arguments = arguments_, exit_code = exit_code_] {
      if (arguments->client.url.empty()) {
        const StatusOr<std::string> address = DefaultRestAddress();
        if (!address.ok()) {
          *exit_code = ReportError(address.status());
          return;
        }
        arguments->client.url = *address;
      }
      Status status;
      try {
        status = run(*arguments);
      } catch (const simdjson::simdjson_error& error) {
        status = Internal(fmt::format("unexpected response: {}", error.what()));
      }
      if (!status.ok()) *exit_code = ReportError(status);
    });
    return command;
  }

  CLI::App* AddForTarget(const char* name, const char* description, Run run) const {
    CLI::App* command = Add(name, description, run);
    command
        ->add_option("--target", arguments_->target,
                     "where backups are stored: a name defined by the node's --backup-target flag")
        ->capture_default_str();
    return command;
  }

  CLI::App* AddJob(const char* name, const char* description, Run run) const {
    CLI::App* command = AddForTarget(name, description, run);
    command->add_flag("--no-wait", arguments_->no_wait, "return as soon as the job is queued");
    CLI::Option* backup = command->add_option("name", arguments_->name, "the backup's name");
    backup->required(run != CreateBackup);
    return command;
  }

 private:
  CLI::App* const parent_;
  int* const exit_code_;
  const std::shared_ptr<BackupArguments> arguments_ = std::make_shared<BackupArguments>();
};

}  // namespace

void AddCloneCommand(CLI::App* admin, int* exit_code) {
  const BackupCommands commands(admin, exit_code);
  BackupArguments& arguments = commands.arguments();
  CLI::App* clone = commands.Add("clone", "Copy a collection, sharing its files", CloneCollection);
  clone->add_option("--collection", arguments.collection, "collection name or alias")->required();
  clone->add_option("--as", arguments.new_name, "name of the clone")->required();
  clone->add_flag("--no-wait", arguments.no_wait, "return as soon as the job is queued");
}

void AddBackupCommand(CLI::App* app, int* exit_code) {
  CLI::App* backup = app->add_subcommand("backup", "Back up and restore collections online");
  backup->require_subcommand(1);
  const BackupCommands commands(backup, exit_code);
  BackupArguments& arguments = commands.arguments();

  CLI::App* create = commands.AddJob("create", "Create a backup", CreateBackup);
  create
      ->add_option("--collection", arguments.collections,
                   "collection or alias to back up; may be repeated; the default is all")
      ->allow_extra_args(false);
  create->add_option("--label", arguments.label,
                     "label of the backup; --keep counts only backups with the same label");
  create->add_option("--keep", arguments.keep_count,
                     "on success, keep this many of the newest backups with the same --label and "
                     "delete the older ones, except the newest good backup of each collection");
  create->add_flag("--with-api-keys", arguments.api_keys,
                   "include the named API keys, with only the hashes of their secrets");
  commands.AddForTarget("list", "List the backups in a target", ListBackups);
  commands.AddJob("verify", "Read a backup and check every checksum", VerifyBackup);

  CLI::App* restore = commands.AddJob("restore", "Restore collections", RestoreBackup);
  restore->add_option("--collection", arguments.collection,
                      "restore only this collection or alias");
  restore->add_option("--as", arguments.new_name, "a new name for the collection");
  restore
      ->add_option("--shards", arguments.shard_count,
                   "a new shard count; changing it rebuilds the indexes")
      ->check(CLI::PositiveNumber);
  restore->add_option("--replication-factor", arguments.replication_factor, "replicas per shard")
      ->check(CLI::PositiveNumber);
  restore->add_flag("--replace", arguments.replace, "replace an existing collection atomically");
  restore->add_flag("--pause-expiry", arguments.pause_expiry,
                    "keep the points that have expired since the backup");
  restore->add_flag(
      "--with-api-keys", arguments.api_keys,
      "also restore the named API keys, even those that were revoked after the backup");

  commands.AddJob("delete", "Delete a backup, keeping files shared with other backups",
                  DeleteBackup);
  commands.Add("jobs", "Show the node's current and recent backup jobs", ListBackupJobs);
  commands.Add("cancel", "Cancel a job", CancelBackupJob)
      ->add_option("job", arguments.job_id, "the job's id")
      ->required();
}

}  // namespace vectron::cli
