#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "index/index.h"
#include "shard/index/shard_context.h"
#include "shard/store/store.h"

namespace vectron::shard {

// Lets an index read the vectors of a field from the shard's store, which has the only copy of them
// (ADR 70). A label is a number.
class StoredVectors final : public index::FieldVectors {
 public:
  // Reads `snapshot`, which must outlive this object. `end` is its next number.
  StoredVectors(std::shared_ptr<const Store> store, size_t field_number,
                const storage::Snapshot* snapshot, Number end)
      : store_(std::move(store)), field_number_(field_number), snapshot_(snapshot), end_(end) {}
  // Reads the newest data. A vector disappears when its point is deleted or gets another one. After
  // an edit, Read finds it by its old number until the indexes have received the new one. `context`
  // must outlive this object.
  StoredVectors(std::shared_ptr<const Store> store, size_t field_number,
                const ShardContext* context)
      : store_(std::move(store)), field_number_(field_number), context_(context) {}

  Status Read(std::span<Request> requests) const override;
  StatusOr<std::optional<std::vector<float>>> ReadOne(Number number) const override;
  Status ForEach(absl::FunctionRef<void(std::span<const float>)> visit) const override;

 private:
  // Returns an empty key for a number that has disappeared.
  StatusOr<std::vector<std::string>> KeysOf(std::span<const Number> numbers) const;

  const std::shared_ptr<const Store> store_;
  const size_t field_number_;
  const storage::Snapshot* const snapshot_ = nullptr;
  const Number end_ = 0;
  const ShardContext* const context_ = nullptr;
};

}  // namespace vectron::shard
