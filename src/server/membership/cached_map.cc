#include "server/membership/cached_map.h"

#include <utility>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "cluster/peer/convert_placement.h"

namespace vectron::server {
namespace {

constexpr std::string_view kCachedMapMagic = "VTRNLMAP";
// The file's payload is a serialized vectron.peer.ClusterMap.
constexpr uint32_t kCachedMapFormat = 1;

std::string CachedMapPath(const std::string& dir) { return dir + "/map"; }

StatusOr<cluster::ClusterMapPtr> ReadCachedMapFile(const std::string& path) {
  VECTRON_ASSIGN_OR_RETURN(const auto file, ReadWholeFile(path));
  if (!file.has_value()) return cluster::ClusterMapPtr();
  VECTRON_ASSIGN_OR_RETURN(const std::string_view bytes,
                           VerifyChecksumAndUnwrap(kCachedMapMagic, kCachedMapFormat, *file, path));
  return cluster::Decode<cluster::ClusterMapPtr>(bytes);
}

}  // namespace

cluster::ClusterMapPtr LoadCachedMap(const std::string& dir) {
  StatusOr<cluster::ClusterMapPtr> map = ReadCachedMapFile(CachedMapPath(dir));
  if (map.ok()) return *std::move(map);
  VECTRON_LOG_WARN("ignoring the cached cluster map: {}", map.status().ToString());
  return nullptr;
}

Status SaveCachedMap(const std::string& dir, const cluster::ClusterMapPtr& map) {
  return WriteFileAtomically(CachedMapPath(dir), WrapWithChecksum(kCachedMapMagic, kCachedMapFormat,
                                                                  cluster::Encode(map)));
}

CachedMapFile::CachedMapFile(std::string dir)
    : dir_(std::move(dir)), initial_(LoadCachedMap(dir_)) {}

void CachedMapFile::Save(const cluster::ClusterMapPtr& map) {
  MutexLock lock(mutex_);
  if (map->version <= saved_version_) return;
  const bool is_on_disk =
      saved_version_ == 0 && initial_ != nullptr && initial_->version == map->version;
  const Status saved = is_on_disk ? OkStatus() : SaveCachedMap(dir_, map);
  if (saved.ok()) {
    saved_version_ = map->version;
  } else {
    VECTRON_LOG_WARN("failed to save the cached cluster map: {}", saved.ToString());
  }
}

}  // namespace vectron::server
