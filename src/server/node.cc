#include "server/node.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <future>

#include "api/grpc/grpc_service.h"
#include "api/grpc/standby_methods.h"
#include "api/qdrant_grpc/services.h"
#include "api/rest/rest_api.h"
#include "backup/backup_engine.h"
#include "base/atomic_file.h"
#include "base/cgroup.h"
#include "base/logging.h"
#include "base/sync_call.h"
#include "base/test_config.h"
#include "base/thread.h"
#include "base/uptime.h"
#include "cluster/peer/hello.h"
#include "consensus/host.h"
#include "embedding/http_embedder.h"
#include "gateway/gateway.h"
#include "net/grpc/grpc_server.h"
#include "net/grpc/service.h"
#include "server/membership/address_change.h"
#include "server/membership/cached_map.h"
#include "server/membership/cluster_joiner.h"
#include "server/membership/generation_file.h"
#include "server/membership/local_status.h"
#include "server/membership/peer_network.h"
#include "server/membership/placement_member.h"
#include "server/membership/placement_recovery.h"
#include "server/membership/time_file.h"
#include "server/tls_reloader.h"
#include "server/version.h"
#include "server/web_origin.h"
#include "storage/quarantine.h"
#include "telemetry/request_observer.h"
#include "worker/worker.h"

namespace vectron::server {
namespace {

// How long startup waits for the placement driver before it uses the cached cluster map. This is
// long enough for the placement driver's Raft group to elect a leader, even after all its members
// restart at once.
constexpr std::chrono::seconds kCachedMapFallbackDelay{10};
constexpr std::chrono::seconds kProbeTimeout{1};
constexpr std::chrono::milliseconds kDiscoveryPeriod{250};
constexpr std::chrono::seconds kPlacementTimeout{2};
constexpr std::chrono::seconds kTimeAfterEmbedding{30};
constexpr std::chrono::seconds kDamagedLogRetryPeriod{10};

// Each cache may use at most 1/kCacheDivisor of the memory limit. The other two divisors apply in
// the same way to each queue of requests or log entries, and to the memory of all running requests.
constexpr uint64_t kCacheDivisor = 16;
constexpr uint64_t kQueueDivisor = 32;
constexpr uint64_t kRequestMemoryDivisor = 8;

uint64_t MemoryLimitOf(const ServeConfig& config) {
  if (config.memory_limit_bytes != 0) return config.memory_limit_bytes;
  const auto machine_bytes = static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE));
  return std::min(machine_bytes, ReadCgroupLimits().memory_bytes.value_or(machine_bytes));
}

// Lowers the request and response size limits to fit the memory limit. Even a node that is full of
// data must parse a request before it can reject it. The largest request must therefore fit into
// the part of the memory limit that stored data may not use.
ServeConfig FitLimitsToMemory(ServeConfig config, const MemoryGovernor& memory) {
  memory.ClampToFraction(&config.limits.request_bytes_max, kQueueDivisor);
  memory.ClampToFraction(&config.limits.response_bytes_max, kQueueDivisor);
  memory.ClampToFraction(&config.limits.total_request_memory_bytes_max, kRequestMemoryDivisor);
  // One request may use at most half of the total request memory. The Budget class enforces this
  // too, but write validation reads the limit directly from `config.limits`.
  config.limits.request_memory_bytes_max = std::min(
      config.limits.request_memory_bytes_max, config.limits.total_request_memory_bytes_max / 2);
  VECTRON_LOG_INFO("memory limit {} MiB: data is accepted up to {} MiB, requests up to {} bytes",
                   memory.limit_bytes() >> 20, memory.high_watermark_bytes() >> 20,
                   config.limits.request_bytes_max);
  return config;
}

consensus::HostOptions HostOptionsOf(const ServeConfig& config, const DataDir& dir, NodeId self,
                                     const MemoryGovernor& memory, uint64_t seed) {
  consensus::HostOptions options;
  options.self = self;
  options.dir = dir.raft_path();
  // Use at least two threads, so that one busy shard does not block its collection's other shards.
  options.apply_thread_count = std::max(2, UsableCores());
  options.disk_reserve_bytes = config.disk_reserve_bytes;
  memory.ClampToFraction(&options.inflight_bytes_max, kQueueDivisor);
  memory.ClampToFraction(&options.backlog_bytes_max, kQueueDivisor);
  memory.ClampToFraction(&options.log_cache_bytes, kQueueDivisor);
  options.seed = seed;
  if (const TestConfig* const test = ActiveTestConfig()) {
    options.flush_threshold_bytes = test->flush_threshold_bytes;
    options.log_segment_bytes = test->log_segment_bytes;
  }
  return options;
}

