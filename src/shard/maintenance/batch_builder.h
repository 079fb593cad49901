#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "model/data_ops.h"
#include "shard/store/store.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {

// Turns stored points, id sets and recorded changes into the writes of one batch of a feed. The
// caller decides what to send, and keeps the cursor. Not thread-safe.
class BatchBuilder {
 public:
  struct Options {
    HashRange range;               // Only these hashes are sent.
    std::string_view tenant = {};  // If not empty, only this tenant is.
    bool omits_vectors = false;
    size_t bytes_max = 1 << 20;
  };

  // The pointees must outlive the builder.
  BatchBuilder(const Store* store, const storage::Snapshot* snapshot, const Options& options,
               internal::FeedBatch* batch)
      : store_(*store), snapshot_(snapshot), options_(options), batch_(*batch) {}

  // Whether the batch has reached its limit of bytes or of steps. A step is a point,
  // change, id or session that was looked at, whether it is sent or not.
  bool IsFull() const;
  size_t step_count() const { return step_count_; }
  size_t bytes() const { return bytes_; }
  void CountStep(size_t bytes = 0) {
    ++step_count_;
    bytes_ += bytes;
  }
  bool has_writes() const {
    return !batch_.writes().empty() || !upsert_.points.empty() || !delete_.ids.empty();
  }

  // Adds the points in `range` from `key` on, except those written after `version_max`, until the
  // batch is full. Sets `key` to the next one, or clears it at the end.
  Status AddPoints(const HashRange& range, uint64_t version_max, std::string* key);
  // Adds what there is to send for a change to the point `id`, which may be nothing.
  Status AddPointChange(const internal::Change& change, PointId id);

  // Whether a set of this qualified name can have ids in `range` that are to be sent.
  bool SendsIdSet(const std::string& name, const HashRange& range) const;
  // A batch with one of these has no other write. They add one page of the ids in `range`, from
  // `key` on, and set `key` like AddPoints. A set's first page replaces what the receiver has.
  Status AddIdSetChange(const internal::Change& change, const HashRange& range, std::string* key);
  Status AddIdSet(const std::string& name, const HashRange& range, std::string* key);

  // Call after the last point.
  void Finish();

 private:
  bool Sends(const PointId& id, const HashRange& range) const;
  Status AddPoint(PointId id, const RecordView& record);
  Status AddImage(PointId id, const internal::Change& change);
  void AddWrite(const WriteOp& op);

  const Store& store_;
  const storage::Snapshot* const snapshot_;
  const Options options_;
  internal::FeedBatch& batch_;
  size_t bytes_ = 0;
  size_t step_count_ = 0;

  // The writes that are not in the batch yet, and what they have in common.
  UpsertPoints upsert_;
  DeletePoints delete_;
  uint64_t change_index_ = 0;
  bool is_atomic_ = false;
  std::optional<HashRange> span_;
};

// Returns the qualified name of the id set that `change` concerns.
const std::string& IdSetOf(const internal::Change& change);

// Calls visit(number, change) for the recorded changes from number `first` on, until it returns
// false.
Status ForEachChange(const Store& store, const storage::Snapshot* snapshot, uint64_t first,
                     absl::FunctionRef<StatusOr<bool>(uint64_t, const internal::Change&)> visit);

}  // namespace vectron::shard
