#include "cli/standby/standby_command.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/atomic_file.h"
#include "cli/exit_codes.h"
#include "cli/json_output.h"
#include "cli/server_address.h"
#include "cli/standby/feed_reader.h"
#include "cli/standby/lost_writes.h"
#include "cli/standby/verification.h"
#include "model/standby.h"
#include "net/host_port.h"
#include "server/config.h"
#include "standby/remote_cluster.h"

namespace vectron::cli {
namespace {

using Standby = internal::placement::Standby;

constexpr std::chrono::seconds kConnectTimeout{5};
constexpr std::chrono::seconds kChangeTimeout{30};

struct StandbyOptions {
  std::string server;
  bool json = false;

  // The other cluster.
  standby::Remote peer;
  std::string peer_ca_cert;
  bool peer_insecure = false;

  std::vector<std::string> collections;
  bool replace = false;
  bool force = false;
  bool wait = false;
  double timeout_seconds = 30;
  std::string output;
};

// Closed by default: only a loopback address does without TLS unless the operator says so.
StatusOr<standby::Remote> RemoteOf(const StandbyOptions& options) {
  standby::Remote remote = options.peer;
  VECTRON_ASSIGN_OR_RETURN(const net::HostPort address, net::ParseHostPort(remote.address()));
  if (options.peer_ca_cert.empty()) {
    remote.set_is_plaintext(options.peer_insecure ||
                            (server::IsLoopback(address.host) && remote.tls_server_name().empty()));
    return remote;
  }
  VECTRON_ASSIGN_OR_RETURN(const auto roots, ReadWholeFile(options.peer_ca_cert));
  if (roots.value_or("").empty())
    return InvalidArgument(options.peer_ca_cert + " is missing or empty");
  remote.set_trusted_roots(*roots);
  return remote;
}

StatusOr<std::unique_ptr<Client>> ConnectToPeer(const StandbyOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(const standby::Remote remote, RemoteOf(options));
  VECTRON_ASSIGN_OR_RETURN(auto connection, standby::ConnectionOptionsOf(remote));
  auto client = std::make_unique<Client>(std::move(connection));
  VECTRON_RETURN_IF_ERROR(client->WaitConnected(kConnectTimeout));
  return client;
}

StatusOr<peer::Description> ChangeRole(Client* client, const peer::ChangeRoleRequest& request) {
  peer::Description description;
  VECTRON_RETURN_IF_ERROR(
      client->CallPath(standby::kChangeRoleMethod, request, kChangeTimeout, &description));
  return description;
}

std::string TimeText(int64_t unix_ms) {
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z",
                     fmt::gmtime(static_cast<std::time_t>(unix_ms / 1000)), unix_ms % 1000);
}

std::string_view RoleName(const Standby& standby) {
  if (standby.stage() == Standby::PRIMARY) return "primary";
  return standby.stage() == Standby::FOLLOWING ? "standby" : "switching";
}

struct MirrorCounts {
  std::vector<std::string> serving;
  std::vector<std::string> awaited;  // Listed, but not here.
  size_t copying_count = 0;
};

MirrorCounts CountMirrors(const peer::Description& cluster) {
  MirrorCounts counts;
  for (const CollectionMessage& collection : cluster.collections()) {
    if (!IsMirror(collection.settings().policies())) continue;
    if (IsStagingName(collection.settings().name())) {
      ++counts.copying_count;
    } else {
      counts.serving.push_back(collection.settings().name());
    }
  }
  for (const std::string& name : cluster.standby().collections()) {
    if (cluster.standby().stage() != Standby::PRIMARY &&
        !std::ranges::contains(counts.serving, name)) {
      counts.awaited.push_back(name);
    }
  }
  return counts;
}

std::string StatusJson(const peer::Description& cluster) {
  const Standby& standby = cluster.standby();
  const MirrorCounts mirrors = CountMirrors(cluster);
  JsonOutput json;
  json.Key("role").Value(RoleName(standby)).Key("cluster_id").Value(cluster.cluster_id());
  if (!standby.remote_id().empty()) {
    json.Key(standby.stage() == Standby::PRIMARY ? "former_primary" : "primary").Begin('{');
    json.Key("address").Value(standby.remote().address());
    json.Key("cluster_id").Value(standby.remote_id()).End('}');
  }
  cluster.has_lag_seconds() ? json.Key("lag_seconds").Value(cluster.lag_seconds())
                            : json.Key("lag_seconds").Null();
  if (standby.complete_at_ms() != 0)
    json.Key("complete_at").Value(TimeText(standby.complete_at_ms()));
  if (!standby.error().empty()) json.Key("error").Value(standby.error());
  json.Key("collections").Begin('[');
  for (const std::string& name : mirrors.serving) json.Value(name);
  json.End(']').Key("awaited").Begin('[');
  for (const std::string& name : mirrors.awaited) json.Value(name);
  json.End(']').Key("copying_count").Value(mirrors.copying_count);
  return json.Finish();
}

std::string StatusText(const peer::Description& cluster) {
  const Standby& standby = cluster.standby();
  const std::string& address = standby.remote().address();
  const std::string completeness =
      standby.complete_at_ms() == 0
          ? ""
          : fmt::format("It has all writes that {} acknowledged before {}.\n", address,
                        TimeText(standby.complete_at_ms()));
  if (standby.stage() == Standby::PRIMARY) return "This cluster is a primary.\n" + completeness;
  std::string text =
      standby.stage() == Standby::FOLLOWING
          ? fmt::format("This cluster is a standby of {}.\n", address)
      : standby.stage() == Standby::DEMOTED
          ? fmt::format("This cluster is handing over to {}, and takes no writes.\n", address)
          : fmt::format("This cluster is taking over from {}.\n", address);
  text += completeness;
  text += cluster.has_lag_seconds() ? fmt::format("Lag: {:.1f} s\n", cluster.lag_seconds())
          : completeness.empty()    ? "Lag: unknown until the first copy is complete\n"
                                    : "Lag: unknown, because a clock has moved back\n";
  const MirrorCounts mirrors = CountMirrors(cluster);
  text += fmt::format("Collections: {} served, {} being copied\n", mirrors.serving.size(),
                      mirrors.copying_count);
  if (!mirrors.awaited.empty())
    text += fmt::format("Listed, but not here: {}\n", fmt::join(mirrors.awaited, ", "));
  return standby.error().empty() ? text : fmt::format("{}Problem: {}\n", text, standby.error());
}

Status PrintStatus(const StandbyOptions& options, const StatusOr<peer::Description>& cluster) {
  VECTRON_RETURN_IF_ERROR(cluster.status());
  fmt::print("{}", options.json ? StatusJson(*cluster) : StatusText(*cluster));
  return OkStatus();
}

Status Follow(Client* client, const StandbyOptions& options) {
  peer::ChangeRoleRequest request;
  peer::ChangeRoleRequest::Follow& follow = *request.mutable_follow();
  VECTRON_ASSIGN_OR_RETURN(*follow.mutable_primary(), RemoteOf(options));
  for (const std::string& name : options.collections) follow.add_collections(name);
  follow.set_replaces(options.replace);
  VECTRON_ASSIGN_OR_RETURN(peer::Description cluster, ChangeRole(client, request));
  for (std::string shown; options.wait && !cluster.has_lag_seconds();) {
    if (cluster.standby().stage() == Standby::PRIMARY)
      return MakeError(Reason::kCancelled, "the cluster was promoted meanwhile");
    const MirrorCounts mirrors = CountMirrors(cluster);
    const std::string progress =
        fmt::format("{} collections copied, {} in progress. {}", mirrors.serving.size(),
                    mirrors.copying_count, cluster.standby().error());
    if (std::exchange(shown, progress) != progress) fmt::print(stderr, "{}\n", progress);
    SystemRuntime().SleepFor(std::chrono::milliseconds(200));
    VECTRON_ASSIGN_OR_RETURN(cluster, DescribeCluster(client));
  }
  return PrintStatus(options, cluster);
}

Status Promote(Client* client, const StandbyOptions& options) {
  peer::ChangeRoleRequest request;
  request.mutable_promote()->set_is_forced(options.force);
  return PrintStatus(options, ChangeRole(client, request));
}

// Polls until the cluster is in `stage`, and returns its last description.
StatusOr<peer::Description> AwaitStage(Client* client, Standby::Stage stage, Deadline deadline) {
  while (true) {
    StatusOr<peer::Description> cluster = DescribeCluster(client);
    if (SystemRuntime().Now() >= deadline) return cluster;
    if (cluster.ok() && cluster->standby().stage() == stage) return cluster;
    SystemRuntime().SleepFor(std::chrono::milliseconds(20));
  }
}

Status Switch(Client* client, const StandbyOptions& options) {
  const auto timeout =
      std::chrono::duration_cast<Duration>(std::chrono::duration<double>(options.timeout_seconds));
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<Client> successor, ConnectToPeer(options));
  peer::ChangeRoleRequest request;
  VECTRON_ASSIGN_OR_RETURN(*request.mutable_switch_to(), RemoteOf(options));
  // The cluster's timeout is for when this command dies, and so is a little longer.
  request.set_switch_timeout_ms(static_cast<uint32_t>((options.timeout_seconds + 1) * 1000));
  VECTRON_ASSIGN_OR_RETURN(const peer::Description demoted, ChangeRole(client, request));
  StatusOr<peer::Description> own =
      AwaitStage(client, Standby::FOLLOWING, SystemRuntime().Now() + timeout);
  if (!own.ok() || own->standby().stage() != Standby::FOLLOWING) {
    const std::string cause =
        own.ok() ? own->standby().error() : std::string(own.status().message());
    // If the standby was promoted by hand, this cluster must not take writes again.
    const StatusOr<peer::Description> other = DescribeCluster(successor.get());
    if (other.ok() && other->standby().stage() == Standby::PRIMARY)
      return MakeError(Reason::kUnavailable,
                       "the standby was promoted during the switch. " + cause);
    request.set_cancel_switch(demoted.standby().switch_id());
    own = ChangeRole(client, request);
    VECTRON_RETURN_IF_ERROR(
        Annotate(own.status(), "the switch has not ended, and cannot be cancelled"));
    if (own->standby().stage() == Standby::PRIMARY) {
      return MakeError(
          Reason::kDeadlineExceeded,
          "the switch did not end in time and was cancelled; this cluster is still the "
          "primary. " +
              cause);
    }
  }
  const StatusOr<peer::Description> other =
      AwaitStage(successor.get(), Standby::PRIMARY, SystemRuntime().Now() + timeout);
  if (!other.ok() || other->standby().stage() != Standby::PRIMARY) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("this cluster has handed over, but {} has not taken over yet. It "
                                 "has all writes, and can be promoted",
                                 options.peer.address()));
  }
  if (!options.json)
    fmt::print("{} is now the primary. No write was lost.\n", options.peer.address());
  return PrintStatus(options, own);
}