PlacementMember::Options MemberOptionsOf(const ServeConfig& config, const DataDir& dir) {
  PlacementMember::Options options;
  options.data_dir = dir.path();
  options.versions = config.versions();
  options.placement.dir = dir.placement_path();
  options.placement.default_replication_factor =
      static_cast<uint32_t>(config.default_replication_factor);
  options.placement.dropped_retention = std::chrono::seconds(config.undelete_seconds);
  return options;
}

worker::WorkerOptions WorkerOptionsOf(const ServeConfig& config, const DataDir& dir,
                                      const FileBudget& files, const MemoryGovernor& memory) {
  worker::WorkerOptions options;
  options.dir = dir.shards_path();
  options.quarantine_dir = dir.quarantine_path();
  options.disk_reserve_bytes = config.disk_reserve_bytes;
  options.is_erasure_automatic = config.compaction_delay_seconds_max > 0;
  if (options.is_erasure_automatic)
    options.compaction_delay_max = std::chrono::seconds(config.compaction_delay_seconds_max);
  if (const TestConfig* const test = ActiveTestConfig()) {
    options.compaction_delay_max =
        std::min<Duration>(options.compaction_delay_max, test->compaction_delay_max);
  }
  options.limits = config.limits;
  options.store_open_files_max = files.store_open_files_max;
  options.search_concurrency = config.search_threads;
  options.index_thread_count = config.index_threads;
  options.recall_cpu_percent = config.recall_cpu_percent;
  memory.ClampToFraction(&options.block_cache_bytes, kCacheDivisor);
  memory.ClampToFraction(&options.page_cache_bytes, kCacheDivisor);
  memory.ClampToFraction(&options.write_buffer_bytes, kCacheDivisor);
  memory.ClampToFraction(&options.delayed_write_bytes_max, kQueueDivisor);
  return options;
}

telemetry::RequestObserver::Options ObserverOptionsOf(const ServeConfig& config) {
  telemetry::RequestObserver::Options options{std::chrono::milliseconds(config.slow_request_ms)};
  if (!config.otlp_endpoint.empty())
    options.traces = {config.otlp_endpoint, config.trace_sample_ratio, std::string(Version())};
  return options;
}

// Whether a later retry may succeed.
bool IsTransientError(const Status& status) {
  const Reason reason = ReasonOf(status);
  return !status.ok() && reason != Reason::kCorruption && reason != Reason::kIncompatibleFormat &&
         reason != Reason::kInvalidArgument;
}

// The HOST:PORT to publish to clients. A wildcard host is replaced by the advertised host.
std::string ClientAddress(const std::string& bound, const ServeConfig& config) {
  StatusOr<ListenAddress> address = ParseListenAddress(bound);
  if (!address.ok() || !address->is_wildcard()) return bound;
  address->host = config.advertise.port != 0 ? config.advertise.host : config.internal_listen.host;
  return address->ToString();
}

}  // namespace

bool IsStatelessGateway(const ServeConfig& config) {
  // A gateway-only process is not stateless if it bootstraps the cluster (no --join) or already has
  // a node identity. In both cases it is registered as a node with the placement driver.
  return !config.roles.placement && !config.roles.worker && !config.join.empty() &&
         !HasIdentity(config.data_dir);
}

Node::Node(Runtime* runtime, const ServeConfig& config, const DataDir* dir)
    : runtime_(runtime),
      memory_(MemoryLimitOf(config)),
      config_(FitLimitsToMemory(config, memory_)),
      dir_(dir),
      is_stateless_(IsStatelessGateway(config)),
      file_budget_(FileBudget::Of(OpenFilesMax(), config.limits.connections_max)),
      metrics_(std::make_unique<MetricsRegistry>()),
      housekeeper_(std::make_unique<Housekeeper>(runtime_, &memory_, metrics_.get())),
      ready_gauge_(prometheus::BuildGauge()
                       .Name("vectron_ready")
                       .Help("1 while /readyz reports ready")
                       .Register(*metrics_)
                       .Add({})),
      cluster_version_gauge_(
          prometheus::BuildGauge()
              .Name("vectron_cluster_version")
              .Help("The cluster version in this node's cluster map; 0 while starting")
              .Register(*metrics_)
              .Add({})),
      quarantine_gauge_(prometheus::BuildGauge()
                            .Name("vectron_quarantine_entries")
                            .Help("Damaged files and directories that were replaced and are kept "
                                  "in the data directory's quarantine")
                            .Register(*metrics_)
                            .Add({})),
      placement_failed_gauge_(
          prometheus::BuildGauge()
              .Name("vectron_placement_member_failed")
              .Help("1 while this node's member of the placement group has failed")
              .Register(*metrics_)
              .Add({})) {
  prometheus::BuildGauge()
      .Name("vectron_cluster_version_max")
      .Help("The highest cluster version that this node supports")
      .Register(*metrics_)
      .Add({})
      .Set(config_.cluster_version_max);
}

