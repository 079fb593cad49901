#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/data_ops.h"
#include "common/error.h"
#include "common/point.h"
#include "index/vector_index.h"
#include "shard/checkpoint_policy.h"
#include "shard/id_table.h"
#include "shard/key_pool.h"
#include "shard/named_index.h"
#include "shard/reader_gate.h"
#include "shard/schema.h"

namespace vectron::shard {

// The indexes of a shard, one a named vector, by point id instead of slot.
//
// Thread-safety: "writer" calls come from one thread at a time. Everything else
// may run beside them on any thread, under a Guard of the gate.
class PointIndex {
 public:
  struct Neighbour {
    PointId id;
    float score = 0;  // index::ScoreOf
  };

  // Hears of the slots that vectors get. A search may find a vector in a new slot before this does,
  // but then the one before is still there.
  class SlotObserver {
   public:
    virtual void OnSlot(size_t vector, index::Slot slot) = 0;

   protected:
    ~SlotObserver() = default;
  };

  // What a checkpoint writes: the index at one moment. Ends the pool's freeze, on any
  // thread, when it goes; must not outlive the index.
  class Cut;
  struct CutDeleter {
    void operator()(Cut* cut) const;
  };
  using CutPtr = std::unique_ptr<Cut, CutDeleter>;

  // `gate`, by which readers are seen, is not owned. Vectors that are to be on disk are put in
  // files without a name in `vectors_dir`.
  static StatusOr<std::unique_ptr<PointIndex>> Create(const Schema& schema, ReaderGate* gate,
                                                      const std::string& vectors_dir);
  // `files`: what WriteFiles wrote to `dir`. CORRUPTION and other errors say why
  // it is of no use. Vectors that were added to the schema since are empty.
  static StatusOr<std::unique_ptr<PointIndex>> Load(const Schema& schema, ReaderGate* gate,
                                                    const std::string& vectors_dir,
                                                    const std::string& dir,
                                                    std::span<const std::string> files);
  ~PointIndex();

  // --- writer ---

  bool Contains(const PointId& id) const;
  // Makes room on disk for the vectors of `count` points, which do not fail for want of it then.
  // DISK_FULL.
  Status MakeRoom(size_t count);
  // The point's vectors are these from now on. They fit the schema. A search that
  // runs meanwhile finds the old one or the new one of each, or both. `observer` may be null.
  Status Set(const PointId& id, std::span<const NamedVector> vectors,
             SlotObserver* observer = nullptr);
  // Tells the slots that the point's vectors are in.
  void TellSlots(const PointId& id, SlotObserver* observer) const;
  void ForEachLive(
      const std::function<void(size_t vector, index::Slot slot, const PointId& id)>& visit) const;
  void Remove(const PointId& id);
  // Set, where it would change something: for replay.
  Status Reconcile(const PointId& id, std::span<const NamedVector> vectors);
  // Puts one vector of a point that has none of this number. For building from a store.
  Status Put(size_t number, const PointId& id, VectorView vector);
  // Moves one vector of a point, which has the value `vector`, to the lowest free slot.
  Status Relocate(size_t number, const PointId& id, VectorView vector, SlotObserver* observer);
  void Reserve(size_t number, size_t count) { fields_[number].ids.Reserve(count); }
  // Frees what readers no longer see; cheap when there is nothing.
  void Reclaim();
  CutPtr MakeCut();

  // --- any thread ---

  // The nearest points, best first, ties by id; each once. `after` may be null; else those behind
  // it in this order.
  StatusOr<std::vector<Neighbour>> Search(size_t number, VectorView query,
                                          index::SearchOptions options,
                                          const SearchQuery::Hit* after = nullptr) const;
  // The same by query.examples: best first, by scores that grow.
  StatusOr<std::vector<Neighbour>> SearchByExamples(size_t number, const SearchQuery& query,
                                                    index::SearchOptions options) const;
  StatusOr<float> ScoreByExamples(size_t number, const SearchQuery& query,
                                  VectorView vector) const {
    return fields_[number].index->ScoreByExamples(query, vector);
  }
  // What a point with this vector would have there; nothing if it would not be there.
  StatusOr<std::optional<float>> Score(size_t number, VectorView query, VectorView vector) const {
    return fields_[number].index->Score(query, vector);
  }
  // How many points have which indices of a sparse vector: index::SparseIndex::CountTerms.
  StatusOr<index::SparseIndex::TermCounts> CountIndices(size_t number,
                                                        std::span<const uint32_t> indices,
                                                        const index::SearchOptions& filter) const {
    return fields_[number].index->CountIndices(indices, filter);
  }
  // Links and repairs; false when there was nothing to do.
  bool DoWork(size_t count_max);
  // See VectorIndex::PurgeDeleted.
  bool PurgeDeleted(const Cut& cut);
  // The points to Relocate so that the memory of deleted vectors can be released.
  std::vector<PointId> FragmentedPoints(size_t number);
  index::IndexStats Stats(size_t number) const { return fields_[number].index->Stats(); }
  // Over all named vectors. change_count: since it was made or loaded.
  CheckpointPolicy::Observed Observe() const;
  // Writes the files into `dir`, which exists, each synced; returns their names.
  StatusOr<std::vector<std::string>> WriteFiles(const Cut& cut, const std::string& dir,
                                                uint64_t bytes_per_second_max) const;

 private:
  struct Field {
    std::unique_ptr<NamedIndex> index;
    IdTable ids;
  };

  PointIndex(const Schema& schema, ReaderGate* gate) : schema_(schema), gate_(gate) {}

  index::Slot FindSlot(const Field& field, const PointId& id, uint32_t hash) const;
  bool LabelLess(uint64_t a, uint64_t b) const;
  // Hits are in the order of ids where their scores are equal, and behind `after`, if that is not
  // null.
  void OrderByIds(const SearchQuery::Hit* after, index::SearchOptions* options) const;
  bool IsLabelOf(uint64_t label, const PointId& id) const;
  // The label of the id, new if no index has it.
  StatusOr<uint64_t> LabelFor(const PointId& id, uint32_t hash);
  // If no index has it any more, its label is not used any more.
  void RetireIfGone(const PointId& id, uint32_t hash, uint64_t label);
  void Erase(Field& field, uint32_t hash, index::Slot slot);
  // `old` is kNoSlot for a vector that is new.
  Status Replace(size_t number, uint32_t hash, index::Slot old, uint64_t label, VectorView vector,
                 SlotObserver* observer);
  bool HoldsExactly(const PointId& id, uint32_t hash, std::span<const NamedVector> vectors) const;

  const Schema schema_;
  ReaderGate* const gate_;
  std::vector<Field> fields_;  // by vector number
  KeyPool pool_;
  std::atomic<uint64_t> change_count_{0};  // written by the writer
};

}  // namespace vectron::shard