Status Verify(Client* client, const StandbyOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<Client> primary, ConnectToPeer(options));
  VECTRON_ASSIGN_OR_RETURN(const bool are_equal,
                           VerifyStandby(client, primary.get(), options.json));
  return are_equal ? OkStatus() : Internal("the clusters differ");
}

Status Export(Client* client, const StandbyOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<Client> former, ConnectToPeer(options));
  return ExportLostWrites(client, former.get(), options.output, options.json);
}

// Adds the subcommands.
class CommandBuilder {
 public:
  using Run = std::function<Status(Client*, const StandbyOptions&)>;

  CommandBuilder(CLI::App* parent, int* exit_code) : parent_(*parent), exit_code_(exit_code) {}

  StandbyOptions& options() { return *options_; }

  // `server` says which cluster --server is.
  CLI::App* Add(const std::string& name, const std::string& description, const std::string& server,
                Run run) {
    CLI::App* const command = parent_.add_subcommand(name, description);
    command->add_option("--server", options_->server, "gRPC address of any node of " + server)
        ->type_name("HOST:PORT")
        ->envname("VECTRON_GRPC");
    AddCredentialFlags(command);
    command->add_flag("--json", options_->json, "print the output as JSON");
    command->callback([options = options_, run = std::move(run), exit_code = exit_code_] {
      const auto connect_and_run = [&]() -> Status {
        if (options->server.empty()) {
          VECTRON_ASSIGN_OR_RETURN(options->server, DefaultGrpcAddress());
        }
        Client client(options->server);
        VECTRON_RETURN_IF_ERROR(client.WaitConnected(kConnectTimeout));
        return run(&client, *options);
      };
      const Status status = connect_and_run();
      *exit_code = status.ok() ? kExitOk : ReportError(status);
    });
    return command;
  }