Node::~Node() {
  // The internal server outlives the worker, and is still running unless Stop was called.
  if (network_ != nullptr && network_->server() != nullptr)
    network_->server()->worker().Attach(nullptr);
}

StatusOr<std::unique_ptr<Node>> Node::Listen(Runtime* runtime, const ServeConfig& config,
                                             const DataDir* dir) {
  if (ActiveTestConfig() != nullptr) {
    VECTRON_LOG_WARN("{} is set: this node is slow, and only suitable for tests",
                     kTestConfigVariable);
  }
  std::unique_ptr<Node> node(new Node(runtime, config, dir));
  MetricsRegistry* const metrics = node->metrics_.get();
  VECTRON_ASSIGN_OR_RETURN(node->client_tls_,
                           TlsReloader::Open(config.client_tls, runtime, metrics));
  VECTRON_ASSIGN_OR_RETURN(node->node_tls_, TlsReloader::Open(config.node_tls, runtime, metrics));
  if (!node->is_stateless_) {
    VECTRON_ASSIGN_OR_RETURN(node->identity_, LoadOrCreateIdentity(dir->path(), runtime));
    const Status supported = CheckClusterVersionSupported("this node", config.versions(),
                                                          node->identity_.cluster_version);
    if (!supported.ok()) return Annotate(supported, dir->path());
    VECTRON_RETURN_IF_ERROR(ResolveAddressChange(config, &node->identity_));
    node->map_file_ = std::make_unique<CachedMapFile>(dir->path());
  }
  VECTRON_RETURN_IF_ERROR(node->OpenBackups());
  VECTRON_RETURN_IF_ERROR(node->ListenAll());
  VECTRON_ASSIGN_OR_RETURN(node->network_, PeerNetwork::Start(runtime, config, node->identity_,
                                                              node->node_tls_->context()));
  return node;
}

Status Node::OpenBackups() {
  backup::EngineOptions options;
  options.targets = config_.backup_targets;
  options.allows_urls = config_.allows_backup_urls;
  if (!is_stateless_) options.default_dir = dir_->backups_path();
  // A backup to the data disk must fail well before the node would reject writes.
  options.default_dir_reserve_bytes = 2 * config_.disk_reserve_bytes;
  options.bytes_per_second_max = config_.backup_bytes_per_second_max;
  // A stream to or from S3 buffers a part of 16 MiB.
  constexpr uint64_t kMemoryBytesPerStream = 256 << 20;
  options.stream_count = static_cast<int>(
      std::clamp<uint64_t>(memory_.limit_bytes() / kMemoryBytesPerStream, 1, options.stream_count));
  VECTRON_ASSIGN_OR_RETURN(backups_, backup::BackupEngine::Open(options, runtime_, metrics_.get()));
  return OkStatus();
}

cluster::WorkerApi* Node::FindWorker(NodeId node) {
  return node == identity_.node ? worker_.get() : network_->workers()->Find(node);
}

cluster::NodeInfo Node::Self() const {
  cluster::NodeInfo self;
  self.node = identity_.node;
  self.store = identity_.store;
  self.addresses = {network_->internal_address(), ClientAddress(http_address(), config_),
                    ClientAddress(grpc_address(), config_)};
  self.roles = config_.roles;
  self.labels = config_.labels;
  self.versions = config_.versions();
  return self;
}

StatusOr<cluster::ClusterMapPtr> Node::FetchMap() {
  return SyncCall<cluster::ClusterMapPtr>([this](auto done) {
    network_->placement()->GetMap(runtime_->Now() + kPlacementTimeout, std::move(done));
  });
}

void Node::DiscoverPeers() {
  const TimePoint now = runtime_->Now();
  // Wait for the previous Hello RPCs, so that their TLS handshakes cannot pile up on a slow peer.
  if (now < next_discovery_ || *hellos_in_flight_ > 0) return;
  next_discovery_ = now + kDiscoveryPeriod;
  for (const std::string& address : config_.discovery) {
    ++*hellos_in_flight_;
    cluster::FetchHello(network_->channels(), address, now + kProbeTimeout,
                        [count = hellos_in_flight_](const auto&) { --*count; });
  }
}

Status Node::PollJoin() {
  DiscoverPeers();
  if (joiner_ == nullptr) {
    cluster::PeerServer* server = network_->server();
    joiner_ = std::make_unique<ClusterJoiner>(
        ClusterJoiner::Options{is_stateless_ ? "" : dir_->path(), config_.peers, config_.join,
                               Self(), config_.copy_name},
        ClusterJoiner::Environment{runtime_, network_->channels(), network_->placement(),
                                   server == nullptr ? nullptr : &server->hello()});
  }
  Status status = joiner_->Poll(&identity_);
  if (!status.ok()) access_->SetStartupProgress(std::string(status.message()));
  return status;
}

