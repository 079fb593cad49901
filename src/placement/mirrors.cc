#include "placement/mirrors.h"

#include <fmt/format.h>

#include "model/standby.h"

namespace vectron::placement {

Status CheckMayAddCollection(const Catalog& catalog, const std::string& name) {
  const cluster::StandbyState& standby = catalog.standby;
  if (!standby.is_standby() || !standby.message.collections().empty() || IsStagingName(name))
    return OkStatus();
  return MakeError(Reason::kReadOnly,
                   fmt::format("cannot create collection '{}', because this cluster is a standby; "
                               "send the request to the primary",
                               name));
}

Status CheckLeavesMirrorsAlone(const Catalog& before, const Catalog& after) {
  if (!before.standby.is_standby()) return OkStatus();
  for (const auto& [name, old] : before.collections) {
    if (!old.is_mirror() || IsStagingName(name)) continue;
    const auto found = after.collections.find(name);
    if (found == after.collections.end()) return ReadOnlyError(name);
    const cluster::CollectionInfo& now = found->second;
    if (now.id != old.id || now.config.vectors != old.config.vectors ||
        now.attributes != old.attributes || now.payload_schema != old.payload_schema ||
        now.aliases != old.aliases) {
      return ReadOnlyError(name);
    }
  }
  // Of the commands that add a name, only the end of a restore or of a clone adds a collection.
  for (const auto& [name, info] : after.collections) {
    if (before.collections.contains(name)) continue;
    for (const auto& [old_name, old] : before.collections) {
      if (old.id == info.id && IsStagingName(old_name)) return CheckMayAddCollection(before, name);
    }
  }
  return OkStatus();
}

}  // namespace vectron::placement