  // Adds the arguments that say how to reach the other cluster, which `peer` describes.
  CLI::App* WithPeer(CLI::App* command, const std::string& name, const std::string& peer) {
    standby::Remote& remote = options_->peer;
    command->add_option(name, *remote.mutable_address(), "gRPC address of " + peer)
        ->type_name("HOST:PORT")
        ->required();
    command
        ->add_option("--peer-api-key", *remote.mutable_api_key(),
                     "its API key, which needs global read access; prefer the environment variable")
        ->type_name("KEY")
        ->envname("VECTRON_PEER_API_KEY");
    CLI::Option* const roots =
        command
            ->add_option(
                "--peer-ca-cert", options_->peer_ca_cert,
                "trust the CA certificates in this PEM file for it, instead of the system's")
            ->type_name("FILE")
            ->envname("VECTRON_PEER_CA_CERT");
    command
        ->add_option("--peer-tls-server-name", *remote.mutable_tls_server_name(),
                     "name that its certificate must have; defaults to its host")
        ->type_name("NAME");
    command
        ->add_flag("--peer-insecure", options_->peer_insecure,
                   "reach it without TLS, which is the default only for a loopback address")
        ->excludes(roots);
    return command;
  }

 private:
  CLI::App& parent_;
  int* const exit_code_;
  const std::shared_ptr<StandbyOptions> options_ = std::make_shared<StandbyOptions>();
};

}  // namespace

