#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "index/memory/epoch.h"
#include "index/vector_index.h"
#include "model/data_ops.h"
#include "model/point.h"
#include "shard/checkpoint_policy.h"
#include "shard/id_table.h"
#include "shard/point_id_pool.h"
#include "shard/schema.h"
#include "shard/stored_vectors.h"
#include "shard/vector_field_index.h"

namespace vectron::shard {

// Dependencies of a shard's vector indexes. They must outlive the indexes.
struct IndexResources {
  Runtime* runtime = nullptr;
  const storage::Database* database = nullptr;  // Stores the vectors.
  MemoryLimit* memory = nullptr;                // Null means unlimited.
};

// A shard's vector indexes, addressed by point id instead of slot. There is one index per vector
// field (a named vector of the collection schema). `field_number` is the field's position in the
// Schema.
//
// A slot is a vector's position in an index. Each slot holds a 64-bit label that identifies its
// point. An integer id below 2^63 is its own label. Any other id is "pooled": it is stored in a
// PointIdPool, and its label refers to that entry. "The store" is the shard's RocksDB database.
//
// Thread safety: "writer" methods must be called by one thread at a time. Other methods may run
// concurrently on any thread that holds an epoch guard.
class PointIndex {
 public:
  struct Neighbor {
    PointId id;
    float score = 0;  // See index::ScoreOf.
  };

  // Notified when a vector is assigned a slot. A search may find the new slot before the
  // notification, but the point's previous slot is still live until then.
  class SlotObserver {
   public:
    virtual void OnSlotAssigned(size_t field_number, index::Slot slot) = 0;

   protected:
    ~SlotObserver() = default;
  };

  // A point-in-time view of the index, for writing a checkpoint. While it exists, the id pool does
  // not reuse entries. May be destroyed on any thread, but must not outlive the index.
  class Snapshot;
  struct SnapshotDeleter {
    void operator()(Snapshot* snapshot) const;
  };
  using SnapshotPtr = std::unique_ptr<Snapshot, SnapshotDeleter>;

  // `epochs` tracks readers and is not owned.
  static StatusOr<std::unique_ptr<PointIndex>> Create(const Schema& schema,
                                                      index::EpochManager* epochs,
                                                      const IndexResources& resources);
  // Loads the `files` that WriteFiles wrote to `dir`. Returns CORRUPTION or another error if they
  // are unusable. Vector fields without a file get an empty index.
  //
  // Vectors that are kept in memory are read from the store, which may be ahead of the files. Those
  // that it has since replaced or deleted are removed from the index.
  static StatusOr<std::unique_ptr<PointIndex>> Load(const Schema& schema,
                                                    index::EpochManager* epochs,
                                                    const IndexResources& resources,
                                                    const std::string& dir,
                                                    std::span<const std::string> files);
  ~PointIndex();

  // --- writer ---

  bool Contains(const PointId& id) const;
  // Keeps the current values of the point's `on_disk` vectors readable for concurrent searches.
  // Call before changing those vectors in the store or moving them in the index. To free the kept
  // values, call Reclaim between writes to the store.
  void RetainVectors(const PointId& id);
  // Replaces the point's vectors, which must match the schema. For each vector field, a concurrent
  // search finds the old value, the new value or both. `observer` may be null.
  Status Set(const PointId& id, std::span<const NamedVector> vectors,
             SlotObserver* observer = nullptr);
  // Reports the current slots of the point's vectors to `observer`.
  void ReportSlots(const PointId& id, SlotObserver* observer) const;
  void ForEachLive(const std::function<void(size_t field_number, index::Slot slot,
                                            const PointId& id)>& visit) const;
  void Remove(const PointId& id);
  // Like Set, but does nothing if the index already has these vectors. Used for log replay.
  Status SetIfChanged(const PointId& id, std::span<const NamedVector> vectors);
  // Adds `vector` to a vector field in which the point has no vector yet. Used to rebuild the index
  // from the store.
  Status Put(size_t field_number, const PointId& id, VectorView vector);
  // Moves one of the point's vectors to the lowest free slot. `vector` is its current value.
  Status Relocate(size_t field_number, const PointId& id, VectorView vector,
                  SlotObserver* observer);
  void Reserve(size_t field_number, size_t count) { fields_[field_number].ids->Reserve(count); }
  // Frees the ids of removed points and the vectors kept by RetainVectors, if no reader can still
  // see them. Cheap if there are none. The index must be up to date with the store.
  void Reclaim();
  SnapshotPtr TakeSnapshot();

