#include "worker/worker.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "base/atomic_file.h"
#include "base/check.h"
#include "base/fair_executor.h"
#include "base/logging.h"
#include "base/scheduler.h"
#include "base/timer_queue.h"
#include "storage/open_file_allocator.h"
#include "worker/admission_control.h"
#include "worker/cluster_link.h"
#include "worker/compactor.h"
#include "worker/expirer.h"
#include "worker/file_transfers.h"
#include "worker/hash_reporter.h"
#include "worker/membership_reconciler.h"
#include "worker/recall_monitor.h"
#include "worker/request_handler.h"
#include "worker/request_tracker.h"
#include "worker/resharder.h"
#include "worker/scrubber.h"
#include "worker/shard_lifecycle.h"
#include "worker/shard_reclaimer.h"
#include "worker/shard_table.h"
#include "worker/worker_metrics.h"

namespace vectron::worker {
namespace {

constexpr std::chrono::seconds kMaintenancePeriod{1};
// Maintaining even an idle shard has a cost, so the interval between calls to MaintainShards is
// this much per shard, and at least kMaintenancePeriod.
constexpr std::chrono::milliseconds kMaintenancePeriodPerShard{10};

constexpr char kTransfersSuffix[] = "-transfers";

int ThreadCountOrDefault(int count) { return count > 0 ? count : UsableCores(); }

// Used if the environment has no governor.
constexpr uint64_t kUnlimitedBytes = uint64_t{1} << 60;

int LifecycleThreadCount(const WorkerOptions& options) {
  return std::max(options.lifecycle_thread_count, UsableCores());
}

class WorkerImpl final : public Worker {
 public:
  WorkerImpl(const WorkerOptions& options, const WorkerEnvironment& environment);
  ~WorkerImpl() override {
    Shutdown(environment_.runtime->Now(), ShardLifecycle::StopMode::kNoFlush);
  }

  Status Initialize();

  Status MembershipStatus() const override;
  std::vector<cluster::ReplicaReport> Replicas() const override { return link_->Replicas(); }
  cluster::TimeRecord Time() const override { return time_.Record(); }
  void ServeFromCachedMap(const cluster::ClusterMapPtr& map) override {
    lifecycle_->ServeFromCachedMap(map);
  }
  Status Ready() const override;
  Status CheckIndexesFit(ShardId shard) const override;
  Status StartupComplete() const override;
  void Stop(Deadline deadline) override {
    Shutdown(deadline, ShardLifecycle::StopMode::kMakeDurable);
  }

  void Write(cluster::WriteRequest request, Callback<WriteResult> done) override {
    handler_->Write(std::move(request), std::move(done));
  }
  void Search(cluster::SearchRequest request, Callback<cluster::SearchResponse> done) override {
    handler_->Search(std::move(request), std::move(done));
  }
  void Get(cluster::GetRequest request, Callback<cluster::GetResponse> done) override {
    handler_->Get(std::move(request), std::move(done));
  }
  void Scroll(cluster::ScrollRequest request, Callback<cluster::ScrollResponse> done) override {
    handler_->Scroll(std::move(request), std::move(done));
  }
  void Count(cluster::CountRequest request, Callback<cluster::CountResponse> done) override {
    handler_->Count(std::move(request), std::move(done));
  }
  void Aggregate(cluster::AggregationRequest request,
                 Callback<cluster::AggregationResponse> done) override {
    handler_->Aggregate(std::move(request), std::move(done));
  }
  // Appends a marker entry to a shard's log. Its index is the target of a later Compact or Verify.
  void AppendMarker(cluster::AppendMarkerRequest request,
                    Callback<cluster::AppendMarkerResult> done) override {
    handler_->AppendMarker(request, std::move(done));
  }
  void Compact(cluster::CompactRequest request, Callback<cluster::CompactResult> done) override {
    handler_->Compact(request, std::move(done));
  }
  void Verify(cluster::VerifyRequest request, Callback<cluster::ContentHash> done) override {
    handler_->Verify(request, std::move(done));
  }
  void TransferFiles(cluster::FileTransferRequest request,
                     Callback<cluster::FileTransferResponse> done) override {
    transfers_->Serve(std::move(request), std::move(done));
  }
  void Feed(cluster::FeedRequest request, Callback<cluster::FeedResponse> done) override {
    handler_->Feed(std::move(request), std::move(done));
  }
  void ReadChanges(cluster::ChangesRequest request,
                   Callback<cluster::ChangesResponse> done) override {
    handler_->ReadChanges(std::move(request), std::move(done));
  }

