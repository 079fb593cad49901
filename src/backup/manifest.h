#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "cluster/placement_api.h"
#include "model/api_key.h"
#include "model/collection.h"
#include "model/payload/index.h"
#include "model/shard_file.h"

namespace vectron::backup {

inline constexpr size_t kManifestBytesMax = 64 << 20;

// One file of a shard. Files are stored by content hash, so backups in the same storage location
// share identical files.
using BackupFile = ShardFile;

struct ShardBackup {
  HashRange range;
  uint64_t point_count = 0;
  std::vector<BackupFile> files;

  uint64_t size_bytes() const;
  // Returns CORRUPTION unless `count`, the number of points found in the files, is `point_count`.
  Status CheckPointCount(uint64_t count) const;

  bool operator==(const ShardBackup&) const = default;
};

struct CollectionBackup {
  cluster::CollectionSettings settings;
  PayloadSchema payload_schema;
  std::vector<std::string> aliases;
  // Sorted by hash range. Besides the points, the shards' files contain the collection's id sets
  // (stored sets of point ids that filters can refer to by name).
  std::vector<ShardBackup> shards;
  // With Manifest::cluster_id, distinguishes the collection from others that had the same name.
  CollectionId id = {};

  uint64_t point_count() const;
  // The files without which the collection cannot be restored.
  std::vector<BackupFile> NeededFiles() const;
  bool operator==(const CollectionBackup&) const = default;
};

// Describes the contents of a backup. It does not contain the backup's name.
struct Manifest {
  int64_t created_at_ms = 0;  // Unix time at which the backup began. It may be wrong.
  std::string label;          // Optional. Groups backups for retention; see CreateOptions::label.
  std::vector<CollectionBackup> collections;
  // The hex SHA-256 of the backup when exported as a single archive file (archive.h), or empty if
  // it was not computed. The copy of the manifest inside the archive omits this field.
  std::string archive_sha256;
  std::string cluster_id = {};                        // Of the cluster that was backed up.
  std::vector<std::string> missing_collections = {};  // Those that could not be backed up.
  std::vector<ApiKey> api_keys = {};
  int64_t clock_corrected_at_ms = 0;  // The last of ClusterAccess::ClockCorrectionsMs, or 0.
  // Orders the backups of a target without a clock: it exceeds that of every backup that existed
  // when this one began. Set by Repository::Writer::Commit. Releases up to 2.0 left it at 0.
  uint64_t sequence = 0;
  // The EncryptionKey::id with which the backup is stored, or empty. Also set by Commit.
  std::string key_id = {};

  bool has_points() const;
  // Whether the backup has points, and all the collections that it should have.
  bool is_complete() const { return has_points() && missing_collections.empty(); }
  bool operator==(const Manifest&) const = default;
};

// Checks a backup name or label: 1 to 200 characters of [A-Za-z0-9._-], not starting with a dot.
Status ValidateBackupName(std::string_view name);

// The encoding is binary and has its own checksum.
std::string EncodeManifest(const Manifest& manifest);
// Validates everything, including file paths, because `bytes` is untrusted. Errors: CORRUPTION,
// INCOMPATIBLE_FORMAT.
StatusOr<Manifest> DecodeManifest(std::string_view bytes);

// Returns one file for each distinct hash in `manifest`, sorted by hash.
std::vector<BackupFile> DistinctFiles(const Manifest& manifest);

}  // namespace vectron::backup
