#include "server/config.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <limits>

#include "backup/object_store.h"
#include "base/test_config.h"
#include "model/shard_file.h"
#include "placement/labels.h"
#include "server/access_settings.h"
#include "server/embedding_settings.h"
#include "server/web_origin.h"

namespace vectron::server {
namespace {

StatusOr<uint64_t> ParseInteger(std::string_view text, uint64_t low, uint64_t high) {
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error == std::errc::invalid_argument || end != text.data() + text.size()) {
    return InvalidArgument(fmt::format("'{}' is not a non-negative integer", text));
  }
  if (error != std::errc() || value < low || value > high) {
    return InvalidArgument(
        fmt::format("{} is out of range; must be between {} and {}", text, low, high));
  }
  return value;
}

// Parses a byte count with an optional KiB, MiB or GiB suffix.
StatusOr<uint64_t> ParseBytes(std::string_view text, uint64_t low, uint64_t high) {
  int shift = 0;
  for (const auto& [suffix, bits] :
       {std::pair<std::string_view, int>{"KiB", 10}, {"MiB", 20}, {"GiB", 30}}) {
    if (text.size() > suffix.size() && text.substr(text.size() - suffix.size()) == suffix) {
      text.remove_suffix(suffix.size());
      shift = bits;
    }
  }
  VECTRON_ASSIGN_OR_RETURN(const uint64_t value,
                           ParseInteger(text, 0, std::numeric_limits<uint64_t>::max() >> shift));
  const uint64_t bytes = value << shift;
  if (bytes < low || bytes > high) {
    return InvalidArgument(
        fmt::format("{} bytes is out of range; must be between {} and {}", bytes, low, high));
  }
  return bytes;
}

std::string ShowBytes(uint64_t bytes) {
  for (const auto& [suffix, bits] :
       {std::pair<std::string_view, int>{"GiB", 30}, {"MiB", 20}, {"KiB", 10}}) {
    if (bytes != 0 && bytes % (uint64_t{1} << bits) == 0) {
      return fmt::format("{}{}", bytes >> bits, suffix);
    }
  }
  return std::to_string(bytes);
}

// Splits a comma-separated list and trims the whitespace around each element.
std::vector<std::string> SplitCommas(std::string_view text) {
  const auto is_space = [](char c) { return c == ' ' || c == '\t'; };
  std::vector<std::string> parts;
  size_t begin = 0;
  while (begin <= text.size()) {
    const size_t end = std::min(text.find(',', begin), text.size());
    std::string_view part = text.substr(begin, end - begin);
    while (!part.empty() && is_space(part.front())) part.remove_prefix(1);
    while (!part.empty() && is_space(part.back())) part.remove_suffix(1);
    parts.emplace_back(part);
    begin = end + 1;
  }
  return parts;
}

Setting ListenSetting(std::string_view name, std::string_view help,
                      ListenAddress ServeConfig::* field) {
  return {.name = name,
          .value_name = "HOST:PORT",
          .help = help,
          .parse = [field](std::string_view value, ServeConfig* config) -> Status {
            VECTRON_ASSIGN_OR_RETURN(config->*field, ParseListenAddress(value));
            return OkStatus();
          },
          .show = [field](const ServeConfig& config) { return (config.*field).ToString(); }};
}

Setting IntegerSetting(std::string_view name, std::string_view help, int ServeConfig::* field,
                       int low, int high) {
  return {.name = name,
          .value_name = "N",
          .help = help,
          .parse = [=](std::string_view value, ServeConfig* config) -> Status {
            VECTRON_ASSIGN_OR_RETURN(
                const uint64_t count,
                ParseInteger(value, static_cast<uint64_t>(low), static_cast<uint64_t>(high)));
            config->*field = static_cast<int>(count);
            return OkStatus();
          },
          .show = [field](const ServeConfig& config) { return std::to_string(config.*field); }};
}

Setting BytesSetting(std::string_view name, std::string_view help, uint64_t ServeConfig::* field,
                     uint64_t low, uint64_t high) {
  return {.name = name,
          .value_name = "BYTES",
          .help = help,
          .parse = [=](std::string_view value, ServeConfig* config) -> Status {
            VECTRON_ASSIGN_OR_RETURN(config->*field, ParseBytes(value, low, high));
            return OkStatus();
          },
          .show = [field](const ServeConfig& config) { return ShowBytes(config.*field); }};
}

template <typename T>
Setting IntegerLimitSetting(std::string_view name, std::string_view help, T Limits::* field,
                            uint64_t high) {
  return {
      .name = name,
      .value_name = "N",
      .help = help,
      .parse = [=](std::string_view value, ServeConfig* config) -> Status {
        VECTRON_ASSIGN_OR_RETURN(const uint64_t count, ParseInteger(value, 1, high));
        config->limits.*field = static_cast<T>(count);
        return OkStatus();
      },
      .show = [field](const ServeConfig& config) { return std::to_string(config.limits.*field); }};
}

Setting ByteLimitSetting(std::string_view name, std::string_view help, size_t Limits::* field,
                         uint64_t low, uint64_t high) {
  return {.name = name,
          .value_name = "BYTES",
          .help = help,
          .parse = [=](std::string_view value, ServeConfig* config) -> Status {
            VECTRON_ASSIGN_OR_RETURN(config->limits.*field, ParseBytes(value, low, high));
            return OkStatus();
          },
          .show = [field](const ServeConfig& config) { return ShowBytes(config.limits.*field); }};
}

Setting AddressListSetting(std::string_view name, std::string_view help,
                           std::vector<std::string> ServeConfig::* field) {
  return {.name = name,
          .value_name = "HOST:PORT,...",
          .help = help,
          .repeatable = true,
          .parse = [field](std::string_view value, ServeConfig* config) -> Status {
            for (const std::string& part : SplitCommas(value)) {
              VECTRON_ASSIGN_OR_RETURN(const ListenAddress address, ParseListenAddress(part));
              if (address.port == 0) return InvalidArgument(fmt::format("'{}' has no port", part));
              (config->*field).push_back(address.ToString());
            }
            return OkStatus();
          },
          .show =
              [field](const ServeConfig& config) {
                return fmt::format("{}", fmt::join(config.*field, ","));
              }};
}

Status ParseLostNodes(std::string_view value, ServeConfig* config) {
  for (const std::string& part : SplitCommas(value)) {
    VECTRON_ASSIGN_OR_RETURN(const uint64_t node,
                             ParseInteger(part, 1, std::numeric_limits<uint64_t>::max()));
    config->lost_nodes.push_back(NodeId(node));
  }
  return OkStatus();
}

constexpr std::pair<std::string_view, bool cluster::Roles::*> kRoles[] = {
    {"placement", &cluster::Roles::placement},
    {"worker", &cluster::Roles::worker},
    {"gateway", &cluster::Roles::gateway}};

Status ParseRoles(std::string_view value, ServeConfig* config) {
  config->roles = {false, false, false};
  for (const std::string& role : SplitCommas(value)) {
    const auto* found = std::find_if(std::begin(kRoles), std::end(kRoles),
                                     [&](const auto& entry) { return entry.first == role; });
    if (found == std::end(kRoles)) {
      return InvalidArgument(fmt::format("'{}' is not one of placement, worker, gateway", role));
    }
    config->roles.*found->second = true;
  }
  return OkStatus();
}

std::string ShowRoles(const ServeConfig& config) {
  std::vector<std::string_view> roles;
  for (const auto& [name, field] : kRoles) {
    if (config.roles.*field) roles.push_back(name);
  }
  return fmt::format("{}", fmt::join(roles, ","));
}

Status ParseInternalListen(std::string_view value, ServeConfig* config) {
  VECTRON_ASSIGN_OR_RETURN(config->internal_listen, ParseListenAddress(value));
  config->internal_listen_required = true;
  return OkStatus();
}

Setting BoolSetting(std::string_view name, std::string_view help, bool ServeConfig::* field) {
  return {.name = name,
          .value_name = "",
          .help = help,
          .parse = [field](std::string_view value, ServeConfig* config) -> Status {
            if (value != "true" && value != "false") {
              return InvalidArgument(fmt::format("'{}' is not true or false", value));
            }
            config->*field = value == "true";
            return OkStatus();
          },
          .show = [](const ServeConfig&) { return std::string(); }};
}

Status ParseLabel(std::string_view value, ServeConfig* config) {
  const size_t equals = value.find('=');
  if (equals == std::string_view::npos || equals == 0) {
    return InvalidArgument(fmt::format("'{}' is not KEY=VALUE", value));
  }
  config->labels.emplace_back(value.substr(0, equals), value.substr(equals + 1));
  return placement::ValidateLabels(config->labels);
}

std::string ShowLabels(const ServeConfig& config) {
  std::string text;
  for (const auto& [key, value] : config.labels) {
    text += fmt::format("{}{}={}", text.empty() ? "" : ",", key, value);
  }
  return text;
}

Status ParseBackupTarget(std::string_view value, ServeConfig* config) {
  for (const std::string& target : SplitCommas(value)) {
    const size_t equals = target.find('=');
    const std::string name = target.substr(0, equals);
    if (equals == std::string::npos || !IsPortableFileName(name)) {
      return InvalidArgument("must be NAME=URL, with a name of letters, digits, '.', '_' or '-'");
    }
    const std::string url = target.substr(equals + 1);
    VECTRON_RETURN_IF_ERROR(Annotate(backup::ValidateObjectStoreUrl(url), name));
    if (!config->backup_targets.emplace(name, url).second) {
      return InvalidArgument(fmt::format("target '{}' is defined twice", name));
    }
  }
  return OkStatus();
}

std::string ShowBackupTargets(const ServeConfig& config) {
  std::string text;
  for (const auto& [name, url] : config.backup_targets) {
    text += fmt::format("{}{}={}", text.empty() ? "" : ",", name, url);
  }
  return text;
}

Status ParseCorsOrigin(std::string_view value, ServeConfig* config) {
  std::vector<std::string>& origins = config->cors_origins;
  if (!origins.empty() && (value == "*" || origins.front() == "*")) {
    return InvalidArgument("'*' allows all origins and cannot be combined with other origins");
  }
  if (value == "*") {
    origins.emplace_back(value);
    return OkStatus();
  }
  VECTRON_ASSIGN_OR_RETURN(origins.emplace_back(), NormalizeWebOrigin(value));
  return OkStatus();
}

Status ParseMovedFrom(std::string_view value, ServeConfig* config) {
  VECTRON_ASSIGN_OR_RETURN(const ListenAddress address, ParseListenAddress(value));
  config->moved_from = address.ToString();
  return OkStatus();
}

Status ParseCopyName(std::string_view value, ServeConfig* config) {
  constexpr size_t kNameBytesMax = 64;
  const auto is_allowed = [](unsigned char c) { return absl::ascii_isalnum(c) || c == '-'; };
  if (value.empty() || value.size() > kNameBytesMax ||
      !std::all_of(value.begin(), value.end(), is_allowed)) {
    return InvalidArgument(
        fmt::format("'{}' must have 1 to {} letters, digits or hyphens", value, kNameBytesMax));
  }
  config->copy_name = value;
  return OkStatus();
}

std::vector<Setting> GeneralSettings() {
  return {
      {.name = "data-dir",
       .value_name = "DIR",
       .help = "directory for this node's data; created if it does not exist",
       .parse = [](std::string_view value, ServeConfig* config) -> Status {
         if (value.empty()) return InvalidArgument("must not be empty");
         config->data_dir = value;
         return OkStatus();
       },
       .show = [](const ServeConfig& config) { return config.data_dir; }},
      ListenSetting(
          "http-listen",
          "address to listen on for the REST API, metrics and health checks; port 0 picks a "
          "free port",
          &ServeConfig::http_listen),
      ListenSetting("grpc-listen",
                    "address to listen on for the gRPC API; port 0 picks a free port",
                    &ServeConfig::grpc_listen),
      {.name = "cors-origin",
       .value_name = "ORIGIN",
       .help = "origin allowed to call the REST API from a browser (CORS), e.g. "
               "https://app.example, or * for all origins; may be repeated",
       .repeatable = true,
       .parse = ParseCorsOrigin,
       .show =
           [](const ServeConfig& config) {
             return fmt::format("{}", fmt::join(config.cors_origins, ","));
           }},
      IntegerSetting("drain-seconds",
                     "maximum number of seconds to wait for in-flight requests during shutdown",
                     &ServeConfig::drain_seconds, 0, 3600),
      IntegerSetting(
          "shutdown-delay-seconds",
          "number of seconds to keep serving after SIGTERM while reporting not ready, so that "
          "load balancers can remove the node",
          &ServeConfig::shutdown_delay_seconds, 0, 3600),
  };
}

Status ParseOtlpEndpoint(std::string_view value, ServeConfig* config) {
  while (value.ends_with('/')) value.remove_suffix(1);
  if (!value.starts_with("http://") && !value.starts_with("https://"))
    return InvalidArgument("must be a URL that starts with http:// or https://");
  if (value.ends_with("/v1/traces")) return InvalidArgument("must not include /v1/traces");
  config->otlp_endpoint = value;
  return OkStatus();
}

Status ParseTraceSampleRatio(std::string_view value, ServeConfig* config) {
  double& ratio = config->trace_sample_ratio;
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), ratio);
  if (error == std::errc() && end == value.data() + value.size() && ratio >= 0 && ratio <= 1)
    return OkStatus();
  return InvalidArgument(fmt::format("'{}' is not a number from 0 to 1", value));
}

