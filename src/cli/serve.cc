#include "cli/serve.h"

#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <csignal>
#include <cstdlib>
#include <memory>
#include <string>
#include <utility>

#include "base/json_log.h"
#include "base/logging.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "cli/exit_codes.h"
#include "cli/json_output.h"
#include "server/config.h"
#include "server/data_dir.h"
#include "server/housekeeper.h"
#include "server/membership/identity.h"
#include "server/node.h"
#include "server/version.h"

namespace vectron::cli {
namespace {

// The values given on the command line.
struct ServeFlags {
  server::SettingValues values;
  std::string config_path;
};

StringMap<std::string> ProcessEnvironment() {
  StringMap<std::string> result;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text(*entry);
    const size_t equals = text.find('=');
    if (equals == std::string_view::npos) continue;
    result.emplace(text.substr(0, equals), text.substr(equals + 1));
  }
  return result;
}

StatusOr<server::ServeConfig> LoadConfig(const ServeFlags& flags) {
  const auto variables = ProcessEnvironment();
  const server::EnvironmentSettings environment = server::ReadEnvironment(variables);
  std::string path = flags.config_path;
  if (const auto found = variables.find("VECTRON_CONFIG");
      path.empty() && found != variables.end()) {
    path = found->second;
  }
  server::SettingValues file;
  if (!path.empty()) {
    VECTRON_ASSIGN_OR_RETURN(file, server::ReadConfigFile(path));
  }
  VECTRON_ASSIGN_OR_RETURN(server::ServeConfig config,
                           server::ResolveConfig(flags.values, environment.values, file, path));
  VECTRON_RETURN_IF_ERROR(SetUpLogging(config.log_level));
  if (config.logs_json) UseJsonLogFormat();
  for (const std::string& name : environment.unknown) {
    VECTRON_LOG_WARN("ignoring environment variable {}: no such setting", name);
  }
  return config;
}

// Lets the main thread receive SIGTERM and SIGINT synchronously. Must be constructed before any
// other thread starts, so that all threads inherit the blocked signal mask.
class StopSignals {
 public:
  StopSignals() {
    sigemptyset(&set_);
    sigaddset(&set_, SIGTERM);
    sigaddset(&set_, SIGINT);
    pthread_sigmask(SIG_BLOCK, &set_, nullptr);
  }

  // Waits up to `timeout` and returns the signal number, or 0 if none arrived.
  int Wait(std::chrono::milliseconds timeout) {
    timespec limit{};
    limit.tv_sec = timeout.count() / 1000;
    limit.tv_nsec = timeout.count() % 1000 * 1'000'000;
    const int signal = sigtimedwait(&set_, nullptr, &limit);
    return signal > 0 ? signal : 0;
  }

  // Makes the next signal exit the process immediately with code 128 + the signal number.
  void ExitOnNextSignal() {
    for (int signal : {SIGTERM, SIGINT}) std::signal(signal, [](int s) { _exit(128 + s); });
    pthread_sigmask(SIG_UNBLOCK, &set_, nullptr);
  }

