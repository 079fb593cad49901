#include "shard/maintenance/clone_seed.h"

#include <utility>

#include "shard/recovery/snapshot.h"
#include "shard/recovery/snapshot_store.h"

namespace vectron::shard {

StatusOr<std::shared_ptr<CloneSeed>> CloneSeed::Begin(const Shard& shard, uint64_t id,
                                                      std::string dir) {
  VECTRON_ASSIGN_OR_RETURN(const auto state, shard.Load(Residency::kStoreOpen));
  // No file is sent anywhere, so none has to be read.
  VECTRON_RETURN_IF_ERROR(
      BeginSnapshot(*state, dir, {.is_verified = [](const auto&) { return true; }}));
  const std::shared_ptr<CloneSeed> seed(new CloneSeed(std::move(dir), state->path()));
  shard.applier().AddMarkerHook(id, std::shared_ptr<MarkerHook>(seed, &seed->hook_));
  return seed;
}

void CloneSeed::WriteStore(ShardState& state) ABSL_NO_THREAD_SAFETY_ANALYSIS {
  // After a snapshot from the leader, the points have other numbers than in the seed's indexes.
  if (state.path() != state_path_) return;
  const ReadViewPtr view = state.view();
  MutexLock lock(mutex_);
  descriptor_ = view->store->descriptor();
  written_ = view->state.resharding.handover().is_sealed()
                 ? MakeError(Reason::kUnavailable, "the shard was split or merged during the clone")
                 : FinishSnapshot(state, dir_);
}

StatusOr<LogIndex> CloneSeed::Finish(std::shared_ptr<storage::SharedResources> resources) {
  MutexLock lock(mutex_);
  VECTRON_RETURN_IF_ERROR(written_.status());
  VECTRON_ASSIGN_OR_RETURN(const auto store,
                           SnapshotStore::Open(dir_, *descriptor_, std::move(resources)));
  VECTRON_RETURN_IF_ERROR(store->PrepareForClone());
  return written_->index;
}

}  // namespace vectron::shard
