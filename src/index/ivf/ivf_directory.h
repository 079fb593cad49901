#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "base/mutex.h"
#include "index/ivf/ivf_tree.h"

namespace vectron::index {

// Finds the lists that have the matches of a filter, in time proportional to the matches.
//
// Its table maps each vector to its first list in one version of the tree, and takes about four
// bytes per vector. The first filtered search builds it, so an index without filters pays nothing.
// Any list that has changed since may have any vector. A search builds the table again once looking
// through those lists has cost as much as that does. Thread-safe.
class IvfDirectory {
 public:
  // Returns lists that together have every member among `numbers` and `edited` that `tree` has, or
  // nullopt if it cannot rule out enough others. All trees must be snapshots of the same one.
  std::optional<IvfTree::ListSet> Find(const IvfTree& tree, const NumberSet& numbers,
                                       std::span<const Number> edited);
  uint64_t memory_bytes() const { return memory_bytes_; }

 private:
  struct Table;

  // Returns the table, which is null if another thread is building it.
  std::shared_ptr<const Table> TableFor(const IvfTree& tree);

  Mutex mutex_;
  std::shared_ptr<const Table> table_ ABSL_GUARDED_BY(mutex_);
  bool is_building_ ABSL_GUARDED_BY(mutex_) = false;
  std::atomic<uint64_t> changed_count_{0};  // The changed lists, summed over the table's searches.
  std::atomic<uint64_t> memory_bytes_{0};
};

}  // namespace vectron::index
