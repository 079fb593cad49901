#include "backup/cluster_access.h"

#include <fmt/format.h>

#include <utility>

#include "backup/job.h"
#include "model/cluster_version.h"
#include "shard/recovery/snapshot_store.h"

namespace vectron::backup {
namespace {

using TransferStep = cluster::FileTransferRequest::Step;

// A transfer copies a shard's files from or to a worker, in a sequence of requests called steps.

// How often a worker is asked for the progress of a step.
constexpr std::chrono::milliseconds kProgressPollPeriod{500};
// A step fails at once if its connection does. This is for a worker that only stops responding.
constexpr std::chrono::minutes kSilenceTimeout{2};
constexpr std::chrono::minutes kKeepAlivePeriod{1};
// How long the start of a transfer is retried: long enough for a shard to elect a leader, for a
// replica to finish moving, or for the connection to a restarted node to be re-established.
constexpr std::chrono::seconds kTransferRetryWindow{15};
constexpr std::chrono::milliseconds kTransferRetryDelay{250};

}  // namespace

std::vector<int64_t> ClusterAccess::ClockCorrectionsMs() const {
  constexpr int64_t kDriftMsMax = 60'000;
  std::vector<int64_t> times;
  const cluster::TimeRecord record = time ? time() : cluster::TimeRecord();
  for (const cluster::TimeRecord::Step& step : record.steps()) {
    if (step.size_ms() > kDriftMsMax) times.push_back(step.to_ms());
  }
  return times;
}

StatusOr<cluster::ClusterMapPtr> ClusterAccess::ReadMap(Job* job) const {
  return job->Await<cluster::ClusterMapPtr>(
      [this](auto done) { placement->GetMap(CallDeadline(), std::move(done)); });
}

bool ClusterAccess::HasDirectTransfers() const {
  const cluster::ClusterMapPtr map = cached_map();
  return map != nullptr && IsEnabled(kDirectTransfers, map->cluster_version);
}

TransferBackoff::TransferBackoff(const Clock* clock, const Job* job)
    : clock_(*clock), job_(*job), end_(clock->Now() + kTransferRetryWindow) {}

Status TransferBackoff::BackOffOrFail(const Status& last_error) const {
  return clock_.Now() >= end_ ? last_error : job_.Sleep(kTransferRetryDelay);
}

ShardTransfer::ShardTransfer(const ClusterAccess* cluster, Job* job, NodeId node, ShardId shard)
    : ShardTransfer(cluster, job, node, cluster->runtime->NewSeed()) {
  shard_ = shard;
}

ShardTransfer::ShardTransfer(const ClusterAccess* cluster, Job* job, NodeId node, uint64_t seed_id)
    : cluster_(*cluster),
      job_(*job),
      node_(node),
      worker_(cluster->find_worker(node)),
      id_(seed_id) {
  if (worker_ == nullptr || !cluster->HasDirectTransfers()) return;
  keep_alive_.emplace(cluster->runtime, PeriodicTask::Options{"backup-transfer", kKeepAlivePeriod},
                      [this] { RequestProgress("", [](const auto&) {}); });
}

ShardTransfer::~ShardTransfer() {
  keep_alive_.reset();
  *cancelled_ = true;
  if (worker_ == nullptr) return;
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kEnd);
  request.read.deadline = cluster_.runtime->Now() + kSilenceTimeout;
  worker_->TransferFiles(std::move(request), [](const auto&) {});
}

StatusOr<cluster::FileTransferResponse> ShardTransfer::Export(const CollectionConfig& config) {
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kExport);
  request.data = shard::EncodeDescriptor(shard::ShardDescriptor{.vectors = config.vectors});
  return Call(std::move(request));
}

StatusOr<std::string> ShardTransfer::Read(const std::string& path, uint64_t offset) {
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kRead);
  request.path = path;
  request.offset = offset;
  VECTRON_ASSIGN_OR_RETURN(cluster::FileTransferResponse response, Call(std::move(request)));
  return std::move(response.data);
}

StatusOr<cluster::FileTransferResponse> ShardTransfer::BeginImport(
    const std::vector<ShardFile>& files) {
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kBeginImport);
  request.files = files;
  const TransferBackoff backoff(cluster_.runtime, &job_);
  while (true) {
    StatusOr<cluster::FileTransferResponse> response = Call(request);
    if (!absl::IsUnavailable(response.status())) return response;
    VECTRON_RETURN_IF_ERROR(backoff.BackOffOrFail(response.status()));
  }
}

