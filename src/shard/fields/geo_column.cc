#include "shard/fields/geo_column.h"

#include <algorithm>
#include <cmath>

namespace vectron::shard {
namespace {

// Locations are grouped into strips by latitude. Each strip spans 3.5 km from south to north, about
// the size of the area in a typical proximity search.
constexpr double kStripsPerDegree = 32;
// A circle's bounding box is widened by this many degrees to allow for rounding errors.
constexpr double kMargin = 1e-6;

double Degrees(double radians) { return radians * (180 / M_PI); }

}  // namespace

int32_t GeoColumn::StripOf(double lat) {
  return static_cast<int32_t>((std::clamp(lat, -90.0, 90.0) + 90) * kStripsPerDegree);
}

void GeoColumn::Add(const GeoPoint& location, uint32_t number) {
  locations_.insert({StripOf(location.lat), number, location});
}

GeoColumn::Bounds GeoColumn::BoundsOf(const GeoBox& box) {
  return {box.bottom_right.lat, box.top_left.lat, box.top_left.lon, box.bottom_right.lon};
}

GeoColumn::Bounds GeoColumn::BoundsOf(const GeoCircle& circle) {
  const double angle = Degrees(circle.radius_m / kEarthRadiusMeters) + kMargin;
  Bounds bounds;
  bounds.south = circle.center.lat - angle;
  bounds.north = circle.center.lat + angle;
  // A circle that contains a pole spans all longitudes.
  if (bounds.south <= -90 || bounds.north >= 90) return bounds;
  const double sine = std::sin(angle * (M_PI / 180)) / std::cos(circle.center.lat * (M_PI / 180));
  const double half_width = Degrees(std::asin(std::min(1.0, sine))) + kMargin;
  bounds.west = circle.center.lon - half_width;
  bounds.east = circle.center.lon + half_width;
  if (bounds.west < -180) bounds.west += 360;
  if (bounds.east > 180) bounds.east -= 360;
  return bounds;
}

GeoColumn::Bounds GeoColumn::BoundsOf(const GeoPolygon& polygon) {
  const auto by_lat = [](const GeoPoint& a, const GeoPoint& b) { return a.lat < b.lat; };
  const auto by_lon = [](const GeoPoint& a, const GeoPoint& b) { return a.lon < b.lon; };
  const auto& ring = polygon.exterior;
  const auto [south, north] = std::minmax_element(ring.begin(), ring.end(), by_lat);
  const auto [west, east] = std::minmax_element(ring.begin(), ring.end(), by_lon);
  return {south->lat, north->lat, west->lon, east->lon};
}

}  // namespace vectron::shard
