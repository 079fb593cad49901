#include <google/protobuf/util/time_util.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "api/qdrant_grpc/rpc.h"
#include "api/rest/backup_call.h"
#include "backup/snapshots.h"
#include "qdrant/snapshots_service.pb.h"

// Implements the gRPC service qdrant.Snapshots. Like the REST routes, it requires the cluster-wide
// "manage" permission, because a backup target (the storage location for backups and snapshots)
// can hold the data of any collection.

namespace vectron::api::qdrant_grpc {
namespace {

void FillSnapshot(const backup::SnapshotInfo& info, pb::SnapshotDescription* out) {
  out->set_name(info.name);
  out->set_size(static_cast<int64_t>(info.size_bytes));
  if (!info.checksum.empty()) out->set_checksum(info.checksum);
  *out->mutable_creation_time() =
      google::protobuf::util::TimeUtil::SecondsToTimestamp(info.created_at_ms / 1000);
}

// Runs `task` on a thread that is allowed to do blocking I/O. If the task returns an error, the
// call is finished with that error. A task that returns OK must finish the call itself.
template <typename AnyRpc>
void RunBlocking(AnyRpc rpc, std::function<Status()> task) {
  const bool is_queued = rpc.context().blocking_pool->TrySubmit([rpc, task = std::move(task)] {
    const Status status =
        rpc.is_cancelled() ? MakeError(Reason::kCancelled, "the call was cancelled") : task();
    if (!status.ok()) rpc.Finish(status);
  });
  if (!is_queued)
    rpc.Finish(MakeError(Reason::kOverloaded, "too many backup requests are waiting"));
}

// Like RunBlocking, but checks for the "manage" permission and passes the request's collection name
// to `task`. An alias is resolved first. An unknown name is passed on unchanged, because a dropped
// collection can still have snapshots.
template <typename AnyRpc>
Status RunForCollection(AnyRpc rpc, Deadline deadline,
                        std::function<Status(const backup::SnapshotOwner& collection)> task) {
  VECTRON_RETURN_IF_ERROR(rpc.session()->RequireGlobalAccess(Access::kManage));
  rpc.session()->FindCollection(
      rpc.request().collection_name(), {.deadline = deadline},
      [rpc, task = std::move(task)](const StatusOr<cluster::CollectionInfo>& info) {
        if (!info.ok() && ReasonOf(info.status()) != Reason::kCollectionNotFound) {
          return rpc.Finish(info.status());
        }
        const std::string& name = rpc.request().collection_name();
        const backup::SnapshotOwner owner{name, info.ok() ? info->config.name : name};
        RunBlocking(rpc, [task, owner] { return task(owner); });
      });
  return OkStatus();
}

// Queues a backup service job by calling `start(callback)`, and records the job in the audit log.
// Returns an error if the job cannot be queued. If the job later succeeds, calls
// `on_success(JobInfo)`. If it fails, finishes the RPC with the job's error.
template <typename AnyRpc, typename Start, typename OnSuccess>
Status RunJob(AnyRpc rpc, const Start& start, OnSuccess on_success) {
  const auto done = [rpc, on_success](const StatusOr<backup::JobInfo>& finished) {
    const Status status = finished.ok() ? finished->error : finished.status();
    status.ok() ? on_success(*finished) : rpc.Finish(status);
  };
  return rest::StartAuditedJob(rpc.session(), start, done).status();
}

Status CreateSnapshot(Rpc<pb::CreateSnapshotRequest, pb::CreateSnapshotResponse> rpc,
                      const gateway::RequestOptions& /*options*/) {
  VECTRON_RETURN_IF_ERROR(rpc.session()->RequireGlobalAccess(Access::kManage));
  backup::BackupService* const backups = rpc.context().backups;
  const auto start = [&](Callback<backup::JobInfo> done) {
    return backup::CreateSnapshot(backups, rpc.request().collection_name(),
                                  rpc.context().grpc.runtime, std::move(done));
  };
  return RunJob(rpc, start, [rpc, backups](const backup::JobInfo& job) {
    RunBlocking(rpc, [rpc, backups, ref = job.backup]() -> Status {
      VECTRON_ASSIGN_OR_RETURN(const auto info, backup::DescribeSnapshot(backups, ref));
      FillSnapshot(info, rpc.response()->mutable_snapshot_description());
      rpc.Finish(OkStatus());
      return OkStatus();
    });
  });
}

Status ListSnapshots(Rpc<pb::ListSnapshotsRequest, pb::ListSnapshotsResponse> rpc,
                     const gateway::RequestOptions& options) {
  return RunForCollection(
      rpc, options.deadline, [rpc](const backup::SnapshotOwner& collection) -> Status {
        VECTRON_ASSIGN_OR_RETURN(const auto infos,
                                 backup::ListSnapshots(rpc.context().backups, collection));
        for (const backup::SnapshotInfo& info : infos) {
          FillSnapshot(info, rpc.response()->add_snapshot_descriptions());
        }
        rpc.Finish(OkStatus());
        return OkStatus();
      });
}

Status DeleteSnapshot(Rpc<pb::DeleteSnapshotRequest, pb::DeleteSnapshotResponse> rpc,
                      const gateway::RequestOptions& options) {
  return RunForCollection(
      rpc, options.deadline, [rpc](const backup::SnapshotOwner& collection) -> Status {
        backup::BackupService* const backups = rpc.context().backups;
        const std::string& name = rpc.request().snapshot_name();
        VECTRON_RETURN_IF_ERROR(
            backup::CheckSnapshotBelongsToCollection(backups, name, collection));
        const auto start = [&](Callback<backup::JobInfo> done) {
          return backups->Delete(backup::SnapshotRef(name), std::move(done));
        };
        return RunJob(rpc, start,
                      [rpc](const backup::JobInfo& /*job*/) { rpc.Finish(OkStatus()); });
      });
}

}  // namespace

void AddSnapshotMethods(QdrantService* service) {
  service->Add("Create", CreateSnapshot);
  service->Add("List", ListSnapshots);
  service->Add("Delete", DeleteSnapshot);
}

}  // namespace vectron::api::qdrant_grpc