  // --- writer: schema changes and rebuilds (ADR 67) ---

  // Returns a PointIndex for `schema` that shares the indexes of unchanged vector fields with this
  // object. A field whose index settings differ gets its rebuilt index, and a new field gets an
  // empty index. Only one of the two objects may be written to afterwards.
  StatusOr<std::unique_ptr<PointIndex>> WithSchema(const Schema& schema,
                                                   const IndexResources& resources) const;
  // When vector fields are removed from the schema, some points may have no vector left. Marks the
  // pooled ids of those points for Reclaim to free. Call once on the result of
  // `previous.WithSchema`.
  void RetireOrphanedIds(const PointIndex& previous);
  // Starts a second index for the vector field with the settings in `config`, cancelling any other
  // rebuild. The second index receives all later writes and is not searched. If a write to it
  // fails, the rebuild is cancelled.
  Status BeginRebuild(size_t field_number, const VectorConfig& config,
                      const IndexResources& resources);
  // Adds the current value of a point's vector to the second index, unless it is there already.
  Status CopyToRebuild(const PointId& id, VectorView vector);
  void CancelRebuild() { SetRebuild(nullptr); }

  // --- any thread ---

  // Returns the nearest distinct points, best first, with ties broken by id. If `after` is not
  // null, returns only points that follow it in this order.
  StatusOr<std::vector<Neighbor>> Search(size_t field_number, VectorView query,
                                         index::SearchOptions options,
                                         const SearchQuery::Hit* after = nullptr) const;
  // Like Search, but scores by query.examples. Higher scores are better.
  StatusOr<std::vector<Neighbor>> SearchByExamples(size_t field_number, const SearchQuery& query,
                                                   index::SearchOptions options) const;
  StatusOr<float> ScoreByExamples(size_t field_number, const SearchQuery& query,
                                  VectorView vector) const {
    return fields_[field_number].index->ScoreByExamples(query, vector);
  }
  // Returns the score that Search would give `vector`, or nullopt if it would not match.
  StatusOr<std::optional<float>> Score(size_t field_number, VectorView query,
                                       VectorView vector) const {
    return fields_[field_number].index->Score(query, vector);
  }
  // For each term (dimension of a sparse vector) in `indices`, counts the points that contain it.
  // See index::SparseIndex::CountTerms.
  StatusOr<index::SparseIndex::TermCounts> CountTerms(size_t field_number,
                                                      std::span<const uint32_t> indices,
                                                      const index::SearchOptions& filter) const {
    return fields_[field_number].index->CountTerms(indices, filter);
  }
  // Inserts unindexed vectors into the HNSW graphs, and repairs the graphs after deletes. Returns
  // false if there was no work.
  bool DoBackgroundWork(size_t count_max);
  // Returns true once every vector deleted before `snapshot` has been removed from the indexes.
  // Until then, each call requests that removal. See VectorIndex::PurgeDeleted.
  bool PurgeDeleted(const Snapshot& snapshot);
  // Returns the points to Relocate so that the memory of deleted vectors can be released.
  std::vector<PointId> FragmentedPoints(size_t field_number);
  index::IndexStats Stats(size_t field_number) const {
    return fields_[field_number].index->Stats();
  }
  struct RebuildProgress {
    size_t field_number = 0;
    VectorConfig config;
    index::IndexStats stats;  // Of the index being built.
  };
  std::optional<RebuildProgress> rebuild_progress() const;
  // Returns totals over all vector fields. change_count starts at 0, and includes the vectors that
  // Load removed.
  CheckpointPolicy::IndexCounts Counts() const;
  // Returns the memory that the indexes of all vector fields use.
  uint64_t MemoryBytes() const;
  // Writes and syncs the checkpoint files in the existing directory `dir`. Returns their names.
  StatusOr<std::vector<std::string>> WriteFiles(const Snapshot& snapshot, const std::string& dir,
                                                uint64_t bytes_per_second_max) const;