void AddStandbyCommand(CLI::App* app, int* exit_code) {
  CLI::App* const parent =
      app->add_subcommand("standby", "Keep a second cluster up to date, and move the writes to it");
  parent->require_subcommand(1);
  CommandBuilder commands(parent, exit_code);
  StandbyOptions& options = commands.options();

  CLI::App* const follow = commands.WithPeer(
      commands.Add("follow", "Make a cluster a standby, or give a standby a new address or key",
                   "the standby", Follow),
      "primary", "the primary, as the standby's nodes reach it");
  follow
      ->add_option("--collection", options.collections,
                   "follow only this collection; repeat it for several")
      ->type_name("NAME")
      ->allow_extra_args(false);
  follow->add_flag("--replace", options.replace,
                   "drop the standby's own collections that have names of the primary's, each "
                   "once its copy is complete");
  follow->add_flag("--wait", options.wait, "wait until the first copy is complete");

  commands.Add("status", "Show a cluster's role, and a standby's lag", "the cluster",
               [](Client* client, const StandbyOptions& parsed) {
                 return PrintStatus(parsed, DescribeCluster(client));
               });
  commands.WithPeer(
      commands.Add("verify", "Check that a standby has the same points as its primary",
                   "the standby", Verify),
      "primary", "the primary");
  commands
      .WithPeer(
          commands.Add("switch", "Swap the roles of a primary and its standby, losing nothing",
                       "the primary", Switch),
          "standby", "the standby, as this command and the primary's nodes reach it")
      ->add_option("--timeout", options.timeout_seconds,
                   "cancel the switch if it takes longer than this, in seconds")
      ->check(CLI::Range(0.001, 3600.0))
      ->capture_default_str();
  commands
      .Add("promote", "Make a standby take writes, without asking its primary", "the standby",
           Promote)
      ->add_flag("--force", options.force, "promote it even if its first copy is incomplete");
  commands
      .WithPeer(commands.Add("export", "Save the writes that only a former primary has",
                             "the promoted cluster", Export),
                "former-primary", "the former primary")
      ->add_option("--output", options.output, "the file of JSON lines to create")
      ->type_name("FILE")
      ->required();
}

}  // namespace vectron::cli
