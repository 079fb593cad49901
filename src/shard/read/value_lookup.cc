#include "shard/read/value_lookup.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/budget.h"

namespace vectron::shard {
namespace {

using index::TermRange;

// In degrees. `west` is greater than `east` if the box spans the antimeridian.
struct BoundingBox {
  double south = -90;
  double north = 90;
  double west = -180;
  double east = 180;
};

BoundingBox BoundingBoxOf(const GeoBox& box) {
  return {box.bottom_right.lat, box.top_left.lat, box.top_left.lon, box.bottom_right.lon};
}

BoundingBox BoundingBoxOf(const GeoCircle& circle) {
  constexpr double kMargin = 1e-6;  // For rounding errors.
  constexpr double kDegreesPerRadian = 180 / M_PI;
  const double angle = circle.radius_m / kEarthRadiusMeters * kDegreesPerRadian + kMargin;
  BoundingBox box{circle.center.lat - angle, circle.center.lat + angle};
  // A circle that contains a pole spans all longitudes.
  if (box.south <= -90 || box.north >= 90) return box;
  const double sine =
      std::sin(angle / kDegreesPerRadian) / std::cos(circle.center.lat / kDegreesPerRadian);
  const double half_width = std::asin(std::min(1.0, sine)) * kDegreesPerRadian + kMargin;
  box.west = circle.center.lon - half_width;
  box.east = circle.center.lon + half_width;
  if (box.west < -180) box.west += 360;
  if (box.east > 180) box.east -= 360;
  return box;
}

BoundingBox BoundingBoxOf(const GeoPolygon& polygon) {
  const auto by_lat = [](const GeoPoint& a, const GeoPoint& b) { return a.lat < b.lat; };
  const auto by_lon = [](const GeoPoint& a, const GeoPoint& b) { return a.lon < b.lon; };
  const auto& ring = polygon.exterior;
  const auto [south, north] = std::minmax_element(ring.begin(), ring.end(), by_lat);
  const auto [west, east] = std::minmax_element(ring.begin(), ring.end(), by_lon);
  return {south->lat, north->lat, west->lon, east->lon};
}

}  // namespace

Status ValueLookup::AddTerm(const std::string& term) {
  return postings_.Collect(TermRange::Only(scope_ + term), &found_);
}

Status ValueLookup::AddIf(const std::string& prefix,
                          absl::FunctionRef<bool(std::string_view)> accepts) {
  return postings_.CollectIf(
      TermRange::WithPrefix(scope_ + prefix),
      [&](std::string_view term) { return accepts(term.substr(scope_.size() + 1)); }, &found_);
}

template <typename Value, typename Bound>
Status ValueLookup::AddRange(index::ValueTag tag, const Bounds<Bound>& bounds) {
  const auto exact = [](const std::optional<Bound>& bound, ExactNumber otherwise) {
    return bound.has_value() ? static_cast<ExactNumber>(*bound) : otherwise;
  };
  const auto contains = [&](uint64_t ordinal) {
    return bounds.Contains(static_cast<Bound>(index::FromOrdinal<Value>(ordinal)));
  };
  uint64_t first = index::OrdinalOf(
      SaturatingCast<Value>(std::max(exact(bounds.gte, -HUGE_VALL), exact(bounds.gt, -HUGE_VALL))));
  uint64_t last = index::OrdinalOf(
      SaturatingCast<Value>(std::min(exact(bounds.lte, HUGE_VALL), exact(bounds.lt, HUGE_VALL))));
  // By SaturatingCast's guarantee, only these two can be out of bounds.
  if (first < last && !contains(first)) ++first;
  if (first < last && !contains(last)) --last;
  if (first > last || (first == last && !contains(first))) return OkStatus();
  return postings_.Collect(
      {scope_ + index::ValueTerm(tag, first), scope_ + index::ValueTerm(tag, last) + '\0'},
      &found_);
}

template <typename Area>
Status ValueLookup::AddMatches(const Area& area) {
  const auto add = [&](uint16_t first_strip, uint16_t last_strip, double west, double east) {
    return postings_.CollectIf(
        {scope_ + index::LocationTerm(first_strip, {-90, west}),
         scope_ + index::LocationTerm(last_strip, {90, east}) + '\0'},
        [&](std::string_view term) {
          return ChargeWork(work::kLookup) && Contains(area, index::LocationOf(term));
        },
        &found_);
  };
  const BoundingBox box = BoundingBoxOf(area);
  // For a larger area, a search per strip and segment costs more than it saves.
  constexpr int kSearchedStripsMax = 256;
  const uint16_t last = index::StripOf(box.north);
  if (last - index::StripOf(box.south) > kSearchedStripsMax)
    return add(index::StripOf(box.south), last, -180, 180);
  for (uint16_t strip = index::StripOf(box.south); strip <= last; ++strip) {
    VECTRON_RETURN_IF_ERROR(add(strip, strip, box.west <= box.east ? box.west : -180, box.east));
    if (box.west > box.east) VECTRON_RETURN_IF_ERROR(add(strip, strip, box.west, 180));
  }
  return OkStatus();
}

Status ValueLookup::Add(const ValuePredicate& predicate) {
  return std::visit([this](const auto& typed) { return AddMatches(typed); }, predicate);
}

Status ValueLookup::AddCounts(const Bounds<uint64_t>& bounds) {
  return AddRange<uint64_t>(index::ValueTag::kCount, bounds);
}

Status ValueLookup::AddNulls() { return AddTerm(index::ValueTerm(index::ValueTag::kNull)); }

Status ValueLookup::AddMatches(const MatchValues& match) {
  if (match.kind == MatchValues::Kind::kExcept) return AddExcept(match);
  std::vector<std::string> terms;
  for (const std::string& text : match.strings) {
    terms.push_back(scope_ + index::ValueTerm(index::ValueTag::kString, text));
    if (match.compares_uuids)
      terms.push_back(scope_ + index::ValueTerm(index::ValueTag::kUuidVariant, text));
  }
  for (const ExactNumber value : match.integers) {
    terms.push_back(
        scope_ +
        (value > INT64_MAX
             ? index::ValueTerm(index::ValueTag::kLargeInteger, static_cast<uint64_t>(value))
             : index::ValueTerm(index::ValueTag::kInteger,
                                index::OrdinalOf(static_cast<int64_t>(value)))));
  }
  if (match.boolean.has_value())
    terms.push_back(scope_ + index::ValueTerm(index::ValueTag::kBoolean, *match.boolean ? 1u : 0u));
  return postings_.CollectTerms(terms, &found_);
}

Status ValueLookup::AddExcept(const MatchValues& match) {
  VECTRON_RETURN_IF_ERROR(AddIf(index::ValueTerm(index::ValueTag::kString),
                                [&](std::string_view text) { return !match.HasString(text); }));
  VECTRON_RETURN_IF_ERROR(
      AddIf(index::ValueTerm(index::ValueTag::kInteger), [&](std::string_view value) {
        return !match.HasInteger(index::FromOrdinal<int64_t>(index::LastOrdinalOf(value)));
      }));
  VECTRON_RETURN_IF_ERROR(AddIf(
      index::ValueTerm(index::ValueTag::kLargeInteger),
      [&](std::string_view value) { return !match.HasInteger(index::LastOrdinalOf(value)); }));
  VECTRON_RETURN_IF_ERROR(
      AddIf(index::ValueTerm(index::ValueTag::kDouble), [](std::string_view value) {
        return !IsIntegral(index::FromOrdinal<double>(index::LastOrdinalOf(value)));
      }));
  VECTRON_RETURN_IF_ERROR(AddRange<uint64_t>(index::ValueTag::kBoolean, Bounds<uint64_t>()));
  return AddTerm(index::ValueTerm(index::ValueTag::kOther));
}

Status ValueLookup::AddMatches(const MatchText& match) {
  if (match.uses_tokens()) return AddTokens(match);
  const bool is_prefix = match.kind == MatchText::Kind::kPrefix;
  return AddIf(
      index::ValueTerm(index::ValueTag::kString, is_prefix ? std::string_view(match.text) : ""),
      [&](std::string_view text) { return MatchesPrefixSubstringOrPhrase(match, text); });
}

Status ValueLookup::AddTokens(const MatchText& match) {
  std::vector<std::string> terms;
  for (const std::string& token : match.tokens) terms.push_back(scope_ + token);
  if (match.kind == MatchText::Kind::kAny) return postings_.CollectTerms(terms, &found_);
  index::NumberSet with_all;
  for (size_t i = 0; i < terms.size() && (i == 0 || !with_all.empty()); ++i) {
    index::NumberSet with_token;
    VECTRON_RETURN_IF_ERROR(postings_.CollectTerms({&terms[i], 1}, &with_token));
    with_all = i == 0 ? std::move(with_token) : with_all & with_token;
  }
  found_ |= with_all;
  return OkStatus();
}

Status ValueLookup::AddMatches(const NumberRange& range) {
  VECTRON_RETURN_IF_ERROR(AddRange<int64_t>(index::ValueTag::kInteger, range));
  VECTRON_RETURN_IF_ERROR(AddRange<uint64_t>(index::ValueTag::kLargeInteger, range));
  return AddRange<double>(index::ValueTag::kDouble, range);
}

Status ValueLookup::AddMatches(const TimeRange& range) {
  return AddRange<int64_t>(index::ValueTag::kTime, range.bounds);
}

}  // namespace vectron::shard