 private:
  // The index of one vector field, and the table that maps point ids to its slots.
  struct VectorField {
    // All three members are shared with the PointIndex that WithSchema returns.
    std::shared_ptr<VectorFieldIndex> index;
    std::shared_ptr<IdTable> ids = std::make_shared<IdTable>();
    std::shared_ptr<StoredVectors> stored;  // Null unless the field is `on_disk`.
  };
  struct PooledSlot {
    size_t field_number;
    index::Slot slot;
    uint64_t label;
  };
  struct Rebuild {
    size_t field_number = 0;
    VectorConfig config;
    VectorField field;
  };

  PointIndex(const Schema& schema, index::EpochManager* epochs)
      : schema_(schema), epochs_(epochs) {}

  // Loads the index of a vector field from `path`, or creates an empty one if `path` is empty.
  StatusOr<VectorField> MakeField(size_t field_number, const VectorConfig& config,
                                  const IndexResources& resources,
                                  const std::string& path = "") const;
  // Loads the id pool from `path`, and inserts the points with pooled ids into the id tables.
  Status LoadPooledIds(const std::string& path, std::span<const PooledSlot> pooled_slots);
  // Reads the vectors of a loaded field from the store, if it keeps them in memory.
  Status FinishLoad(size_t field_number, const IndexResources& resources);
  // Returns point keys that divide the field into ranges of similar size, one per loading thread.
  std::vector<std::string> ScanSplits(size_t field_number) const;
  index::Slot FindSlot(const VectorField& field, const PointId& id, uint32_t hash) const;
  bool LabelLess(uint64_t a, uint64_t b) const;
  // Configures `options` to break ties by id and to start after `after`, if that is not null.
  void SetTieBreakAndCursor(const SearchQuery::Hit* after, index::SearchOptions* options) const;
  bool IsLabelOf(uint64_t label, const PointId& id) const;
  // Returns the id's label, allocating one if no index contains the point.
  StatusOr<uint64_t> LabelFor(const PointId& id, uint32_t hash);
  // Marks a pooled label for Reclaim to free, if no index contains the point any more.
  void RetireIfUnused(const PointId& id, uint32_t hash, uint64_t label);
  void Erase(VectorField& field, uint32_t hash, index::Slot slot);
  // `old` is kNoSlot if the point had no vector in this field.
  Status Replace(size_t field_number, uint32_t hash, index::Slot old, uint64_t label,
                 VectorView vector, SlotObserver* observer);
  std::shared_ptr<Rebuild> rebuild() const;
  void SetRebuild(std::shared_ptr<Rebuild> next);
  // If `field` is being rebuilt, applies a write to its second index too (see BeginRebuild). A null
  // `vector` is a delete.
  void MirrorWrite(const VectorField& field, uint32_t hash, uint64_t label,
                   const VectorView* vector);
  bool HasSameVectors(const PointId& id, uint32_t hash, std::span<const NamedVector> vectors) const;

  const Schema schema_;
  index::EpochManager* const epochs_;
  std::vector<VectorField> fields_;  // In schema order.
  std::shared_ptr<PointIdPool> id_pool_ = std::make_shared<PointIdPool>();
  std::atomic<bool> is_rebuilding_{false};  // Lets writes skip the mutex.
  mutable Mutex rebuild_mutex_;
  std::shared_ptr<Rebuild> rebuild_ ABSL_GUARDED_BY(rebuild_mutex_);
  std::atomic<uint64_t> change_count_{0};  // Modified only by the writer.
};

}  // namespace vectron::shard