 private:
  sigset_t set_{};
};

std::string PortsJson(const server::Node& node) {
  JsonOutput json;
  json.Key("pid").Value(getpid());
  json.Key("http").Value(node.http_address());
  json.Key("grpc").Value(node.grpc_address());
  if (!node.internal_address().empty()) json.Key("internal").Value(node.internal_address());
  return json.Finish();
}

void PrintReadyBanner(const server::Node& node, const server::DataDir* dir) {
  const server::Identity& identity = node.identity();
  const std::string address = node.internal_address();
  const std::string member =
      identity.node == NodeId()
          ? fmt::format("stateless gateway of cluster {}", identity.cluster_id)
          : fmt::format("{} of cluster {}, internal address {}", identity.node.value(),
                        identity.cluster_id, address.empty() ? "none" : address);
  fmt::print(
      "vectron {0} is ready, pid {1}\n"
      "  data     {2}\n"
      "  REST     {3}\n"
      "  console  {3}/dashboard\n"
      "  gRPC     {4}\n"
      "  node     {5}\n"
      "Press Ctrl-C or send SIGTERM to stop.\n",
      server::Version(), getpid(), dir == nullptr ? "none" : dir->path(), node.http_url(),
      node.grpc_address(), member);
  std::fflush(stdout);
}

// Waits until the node has a node id and a cluster id. Returns false if interrupted by a signal.
StatusOr<bool> WaitJoined(server::Node* node, StopSignals* signals) {
  constexpr std::chrono::milliseconds kPoll{10};
  std::string last_logged;
  for (;;) {
    node->ReloadCertificates();
    const Status status = node->PollJoin();
    if (status.ok()) return true;
    // No local data has been opened yet, so kIncompatibleFormat cannot refer to a file. It means
    // that this binary is incompatible with the version of the cluster or of a peer.
    if (ReasonOf(status) == Reason::kIncompatibleFormat) return RejectedByCluster(status);
    if (ReasonOf(status) != Reason::kUnavailable) return status;
    if (last_logged != status.message()) {
      last_logged = std::string(status.message());
      VECTRON_LOG_INFO("{}", last_logged);
    }
    if (signals->Wait(kPoll) != 0) return false;
  }
}

// Waits until Node::PollOpenLog succeeds. Returns false if interrupted by a signal.
StatusOr<bool> WaitLogOpened(server::Node* node, StopSignals* signals) {
  constexpr std::chrono::milliseconds kPoll{200};
  Status last_logged;
  for (;;) {
    node->ReloadCertificates();
    const Status status = node->PollOpenLog();
    if (status.ok()) return true;
    if (ReasonOf(status) != Reason::kUnavailable) return status;
    if (std::exchange(last_logged, status) != status)
      VECTRON_LOG_ERROR("{}", std::string(status.message()));
    if (signals->Wait(kPoll) != 0) return false;
  }
}

// Waits until Node::PollStartup succeeds. Returns false if interrupted by a signal.
StatusOr<bool> WaitStarted(server::Node* node, StopSignals* signals) {
  constexpr std::chrono::milliseconds kPoll{10};
  constexpr std::chrono::seconds kStartupLogPeriod{5};
  TimePoint next_log = SystemRuntime().Now() + kStartupLogPeriod;
  for (;;) {
    node->ReloadCertificates();
    VECTRON_RETURN_IF_ERROR(node->LogStatus());
    const Status status = node->PollStartup();
    if (status.ok()) return true;
    const Reason reason = ReasonOf(status);
    if (reason == Reason::kCorruption || reason == Reason::kIncompatibleFormat) return status;
    // The placement driver has permanently rejected this node, for example because the node's data
    // directory mixes files from two nodes.
    if (reason == Reason::kInvalidArgument) return RejectedByCluster(status);
    if (SystemRuntime().Now() >= next_log) {
      VECTRON_LOG_INFO("still starting: {}", std::string(status.message()));
      next_log += kStartupLogPeriod;
    }
    if (signals->Wait(kPoll) != 0) return false;
  }
}

// Runs the node's periodic maintenance until a stop signal arrives, and returns the signal number.
// Returns 0 if the Raft log has failed. Fails if the cluster no longer accepts this node.
StatusOr<int> RunUntilSignal(server::Node* node, const server::DataDir* dir, StopSignals* signals) {
  constexpr std::chrono::milliseconds kReadyPollPeriod{1000};
  constexpr std::chrono::milliseconds kUnreadyPollPeriod{200};
  constexpr std::chrono::seconds kLogPeriod{5};
  bool is_banner_printed = false;
  TimePoint next_log;
  for (;;) {
    node->ReloadCertificates();
    if (!node->LogStatus().ok()) return 0;
    const Status status = node->RunMaintenance();
    if (!status.ok()) return RejectedByCluster(status);
    const Status ready = node->UpdateReadiness();
    if (ready.ok() && !std::exchange(is_banner_printed, true)) PrintReadyBanner(*node, dir);
    if (!ready.ok() && SystemRuntime().Now() >= next_log) {
      VECTRON_LOG_INFO("not ready: {}", std::string(ready.message()));
      next_log = SystemRuntime().Now() + kLogPeriod;
    }
    const int signal = signals->Wait(ready.ok() ? kReadyPollPeriod : kUnreadyPollPeriod);
    if (signal != 0) return signal;
  }
}

// A standalone node is the entire cluster, so it needs every role (gateway, worker and placement).
Status CheckRoles(const server::ServeConfig& config) {
  if (config.roles == cluster::Roles() || !config.peers.empty() || !config.join.empty() ||
      server::HasIdentity(config.data_dir)) {
    return OkStatus();
  }
  return InvalidArgument(
      "--roles: a node started without --peers or --join must have all three roles");
}

struct StartedNode {
  std::unique_ptr<server::Node> node;
  bool is_interrupted = false;  // whether a signal interrupted startup
};

// Brings a node to the point where it can serve. `dir` may be null for a stateless gateway.
StatusOr<StartedNode> StartNode(const server::ServeConfig& config, server::DataDir* dir,
                                StopSignals* signals) {
  for (;;) {
    VECTRON_ASSIGN_OR_RETURN(auto node, server::Node::Listen(&SystemRuntime(), config, dir));
    const auto write_ports = [&] {
      return dir == nullptr ? OkStatus() : dir->WritePortsFile(PortsJson(*node));
    };
    Status ports = write_ports();
    if (!ports.ok() && ReasonOf(ports) != Reason::kDiskFull) return ports;
    VECTRON_ASSIGN_OR_RETURN(const bool joined, WaitJoined(node.get(), signals));
    if (!joined) return StartedNode{std::move(node), true};
    if (const Status member = node->CheckStillMember(); !member.ok())
      return RejectedByCluster(member);
    VECTRON_ASSIGN_OR_RETURN(const bool opened, WaitLogOpened(node.get(), signals));
    if (!opened) return StartedNode{std::move(node), true};
    VECTRON_RETURN_IF_ERROR(node->Open());
    if (!ports.ok()) ports = write_ports();  // Open may have freed disk space
    if (!ports.ok()) VECTRON_LOG_WARN("{}", std::string(ports.message()));
    const StatusOr<bool> started = WaitStarted(node.get(), signals);
    if (started.ok()) return StartedNode{std::move(node), !*started};
    if (!config.rejoin || dir == nullptr || !node->IsDecommissioned()) return started.status();
    VECTRON_LOG_INFO("node {} was decommissioned; joining as a new node",
                     node->identity().node.value());
    node->Stop(std::chrono::milliseconds::zero());
    node.reset();
    VECTRON_RETURN_IF_ERROR(dir->Erase());
  }
}

// Runs the node once. Returns true if it must be started again because its Raft log has failed.
StatusOr<bool> RunNode(const server::ServeConfig& config, server::DataDir* dir,
                       StopSignals* signals) {
  VECTRON_ASSIGN_OR_RETURN(const StartedNode started, StartNode(config, dir, signals));
  server::Node* const node = started.node.get();
  Status exit_status = OkStatus();
  if (!started.is_interrupted) {
    node->Serve();
    for (const std::string& gap : server::SecurityGaps(config)) {
      VECTRON_LOG_WARN("--insecure: listening on {}", gap);
    }
    const StatusOr<int> signal = RunUntilSignal(node, dir, signals);
    if (signal.ok() && *signal == 0) {
      VECTRON_LOG_ERROR("{}; restarting the node to recover its Raft log from the disk",
                        std::string(node->LogStatus().message()));
      node->AnnounceShutdown();
      node->Stop(std::chrono::milliseconds::zero());
      return true;
    }
    exit_status = signal.status();
    const char* reason = "the cluster no longer accepts this node";
    if (signal.ok()) reason = *signal == SIGINT ? "SIGINT" : "SIGTERM";
    fmt::print("Stopping ({}); send another signal to exit immediately.\n", reason);
    std::fflush(stdout);
  }
  signals->ExitOnNextSignal();
  if (!started.is_interrupted) {
    node->AnnounceShutdown();
    SystemRuntime().SleepFor(std::chrono::seconds(config.shutdown_delay_seconds));
  }
  node->Stop(std::chrono::seconds(config.drain_seconds));
  fmt::print("Stopped.\n");
  VECTRON_RETURN_IF_ERROR(exit_status);
  return false;
}

// Runs the node until it is stopped by a signal.
Status Serve(const server::ServeConfig& config) {
  VECTRON_RETURN_IF_ERROR(CheckRoles(config));
  server::SetUpProcess();
  StopSignals signals;
  if (config.realtime_priority) {
    const Status enabled = EnableRealtimePriority();
    if (!enabled.ok()) return Annotate(enabled, "--realtime-priority");
  }
  // A stateless gateway (a node that only routes requests) opens a data directory only if
  // --data-dir is set. It writes its pid and listen addresses to ports.json there.
  std::unique_ptr<server::DataDir> dir;
  if (!server::IsStatelessGateway(config) || config.data_dir != server::ServeConfig().data_dir) {
    VECTRON_ASSIGN_OR_RETURN(
        dir, server::DataDir::Open(config.data_dir, config.cluster_version_max > 1
                                                        ? server::DataDir::Upgrade::kAllowed
                                                        : server::DataDir::Upgrade::kRefused));
  }
  for (;;) {
    const StatusOr<bool> must_restart = RunNode(config, dir.get(), &signals);
    if (ReasonOf(must_restart.status()) == Reason::kCorruption) {
      return Corruption(
          fmt::format("{}. To keep what is intact, run `vectron admin salvage --data-dir {}`",
                      std::string(must_restart.status().message()), config.data_dir));
    }
    if (!must_restart.value_or(false)) return must_restart.status();
  }
}

}  // namespace

