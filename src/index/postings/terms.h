#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "index/postings/postings.h"
#include "index/postings/segment_builder.h"
#include "model/payload/predicate.h"
#include "model/text/text_analyzer.h"

namespace vectron::index {

// The terms of each kind of postings index. They are a stored format.
//
// Every term starts with the *scope* of its point: the tenant's name, which may be empty, and a
// zero byte. A tenant's read thus meets no term of another tenant. After the scope:
// - POINTS has the empty term for a point with a tenant, and a VectorTerm for each of its vectors.
// - VALUES has a ValueTag, followed by the value.
// - TEXT has the tokens. A point with any also has the empty term, and LengthTerms.
// - SPARSE has a SparseTerm for each component, and the empty term for each vector.

std::string ScopeOf(std::string_view tenant);
// Returns the scope of `tenant`, or if that is empty, all scopes that `postings` may have.
StatusOr<std::vector<std::string>> ScopesOf(const Postings& postings, std::string_view tenant);

std::string VectorTerm(size_t field_number, uint64_t added_at);
std::string SparseTerm(uint32_t dimension);
// A text has this term if `bit` is set in its length. Counting these terms gives the total length
// of any set of texts without reading each one's (O'Neil and Quass, "Improved query performance
// with variant indexes", SIGMOD 1997). They sort after the tokens, which are UTF-8.
inline std::string LengthTerm(int bit) { return {'\xff', static_cast<char>(bit)}; }
inline constexpr int kLengthBits = 24;  // As in a TermFrequency.

enum class ValueTag : char {
  kBoolean = 'b',       // 0 or 1.
  kCount = 'c',         // See ValueCountOf.
  kDouble = 'd',        // A value such as 2.0 is also an integer.
  kLocation = 'g',      // See LocationTerm.
  kInteger = 'i',       // Up to INT64_MAX.
  kLargeInteger = 'j',  // Above INT64_MAX.
  kNull = 'n',          // No value follows. See HasNull.
  kOther = 'o',         // No value follows. An object or a nested array.
  kString = 's',
  kTime = 't',         // A string that is a datetime, in microseconds.
  kUuidVariant = 'u',  // The canonical form of a string that spells a UUID otherwise.
};

// An *ordinal* stands for a number in a term. Ordinals sort like the numbers of their type.
inline uint64_t OrdinalOf(uint64_t value) { return value; }
inline uint64_t OrdinalOf(int64_t value) { return static_cast<uint64_t>(value) ^ 1ull << 63; }
uint64_t OrdinalOf(double value);
template <typename Value>
Value FromOrdinal(uint64_t ordinal);
template <>
inline uint64_t FromOrdinal(uint64_t ordinal) {
  return ordinal;
}
template <>
inline int64_t FromOrdinal(uint64_t ordinal) {
  return static_cast<int64_t>(ordinal ^ 1ull << 63);
}
template <>
double FromOrdinal(uint64_t ordinal);
// Returns the ordinal in the last bytes of a term.
uint64_t LastOrdinalOf(std::string_view term);

std::string ValueTerm(ValueTag tag, std::string_view value = {});
std::string ValueTerm(ValueTag tag, uint64_t ordinal);
// Whether `term`, which has no scope, has the size that its ValueTag requires.
bool IsValueTerm(std::string_view term);

// Locations are grouped into strips by latitude, and sorted by longitude within a strip.
uint16_t StripOf(double lat);
std::string LocationTerm(uint16_t strip, const GeoPoint& location);
GeoPoint LocationOf(std::string_view term);

// These add the terms of one point, without its scope.
void AddValueTerms(PayloadValue payload, const PayloadPath& path, SegmentBuilder* builder);
void AddTextTerms(PayloadValue payload, const PayloadPath& path, const TextAnalyzer& analyzer,
                  SegmentBuilder* builder);

}  // namespace vectron::index
