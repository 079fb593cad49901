#include "shard/state/indexer.h"

#include <absl/cleanup/cleanup.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/logging.h"
#include "index/factory.h"
#include "index/postings/postings.h"
#include "shard/index/stored_vectors.h"
#include "shard/state/index_choice.h"

namespace vectron::shard {
namespace {

using Member = IndexSet::Member;
using Role = IndexSet::Role;

// One step of catching up reads at most this much, which takes some tens of milliseconds.
constexpr size_t kStepPointsMax = 2'048;
constexpr size_t kStepBytesMax = 2 << 20;
// Writes wait while an index catches up with at most this many last numbers.
constexpr uint64_t kLastNumbersMax = 8'192;
constexpr uint64_t kProgressLogNumbers = 1 << 18;
// The indexer gives other shards a turn after this long.
constexpr std::chrono::milliseconds kIndexerSlice{50};
constexpr std::chrono::milliseconds kClaimPollPeriod{1};
constexpr std::chrono::seconds kCatchUpSavePeriod{10};
// Searches switch to a rebuilt index once it has at most this many unindexed vectors. Under
// constant writes, the number never reaches 0.
constexpr uint64_t kSwitchBacklogMax = 1'000;

// See the invariant of IndexDirectory.
Status SaveManifest(ShardState& state) {
  IndexDirectory& directory = state.indexes.context().directory;
  std::vector<SavedIndex> indexes = state.indexes.Saved();
  if (directory.IsSaved(indexes)) return OkStatus();
  VECTRON_RETURN_IF_ERROR(state.database().Flush());
  return directory.Save(std::move(indexes));
}

// Passes the next points of `view` to `indexes`, which the caller has claimed.
Status ReadStep(ShardState& state, const ReadView& view, std::vector<IndexPtr>* indexes) {
  // A vector field may have been added or removed since the view was made.
  std::erase_if(*indexes, [&](const IndexPtr& index) {
    return !IsValidDefinition(index->definition(), view.schema());
  });
  VECTRON_RETURN_IF_ERROR(state.indexes.ForEach(indexes, [&](Index& index) {
    return index.Load(std::make_shared<StoredVectors>(view.store, index.definition().field_number(),
                                                      &state.indexes.context()),
                      *view.live);
  }));
  Number begin = view.live->end();
  for (const IndexPtr& index : *indexes) begin = std::min(begin, index->cursor.load());

  std::vector<Number> numbers;
  std::vector<std::string> keys;
  const auto list = [&](Number number, std::string_view key) {
    numbers.push_back(number);
    keys.emplace_back(key);
    return numbers.size() <= kStepPointsMax;
  };
  VECTRON_RETURN_IF_ERROR(view.Numbers().ForEachByNumber(begin, view.live->end(), list));

  StoredPointReader reader(view.store.get(), view.snapshot.get());
  const size_t count_max = std::min(numbers.size(), kStepPointsMax);
  size_t count = 0;
  Status status;
  for (size_t bytes = 0; count < count_max && bytes < kStepBytesMax && status.ok();) {
    const auto batch = std::span(keys).subspan(count, std::min(kRecordsPerRead, count_max - count));
    const auto add = [&](size_t i, const PointId& id, const RecordView& record) {
      const NumberedPoint point{numbers[count + i], &id, batch[i], record};
      bytes += record.payload.size();
      return state.indexes.Add({&point, 1}, &reader, indexes);
    };
    status = view.ForEachRecord(batch, add, Caching::kBypass);
    count += batch.size();
  }
  // The indexes may have part of a batch.
  if (!status.ok()) {
    for (const IndexPtr& index : std::exchange(*indexes, {})) state.indexes.Replace(index, status);
    return status;
  }
  const Number end = count < numbers.size() ? numbers[count] : view.live->end();
  if (begin / kProgressLogNumbers != end / kProgressLogNumbers && !indexes->empty()) {
    VECTRON_LOG_INFO("shard {}: {} has caught up to {}%", state.shard_id().value(),
                     Describe(indexes->front()->definition()), 100 * end / view.live->end());
  }
  return state.indexes.EndBatch(end, nullptr, *view.live, indexes);
}

// Does one step, and makes the claimed `indexes` current if it has reached the end. So writes wait
// only for the points that they have added during that step, however large the others are.
Status StepAndJoin(ShardState& state, std::vector<IndexPtr>* indexes) {
  ReadViewPtr view = state.view();
  const auto lag = [&] {
    uint64_t count = 0;
    for (const IndexPtr& index : *indexes)
      count = std::max(count, view->live->end() - index->cursor);
    return count;
  };
  VECTRON_RETURN_IF_ERROR(ReadStep(state, *view, indexes));
  if (indexes->empty() || lag() > 0) return OkStatus();
  MutexLock lock(state.apply_mutex);
  view = state.view();
  if (lag() > kLastNumbersMax) return OkStatus();
  while (lag() > 0) VECTRON_RETURN_IF_ERROR(ReadStep(state, *view, indexes));
  for (const IndexPtr& index : *indexes) {
    index->DropDead(*view->live);
    index->is_current = true;
    index->reservation.Release();
  }
  state.PublishIndexes();
  return OkStatus();
}

// Building an index can take hours, so a restart must not begin again.
void SaveProgress(ShardState& state) {
  const TimePoint now = state.indexes.context().runtime->Now();
  TimePoint due = TimePoint::max();
  if (state.save_progress_at.compare_exchange_strong(due, now + kCatchUpSavePeriod)) return;
  if (now < due || !state.save_mutex.TryLock()) return;
  state.save_progress_at = TimePoint::max();
  SaveManifest(state).IgnoreError();
  state.save_mutex.Unlock();
}

// Advances those of `behind` that are the least behind. Returns false if it could advance none,
// because other threads are doing so or they have been replaced. Returns MEMORY_FULL if it could
// advance none, and one lacks memory.
StatusOr<bool> CatchUpStep(ShardState& state, const std::vector<Member>& behind) {
  // What is built here outlives any request.
  const BudgetScope unlimited(nullptr);
  std::vector<IndexPtr> claimed;
  const absl::Cleanup release = [&claimed] {
    for (const IndexPtr& index : claimed) index->is_claimed = false;
  };
  std::vector<std::pair<Number, const Member*>> by_cursor;
  for (const Member& member : behind) by_cursor.emplace_back(member.index->cursor, &member);
  std::sort(by_cursor.rbegin(), by_cursor.rend());
  std::vector<IndexPtr> indexes;
  Status refusal;
  for (const auto& [cursor, member] : by_cursor) {
    if (!indexes.empty() && cursor != indexes.front()->cursor) break;
    if (member->index->is_claimed.exchange(true)) continue;
    claimed.push_back(member->index);
    // It may have become current, or failed and been replaced, since it was listed.
    if (member->index->is_current || member->index->is_replaced) continue;
    const StatusOr<bool> reserved = ReserveOrReplace(state, *member);
    if (reserved.value_or(false)) indexes.push_back(member->index);
    // A rebuild that has to wait gives back the memory that it has taken so far.
    if (!reserved.ok() && IsRebuild(*member))
      state.indexes.Replace(member->index, reserved.status());
    refusal.Update(reserved.status());
  }
  if (indexes.empty()) return refusal.ok() ? StatusOr<bool>(false) : refusal;
  VECTRON_RETURN_IF_ERROR(state.RecordIfCorrupt(StepAndJoin(state, &indexes)));
  if (indexes.empty()) return false;
  if (!indexes.front()->is_current) {
    SaveProgress(state);
  } else if (state.view()->state.hash.point_count > kLastNumbersMax) {
    ReleaseFreeHeap();  // Building a large index leaves much of the heap free.
  }
  return true;
}

Status CheckMayCatchUp(const ShardState& state) {
  VECTRON_RETURN_IF_ERROR(state.CorruptionStatus());
  if (!state.is_suspended && !state.indexes.context().is_closing) return OkStatus();
  return MakeError(Reason::kUnavailable, "the replica is being replaced");
}

// Lets a declared dense index serve its field, once it is built.
Status SwitchIfBuilt(ShardState& state, const Member& member) {
  const Index& index = *member.index;
  if (!IsRebuild(member) || !index.is_current) return OkStatus();
  if (index.Stats().unindexed_count > kSwitchBacklogMax) return OkStatus();
  MutexLock lock(state.apply_mutex);
  const ReadViewPtr view = state.view();
  const IndexSet::Members members = state.indexes.members();
  const auto is_same = [&](const Member& other) {
    return other.index == member.index && other.role == Role::kDeclared;
  };
  if (std::none_of(members->begin(), members->end(), is_same)) return OkStatus();
  ShardDescriptor descriptor = *view->store->descriptor();
  VectorConfig& config = descriptor.vectors[index.definition().field_number()];
  config = WithIndexSettings(config, index.settings());
  VECTRON_RETURN_IF_ERROR(state.ChangeDescriptor(std::make_shared<ShardDescriptor>(descriptor)));
  VECTRON_LOG_INFO("shard {}: rebuilt the index of vector field \"{}\" as {}",
                   state.shard_id().value(), config.name, index::KindOf(config).name);
  return OkStatus();
}

// Does one piece of work, and returns whether there was any.
StatusOr<bool> IndexerStep(ShardState& state) {
  VECTRON_RETURN_IF_ERROR(CheckMayCatchUp(state));
  const TimePoint now = state.indexes.context().runtime->Now();
  const LiveNumbersPtr live = state.view()->live;
  const IndexSet::Members members = state.indexes.members();
  std::vector<Member> behind;
  bool has_worked = false;
  for (const Member& member : *members) {
    if (!member.index->is_current && now >= member.retry_at) behind.push_back(member);
    VECTRON_RETURN_IF_ERROR(SwitchIfBuilt(state, member));
    // After an error such as a full disk, the index stays as it is until the next try.
    has_worked |= member.index->Maintain(*live).value_or(false);
    const Status failure = state.RecordIfCorrupt(member.index->failure());
    if (!failure.ok() || !member.index->damage().ok()) state.indexes.Replace(member.index, failure);
  }
  if (state.view()->members != state.indexes.members() || has_worked) {
    MutexLock lock(state.apply_mutex);
    state.PublishIndexes();
  }
  if (behind.empty()) return has_worked;
  const StatusOr<bool> has_advanced = CatchUpStep(state, behind);
  if (!has_advanced.ok()) return has_worked;  // The next Shard::Tick tries again.
  // A read is working on them, but may give up.
  if (!*has_advanced) state.indexes.context().runtime->SleepFor(kClaimPollPeriod);
  return true;
}

// An erasure frees disk space, so it must work on a disk that is nearly full. After a crash before
// the next checkpoint is written, the index is built from the store.
Status MakeSpaceToSave(ShardState& state, Index& index) {
  VECTRON_ASSIGN_OR_RETURN(const uint64_t free_bytes, state.database().FreeBytes());
  if (!index.ForgetFilesToMakeSpace(free_bytes)) return OkStatus();
  VECTRON_LOG_WARN("shard {}: deleting the index checkpoint to free space for the next one",
                   state.shard_id().value());
  return SaveManifest(state);
}

// Works on the indexes that `is_wanted` selects, until the current view has them all or `until` has
// passed. Returns whether it has them.
StatusOr<bool> CatchUpSome(ShardState& state, absl::FunctionRef<bool(const Member&)> is_wanted,
                           Deadline until) {
  Runtime& runtime = *state.indexes.context().runtime;
  for (;;) {
    std::vector<Member> behind;
    {
      const IndexSet::Members members = state.indexes.members();
      const ReadViewPtr view = state.view();
      for (const Member& member : *members) {
        const ReadView::Entry* const entry = view->Find(member.index->key());
        if (!is_wanted(member) || (entry != nullptr && entry->index == member.index)) continue;
        if (runtime.Now() < member.retry_at) return member.failure;
        behind.push_back(member);
      }
    }
    if (behind.empty() || runtime.Now() >= until) return behind.empty();
    VECTRON_RETURN_IF_ERROR(CheckBudget());
    VECTRON_RETURN_IF_ERROR(CheckMayCatchUp(state));
    VECTRON_ASSIGN_OR_RETURN(const bool has_advanced, CatchUpStep(state, behind));
    if (!has_advanced) runtime.SleepFor(kClaimPollPeriod);
    // Without this, a long catch-up on a thread of its own would leave thousands of segments.
    for (const Member& member : behind) {
      if (!has_advanced || member.index->is_current) continue;
      const BudgetScope unlimited(nullptr);
      member.index->Maintain(*state.view()->live).IgnoreError();
    }
  }
}

}  // namespace

Status CatchUp(ShardState& state, std::span<const std::string> keys) {
  const auto is_wanted = [keys](const Member& member) {
    return std::ranges::contains(keys, member.index->key());
  };
  return CatchUpSome(state, is_wanted, kNoDeadline).status();
}

StatusOr<bool> LoadDenseIndexesStep(ShardState& state) {
  const auto is_wanted = [](const Member& member) {
    return member.role == Role::kServing && member.index->definition().has_field();
  };
  return CatchUpSome(state, is_wanted, state.indexes.context().runtime->Now() + kIndexerSlice);
}

bool DoIndexerWork(ShardState& state) {
  const Runtime& runtime = *state.indexes.context().runtime;
  for (const TimePoint end = runtime.Now() + kIndexerSlice; runtime.Now() < end;) {
    // An index that fails has been logged and replaced. Anything else is tried again later.
    if (!IndexerStep(state).value_or(false)) return false;
  }
  return true;
}

bool ReplaceDamagedIndexes(ShardState& state, const ReadView& view) {
  bool has_damage = false;
  for (const ReadView::Entry& entry : view.indexes) {
    const index::Postings* const postings = entry.reader->postings();
    if (postings == nullptr || postings->damage().ok()) continue;
    has_damage = true;
    if (!entry.index->damage().ok()) state.indexes.Replace(entry.index, OkStatus());
  }
  if (!has_damage) return false;
  MutexLock lock(state.apply_mutex);
  state.PublishIndexes();
  return true;
}

Status SaveIndexes(ShardState& state, SaveRule rule) {
  MutexLock save_lock(state.save_mutex);
  const LiveNumbersPtr live = state.view()->live;
  const IndexSet::Members members = state.indexes.members();
  Status status;
  for (const Member& member : *members) {
    Index& index = *member.index;
    if (!index.IsSaveDue(rule)) continue;
    if (rule == SaveRule::kErase) status.Update(MakeSpaceToSave(state, index));
    const Status saved = index.Save(rule, *live, state.apply_mutex);
    index.damage().ok() ? status.Update(saved) : state.indexes.Replace(member.index, OkStatus());
  }
  {
    MutexLock lock(state.apply_mutex);
    state.PublishIndexes();
  }
  status.Update(SaveManifest(state));
  return status;
}

}  // namespace vectron::shard
