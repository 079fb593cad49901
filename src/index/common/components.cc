#include "index/common/components.h"

#include <algorithm>
#include <bit>
#include <cstring>

namespace vectron::index {
namespace {

static_assert(std::endian::native == std::endian::little);

// Number of components processed per branch-free inner loop, which the compiler vectorizes. With
// a chunk size of 16, gcc 12 unrolls the loop instead of vectorizing it.
constexpr size_t kChunkSize = 32;

// Converts x, an integer in 0..255, to int32_t. The result is arbitrary for any other x. Adding
// 2^23 to such an x yields a float whose low mantissa bits equal x.
int32_t ToByte(float x) {
  constexpr float k2To23 = 8'388'608.0f;
  return std::bit_cast<int32_t>(x + k2To23) & 255;
}

// An IEEE 754 binary16 number (a "half") has 13 fewer fraction bits than a float, and its exponent
// bias is smaller by 112. Its subnormal values are the multiples of 2^-24 below 2^-14.
constexpr uint32_t kHalfShift = 13;
constexpr uint32_t kHalfRebias = 112u << 23;
constexpr uint32_t kHalfNormalMin = 0x0400;
constexpr uint32_t kHalfMax = 0x7bff;

// A branch-free `condition ? a : b`.
uint32_t Select(bool condition, uint32_t a, uint32_t b) {
  const uint32_t mask = 0u - static_cast<uint32_t>(condition);
  return (a & mask) | (b & ~mask);
}

// The result is an arbitrary finite half if no half equals x.
uint16_t ToHalf(float x) {
  const auto bits = std::bit_cast<uint32_t>(x);
  const uint32_t magnitude = bits & 0x7fff'ffff;
  // The floats above 0.5 are 2^-24 apart, so the low bits of this sum count the multiples of 2^-24.
  const uint32_t subnormal =
      std::bit_cast<uint32_t>(std::bit_cast<float>(magnitude) + 0.5f) & 0x3ff;
  const uint32_t normal = (magnitude - kHalfRebias) >> kHalfShift;
  const uint32_t half =
      Select(normal - kHalfNormalMin <= kHalfMax - kHalfNormalMin, normal, subnormal);
  return static_cast<uint16_t>(half | (bits >> 16 & 0x8000));
}

float FromHalf(uint16_t half) {
  const uint32_t magnitude = half & 0x7fffu;
  const float subnormal = static_cast<float>(static_cast<int32_t>(magnitude)) * 0x1p-24f;
  const uint32_t bits = Select(magnitude < kHalfNormalMin, std::bit_cast<uint32_t>(subnormal),
                               (magnitude << kHalfShift) + kHalfRebias);
  return std::bit_cast<float>(bits | (half & 0x8000u) << 16);
}

// Returns whether `round_trip` preserves every bit of every value, including the sign of -0.0.
template <typename RoundTrip>
bool AllSurvive(const float* values, size_t size, RoundTrip round_trip) {
  const auto lost_bits = [&](float x) {
    return std::bit_cast<uint32_t>(round_trip(x)) ^ std::bit_cast<uint32_t>(x);
  };
  size_t d = 0;
  for (; d + kChunkSize <= size; d += kChunkSize) {
    uint32_t lost = 0;
    for (size_t i = 0; i < kChunkSize; ++i) lost |= lost_bits(values[d + i]);
    if (lost != 0) return false;
  }
  for (; d < size; ++d) {
    if (lost_bits(values[d]) != 0) return false;
  }
  return true;
}

// Converts an array of `From` to an array of `To`. Neither needs to be aligned.
template <typename From, typename To, typename Convert>
void ConvertAll(const void* from, size_t size, void* to, Convert convert) {
  const auto* in = static_cast<const std::byte*>(from);
  auto* out = static_cast<std::byte*>(to);
  const auto convert_chunk = [&]<size_t kCount>() {
    From source[kCount];
    To result[kCount];
    std::memcpy(source, in, sizeof(source));
    for (size_t i = 0; i < kCount; ++i) result[i] = convert(source[i]);
    std::memcpy(out, result, sizeof(result));
    in += sizeof(source);
    out += sizeof(result);
  };
  for (; size >= kChunkSize; size -= kChunkSize) convert_chunk.template operator()<kChunkSize>();
  for (; size > 0; --size) convert_chunk.template operator()<1>();
}

}  // namespace

bool AreFinite(std::span<const float> values) {
  constexpr uint32_t kExponent = 0x7f800000;  // An exponent of all ones means infinity or NaN.
  uint32_t not_finite = 0;
  for (const float x : values) not_finite |= (std::bit_cast<uint32_t>(x) & kExponent) == kExponent;
  return not_finite == 0;
}

// Bit patterns without the sign have the same order, and the compiler can vectorize comparing them.
float LargestComponent(std::span<const float> values) {
  int32_t largest = 0;
  for (const float x : values) largest = std::max(largest, std::bit_cast<int32_t>(x) & INT32_MAX);
  return std::bit_cast<float>(largest);
}

bool FitsInBytes(const float* vector, size_t dimension) {
  return AllSurvive(vector, dimension, [](float x) { return static_cast<float>(ToByte(x)); });
}

Datatype NarrowestType(std::span<const float> values, Datatype declared) {
  if (FitsInBytes(values.data(), values.size())) return Datatype::kUint8;
  const bool fits_in_halves =
      declared == Datatype::kFloat16 &&
      AllSurvive(values.data(), values.size(), [](float x) { return FromHalf(ToHalf(x)); });
  return fits_in_halves ? Datatype::kFloat16 : Datatype::kFloat32;
}

void EncodeComponents(Datatype type, std::span<const float> values, void* encoded) {
  if (type == Datatype::kUint8) {
    ConvertAll<float, uint8_t>(values.data(), values.size(), encoded,
                               [](float x) { return static_cast<uint8_t>(ToByte(x)); });
  } else if (type == Datatype::kFloat16) {
    ConvertAll<float, uint16_t>(values.data(), values.size(), encoded,
                                [](float x) { return ToHalf(x); });
  } else if (!values.empty()) {
    std::memcpy(encoded, values.data(), values.size_bytes());
  }
}

void DecodeComponents(Datatype type, const void* encoded, std::span<float> values) {
  if (type == Datatype::kUint8) {
    ConvertAll<uint8_t, float>(encoded, values.size(), values.data(),
                               [](uint8_t x) { return static_cast<float>(x); });
  } else if (type == Datatype::kFloat16) {
    ConvertAll<uint16_t, float>(encoded, values.size(), values.data(),
                                [](uint16_t x) { return FromHalf(x); });
  } else if (!values.empty()) {
    std::memcpy(values.data(), encoded, values.size_bytes());
  }
}

}  // namespace vectron::index
