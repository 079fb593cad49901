#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/data_ops.h"
#include "common/error.h"
#include "consensus/session_table.h"
#include "consensus/state_machine.h"
#include "shard/command.h"
#include "shard/point_index.h"
#include "shard/store.h"

namespace vectron::shard {

// Works out what some consecutive log entries do to the store, as one batch, and
// to the index. Later entries see what earlier ones staged. Nothing is changed
// until the caller writes the batch; dropping the stage drops it all.
//
// A stored record is in memory only while it is looked at, a new one once, in the batch.
//
// Used by the apply thread, for one batch. The index must be at the
// store's applied index: what it does not know is taken for absent.
class WriteStage {
 public:
  // The final state of a point that was touched.
  struct Change {
    const PointId& id;
    bool exists;
    bool vectors_changed;
    std::span<const NamedVector> vectors;  // if vectors_changed
    std::string_view payload;              // if exists
  };

  WriteStage(const Store& store, const PointIndex& index, const StoreState& state);

  // Stages one write, which `command` has. `result` is the write's own (an application error
  // changes nothing); the status is not OK when the store cannot be read.
  Status Apply(LogIndex index, Command command, consensus::ApplyResult* result);

  // What it has in memory by now, about: the caller may write it before it stages more.
  size_t held_bytes() const {
    return batch_.size_bytes() + vector_bytes_ + points_.size() * kPointBytes;
  }

  // Work units of the staged entries that have a budget.
  uint64_t work_used() const { return work_used_; }

  // To be written, after the state and the sessions were added.
  storage::WriteBatch& batch() { return batch_; }
  const StoreState& state() const { return state_; }
  void SetApplied(LogIndex index) { state_.hash.index = index; }
  void RaiseFence(const Fence& fence) { state_.fence.RaiseTo(fence); }
  // Remembers the hash of all points as it is here, between two writes.
  void Mark(LogIndex index) {
    marks_.push_back(state_.hash);
    marks_.back().index = index;
  }
  const std::vector<StateHash>& marks() const { return marks_; }
  // If the write was one of a set of ids: then there must be no other.
  const std::optional<ChangeIdSet>& id_set_change() const { return id_set_change_; }

  // The points that were touched, in the order in which they first were.
  template <typename Visit>
  Status ForEachChange(Visit&& visit) const {
    for (const Staged& point : points_) {
      if (!point.record.changed) continue;
      std::string_view payload;
      if (point.record.exists) {
        payload = batch_.ValueAt(point.record.in_batch).substr(kRecordHeaderBytes);
      }
      VECTRON_RETURN_IF_ERROR(visit(
          Change{point.id, point.record.exists, point.vectors_changed, point.vectors, payload}));
    }
    return OkStatus();
  }

 private:
  // A point's record as the entries so far leave it.
  struct StagedRecord {
    bool is_known = false;  // the rest counts
    bool exists = false;
    bool changed = false;
    RecordHeader header;                       // if exists
    PointHash hash;                            // if exists
    size_t size_bytes = 0;                     // if exists
    storage::WriteBatch::ValuePlace in_batch;  // if exists and changed; else it is in the store
  };
  struct Staged {
    PointId id;
    std::string key;
    StagedRecord record;
    bool vectors_changed = false;
    std::vector<NamedVector> vectors;  // if vectors_changed
  };
  // With its place in positions_.
  static constexpr size_t kPointBytes = sizeof(Staged) + 2 * sizeof(PointId);

  using Result = consensus::ApplyResult;
  Status ApplyOp(LogIndex index, UpsertPoints op, Result* result);
  Status ApplyOp(LogIndex index, DeletePoints op, Result* result);
  Status ApplyOp(LogIndex index, SetPayload op, Result* result);
  Status ApplyOp(LogIndex index, OverwritePayload op, Result* result);
  Status ApplyOp(LogIndex index, DeletePayloadKeys op, Result* result);
  Status ApplyOp(LogIndex index, ClearPayload op, Result* result);
  Status ApplyOp(LogIndex index, UpdateVectors op, Result* result);
  Status ApplyOp(LogIndex index, DeleteVectors op, Result* result);
  Status ApplyOp(LogIndex index, ChangeIdSet op, Result* result);
  // What a conditional write finds.
  struct Choice {
    std::vector<bool> passes;        // in order: it is there, and passes the condition
    std::optional<PointId> missing;  // the first that is not there
    uint64_t payload_bytes = 0;      // of those that pass
    Status refused;                  // the condition itself
  };
  // Holds the points, as they are now, to a condition; "" is none. Their records are known then.
  StatusOr<Choice> Choose(std::span<const size_t> positions, const std::string& condition);
  // The first point whose vectors are not of the schema.
  Status CheckVectors(std::span<const Point> points) const;
  // Stages the current vectors of existing points, or sets `refused` and stages none if they
  // exceed the budget.
  Status LoadVectors(std::span<const size_t> positions, Status* refused);
  // `alter`: (Staged&, RecordHeader*) changes its vectors and which it has, there and in the
  // batch.
  template <typename Alter>
  Status ChangeVectors(LogIndex index, std::span<const size_t> touched,
                       const std::string& condition, const Alter& alter, Result* result);
  // `new_payload`: (present payload) -> StatusOr<std::string>.
  template <typename NewPayload>
  Status ChangePayloads(LogIndex index, std::span<const PointId> ids, const NewPayload& new_payload,
                        Result* result);

  // LIMIT_EXCEEDED unless `payload` may take the place of `present`, after so many points
  // that have `written_bytes` together by now.
  Status CheckPayload(std::string_view payload, std::string_view present, size_t written_count,
                      uint64_t written_bytes) const;

  // Whether the command leaves the point out, as it is now.
  bool IsLeftOut(const StagedRecord& record) const {
    return not_after_ != 0 && (!record.exists || record.header.version > not_after_);
  }

  // The positions in points_ of the ids, each once, in order.
  std::vector<size_t> Enter(std::span<const PointId> ids);
  // Reads what is there of them, where that is not known yet.
  Status Know(std::span<const size_t> positions);
  // `visit`: (Staged&, const std::optional<RecordView>&) -> Status, of each of the points in
  // order, with what is there of it. A few are read at a time.
  template <typename Visit>
  Status VisitRecords(std::span<const size_t> positions, Visit&& visit);
  // False where there is nothing of it to be read in the store.
  bool MayBeStored(const Staged& point) const;

  void PutVector(const Staged& point, size_t number, const NamedVector& vector);
  void DeleteVector(const Staged& point, size_t number);
  // `payload` is not in the batch.
  void Put(Staged& point, const RecordHeader& header, std::string_view payload);
  void Remove(Staged& point);
  // Takes the record that is there, if any, out of hash, counts.
  void Forget(const Staged& point);

  const Store& store_;
  const PointIndex& index_;
  StoreState state_;
  std::vector<StateHash> marks_;
  std::optional<ChangeIdSet> id_set_change_;
  storage::WriteBatch batch_;
  uint64_t work_used_ = 0;
  // Of the command that is applied.
  uint64_t payload_bytes_max_ = 0;
  uint64_t change_bytes_max_ = 0;
  uint64_t not_after_ = 0;
  NullMember null_member_ = NullMember::kRemoves;
  FilterVersion filter_version_ = FilterVersion::kCurrent;
  std::vector<Staged> points_;
  size_t vector_bytes_ = 0;                         // of their vectors
  absl::flat_hash_map<PointId, size_t> positions_;  // in points_
};

}  // namespace vectron::shard
