#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "consensus/session_table.h"
#include "consensus/state_machine.h"
#include "model/data_ops.h"
#include "shard/apply/change_feed.h"
#include "shard/apply/command.h"
#include "shard/store/id_set_store.h"
#include "shard/store/point_numbers.h"
#include "shard/store/store.h"
#include "shard/store/tenant_table.h"

namespace vectron::shard {

// A staging area for the effects of consecutive Raft log entries. It produces one write batch for
// the store and a list of changed points for the indexes. Later entries see the changes staged
// by earlier ones. Nothing changes until the caller writes the batch, and destroying the stage
// discards the batch.
//
// A point's record is its header and payload. Records read from the store stay in memory only while
// they are examined. The only copy of each new record is in the batch.
//
// Used by the holder of the apply mutex, for a single batch.
class WriteStage {
 public:
  WriteStage(const Store& store, const StoreState& state);

  // Stages the write in `command` and stores its outcome in `result`. A write that fails with an
  // application error stages nothing. Returns an error only if the store cannot be read.
  // `scope` is for a change to an id set or the deletion of a tenant. Each of those must be the
  // only entry in the stage.
  Status Apply(LogIndex index, Command command, consensus::ApplyResult* result,
               IdScope scope = nullptr);
  // Like Apply, for the steps of feeds. Each must be the only entry in the stage. A batch of
  // a feed that is not the next one has no effect.
  Status ApplyHandover(LogIndex index, const internal::Handover& handover) {
    return changes_.SetHandover(handover, index, store_);
  }
  void ApplyRetention(LogIndex index, const internal::ChangeRetention& retention) {
    changes_.Retain(retention, index);
  }
  Status ApplyFeed(LogIndex index, Command command, consensus::SessionTable* sessions,
                   std::vector<consensus::SessionChange>* session_changes,
                   consensus::ApplyResult* result);

  void EraseImage(uint64_t number, internal::Change change) {
    changes_.EraseImage(number, std::move(change));
  }

  // Approximate memory held by the stage. The caller uses it to decide when to write the batch.
  size_t memory_bytes() const {
    return batch_.size_bytes() + vector_bytes_ + points_.size() * kPointBytes;
  }

  // Total scan bytes (shard/apply/scan_bytes.h) of the entries so far, including rejected ones.
  uint64_t scan_bytes() const { return scan_bytes_; }

  // Gives those of the points that exist new numbers, and makes the index of a field move their
  // vectors to its lowest free slots. Changes no replicated state.
  Status Relocate(std::span<const PointId> ids, size_t field_number);

  // Numbers the written points and adds state() to the batch, which is then complete. The result
  // refers to this object.
  StatusOr<PointChanges> Finish();

  // The caller adds the changes of the client sessions.
  storage::WriteBatch& batch() { return batch_; }
  const StoreState& state() const { return state_; }
  void SetApplied(LogIndex index) { state_.hash.index = index; }
  // Raises the minimum metadata version that the shard accepts in requests (see Fence).
  // Whether the shard is read-only changes only with its current fence or a newer one.
  void RaiseFence(const Fence& fence, bool is_read_only) {
    if (fence.version() >= state_.fence.version()) SetReadOnly(is_read_only, &state_.resharding);
    state_.fence.RaiseTo(fence);
  }
  // Records the current hash of the shard's data as the hash at log index `index`. VerifyShard
  // uses these hashes to compare replicas.
  void RecordHashAt(LogIndex index) {
    recorded_hashes_.push_back(state_.hash);
    recorded_hashes_.back().index = index;
  }
  const std::vector<StateHash>& recorded_hashes() const { return recorded_hashes_; }
  // The changes to id sets, even rejected ones. Only kAdd and kRemove have their ids.
  const std::vector<ChangeIdSet>& id_set_changes() const { return id_set_changes_; }

