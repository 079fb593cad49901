#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/memory_governor.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "index/common/checkpoint_policy.h"
#include "index/common/example_search.h"
#include "index/common/index_file.h"
#include "index/common/live_numbers.h"
#include "index/common/page_cache.h"
#include "index/common/search_options.h"
#include "index/common/vector_source.h"
#include "model/cluster_version.h"
#include "model/data_ops.h"
#include "model/payload/predicate.h"
#include "vectron/internal/shard_index.pb.h"

namespace vectron::index {

using internal::IndexDefinition;

class Postings;

// What a shard provides to all of its indexes. The members do not change after the first index has
// been created, except `is_closing`. The objects behind the raw pointers outlive the indexes.
class IndexContext {
 public:
  virtual ~IndexContext() = default;

  // Returns an unused path in the shard's index directory, which ends with `suffix`. Returns
  // DISK_FULL if the disk has less than `expected_bytes` free. Thread-safe.
  virtual StatusOr<IndexFilePtr> NewFile(std::string_view suffix, uint64_t expected_bytes) = 0;
  CacheBudget* caches() const { return memory != nullptr ? &memory->caches() : nullptr; }
  // Returns whether files may use `feature`. Otherwise an earlier release may have to read them.
  bool MayWrite(const Feature& feature) const {
    return cluster_version == nullptr || IsEnabled(feature, *cluster_version);
  }

  Runtime* runtime = nullptr;
  MemoryGovernor* memory = nullptr;  // Null means unlimited.
  // These cache pages of index files. The first has a fixed size. The second grows into the memory
  // that nothing else needs, and may be null.
  std::shared_ptr<PageCache> pages;
  std::shared_ptr<PageCache> elastic_pages;
  std::shared_ptr<const std::atomic<ClusterVersion>> cluster_version;  // Null means the newest.
  CheckpointPolicy::Options checkpoints;
  uint64_t checkpoint_bytes_per_second_max = 0;  // 0 means unlimited.
  std::atomic<double> collection_share{1};       // The shard's share of the hash space.
  std::atomic<bool> is_closing{false};           // Long work stops early once this is set.
};

// The files of an index, and the points that they contain.
struct SavedIndex {
  IndexDefinition definition;
  std::optional<internal::AutomaticIndex> automatic = {};  // Set if the shard made it by itself.
  Number cursor = 1;  // The files contain all live points whose numbers are lower than this.
  std::vector<IndexFilePtr> files = {};
};

// The vectors of one field in the shard's store. A label is the number of a point. Thread-safe.
class FieldVectors : public VectorSource {
 public:
  // Returns the values of one vector of any size, or nullopt if the point has none in this field.
  virtual StatusOr<std::optional<std::vector<float>>> ReadOne(Number number) const = 0;
  // Calls `visit` with the values of every vector, in no particular order.
  virtual Status ForEach(absl::FunctionRef<void(std::span<const float>)> visit) const = 0;
};

// One version of a point, as an index receives it. Its payload and vectors are parsed or read only
// if an index asks for them. Not thread-safe.
class PointReader {
 public:
  // What a write did to one vector of a point that existed before.
  enum class VectorChange : uint8_t {
    kUnchanged,
    kUnknown,    // The vector may be the same as before, or another one.
    kRelocated,  // It is unchanged, but Index::RemoveDeleted has asked to insert it again.
  };

  virtual Number number() const = 0;
  // Returns the number that the point had before this write, or 0 if there is none or it is
  // unknown.
  virtual Number previous_number() const = 0;
  virtual const PointId& id() const = 0;
  virtual StatusOr<PayloadValue> Payload() = 0;

  // Vector fields are identified by their position in the shard's schema.
  virtual size_t field_count() const = 0;
  virtual uint64_t FieldAddedAt(size_t field_number) const = 0;  // See IndexDefinition::added_at.
  virtual bool HasVector(size_t field_number) const = 0;
  // These require HasVector. The vector stays valid until the next call.
  virtual VectorChange ChangeOf(size_t field_number) const = 0;
  virtual StatusOr<const NamedVector*> Vector(size_t field_number) = 0;