 private:
  void Shutdown(Deadline deadline, ShardLifecycle::StopMode mode);
  // Returns OK if the shard has finished replaying its log and its Raft group has a leader.
  Status CheckServing(const HostedShard& hosted) const;
  // Runs once a second. Checks the free disk space, calls MaintainShards when due, and drives the
  // scrubber and the file transfers.
  void RunMaintenance();
  // Starts the shards' background work and updates the gauges.
  void MaintainShards();
  // Returns true if the disk or memory is too full to accept more data.
  bool IsFull() const;
  cluster::NodeResources Resources() const;
  cluster::WorkerApi* FindWorker(NodeId node);
  void ScheduleMaintenance();

  const WorkerOptions options_;
  const WorkerEnvironment environment_;
  std::atomic<bool> stopped_{false};

  // Members are declared in dependency order.
  MemoryGovernor unlimited_memory_{kUnlimitedBytes};
  MemoryGovernor& memory_ =
      environment_.memory != nullptr ? *environment_.memory : unlimited_memory_;
  const std::shared_ptr<storage::SharedResources> resources_;
  const std::shared_ptr<shard::PageCache> pages_ =
      std::make_shared<shard::PageCache>(options_.page_cache_bytes);
  const std::shared_ptr<shard::PageCache> elastic_pages_ =
      std::make_shared<shard::PageCache>(SIZE_MAX, &memory_.caches());
  // Shutdown waits for its tasks, which use the members below.
  const std::shared_ptr<Scheduler> scheduler_ = std::make_shared<Scheduler>(
      environment_.runtime,
      Scheduler::Options{.high_thread_count = std::max(2, UsableCores()),
                         .disk_thread_count = std::max(2, UsableCores() / 4),
                         .low_thread_count = ThreadCountOrDefault(options_.index_thread_count)});
  ShardTable table_;
  ClusterTime time_{environment_.runtime, options_.saved_time};
  HashReporter hashes_{environment_.runtime, environment_.host, &table_};
  Compactor compactor_;
  Scrubber scrubber_;
  std::optional<ShardReclaimer> reclaimer_;
  WorkerMetrics metrics_;
  RecallMonitor recall_{environment_.runtime, &table_, environment_.metrics,
                        options_.recall_cpu_percent};
  const std::shared_ptr<RequestTracker> tracker_ = std::make_shared<RequestTracker>();
  FairExecutor executor_;
  std::unique_ptr<AdmissionControl> admission_;
  TimePoint next_shard_maintenance_;  // Accessed only on the timer thread.
  TimerQueue timers_;
  std::shared_ptr<ShardLifecycle> lifecycle_;
  const std::shared_ptr<MembershipReconciler> reconciler_;
  Resharder resharder_;
  std::shared_ptr<ClusterLink> link_;
  std::shared_ptr<RequestHandler> handler_;
  std::unique_ptr<FileTransfers> transfers_;
  std::optional<Expirer> expirer_;
};

storage::SharedResources::Options ResourceOptions(const WorkerOptions& options) {
  storage::SharedResources::Options resources;
  resources.block_cache_bytes = options.block_cache_bytes;
  resources.write_buffer_bytes = options.write_buffer_bytes;
  resources.open_files_max = options.store_open_files_max;
  resources.background_thread_count = std::max(1, UsableCores() / 2);
  return resources;
}

cluster::RegisterRequest IdentityOf(const WorkerOptions& options) {
  return {.store = options.store,
          .node = options.node,
          .cluster_id = options.cluster_id,
          .addresses = options.addresses,
          .roles = options.roles,
          .labels = options.labels,
          .versions = options.versions};
}

WorkerImpl::WorkerImpl(const WorkerOptions& options, const WorkerEnvironment& environment)
    : options_(options),
      environment_(environment),
      resources_(std::make_shared<storage::SharedResources>(ResourceOptions(options))),
      compactor_({environment.runtime, &table_, environment.host, resources_.get(), &memory_,
                  environment.metrics},
                 options.compaction_delay_max, options.is_erasure_automatic),
      scrubber_(
          {options.scrub_bytes_per_second_max, options.scrub_first_delay, options.scrub_interval},
          &table_, scheduler_.get(), environment.runtime),
      metrics_(environment.metrics),
      executor_(environment.runtime, {"search", ThreadCountOrDefault(options.search_concurrency),
                                      options.search_queue_max}),
      timers_(environment.runtime, "worker"),
      reconciler_(std::make_shared<MembershipReconciler>(MembershipReconciler::Options{},
                                                         environment.runtime, environment.host)),
      resharder_({environment.runtime, environment.host, &table_,
                  std::bind_front(&WorkerImpl::FindWorker, this)}) {
  admission_ = std::make_unique<AdmissionControl>(
      AdmissionControl::Options{.dir = options.dir,
                                .disk_reserve_bytes = options.disk_reserve_bytes,
                                .delay_max = options.write_delay_max,
                                .delayed_count_max = options.delayed_write_count_max,
                                .delayed_bytes_max = options.delayed_write_bytes_max,
                                .memory = &memory_},
      &timers_, environment.runtime);
  memory_.set_open_store_count_max(options.store_open_files_max /
                                   storage::OpenFileAllocator::kShareMin);
  reclaimer_.emplace(ShardReclaimer::Environment{
      environment.runtime, &table_, &memory_, environment.metrics,
      [this] { return admission_->CheckDiskSpace(DiskSpaceUse::kDeleteData).ok(); }});
  lifecycle_ = std::make_shared<ShardLifecycle>(
      ShardLifecycle::Options{.node = options.node,
                              .dir = options.dir,
                              .thread_count = LifecycleThreadCount(options),
                              .unindexed_scan_max = options.unindexed_scan_max,
                              .quarantine_dir = options.quarantine_dir,
                              .transfers_dir = options.dir + kTransfersSuffix},
      ShardLifecycle::Environment{
          environment.host,
          &timers_,
          &table_,
          {environment.runtime, resources_, scheduler_, &memory_, pages_, elastic_pages_},
          [this] { return admission_->CheckDiskSpace(DiskSpaceUse::kAddData); },
          environment.save_map});
  link_ = std::make_shared<ClusterLink>(
      ClusterLink::Options{IdentityOf(options), options.heartbeat_interval, options.poll_interval},
      ClusterLink::Environment{
          environment.runtime,
          environment.host,
          environment.placement,
          &timers_,
          &table_,
          lifecycle_,
          reconciler_,
          &resharder_,
          &time_,
          &hashes_,
          admission_.get(),
          environment.on_cluster_map_change,
          environment.destroyed_placement_replicas,
          environment.failed_placement_replica,
          environment.generation,
          environment.on_generation_acknowledged,
          environment.saved_time_revision,
          [this] { return IsFull(); },
          [this] { return Resources(); },
          [this](ShardId shard) { return expirer_->UnreadableTimeCount(shard); }});
  RequestHandler::Environment handler;
  handler.clock = environment.runtime;
  handler.timers = &timers_;
  handler.time = &time_;
  handler.host = environment.host;
  handler.table = &table_;
  handler.lifecycle = lifecycle_;
  handler.executor = &executor_;
  handler.request_memory = environment_.request_memory;
  handler.scheduler = scheduler_.get();
  handler.memory = &memory_;
  handler.compactor = &compactor_;
  handler.resharder = &resharder_;
  handler.hashes = &hashes_;
  handler.admission = admission_.get();
  handler.metrics = &metrics_;
  handler.recall = &recall_;
  handler.tracker = tracker_;
  handler_ = std::make_shared<RequestHandler>(options.limits, handler);
  transfers_ = std::make_unique<FileTransfers>(
      FileTransfers::Options{options.dir + kTransfersSuffix, options.disk_reserve_bytes},
      FileTransfers::Environment{environment.runtime, environment.host, &table_, lifecycle_.get(),
                                 resources_, tracker_, environment.backup_targets});
}

Status WorkerImpl::Initialize() {
  VECTRON_RETURN_IF_ERROR(MakeDirectories(options_.dir));
  VECTRON_RETURN_IF_ERROR(lifecycle_->Scan());
  VECTRON_RETURN_IF_ERROR(transfers_->Start());
  admission_->RefreshDiskSpace();
  expirer_.emplace(
      Expirer::Environment{environment_.runtime, environment_.host, &table_, &time_, this});
  link_->Start();
  ScheduleMaintenance();
  return OkStatus();
}

Status WorkerImpl::MembershipStatus() const {
  if (stopped_) return MakeError(Reason::kShuttingDown, "the worker is shutting down");
  Status registered = link_->RegistrationStatus();
  const bool is_rejected = ReasonOf(registered) == Reason::kInvalidArgument;
  // A worker that serves from a cached cluster map counts as a member even before it has
  // registered, unless the placement driver rejects it.
  if (!is_rejected && lifecycle_->HasLoadedCachedMap()) return OkStatus();
  return registered;
}

Status WorkerImpl::Ready() const {
  VECTRON_RETURN_IF_ERROR(MembershipStatus());
  VECTRON_RETURN_IF_ERROR(lifecycle_->Ready());
  for (const HostedShardPtr& hosted : table_.All()) {
    VECTRON_RETURN_IF_ERROR(CheckServing(*hosted));
    VECTRON_RETURN_IF_ERROR(CheckIndexesFit(hosted->info.id));
  }
  return lifecycle_->DiskAlarm();
}

Status WorkerImpl::CheckIndexesFit(ShardId shard) const {
  const HostedShardPtr hosted = table_.Find(shard);
  if (hosted == nullptr) return OkStatus();
  return Annotate(hosted->shard->CheckIndexesFit(),
                  fmt::format("the replica of shard {} cannot be searched", shard.value()));
}

Status WorkerImpl::StartupComplete() const {
  VECTRON_RETURN_IF_ERROR(MembershipStatus());
  VECTRON_RETURN_IF_ERROR(lifecycle_->StartupComplete());
  for (const HostedShardPtr& hosted : table_.All()) {
    // Do not wait for replicated shards. Electing their leader needs a quorum, which depends on
    // other nodes.
    if (hosted->info.replicas.size() > 1 || hosted->info.replicas[0].replica != hosted->replica)
      continue;
    // Report every error as UNAVAILABLE so that the caller keeps waiting. A permanent error cannot
    // block startup, because MaintainShards soon removes the failed shard from the table.
    const Status serving_status = CheckServing(*hosted);
    if (!serving_status.ok())
      return MakeError(Reason::kUnavailable, std::string(serving_status.message()));
  }
  return OkStatus();
}

Status WorkerImpl::CheckServing(const HostedShard& hosted) const {
  // A staging collection is hidden from clients, so it does not affect readiness.
  if (IsStagingName(hosted.collection->name)) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const consensus::GroupStatus group,
                           environment_.host->GetStatus(hosted.group()));
  const std::string name = fmt::format("shard {}", hosted.info.id.value());
  VECTRON_RETURN_IF_ERROR(Annotate(group.health, name));
  if (!group.leader.has_value()) {
    return MakeError(Reason::kUnavailable, fmt::format("{} has no leader yet", name));
  }
  if (hosted.shard->applied().descriptor != nullptr) return OkStatus();
  return MakeError(Reason::kUnavailable, fmt::format("{} has not been received yet", name));
}

bool WorkerImpl::IsFull() const {
  return !admission_->CheckDiskSpace(DiskSpaceUse::kAddData).ok() ||
         memory_.Pressure() != MemoryPressure::kNormal;
}

cluster::NodeResources WorkerImpl::Resources() const {
  if (environment_.memory == nullptr) return {};
  admission_->RefreshDiskSpace();  // The figure must include the replicas that were just deleted.
  const uint64_t free_bytes = admission_->disk_free_bytes();
  const uint64_t used_bytes = memory_.UsedBytes();
  return {
      .memory_capacity_bytes = memory_.high_watermark_bytes(),
      .memory_used_bytes = used_bytes,
      .disk_free_bytes = free_bytes - std::min(free_bytes, options_.disk_reserve_bytes),
      .memory_reclaimable_bytes = used_bytes - std::min(used_bytes, memory_.unreclaimable_bytes())};
}

cluster::WorkerApi* WorkerImpl::FindWorker(NodeId node) {
  if (node == options_.node) return this;
  return environment_.find_peer ? environment_.find_peer(node) : nullptr;
}

void WorkerImpl::ScheduleMaintenance() {
  // Capturing `this` is safe because the timer queue stops before the members that the callback
  // uses are destroyed.
  timers_.RunAfter(kMaintenancePeriod, [this] {
    RunMaintenance();
    ScheduleMaintenance();
  });
}

void WorkerImpl::RunMaintenance() {
  admission_->RefreshDiskSpace();
  if (environment_.runtime->Now() >= next_shard_maintenance_) MaintainShards();
  scrubber_.Tick();
  transfers_->Tick();
}

void WorkerImpl::MaintainShards() {
  const std::vector<HostedShardPtr> shards = table_.All();
  // RunMaintenance checks this time only once per kMaintenancePeriod. Subtracting half a period
  // rounds the time to the nearest check, instead of up to the next one.
  next_shard_maintenance_ = environment_.runtime->Now() - kMaintenancePeriod / 2 +
                            static_cast<int>(shards.size()) * kMaintenancePeriodPerShard;
  for (const HostedShardPtr& hosted : shards) {
    hosted->shard->Tick();
    Status error = hosted->shard->CorruptionStatus();
    if (error.ok()) {
      const auto group = environment_.host->GetStatus(hosted->group());
      if (group.ok()) error = group->health;
    }
    if (!error.ok()) lifecycle_->Fail(hosted->info.id, error);
  }
  compactor_.Tick();
  hashes_.Tick();
  metrics_.Update({table_, *lifecycle_, executor_, *admission_, scrubber_, *environment_.host,
                   *resources_, *pages_, memory_});
}

void WorkerImpl::Shutdown(Deadline deadline, ShardLifecycle::StopMode mode) {
  if (stopped_.exchange(true)) return;
  reclaimer_->Stop();
  compactor_.Stop();
  transfers_->Stop();
  resharder_.Stop();
  recall_.Stop();
  const bool drained = tracker_->CloseAndWait(*environment_.runtime, deadline);
  if (!drained && mode == ShardLifecycle::StopMode::kMakeDurable) {
    VECTRON_LOG_WARN("worker: stopping with requests still in flight");
  }
  link_->Stop();
  timers_.Stop();          // delayed writes fail with SHUTTING_DOWN
  lifecycle_->Stop(mode);  // stopping the groups completes pending proposals and reads

  executor_.Stop();  // runs the queued searches
  expirer_.reset();
  // All requests now have a result. Wait for the callbacks that are still running.
  tracker_->CloseAndWait(*environment_.runtime, environment_.runtime->Now() + kMaintenancePeriod);
  scheduler_->Stop();
}

}  // namespace

StatusOr<std::unique_ptr<Worker>> Worker::Start(const WorkerOptions& options,
                                                const WorkerEnvironment& environment) {
  VECTRON_CHECK(options.node != NodeId(0));
  VECTRON_CHECK(environment.runtime != nullptr && environment.host != nullptr &&
                environment.placement != nullptr && environment.metrics != nullptr);
  auto worker = std::make_unique<WorkerImpl>(options, environment);
  VECTRON_RETURN_IF_ERROR(Annotate(worker->Initialize(), "worker"));
  return worker;
}

}  // namespace vectron::worker