Status Node::CheckStillMember() {
  if (identity_.placement_replica == ReplicaId()) return OkStatus();
  network_->channels()->SetClusterId(identity_.cluster_id);
  return CheckRemovalAndSaveMap(
      FetchNewestMap(identity_, map_file_->initial(), network_->channels()));
}

Status Node::CheckRemovalAndSaveMap(const cluster::ClusterMapPtr& map) {
  Status status = CheckNotRemoved(identity_, map);
  if (!status.ok()) map_file_->Save(map);
  return status;
}

// A new node creates the directory of its shards, then the log, which always has a segment, and is
// then marked as bootstrapped. So if one of them is missing while a later one exists, it was lost.
Status Node::PrepareToOpenLog() const {
  VECTRON_ASSIGN_OR_RETURN(const bool has_log, dir_->HasLog());
  if (has_log) return OkStatus();
  if (!identity_.is_bootstrapped) return MakeDirectories(dir_->shards_path());
  return Corruption(fmt::format("{} is missing or has no log file", dir_->raft_path()));
}

Status Node::OpenHost() {
  VECTRON_ASSIGN_OR_RETURN(
      host_, consensus::Host::Open(
                 HostOptionsOf(config_, *dir_, identity_.node, memory_, runtime_->NewSeed()),
                 {.runtime = runtime_,
                  .transport = network_->transport(),
                  .metrics = metrics_.get(),
                  .memory = &memory_}));
  return OkStatus();
}

Status Node::PollOpenLog() {
  if (is_stateless_) return OkStatus();
  if (network_->transport() == nullptr) {
    VECTRON_RETURN_IF_ERROR(network_->StartTransport(identity_, metrics_.get()));
  }
  // A fault that all nodes share, such as an outage of network storage, may be temporary. So give
  // up the log only once the placement driver has shown that it has a quorum without this node.
  DiscoverPeers();
  const bool can_be_replaced = !log_damage_.ok() && FetchMap().ok();
  if (can_be_replaced || runtime_->Now() >= next_log_open_) {
    log_damage_ = PrepareToOpenLog();
    if (log_damage_.ok()) log_damage_ = OpenHost();
    // Without a log, only a replica's directory shows that the replica has voted.
    std::error_code error;
    if (ReasonOf(log_damage_) != Reason::kCorruption || !identity_.has_peers() ||
        !std::filesystem::exists(dir_->shards_path(), error)) {
      return log_damage_;
    }
    next_log_open_ = runtime_->Now() + kDamagedLogRetryPeriod;
  }
  if (can_be_replaced) {
    VECTRON_RETURN_IF_ERROR(
        storage::Quarantine(dir_->quarantine_path()).Keep(dir_->raft_path(), log_damage_));
    VECTRON_LOG_ERROR(
        "the Raft log is lost, so this node's replicas will be rebuilt from their peers");
    return OpenHost();
  }
  const std::string message = fmt::format(
      "{}. This node will be rebuilt once the placement group has a quorum without it. If that is "
      "impossible, stop it, and run `vectron admin salvage --data-dir {}`, which first shows what "
      "would be lost",
      std::string(log_damage_.message()), dir_->path());
  access_->SetStartupProgress(message);
  return MakeError(Reason::kUnavailable, message);
}

Status Node::LogStatus() const { return host_ == nullptr ? OkStatus() : host_->LogStatus(); }

