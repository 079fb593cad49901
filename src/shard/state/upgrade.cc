#include "shard/state/upgrade.h"

#include <absl/strings/ascii.h>
#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <vector>

#include "base/logging.h"
#include "shard/index/index_definition.h"
#include "shard/index/index_directory.h"
#include "shard/store/point_numbers.h"
#include "storage/files.h"

namespace vectron::shard {
namespace {

// In version 1.0, each checkpoint was a directory named after its log index, with a file per field.
Status KeepVersion1Checkpoint(const Schema& schema, const std::string& dir) {
  VECTRON_ASSIGN_OR_RETURN(std::vector<std::string> names, storage::ListDirectory(dir));
  if (std::ranges::contains(names, "MANIFEST")) return OkStatus();
  std::erase_if(names, [](const std::string& name) {
    return !std::all_of(name.begin(), name.end(), absl::ascii_isdigit);
  });
  if (names.empty()) return OkStatus();
  const std::string checkpoint = dir + "/" + *std::max_element(names.begin(), names.end());

  std::vector<SavedIndex> indexes;
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    if (schema.vector(field_number).is_sparse()) continue;  // A backup's postings are untrusted.
    const uint64_t added_at = schema.field_state(field_number).changed_at_index;
    const std::string name =
        fmt::format("{}{}.{}", field_number, added_at == 0 ? "" : fmt::format("-{}", added_at),
                    schema.vector(field_number).is_multi() ? "multi" : "hnsw");
    // The directory deletes whatever its manifest does not list.
    const auto file = std::make_shared<index::IndexFile>(checkpoint + "/" + name);
    file->set_is_kept(true);
    std::error_code error;
    if (!std::filesystem::exists(file->path(), error)) continue;
    VECTRON_RETURN_IF_ERROR(storage::RemoveTree(dir + "/" + name));
    // The labels are ids, but with the cursor at the start, none is taken for a number.
    indexes.push_back({.definition = FieldIndex(schema, field_number), .files = {file}});
  }
  return CopyIndexes(std::move(indexes), dir);
}

}  // namespace

Status UpgradeFromVersion1(const Store& store, const std::string& dir) {
  if (store.lacks_numbers()) {
    VECTRON_LOG_INFO("{}: converting from the format of version 1.0", dir);
    VECTRON_RETURN_IF_ERROR(NumberPointsAfresh(store));
  }
  return KeepVersion1Checkpoint(store.schema(), IndexDirOf(dir));
}

}  // namespace vectron::shard
