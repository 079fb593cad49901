#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/rest/backup_call.h"
#include "api/rest/qdrant_json/backup_json.h"
#include "api/rest/qdrant_json/fields.h"
#include "model/payload/json_writer.h"

// Routes for backups. Creating, restoring, verifying or deleting a backup runs as a background job,
// which clients can poll or cancel. The `target` parameter selects where the backups are stored.

namespace vectron::api::rest {
namespace {

template <typename T>
std::string WriteBackupArray(const std::vector<T>& items, std::string (*write)(const T&)) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('[');
  for (const T& item : items) json.Raw(write(item));
  json.End(']');
  return out;
}

void RunAndSendJob(const CallPtr& call, const BackupParams& params, const JobStarter& start) {
  RunBackupJob(call, params.wait, start,
               [call](const backup::JobInfo& job) { call->SendOk(WriteBackupJob(job)); });
}

void CreateBackup(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  VECTRON_ASSIGN_OR_SEND(call, backup::CreateOptions options,
                         ParseCreateBackup(call->request().body));
  options.backup.target = params.target;
  RunAndSendJob(call, params, [&](Callback<backup::JobInfo> done) {
    return context.backups->Create(options, std::move(done));
  });
}

void RestoreBackup(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  VECTRON_ASSIGN_OR_SEND(call, backup::RestoreOptions options,
                         ParseRestoreBackup(call->request().body));
  options.backup = {params.target, call->param(0)};
  RunAndSendJob(call, params, [&](Callback<backup::JobInfo> done) {
    return context.backups->Restore(options, std::move(done));
  });
}

void VerifyBackup(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  RunAndSendJob(call, params, [&](Callback<backup::JobInfo> done) {
    return context.backups->Verify({params.target, call->param(0)}, std::move(done));
  });
}

void DeleteBackup(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  RunAndSendJob(call, params, [&](Callback<backup::JobInfo> done) {
    return context.backups->Delete({params.target, call->param(0)}, std::move(done));
  });
}

void CloneCollection(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  backup::CloneOptions options{call->param(0), ""};
  const Status parsed =
      ParseJsonObjectBody(call->request().body, [&](JsonReader* json, std::string_view key) {
        return key == "new_name" ? json->ReadString(&options.new_name) : json->UnknownField(key);
      });
  if (!parsed.ok()) return call->SendError(parsed);
  RunAndSendJob(call, params, [&](Callback<backup::JobInfo> done) {
    return context.backups->Clone(options, std::move(done));
  });
}

void ListBackups(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  RunBlocking(context.backup_pool, call, [&context, call, params]() -> Status {
    VECTRON_ASSIGN_OR_RETURN(const auto backups, context.backups->List(params.target));
    call->SendOk(WriteBackupArray(backups, WriteBackupInfo));
    return OkStatus();
  });
}

void GetBackup(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  RunBlocking(context.backup_pool, call, [&context, call, params]() -> Status {
    const backup::BackupRef ref{params.target, call->param(0)};
    VECTRON_ASSIGN_OR_RETURN(const backup::BackupInfo info, context.backups->Describe(ref));
    call->SendOk(WriteBackupInfo(info));
    return OkStatus();
  });
}

void ListBackupJobs(const RestContext& context, const CallPtr& call, const BackupParams&) {
  call->SendOk(WriteBackupArray(context.backups->Jobs(), WriteBackupJob));
}

void GetBackupJob(const RestContext& context, const CallPtr& call, const BackupParams&) {
  const std::optional<backup::JobInfo> job = context.backups->FindJob(call->param(0));
  if (job.has_value()) return call->SendOk(WriteBackupJob(*job));
  call->SendError(MakeError(Reason::kBackupNotFound,
                            "this node has no backup job with that id; a job is known only to the "
                            "node that started it and is forgotten when that node restarts"));
}

void CancelBackupJob(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  if (context.backups->Cancel(call->param(0))) {
    // Record the cancellation in the audit log.
    call->session()->RecordChange("cancel job " + call->param(0), OkStatus());
  }
  GetBackupJob(context, call, params);
}

}  // namespace

void AddBackupRoutes(const RestContext& context, Router* router) {
  const auto add = [&](const char* method, const char* pattern, RouteBody body,
                       std::initializer_list<std::string> allowed, BackupHandler handler) {
    AddBackupRoute(context, router, method, pattern, body, allowed, handler);
  };
  add("GET", "/backups", RouteBody::kNone, {"target"}, ListBackups);
  add("POST", "/backups", RouteBody::kJson, {"target", "wait"}, CreateBackup);
  add("GET", "/backups/{backup_name}", RouteBody::kNone, {"target"}, GetBackup);
  add("DELETE", "/backups/{backup_name}", RouteBody::kNone, {"target", "wait"}, DeleteBackup);
  add("POST", "/backups/{backup_name}/verify", RouteBody::kJson, {"target", "wait"}, VerifyBackup);
  add("POST", "/backups/{backup_name}/restore", RouteBody::kJson, {"target", "wait"},
      RestoreBackup);
  add("POST", "/collections/{collection_name}/clone", RouteBody::kJson, {"wait"}, CloneCollection);
  add("GET", "/backup-jobs", RouteBody::kNone, {}, ListBackupJobs);
  add("GET", "/backup-jobs/{job_id}", RouteBody::kNone, {}, GetBackupJob);
  add("DELETE", "/backup-jobs/{job_id}", RouteBody::kNone, {}, CancelBackupJob);
}

}  // namespace vectron::api::rest
