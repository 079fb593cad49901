#include "shard/recovery/snapshot.h"

#include <absl/strings/numbers.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "shard/state/index_stats.h"
#include "shard/state/indexer.h"
#include "storage/file.h"
#include "storage/file_scrub.h"
#include "storage/files.h"

namespace vectron::shard {
namespace {

// Holds the memory that the indexes took, in bytes, as a decimal number.
constexpr char kIndexBytesFile[] = "/INDEX_BYTES";

// A receiver rebuilds an index whose files are damaged, but a file that cannot be read would make
// every transfer fail.
Status ReadThrough(const std::string& path) {
  VECTRON_ASSIGN_OR_RETURN(const storage::File file, storage::File::OpenForReading(path));
  std::string buffer(256 << 10, '\0');
  for (uint64_t offset = 0;;) {
    VECTRON_ASSIGN_OR_RETURN(const size_t count, file.ReadAt(offset, buffer));
    if (count == 0) return OkStatus();
    offset += count;
  }
}

}  // namespace

bool IsMutableFile(const std::string& name) {
  constexpr std::string_view kImmutableSuffixes[] = {".sst", ".blob", ".vectors", ".postings",
                                                     ".ivf"};
  return std::none_of(std::begin(kImmutableSuffixes), std::end(kImmutableSuffixes),
                      [&](std::string_view suffix) { return name.ends_with(suffix); });
}

StatusOr<StateHash> WriteSnapshot(ShardState& state, const std::string& dir,
                                  const SnapshotOptions& options) {
  VECTRON_RETURN_IF_ERROR(BeginSnapshot(state, dir, options));
  MutexLock lock(state.apply_mutex);
  return FinishSnapshot(state, dir);
}

Status BeginSnapshot(ShardState& state, const std::string& dir, const SnapshotOptions& options) {
  VECTRON_RETURN_IF_ERROR(state.CheckServeable(*state.view()));
  VECTRON_RETURN_IF_ERROR(MakeDirectories(dir));
  // If this fails, older index files will do.
  const Status indexes_saved = SaveIndexes(state, SaveRule::kIfWorthwhile);
  if (!indexes_saved.ok()) VECTRON_LOG_WARN("{}: {}", state.path(), indexes_saved.ToString());
  // Listed before the store is copied, so that they are not ahead of it.
  std::vector<SavedIndex> indexes = state.indexes.context().directory.saved();
  std::erase_if(indexes, [&options](const SavedIndex& saved) {
    Status status;
    for (const IndexFilePtr& file : saved.files) {
      if (!options.is_verified(file->path())) status.Update(ReadThrough(file->path()));
    }
    if (!status.ok()) VECTRON_LOG_WARN("leaving out an index: {}", status.ToString());
    return !status.ok();
  });
  VECTRON_RETURN_IF_ERROR(CopyIndexes(std::move(indexes), IndexDirOf(dir)));
  VECTRON_RETURN_IF_ERROR(
      WriteFileAtomically(dir + kIndexBytesFile, std::to_string(IndexBytesOf(state))));
  return state.database().Flush();
}

StatusOr<StateHash> FinishSnapshot(ShardState& state, const std::string& dir) {
  VECTRON_RETURN_IF_ERROR(state.database().Checkpoint(dir + "/store"));
  return state.view()->state.hash;
}

Status VerifySnapshot(const std::string& dir, std::shared_ptr<storage::SharedResources> resources) {
  // Opening modifies a store, so this works on a copy.
  const std::string scratch = dir + "/verified";
  Status status = storage::CloneTree(dir + "/store", scratch, IsMutableFile);
  if (status.ok()) {
    Store::Options options;
    options.dir = scratch;
    options.write_buffer_bytes = ShardOptions().write_buffer_bytes;
    const auto store = Store::Open(options, std::move(resources));
    status = store.ok() ? storage::VerifyFiles((*store)->database()) : store.status();
  }
  status.Update(storage::RemoveTree(scratch));
  return status;
}

StatusOr<uint64_t> MemoryBytesOfSnapshot(const std::string& dir) {
  VECTRON_ASSIGN_OR_RETURN(const auto text, ReadWholeFile(dir + kIndexBytesFile));
  uint64_t bytes = 0;
  return absl::SimpleAtoi(text.value_or(""), &bytes) ? bytes : 0;
}

Status CloneSnapshot(const std::string& dir, const std::string& state_dir) {
  return storage::CloneTree(dir, state_dir, IsMutableFile);
}

}  // namespace vectron::shard
