#include "shard/maintenance/verification.h"

#include <fmt/format.h>

#include "shard/shard.h"
#include "shard/state/shard_state.h"
#include "shard/store/tenant_table.h"

namespace vectron::shard {

Status VerifyContents(const ShardState& state, const std::function<Status()>& check_cancelled) {
  const ReadViewPtr view = state.view();
  const auto check = view->store->CheckHash(view->snapshot.get(), check_cancelled);
  if (!check.ok()) return state.RecordIfCorrupt(check.status());
  if (check->stored != check->computed) {
    return Corruption(fmt::format(
        "shard {}: the {} stored points do not match the {} that were written, as of log index {}",
        state.shard_id().value(), check->computed.point_count, check->stored.point_count,
        check->stored.index.value()));
  }
  storage::WriteBatch corrections(state.database());
  VECTRON_ASSIGN_OR_RETURN(
      const uint64_t wrong_count,
      TenantTable(view->store.get(), view->snapshot.get()).Recount(check_cancelled, &corrections));
  if (wrong_count == 0) return OkStatus();
  return Corruption(
      fmt::format("shard {}: the recorded sizes of {} tenants do not match their data",
                  state.shard_id().value(), wrong_count));
}

StatusOr<StateHash> VerifyShard(const Shard& shard, LogIndex marker_index,
                                const std::function<Status()>& check_cancelled) {
  VECTRON_ASSIGN_OR_RETURN(const auto state, shard.Load(Residency::kStoreOpen));
  const std::optional<StateHash> hash = state->HashAt(marker_index);
  if (!hash.has_value()) {
    return MakeError(Reason::kUnavailable,
                     "this replica restored a snapshot or restarted after the verification began");
  }
  VECTRON_RETURN_IF_ERROR(VerifyContents(*state, check_cancelled));
  return *hash;
}

}  // namespace vectron::shard
