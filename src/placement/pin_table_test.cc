#include "placement/pin_table.h"

#include <gtest/gtest.h>

namespace vectron::placement {
namespace {

// A pin exempts a shard from rebalancing for kPinDuration after an operator has moved it. It can
// also name the node that should lead the shard, and that preference has its own expiry time.
TEST(PinTableTest, PinOutlivesItsLeaderPreference) {
  const TimePoint start;
  const TimePoint leader_until = start + std::chrono::minutes(1);
  const Pin pin{ShardId(7), NodeId(2)};
  const Pin any_leader{ShardId(7), NodeId()};
  PinTable pins;
  pins.Add(pin, leader_until, start);
  EXPECT_EQ(pins.Active(start), std::vector{pin});
  EXPECT_EQ(pins.Active(leader_until), std::vector{any_leader});
  EXPECT_TRUE(pins.Active(start + PinTable::kPinDuration).empty());
}

TEST(PinTableTest, NewPinReplacesOldOne) {
  const TimePoint start;
  const Pin newer{ShardId(7), NodeId(3)};
  PinTable pins;
  pins.Add({ShardId(7), NodeId(2)}, start, start);
  pins.Add(newer, TimePoint::max(), start + std::chrono::minutes(1));
  EXPECT_EQ(pins.Active(start + PinTable::kPinDuration), std::vector{newer});
}

}  // namespace
}  // namespace vectron::placement
