#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/error.h"
#include "base/mutex.h"
#include "index/ivf/ivf_search.h"
#include "index/postings/postings.h"
#include "model/payload/predicate.h"
#include "shard/index/index_definition.h"
#include "shard/index/index_directory.h"
#include "shard/shard_options.h"
#include "shard/store/point_numbers.h"

namespace vectron::shard {

// What the indexes of one shard share. Constant, except as noted.
struct IndexContext {
  IndexContext(ShardOptions shard_options, ShardEnvironment shard_environment, std::string dir)
      : options(std::move(shard_options)),
        environment(std::move(shard_environment)),
        directory(std::move(dir)) {}

  const ShardOptions options;
  const ShardEnvironment environment;
  IndexDirectory directory;
  std::atomic<bool> is_closing{false};  // Cancels long work.
};

// Gives several indexes access to one point, and parses or reads each part of it at most once.
class PointReader {
 public:
  PointReader(const Store* store, const storage::Snapshot* snapshot)
      : store_(*store), snapshot_(snapshot) {}

  // `point` must stay valid until the next call.
  void Reset(const NumberedPoint* point);

  const NumberedPoint& point() const { return *point_; }
  const Schema& schema() const { return store_.schema(); }
  bool HasVector(size_t field_number) const {
    return LiveHeader(point_->record.header, schema()).Has(field_number);
  }
  StatusOr<PayloadValue> Payload();
  // Requires HasVector. The result is valid until the next call.
  StatusOr<const NamedVector*> Vector(size_t field_number);

 private:
  const Store& store_;
  const storage::Snapshot* const snapshot_;
  const NumberedPoint* point_ = nullptr;
  std::optional<PayloadValue> payload_;
  std::optional<NamedVector> vector_;
};

// How much of an index to write to disk.
enum class SaveRule : uint8_t {
  kIfDue,          // Enough has changed to pay for the writing.
  kIfWorthwhile,   // It would spare the next start noticeable work.
  kErase,          // Afterwards, no file has anything of a number that was dead at the call.
  kErasePayloads,  // The same, if no vector has been deleted or replaced.
};

// One index of a shard. It follows the numbers (store/point_numbers.h): it has all points below its
// *cursor*. It is *current* while each write batch is passed to it, and only then do reads use it.
// Otherwise it is *behind*, and catches up by reading the store (indexer.h). So a restart, a new
// index, new settings and a damaged file are all the same case.
//
// Thread safety: the *writer* of a current index holds the shard's apply mutex, and that of one
// that is behind has claimed it. Other methods may be called by anyone.
class Index {
 public:
  explicit Index(const SavedIndex& saved)
      : cursor(saved.cursor),
        definition_(saved.definition),
        key_(definition_.SerializeAsString()) {}
  virtual ~Index() = default;

  const IndexDefinition& definition() const { return definition_; }
  const std::string& key() const { return key_; }
  uint64_t key_hash() const { return key_hash_; }
  bool is_graph() const { return definition_.kind() == IndexDefinition::DENSE; }  // A DenseIndex.
  bool is_ivf() const { return definition_.kind() == IndexDefinition::IVF; }

  // --- For the writer ---

  // Reads the index's files, unless it has done so. Lowers the cursor to skip damaged ones.
  virtual Status Load(const std::shared_ptr<const Store>& store, const LiveNumbers& live) = 0;
  // Points come in ascending order. After an error, the index must be replaced (Restart).
  virtual Status Add(PointReader* reader) = 0;
  // Ends a run of calls to Add. `dead` is null while the index is behind.
  virtual Status EndBatch(const NumberSet* dead, const LiveNumbers& live) = 0;
  // Called once, as the index becomes current.
  virtual void DropDead(const LiveNumbers&) {}

  // --- For anyone ---

  // Null unless this is a postings index.
  virtual index::PostingsPtr postings() const { return nullptr; }
  // Null unless this is an IVF index that is loaded.
  virtual index::IvfStatePtr ivf() const { return nullptr; }
  // Returns the error if a read of one of its files has failed. The index must then be replaced.
  virtual Status damage() const { return OkStatus(); }
  // Likewise, if the upkeep could not read the store.
  virtual Status failure() const { return OkStatus(); }
  // Returns an index that has this one's intact files, and is yet to be loaded.
  virtual std::shared_ptr<Index> Restart() const = 0;

  // The *upkeep* is work that writes leave behind, such as merging. HasUpkeep is cheap, and need
  // not notice dead numbers. DoUpkeep does one step, which may take seconds and overlap with any
  // other call, and returns whether there was any work.
  virtual bool HasUpkeep() const { return false; }
  virtual StatusOr<bool> DoUpkeep(const LiveNumbers&) { return false; }

  virtual bool IsSaveDue(SaveRule rule) = 0;
  // Writes files for saved() to list. Calls must not overlap. `live` is from before the call.
  virtual Status Save(SaveRule rule, const LiveNumbers& live, Mutex& apply_mutex) = 0;
  virtual SavedIndex saved() const = 0;
  virtual uint64_t memory_bytes() const = 0;
  virtual uint64_t disk_bytes() const = 0;

  std::atomic<Number> cursor;           // Changed by the writer.
  std::atomic<bool> is_current{false};  // Changed under the apply mutex.
  std::atomic<bool> is_claimed{false};
  std::atomic<bool> is_replaced{false};  // See IndexSet::Replace.
  std::atomic<bool> was_used{false};     // Set by reads.

 private:
  const IndexDefinition definition_;
  const std::string key_;
  const uint64_t key_hash_ = std::hash<std::string>()(key_);
};

using IndexPtr = std::shared_ptr<Index>;

}  // namespace vectron::shard
