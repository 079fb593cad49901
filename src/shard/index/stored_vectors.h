#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <utility>

#include "base/error.h"
#include "index/index.h"
#include "shard/store/store.h"

namespace vectron::shard {

// Lets an index read the vectors of a field from the shard's store, which has the only copy of them
// (ADR 70). A label is a number. A vector disappears when its point is deleted or gets another one.
class StoredVectors final : public index::FieldVectors {
 public:
  // With a `snapshot`, which must outlive this object, nothing disappears. `end` is its next
  // number.
  StoredVectors(std::shared_ptr<const Store> store, size_t field_number,
                const storage::Snapshot* snapshot = nullptr, Number end = 0)
      : store_(std::move(store)), field_number_(field_number), snapshot_(snapshot), end_(end) {}

  Status Read(std::span<Request> requests) const override;
  StatusOr<std::optional<std::vector<float>>> ReadOne(Number number) const override;
  Status ForEach(absl::FunctionRef<void(std::span<const float>)> visit) const override;

 private:
  const std::shared_ptr<const Store> store_;
  const size_t field_number_;
  const storage::Snapshot* const snapshot_;
  const Number end_;
};

}  // namespace vectron::shard
