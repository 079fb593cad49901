#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/error.h"
#include "consensus/state_machine.h"
#include "model/collection.h"
#include "model/data_ops.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {

// What a shard remembers of one client write, so that a retry is not applied twice. It is the value
// in the shard's SessionTable.
//
// A gateway divides a write by hash range, and all parts have the same session and sequence number.
// A shard that a merge has created can inherit the result of one part and then receive another, so
// an outcome lists the ranges that it is for. Without a resharding, it has one: the shard's.
class WriteOutcome {
 public:
  WriteOutcome() = default;
  explicit WriteOutcome(internal::WriteOutcome message) : message_(std::move(message)) {}
  // Fails with CORRUPTION.
  static StatusOr<WriteOutcome> Decode(std::string_view bytes);

  const internal::WriteOutcome& message() const { return message_; }
  bool empty() const { return message_.parts().empty(); }

  // Records that a part with `item_count` points or ids was applied to `range`.
  void Add(const HashRange& range, uint64_t item_count, const consensus::ApplyResult& result);
  void Merge(const WriteOutcome& other) { message_.MergeFrom(other.message_); }
  WriteOutcome Within(const HashRange& range) const;

  bool Contains(uint64_t hash) const;
  bool Covers(const HashRange& range) const;

  // Returns the result of an AtomicBatch, which is never divided. Requires !empty().
  consensus::ApplyResult BatchResult() const;

  // Removes the items that have been applied from `op`, which is the write's part for `range`.
  // Returns how many of them it changed, or the error that they got.
  //
  // A split divides a part, but not its count. If that part had left some items unchanged, the
  // result is a lower bound. FilteredWrite relies on it never being too high.
  StatusOr<uint64_t> RemoveApplied(const HashRange& range, WriteOp* op) const;

 private:
  internal::WriteOutcome message_;
};

}  // namespace vectron::shard
