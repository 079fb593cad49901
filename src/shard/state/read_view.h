#pragma once

#include <absl/functional/function_ref.h>

#include <array>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "shard/index/index_set.h"
#include "shard/store/point_numbers.h"
#include "shard/store/store.h"

namespace vectron::shard {

// A shard as it was between two write batches. Each batch publishes a new view, and a read uses
// only one, so it neither waits for a write nor sees part of one. Immutable. A view keeps deleted
// data on disk for as long as it exists.
struct ReadView {
  // An index that was current.
  struct Entry {
    IndexPtr index;
    Index::ReaderPtr reader;  // Sees the index as of the view.
  };

  LogIndex applied() const { return state.applied(); }
  const Schema& schema() const { return store->schema(); }
  NumberReader Numbers() const { return NumberReader(store.get(), snapshot.get(), live->end()); }
  // Returns null if no current index has this Index::key.
  const Entry* Find(std::string_view key) const;
  // Calls visit(i, id, record) for the point of each of `keys`, which must exist.
  Status ForEachRecord(std::span<const std::string> keys,
                       absl::FunctionRef<Status(size_t, const PointId&, const RecordView&)> visit,
                       Caching caching = Caching::kFill) const;

  std::shared_ptr<const Store> store;  // Declared first, because the rest uses its database.
  std::shared_ptr<const storage::Snapshot> snapshot;
  StoreState state;
  LiveNumbersPtr live;
  IndexSet::Members members;   // All indexes, current or not.
  std::vector<Entry> indexes;  // In the order of their keys.
  // By field number, the serving index in `indexes`, or null if it is behind.
  std::array<const Entry*, kVectorFieldsMax> fields{};
};

using ReadViewPtr = std::shared_ptr<const ReadView>;

}  // namespace vectron::shard
