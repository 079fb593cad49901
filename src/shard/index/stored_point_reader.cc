#include "shard/index/stored_point_reader.h"

namespace vectron::shard {

void StoredPointReader::Reset(const NumberedPoint* point) {
  point_ = point;
  payload_.reset();
}

StatusOr<PayloadValue> StoredPointReader::Payload() {
  thread_local PayloadParser parser;
  if (!payload_.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(payload_, parser.Parse(point_->record.payload));
  }
  return *payload_;
}

StoredPointReader::VectorChange StoredPointReader::ChangeOf(size_t field_number) const {
  if (point_->relocated_field == field_number) return VectorChange::kRelocated;
  return point_->previous != 0 && point_->vectors == nullptr ? VectorChange::kUnchanged
                                                             : VectorChange::kUnknown;
}

StatusOr<const NamedVector*> StoredPointReader::Vector(size_t field_number) {
  if (point_->vectors != nullptr) {
    for (const NamedVector& vector : *point_->vectors) {
      if (vector.name == store_.schema().vector(field_number).name) return &vector;
    }
  }
  VECTRON_ASSIGN_OR_RETURN(vector_, store_.ReadVector(field_number, point_->key, snapshot_));
  if (!vector_.has_value()) return MissingRecordError(store_);
  return &*vector_;
}

}  // namespace vectron::shard
