#include <absl/strings/match.h>
#include <fmt/format.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "api/rest/backup_call.h"
#include "api/rest/call_options.h"
#include "api/rest/http/media_type.h"
#include "api/rest/http/multipart.h"
#include "api/rest/qdrant_json/backup_json.h"
#include "backup/archive.h"
#include "backup/snapshots.h"
#include "base/logging.h"
#include "base/sha256.h"
#include "model/payload/json_writer.h"

// Qdrant's routes for collection snapshots. A snapshot here is a backup of one collection, not a
// Raft snapshot. See backup/snapshots.h.

namespace vectron::api::rest {
namespace {

// Runs `task` on `pool` with the collection name from the URL path, after resolving an alias. An
// unknown name is passed unchanged, because snapshots outlive their collection.
void RunForCollection(const RestContext& context, const CallPtr& call, ThreadPool* pool,
                      std::function<Status(const backup::SnapshotOwner& collection)> task) {
  const auto next = [call, pool, task = std::move(task)](StatusOr<cluster::CollectionInfo> info) {
    if (!info.ok() && ReasonOf(info.status()) != Reason::kCollectionNotFound) {
      return call->SendError(info.status());
    }
    const backup::SnapshotOwner owner{call->param(0),
                                      info.ok() ? info->config.name : call->param(0)};
    RunBlocking(pool, call, [task, owner] { return task(owner); });
  };
  call->session()->FindCollection(call->param(0),
                                  {.deadline = DeadlineOf(*call, context.default_timeout)},
                                  OnResult<cluster::CollectionInfo>(call, next));
}

// The response to a request with wait=false, whose job is queued and has no result yet.
void SendAccepted(const RestContext& context, const CallPtr& call) {
  const std::chrono::duration<double> elapsed =
      context.runtime->Now() - call->request().received_at;
  HttpResponse response;
  response.status = 202;
  JsonWriter json(&response.body);
  json.Begin('{').Key("status").Value("accepted").Key("time").Value(elapsed.count()).End('}');
  call->Send(std::move(response));
}

// Starts a job. If `wait` is set, responds with `true` when the job finishes. If `wait` is not set,
// responds with 202 immediately.
void RunSnapshotJob(const RestContext& context, const CallPtr& call, bool wait,
                    const JobStarter& start) {
  RunBackupJob(call, wait, start, [&context, call, wait](const backup::JobInfo&) {
    wait ? call->SendOk("true") : SendAccepted(context, call);
  });
}

backup::ArchiveFileOpener SnapshotFileOpener(const RestContext& context) {
  return [&context](const backup::BackupFile& file) {
    return context.backups->OpenFile(backup::kDefaultTarget, file);
  };
}

// Returns the archive's SHA-256. Reads the whole snapshot if the manifest has no checksum.
StatusOr<std::string> SnapshotChecksum(const RestContext& context, const CallPtr& call,
                                       const backup::Manifest& manifest) {
  if (!manifest.archive_sha256.empty()) return manifest.archive_sha256;
  return backup::HashArchive(manifest, SnapshotFileOpener(context), [&call] {
    const bool is_disconnected = call->exchange().client_disconnected()->load();
    return is_disconnected ? MakeError(Reason::kCancelled, "the client disconnected") : OkStatus();
  });
}

Status CheckSnapshotChecksum(const std::string& expected, const std::string& actual) {
  if (expected.empty() || absl::EqualsIgnoreCase(expected, actual)) return OkStatus();
  return InvalidArgument(
      fmt::format("the checksum does not match: the snapshot's SHA-256 is {}", actual));
}

// Streams the uploaded archive: the "snapshot" field of a multipart form, or else the whole body.
class UploadedArchive final : public backup::ByteSource {
 public:
  explicit UploadedArchive(HttpExchange* exchange) : exchange_(exchange) {
    const std::string boundary = FormDataBoundary(exchange->request().content_type);
    if (boundary.empty()) return;
    form_.emplace(boundary, "snapshot", [exchange] { return exchange->ReadBodyChunk(); });
  }

  StatusOr<size_t> Read(std::span<char> buffer) override {
    if (unread_.empty()) {
      VECTRON_ASSIGN_OR_RETURN(chunk_,
                               form_.has_value() ? form_->Read() : exchange_->ReadBodyChunk());
      hash_.Update(chunk_);
      unread_ = chunk_;
    }
    const size_t bytes = unread_.copy(buffer.data(), buffer.size());
    unread_.remove_prefix(bytes);
    return bytes;
  }

