#include "backup/manifest.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/atomic_file.h"
#include "base/json_object.h"
#include "base/sha256.h"
#include "cluster/catalog_proto.h"
#include "cluster/peer/convert.h"
#include "model/payload/index_message.h"
#include "model/payload/path.h"
#include "shard/recovery/snapshot_store.h"
#include "vectron/internal/backup.pb.h"

namespace vectron::backup {
namespace {

namespace manifest_pb = ::vectron::internal::backup;

constexpr std::string_view kManifestMagic = "VTRNBKUP";
// Increment this when the format changes so that older releases would restore a backup incorrectly.
// Format 1 was written by builds before the first release.
constexpr uint32_t kManifestFormat = 2;
// Keeps sums of file sizes from overflowing.
constexpr uint64_t kBackupFileBytesMax = uint64_t{1} << 42;

void EncodeCollection(const CollectionBackup& collection, manifest_pb::Collection* out) {
  ToProto(collection.settings, out->mutable_settings());
  for (const auto& [field, index] : collection.payload_schema) {
    auto* message = out->add_payload_schema();
    message->set_field(field);
    FillPayloadIndex(index, message->mutable_index());
  }
  out->set_id(collection.id.value());
  for (const std::string& alias : collection.aliases) out->add_aliases(alias);
  for (const ShardBackup& shard : collection.shards) {
    manifest_pb::Shard* message = out->add_shards();
    message->set_first(shard.range.first);
    message->set_last(shard.range.last);
    message->set_point_count(shard.point_count);
    for (const BackupFile& file : shard.files) {
      manifest_pb::File* entry = message->add_files();
      entry->set_path(file.path);
      entry->set_size_bytes(file.size_bytes);
      entry->set_sha256(file.sha256);
    }
  }
}

using SizesByHash = std::map<std::string, uint64_t>;

StatusOr<ShardBackup> DecodeShard(const manifest_pb::Shard& in, SizesByHash* sizes) {
  ShardBackup shard{{in.first(), in.last()}, in.point_count(), {}};
  std::set<std::string_view> paths;
  for (const manifest_pb::File& file : in.files()) {
    VECTRON_RETURN_IF_ERROR(ValidateShardFilePath(file.path()));
    const std::string& hash = file.sha256();
    const bool is_valid =
        paths.insert(file.path()).second && IsSha256Hex(hash) &&
        file.size_bytes() <= kBackupFileBytesMax &&
        sizes->emplace(hash, file.size_bytes()).first->second == file.size_bytes();
    if (!is_valid) {
      return InvalidArgument(
          fmt::format("file {} is listed twice, or has an invalid hash or size", file.path()));
    }
    shard.files.push_back({file.path(), file.size_bytes(), hash});
  }
  return shard;
}

Status ValidateSettings(const cluster::CollectionSettings& settings) {
  VECTRON_RETURN_IF_ERROR(ValidateCollectionConfig(settings.config));
  if (settings.config.shard_count == 0 || settings.config.replication_factor == 0) {
    return InvalidArgument("a collection has no shards or no replicas");
  }
  return cluster::ValidateAttributes(settings.attributes);
}

StatusOr<CollectionBackup> DecodeCollection(const manifest_pb::Collection& in, SizesByHash* sizes) {
  CollectionBackup collection;
  collection.id = CollectionId(in.id());
  VECTRON_ASSIGN_OR_RETURN(collection.settings,
                           FromProto<cluster::CollectionSettings>(in.settings()));
  VECTRON_RETURN_IF_ERROR(ValidateSettings(collection.settings));
  for (const auto& field : in.payload_schema()) {
    VECTRON_ASSIGN_OR_RETURN(const PayloadPath path, PayloadPath::Parse(field.field()));
    PayloadIndex index = ToPayloadIndex(field.index());
    VECTRON_RETURN_IF_ERROR(NormalizePayloadIndex(&index));
    VECTRON_RETURN_IF_ERROR(
        PutPayloadIndex(path.ToString(), std::move(index), &collection.payload_schema));
  }
  if (static_cast<size_t>(in.aliases_size()) > cluster::kAliasesMax) {
    return InvalidArgument("a collection has too many aliases");
  }
  for (const std::string& alias : in.aliases()) {
    VECTRON_RETURN_IF_ERROR(ValidateCollectionName(alias));
    collection.aliases.push_back(alias);
  }
  std::vector<HashRange> ranges;
  for (const manifest_pb::Shard& shard : in.shards()) {
    VECTRON_ASSIGN_OR_RETURN(collection.shards.emplace_back(), DecodeShard(shard, sizes));
    ranges.push_back(collection.shards.back().range);
  }
  if (ranges.size() > kShardCountMax || !IsPartitionOf(ranges, {})) {
    return InvalidArgument("a collection's shards do not cover the hash space");
  }
  return collection;
}

StatusOr<Manifest> DecodeManifestPayload(std::string_view payload) {
  manifest_pb::Manifest in;
  VECTRON_RETURN_IF_ERROR(cluster::ParseBounded(payload, &in));
  Manifest manifest{in.created_at_ms(), in.label(), {}, in.archive_sha256(), in.cluster_id()};
  manifest.clock_corrected_at_ms = in.clock_corrected_at_ms();
  manifest.sequence = in.sequence();
  manifest.key_id = in.key_id();
  if (!manifest.key_id.empty() && !IsPortableFileName(manifest.key_id))
    return InvalidArgument("the key id is malformed");
  if (!manifest.archive_sha256.empty() && !IsSha256Hex(manifest.archive_sha256)) {
    return InvalidArgument("the archive's hash is malformed");
  }
  if (!manifest.label.empty()) VECTRON_RETURN_IF_ERROR(ValidateBackupName(manifest.label));
  for (const std::string& name : in.missing_collections()) {
    VECTRON_RETURN_IF_ERROR(ValidateCollectionName(name));
    manifest.missing_collections.push_back(name);
  }
  for (const auto& key : in.api_keys()) {
    VECTRON_ASSIGN_OR_RETURN(manifest.api_keys.emplace_back(), FromProto<ApiKey>(key));
    VECTRON_RETURN_IF_ERROR(ValidateApiKey(manifest.api_keys.back()));
  }
  std::set<std::string_view> names;
  SizesByHash sizes;
  for (const manifest_pb::Collection& collection : in.collections()) {
    if (!names.insert(collection.settings().name()).second) {
      return InvalidArgument("a collection is listed twice");
    }
    VECTRON_ASSIGN_OR_RETURN(manifest.collections.emplace_back(),
                             DecodeCollection(collection, &sizes));
  }
  return manifest;
}

}  // namespace

uint64_t ShardBackup::size_bytes() const {
  uint64_t bytes = 0;
  for (const BackupFile& file : files) bytes += file.size_bytes;
  return bytes;
}

Status ShardBackup::CheckPointCount(uint64_t count) const {
  if (count == point_count) return OkStatus();
  return Corruption(
      fmt::format("a shard has {} points, but the manifest specifies {}", count, point_count));
}

uint64_t CollectionBackup::point_count() const {
  uint64_t count = 0;
  for (const ShardBackup& shard : shards) count += shard.point_count;
  return count;
}

std::vector<BackupFile> CollectionBackup::NeededFiles() const {
  std::vector<BackupFile> files;
  for (const ShardBackup& shard : shards) {
    for (const BackupFile& file : shard.files) {
      if (shard::SnapshotStore::NeedsFile(file.path)) files.push_back(file);
    }
  }
  return files;
}

bool Manifest::has_points() const {
  return std::any_of(collections.begin(), collections.end(),
                     [](const CollectionBackup& backup) { return backup.point_count() > 0; });
}

Status ValidateBackupName(std::string_view name) {
  if (IsPortableFileName(name)) return OkStatus();
  return InvalidArgument(
      "a backup's name or label must have 1 to 200 letters, digits, '.', '_' or '-', and must not "
      "start with '.'");
}

std::string EncodeManifest(const Manifest& manifest) {
  manifest_pb::Manifest out;
  out.set_created_at_ms(manifest.created_at_ms);
  out.set_label(manifest.label);
  out.set_archive_sha256(manifest.archive_sha256);
  out.set_cluster_id(manifest.cluster_id);
  out.set_clock_corrected_at_ms(manifest.clock_corrected_at_ms);
  out.set_sequence(manifest.sequence);
  out.set_key_id(manifest.key_id);
  for (const std::string& name : manifest.missing_collections) out.add_missing_collections(name);
  for (const ApiKey& key : manifest.api_keys) ToProto(key, out.add_api_keys());
  for (const CollectionBackup& collection : manifest.collections) {
    EncodeCollection(collection, out.add_collections());
  }
  return WrapWithChecksum(kManifestMagic, kManifestFormat, cluster::catalog_proto::Serialize(out));
}

StatusOr<Manifest> DecodeManifest(std::string_view bytes) {
  if (bytes.size() > kManifestBytesMax) {
    return Corruption(fmt::format("the manifest has more than {} bytes", kManifestBytesMax));
  }
  const StatusOr<std::string_view> payload =
      VerifyChecksumAndUnwrap(kManifestMagic, kManifestFormat, bytes, "the manifest");
  if (ReasonOf(payload.status()) == Reason::kIncompatibleFormat) {
    return MakeError(Reason::kIncompatibleFormat,
                     std::string(payload.status().message()) +
                         "; restore the backup with the binary that wrote it, export the "
                         "collections with `vectron export`, and import them");
  }
  VECTRON_RETURN_IF_ERROR(payload.status());
  StatusOr<Manifest> manifest = DecodeManifestPayload(*payload);
  if (manifest.ok()) return manifest;
  return Corruption("the manifest is invalid: " + std::string(manifest.status().message()));
}

std::vector<BackupFile> DistinctFiles(const Manifest& manifest) {
  std::map<std::string_view, const BackupFile*> by_hash;
  for (const CollectionBackup& collection : manifest.collections) {
    for (const ShardBackup& shard : collection.shards) {
      for (const BackupFile& file : shard.files) by_hash.emplace(file.sha256, &file);
    }
  }
  std::vector<BackupFile> files;
  for (const auto& [hash, file] : by_hash) files.push_back(*file);
  return files;
}

}  // namespace vectron::backup