Status Node::Open() {
  opened_at_ = runtime_->Now();
  if (is_stateless_) {
    local_status_ = std::make_unique<LocalStatus>(NodeId(), runtime_, nullptr);
    return OkStatus();
  }
  time_file_ = std::make_unique<TimeFile>(dir_->path(), runtime_, BootId());
  VECTRON_ASSIGN_OR_RETURN(generation_, GenerationFile::Open(dir_->path(), runtime_));
  local_status_ = std::make_unique<LocalStatus>(identity_.node, runtime_, host_.get());
  VECTRON_RETURN_IF_ERROR(MaybeRecoverPlacement(config_, MemberOptionsOf(config_, *dir_).placement,
                                                {runtime_, host_.get(), metrics_.get()},
                                                network_.get(), &identity_));
  placement_ = std::make_unique<PlacementMember>(
      MemberOptionsOf(config_, *dir_),
      PlacementMember::Environment{
          {runtime_, host_.get(), metrics_.get(),
           [channels = network_->channels()](const auto& address, Deadline deadline, auto done) {
             cluster::FetchHello(
                 channels, address, deadline,
                 [done = std::move(done)](StatusOr<cluster::ProcessHello> hello) mutable {
                   if (!hello.ok()) return done(hello.status());
                   done(StoreId(hello->store()));
                 });
           }},
          network_->placement(),
          network_->server()},
      identity_);
  VECTRON_RETURN_IF_ERROR(placement_->Start());
  worker::WorkerOptions options = WorkerOptionsOf(config_, *dir_, file_budget_, memory_);
  const cluster::NodeInfo self = Self();
  options.node = self.node;
  options.store = self.store;
  options.cluster_id = OriginalClusterId(identity_.cluster_id);
  options.addresses = self.addresses;
  options.roles = self.roles;
  options.labels = self.labels;
  options.versions = self.versions;
  options.saved_time = time_file_->Saved();
  const auto on_cluster_map_change = [this](const cluster::ClusterMapPtr& map) {
    local_status_->OnClusterMapChange(map);
    placement_->OnClusterMapChange(map);
  };
  VECTRON_ASSIGN_OR_RETURN(
      worker_,
      worker::Worker::Start(
          options,
          {.runtime = runtime_,
           .host = host_.get(),
           .placement = network_->placement(),
           .metrics = metrics_.get(),
           .request_memory = request_memory_,
           .on_cluster_map_change = on_cluster_map_change,
           .destroyed_placement_replicas = [this] { return placement_->DestroyedReplicas(); },
           .failed_placement_replica = [this] { return placement_->Failure(); },
           .generation = [this] { return generation_->Current(); },
           .on_generation_acknowledged =
               [this](const auto& acknowledged) { generation_->OnAcknowledged(acknowledged); },
           .memory = &memory_,
           .find_peer = [this](NodeId node) { return network_->workers()->Find(node); },
           .saved_time_revision = [this] { return time_file_->saved_revision(); },
           .save_map = [this](const cluster::ClusterMapPtr& map) { SaveMap(map); },
           .backup_targets = backups_->target_access()}));
  if (network_->server() != nullptr) network_->server()->worker().Attach(worker_.get());
  return OkStatus();
}

void Node::MaybeResumeFromCachedMap() {
  const cluster::ClusterMapPtr& cached = map_file_->initial();
  const bool has_reached_placement_driver =
      local_status_->Map() != nullptr || worker_->MembershipStatus().ok();
  if (has_reached_placement_driver || cached == nullptr ||
      cached->cluster_id != OriginalClusterId(identity_.cluster_id) ||
      runtime_->Now() < opened_at_ + kCachedMapFallbackDelay) {
    return;
  }
  VECTRON_LOG_WARN(
      "the placement driver is unreachable: starting shards from the cached cluster map, "
      "version {}",
      cached->version);
  local_status_->OnClusterMapChange(cached);
  network_->placement()->SetFallbackMap(cached);
  worker_->ServeFromCachedMap(cached);
}

Status Node::FetchFirstMap() {
  // Ask the other nodes for their maps first, so that their responses arrive while FetchMap waits
  // for the placement driver.
  network_->map_exchange()->Poll();
  Status fetched = FetchMap().status();
  const cluster::ClusterMapPtr map = network_->placement()->Map();
  if (fetched.ok() || map == nullptr) return fetched;
  VECTRON_LOG_WARN(
      "the placement driver is unreachable: starting with another node's cluster map, version {}",
      map->version);
  network_->placement()->SetFallbackMap(map);
  return OkStatus();
}

Status Node::CheckClusterVersion(const cluster::ClusterMapPtr& map) {
  if (map == nullptr) return OkStatus();
  cluster_version_gauge_.Set(map->cluster_version);
  return CheckClusterVersionSupported("this node", config_.versions(), map->cluster_version);
}

void Node::RequireAuthIfKeysExist() {
  if (access_->requires_credentials()) return;
  if (IsLoopback(config_.http_listen.host) && IsLoopback(config_.grpc_listen.host)) return;
  const cluster::ClusterMapPtr cached = is_stateless_ ? nullptr : map_file_->initial();
  for (const auto& map : {network_->placement()->Map(), local_status_->Map(), cached}) {
    if (map == nullptr || map->api_keys.empty()) continue;
    VECTRON_LOG_WARN(
        "the cluster has named API keys, but this node has no --api-key: it now accepts only "
        "requests with a named key");
    return access_->RequireCredentials();
  }
}

void Node::SaveMap(const cluster::ClusterMapPtr& map) {
  // A removed node keeps the map that has its shards, so that they can still be salvaged.
  if (map != nullptr && CheckNotRemoved(identity_, map).ok()) map_file_->Save(map);
}