Status ShardTransfer::Write(const ShardFile& file, uint64_t offset, std::string_view data) {
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kWrite);
  request.path = file.path;
  request.files = {file};
  request.offset = offset;
  request.data = data;
  return Call(std::move(request)).status();
}

Status ShardTransfer::AccessTarget(TransferStep step, const cluster::TargetRef& target,
                                   const ShardFile& file,
                                   const std::function<void(uint64_t)>& on_progress) {
  cluster::FileTransferRequest request = MakeRequest(step);
  request.path = file.path;
  request.files = {file};
  request.target = target;
  return Call(std::move(request), on_progress).status();
}

StatusOr<uint64_t> ShardTransfer::Import(uint64_t map_version) {
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kImport);
  request.map_version = map_version;
  VECTRON_ASSIGN_OR_RETURN(const cluster::FileTransferResponse response, Call(std::move(request)));
  return response.point_count;
}

Status ShardTransfer::BeginSeed(ShardId shard) {
  shard_ = shard;
  return Call(MakeRequest(TransferStep::kBeginSeed)).status();
}

StatusOr<LogIndex> ShardTransfer::FinishSeed(LogIndex marker) {
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kFinishSeed);
  request.read.min_index = marker;
  VECTRON_ASSIGN_OR_RETURN(const cluster::FileTransferResponse response, Call(std::move(request)));
  return response.index;
}

cluster::FileTransferRequest ShardTransfer::MakeRequest(TransferStep step) const {
  cluster::FileTransferRequest request;
  request.route.shard = shard_;
  request.read.deadline = kNoDeadline;
  request.transfer_id = id_;
  request.step = step;
  return request;
}

void ShardTransfer::RequestProgress(const std::string& path,
                                    Callback<cluster::FileTransferResponse> done) const {
  cluster::FileTransferRequest request;
  request.read.deadline = cluster_.CallDeadline();
  request.transfer_id = id_;
  request.step = TransferStep::kGetProgress;
  request.path = path;
  worker_->TransferFiles(std::move(request), std::move(done));
}

StatusOr<cluster::FileTransferResponse> ShardTransfer::Call(
    cluster::FileTransferRequest request, const std::function<void(uint64_t)>& on_progress) {
  const Runtime& runtime = *cluster_.runtime;
  TimePoint polled_at = runtime.Now();
  TimePoint answered_at = polled_at;
  TimePoint advanced_at = polled_at;
  uint64_t progress = 0;
  const auto watch = [&, path = request.path]() -> Status {
    if (runtime.Now() < polled_at + kProgressPollPeriod || !cluster_.HasDirectTransfers())
      return OkStatus();
    const auto report = job_.Await<cluster::FileTransferResponse>(
        [&](auto done) { RequestProgress(path, std::move(done)); });
    polled_at = runtime.Now();
    if (report.ok()) {
      answered_at = polled_at;
      if (std::exchange(progress, report->progress) != report->progress) advanced_at = polled_at;
      if (on_progress) on_progress(report->done_bytes);
    }
    if (polled_at > answered_at + kSilenceTimeout)
      return MakeError(Reason::kDeadlineExceeded, "the node does not respond");
    if (polled_at <= advanced_at + cluster_.stall_timeout) return OkStatus();
    return MakeError(
        Reason::kDeadlineExceeded,
        fmt::format("there was no progress for {} seconds: check the node's disk and log",
                    cluster_.stall_timeout / std::chrono::seconds(1)));
  };
  request.read.cancelled = cancelled_.get();
  const auto send = [&](Callback<cluster::FileTransferResponse> done) {
    if (worker_ == nullptr) return done(MakeError(Reason::kUnavailable, "the node is unknown"));
    worker_->TransferFiles(
        std::move(request),
        [flag = cancelled_, done = std::move(done)](
            StatusOr<cluster::FileTransferResponse> result) mutable { done(std::move(result)); });
  };
  auto response = job_.Await<cluster::FileTransferResponse>(send, watch);
  if (response.ok()) return response;
  return Annotate(response.status(),
                  fmt::format("shard {} on node {}", shard_.value(), node_.value()));
}

}  // namespace vectron::backup
