#include "shard/recovery/integrity.h"

#include <fmt/format.h>

#include "shard/index/indexer.h"
#include "shard/shard.h"
#include "shard/shard_state.h"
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

StatusOr<ScrubProgress> ShardScrub::Step(ShardState& state, uint64_t bytes_max) {
  ScrubProgress progress;
  if (segments_.empty()) {
    if (store_ == nullptr) {
      VECTRON_ASSIGN_OR_RETURN(store_, storage::FileScrub::Begin(state.database()));
    }
    const auto step = store_->Step(bytes_max);
    if (!step.ok()) return state.RecordIfCorrupt(step.status());
    progress.read_bytes = step->read_bytes;
    if (!step->is_pass_complete) return progress;
    store_.reset();
    const ReadViewPtr view = state.view();
    for (const ReadView::Entry& entry : view->indexes) {
      if (entry.postings == nullptr) continue;
      for (const index::SegmentPtr& segment : entry.postings->segments()) {
        if (segment->file() != nullptr) segments_.push_back(segment);
      }
    }
  }
  while (!segments_.empty() && progress.read_bytes < bytes_max) {
    const index::SegmentPtr segment = segments_.back().lock();
    if (segment != nullptr && page_ < segment->page_count()) {
      const StatusOr<size_t> bytes = segment->VerifyPage(page_++);
      progress.read_bytes += bytes.value_or(0);
      if (bytes.ok()) continue;
      ReplaceDamagedIndexes(state, *state.view());
    }
    segments_.pop_back();
    page_ = 0;
  }
  progress.is_pass_complete = segments_.empty();
  return progress;
}

}  // namespace vectron::shard
