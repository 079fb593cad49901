#include "model/vector_values.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <variant>

#include "model/write_op.h"

namespace vectron {
namespace {

float RoundValue(Datatype datatype, float value) {
  if (datatype == Datatype::kUint8) return value < 1 ? 0 : std::trunc(std::min(value, 255.0f));
  if (datatype == Datatype::kFloat32 || value == 0) return value;
  // Round to the nearest float16 value. Adding a float whose last bit has the same weight as that
  // of the result rounds away the rest. Subnormal values share the exponent of 2^-14.
  const float power = std::bit_cast<float>(std::bit_cast<uint32_t>(value) & 0x7F80'0000);
  const float shift = std::clamp(power, 0x1p-14f, 0x1p100f) * 0x1p13f;
  return std::copysign(std::abs(value) + shift - shift, value);
}

// Calls visit(vector_config, row) for each row. A dense vector has one row; a multivector has many.
template <typename Vectors, typename Visit>
void ForEachDenseRow(const CollectionConfig& config, Vectors& vectors, Visit visit) {
  for (const VectorConfig& vector_config : config.vectors) {
    if (vector_config.is_sparse()) continue;
    for (auto& vector : vectors) {
      if (vector.name != vector_config.name) continue;
      for (size_t at = 0; at + vector_config.dimension <= vector.values.size();
           at += vector_config.dimension) {
        visit(vector_config, std::span(vector.values.data() + at, vector_config.dimension));
      }
    }
  }
}

}  // namespace

void RoundToDatatype(Datatype datatype, std::span<float> values) {
  if (datatype == Datatype::kFloat32) return;
  for (float& value : values) value = RoundValue(datatype, value);
}

void RoundVectorsToDatatype(const CollectionConfig& config, WriteOp* op) {
  const auto round = [](const VectorConfig& vector, std::span<float> row) {
    RoundToDatatype(vector.datatype, row);
  };
  ForEachOp(*op, [&](WriteOp& step) {
    for (Point& point : MutableWrittenPoints(&step)) ForEachDenseRow(config, point.vectors, round);
  });
}

void NormalizeCosineVectors(const CollectionConfig& config, std::vector<NamedVector>* vectors) {
  ForEachDenseRow(config, *vectors, [](const VectorConfig& vector, std::span<float> row) {
    if (vector.metric != Metric::kCosine || vector.datatype == Datatype::kUint8) return;
    double squares = 0;
    for (const float value : row) squares += double{value} * value;
    // The tolerance covers rounding, so that normalizing an already normalized vector does not
    // change it.
    const double tolerance = vector.datatype == Datatype::kFloat16 ? 1e-3 : 1e-6;
    if (squares == 0 || std::abs(squares - 1) <= tolerance) return;
    const double length = std::sqrt(squares);
    for (float& value : row) value = static_cast<float>(value / length);
    RoundToDatatype(vector.datatype, row);
  });
}

std::span<Point> MutableWrittenPoints(WriteOp* op) {
  if (auto* upsert = std::get_if<UpsertPoints>(op)) return upsert->points;
  if (auto* update = std::get_if<UpdateVectors>(op)) return update->points;
  return {};
}

std::span<const Point> WrittenPoints(const WriteOp& op) {
  if (const auto* upsert = std::get_if<UpsertPoints>(&op)) return upsert->points;
  if (const auto* update = std::get_if<UpdateVectors>(&op)) return update->points;
  return {};
}

}  // namespace vectron
