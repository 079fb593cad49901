#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "index/memory/epoch.h"
#include "index/vector_source.h"
#include "model/collection.h"
#include "model/point.h"
#include "shard/point_id_pool.h"

namespace vectron::storage {
class Database;
class Snapshot;
}  // namespace vectron::storage

namespace vectron::shard {

// Calls `visit` for each stored vector of a field, and stops at the first error. `splits` are
// sorted point keys that divide the scan into ranges. Each range is read in order, on its own
// thread.
Status ScanStoredVectors(Runtime* runtime, const storage::Database& database, size_t field_number,
                         const VectorConfig& config, std::span<const std::string> splits,
                         const std::function<Status(const PointId&, const NamedVector&)>& visit);

// Lets the index of an `on_disk` vector field read the unquantized vectors from the shard's store
// (RocksDB), which has the only copy of them (ADR 70). A vector is identified by its fingerprint, a
// hash of its values.
//
// A search may need a vector that has already been replaced in the store, for two reasons. A write
// updates the store before it updates the index. Also, a running search may rescore a vector after
// the vector was deleted from the index. The writer therefore takes a store snapshot before it
// replaces a vector, and keeps the snapshot until no search can need the old vector.
//
// Thread safety: only the writer may call Retain and Reclaim. Any other thread may call Read while
// it holds an epoch guard.
class StoredVectors final : public index::VectorSource {
 public:
  // Reads the vector field with `field_number` from `database`, which must outlive this object.
  // `keys` maps the index's labels to point ids.
  StoredVectors(const storage::Database* database, size_t field_number,
                std::shared_ptr<const PointIdPool> keys)
      : database_(*database), field_number_(field_number), keys_(std::move(keys)) {}

  StatusOr<bool> Read(std::optional<uint64_t> label, uint64_t fingerprint,
                      std::span<float> vector) const override;

  // Keeps the currently stored vector of point `id` readable by `fingerprint` after it is replaced.
  // The first Retain after a Reclaim takes a snapshot, and later Retain calls reuse that snapshot.
  // The point's vector must not have been overwritten since the snapshot was taken.
  void Retain(const PointId& id, uint64_t fingerprint);
  // Releases the retained vectors that no reader can need any more. Call it only after the vectors
  // that were replaced or deleted in the store have also been deleted from the index.
  void Reclaim(index::EpochManager& epochs);

 private:
  using SnapshotPtr = std::shared_ptr<const storage::Snapshot>;
  struct RetainedVector {
    std::string key;
    SnapshotPtr snapshot;
  };
  struct Batch {
    SnapshotPtr snapshot;
    std::vector<uint64_t> fingerprints;
    uint64_t epoch = 0;  // The vectors were deleted from the index before this epoch began.
  };

  std::string KeyOf(const PointId& id) const;
  // Returns false unless `key` has a value with this fingerprint. `snapshot` may be null.
  StatusOr<bool> ReadAt(const std::string& key, const storage::Snapshot* snapshot,
                        uint64_t fingerprint, std::span<float> vector) const;

  const storage::Database& database_;
  const size_t field_number_;
  const std::shared_ptr<const PointIdPool> keys_;

  // Used only by the writer.
  Batch open_batch_;                  // Vectors retained since the last Reclaim.
  std::deque<Batch> closed_batches_;  // oldest first

  mutable Mutex mutex_;
  absl::flat_hash_map<uint64_t, RetainedVector> retained_
      ABSL_GUARDED_BY(mutex_);  // by fingerprint
};

}  // namespace vectron::shard
