#pragma once

#include <functional>
#include <string>

#include "base/error.h"
#include "shard/shard.h"

namespace vectron::shard {

struct ExportChecks {
  // Whether an earlier export has verified the file at this path, so that it need not be read.
  std::function<bool(const std::string& path)> is_verified = [](const auto&) { return false; };
  // Called regularly. An error stops the export.
  std::function<Status()> check_cancelled = [] { return OkStatus(); };
};
// Writes a snapshot (recovery/snapshot.h) for a backup into the new directory `dir`. It also
// verifies the store's files, because otherwise only a restore would find their damage.
StatusOr<StateHash> ExportSnapshot(const Shard& shard, const std::string& dir,
                                   const ExportChecks& checks = {});

}  // namespace vectron::shard