std::vector<Setting> ObservabilitySettings() {
  return {
      {.name = "log-level",
       .value_name = "LEVEL",
       .help = "minimum severity to log: trace, debug, info, warn, error or off",
       .parse = [](std::string_view value, ServeConfig* config) -> Status {
         for (std::string_view level : {"trace", "debug", "info", "warn", "error", "off"}) {
           if (value != level) continue;
           config->log_level = value;
           return OkStatus();
         }
         return InvalidArgument(
             fmt::format("'{}' is not one of trace, debug, info, warn, error, off", value));
       },
       .show = [](const ServeConfig& config) { return config.log_level; }},
      {.name = "log-format",
       .value_name = "FORMAT",
       .help = "text, or json for one JSON object per line",
       .parse = [](std::string_view value, ServeConfig* config) -> Status {
         if (value != "text" && value != "json")
           return InvalidArgument(fmt::format("'{}' is not text or json", value));
         config->logs_json = value == "json";
         return OkStatus();
       },
       .show = [](const ServeConfig& config) { return config.logs_json ? "json" : "text"; }},
      IntegerSetting("slow-request-ms",
                     "a request on points that takes at least this many milliseconds is logged "
                     "with its stages",
                     &ServeConfig::slow_request_ms, 0, 3'600'000),
      {.name = "otlp-endpoint",
       .value_name = "URL",
       .help = "OpenTelemetry collector that receives traces over OTLP/HTTP, e.g. "
               "http://localhost:4318",
       .parse = ParseOtlpEndpoint,
       .show = [](const ServeConfig& config) { return config.otlp_endpoint; }},
      {.name = "trace-sample-ratio",
       .value_name = "RATIO",
       .help = "share of the requests without a traceparent header that are traced, from 0 to 1; "
               "slow ones always are",
       .parse = ParseTraceSampleRatio,
       .show = [](const ServeConfig& config) { return fmt::to_string(config.trace_sample_ratio); }},
      IntegerSetting("recall-cpu-percent",
                     "percentage of one core that may be used to measure recall, by repeating a "
                     "sample of searches exactly; 0 turns this off",
                     &ServeConfig::recall_cpu_percent, 0, 100),
  };
}

