#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "auth/access_control.h"
#include "base/budget.h"
#include "base/error.h"
#include "base/memory_governor.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "cluster/placement_api.h"
#include "cluster/worker_api.h"
#include "server/config.h"
#include "server/data_dir.h"
#include "server/file_budget.h"
#include "server/housekeeper.h"
#include "server/membership/identity.h"
#include "server/membership/readiness.h"
#include "standby/standby_service.h"

namespace vectron::backup {
class BackupEngine;
}
namespace vectron::consensus {
class Host;
}
namespace vectron::gateway {
class Gateway;
}
namespace vectron::api::rest {
class RestServer;
}
namespace vectron::net {
class GrpcServer;
class Service;
}  // namespace vectron::net
namespace vectron::telemetry {
class RequestObserver;
}
namespace vectron::worker {
class Worker;
}

namespace vectron::embedding {
class HttpEmbedder;
}

namespace vectron::server {

class CachedMapFile;
class ClusterJoiner;
class GenerationFile;
class LocalStatus;
class PeerNetwork;
class PlacementMember;
class TimeFile;
class TlsReloader;

// Whether the process is only a gateway to a running cluster. It then needs no data directory and
// no internal (node-to-node) port, and it is not registered in the cluster metadata (ADR 47).
bool IsStatelessGateway(const ServeConfig& config);

// One server process. Owns the components of all roles and starts and stops them in this order:
//
// 1. Listen opens the gRPC, REST and internal ports. Clients get a "starting" error.
// 2. `PollJoin` bootstraps or joins a cluster to obtain a node id (membership/cluster_joiner.h).
// 3. `PollOpenLog` starts the Raft host. Open then starts this node's member of the placement
//    driver (if any) and the worker.
// 4. Serve starts the gateway, after `PollStartup` has succeeded.
// 5. Stop closes the ports, then stops each component, waiting for its in-flight work.
//
// Not thread-safe: one thread starts, monitors and stops the node.
class Node {
 public:
  // Opens the listening ports. `dir` must outlive the node; it may be null for a stateless gateway.
  // Errors:
  // - UNAVAILABLE: a port is in use. The message names the address.
  // - CORRUPTION or INCOMPATIBLE_FORMAT: the node identity stored in `dir` cannot be loaded, or
  //   `dir` has an unsupported cluster version.
  // - INVALID_ARGUMENT: `dir` belongs to a node at another address (membership/address_change.h),
  //   or a certificate is unusable.
  static StatusOr<std::unique_ptr<Node>> Listen(Runtime* runtime, const ServeConfig& config,
                                                const DataDir* dir);

  // Destroying a node without calling Stop is equivalent to a crash: nothing is flushed.
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // Call repeatedly until it returns OK. UNAVAILABLE describes what the node is waiting for, and is
  // also reported to clients. Other errors are fatal.
  Status PollJoin();

  // Call before Open. If this node is a member of the placement driver's Raft group, asks other
  // nodes for their cluster maps, and returns INVALID_ARGUMENT if the newest map shows this node as
  // removed. The local Raft log is not enough: an unsafe recovery from quorum loss (ADR 64) removes
  // members without writing to their logs.
  Status CheckStillMember();

  // Call repeatedly before Open, until it returns OK. If the Raft log is damaged, returns
  // UNAVAILABLE until the other nodes can replace this node's replicas, and then quarantines the
  // log (ADR 71). Other errors are fatal, including CORRUPTION if the node has no peers.
  Status PollOpenLog();

  // Returns an error once the Raft log has failed. The node must then be stopped and started again.
  Status LogStatus() const;

  // Opens the data and starts the Raft groups. Errors: CORRUPTION (with the location),
  // INCOMPATIBLE_FORMAT, and those of MaybeRecoverPlacement (membership/placement_recovery.h).
  Status Open();

  // Call repeatedly after Open. Returns OK once this node has finished the local startup of its
  // replicas (Worker::StartupComplete). Otherwise the error describes what is missing, and is also
  // reported to clients.
  Status PollStartup();

  // Whether the node was removed from the cluster and holds no replicas. Call after `PollStartup`
  // has failed.
  bool IsDecommissioned();

  // Starts serving requests. Call after `PollStartup` has succeeded.
  void Serve();

  // Call about once per second while serving. Returns INVALID_ARGUMENT, with the reason, if the
  // cluster no longer accepts this node, and INCOMPATIBLE_FORMAT if the cluster version is higher
  // than this node supports.
  Status RunMaintenance();

  // Picks up changed certificate files. Call at least once per second, also during startup, because
  // a node may be unable to join until its certificate is replaced.
  void ReloadCertificates();

  // Re-evaluates and publishes readiness. Returns OK if the node is ready, and otherwise the
  // reason. May block for a few seconds if peers do not respond.
  Status UpdateReadiness();

  // Marks the node as not ready and disables HTTP keep-alive, but keeps serving until Stop.
  void AnnounceShutdown();

  // HOST:PORT, with the ports that were actually bound.
  std::string http_address() const;
  std::string http_url() const;  // with http:// or https:// in front
  std::string grpc_address() const;
  std::string internal_address() const;  // empty if there is no internal listener
  const Identity& identity() const { return identity_; }

