#include "shard/maintenance/compaction.h"

#include <algorithm>
#include <chrono>
#include <set>
#include <utility>
#include <vector>

#include "index/postings/postings.h"
#include "shard/apply/write_stage.h"
#include "shard/maintenance/batch_builder.h"
#include "shard/state/indexer.h"
#include "shard/state/shard_state.h"
#include "storage/files.h"

namespace vectron::shard {
namespace {

constexpr std::chrono::milliseconds kCompactionPollPeriod{5};

}  // namespace

Compaction::Compaction(Shard* shard, std::atomic<bool>* cancelled, bool is_erasure)
    : shard_(*shard), cancelled_(cancelled), is_erasure_(is_erasure) {}

Status Compaction::Run(Duration view_wait_max) {
  VECTRON_ASSIGN_OR_RETURN(state_, shard_.Load(Residency::kStoreOpen));
  VECTRON_RETURN_IF_ERROR(Begin());
  Status status = garbage_.empty() ? OkStatus() : shard_.Load(Residency::kLoaded).status();
  if (status.ok() && !garbage_.empty()) status = PurgeIndexes();
  if (is_erasure_) status.Update(EraseImages());
  // Purge the store even if that failed, because it may free enough disk space for the next try.
  VECTRON_RETURN_IF_ERROR(CheckActive());
  status.Update(state_->database().Flush());
  if (!garbage_.empty() || is_erasure_) status.Update(PurgeStore(view_wait_max));
  VECTRON_RETURN_IF_ERROR(CheckActive());
  return state_->RecordIfCorrupt(status);
}

Status Compaction::Begin() {
  MutexLock lock(state_->apply_mutex);
  const ReadViewPtr view = state_->view();
  VECTRON_RETURN_IF_ERROR(CheckActive());
  VECTRON_RETURN_IF_ERROR(state_->CheckServeable(*view));
  log_index_ = view->applied();
  garbage_ = view->state.garbage;
  store_sequence_ = state_->database().LatestSequence();
  return OkStatus();
}

Status Compaction::EraseImages() {
  constexpr size_t kStepBytes = 4 << 20;
  // A reader that keeps up passes the changes in this time.
  constexpr std::chrono::seconds kReaderGrace{3};
  const TimePoint grace_end = runtime().Now() + kReaderGrace;
  const ReadViewPtr view = state_->view();
  const internal::ChangeLog& log = view->state.resharding.log();
  if (log.id() == 0) return OkStatus();
  std::vector<std::pair<uint64_t, internal::Change>> outdated;
  size_t bytes = 0;
  const auto erase = [&]() -> Status {
    if (outdated.empty()) return OkStatus();
    VECTRON_RETURN_IF_ERROR(WaitUntil([&] { return runtime().Now() >= grace_end; }));
    MutexLock lock(state_->apply_mutex);
    VECTRON_RETURN_IF_ERROR(CheckActive());
    const ReadViewPtr current = state_->view();
    WriteStage stage(*current->store, current->state);
    for (auto& [number, change] : std::exchange(outdated, {})) {
      if (current->state.resharding.log().id() == log.id())
        stage.EraseImage(number, std::move(change));
    }
    bytes = 0;
    VECTRON_RETURN_IF_ERROR(state_->Commit(&stage));
    store_sequence_ = state_->database().LatestSequence();
    return OkStatus();
  };
  const auto visit = [&](uint64_t number, const internal::Change& change) -> StatusOr<bool> {
    if (!change.has_image()) return true;
    VECTRON_ASSIGN_OR_RETURN(const auto records, view->store->ReadRecords({&change.point_key(), 1},
                                                                          view->snapshot.get()));
    if (records[0].has_value() && IsChangeTo(change, *records[0])) return true;
    outdated.emplace_back(number, change);
    bytes += change.ByteSizeLong();
    if (bytes >= kStepBytes) VECTRON_RETURN_IF_ERROR(erase());
    return true;
  };
  VECTRON_RETURN_IF_ERROR(
      ForEachChange(*view->store, view->snapshot.get(), log.first_change(), visit));
  return erase();
}

Status Compaction::PurgeIndexes() {
  // An index that is behind has garbage too, unless it is yet to start, as for lack of memory.
  std::vector<std::string> keys;
  for (const IndexSet::Members members = state_->indexes.members(); const auto& member : *members) {
    const Index& index = *member.index;
    if (index.cursor > 1 || !index.saved().files.empty()) keys.push_back(index.key());
  }
  VECTRON_RETURN_IF_ERROR(CatchUp(*state_, keys));
  const IndexSet::Members members = state_->indexes.members();
  for (const IndexSet::Member& member : *members) {
    if (garbage_.vector_count == 0 || !member.index->has_vector_field() ||
        !std::ranges::contains(keys, member.index->key())) {
      continue;
    }
    if (!member.index->is_current) return MakeError(Reason::kUnavailable, "an index has changed");
    const auto relocate = [&](std::span<const Number> numbers) {
      return Relocate(member.index->definition().field_number(), numbers);
    };
    VECTRON_RETURN_IF_ERROR(member.index->RemoveDeleted(
        {state_->apply_mutex, [this] { return CheckActive(); }, relocate}));
  }

  const IndexDirectory& directory = state_->indexes.context().directory;
  VECTRON_ASSIGN_OR_RETURN(old_index_files_, storage::ListDirectory(directory.path()));
  std::erase(old_index_files_, "MANIFEST");
  return SaveIndexes(*state_,
                     garbage_.vector_count > 0 ? SaveRule::kErase : SaveRule::kErasePayloads);
}

Status Compaction::Relocate(size_t field_number, std::span<const Number> numbers) {
  MutexLock lock(state_->apply_mutex);
  const ReadViewPtr view = state_->view();
  NumberReader reader = view->Numbers();
  std::vector<PointId> ids;
  for (const Number number : numbers) {
    if (!view->live->Contains(number)) continue;
    VECTRON_ASSIGN_OR_RETURN(ids.emplace_back(), reader.IdOf(number));
  }
  WriteStage stage(*view->store, view->state);
  VECTRON_RETURN_IF_ERROR(stage.Relocate(ids, field_number));
  return state_->Commit(&stage);
}

Status Compaction::PurgeStore(Duration view_wait_max) {
  storage::Database& database = state_->database();
  // A read that is still running may pin its view at any time, so this is called repeatedly.
  const auto drop_overdue_views = [this, index = state_->view()->applied(),
                                   deadline = runtime().Now() + view_wait_max] {
    if (runtime().Now() >= deadline) state_->pinned_views.DropUpTo(index);
  };
  VECTRON_RETURN_IF_ERROR(WaitUntil([&]() -> StatusOr<bool> {
    drop_overdue_views();
    return !database.HasSnapshotBefore(store_sequence_);
  }));
  for (const storage::Family family :
       {Store::kVectors, Store::kPoints, Store::kIdSets, Store::kNumbers, Store::kMeta}) {
    if (family == Store::kMeta ? !is_erasure_ : garbage_.empty()) continue;
    if (family == Store::kVectors && garbage_.vector_count == 0) continue;
    VECTRON_RETURN_IF_ERROR(database.PurgeDeletedValues(family, cancelled_));
  }
  // The old files stay on disk while reads are using them, so wait until they are deleted.
  VECTRON_ASSIGN_OR_RETURN(std::set<std::string> remaining, database.ListNonLiveFiles());
  return WaitUntil([&]() -> StatusOr<bool> {
    drop_overdue_views();
    MutexLock lock(state_->scrub_mutex);  // A deleted file stays on disk while a scrub reads it.
    VECTRON_ASSIGN_OR_RETURN(const std::set<std::string> unused, database.ListNonLiveFiles());
    std::erase_if(remaining, [&](const std::string& path) { return !unused.contains(path); });
    VECTRON_RETURN_IF_ERROR(ForgetDeletedIndexFiles());
    return remaining.empty() && old_index_files_.empty();
  });
}

Status Compaction::ForgetDeletedIndexFiles() {
  const IndexDirectory& directory = state_->indexes.context().directory;
  VECTRON_ASSIGN_OR_RETURN(const auto names, storage::ListDirectory(directory.path()));
  std::set<std::string> unused(names.begin(), names.end());
  for (const std::vector<SavedIndex>& indexes : {directory.saved(), state_->indexes.Saved()}) {
    for (const SavedIndex& index : indexes) {
      for (const IndexFilePtr& file : index.files) unused.erase(file->name());
    }
  }
  // No manifest lists a file that follows a segment in memory.
  for (const IndexSet::Members members = state_->indexes.members(); const auto& member : *members) {
    const Index::ReaderPtr reader = member.index->reader();
    const index::Postings* const postings = reader != nullptr ? reader->postings() : nullptr;
    if (postings == nullptr) continue;
    for (const index::SegmentPtr& segment : postings->segments()) {
      if (segment->file() != nullptr) unused.erase(segment->file()->name());
    }
  }
  std::erase_if(old_index_files_, [&](const std::string& name) { return !unused.contains(name); });
  return OkStatus();
}

Status Compaction::Commit() {
  {
    MutexLock lock(state_->apply_mutex);
    VECTRON_RETURN_IF_ERROR(CheckActive());
    const ReadViewPtr view = state_->view();
    StoreState next = view->state;
    next.garbage.record_bytes -= garbage_.record_bytes;
    next.garbage.vector_count -= garbage_.vector_count;
    WriteStage stage(*view->store, next);
    VECTRON_RETURN_IF_ERROR(state_->Commit(&stage));
  }
  return state_->database().Flush();
}

Runtime& Compaction::runtime() const { return *state_->indexes.context().runtime; }

Status Compaction::CheckActive() const {
  if (state_->indexes.context().is_closing)
    return MakeError(Reason::kUnavailable, "the replica restored a snapshot during the compaction");
  return *cancelled_ ? MakeError(Reason::kCancelled, "the compaction was cancelled") : OkStatus();
}

Status Compaction::WaitUntil(const std::function<StatusOr<bool>()>& condition) {
  while (true) {
    VECTRON_ASSIGN_OR_RETURN(const bool is_satisfied, condition());
    if (is_satisfied) return OkStatus();
    VECTRON_RETURN_IF_ERROR(CheckActive());
    runtime().SleepFor(kCompactionPollPeriod);
  }
}

}  // namespace vectron::shard