std::vector<Setting> ClusterSettings() {
  return {
      {.name = "internal-listen",
       .value_name = "HOST:PORT",
       .help = "address to listen on for traffic from other nodes of the cluster; a node without "
               "peers opens this port only if the setting is given",
       .parse = ParseInternalListen,
       .show = [](const ServeConfig& config) { return config.internal_listen.ToString(); }},
      {.name = "advertise",
       .value_name = "HOST:PORT",
       .help = "internal address that other nodes use to reach this node; defaults to "
               "--internal-listen",
       .parse = [](std::string_view value, ServeConfig* config) -> Status {
         VECTRON_ASSIGN_OR_RETURN(config->advertise, ParseListenAddress(value));
         return config->advertise.port != 0 ? OkStatus()
                                            : InvalidArgument("the port must not be 0");
       },
       .show = [](const ServeConfig&) { return std::string(); }},
      AddressListSetting(
          "peers",
          "internal addresses of the initial members of a new cluster; use the same list on "
          "every node; a node that is not in the list joins the cluster instead",
          &ServeConfig::peers),
      AddressListSetting("join",
                         "internal addresses of one or more nodes of a running cluster to join",
                         &ServeConfig::join),
      AddressListSetting(
          "discovery",
          "addresses of load balancers in front of the nodes' internal ports; a starting "
          "node uses them to learn its peers' IP addresses before they appear in DNS",
          &ServeConfig::discovery),
      {.name = "roles",
       .value_name = "LIST",
       .help = "comma-separated roles of this node: placement (stores cluster metadata), worker "
               "(hosts shards), gateway (serves clients)",
       .parse = ParseRoles,
       .show = ShowRoles},
      {.name = "label",
       .value_name = "KEY=VALUE",
       .help = "failure domain of this node, e.g. zone=a; a shard's replicas are placed on nodes "
               "that share as few labels as possible; may be repeated",
       .repeatable = true,
       .parse = ParseLabel,
       .show = ShowLabels},
      IntegerSetting(
          "default-replication-factor",
          "replication factor for collections created without one; set the same value on every "
          "placement node; 0 uses 3 if the cluster has at least three workers, and 1 until it has",
          &ServeConfig::default_replication_factor, 0, kReplicationFactorMax),
      IntegerSetting(
          "undelete-seconds",
          "number of seconds for which a dropped collection can be undeleted; set the same "
          "value on every placement node; 0 deletes its data at once",
          &ServeConfig::undelete_seconds, 0, 365 * 86'400),
      IntegerSetting(
          "key-staleness-seconds-max",
          "maximum number of seconds that this node keeps accepting the API keys stored in the "
          "cluster while it cannot reach the placement driver; this bounds how long a revoked key "
          "can work; 0 means no limit",
          &ServeConfig::key_staleness_seconds_max, 0, 86'400),
      IntegerSetting(
          "cluster-version-max",
          "highest cluster version that this node supports; during an upgrade, set it to the "
          "cluster's version from before the upgrade to keep a rollback possible",
          &ServeConfig::cluster_version_max, kClusterVersionMin, NewestClusterVersion()),
  };
}

std::vector<Setting> RecoverySettings() {
  return {
      {.name = "backup-target",
       .value_name = "NAME=URL",
       .help = "named location for backups, an absolute path or an s3:// URL; its parameter "
               "key_file=PATH encrypts the backups; may be repeated; "
               "the target named 'default' is backups/ in --data-dir, unless it is redefined",
       .repeatable = true,
       .parse = ParseBackupTarget,
       .show = ShowBackupTargets},
      BytesSetting(
          "backup-bytes-per-second-max",
          "limit on the rate at which this node writes to and reads from backup targets, for "
          "backups and restores alike; 0 means no limit",
          &ServeConfig::backup_bytes_per_second_max, 0, uint64_t{1} << 40),
      BoolSetting(
          "allow-backup-urls",
          "let clients with global manage access give a path or URL in place of a backup "
          "target's name, and so use this node's files and S3 credentials; embedded mode sets it",
          &ServeConfig::allows_backup_urls),
      BoolSetting(
          "rejoin",
          "if this node was drained and removed from the cluster, erase its data directory and "
          "join as a new node; requires --peers or --join",
          &ServeConfig::rejoin),
      {.name = "moved-from",
       .value_name = "HOST:PORT",
       .help = "previous advertised address of this node; confirms that it has moved to a new "
               "address, and that its data directory is not a copy",
       .parse = ParseMovedFrom,
       .show = [](const ServeConfig& config) { return config.moved_from; }},
      {.name = "copy-name",
       .value_name = "NAME",
       .help = "makes a copied data directory part of a separate cluster with a new cluster id; "
               "use the same name on every node of the copy, and a new name for every copy",
       .parse = ParseCopyName,
       .show = [](const ServeConfig& config) { return config.copy_name; }},
      IntegerSetting(
          "recover-placement",
          "id of the surviving node from which to recover the placement group (the Raft group that "
          "stores cluster metadata) after it permanently lost its quorum; nodes with another id "
          "ignore this flag; requires --lost-nodes; 0 means no recovery",
          &ServeConfig::recover_placement, 0, std::numeric_limits<int>::max()),
      {.name = "lost-nodes",
       .value_name = "N,...",
       .help = "ids of all permanently lost nodes, which --recover-placement removes",
       .repeatable = true,
       .parse = ParseLostNodes,
       .show = [](const ServeConfig&) { return std::string(); }},
      BoolSetting(
          "accept-data-loss",
          "perform --recover-placement; without this flag, the node only reports what could be "
          "lost and exits",
          &ServeConfig::accept_data_loss),
  };
}

std::vector<Setting> ResourceSettings() {
  return {
      BytesSetting(
          "disk-reserve-bytes",
          "disk space to keep free; with less free space, writes that add data are rejected; "
          "below a quarter of this amount, deletions are also rejected, but collections can "
          "still be dropped",
          &ServeConfig::disk_reserve_bytes, 0, uint64_t{1} << 40),
      IntegerSetting(
          "compaction-delay-seconds-max",
          "start to erase deleted and overwritten data from a replica's files within this time, "
          "which may rewrite the replica; 0 waits until a fifth of it is garbage",
          &ServeConfig::compaction_delay_seconds_max, 0, 30 * 86'400),
      BytesSetting(
          "change-log-bytes",
          "how far a standby or another reader of the change feed may fall behind a shard "
          "before it must copy again; a change takes about 60 bytes, or the whole point if it "
          "is in an atomic batch; a shard that is followed keeps up to twice this much",
          &ServeConfig::change_log_bytes, 1 << 10, uint64_t{1} << 40),
      {.name = "memory-limit-bytes",
       .value_name = "BYTES",
       .help = "memory limit of the process; writes that add data are rejected as usage approaches "
               "it; auto uses the cgroup limit, or the physical memory if there is none",
       .parse = [](std::string_view value, ServeConfig* config) -> Status {
         config->memory_limit_bytes = 0;
         if (value == "auto") return OkStatus();
         VECTRON_ASSIGN_OR_RETURN(config->memory_limit_bytes,
                                  ParseBytes(value, 128 << 20, uint64_t{1} << 50));
         return OkStatus();
       },
       .show =
           [](const ServeConfig& config) {
             return config.memory_limit_bytes == 0 ? "auto" : ShowBytes(config.memory_limit_bytes);
           }},
      IntegerSetting("search-threads",
                     "number of threads that run searches; 0 uses one per CPU core",
                     &ServeConfig::search_threads, 0, 1024),
      IntegerSetting("index-threads",
                     "number of threads that build HNSW graphs; 0 uses one per CPU core",
                     &ServeConfig::index_threads, 0, 1024),
      BoolSetting("realtime-priority",
                  "use SCHED_FIFO for the threads that run Raft and send or receive its messages; "
                  "needs CAP_SYS_NICE or RLIMIT_RTPRIO",
                  &ServeConfig::realtime_priority),
  };
}

Setting PemFileSetting(std::string_view name, std::string_view help, TlsFiles ServeConfig::* files,
                       std::string TlsFiles::* field) {
  return {.name = name,
          .value_name = "FILE",
          .help = help,
          .parse = [=](std::string_view value, ServeConfig* config) -> Status {
            if (value.empty()) return InvalidArgument("must not be empty");
            (config->*files).*field = value;
            return OkStatus();
          },
          .show = [=](const ServeConfig& config) { return (config.*files).*field; }};
}

std::vector<Setting> TlsSettings() {
  return {
      PemFileSetting(
          "tls-cert",
          "PEM certificate chain that enables TLS for REST and gRPC; reloaded when it changes",
          &ServeConfig::client_tls, &TlsFiles::certificate),
      PemFileSetting("tls-key", "unencrypted PEM private key of --tls-cert",
                     &ServeConfig::client_tls, &TlsFiles::key),
      PemFileSetting(
          "node-cert",
          "PEM certificate chain that enables mutual TLS between nodes; must have the DNS name "
          "node.vectron.internal; reloaded when it changes",
          &ServeConfig::node_tls, &TlsFiles::certificate),
      PemFileSetting("node-key", "unencrypted PEM private key of --node-cert",
                     &ServeConfig::node_tls, &TlsFiles::key),
      PemFileSetting("node-ca-cert",
                     "PEM file of the CAs that sign node certificates; reloaded when it changes",
                     &ServeConfig::node_tls, &TlsFiles::ca_certificate),
      BoolSetting(
          "behind-tls-proxy",
          "allow plaintext REST and gRPC on non-loopback addresses, because a proxy terminates "
          "TLS; an API key is still required",
          &ServeConfig::behind_tls_proxy),
      BoolSetting(
          "insecure",
          "allow listening on non-loopback addresses without TLS, an API key or node certificates",
          &ServeConfig::insecure),
  };
}

std::vector<Setting> LimitSettings() {
  return {
      IntegerLimitSetting("batch-queries-max",
                          "maximum number of queries or write operations in one request",
                          &Limits::batch_queries_max, 65'536),
      ByteLimitSetting("payload-bytes-max", "maximum payload size of one point",
                       &Limits::payload_bytes_max, 1, 64 << 20),
      IntegerLimitSetting("payload-depth-max",
                          "maximum nesting depth of objects and arrays in a payload",
                          &Limits::payload_depth_max, kPayloadDepthMax),
      ByteLimitSetting("request-bytes-max", "maximum size of one request",
                       &Limits::request_bytes_max, 1 << 10, 64 << 20),
      ByteLimitSetting("response-bytes-max",
                       "maximum total size of the payloads and vectors in one response",
                       &Limits::response_bytes_max, 1 << 10, 1 << 30),
      IntegerLimitSetting("read-work-max",
                          "maximum number of work units that one read may consume; a unit is "
                          "roughly one nanosecond of CPU time",
                          &Limits::read_work_max, INT64_MAX),
      ByteLimitSetting("write-scan-bytes-max",
                       "maximum number of stored bytes that one write may scan on one shard; a "
                       "payload counts once for each condition that tests it",
                       &Limits::write_scan_bytes_max, 1 << 20, uint64_t{1} << 40),
      ByteLimitSetting("request-memory-bytes-max", "maximum working memory of one request",
                       &Limits::request_memory_bytes_max, 1 << 20, uint64_t{1} << 40),
      ByteLimitSetting("total-request-memory-bytes-max",
                       "maximum total working memory of all in-flight requests",
                       &Limits::total_request_memory_bytes_max, 2 << 20, uint64_t{1} << 40),
      IntegerLimitSetting(
          "connections-max",
          "maximum number of open client connections, counted separately for REST and gRPC",
          &Limits::connections_max, 1'000'000),
  };
}

const Setting* FindSetting(std::string_view name) {
  for (const Setting& setting : ServeSettings()) {
    if (setting.name == name) return &setting;
  }
  return nullptr;
}

StatusOr<std::vector<std::string>> ParseYamlValues(const Setting& setting, const YAML::Node& node) {
  std::vector<std::string> values;
  if (node.IsScalar() && (!setting.repeatable || setting.takes_yaml)) {
    values.push_back(node.Scalar());
  } else if (setting.takes_yaml && !node.IsNull()) {
    YAML::Emitter text;
    text.SetStringFormat(YAML::DoubleQuoted);
    YAML::Node flow = YAML::Clone(node);
    flow.SetStyle(YAML::EmitterStyle::Flow);
    values.emplace_back((text << flow).c_str());
  } else if (node.IsScalar()) {
    values = SplitCommas(node.Scalar());
  } else if (node.IsSequence() && setting.repeatable) {
    for (const YAML::Node& item : node) {
      if (!item.IsScalar()) return InvalidArgument("every item must be a single value");
      values.push_back(item.Scalar());
    }
  } else {
    return InvalidArgument(setting.repeatable ? "must be a value or a list of values"
                                              : "must be a single value");
  }
  return values;
}

// For a Service called NAME, Kubernetes sets NAME_SERVICE_HOST, NAME_SERVICE_PORT* and NAME_PORT*.
bool IsKubernetesServiceVariable(const std::string& name,
                                 const StringMap<std::string>& environment) {
  for (const char* suffix : {"_SERVICE_", "_PORT"}) {
    for (size_t at = name.find(suffix); at != std::string::npos; at = name.find(suffix, at + 1)) {
      if (environment.contains(name.substr(0, at) + "_SERVICE_HOST")) return true;
    }
  }
  return false;
}

StatusOr<SettingValues> ReadMapping(const std::string& path, const YAML::Node& root) {
  SettingValues values;
  if (root.IsNull()) return values;
  if (!root.IsMap()) return InvalidArgument(fmt::format("{}: must be a mapping of settings", path));
  for (const auto& item : root) {
    const std::string key = item.first.IsScalar() ? item.first.Scalar() : std::string();
    const std::string location = fmt::format("{}:{}", path, item.first.Mark().line + 1);
    const Setting* setting = FindSetting(key);
    if (setting == nullptr) {
      return InvalidArgument(fmt::format("{}: unknown setting '{}'", location, key));
    }
    auto value = ParseYamlValues(*setting, item.second);
    if (!value.ok()) return Annotate(value.status(), fmt::format("{}: {}", location, key));
    if (!values.emplace(key, *std::move(value)).second) {
      return InvalidArgument(fmt::format("{}: {} is set more than once", location, key));
    }
  }
  return values;
}

}  // namespace

std::string ListenAddress::ToString() const {
  const bool brackets = host.contains(':');
  return fmt::format(fmt::runtime(brackets ? "[{}]:{}" : "{}:{}"), host, port);
}

StatusOr<ListenAddress> ParseListenAddress(std::string_view text) {
  const size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) {
    return InvalidArgument(fmt::format("'{}' is not HOST:PORT", text));
  }
  std::string_view host = text.substr(0, colon);
  if (host.size() >= 2 && host.front() == '[' && host.back() == ']') {
    host = host.substr(1, host.size() - 2);
  } else if (host.contains(':')) {
    return InvalidArgument(fmt::format("'{}': an IPv6 host needs brackets, [HOST]:PORT", text));
  }
  if (host.empty()) {
    return InvalidArgument(fmt::format("'{}' has no host; use 0.0.0.0 for all interfaces", text));
  }
  const auto port = ParseInteger(text.substr(colon + 1), 0, 65'535);
  if (!port.ok()) return Annotate(port.status(), fmt::format("'{}': port", text));
  return ListenAddress{std::string(host), static_cast<uint16_t>(*port)};
}

bool IsLoopback(const std::string& host) {
  const bool is_number = host.find_first_not_of("0123456789.") == std::string::npos;
  return host == "localhost" || host == "::1" || (is_number && host.starts_with("127."));
}

std::vector<std::string> SecurityGaps(const ServeConfig& config) {
  std::vector<std::string> gaps;
  const auto require = [&](const ListenAddress& address, bool is_met, std::string_view what) {
    if (is_met || IsLoopback(address.host)) return;
    gaps.push_back(fmt::format("the non-loopback address {} without {}", address.ToString(), what));
  };
  for (const ListenAddress& address : {config.http_listen, config.grpc_listen}) {
    require(address, config.client_tls.is_set() || config.behind_tls_proxy,
            "TLS (--tls-cert and --tls-key, or --behind-tls-proxy)");
    require(address, config.has_api_key(), "authentication (--api-key)");
  }
  require(config.internal_listen, config.node_tls.is_set(),
          "mutual TLS (--node-cert, --node-key and --node-ca-cert)");
  if (config.internal_listen_required && !config.node_tls.is_set() && config.api_key.empty() &&
      config.has_api_key()) {
    gaps.emplace_back("the internal port with neither mutual TLS nor --api-key");
  }
  return gaps;
}

std::span<const Setting> ServeSettings() {
  static const std::vector<Setting> settings = [] {
    std::vector<Setting> all;
    const auto add = [&all](std::string_view topic, std::vector<Setting> group) {
      for (Setting& setting : group) all.emplace_back(std::move(setting)).topic = topic;
    };
    add("General", GeneralSettings());
    add("Observability", ObservabilitySettings());
    add("Text embedding and reranking", EmbeddingSettings());
    add("Access control", AccessSettings());
    add("TLS", TlsSettings());
    add("Cluster", ClusterSettings());
    add("Backup and recovery", RecoverySettings());
    add("Disk, memory and CPU", ResourceSettings());
    add("Request limits", LimitSettings());
    return all;
  }();
  return settings;
}

int NewestClusterVersion() {
  return kClusterVersionMax + (std::getenv("VECTRON_TEST_NEXT_RELEASE") != nullptr ? 1 : 0);
}

std::string EnvironmentVariableName(std::string_view setting) {
  std::string name = "VECTRON_";
  for (char c : setting) name += c == '-' ? '_' : static_cast<char>(c >= 'a' ? c - 'a' + 'A' : c);
  return name;
}

StatusOr<SettingValues> ReadConfigFile(const std::string& path) {
  try {
    return ReadMapping(path, YAML::LoadFile(path));
  } catch (const YAML::BadFile&) {
    return InvalidArgument(fmt::format("{}: cannot read the configuration file", path));
  } catch (const YAML::Exception& error) {
    return InvalidArgument(fmt::format("{}:{}: {}", path, error.mark.line + 1, error.msg));
  }
}

EnvironmentSettings ReadEnvironment(const StringMap<std::string>& environment) {
  EnvironmentSettings result;
  // All but VECTRON_CONFIG belong to the client commands and tools, which often share the server's
  // environment.
  StringSet known_names = {"VECTRON_CONFIG", "VECTRON_URL",     "VECTRON_GRPC",
                           "VECTRON_BINARY", "VECTRON_CA_CERT", "VECTRON_TLS_SERVER_NAME"};
  known_names.insert(kTestConfigVariable);
  for (const Setting& setting : ServeSettings()) {
    const std::string name = EnvironmentVariableName(setting.name);
    known_names.insert(name);
    const auto found = environment.find(name);
    if (found == environment.end()) continue;
    result.values[setting.name] = setting.repeatable && !setting.takes_yaml
                                      ? SplitCommas(found->second)
                                      : std::vector<std::string>{found->second};
  }
  for (const auto& [name, value] : environment) {
    if (!name.starts_with("VECTRON_") || known_names.contains(name)) continue;
    if (!IsKubernetesServiceVariable(name, environment)) result.unknown.push_back(name);
  }
  std::sort(result.unknown.begin(), result.unknown.end());
  return result;
}

namespace {

// Rejects a wildcard as the advertised address, because other nodes cannot connect to it.
Status CheckAdvertised(const ServeConfig& config) {
  if (!config.internal_listen_required) return OkStatus();
  const ListenAddress& address = config.advertised();
  if (!address.is_wildcard()) return OkStatus();
  return InvalidArgument(
      fmt::format("other nodes cannot connect to the wildcard address {}: set --advertise to a "
                  "HOST:PORT at which they can reach this node",
                  address.ToString()));
}

Status CheckSecurity(const ServeConfig& config) {
  if (config.client_tls.is_set() == config.client_tls.key.empty()) {
    return InvalidArgument("--tls-cert and --tls-key must be set together");
  }
  const TlsFiles& node = config.node_tls;
  if (node.is_set() == node.key.empty() || node.is_set() == node.ca_certificate.empty()) {
    return InvalidArgument("--node-cert, --node-key and --node-ca-cert must be set together");
  }
  const std::vector<std::string> gaps = SecurityGaps(config);
  if (config.insecure || gaps.empty()) return OkStatus();
  return InvalidArgument(
      fmt::format("refusing to listen on {}: set these flags (`vectron cert` creates "
                  "certificates), or pass --insecure to allow it",
                  fmt::join(gaps, ", and on ")));
}

// Validates the constraints that involve more than one setting.
Status CheckCombinedSettings(ServeConfig* config) {
  std::vector<std::string>& peers = config->peers;
  std::sort(peers.begin(), peers.end());
  if (std::adjacent_find(peers.begin(), peers.end()) != peers.end()) {
    return InvalidArgument("--peers lists an address twice");
  }
  if (!peers.empty() && !config->join.empty()) {
    return InvalidArgument(
        "--peers and --join are mutually exclusive: use --peers to bootstrap a cluster, or --join "
        "to join a running one");
  }
  const std::string self = config->advertised().ToString();
  // A node that is not listed in --peers treats the list as --join. This lets all pods of a
  // Kubernetes StatefulSet share one command line, including pods that are added later.
  if (!peers.empty() && !std::binary_search(peers.begin(), peers.end(), self)) {
    const bool is_stateful = config->roles.placement || config->roles.worker;
    if (is_stateful && !config->internal_listen_required && config->advertise.port == 0) {
      return InvalidArgument(
          fmt::format("this node's default address {} is not among --peers ({}): set "
                      "--internal-listen or --advertise",
                      self, fmt::join(peers, ",")));
    }
    config->join.swap(peers);
  }
  if (!config->join.empty() || !peers.empty() || config->advertise.port != 0) {
    config->internal_listen_required = true;
  }
  if (config->rejoin && config->join.empty() && peers.empty()) {
    return InvalidArgument("--rejoin needs --peers or --join");
  }
  if ((config->recover_placement == 0) != config->lost_nodes.empty()) {
    return InvalidArgument("--recover-placement and --lost-nodes must be given together");
  }
  if (config->roles == cluster::Roles{false, false, false}) {
    return InvalidArgument("--roles must include at least one role");
  }
  VECTRON_RETURN_IF_ERROR(CheckSecurity(*config));
  return CheckAdvertised(*config);
}

}  // namespace

StatusOr<ServeConfig> ResolveConfig(const SettingValues& flags, const SettingValues& environment,
                                    const SettingValues& file, std::string_view file_path) {
  ServeConfig config;
  for (const Setting& setting : ServeSettings()) {
    const std::vector<std::string>* values = nullptr;
    std::string source;
    if (const auto flag = flags.find(setting.name); flag != flags.end()) {
      values = &flag->second;
      source = fmt::format("--{}", setting.name);
    } else if (const auto variable = environment.find(setting.name);
               variable != environment.end()) {
      values = &variable->second;
      source = EnvironmentVariableName(setting.name);
    } else if (const auto entry = file.find(setting.name); entry != file.end()) {
      values = &entry->second;
      source = fmt::format("{}: {}", file_path, setting.name);
    } else {
      continue;
    }
    for (const std::string& value : *values) {
      const Status status = setting.parse(value, &config);
      if (!status.ok()) return Annotate(status, source);
    }
  }
  VECTRON_RETURN_IF_ERROR(CheckCombinedSettings(&config));
  return config;
}

}  // namespace vectron::server