  // Stops accepting requests, gives in-flight ones `grace` to finish, and flushes all state so that
  // the next start is fast. Idempotent.
  void Stop(std::chrono::milliseconds grace);

 private:
  Node(Runtime* runtime, const ServeConfig& config, const DataDir* dir);

  Status ListenAll();
  Status OpenBackups();
  Status PrepareToOpenLog() const;
  Status OpenHost();
  StatusOr<cluster::ClusterMapPtr> FetchMap();
  // Saves the cluster map to the data directory if it has changed.
  void SaveMap(const cluster::ClusterMapPtr& map);  // Thread-safe. `map` may be null.
  cluster::WorkerApi* FindWorker(NodeId node);
  cluster::NodeInfo Self() const;
  // Exports the cluster version of `map` as a metric, and checks that this node supports that
  // version. `map` may be null.
  Status CheckClusterVersion(const cluster::ClusterMapPtr& map);
  // Disables anonymous access from the network once the cluster has a named API key.
  void RequireAuthIfKeysExist();
  // Returns INVALID_ARGUMENT if `map`, which may be null, shows that this node was removed. In that
  // case it also saves the map, so that the next start fails even if no other node is reachable.
  Status CheckRemovalAndSaveMap(const cluster::ClusterMapPtr& map);
  // Starts the shards from the cached cluster map if the placement driver has been unreachable for
  // too long.
  void MaybeResumeFromCachedMap();
  // Obtains a stateless gateway's first cluster map from the placement driver or, if that fails,
  // from any other node.
  Status FetchFirstMap();
  // Sends a Hello RPC to each --discovery address, at most a few times per second. This opens a
  // connection, and in its handshake both sides exchange the node addresses that they know.
  void DiscoverPeers();
  std::vector<Status> ProbeReplicas(const std::vector<ReadinessChecker::Probe>& probes);
  void PublishReadiness(StatusOr<std::string> readiness);
  // Returns warnings, one per line, if the node is ready, and an error otherwise. Thread-safe.
  StatusOr<std::string> Readiness() const;

  Runtime* const runtime_;
  MemoryGovernor memory_;
  const ServeConfig config_;  // its request limits are adjusted to fit within memory_
  const DataDir* const dir_;
  const bool is_stateless_;
  const FileBudget file_budget_;
  const std::shared_ptr<RequestMemoryPool> request_memory_ =
      std::make_shared<RequestMemoryPool>(config_.limits.total_request_memory_bytes_max);
  Identity identity_;
  // The components below are declared in construction order and destroyed in reverse, so that each
  // one outlives the components that call it and wait for its responses.
  const std::unique_ptr<MetricsRegistry> metrics_;
  const std::unique_ptr<Housekeeper> housekeeper_;
  // These three must outlive all components below, which may still run auth::Session callbacks that
  // use them.
  std::unique_ptr<telemetry::RequestObserver> observer_;
  std::unique_ptr<auth::AuditLog> audit_log_;
  std::unique_ptr<auth::AccessControl> access_;
  std::unique_ptr<TlsReloader> client_tls_;
  std::unique_ptr<TlsReloader> node_tls_;
  std::unique_ptr<PeerNetwork> network_;
  std::unique_ptr<ClusterJoiner> joiner_;
  std::unique_ptr<TimeFile> time_file_;
  std::unique_ptr<GenerationFile> generation_;
  std::unique_ptr<CachedMapFile> map_file_;  // null if the node is stateless
  TimePoint opened_at_;
  TimePoint next_discovery_;
  Status log_damage_;        // why the log could not be opened
  TimePoint next_log_open_;  // when to try again
  // The number of Hello RPCs from DiscoverPeers that are in flight. Shared with their callbacks.
  const std::shared_ptr<std::atomic<int>> hellos_in_flight_ = std::make_shared<std::atomic<int>>(0);
  std::unique_ptr<consensus::Host> host_;
  std::unique_ptr<LocalStatus> local_status_;
  std::unique_ptr<PlacementMember> placement_;
  std::unique_ptr<worker::Worker> worker_;
  std::unique_ptr<embedding::HttpEmbedder> embedder_;  // null if there are no models
  std::unique_ptr<embedding::HttpEmbedder> reranker_;  // likewise
  std::unique_ptr<gateway::Gateway> gateway_;
  std::unique_ptr<backup::BackupEngine> backups_;
  std::unique_ptr<standby::StandbyService> standby_;
  std::unique_ptr<ReadinessChecker> readiness_checker_;
  prometheus::Gauge& ready_gauge_;
  prometheus::Gauge& cluster_version_gauge_;
  prometheus::Gauge& quarantine_gauge_;
  prometheus::Gauge& placement_failed_gauge_;
  mutable Mutex mutex_;
  std::optional<StatusOr<std::string>> readiness_ ABSL_GUARDED_BY(mutex_);  // unset while starting
  std::vector<std::unique_ptr<net::Service>> grpc_services_;
  std::unique_ptr<net::GrpcServer> grpc_server_;
  std::unique_ptr<api::rest::RestServer> rest_server_;
  bool stopped_ = false;
};

}  // namespace vectron::server
