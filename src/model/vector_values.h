#pragma once

#include <span>
#include <vector>

#include "model/collection.h"
#include "model/data_ops.h"
#include "model/point.h"

// Rounding and normalization of vector components when points are written or returned.

namespace vectron {

// Values of this magnitude or more would round to infinity as float16.
inline constexpr float kFloat16Overflow = 65'520;

// Rounds finite `values` to `datatype`. float16 rounds to the nearest IEEE 754 binary16 value, ties
// to even. uint8 drops the fraction and saturates at 0 and 255.
void RoundToDatatype(Datatype datatype, std::span<float> values);

// Rounds each vector in `op` to the datatype of its vector field. `op` must have passed validation.
void RoundVectorsToDatatype(const CollectionConfig& config, WriteOp* op);

// For each vector whose field uses the cosine metric, scales the vector to unit length and rounds
// it to the field's datatype. Zero vectors, uint8 vectors and vectors that already have unit length
// are left unchanged.
void NormalizeCosineVectors(const CollectionConfig& config, std::vector<NamedVector>* vectors);

// Returns the points whose vectors `op` stores, if any.
std::span<const Point> WrittenPoints(const WriteOp& op);
std::span<Point> MutableWrittenPoints(WriteOp* op);

}  // namespace vectron
