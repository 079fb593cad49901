#include "cmd/cluster/cached_map.h"

#include "common/atomic_file.h"
#include "common/logging.h"
#include "rpc/peer/convert.h"
#include "rpc/peer/raft/stream_messages.h"

namespace vectron::cmd {
namespace {

constexpr std::string_view kMagic = "VTRNLMAP";

std::string PathIn(const std::string& dir) { return dir + "/map"; }

StatusOr<rpc::ClusterMapPtr> Load(const std::string& path) {
  VECTRON_ASSIGN_OR_RETURN(const auto file, ReadWholeFile(path));
  if (!file.has_value()) return rpc::ClusterMapPtr();
  // The map is stored in its wire format.
  VECTRON_ASSIGN_OR_RETURN(const std::string_view bytes,
                           UnwrapChecked(kMagic, rpc::kPeerProtocol, *file, path));
  return rpc::Decode<rpc::ClusterMapPtr>(bytes);
}

}  // namespace

rpc::ClusterMapPtr LoadCachedMap(const std::string& dir) {
  StatusOr<rpc::ClusterMapPtr> map = Load(PathIn(dir));
  if (map.ok()) return *std::move(map);
  VECTRON_LOG_WARN("ignoring the cached cluster map: {}", map.status().ToString());
  return nullptr;
}

Status SaveCachedMap(const std::string& dir, const rpc::ClusterMapPtr& map) {
  return WriteFileAtomically(PathIn(dir),
                             WrapWithChecksum(kMagic, rpc::kPeerProtocol, rpc::Encode(map)));
}

}  // namespace vectron::cmd
