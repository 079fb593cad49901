#pragma once

#include <optional>

#include "index/index.h"
#include "shard/store/point_numbers.h"

namespace vectron::shard {

// Passes one point after another to a shard's indexes. It parses the payload of a point at most
// once, and reads the vectors that a write does not contain from the store. Not thread-safe.
class StoredPointReader final : public index::PointReader {
 public:
  // The arguments must outlive this object. If `snapshot` is null, it reads the newest data.
  StoredPointReader(const Store* store, const storage::Snapshot* snapshot)
      : store_(*store), snapshot_(snapshot) {}

  // `point` must stay valid until the next call.
  void Reset(const NumberedPoint* point);

  Number number() const override { return point_->number; }
  Number previous_number() const override { return point_->previous; }
  const PointId& id() const override { return *point_->id; }
  StatusOr<PayloadValue> Payload() override;
  size_t field_count() const override { return store_.schema().size(); }
  uint64_t FieldAddedAt(size_t field_number) const override {
    return store_.schema().field_state(field_number).changed_at_index;
  }
  bool HasVector(size_t field_number) const override {
    return LiveHeader(point_->record.header, store_.schema()).Has(field_number);
  }
  VectorChange ChangeOf(size_t field_number) const override;
  StatusOr<const NamedVector*> Vector(size_t field_number) override;

 private:
  const Store& store_;
  const storage::Snapshot* const snapshot_;
  const NumberedPoint* point_ = nullptr;
  std::optional<PayloadValue> payload_;
  std::optional<NamedVector> vector_;
};

}  // namespace vectron::shard
