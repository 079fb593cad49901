#include "shard/index_checkpoints.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <utility>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "storage/files.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {
namespace {

constexpr std::string_view kManifestName = "MANIFEST";
constexpr std::string_view kManifestMagic = "VTRNIDXM";
constexpr uint32_t kManifestFormat = 1;
constexpr std::string_view kTemporaryName = "unfinished";

std::optional<LogIndex> ParseCheckpointName(const std::string& name) {
  uint64_t applied = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), applied);
  if (error != std::errc() || end != name.data() + name.size()) return std::nullopt;
  return LogIndex(applied);
}

StatusOr<vectron::internal::IndexManifest> ReadManifest(const std::string& dir) {
  const std::string path = fmt::format("{}/{}", dir, kManifestName);
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> file, ReadWholeFile(path));
  if (!file.has_value()) return Corruption(fmt::format("{} is missing", path));
  VECTRON_ASSIGN_OR_RETURN(const std::string_view payload,
                           VerifyChecksumAndUnwrap(kManifestMagic, kManifestFormat, *file, path));
  vectron::internal::IndexManifest manifest;
  if (!manifest.ParseFromArray(payload.data(), static_cast<int>(payload.size()))) {
    return Corruption(fmt::format("cannot parse {}", path));
  }
  return manifest;
}

StatusOr<std::unique_ptr<PointIndex>> LoadCheckpointDir(const std::string& dir, LogIndex applied,
                                                        const Schema& schema,
                                                        index::EpochManager* epochs,
                                                        const IndexResources& resources) {
  VECTRON_ASSIGN_OR_RETURN(const auto manifest, ReadManifest(dir));
  if (manifest.applied() != applied.value()) {
    return Corruption(
        fmt::format("{}: manifest has unexpected log index {}", dir, manifest.applied()));
  }
  std::vector<std::string> files;
  for (const auto& file : manifest.files()) {
    const std::string path = dir + "/" + file.name();
    std::error_code error;
    const uint64_t size_bytes = std::filesystem::file_size(path, error);
    if (error || size_bytes != file.size_bytes()) {
      return Corruption(fmt::format("{} is missing or has the wrong size", path));
    }
    files.push_back(file.name());
  }
  return PointIndex::Load(schema, epochs, resources, dir, files);
}

// Checkpoint files are never modified in place, so CloneTree can hard-link all of them.
bool IsModifiedInPlace(const std::string&) { return false; }

}  // namespace

// Zero-padded so that names sort numerically.
std::string IndexCheckpoints::PathOf(LogIndex applied) const {
  return fmt::format("{}/{:020}", dir_, applied.value());
}

StatusOr<std::vector<LogIndex>> IndexCheckpoints::List() {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names, storage::ListDirectory(dir_));
  std::vector<LogIndex> found;
  for (const std::string& name : names) {
    const std::optional<LogIndex> applied = ParseCheckpointName(name);
    if (applied.has_value()) {
      found.push_back(*applied);
    } else {
      VECTRON_RETURN_IF_ERROR(storage::RemoveTree(dir_ + "/" + name));
    }
  }
  std::sort(found.rbegin(), found.rend());
  return found;
}

StatusOr<std::optional<IndexCheckpoints::LoadedCheckpoint>> IndexCheckpoints::Load(
    const Schema& schema, index::EpochManager* epochs, const IndexResources& resources,
    LogIndex applied_max) {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<LogIndex> found, List());
  for (const LogIndex applied : found) {
    const std::string dir = PathOf(applied);
    if (applied > applied_max) {
      VECTRON_LOG_WARN("ignoring checkpoint {}: it is newer than the store", dir);
      continue;
    }
    auto index = LoadCheckpointDir(dir, applied, schema, epochs, resources);
    if (index.ok()) return std::optional<LoadedCheckpoint>({*std::move(index), applied});
    VECTRON_LOG_WARN("ignoring checkpoint {}: {}", dir, index.status().ToString());
  }
  return std::optional<LoadedCheckpoint>();
}

Status IndexCheckpoints::Write(const PointIndex& index, const PointIndex::Snapshot& snapshot,
                               LogIndex applied, uint64_t bytes_per_second_max) {
  const std::string temporary = fmt::format("{}/{}", dir_, kTemporaryName);
  VECTRON_RETURN_IF_ERROR(storage::RemoveTree(temporary));
  VECTRON_RETURN_IF_ERROR(MakeDirectories(temporary));
  auto files = index.WriteFiles(snapshot, temporary, bytes_per_second_max);
  Status status = files.status();
  if (status.ok()) status = Publish(temporary, applied, *std::move(files));
  // Remove the partial checkpoint, because the write may have failed on a full disk.
  if (!status.ok()) storage::RemoveTree(temporary).IgnoreError();
  return status;
}

// Reuses the files of the checkpoint at log index `from` for a checkpoint at log index `applied`.
Status IndexCheckpoints::Advance(LogIndex from, LogIndex applied) {
  const std::string temporary = fmt::format("{}/{}", dir_, kTemporaryName);
  VECTRON_RETURN_IF_ERROR(storage::RemoveTree(temporary));
  VECTRON_ASSIGN_OR_RETURN(const auto manifest, ReadManifest(PathOf(from)));
  VECTRON_RETURN_IF_ERROR(storage::CloneTree(PathOf(from), temporary, IsModifiedInPlace));
  std::vector<std::string> files;
  for (const auto& file : manifest.files()) files.push_back(file.name());
  return Publish(temporary, applied, std::move(files));
}

StatusOr<uint64_t> IndexCheckpoints::SizeBytes(LogIndex applied) const {
  VECTRON_ASSIGN_OR_RETURN(const auto manifest, ReadManifest(PathOf(applied)));
  uint64_t size_bytes = 0;
  for (const auto& file : manifest.files()) size_bytes += file.size_bytes();
  return size_bytes;
}

Status IndexCheckpoints::Remove(LogIndex applied) { return storage::RemoveTree(PathOf(applied)); }

Status IndexCheckpoints::Publish(const std::string& temporary, LogIndex applied,
                                 std::vector<std::string> files) {
  vectron::internal::IndexManifest manifest;
  manifest.set_applied(applied.value());
  for (const std::string& name : files) {
    std::error_code error;
    const uint64_t size_bytes = std::filesystem::file_size(temporary + "/" + name, error);
    if (error) return Internal(fmt::format("{}/{}: {}", temporary, name, error.message()));
    auto* file = manifest.add_files();
    file->set_name(name);
    file->set_size_bytes(size_bytes);
  }
  // When called from Advance, `temporary` already has a hard link to the old checkpoint's manifest.
  // Write a new file and rename it over that link, so that the old manifest is not modified.
  VECTRON_RETURN_IF_ERROR(WriteFileAtomically(
      fmt::format("{}/{}", temporary, kManifestName),
      WrapWithChecksum(kManifestMagic, kManifestFormat, manifest.SerializeAsString())));
  // A corrupt checkpoint with the same log index may exist, and would make the rename fail.
  VECTRON_RETURN_IF_ERROR(storage::RemoveTree(PathOf(applied)));
  VECTRON_RETURN_IF_ERROR(storage::RenameDurably(temporary, PathOf(applied)));
  return RemoveAllBut(applied);
}

Status IndexCheckpoints::RemoveAllBut(LogIndex applied) {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<LogIndex> found, List());
  for (const LogIndex other : found) {
    if (other != applied) VECTRON_RETURN_IF_ERROR(storage::RemoveTree(PathOf(other)));
  }
  return OkStatus();
}

}  // namespace vectron::shard
