#include "shard/index/index_directory.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <set>
#include <utility>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "index/factory.h"
#include "storage/file.h"
#include "storage/files.h"

namespace vectron::shard {
namespace {

constexpr std::string_view kManifestName = "MANIFEST";
constexpr std::string_view kManifestMagic = "VTRNIDXM";
constexpr uint32_t kManifestFormat = 2;

std::string ManifestPath(const std::string& dir) { return dir + "/" + std::string(kManifestName); }

std::string EncodeManifest(const std::vector<SavedIndex>& indexes) {
  internal::SavedIndexes manifest;
  for (const SavedIndex& index : indexes) {
    internal::SavedIndex* const entry = manifest.add_indexes();
    *entry->mutable_definition() = index.definition;
    if (index.automatic.has_value()) *entry->mutable_automatic() = *index.automatic;
    entry->set_cursor(index.cursor);
    for (const IndexFilePtr& file : index.files) entry->add_files(file->name());
  }
  return WrapWithChecksum(kManifestMagic, kManifestFormat, manifest.SerializeAsString());
}

StatusOr<internal::SavedIndexes> ReadManifest(const std::string& dir, uint64_t end) {
  internal::SavedIndexes manifest;
  const std::string path = ManifestPath(dir);
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> file, ReadWholeFile(path));
  if (!file.has_value()) return manifest;
  VECTRON_ASSIGN_OR_RETURN(const std::string_view bytes,
                           VerifyChecksumAndUnwrap(kManifestMagic, kManifestFormat, *file, path));
  if (!manifest.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
    return Corruption(fmt::format("cannot parse {}", path));
  for (const internal::SavedIndex& entry : manifest.indexes()) {
    if (entry.cursor() > end) return Corruption(fmt::format("{} is ahead of the store", path));
  }
  return manifest;
}

void SetKept(const std::vector<SavedIndex>& indexes, bool is_kept) {
  for (const SavedIndex& index : indexes) {
    for (const IndexFilePtr& file : index.files) file->set_is_kept(is_kept);
  }
}

Status LinkOrCopy(const std::string& from, const std::string& to) {
  std::error_code error;
  std::filesystem::create_hard_link(from, to, error);
  if (!error) return OkStatus();
  if (!std::filesystem::copy_file(from, to, error))
    return Internal(fmt::format("cannot copy {}: {}", from, error.message()));
  VECTRON_ASSIGN_OR_RETURN(const storage::File copy, storage::File::OpenForWriting(to));
  return copy.Sync();
}

}  // namespace

StatusOr<std::vector<SavedIndex>> IndexDirectory::Open(uint64_t end) {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names, storage::ListDirectory(path_));
  std::set<std::string> unused(names.begin(), names.end());
  for (const std::string& name : names) {
    uint32_t number = 0;
    std::from_chars(name.data(), name.data() + name.size(), number);
    next_file_ = std::max(next_file_.load(), uint64_t{number} + 1);
  }
  StatusOr<internal::SavedIndexes> manifest = ReadManifest(path_, end);
  if (manifest.ok()) {
    unused.erase(std::string(kManifestName));
  } else {
    VECTRON_LOG_WARN("{}; building the indexes again", manifest.status().ToString());
    manifest = internal::SavedIndexes();
  }
  std::vector<SavedIndex> indexes;
  for (const internal::SavedIndex& entry : manifest->indexes()) {
    SavedIndex& index = indexes.emplace_back(
        SavedIndex{entry.definition(), {}, std::max<uint64_t>(entry.cursor(), 1)});
    if (entry.has_automatic()) index.automatic = entry.automatic();
    for (const std::string& name : entry.files()) {
      // The name is untrusted. One that is not in the directory is replaced by one that is missing.
      const bool exists = unused.erase(name) > 0;
      const std::string path = exists ? fmt::format("{}/{}", path_, name)
                                      : fmt::format("{}/{}.lost", path_, next_file_++);
      if (!exists) VECTRON_LOG_WARN("{}/{} is missing", path_, name);
      index.files.push_back(std::make_shared<index::IndexFile>(path));
    }
  }
  SetKept(indexes, true);
  for (const std::string& name : unused)
    VECTRON_RETURN_IF_ERROR(storage::RemoveTree(path_ + "/" + name));
  // No listed name may come to mean another file, and a manifest that is ahead must not come back.
  const std::optional<std::string> file = ReadWholeFile(ManifestPath(path_)).value_or(std::nullopt);
  if (file.value_or(EncodeManifest({})) != EncodeManifest(indexes))
    VECTRON_RETURN_IF_ERROR(Save(indexes));
  if (!unused.empty()) VECTRON_RETURN_IF_ERROR(storage::SyncDirectory(path_));
  MutexLock lock(mutex_);
  return saved_ = std::move(indexes);
}

StatusOr<IndexFilePtr> IndexDirectory::NewFile(std::string_view suffix) {
  VECTRON_RETURN_IF_ERROR(MakeDirectories(path_));
  return std::make_shared<index::IndexFile>(fmt::format("{}/{:06}{}", path_, next_file_++, suffix));
}

std::vector<SavedIndex> IndexDirectory::saved() const {
  MutexLock lock(mutex_);
  return saved_;
}

bool IndexDirectory::IsSaved(const std::vector<SavedIndex>& indexes) const {
  return EncodeManifest(indexes) == EncodeManifest(saved());
}

Status IndexDirectory::Save(std::vector<SavedIndex> indexes) {
  VECTRON_RETURN_IF_ERROR(MakeDirectories(path_));
  VECTRON_RETURN_IF_ERROR(storage::SyncDirectory(path_));
  VECTRON_RETURN_IF_ERROR(WriteFileAtomically(ManifestPath(path_), EncodeManifest(indexes)));
  MutexLock lock(mutex_);
  SetKept(saved_, false);
  SetKept(indexes, true);
  saved_.swap(indexes);
  return OkStatus();
}

Status CopyIndexes(std::vector<SavedIndex> indexes, const std::string& dir) {
  VECTRON_RETURN_IF_ERROR(MakeDirectories(dir));
  std::erase_if(indexes, [&dir](const SavedIndex& index) {
    Status status;
    for (const IndexFilePtr& file : index.files)
      status.Update(LinkOrCopy(file->path(), dir + "/" + file->name()));
    if (!status.ok()) VECTRON_LOG_WARN("leaving out an index: {}", status.ToString());
    return !status.ok();
  });
  return WriteFileAtomically(ManifestPath(dir), EncodeManifest(indexes));
}

Status RemoveInvalidIndexes(const std::string& dir, uint64_t end,
                            const std::function<Status()>& on_progress) {
  IndexDirectory directory(dir);
  VECTRON_ASSIGN_OR_RETURN(const std::vector<SavedIndex> indexes, directory.Open(end));
  std::vector<SavedIndex> valid;
  for (const SavedIndex& saved : indexes) {
    const Status checked = index::CheckImportedFiles(saved, on_progress);
    if (checked.ok()) {
      valid.push_back(saved);
      continue;
    }
    const Reason reason = ReasonOf(checked);
    if (reason != Reason::kCorruption && reason != Reason::kIncompatibleFormat) return checked;
    VECTRON_LOG_WARN("{}; building the index again", checked.ToString());
  }
  return valid.size() == indexes.size() ? OkStatus() : directory.Save(std::move(valid));
}

Status RemoveIndexManifest(const std::string& dir) {
  return storage::RemoveTree(ManifestPath(dir));
}

}  // namespace vectron::shard