 protected:
  ~PointReader() = default;
};

// The points that one search may return. All members describe the same read view of the shard.
struct SearchScope {
  const FieldVectors* vectors = nullptr;
  const LiveNumbers* live = nullptr;
  const NumberSet* selected = nullptr;  // The live points that pass the filter, or null for all.
  // If this is not empty, only this tenant's points may be returned. For a dense or multivector
  // field, `selected` is then set, and contains no others.
  std::string_view tenant;
  uint64_t point_count = 0;   // The number of live points.
  uint64_t vector_count = 0;  // The number of live points that have a vector in the field.
  // Returns the live numbers now, including the write batch that is being applied. An index that
  // changes in place calls it after its search, to learn which points of the view it has lost.
  absl::FunctionRef<LiveNumbersPtr()> newest_live;
};

// Says when an index should be written to disk, and what the files must then no longer contain.
enum class SaveRule : uint8_t {
  kIfDue,          // Save it if enough has changed to justify the writing.
  kIfWorthwhile,   // Save it if that spares the next start noticeable work.
  kAtShutdown,     // Save it unless the next start would repeat almost no work.
  kErase,          // Save it so that no file contains any data of a dead point.
  kErasePayloads,  // Like kErase, when no vector has been deleted or replaced.
};

struct IndexStats {
  uint64_t memory_bytes = 0;  // The memory that the index requires. Caches are not included.
  uint64_t disk_bytes = 0;
  // The vectors that have been added but not organized yet. Every search compares all of them.
  uint64_t unindexed_count = 0;
  // Whether deleted vectors take a large part of `memory_bytes`, which Index::Optimize would free.
  bool has_many_deleted = false;
};

// The codes of an index that chooses their width by itself (ADR 110). All sizes are estimates.
struct CodeWidth {
  uint32_t bits = 0;             // Per dimension. 0 if the index has no such choice.
  std::string_view reason = {};  // See Stats.Codes in vectron.proto. Empty before Load.
  uint64_t saved_bytes = 0;      // What these codes save against the widest.
  // What the narrowest codes would save against these, and if that is not 0, what they would take.
  uint64_t narrowable_bytes = 0;
  uint64_t narrowest_code_bytes = 0;
  uint64_t wider_code_bytes = 0;  // What the codes of Index::WidenCodes would take, or 0.
  bool is_narrowing = false;      // Narrower codes are being made for lack of memory.
};

// One index of a shard: of a vector field, or of the payloads. This is the only interface between a
// shard and the kinds of index, which index/factory.h lists.
//
// An index refers to points by their numbers (common/number_set.h), and receives them in ascending
// order. Its *cursor* is the number up to which it has received them. It is *current* while the
// shard passes each write batch to it, and reads use only current indexes. Otherwise it is
// *behind*, and the shard feeds it from the store until it has caught up. A restart, a new index,
// changed settings and a damaged file all lead to an index that is behind, so they need no code of
// their own.
//
// Thread safety: one thread at a time is the *writer* of an index. For a current index, that is the
// thread that holds the shard's apply mutex. For one that is behind, it is the thread that has set
// `is_claimed`. Only the writer may call the first group of methods. Any thread may call the
// others.
class Index : public std::enable_shared_from_this<Index> {
 public:
  // Searches the index as it was when Index::reader returned this object. Thread-safe.
  class Reader {
   public:
    virtual ~Reader() = default;

    // Returns the best `options.k` points of `scope` for the vector or the examples of `query`,
    // best first. The label of a hit is the number of its point. Requires an index of a vector
    // field. Returns INVALID_ARGUMENT for an invalid vector, and the errors of the request's
    // budget.
    virtual StatusOr<std::vector<ScoredHit>> Search(const SearchQuery& query,
                                                    const SearchScope& scope,
                                                    const SearchOptions& options) const = 0;
    // Returns whether a search is likely to read vectors from disk. Cheap.
    virtual bool ReadsVectorsFromDisk() const = 0;
    // Returns the terms of the index, for filters and aggregations, or null if it has no terms.
    virtual const Postings* postings() const { return nullptr; }
  };
  using ReaderPtr = std::shared_ptr<const Reader>;

  // What RemoveDeleted needs from the shard.
  struct Removal {
    Mutex& apply_mutex;
    // Returns an error if the removal should stop.
    absl::FunctionRef<Status()> check_cancelled;
    // Writes these points again, so that Add receives their vectors as VectorChange::kRelocated.
    absl::FunctionRef<Status(std::span<const Number>)> relocate;
  };

  // `saved.definition` must be valid. The index reads nothing before Load.
  Index(std::shared_ptr<IndexContext> context, const SavedIndex& saved);
  virtual ~Index() = default;

  const IndexDefinition& definition() const { return definition_; }
  // Returns the serialized definition, which identifies the index within its shard.
  const std::string& key() const { return key_; }
  // Returns whether this is an index of a vector field, whose number is in the definition.
  bool has_vector_field() const;
  // Returns the settings that shape the index of a dense or multivector field.
  const VectorConfig& settings() const { return settings_; }

