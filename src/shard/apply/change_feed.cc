#include "shard/apply/change_feed.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "model/write_codec.h"
#include "shard/apply/write_outcome.h"
#include "shard/store/id_set_store.h"
#include "shard/store/record.h"

namespace vectron::shard {
namespace {

using internal::Change;
using internal::FeedBatch;
using internal::FeedCursor;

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

  Store::DeleteChanges(&batch_);
  state_.set_change_count(0);
  state_.set_feed_start(handover.targets().empty() ? 0 : index.value());
  // The targets get the existing id sets as the first changes.
  return IdSetReader(&store.database()).ForEachSet([&](const std::string& name, const IdSetInfo&) {
    RecordIdSet(index, {name, ChangeIdSet::Kind::kReplace});
    return OkStatus();
  });
}

void ChangeRecorder::RecordPoint(LogIndex index, std::string_view key) {
  if (state_.feed_start() == 0) return;
  Change change;
  change.set_point_key(std::string(key));
  Record(index, std::move(change));
}

void ChangeRecorder::RecordIdSet(LogIndex index, const ChangeIdSet& op) {
  if (state_.feed_start() == 0) return;
  Change change;
  if (op.kind == ChangeIdSet::Kind::kAdd || op.kind == ChangeIdSet::Kind::kRemove) {
    ToProto(op, change.mutable_set_ids());
  } else {
    change.set_id_set(op.name);
  }
  Record(index, std::move(change));
  if (op.kind == ChangeIdSet::Kind::kRename) {
    RecordIdSet(index, {op.source, ChangeIdSet::Kind::kDelete});
  }
}

void ChangeRecorder::Record(LogIndex index, Change change) {
  change.set_index(index.value());
  batch_.Put(Store::kMeta, Store::ChangeKey(state_.change_count()), change.SerializeAsString());
  state_.set_change_count(state_.change_count() + 1);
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
    state->Clear();
    state->set_is_filled(true);
  }
  return OkStatus();
}

}  // namespace vectron::shard
