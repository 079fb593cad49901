#pragma once

#include <simdjson.h>

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/error.h"
#include "common/payload/datetime.h"
#include "common/payload/filter.h"
#include "common/payload/path.h"

// What a condition says of single values. For all who look into payloads: by point, or by value.

namespace vectron {

using PayloadValue = simdjson::dom::element;

// Stored payloads, parsed one after the other: a value lives until the next one is parsed.
class PayloadParser {
 public:
  // An empty payload is an object without fields. CORRUPTION: it is no JSON.
  StatusOr<PayloadValue> Parse(std::string_view payload);

 private:
  std::string text_;
  simdjson::dom::parser parser_;
};

// The values that a path leads to: none where something on the way is missing or of another kind.
void CollectValues(PayloadValue payload, const PayloadPath& path,
                   std::vector<PayloadValue>* values);

// Replaces each array by its elements, one level deep.
void FlattenArrays(std::vector<PayloadValue>* values);

// Whether a field with these (flattened) values passes. One value must pass on its own, except
// that the tokens of MatchText::Kind::kAll may be spread over several.
bool AnyPasses(const ValueTest& test, std::span<const PayloadValue> values);
// Whether `text` has the prefix, substring or phrase. `test` must be of one of these kinds.
bool HasSequence(const MatchText& test, std::string_view text);

// The value of a JSON number; nullopt for other types.
std::optional<ExactNumber> NumberOf(PayloadValue value);
// The same, but only if it equals a signed or unsigned 64-bit integer: 2 and 2.0, not 2.5.
std::optional<ExactNumber> IntegerOf(PayloadValue value);

// Of {"lat": 52.5, "lon": 13.4}; nullopt for other values.
std::optional<GeoPoint> GeoPointOf(PayloadValue value);
// On a sphere, in metres.
inline constexpr double kEarthRadiusM = 6'371'008.8;  // the mean
double DistanceM(const GeoPoint& a, const GeoPoint& b);
// Whether the point is in the area.
bool Contains(const GeoBox& box, const GeoPoint& point);
bool Contains(const GeoCircle& circle, const GeoPoint& point);
bool Contains(const GeoPolygon& polygon, const GeoPoint& point);

// How many elements an array has; of others 1, of null 0.
uint64_t CountOf(PayloadValue value);
// Null, and an array without elements, are empty.
bool IsEmptyValue(PayloadValue value);
// Null, or an array with one.
bool HasNull(PayloadValue value);

}  // namespace vectron
