#include "placement/pin_table.h"

namespace vectron::placement {

void PinTable::Add(const Pin& pin, TimePoint leader_until, TimePoint now) {
  entries_[pin.shard] = {pin.leader, leader_until, now + kPinDuration};
}

std::vector<Pin> PinTable::Active(TimePoint now) {
  std::erase_if(entries_, [&](const auto& entry) { return entry.second.until <= now; });
  std::vector<Pin> pins;
  for (const auto& [shard, entry] : entries_) {
    pins.push_back({shard, now < entry.leader_until ? entry.leader : NodeId()});
  }
  return pins;
}

}  // namespace vectron::placement
