#include "shard/index/index.h"

namespace vectron::shard {

void PointReader::Reset(const NumberedPoint* point) {
  point_ = point;
  payload_.reset();
}

StatusOr<PayloadValue> PointReader::Payload() {
  thread_local PayloadParser parser;
  if (!payload_.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(payload_, parser.Parse(point_->record.payload));
  }
  return *payload_;
}

StatusOr<const NamedVector*> PointReader::Vector(size_t field_number) {
  if (point_->vectors != nullptr) {
    for (const NamedVector& vector : *point_->vectors) {
      if (vector.name == schema().vector(field_number).name) return &vector;
    }
  }
  VECTRON_ASSIGN_OR_RETURN(vector_, store_.ReadVector(field_number, point_->key, snapshot_));
  if (!vector_.has_value()) return MissingRecordError(store_);
  return &*vector_;
}

}  // namespace vectron::shard
