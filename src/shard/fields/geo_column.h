#pragma once

#include <absl/container/btree_set.h>

#include <cstddef>
#include <cstdint>
#include <tuple>
#include <vector>

#include "base/budget.h"
#include "model/payload/filter.h"
#include "model/payload/predicate.h"

namespace vectron::shard {

// The geo part of a column (the in-memory index of one payload field). It maps locations to point
// versions; each write of a point creates a version with a new number (see PayloadIndexes).
// Locations are grouped into latitude strips and sorted by longitude within each strip. A query
// scans one longitude range in each strip that the area overlaps.
//
// Concurrent reads are safe; writes require external synchronization.
class GeoColumn {
 public:
  // Indexes `location` for version `number`. The location must have a valid latitude and longitude,
  // which GeoPointOf guarantees.
  void Add(const GeoPoint& location, uint32_t number);
  // Appends the versions with a location in `area` to `numbers`, in no particular order.
  template <typename Area>
  void Find(const Area& area, std::vector<uint32_t>* numbers) const;
  size_t size() const { return locations_.size(); }

 private:
  struct Location {
    int32_t strip = 0;
    uint32_t number = 0;
    GeoPoint point;

    bool operator<(const Location& other) const {
      return std::tie(strip, point.lon, point.lat, number) <
             std::tie(other.strip, other.point.lon, other.point.lat, other.number);
    }
  };
  // In degrees. `west` is greater than `east` if the box spans the antimeridian.
  struct Bounds {
    double south = -90;
    double north = 90;
    double west = -180;
    double east = 180;
  };
  // Returns a bounding box of the area.
  static Bounds BoundsOf(const GeoBox& box);
  static Bounds BoundsOf(const GeoCircle& circle);
  static Bounds BoundsOf(const GeoPolygon& polygon);
  static int32_t StripOf(double lat);

  absl::btree_set<Location> locations_;
};

template <typename Area>
void GeoColumn::Find(const Area& area, std::vector<uint32_t>* numbers) const {
  const auto find_between = [&](int32_t strip, double west, double east) {
    for (auto it = locations_.lower_bound({strip, 0, {-90, west}});
         it != locations_.end() && it->strip == strip && it->point.lon <= east; ++it) {
      if (!ChargeWork(work::kLookup)) return;
      if (Contains(area, it->point)) numbers->push_back(it->number);
    }
  };
  const Bounds bounds = BoundsOf(area);
  for (int32_t strip = StripOf(bounds.south); strip <= StripOf(bounds.north); ++strip) {
    if (bounds.west <= bounds.east) {
      find_between(strip, bounds.west, bounds.east);
    } else {
      find_between(strip, -180, bounds.east);
      find_between(strip, bounds.west, 180);
    }
  }
}

}  // namespace vectron::shard
