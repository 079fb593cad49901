#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "model/collection.h"

// Lossless conversions between floats and the narrower types in which the components of a vector
// are kept, in memory and on disk (ADR 20). Encoded components are little-endian and may have any
// alignment.

namespace vectron::index {

constexpr size_t RoundUp(size_t value, size_t unit) { return (value + unit - 1) / unit * unit; }

constexpr size_t ComponentBytes(Datatype type) {
  return type == Datatype::kUint8 ? 1 : type == Datatype::kFloat16 ? 2 : 4;
}
constexpr Datatype Wider(Datatype a, Datatype b) {
  return ComponentBytes(a) >= ComponentBytes(b) ? a : b;
}
// Whether `value`, read from a file, is a Datatype.
constexpr bool IsDatatype(uint32_t value) {
  return value <= static_cast<uint32_t>(Datatype::kUint8);
}

bool AreFinite(std::span<const float> values);
// Returns the largest absolute value, or 0 if there is none.
float LargestComponent(std::span<const float> values);
// Returns whether all components are integers in 0..255, so that bytes represent them bit-exactly.
bool FitsInBytes(const float* vector, size_t dimension);

// Returns the narrowest type that represents `values` bit-exactly. Considers 16-bit floats only if
// they are the `declared` datatype of the vector field, because other values rarely fit.
Datatype NarrowestType(std::span<const float> values, Datatype declared);

// `values` must fit in `type`. Writes values.size() * ComponentBytes(type) bytes.
void EncodeComponents(Datatype type, std::span<const float> values, void* encoded);
void DecodeComponents(Datatype type, const void* encoded, std::span<float> values);

}  // namespace vectron::index