 private:
  // A point's record after the entries staged so far.
  struct StagedRecord {
    bool is_loaded = false;  // If false, the other fields are not set yet.
    bool exists = false;
    bool changed = false;
    RecordHeader header;              // Valid if exists.
    PointHash hash;                   // Valid if exists.
    size_t size_bytes = 0;            // Valid if exists.
    uint32_t exact_vector_bytes = 0;  // Valid if exists.
    Number stored_number = 0;         // Of the point in the store, or 0.
    // Valid if exists and changed. Unchanged records are in the store.
    storage::WriteBatch::ValueLocation batch_location;
  };
  struct StagedPoint {
    PointId id;
    std::string key;
    StagedRecord record;
    bool vectors_changed = false;
    std::vector<NamedVector> vectors;    // Valid if vectors_changed.
    uint64_t write_number = 0;           // Of the last write that has touched it.
    uint64_t changing_write_number = 0;  // Of the last write that has changed it.
  };
  // Memory per staged point, including its entry in positions_.
  static constexpr size_t kPointBytes = sizeof(StagedPoint) + 2 * sizeof(PointId);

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
  Status ApplyOp(LogIndex index, DeleteTenant op, Result* result);
  Status ApplyOp(LogIndex index, AtomicBatch op, Result* result);
  // These may leave changes behind when they reject a write. Apply rolls those back.
  Status ApplyAnyOp(LogIndex index, WriteOp op, Result* result);
  Status StageIdSet(LogIndex index, ChangeIdSet* op, Result* result);
  Status StageKeyMarker(LogIndex index, ChangeIdSet* op, Result* result);

  // Applies the writes of a batch of a feed. Stops at the first that is rejected.
  Status ApplyFeedWrites(LogIndex index, Command command, Result* result);
  // Records the change that the current write has made to `point`, unless RecordImages will.
  void RecordChange(LogIndex index, StagedPoint& point);
  // Records the points that an atomic batch has changed. Rejects it if they are too large.
  Status RecordImages(LogIndex index, Result* result);
  // Returns the Change.span of the atomic batch that is being applied.
  std::optional<HashRange> SpanOfBatch() const;

  // Corrects the ids of a step with a filter, which matched at `read_index`, for the earlier steps
  // of its batch. Sets `rejection` if that is impossible.
  Status UpdateMatches(LogIndex read_index, WriteStep* step, Status* rejection);

  // Returns the tenant's entry as the earlier writes have left it.
  StatusOr<TenantEntry*> EntryOf(const std::string& tenant);
  // Loads the entries of the write's tenants, and converts them to the write's UsageRule.
  Status LoadTenants(const WriteOp& op);
  // Adds the point's record to its tenant's usage (`sign` = 1), or subtracts it (-1).
  void CountUsage(const StagedPoint& point, int64_t sign);
  // Returns an error if the tenant's quota or its deleted key forbids the change.
  Status CheckUsage(const std::string& tenant, const TenantEntry& change) const;
  // Stages `usage_changes_`, or sets `result` to a TenantRejection.
  Status CommitUsage(LogIndex index, Result* result);
  // Result of evaluating a write's condition.
  struct ConditionResult {
    std::vector<bool> passes;        // Per point: it exists and matches the condition.
    std::optional<PointId> missing;  // The first point that does not exist.
    uint64_t payload_bytes = 0;      // Total payload size of the matching points.
    Status rejection;                // Set if the condition cannot be evaluated.
  };
  // Evaluates `condition` on the current state of the points, loading their records. An empty
  // condition matches every existing point.
  StatusOr<ConditionResult> EvaluateCondition(std::span<const size_t> positions,
                                              const FilterRef& condition);
  // Returns an error for the first point whose vectors do not match the schema.
  Status CheckVectors(std::span<const Point> points) const;
  // Loads the current vectors of existing points into their StagedPoints. If that exceeds the log
  // entry's scan budget, sets `rejection` and keeps none of the loaded vectors.
  Status LoadVectors(std::span<const size_t> positions, Status* rejection);
  // `alter(StagedPoint&, payload, RecordHeader*)` updates the point's vectors, the batch, and the
  // header's bit mask of the vector fields that the point has. It returns a StatusOr<bool>, which
  // is false if it has stored only vectors that the server has derived.
  template <typename Alter>
  Status ChangeVectors(LogIndex index, std::span<const size_t> point_positions,
                       const FilterRef& condition, const Alter& alter, Result* result);
  // `new_payload(current payload)` returns the replacement as a StatusOr<std::string>.
  template <typename NewPayload>
  Status ChangePayloads(LogIndex index, std::span<const PointId> ids, const NewPayload& new_payload,
                        Result* result);

