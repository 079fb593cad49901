#include "worker/replica_directories.h"

#include <fmt/format.h>

#include <charconv>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string_view>
#include <system_error>

#include "base/atomic_file.h"
#include "storage/files.h"

namespace vectron::worker {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kShardPrefix = "shard-";
constexpr std::string_view kReplicaPrefix = "-r";
// The header of a replica's CLUSTER file, which holds the id of the replica's cluster.
constexpr std::string_view kClusterMagic = "VTRNRPLC";
constexpr uint32_t kClusterFormat = 1;

bool TakePrefix(std::string_view prefix, std::string_view* text) {
  if (!text->starts_with(prefix)) return false;
  text->remove_prefix(prefix.size());
  return true;
}

std::optional<uint64_t> TakeNumber(std::string_view* text) {
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text->data(), text->data() + text->size(), value);
  if (error != std::errc()) return std::nullopt;
  text->remove_prefix(static_cast<size_t>(end - text->data()));
  return value;
}

// Parses "shard-<shard id>-r<replica id>".
std::optional<ReplicaKey> ParseReplicaDirName(std::string_view name) {
  if (!TakePrefix(kShardPrefix, &name)) return std::nullopt;
  const std::optional<uint64_t> shard = TakeNumber(&name);
  if (!shard.has_value() || *shard < kFirstShardId.value()) return std::nullopt;
  if (!TakePrefix(kReplicaPrefix, &name)) return std::nullopt;
  const std::optional<uint64_t> replica = TakeNumber(&name);
  if (!replica.has_value() || *replica == 0 || !name.empty()) return std::nullopt;
  return ReplicaKey{ShardId(*shard), ReplicaId(*replica)};
}

}  // namespace

StatusOr<std::vector<ReplicaKey>> ReplicaDirectories::List() const {
  std::vector<ReplicaKey> keys;
  std::error_code error;
  for (const fs::directory_entry& item : fs::directory_iterator(dir_, error)) {
    const std::string name = item.path().filename().string();
    if (!item.is_directory(error)) continue;
    const std::optional<ReplicaKey> key = ParseReplicaDirName(name);
    if (!key.has_value()) {
      return InvalidArgument(fmt::format("unexpected directory {}: it is not a shard directory",
                                         item.path().string()));
    }
    keys.push_back(*key);
  }
  if (error) return Internal(fmt::format("cannot list {}: {}", dir_, error.message()));
  return keys;
}

std::string ReplicaDirectories::PathOf(const ReplicaKey& key) const {
  return fmt::format("{}/{}{}{}{}", dir_, kShardPrefix, key.shard.value(), kReplicaPrefix,
                     key.replica.value());
}

bool ReplicaDirectories::Exists(const ReplicaKey& key) const {
  std::error_code error;
  // On error, assume that the path exists. Opening the path will then report a better error.
  return fs::exists(PathOf(key), error) || error;
}

Status ReplicaDirectories::RenameFrom(const ReplicaKey& key, ReplicaId from) const {
  const ReplicaKey old{key.shard, from};
  if (!Exists(old)) return OkStatus();
  return storage::RenameDurably(PathOf(old), PathOf(key));
}

std::string ReplicaDirectories::ClusterIdPath(const ReplicaKey& key) const {
  return PathOf(key) + "/CLUSTER";
}

StatusOr<std::string> ReplicaDirectories::ReadClusterId(const ReplicaKey& key) const {
  const std::string path = ClusterIdPath(key);
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> file, ReadWholeFile(path));
  if (!file.has_value()) return std::string();
  VECTRON_ASSIGN_OR_RETURN(const std::string_view cluster,
                           VerifyChecksumAndUnwrap(kClusterMagic, kClusterFormat, *file, path));
  return std::string(cluster);
}

Status ReplicaDirectories::WriteClusterId(const ReplicaKey& key,
                                          const std::string& cluster_id) const {
  const StatusOr<std::string> recorded = ReadClusterId(key);
  if (recorded.ok() && *recorded == cluster_id) return OkStatus();
  return WriteFileAtomically(ClusterIdPath(key),
                             WrapWithChecksum(kClusterMagic, kClusterFormat, cluster_id));
}

bool ReplicaDirectories::HasSpaceForTwoCopies(const ReplicaKey& key) const {
  uint64_t bytes = 0;
  std::error_code error;
  for (fs::recursive_directory_iterator it(PathOf(key), error), end; !error && it != end;
       it.increment(error)) {
    std::error_code not_a_file;
    const uint64_t file_bytes = it->file_size(not_a_file);
    if (!not_a_file) bytes += file_bytes;
  }
  return fs::space(dir_, error).available / 2 >= bytes;
}

Status ReplicaDirectories::Remove(const ReplicaKey& key) const {
  VECTRON_RETURN_IF_ERROR(storage::RemoveTree(PathOf(key)));
  // The tombstone is dropped after this, so nothing would delete a directory that came back.
  return storage::SyncDirectory(dir_);
}

Status ReplicaDirectories::Probe() const {
  const std::string path = dir_ + "/PROBE";
  VECTRON_RETURN_IF_ERROR(WriteFileAtomically(path, "probe"));
  return storage::RemoveTree(path);
}

}  // namespace vectron::worker
