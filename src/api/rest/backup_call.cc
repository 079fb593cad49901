#include "api/rest/backup_call.h"

#include <fmt/format.h>

#include <set>
#include <utility>

#include "api/rest/qdrant_json/backup_json.h"
#include "api/rest/qdrant_json/json_reader.h"

namespace vectron::api::rest {
namespace {

StatusOr<BackupParams> ParseBackupParams(const Call& call, std::set<std::string> allowed) {
  BackupParams params;
  const bool takes_wait = allowed.contains("wait");
  for (const auto& [name, value] : call.query()) {
    if (allowed.erase(name) == 0) {
      if (name != "wait" ? IsHarmlessOption(name) : !takes_wait) continue;
      return InvalidArgument(fmt::format("unknown or repeated parameter '{}'", name.substr(0, 64)));
    }
    if (name == "target") params.target = value;
    if (name == "checksum") params.checksum = value;
    if (name == "priority") VECTRON_RETURN_IF_ERROR(CheckSnapshotPriority(value));
    if (name != "wait") continue;
    if (value != "true" && value != "false") {
      return InvalidArgument("parameter 'wait' must be true or false");
    }
    params.wait = value == "true";
  }
  return params;
}

}  // namespace

void AddBackupRoute(const RestContext& context, Router* router, std::string_view method,
                    std::string_view pattern, RouteBody body,
                    std::initializer_list<std::string> allowed, BackupHandler handler) {
  router->Add(method, pattern, body,
              [&context, allowed = std::set<std::string>(allowed), handler](const CallPtr& call) {
                const Status access = call->session()->RequireGlobalAccess(Access::kManage);
                if (!access.ok()) return call->SendError(access);
                if (context.backups == nullptr) {
                  return call->SendError(MakeError(Reason::kUnsupported, "backups are disabled"));
                }
                VECTRON_ASSIGN_OR_SEND(call, const BackupParams params,
                                       ParseBackupParams(*call, allowed));
                handler(context, call, params);
              });
}

void RunBlocking(ThreadPool* pool, const CallPtr& call, std::function<Status()> task) {
  const bool is_queued = pool->TrySubmit([call, task = std::move(task)] {
    // Skip the task if the client has disconnected. A server shutdown disconnects all clients, so
    // the pool's queue then drains quickly.
    if (call->exchange().client_disconnected()->load()) return;
    RunCatchingExceptions(call, [&] {
      if (const Status status = task(); !status.ok()) call->SendError(status);
    });
  });
  if (is_queued) return;
  call->SendError(MakeError(Reason::kOverloaded, "too many backup requests are waiting"));
}

StatusOr<backup::JobInfo> StartAuditedJob(auth::Session* session, const JobStarter& start,
                                          Callback<backup::JobInfo> done) {
  // The job outlives the request, and may even finish it before `start` returns.
  const std::shared_ptr<auth::Session> owner = session->shared_from_this();
  owner->AlwaysRecordChanges();
  StatusOr<backup::JobInfo> job =
      start([owner, done = std::move(done)](StatusOr<backup::JobInfo> ended) mutable {
        if (ended.ok()) {
          for (const std::string& change : ended->changes) {
            owner->RecordChange(fmt::format("job {}: {}", ended->id, change), OkStatus());
          }
          owner->RecordChange(ended->description, ended->error);
        }
        if (done) done(std::move(ended));
      });
  job.ok() ? owner->RecordQueued(job->description)
           : owner->RecordChange("queue a backup job", job.status());
  return job;
}

void RunBackupJob(const CallPtr& call, bool wait, const JobStarter& start,
                  std::function<void(const backup::JobInfo&)> respond) {
  Callback<backup::JobInfo> done;
  if (wait) {
    done = OnSuccess<backup::JobInfo>(call, [call, respond](const backup::JobInfo& job) {
      job.error.ok() ? respond(job) : call->SendError(job.error, WriteBackupJob(job));
    });
  }
  const StatusOr<backup::JobInfo> job = StartAuditedJob(call->session(), start, std::move(done));
  if (!job.ok()) return call->SendError(job.status());
  if (!wait) respond(*job);
}

}  // namespace vectron::api::rest
