#include "shard/maintenance/backup_export.h"

#include "shard/recovery/snapshot.h"
#include "storage/file_scrub.h"

namespace vectron::shard {
namespace {

Status VerifyStoreFiles(const ShardState& state, const ExportChecks& checks) {
  constexpr uint64_t kStepBytes = 8 << 20;
  VECTRON_ASSIGN_OR_RETURN(const auto scrub,
                           storage::FileScrub::Begin(state.database(), checks.is_verified));
  while (true) {
    VECTRON_RETURN_IF_ERROR(checks.check_cancelled());
    const auto step = scrub->Step(kStepBytes);
    if (!step.ok()) return state.RecordIfCorrupt(step.status());
    if (step->is_pass_complete) return OkStatus();
  }
}

}  // namespace

StatusOr<StateHash> ExportSnapshot(const Shard& shard, const std::string& dir,
                                   const ExportChecks& checks) {
  VECTRON_ASSIGN_OR_RETURN(const auto state, shard.Load(Residency::kStoreOpen));
  const SnapshotOptions options{.is_verified = checks.is_verified};
  VECTRON_ASSIGN_OR_RETURN(const StateHash hash, WriteSnapshot(*state, dir, options));
  VECTRON_RETURN_IF_ERROR(VerifyStoreFiles(*state, checks));
  return hash;
}

}  // namespace vectron::shard