  std::string FinishChecksum() { return hash_.FinishHex(); }

 private:
  HttpExchange* const exchange_;
  std::optional<MultipartFieldReader> form_;
  std::string chunk_;
  std::string_view unread_;  // The unread suffix of chunk_.
  Sha256 hash_;
};

Status ImportSnapshot(const RestContext& context, const CallPtr& call, const backup::BackupRef& ref,
                      const std::string& checksum) {
  UploadedArchive source(&call->exchange());
  const auto begin =
      [&](backup::Manifest manifest) -> StatusOr<std::unique_ptr<backup::BackupImport>> {
    if (manifest.collections.size() != 1) {
      return InvalidArgument("a snapshot must contain exactly one collection");
    }
    manifest.label = backup::kUploadLabel;
    return context.backups->BeginImport(ref, std::move(manifest));
  };
  const auto import = backup::ReadArchive(&source, begin);
  const Reason reason = ReasonOf(import.status());
  if (reason == Reason::kCorruption || reason == Reason::kIncompatibleFormat) {
    return InvalidArgument("invalid snapshot: " + std::string(import.status().message()));
  }
  VECTRON_RETURN_IF_ERROR(import.status());
  VECTRON_RETURN_IF_ERROR(CheckSnapshotChecksum(checksum, source.FinishChecksum()));
  return (*import)->Commit();
}

void RestoreSnapshot(const RestContext& context, const CallPtr& call, const backup::BackupRef& ref,
                     bool wait) {
  const auto start = [&](Callback<backup::JobInfo> done) {
    return context.backups->Restore(
        {.backup = ref, .new_name = call->param(0), .replace = true, .requires_same_vectors = true},
        std::move(done));
  };
  RunSnapshotJob(context, call, wait, start);
}

void CreateSnapshot(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  const auto start = [&](Callback<backup::JobInfo> done) {
    return backup::CreateSnapshot(context.backups, call->param(0), context.runtime,
                                  std::move(done));
  };
  RunBackupJob(call, params.wait, start, [&context, call, params](const backup::JobInfo& job) {
    if (!params.wait) return SendAccepted(context, call);
    RunBlocking(context.backup_pool, call, [&context, call, ref = job.backup]() -> Status {
      VECTRON_ASSIGN_OR_RETURN(const auto info, backup::DescribeSnapshot(context.backups, ref));
      call->SendOk(WriteSnapshotDescription(info));
      return OkStatus();
    });
  });
}

void ListSnapshots(const RestContext& context, const CallPtr& call, const BackupParams&) {
  const auto list = [&context, call](const backup::SnapshotOwner& collection) -> Status {
    VECTRON_ASSIGN_OR_RETURN(const auto infos, backup::ListSnapshots(context.backups, collection));
    std::string out;
    JsonWriter json(&out);
    json.Begin('[');
    for (const backup::SnapshotInfo& info : infos) json.Raw(WriteSnapshotDescription(info));
    json.End(']');
    call->SendOk(std::move(out));
    return OkStatus();
  };
  RunForCollection(context, call, context.backup_pool, list);
}

void DeleteSnapshot(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  const auto remove = [&context, call, params](const backup::SnapshotOwner& collection) -> Status {
    VECTRON_RETURN_IF_ERROR(
        backup::CheckSnapshotBelongsToCollection(context.backups, call->param(1), collection));
    const auto start = [&](Callback<backup::JobInfo> done) {
      return context.backups->Delete(backup::SnapshotRef(call->param(1)), std::move(done));
    };
    RunSnapshotJob(context, call, params.wait, start);
    return OkStatus();
  };
  RunForCollection(context, call, context.backup_pool, remove);
}

void DownloadSnapshot(const RestContext& context, const CallPtr& call, const BackupParams&) {
  const auto download = [&context, call](const backup::SnapshotOwner& collection) -> Status {
    const std::string& name = call->param(1);
    VECTRON_RETURN_IF_ERROR(
        backup::CheckSnapshotBelongsToCollection(context.backups, name, collection));
    VECTRON_ASSIGN_OR_RETURN(const auto manifest,
                             context.backups->ReadManifest(backup::SnapshotRef(name)));
    call->session()->RecordChange("download snapshot " + name, OkStatus());
    call->AddHeader("Content-Disposition", fmt::format("attachment; filename=\"{}\"", name));
    call->Send({.content_type = "application/octet-stream",
                .streamed_bytes = backup::ArchiveBytes(manifest)});
    const auto send = [&](std::string_view bytes) {
      return call->exchange().WriteBodyChunk(std::string(bytes));
    };
    const Status status = backup::WriteArchive(manifest, SnapshotFileOpener(context), send);
    // It is too late for an error response. The client sees a body that ends early.
    if (!status.ok() && ReasonOf(status) != Reason::kCancelled) {
      VECTRON_LOG_WARN("the download of snapshot {} failed: {}", name, status.ToString());
    }
    return OkStatus();
  };
  RunForCollection(context, call, context.transfer_pool, download);
}

void UploadSnapshot(const RestContext& context, const CallPtr& call, const BackupParams& params) {
  // Prevent cross-site request forgery: any site can make a browser post a form, but
  // application/octet-stream requires a CORS preflight.
  const HttpRequest& request = call->request();
  if (!request.origin.empty() && request.content_type != "application/octet-stream") {
    return call->SendError(
        MakeError(Reason::kUnsupportedMediaType,
                  "an upload from a browser must have the content type application/octet-stream"));
  }
  RunBlocking(context.transfer_pool, call, [&context, call, params]() -> Status {
    const backup::BackupRef ref = backup::NewSnapshotRef(context.runtime, backup::kUploadLabel);
    VECTRON_RETURN_IF_ERROR(ImportSnapshot(context, call, ref, params.checksum));
    RestoreSnapshot(context, call, ref, params.wait);
    // Jobs run in order, so the temporary backup is deleted only after the restore.
    if (const auto job = context.backups->Delete(ref, nullptr); !job.ok()) {
      VECTRON_LOG_WARN("cannot delete the temporary backup {}: {}", ref.name,
                       job.status().ToString());
    }
    return OkStatus();
  });
}

// The request's `location` is never opened, so a client cannot use it to access another host or a
// local file. Only the last path segment of `location` is used, as the name of a snapshot in the
// default backup target. A client can therefore pass either a snapshot's name or its download URL.
void RecoverFromSnapshot(const RestContext& context, const CallPtr& call,
                         const BackupParams& params) {
  VECTRON_ASSIGN_OR_SEND(call, const RecoverSnapshotRequest recover,
                         ParseRecoverSnapshot(call->request().body));
  ThreadPool* const pool = recover.checksum.empty() ? context.backup_pool : context.transfer_pool;
  RunBlocking(pool, call, [&context, call, params, recover]() -> Status {
    const auto ref = backup::SnapshotRef(recover.location.substr(recover.location.rfind('/') + 1));
    const StatusOr<backup::Manifest> manifest = context.backups->ReadManifest(ref);
    if (ReasonOf(manifest.status()) == Reason::kBackupNotFound ||
        !backup::ValidateBackupName(ref.name).ok()) {
      return MakeError(Reason::kBackupNotFound,
                       "'location' is not a snapshot in this node's default backup target; "
                       "Vectron does not open URLs or files, so upload the snapshot instead");
    }
    VECTRON_RETURN_IF_ERROR(manifest.status());
    if (!recover.checksum.empty()) {
      VECTRON_ASSIGN_OR_RETURN(const std::string actual,
                               SnapshotChecksum(context, call, *manifest));
      VECTRON_RETURN_IF_ERROR(CheckSnapshotChecksum(recover.checksum, actual));
    }
    RestoreSnapshot(context, call, ref, params.wait);
    return OkStatus();
  });
}

}  // namespace

void AddSnapshotRoutes(const RestContext& context, Router* router) {
  const auto add = [&](const char* method, const std::string& suffix, RouteBody body,
                       std::initializer_list<std::string> allowed_params, BackupHandler handler) {
    AddBackupRoute(context, router, method, "/collections/{collection_name}/snapshots" + suffix,
                   body, allowed_params, handler);
  };
  add("GET", "", RouteBody::kNone, {}, ListSnapshots);
  add("POST", "", RouteBody::kJson, {"wait"}, CreateSnapshot);
  add("GET", "/{snapshot_name}", RouteBody::kNone, {}, DownloadSnapshot);
  add("DELETE", "/{snapshot_name}", RouteBody::kNone, {"wait"}, DeleteSnapshot);
  add("POST", "/upload", RouteBody::kStreamed, {"wait", "priority", "checksum"}, UploadSnapshot);
  add("PUT", "/recover", RouteBody::kJson, {"wait"}, RecoverFromSnapshot);
}

}  // namespace vectron::api::rest