  // Returns the error for a write that is too much work for one log entry: NOT_ATOMIC for a batch,
  // whose steps may succeed one by one, and LIMIT_EXCEEDED otherwise.
  Status OverBudget(std::string_view message) const;
  // Deducts `bytes` from the log entry's scan budget, or returns OverBudget.
  Status CountScan(uint64_t bytes);
  // Returns LIMIT_EXCEEDED if replacing `current` with `payload` would exceed the size limit for
  // one payload or for all payloads of the log entry. The entry has already written `written_count`
  // payloads with a total of `written_bytes`.
  Status CheckPayload(std::string_view payload, std::string_view current, size_t written_count,
                      uint64_t written_bytes) const;

  // Returns true if the command sets `max_mod_index` and the point is missing or was last written
  // after that log index. The command skips such points.
  bool IsExcluded(const StagedRecord& record) const {
    return header_.max_mod_index != 0 &&
           (!record.exists || record.header.version > header_.max_mod_index);
  }

  // Adds the ids to points_ if necessary. Returns their positions in order, without duplicates.
  std::vector<size_t> TrackPoints(std::span<const PointId> ids);
  // Loads the StagedRecord of each of these points unless it is already loaded.
  Status LoadRecordInfo(std::span<const size_t> positions);
  // Calls `visit(StagedPoint&, const std::optional<RecordView>&) -> Status` for each point in
  // order, with its current record. Reads the records in small batches.
  template <typename Visit>
  Status VisitRecords(std::span<const size_t> positions, Visit&& visit);
  // Returns the records of those points that are in the store and have not changed.
  StatusOr<std::vector<std::optional<std::string>>> ReadStored(std::span<const size_t> positions);

  // `field_number` is the position of the vector field in the shard's schema.
  void PutVector(const StagedPoint& point, size_t field_number, const NamedVector& vector);
  void DeleteVector(const StagedPoint& point, size_t field_number);
  // Also removes the vector from `header` and from the point's vectors, which must be loaded.
  void RemoveVector(StagedPoint& point, size_t field_number, RecordHeader* header);
  // These two keep the invariant of model/derived_vectors.h. The first is for the vectors that a
  // write brings, and the second for those that a point has when its payload changes. If the second
  // exceeds the scan budget, it sets `rejection` and returns it.
  Status PlaceVectors(std::string_view payload, std::vector<NamedVector>* vectors) const;
  Status RemoveOutdatedVectors(StagedPoint& point, std::string_view old_payload,
                               std::string_view payload, RecordHeader* header, Status* rejection);
  // `payload` must not point into the batch. The time defaults to that of the write.
  void Put(StagedPoint& point, RecordHeader header, std::string_view payload,
           uint32_t written_at_s = 0);
  void Remove(LogIndex index, StagedPoint& point);
  // Removes the point's current record, if any, from the state hash and the counters.
  void SubtractFromState(const StagedPoint& point);

  const Store& store_;
  const bool has_derived_fields_;

  StoreState state_;
  std::vector<StateHash> recorded_hashes_;
  std::vector<ChangeIdSet> id_set_changes_;
  storage::WriteBatch batch_;
  ChangeRecorder changes_{&state_.resharding, &batch_};
  uint64_t scan_bytes_ = 0;
  std::map<std::string, TenantEntry, std::less<>> tenants_;
  NumberWriter numbers_{&store_, &batch_, &state_.totals.next_number};
  std::optional<size_t> relocated_field_;

  // The write that is being applied.
  uint64_t write_number_ = 0;
  CommandHeader header_;
  uint64_t scan_bytes_left_ = 0;
  uint64_t record_bytes_ = 0;  // Written so far, including records that were written again.
  bool is_atomic_batch_ = false;
  bool is_feed_ = false;
  const internal::ShardCommand* feed_write_ = nullptr;  // Without its operation.
  bool records_images_ = false;
  IdScope scope_;
  std::vector<size_t> touched_;  // Positions in `points_`.
  // Copies of the touched points that earlier writes had staged, with their positions.
  std::vector<std::pair<size_t, StagedPoint>> originals_;
  std::map<std::string, TenantEntry, std::less<>> usage_changes_;

  std::string encoded_vector_;  // A buffer that PutVector reuses.
  std::vector<StagedPoint> points_;
  size_t vector_bytes_ = 0;                         // Total size of the staged vectors.
  absl::flat_hash_map<PointId, size_t> positions_;  // Index into points_.
};

}  // namespace vectron::shard
