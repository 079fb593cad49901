#include "shard/apply/change_feed.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "model/change_feed.h"
#include "model/write_codec.h"
#include "shard/apply/write_outcome.h"
#include "shard/store/id_set_store.h"
#include "shard/store/record.h"

namespace vectron::shard {
namespace {

using internal::Change;
using internal::FeedBatch;
using internal::FeedCursor;

// A generation of the change log is full at its `retention_bytes`, or at this size for each point
// of the shard if that is more. A large shard takes long to copy, and its log has to last that
// long.
constexpr uint64_t kGenerationBytesPerPoint = 64;
constexpr uint32_t kGenerationSecondsMax = 7 * 24 * 60 * 60;

// Makes the shard's own changes start after the entry at `index`.
void StartOwnChanges(LogIndex index, internal::ReshardingState* state) {
  internal::ChangeLog& log = *state->mutable_log();
  log.set_start_index(index.value());
  log.set_last_index(index.value());
  log.set_recent_index(index.value());
  log.set_recent_change(state->change_count());
  log.set_recent_bytes(0);
}

uint64_t FirstTargetOf(const internal::Handover& handover) {
  return handover.targets().empty() ? 0 : handover.targets(0).shard();
}

Status ImportSession(const FeedBatch::Session& session, LogIndex index,
                     consensus::SessionTable* sessions,
                     std::vector<consensus::SessionChange>* changes) {
  sessions->RaiseFloor(session.id(), session.floor(), index, changes);
  // In order, because the order decides which results a full session keeps.
  const std::map<uint64_t, internal::WriteOutcome> outcomes(session.outcomes().begin(),
                                                            session.outcomes().end());
  for (const auto& [sequence, message] : outcomes) {
    const WriteSession write{session.id(), sequence};
    const consensus::ApplyResult known = sessions->Find(write).value_or(std::string());
    if (!known.ok()) continue;  // forgotten
    VECTRON_ASSIGN_OR_RETURN(WriteOutcome outcome, WriteOutcome::Decode(*known));
    outcome.Merge(WriteOutcome(message));
    sessions->Record(write, index, outcome.message().SerializeAsString(), changes);
  }
  return OkStatus();
}

}  // namespace

Status ChangeRecorder::SetHandover(const internal::Handover& handover, LogIndex index,
                                   const Store& store) {
  const internal::Handover& current = state_.handover();
  const bool has_same_targets = FirstTargetOf(handover) == FirstTargetOf(current);
  const bool was_sealed = current.is_sealed();
  if (handover.map_version() < current.map_version() || (was_sealed && !has_same_targets)) {
    return OkStatus();
  }
  *state_.mutable_handover() = handover;
  if (was_sealed) state_.mutable_handover()->set_is_sealed(true);
  if (has_same_targets) return OkStatus();

  if (!has_log()) {
    Store::DeleteChanges(&batch_);
    state_.set_change_count(0);
  }
  state_.set_feed_start(handover.targets().empty() ? 0 : index.value());
  // The targets get the existing id sets as the first changes.
  return IdSetReader(&store.database()).ForEachSet([&](const std::string& name, const IdSetInfo&) {
    RecordIdSet(index, {name, ChangeIdSet::Kind::kReplace});
    return OkStatus();
  });
}

void ChangeRecorder::Retain(const internal::ChangeRetention& retention, LogIndex index) {
  if (state_.is_filling() || state_.handover().is_sealed()) return;
  if (!has_log()) {
    state_.mutable_log()->set_id(retention.log_id());
    state_.mutable_log()->set_first_change(state_.change_count());
    StartOwnChanges(index, &state_);
  }
  state_.mutable_log()->set_retention_bytes(retention.bytes());
  state_.mutable_log()->set_has_reader(true);
}

void ChangeRecorder::TrimIfDue(uint32_t time_s, uint64_t point_count) {
  // A resharding needs all changes.
  if (!has_log() || state_.feed_start() != 0 || state_.is_filling()) return;
  internal::ChangeLog& log = *state_.mutable_log();
  if (log.recent_time_s() == 0) log.set_recent_time_s(time_s);
  const bool is_full =
      log.recent_bytes() >= std::max(log.retention_bytes(), kGenerationBytesPerPoint * point_count);
  if (!is_full && time_s < uint64_t{log.recent_time_s()} + kGenerationSecondsMax) return;
  if (!log.has_reader()) {
    Store::DeleteChanges(&batch_);
    state_.set_change_count(0);
    state_.clear_log();
    return;
  }
  if (log.recent_change() > 0) Store::DeleteChanges(&batch_, log.recent_change());
  log.set_first_change(log.recent_change());
  log.set_start_index(log.recent_index());
  log.clear_ancestors();
  log.clear_divided_index();
  log.set_recent_change(state_.change_count());
  log.set_recent_index(log.last_index());
  log.set_recent_bytes(0);
  log.set_recent_time_s(time_s);
  log.set_has_reader(false);
}

bool ChangeRecorder::is_recording() const {
  if (state_.is_filling()) return has_log() && inherited_.index != LogIndex();
  return has_log() || state_.feed_start() != 0;
}

void ChangeRecorder::RecordPoint(LogIndex index, std::string_view key,
                                 std::optional<uint64_t> check) {
  if (!is_recording()) return;
  Change change;
  change.set_point_key(std::string(key));
  Record(index, std::move(change), check);
}

void ChangeRecorder::RecordAtomic(LogIndex index, std::string_view key,
                                  std::optional<uint64_t> check, Change::Image image,
                                  const std::optional<HashRange>& span) {
  if (!is_recording()) return;
  Change change;
  change.set_point_key(std::string(key));
  change.set_is_atomic(true);
  if (check.has_value()) *change.mutable_image() = std::move(image);
  if (span.has_value()) ToProto(*span, change.mutable_span());
  if (span.has_value() && state_.is_filling() && !inherited_.range.Contains(*span)) {
    state_.mutable_log()->set_divided_index(
        std::max(state_.log().divided_index(), inherited_.index.value()));
  }
  Record(index, std::move(change), check);
}

void ChangeRecorder::RecordIdSet(LogIndex index, const ChangeIdSet& op) {
  if (!is_recording()) return;
  Change change;
  if (op.kind == ChangeIdSet::Kind::kAdd || op.kind == ChangeIdSet::Kind::kRemove) {
    ToProto(op, change.mutable_set_ids());
  } else {
    change.set_id_set(op.name);
  }
  if (state_.is_filling()) ToProto(inherited_.range, change.mutable_range());
  Record(index, std::move(change), HashPoint(op.name, "").low);
  if (op.kind == ChangeIdSet::Kind::kRename) {
    RecordIdSet(index, {op.source, ChangeIdSet::Kind::kDelete});
  }
}

void ChangeRecorder::EraseImage(uint64_t number, Change change) {
  internal::ChangeLog& log = *state_.mutable_log();
  if (number < log.first_change()) return;
  change.clear_image();
  batch_.Put(Store::kMeta, Store::ChangeKey(number), change.SerializeAsString());
  log.set_erased_index(std::max(log.erased_index(), change.index()));
}

void ChangeRecorder::Record(LogIndex index, Change change, std::optional<uint64_t> check) {
  change.set_index((state_.is_filling() ? inherited_.index : index).value());
  if (has_log()) {
    change.set_version(index.value());
    change.set_is_deletion(!check.has_value());
    change.set_check(index.value() ^ (check ? *check : HashPoint(change.point_key(), "").low));
  }
  const std::string key = Store::ChangeKey(state_.change_count());
  const std::string value = change.SerializeAsString();
  batch_.Put(Store::kMeta, key, value);
  state_.set_change_count(state_.change_count() + 1);
  if (!has_log()) return;
  internal::ChangeLog& log = *state_.mutable_log();
  log.set_recent_bytes(log.recent_bytes() + key.size() + value.size());
  log.set_last_index(index.value());
  log.set_last_check(change.check());
}

bool IsChangeTo(const Change& change, std::string_view record) {
  return change.check() == (change.version() ^ HashPoint(change.point_key(), record).low);
}

StatusOr<internal::FeedProgress> FeedProgressOf(const internal::ReshardingState& state,
                                                uint64_t source) {
  internal::FeedProgress progress;
  if (state.is_filled()) {
    progress.mutable_cursor()->set_phase(FeedCursor::ENDED);
    progress.set_has_sealed_source(true);
    return progress;
  }
  if (!state.is_filling()) {
    return MakeError(Reason::kStaleEpoch, "the target has lost the state of its feeds");
  }
  for (const auto& [id, cursor] : state.cursors()) {
    if (id == source) *progress.mutable_cursor() = cursor;
    if (cursor.phase() >= FeedCursor::SESSIONS) progress.set_has_sealed_source(true);
  }
  return progress;
}

bool IsNextBatch(const internal::ReshardingState& state, const FeedBatch& batch) {
  const StatusOr<internal::FeedProgress> progress = FeedProgressOf(state, batch.source());
  return state.is_filling() && progress.ok() &&
         progress->cursor().SerializeAsString() == batch.from().SerializeAsString();
}

bool IsNextMirroredBatch(const StoreState& state, const FeedBatch& batch) {
  const internal::ReshardingState& feeds = state.resharding;
  return feeds.is_read_only() && !feeds.is_filling() && !feeds.handover().is_sealed() &&
         state.fence.version() == batch.fence_version() &&
         AreSamePositions(PositionsWithin(feeds.positions(), DecodeRange(batch.range())),
                          batch.from_positions());
}

void SetReadOnly(bool is_read_only, internal::ReshardingState* state) {
  if (is_read_only && !state->is_read_only()) state->clear_positions();
  state->set_is_read_only(is_read_only);
}

void BeginBatch(const FeedBatch& batch, internal::ReshardingState* state) {
  const HashRange range = DecodeRange(batch.range());
  // If only the target knows that it is a mirror, the source's positions are from an earlier time.
  if (batch.is_sealed() && (batch.is_read_only() || !state->is_read_only())) {
    if (batch.is_read_only()) SetReadOnly(true, state);
    ReplacePositions(range, batch.to_positions(), state->mutable_positions());
  }
  if (!batch.has_log() && !state->has_log()) return;
  internal::ChangeLog& log = *state->mutable_log();
  // A source that has lost its log sends none, and its readers must copy again.
  auto& ancestors = *log.mutable_ancestors();
  ancestors.erase(std::remove_if(ancestors.begin(), ancestors.end(),
                                 [&](const internal::ChangeLog::Ancestor& ancestor) {
                                   return range.Overlaps(DecodeRange(ancestor.range()));
                                 }),
                  ancestors.end());
  ancestors.MergeFrom(batch.log().ancestors());
  log.set_retention_bytes(std::max(log.retention_bytes(), batch.log().retention_bytes()));
  log.set_divided_index(std::max(log.divided_index(), batch.log().divided_index()));
  // The targets of one source have different ranges.
  if (log.id() == 0)
    log.set_id(HashPoint(std::to_string(batch.log().id()), batch.range().SerializeAsString()).low);
}

Status FinishBatch(const FeedBatch& batch, LogIndex index, internal::ReshardingState* state,
                   consensus::SessionTable* sessions,
                   std::vector<consensus::SessionChange>* changes) {
  for (const FeedBatch::Session& session : batch.sessions()) {
    VECTRON_RETURN_IF_ERROR(ImportSession(session, index, sessions, changes));
  }
  auto& cursors = *state->mutable_cursors();
  cursors[batch.source()] = batch.to();
  const auto ended_count = std::count_if(cursors.begin(), cursors.end(), [](const auto& entry) {
    return entry.second.phase() == FeedCursor::ENDED;
  });
  if (ended_count == batch.source_count()) {
    state->set_is_filling(false);
    state->set_is_filled(true);
    state->clear_cursors();
    if (state->has_log()) StartOwnChanges(index, state);
  }
  return OkStatus();
}

}  // namespace vectron::shard
