#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "cmd/cluster/identity.h"
#include "cmd/cluster/readiness.h"
#include "cmd/config.h"
#include "cmd/data_dir.h"
#include "cmd/file_budget.h"
#include "cmd/housekeeper.h"
#include "common/budget.h"
#include "common/clock.h"
#include "common/error.h"
#include "common/memory_limit.h"
#include "common/metrics.h"
#include "common/mutex.h"
#include "rpc/placement_api.h"

namespace vectron::consensus {
class Host;
}
namespace vectron::gateway {
class Gateway;
class StartingGateway;
}  // namespace vectron::gateway
namespace vectron::gateway::rest {
class RestServer;
}
namespace vectron::rpc {
class GrpcServer;
class Service;
}  // namespace vectron::rpc
namespace vectron::worker {
class Worker;
}

namespace vectron::cmd {

class Enrolment;
class GenerationFile;
class OwnView;
class PeerNetwork;
class PlacementSeat;

// Whether the process is only a gateway to a running cluster. It then needs no data directory and
// no internal port, and the catalog never learns of it (ADR 47).
bool IsStatelessGateway(const ServeConfig& config);

// One process of the database, whatever its roles: owns them and their order.
//
//   Listen:  gRPC, REST, the internal interface; whoever asks is told that the node is starting
//   Enrol:   until it is known which node of which cluster this is (cluster/enrolment.h)
//   Open:    Raft host, placement if it has a member here, worker
//   Serve:   once Started: the gateway, which answers from then on
//   Stop:    the interfaces, then the others, each waiting for what it has under way
//
// Not thread-safe: one thread starts, watches and stops it.
class Node {
 public:
  // Opens the interfaces. `dir` outlives the node; it may be null for a stateless gateway.
  // UNAVAILABLE, naming the address that is taken; CORRUPTION, INCOMPATIBLE_FORMAT for what the
  // directory says of itself.
  static StatusOr<std::unique_ptr<Node>> Listen(const ServeConfig& config, const DataDir* dir);

  // Stops as if killed, unless Stop was called: nothing is flushed.
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // To be called until it is OK. UNAVAILABLE says what the process waits for, to those who ask as
  // well; other errors are final.
  Status Enrol();

  // Opens the data and begins to run the groups. CORRUPTION (what and where), INCOMPATIBLE_FORMAT.
  Status Open();

  // After Open. OK once the shards serve again as far as this process can bring that about
  // (Worker::Settled); else what is missing, which those who ask are told as well.
  Status Started();

  // After Started has failed: whether the node was removed from the cluster and holds no replica.
  bool IsDecommissioned();

  // Once started: answers requests from now on.
  void Serve();

  // To be called every second or so while it serves. INVALID_ARGUMENT: the cluster has no place for
  // this process any more, and says why.
  Status Tend();

  // Re-evaluates and publishes readiness; returns why the node is not ready. Blocks for a few
  // seconds at most, when peers do not respond.
  Status UpdateReadiness();

  // Reports not ready and asks HTTP clients to reconnect, but goes on serving until Stop.
  void AnnounceShutdown();

  // HOST:PORT, with the ports that were taken.
  std::string http_address() const;
  std::string grpc_address() const;
  std::string internal_address() const;  // empty: other processes cannot reach this one
  const Identity& identity() const { return identity_; }

  // Takes no new requests, lets those under way finish for `grace`, makes everything
  // durable so that the next start is quick. Idempotent.
  void Stop(std::chrono::milliseconds grace);

 private:
  Node(const ServeConfig& config, const DataDir* dir);

  Status ListenAll();
  rpc::NodeInfo Self() const;
  // Goes on by what was known last, if placement has not answered for long.
  void ResumeIfAlone();
  // Greets --discovery, a few times per second at most. The handshake exchanges known addresses.
  void DiscoverPeers();
  std::vector<Status> ProbeReplicas(const std::vector<ReadinessChecker::Probe>& probes);
  void PublishReadiness(StatusOr<std::string> readiness);
  StatusOr<std::string> Readiness() const;  // thread-safe

  MemoryLimit memory_;
  const ServeConfig config_;  // with request limits that fit memory_
  const DataDir* const dir_;
  const bool is_stateless_;
  const FileBudget files_;
  const std::shared_ptr<RequestMemoryPool> request_memory_ =
      std::make_shared<RequestMemoryPool>(config_.limits.total_request_memory_bytes_max);
  Identity identity_;
  // In the order of their making; destroyed in the opposite one, so that what
  // answers a call outlives what waits for the answer.
  const std::unique_ptr<MetricsRegistry> metrics_;
  const std::unique_ptr<Housekeeper> housekeeper_;
  std::unique_ptr<PeerNetwork> network_;
  std::unique_ptr<Enrolment> enrolment_;
  std::unique_ptr<GenerationFile> generation_;
  rpc::ClusterMapPtr last_map_;  // on disk; null: none
  TimePoint opened_;
  TimePoint next_discovery_;
  std::unique_ptr<consensus::Host> host_;
  std::unique_ptr<OwnView> view_;
  std::unique_ptr<PlacementSeat> placement_;
  std::unique_ptr<worker::Worker> worker_;
  std::unique_ptr<gateway::Gateway> gateway_;
  const std::unique_ptr<gateway::StartingGateway> front_;  // what the interfaces ask
  std::unique_ptr<ReadinessChecker> readiness_checker_;
  prometheus::Gauge& ready_gauge_;
  mutable Mutex mutex_;
  std::optional<StatusOr<std::string>> readiness_ ABSL_GUARDED_BY(mutex_);  // unset while starting
  std::unique_ptr<rpc::Service> grpc_service_;
  std::unique_ptr<rpc::GrpcServer> grpc_server_;
  std::unique_ptr<gateway::rest::RestServer> rest_server_;
  bool stopped_ = false;
};

}  // namespace vectron::cmd
