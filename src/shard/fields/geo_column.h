#pragma once

#include <absl/container/btree_set.h>

#include <cmath>
#include <cstddef>
#include <cstdint>
#include <tuple>
#include <vector>

#include "common/budget.h"
#include "common/payload/filter.h"
#include "common/payload/value_test.h"

namespace vectron::shard {

// Places, and the versions of points that have them. They are kept in strips of latitude, in order
// of their longitude there: what lies in an area is in a piece of each strip that it touches.
//
// Thread-safety: that of a container.
class GeoColumn {
 public:
  void Add(const GeoPoint& place, uint32_t number);
  // Adds the versions with a place in the area to `numbers`, in no order.
  template <typename Area>
  void Find(const Area& area, std::vector<uint32_t>* numbers) const;
  size_t size() const { return places_.size(); }

 private:
  struct Place {
    int32_t strip = 0;
    uint32_t number = 0;
    GeoPoint at;

    bool operator<(const Place& other) const {
      return std::tie(strip, at.lon, at.lat, number) <
             std::tie(other.strip, other.at.lon, other.at.lat, other.number);
    }
  };
  // Degrees; `west` is greater than `east` where it spans the 180th meridian.
  struct Bounds {
    double south = -90;
    double north = 90;
    double west = -180;
    double east = 180;
  };
  // What holds the area, and maybe more.
  static Bounds BoundsOf(const GeoBox& box);
  static Bounds BoundsOf(const GeoCircle& circle);
  static Bounds BoundsOf(const GeoPolygon& polygon);
  static int32_t StripOf(double lat);
  // The strip of places that are on no map.
  static constexpr int32_t kNowhere = -1;

  absl::btree_set<Place> places_;
};

template <typename Area>
void GeoColumn::Find(const Area& area, std::vector<uint32_t>* numbers) const {
  const auto find_between = [&](int32_t strip, double west, double east) {
    for (auto it = places_.lower_bound({strip, 0, {-90, west}});
         it != places_.end() && it->strip == strip && it->at.lon <= east; ++it) {
      if (!ChargeWork(work::kLookup)) return;
      if (Contains(area, it->at)) numbers->push_back(it->number);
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
  find_between(kNowhere, -HUGE_VAL, HUGE_VAL);
}

}  // namespace vectron::shard