Status Node::RunMaintenance() {
  RequireAuthIfKeysExist();
  VECTRON_RETURN_IF_ERROR(CheckClusterVersion(network_->placement()->Map()));
  if (is_stateless_) {
    // The gateway's watch keeps this map current.
    local_status_->OnClusterMapChange(network_->placement()->Map());
    return OkStatus();
  }
  generation_->RunMaintenance();
  time_file_->RunMaintenance(worker_->Time());
  network_->PersistAddresses().IgnoreError();  // retried by the next call
  const cluster::ClusterMapPtr map = local_status_->Map();
  const auto is_self = [this](const auto& member) { return member.node == identity_.node; };
  if (map != nullptr &&
      std::any_of(map->placement.replicas.begin(), map->placement.replicas.end(), is_self)) {
    // While this node was partitioned, an unsafe recovery may have replaced the placement driver's
    // Raft group with one that excludes this node (ADR 64). Check the other nodes' cluster maps.
    VECTRON_RETURN_IF_ERROR(CheckRemovalAndSaveMap(network_->map_exchange()->Poll()));
  }
  SaveMap(map);
  placement_failed_gauge_.Set(placement_->Failure().has_value() ? 1 : 0);
  if (const auto entries = storage::Quarantine(dir_->quarantine_path()).List(); entries.ok()) {
    quarantine_gauge_.Set(static_cast<double>(entries->size()));
  }
  Status membership = worker_->MembershipStatus();
  return ReasonOf(membership) == Reason::kInvalidArgument ? membership : OkStatus();
}

Status Node::PollStartup() {
  DiscoverPeers();
  Status status = is_stateless_ ? FetchFirstMap() : worker_->StartupComplete();
  if (!is_stateless_ && IsTransientError(status)) {
    MaybeResumeFromCachedMap();
    // Report the more specific cause if it is known.
    const std::string placement_problem = local_status_->PlacementDriverError();
    if (!placement_problem.empty()) status = MakeError(Reason::kUnavailable, placement_problem);
    // All peers may have changed their addresses since the last run.
    for (const Peer& peer : joiner_->FindPeers(identity_)) network_->OverrideAddress(peer);
  }
  if (!status.ok()) access_->SetStartupProgress(std::string(status.message()));
  return status;
}

bool Node::IsDecommissioned() {
  if (is_stateless_ || !host_->LocalReplicas().empty()) return false;
  const StatusOr<cluster::ClusterMapPtr> map = FetchMap();
  return map.ok() &&
         std::any_of((*map)->nodes.begin(), (*map)->nodes.end(), [this](const auto& node) {
           return node.store == identity_.store && node.state == cluster::NodeState::kRemoved;
         });
}

void Node::Serve() {
  const auto make_embedder = [this](const std::vector<embedding::ModelConfig>& models) {
    if (models.empty()) return std::unique_ptr<embedding::HttpEmbedder>();
    return std::make_unique<embedding::HttpEmbedder>(models, runtime_, metrics_.get());
  };
  embedder_ = make_embedder(config_.embedding_models);
  reranker_ = make_embedder(config_.rerank_models);
  gateway_ = gateway::MakeGateway({
      .placement = network_->placement(),
      .runtime = runtime_,
      .metrics = metrics_.get(),
      .embedder = embedder_.get(),
      .reranker = reranker_.get(),
      .node = identity_.node,
      .find_worker = std::bind_front(&Node::FindWorker, this),
      .local_status =
          [this] {
            return local_status_->Describe(is_stateless_ ? std::vector<cluster::ReplicaReport>()
                                                         : worker_->Replicas());
          },
      .poll_peers_for_map = [this] { return network_->map_exchange()->Poll(); },
      .limits = config_.limits,
      .request_memory = request_memory_,
      .cluster_id = identity_.cluster_id,
      .change_log_bytes = config_.change_log_bytes,
      .key_staleness_max = std::chrono::seconds(config_.key_staleness_seconds_max),
  });
  size_t page_bytes = standby::StandbyService::Environment().page_bytes;
  memory_.ClampToFraction(&page_bytes, 512);
  standby_->Start({
      .runtime = runtime_,
      .cluster_id = identity_.cluster_id,
      .node = identity_.node,
      .page_bytes = page_bytes,
      .placement = network_->placement(),
      .gateway = gateway_.get(),
      .find_worker = std::bind_front(&Node::FindWorker, this),
      .cached_map = [this] { return local_status_->Map(); },
  });
  RequireAuthIfKeysExist();
  access_->Open(gateway_.get());
  backups_->Start({
      .runtime = runtime_,
      .cluster_id = identity_.cluster_id,
      .placement = network_->placement(),
      .find_worker = std::bind_front(&Node::FindWorker, this),
      .cached_map = [this] { return local_status_->Map(); },
      .time = [this] { return worker_->Time(); },
  });
  const auto placement_status = [this] {
    return SyncCall<cluster::ClusterStatus>([this](auto done) {
      network_->placement()->GetStatus(runtime_->Now() + kPlacementTimeout, std::move(done));
    });
  };
  readiness_checker_ = std::make_unique<ReadinessChecker>(
      identity_.node, config_.roles,
      ReadinessChecker::Environment{
          runtime_, [this] { return local_status_->Describe({}); }, placement_status,
          [this](const auto& probes) { return ProbeReplicas(probes); },
          [this](ShardId shard) { return worker_->CheckIndexesFit(shard); }});
}

