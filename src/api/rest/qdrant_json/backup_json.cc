#include "api/rest/qdrant_json/backup_json.h"

#include <absl/time/time.h>

#include <limits>
#include <vector>

#include "api/rest/qdrant_json/fields.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {
namespace {

constexpr uint32_t kBackupFieldValueMax = std::numeric_limits<uint32_t>::max();

std::string FormatBackupTime(int64_t unix_ms, const char* format = "%Y-%m-%dT%H:%M:%E3SZ") {
  return absl::FormatTime(format, absl::FromUnixMillis(unix_ms), absl::UTCTimeZone());
}

const char* BackupJobStateName(backup::JobState state) {
  switch (state) {
    case backup::JobState::kQueued:
      return "queued";
    case backup::JobState::kRunning:
      return "running";
    case backup::JobState::kSucceeded:
      return "succeeded";
    case backup::JobState::kFailed:
      return "failed";
  }
  return "unknown";
}

void WriteBackupError(const Status& error, JsonWriter* json) {
  if (error.ok()) return;
  json->Key("error").Value(std::string(error.message()));
  json->Key("reason").Value(ReasonName(ReasonOf(error)));
}

void WriteBackupStrings(std::string_view key, const std::vector<std::string>& values,
                        JsonWriter* json) {
  json->Key(key).Begin('[');
  for (const std::string& value : values) json->Value(value);
  json->End(']');
}

Status ReadBackupString(JsonReader* json, std::string* value) {
  return json->TryReadNull() ? OkStatus() : json->ReadString(value);
}

Status ReadBackupFlag(JsonReader* json, bool* value) {
  return json->TryReadNull() ? OkStatus() : json->ReadBool(value);
}

}  // namespace

StatusOr<backup::CreateOptions> ParseCreateBackup(std::string_view body) {
  backup::CreateOptions options;
  if (body.empty()) return options;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "name") return ReadBackupString(json, &options.backup.name);
        if (key == "label") return ReadBackupString(json, &options.label);
        if (key == "keep") return ReadUint32(json, 0, kBackupFieldValueMax, &options.keep_count);
        if (key == "api_keys") return ReadBackupFlag(json, &options.api_keys);
        if (key != "collections") return json->UnknownField(key);
        if (json->TryReadNull()) return OkStatus();
        return json->ReadArray([&]() -> Status {
          VECTRON_RETURN_IF_ERROR(gateway::ChargeDecodedBytes(sizeof(std::string)));
          return json->ReadString(&options.collections.emplace_back());
        });
      }));
  return options;
}

StatusOr<backup::RestoreOptions> ParseRestoreBackup(std::string_view body) {
  backup::RestoreOptions options;
  if (body.empty()) return options;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "collection") return ReadBackupString(json, &options.collection);
        if (key == "new_name") return ReadBackupString(json, &options.new_name);
        if (key == "shard_number")
          return ReadUint32(json, 1, kBackupFieldValueMax, &options.shard_count);
        if (key == "replication_factor") {
          return ReadUint32(json, 1, kBackupFieldValueMax, &options.replication_factor);
        }
        if (key == "replace") return ReadBackupFlag(json, &options.replace);
        if (key == "pause_expiry") return ReadBackupFlag(json, &options.pauses_expiry);
        if (key == "api_keys") return ReadBackupFlag(json, &options.api_keys);
        return json->UnknownField(key);
      }));
  return options;
}

StatusOr<RecoverSnapshotRequest> ParseRecoverSnapshot(std::string_view body) {
  RecoverSnapshotRequest recover;
  std::string priority = "snapshot";
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "location") return json->ReadString(&recover.location);
        if (key == "checksum") return ReadBackupString(json, &recover.checksum);
        if (key == "priority") return ReadBackupString(json, &priority);
        if (key == "api_key") return SkipIgnoredValue(json);  // Unused: URLs are never fetched.
        return json->UnknownField(key);
      }));
  if (recover.location.empty()) return InvalidArgument("'location' is missing");
  VECTRON_RETURN_IF_ERROR(CheckSnapshotPriority(priority));
  return recover;
}

Status CheckSnapshotPriority(std::string_view priority) {
  // In query strings, Qdrant's Python client sends the enum constant's name instead of its value.
  if (priority == "snapshot" || priority == "SnapshotPriority.SNAPSHOT") return OkStatus();
  return MakeError(Reason::kUnsupported, "the only supported priority is 'snapshot'");
}

std::string WriteBackupJob(const backup::JobInfo& job) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("id").Value(job.id).Key("kind").Value(backup::JobKindName(job.kind));
  json.Key("target").Value(job.backup.target).Key("backup").Value(job.backup.name);
  json.Key("state").Value(BackupJobStateName(job.state)).Key("phase").Value(job.phase);
  WriteBackupError(job.error, &json);
  if (job.started_at_ms != 0) json.Key("started_at").Value(FormatBackupTime(job.started_at_ms));
  if (job.finished_at_ms != 0) json.Key("finished_at").Value(FormatBackupTime(job.finished_at_ms));
  json.Key("total_bytes").Value(job.total_bytes).Key("done_bytes").Value(job.done_bytes);
  json.Key("reused_bytes").Value(job.reused_bytes);
  json.Key("total_shards").Value(job.total_shard_count);
  json.Key("done_shards").Value(job.done_shard_count);
  WriteBackupStrings("collections", job.collections, &json);
  WriteBackupStrings("warnings", job.warnings, &json);
  json.End('}');
  return out;
}

std::string WriteBackupInfo(const backup::BackupInfo& info) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("name").Value(info.backup.name).Key("target").Value(info.backup.target);
  WriteBackupError(info.error, &json);
  if (info.error.ok()) json.Key("created_at").Value(FormatBackupTime(info.created_at_ms));
  json.Key("label").Value(info.label).Key("size_bytes").Value(info.size_bytes);
  if (!info.key_id.empty()) json.Key("key_id").Value(info.key_id);
  json.Key("api_keys_count").Value(uint64_t{info.api_key_count});
  WriteBackupStrings("missing_collections", info.missing_collections, &json);
  json.Key("collections").Begin('[');
  for (const backup::BackupInfo::Collection& collection : info.collections) {
    json.Begin('{').Key("name").Value(collection.name);
    json.Key("points_count").Value(collection.point_count);
    json.Key("shard_number").Value(collection.shard_count).End('}');
  }
  json.End(']').End('}');
  return out;
}

std::string WriteDroppedCollections(const cluster::ClusterStatus& status) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("collections").Begin('[');
  for (const v1::DroppedCollection& dropped : status.dropped_collections()) {
    json.Begin('{').Key("name").Value(dropped.name()).Key("id").Value(dropped.id());
    json.Key("dropped_at").Value(FormatBackupTime(dropped.dropped_at_ms()));
    json.Key("purge_at").Value(FormatBackupTime(dropped.purge_at_ms()));
    json.Key("points_count").Value(dropped.point_count());
    json.Key("size_bytes").Value(dropped.size_bytes()).End('}');
  }
  json.End(']').End('}');
  return out;
}

std::string WriteSnapshotDescription(const backup::SnapshotInfo& info) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("name").Value(info.name).Key("size").Value(info.size_bytes);
  if (!info.checksum.empty()) json.Key("checksum").Value(info.checksum);
  json.Key("creation_time")
      .Value(FormatBackupTime(info.created_at_ms, "%Y-%m-%dT%H:%M:%S"))
      .End('}');
  return out;
}

}  // namespace vectron::api::rest