  // --- For the writer ---

  // Reads the saved files, unless it has done so before. If one is damaged, lowers the cursor to
  // where the intact ones end. `vectors` is for indexes of a vector field.
  virtual Status Load(std::shared_ptr<const FieldVectors> vectors, const LiveNumbers& live) = 0;
  // Adds a point. After an error, the index must be replaced by a new one with its saved files.
  virtual Status Add(PointReader* point) = 0;
  // Ends a series of calls to Add. `dead` has the numbers that the batch has deleted or replaced,
  // and is null while the index is behind.
  virtual Status EndBatch(const NumberSet* dead, const LiveNumbers& live) = 0;
  // Tells the index which points are live. It is called once, just before the index becomes
  // current.
  virtual void DropDead(const LiveNumbers&) {}

  // --- For any thread ---

  // Cheap, because the shard calls it after every write batch. The result can be searched only if
  // the index is current, and may be null before Load.
  virtual ReaderPtr reader() const = 0;
  virtual IndexStats Stats() const = 0;
  // Returns the memory that the index will require once it is current, with `count` vectors.
  virtual uint64_t ExpectedBytes(uint64_t /*count*/) const { return 0; }

  // Describes the codes of the index with `count` vectors.
  virtual CodeWidth WidthOfCodes(uint64_t /*count*/) const { return {}; }
  // Limits the width of the codes for lack of memory, and returns false if it cannot. Before Load,
  // this halves the width. Afterwards, Optimize makes the new codes beside the old ones, so this
  // chooses the narrowest, and reserves their memory.
  virtual bool NarrowCodes() { return false; }
  // Doubles that limit, if it keeps the index from the width that suits its vectors.
  virtual bool WidenCodes() { return false; }

  // Returns the error if one of the index's own files could not be read. The shard then replaces
  // the index.
  virtual Status damage() const { return OkStatus(); }
  // Returns the error if Maintain could not read the store. The shard then replaces the index too.
  virtual Status failure() const { return OkStatus(); }

  // Does one step of the work that writes wait for if it piles up, such as merging segments, and
  // returns whether there was any. Its result is visible to later readers. A step may take seconds.
  virtual StatusOr<bool> Maintain(const LiveNumbers&) { return false; }
  // Returns whether Maintain has work. Cheap, so it need not notice work that dead points cause.
  virtual bool NeedsMaintenance() const { return false; }
  // Does one step of the work that only makes the index faster or smaller, on about `count_max`
  // vectors, and returns whether there was any. Requires a current index. It runs at low priority,
  // on any number of threads at once, and existing readers benefit from it.
  virtual bool Optimize(size_t /*count_max*/) { return false; }

  // Removes the deleted vectors that a save with SaveRule::kErase would otherwise write, and frees
  // their memory. Takes time in proportion to the size of the index.
  virtual Status RemoveDeleted(const Removal&) { return OkStatus(); }
  // If `free_bytes` of disk space suffice for the next save only without the saved files, forgets
  // those files and returns true.
  virtual bool ForgetFilesToMakeSpace(uint64_t /*free_bytes*/) { return false; }

  virtual bool IsSaveDue(SaveRule rule) = 0;
  // Writes the files that saved() lists afterwards. `live` is from before the call. Calls must not
  // overlap, and the caller must not hold `apply_mutex`.
  virtual Status Save(SaveRule rule, const LiveNumbers& live, Mutex& apply_mutex) = 0;
  virtual SavedIndex saved() const = 0;

  std::atomic<Number> cursor;           // Only the writer changes it.
  std::atomic<bool> is_current{false};  // It changes under the apply mutex.
  std::atomic<bool> is_claimed{false};
  std::atomic<bool> is_replaced{false};  // The shard has put another index in its place.
  std::atomic<bool> was_used{false};     // A read has used it since the shard last cleared this.
  // While the index is behind, this is the memory that it still needs to become current. The shard
  // resizes it between steps. A Load that allocates much reports its progress to it.
  MemoryReservation reservation;

 protected:
  const std::shared_ptr<IndexContext> context_;

 private:
  const IndexDefinition definition_;
  const std::string key_;
  const VectorConfig settings_;
};

using IndexPtr = std::shared_ptr<Index>;

// Converts the distances of `hits` to the scores that clients see. Passes an error on.
StatusOr<std::vector<ScoredHit>> WithScores(Metric metric, const StatusOr<std::vector<Hit>>& hits);

}  // namespace vectron::index