std::vector<Status> Node::ProbeReplicas(const std::vector<ReadinessChecker::Probe>& probes) {
  const Deadline deadline = runtime_->Now() + kProbeTimeout;
  const auto promises = std::make_shared<std::vector<std::promise<Status>>>(probes.size());
  std::vector<std::future<Status>> pending;
  for (const ReadinessChecker::Probe& probe : probes) {
    const std::shared_ptr<std::promise<Status>> result(promises, &(*promises)[pending.size()]);
    pending.push_back(result->get_future());
    if (probe.node == identity_.node) {
      host_->ReadIndex(probe.group, deadline, [result](const StatusOr<LogIndex>& index) {
        result->set_value(index.status());
      });
    } else {
      cluster::CountRequest request;
      request.route.shard = ShardId(probe.group.value());
      request.route.version = probe.range_version;
      request.read.deadline = deadline;
      network_->workers()
          ->Find(probe.node)
          ->Count(std::move(request), [result, probe](const auto& response) {
            if (probe.needs_indexes && response.ok() && response->stats.lacks_index_memory)
              return result->set_value(MakeError(Reason::kMemoryFull, "its indexes do not fit"));
            // Count an overloaded worker as healthy. It would also reject requests from other
            // gateways, so reporting this node as not ready would not help clients.
            const bool is_busy = ReasonOf(response.status()) == Reason::kOverloaded;
            result->set_value(is_busy ? OkStatus() : response.status());
          });
    }
  }
  std::vector<Status> results;
  for (std::future<Status>& result : pending) {
    const bool is_done = result.wait_for(deadline - runtime_->Now()) == std::future_status::ready;
    results.push_back(is_done ? result.get() : MakeError(Reason::kDeadlineExceeded, "timed out"));
  }
  return results;
}

void Node::ReloadCertificates() {
  client_tls_->Poll();
  node_tls_->Poll();
}

Status Node::UpdateReadiness() {
  StatusOr<std::string> readiness = readiness_checker_->Check();
  if (readiness.ok() && !is_stateless_) {
    const Status replicas = worker_->Ready();
    if (!replicas.ok()) *readiness += std::string(replicas.message()) + "\n";
    if (const auto failed = placement_->Failure()) {
      *readiness += fmt::format("the placement member cannot serve: {}\n", failed->failure);
    }
  }
  PublishReadiness(readiness);
  if (!readiness.ok()) DiscoverPeers();
  return readiness.status();
}

void Node::AnnounceShutdown() {
  rest_server_->DisableKeepAlive();
  PublishReadiness(MakeError(Reason::kShuttingDown, "the node is shutting down"));
}

void Node::PublishReadiness(StatusOr<std::string> readiness) {
  grpc_server_->SetServing(readiness.ok());
  ready_gauge_.Set(readiness.ok() ? 1 : 0);
  MutexLock lock(mutex_);
  readiness_ = std::move(readiness);
}

StatusOr<std::string> Node::Readiness() const {
  MutexLock lock(mutex_);
  if (readiness_.has_value()) return *readiness_;
  return access_->StartingError();
}