void AddServeCommand(CLI::App* app, int* exit_code) {
  CLI::App* serve = app->add_subcommand("serve", "Run a database node");
  auto flags = std::make_shared<ServeFlags>();
  serve
      ->add_option(
          "--config", flags->config_path,
          "YAML configuration file; its keys are the flag names below without the leading dashes")
      ->type_name("FILE");
  const server::ServeConfig defaults;
  for (const server::Setting& setting : server::ServeSettings()) {
    const std::string name(setting.name);
    if (setting.value_name.empty()) {
      serve
          ->add_flag_callback(
              "--" + name, [flags, name] { flags->values[name] = {"true"}; },
              std::string(setting.help))
          ->group(std::string(setting.topic));
      continue;
    }
    CLI::Option* option = serve->add_option_function<std::vector<std::string>>(
        "--" + name,
        [flags, name](const std::vector<std::string>& values) { flags->values[name] = values; },
        std::string(setting.help));
    option->type_name(std::string(setting.value_name))->expected(1);
    option->group(std::string(setting.topic));
    // For a single-valued flag the last occurrence wins, so users can override a wrapper script.
    setting.repeatable ? option->take_all() : option->take_last();
    if (std::string default_text = setting.show(defaults); !default_text.empty())
      option->default_str(default_text);
  }
  serve->footer(
      "Each setting can also be given as an environment variable (--data-dir as VECTRON_DATA_DIR) "
      "or in\nthe --config file. Flags override environment variables, which override the "
      "file.\nBYTES values accept the suffixes KiB, MiB and GiB.\nSIGTERM or SIGINT shuts the node "
      "down gracefully.");
  serve->callback([flags, exit_code] {
    const auto config = LoadConfig(*flags);
    const Status status = config.ok() ? Serve(*config) : config.status();
    *exit_code = status.ok() ? kExitOk : ReportError(status);
  });
}

}  // namespace vectron::cli
