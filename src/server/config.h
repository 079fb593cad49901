#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/string_map.h"
#include "cluster/placement_api.h"
#include "embedding/model_config.h"
#include "model/limits.h"

namespace vectron::server {

struct ListenAddress {
  std::string host;
  uint16_t port = 0;  // 0 lets the system choose

  // HOST:PORT, with brackets around an IPv6 host.
  std::string ToString() const;
  bool is_wildcard() const { return host == "0.0.0.0" || host == "::"; }
  bool operator==(const ListenAddress&) const = default;
};

// Returns INVALID_ARGUMENT unless `text` is HOST:PORT or [IPV6]:PORT.
StatusOr<ListenAddress> ParseListenAddress(std::string_view text);

// The paths of PEM files.
struct TlsFiles {
  std::string certificate;
  std::string key;
  std::string ca_certificate;  // only for mutual TLS

  bool is_set() const { return !certificate.empty(); }
};

// Returns kClusterVersionMax. If VECTRON_TEST_NEXT_RELEASE is set in the environment, returns one
// more, so that tests can upgrade a cluster without a second binary.
int NewestClusterVersion();

// The configuration of `vectron serve`.
struct ServeConfig {
  std::string data_dir = "./vectron-data";
  ListenAddress http_listen{"127.0.0.1", 6333};
  ListenAddress grpc_listen{"127.0.0.1", 6334};
  // The address for node-to-node traffic. A node without peers opens it only if
  // internal_listen_required is true, which means that a setting asks for a cluster.
  ListenAddress internal_listen{"127.0.0.1", 6335};
  bool internal_listen_required = false;
  // The address at which other nodes reach internal_listen. If the port is 0, this is unset, and
  // internal_listen is advertised instead.
  ListenAddress advertise;
  std::vector<std::string> peers;      // initial members including this node, sorted
  std::vector<std::string> join;       // nodes of a running cluster
  std::vector<std::string> discovery;  // load balancers in front of the internal ports
  bool rejoin = false;                 // a drained and removed node restarts as a new node
  // When a node starts at a new address, these say whether its data directory was moved
  // (`moved_from`) or copied (`copy_name`). See membership/address_change.h.
  std::string moved_from;
  std::string copy_name;
  // Unsafe recovery of the placement group, which is the Raft group that stores the cluster
  // metadata. See membership/placement_recovery.h.
  int recover_placement = 0;  // the surviving member's node id; 0 means no recovery
  std::vector<NodeId> lost_nodes;
  bool accept_data_loss = false;
  cluster::Roles roles;
  TlsFiles client_tls;            // for REST and gRPC
  TlsFiles node_tls;              // for traffic between nodes
  bool behind_tls_proxy = false;  // a proxy terminates the clients' TLS
  bool insecure = false;          // start even if SecurityGaps() is not empty
  // The API keys, whether they were given directly or read from files. Empty if not configured.
  std::string api_key;
  std::string read_only_api_key;
  std::string jwt_audience;  // if not empty, a JWT must name it in its `aud` claim
  std::string audit_log;     // file path; if empty and an API key is set, the server's log is used
  // Normalized origins that may call the REST API from a browser, or a single "*" for all.
  std::vector<std::string> cors_origins;
  std::vector<std::pair<std::string, std::string>> labels;
  std::map<std::string, std::string> backup_targets;  // URLs by name
  bool allows_backup_urls = false;
  uint64_t backup_bytes_per_second_max = 0;  // 0 means no limit.
  std::vector<embedding::ModelConfig> embedding_models;
  std::vector<embedding::ModelConfig> rerank_models;
  std::string log_level = "info";
  bool logs_json = false;
  int slow_request_ms = 500;
  std::string otlp_endpoint;  // without a trailing slash; if empty, no traces are exported
  double trace_sample_ratio = 0.01;
  int recall_cpu_percent = 1;
  int drain_seconds = 10;              // how long shutdown waits for in-flight requests
  int shutdown_delay_seconds = 0;      // how long the node keeps serving, unready, after SIGTERM
  int default_replication_factor = 0;  // 0: derived from the number of workers
  int undelete_seconds = 86'400;
  int search_threads = 0;          // 0: one per core
  int index_threads = 0;           // 0: one per core
  bool realtime_priority = false;  // SCHED_FIFO for Raft and peer threads
  uint64_t disk_reserve_bytes = 512ull << 20;
  int compaction_delay_seconds_max = 0;  // 0: no deadline
  uint64_t memory_limit_bytes = 0;       // 0: the cgroup limit or the physical memory
  uint64_t change_log_bytes = 64 << 20;
  int cluster_version_max = NewestClusterVersion();
  // How long the node trusts its cached API keys while it cannot refresh them. 0 means no limit.
  int key_staleness_seconds_max = 300;
  Limits limits;

  // The range of cluster versions (feature levels for rolling upgrades) that this node supports.
  VersionRange versions() const {
    return {kClusterVersionMin, static_cast<ClusterVersion>(cluster_version_max)};
  }

  bool has_api_key() const { return !api_key.empty() || !read_only_api_key.empty(); }
  // The address at which other nodes reach this node's internal interface.
  const ListenAddress& advertised() const {
    return advertise.port != 0 ? advertise : internal_listen;
  }
};

// Whether `host` is reachable only from this machine.
bool IsLoopback(const std::string& host);

// Describes each listen address that lacks the required encryption or authentication, and the
// settings that would protect it.
std::vector<std::string> SecurityGaps(const ServeConfig& config);

// One setting of `serve`. It can be given as the flag --NAME, the environment variable VECTRON_NAME
// or the configuration file key NAME.
struct Setting {
  std::string_view name;        // lower case with hyphens
  std::string_view value_name;  // placeholder in --help; empty for a boolean flag
  std::string_view help;
  // Whether the setting takes a list: a repeated flag, a comma-separated string or a YAML sequence.
  bool repeatable = false;
  // Whether a value may be a YAML collection, which `parse` receives in flow style. Such values are
  // not split at commas.
  bool takes_yaml = false;
  // Parses one value into `config`. The caller adds the setting's name to errors.
  std::function<Status(std::string_view value, ServeConfig* config)> parse;
  // Formats the value in `config` as a user would write it.
  std::function<std::string(const ServeConfig& config)> show;
  std::string_view topic = {};  // heading in --help; set by ServeSettings
};

// All settings in --help order, except --config, which selects the configuration file.
std::span<const Setting> ServeSettings();

// "http-listen" -> "VECTRON_HTTP_LISTEN".
std::string EnvironmentVariableName(std::string_view setting);

// Values given by the user, by setting name.
using SettingValues = StringMap<std::vector<std::string>>;

// Reads a YAML mapping from setting names to scalars or sequences of scalars. Returns
// INVALID_ARGUMENT with the file, line and key for any other content.
StatusOr<SettingValues> ReadConfigFile(const std::string& path);

// The settings found in VECTRON_* environment variables.
struct EnvironmentSettings {
  SettingValues values;
  // Names that begin with VECTRON_ but are neither a setting nor a Kubernetes service link.
  std::vector<std::string> unknown;
};
EnvironmentSettings ReadEnvironment(const StringMap<std::string>& environment);

// Merges the sources in order of precedence: flags, environment, file, defaults. Returns
// INVALID_ARGUMENT, naming the setting and its source, for an invalid value, and also for
// conflicting settings.
StatusOr<ServeConfig> ResolveConfig(const SettingValues& flags, const SettingValues& environment,
                                    const SettingValues& file, std::string_view file_path);

}  // namespace vectron::server