Status Node::ListenAll() {
  if (file_budget_.connections_max < config_.limits.connections_max ||
      file_budget_.shard_count_max < placement::PlacementOptions().replicas_per_worker_max) {
    VECTRON_LOG_WARN(
        "this process may only have {} files open, which limits it to {} connections per interface "
        "and {} loaded shards; raise the limit with ulimit -n",
        OpenFilesMax(), file_budget_.connections_max, file_budget_.shard_count_max);
  }
  const Budget::Options decode_budget{.memory_bytes_max = config_.limits.request_memory_bytes_max,
                                      .pool = request_memory_,
                                      .clock = runtime_};
  if (config_.has_api_key() || !config_.audit_log.empty()) {
    VECTRON_ASSIGN_OR_RETURN(audit_log_, auth::AuditLog::Open(config_.audit_log, runtime_));
  }
  observer_ = std::make_unique<telemetry::RequestObserver>(ObserverOptionsOf(config_), runtime_,
                                                           metrics_.get());
  access_ = std::make_unique<auth::AccessControl>(
      auth::AccessControlOptions{.clock = runtime_,
                                 .metrics = metrics_.get(),
                                 .audit = audit_log_.get(),
                                 .observer = observer_.get(),
                                 .api_key = config_.api_key,
                                 .read_only_api_key = config_.read_only_api_key,
                                 .jwt_audience = config_.jwt_audience});
  api::rest::RestOptions rest_options;
  for (const auto* models : {&config_.embedding_models, &config_.rerank_models}) {
    for (const embedding::ModelConfig& model : *models) {
      if (!model.is_reranker()) rest_options.embedding_models.push_back(model.name);
      // A request without a timeout must be able to wait for the slowest provider, and then run.
      rest_options.default_timeout = std::max<std::chrono::milliseconds>(
          rest_options.default_timeout, model.timeout + kTimeAfterEmbedding);
    }
  }
  const api::GrpcServiceOptions service_options{.access = access_.get(),
                                                .runtime = runtime_,
                                                .limits = config_.limits,
                                                .decode_budget = decode_budget};
  grpc_services_ = api::qdrant_grpc::MakeServices({.grpc = service_options,
                                                   .default_timeout = rest_options.default_timeout,
                                                   .backups = backups_.get()});
  grpc_services_.push_back(api::MakeGrpcService(service_options));
  standby_ = standby::StandbyService::Make(metrics_.get());
  grpc_services_.push_back(api::MakeStandbyMethods(service_options, standby_.get()));
  std::vector<net::Service*> services;
  for (const auto& service : grpc_services_) services.push_back(service.get());
  net::GrpcServerOptions grpc_options;
  grpc_options.listen = config_.grpc_listen.ToString();
  grpc_options.tls = client_tls_->context();
  grpc_options.message_bytes_max = config_.limits.request_bytes_max;
  grpc_options.connections_max = file_budget_.connections_max;
  memory_.ClampToFraction(&grpc_options.received_bytes_max, kQueueDivisor);
  memory_.ClampToFraction(&grpc_options.total_response_bytes_max, kQueueDivisor);
  prometheus::Counter& refused =
      prometheus::BuildCounter()
          .Name("vectron_grpc_connections_refused_total")
          .Help("gRPC connections refused or evicted because --connections-max was reached")
          .Register(*metrics_)
          .Add({});
  grpc_options.serving = false;
  grpc_options.on_connection_refused = [&refused] { refused.Increment(); };
  VECTRON_ASSIGN_OR_RETURN(grpc_server_, net::GrpcServer::Start(runtime_, grpc_options, services));
  rest_options.http.listen = config_.http_listen.ToString();
  rest_options.http.tls = client_tls_->context();
  rest_options.http.cors = api::rest::CorsPolicy(config_.cors_origins);
  // With TLS, a browser rejects the certificate for a name that is not the server's.
  if (!config_.has_api_key() && !config_.client_tls.is_set() && !config_.insecure) {
    rest_options.check_host = CheckLoopbackHost;
  }
  rest_options.http.drain_timeout = std::chrono::seconds(config_.drain_seconds);
  rest_options.readiness = [this] { return Readiness(); };
  memory_.ClampToFraction(&rest_options.http.total_body_bytes_max, kQueueDivisor);
  memory_.ClampToFraction(&rest_options.http.total_response_bytes_max, kQueueDivisor);
  rest_options.decode_budget = decode_budget;
  rest_options.backups = backups_.get();
  rest_options.limits = config_.limits;
  rest_options.limits.connections_max = file_budget_.connections_max;
  rest_server_ = std::make_unique<api::rest::RestServer>(rest_options, access_.get(),
                                                         metrics_.get(), runtime_);
  return rest_server_->Start();
}

std::string Node::http_address() const {
  return ListenAddress{config_.http_listen.host, rest_server_->port()}.ToString();
}

std::string Node::http_url() const {
  return (config_.client_tls.is_set() ? "https://" : "http://") + http_address();
}

std::string Node::grpc_address() const { return grpc_server_->address(); }

std::string Node::internal_address() const { return network_->internal_address(); }

void Node::Stop(std::chrono::milliseconds grace) {
  if (stopped_) return;
  stopped_ = true;
  const Deadline deadline = runtime_->Now() + grace;
  // Stop backups before the servers, so that requests waiting for a backup job get a response.
  backups_->Stop();
  if (gateway_ != nullptr) gateway_->CancelWritesAt(deadline);
  {
    // Stop both servers concurrently; in sequence they could take twice the grace period.
    Thread grpc_stop = runtime_->StartThread("grpc-stop", ThreadPriority::kNormal, [this, grace] {
      if (grpc_server_ != nullptr) grpc_server_->Shutdown(grace);
    });
    if (rest_server_ != nullptr) rest_server_->Stop();
    grpc_stop.Join();
  }
  if (gateway_ != nullptr) gateway_->CancelWritesAt(runtime_->Now());
  if (standby_ != nullptr) standby_->Stop();
  if (embedder_ != nullptr) embedder_->Stop();
  if (reranker_ != nullptr) reranker_->Stop();
  if (worker_ != nullptr) {
    worker_->Stop(deadline);
    time_file_->Save(worker_->Time());
    SaveMap(local_status_->Map());
  }
  if (placement_ != nullptr) placement_->Stop();
  if (host_ != nullptr) host_->Stop();
  if (network_ != nullptr) network_->Stop();
}

}  // namespace vectron::server
