#include "backup/unfinished_uploads.h"

#include <absl/strings/str_split.h>
#include <fmt/format.h>

#include <memory>
#include <utility>
#include <vector>

#include "backup/streams.h"
#include "base/sha256.h"

namespace vectron::backup {
namespace {

constexpr char kUnfinishedPrefix[] = "unfinished/";

// A record's key is this, a dot, and the start of its shard's hash range.
std::string RecordPrefixOf(const std::string& cluster_id, CollectionId collection) {
  return kUnfinishedPrefix + Sha256Hex(fmt::format("{}/{}", cluster_id, collection.value()));
}

}  // namespace

Status UnfinishedUploads::Add(const std::string& cluster_id, CollectionId collection,
                              const ShardBackup& shard) {
  std::string hashes;
  for (const BackupFile& file : shard.files) hashes += file.sha256 + "\n";
  const size_t size_bytes = hashes.size();
  StringSource source(std::move(hashes));
  return store_.Put(
      fmt::format("{}.{:016x}", RecordPrefixOf(cluster_id, collection), shard.range.first),
      size_bytes, &source);
}

Status UnfinishedUploads::RemoveFinished(const Manifest& manifest) {
  std::set<std::string> finished;
  for (const CollectionBackup& collection : manifest.collections)
    finished.insert(RecordPrefixOf(manifest.cluster_id, collection.id));
  VECTRON_ASSIGN_OR_RETURN(const std::vector<ObjectInfo> records, store_.List(kUnfinishedPrefix));
  for (const ObjectInfo& record : records) {
    if (finished.contains(record.key.substr(0, record.key.find('.'))))
      VECTRON_RETURN_IF_ERROR(store_.Delete(record.key));
  }
  return OkStatus();
}

Status UnfinishedUploads::RemoveAll() {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<ObjectInfo> records, store_.List(kUnfinishedPrefix));
  for (const ObjectInfo& record : records) VECTRON_RETURN_IF_ERROR(store_.Delete(record.key));
  return OkStatus();
}

StatusOr<std::set<std::string>> UnfinishedUploads::Sweep(int64_t now_ms) {
  VECTRON_RETURN_IF_ERROR(store_.DeleteIncomplete(kUnfinishedPrefix));
  VECTRON_ASSIGN_OR_RETURN(const std::vector<ObjectInfo> records, store_.List(kUnfinishedPrefix));
  std::set<std::string> hashes;
  for (const ObjectInfo& record : records) {
    // A record from the future was written by a wrong clock.
    const bool is_recent =
        std::chrono::abs(std::chrono::milliseconds(now_ms - record.modified_at_ms)) < kLifetime;
    StatusOr<std::string> text = std::string();
    if (is_recent) {
      const StatusOr<std::unique_ptr<ByteSource>> object = store_.Get(record.key);
      text = object.ok() ? ReadAll(object->get(), kManifestBytesMax) : object.status();
    }
    if (ReasonOf(text.status()) == Reason::kUnavailable) return text.status();
    if (!text.ok() || text->empty()) {
      VECTRON_RETURN_IF_ERROR(store_.Delete(record.key));
      continue;
    }
    for (const auto hash : absl::StrSplit(*text, '\n', absl::SkipEmpty())) hashes.emplace(hash);
  }
  return hashes;
}

}  // namespace vectron::backup
