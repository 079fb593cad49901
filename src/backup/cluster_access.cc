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

// Timeout of the steps that export or import a whole shard. It does not delay the detection of a
// dead worker, because a step fails as soon as its connection fails.
constexpr std::chrono::hours kWholeShardTimeout{2};
// Timeout of the other steps, such as reading or writing one chunk of a file. It includes the time
// that a step waits on the worker behind the steps of other transfers.
constexpr std::chrono::minutes kChunkTimeout{2};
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
      id_(seed_id) {}

ShardTransfer::~ShardTransfer() {
  if (worker_ == nullptr) return;
  worker_->TransferFiles(MakeRequest(TransferStep::kEnd, kChunkTimeout), [](const auto&) {});
}

StatusOr<cluster::FileTransferResponse> ShardTransfer::Export(const CollectionConfig& config) {
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kExport, kWholeShardTimeout);
  request.data = shard::EncodeDescriptor(shard::ShardDescriptor{.vectors = config.vectors});
  return Call(std::move(request));
}

StatusOr<std::string> ShardTransfer::Read(const std::string& path, uint64_t offset) {
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kRead, kChunkTimeout);
  request.path = path;
  request.offset = offset;
  VECTRON_ASSIGN_OR_RETURN(cluster::FileTransferResponse response, Call(std::move(request)));
  return std::move(response.data);
}

Status ShardTransfer::BeginImport() {
  const TransferBackoff backoff(cluster_.runtime, &job_);
  while (true) {
    const Status status = Call(MakeRequest(TransferStep::kBeginImport, kChunkTimeout)).status();
    if (!absl::IsUnavailable(status)) return status;
    VECTRON_RETURN_IF_ERROR(backoff.BackOffOrFail(status));
  }
}

Status ShardTransfer::Write(const std::string& path, uint64_t offset, std::string_view data) {
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kWrite, kChunkTimeout);
  request.path = path;
  request.offset = offset;
  request.data = data;
  return Call(std::move(request)).status();
}

StatusOr<uint64_t> ShardTransfer::Import() {
  VECTRON_ASSIGN_OR_RETURN(const cluster::FileTransferResponse response,
                           Call(MakeRequest(TransferStep::kImport, kWholeShardTimeout)));
  return response.point_count;
}

Status ShardTransfer::BeginSeed(ShardId shard) {
  shard_ = shard;
  return Call(MakeRequest(TransferStep::kBeginSeed, kWholeShardTimeout)).status();
}

StatusOr<LogIndex> ShardTransfer::FinishSeed(LogIndex marker) {
  cluster::FileTransferRequest request = MakeRequest(TransferStep::kFinishSeed, kChunkTimeout);
  request.read.min_index = marker;
  VECTRON_ASSIGN_OR_RETURN(const cluster::FileTransferResponse response, Call(std::move(request)));
  return response.index;
}

cluster::FileTransferRequest ShardTransfer::MakeRequest(TransferStep step, Duration timeout) const {
  cluster::FileTransferRequest request;
  request.route.shard = shard_;
  request.read.deadline = cluster_.runtime->Now() + timeout;
  request.transfer_id = id_;
  request.step = step;
  return request;
}

StatusOr<cluster::FileTransferResponse> ShardTransfer::Call(cluster::FileTransferRequest request) {
  request.read.cancelled = job_.cancelled();
  auto response = job_.Await<cluster::FileTransferResponse>([&](auto done) {
    if (worker_ == nullptr) return done(MakeError(Reason::kUnavailable, "the node is unknown"));
    worker_->TransferFiles(std::move(request), std::move(done));
  });
  if (response.ok()) return response;
  return Annotate(response.status(),
                  fmt::format("shard {} on node {}", shard_.value(), node_.value()));
}

}  // namespace vectron::backup
