#include "shard/fields/ordered_values.h"

#include <gtest/gtest.h>

#include <set>

#include "base/random.h"

namespace vectron::shard {
namespace {

using ValueAndVersion = std::pair<int64_t, uint32_t>;

void ExpectMatchesModel(const OrderedValues<int64_t>& values,
                        const std::set<ValueAndVersion>& model, int64_t low, int64_t high) {
  ASSERT_EQ(values.size(), model.size());
  std::vector<ValueAndVersion> seen;
  const auto visit = [&](int64_t value, uint32_t version) {
    seen.emplace_back(value, version);
    return true;
  };
  const auto first = model.lower_bound({low, 0});
  const auto end = model.lower_bound({high + 1, 0});
  values.Ascend(low, visit);
  EXPECT_TRUE(std::equal(seen.begin(), seen.end(), first, model.end()));
  seen.clear();
  values.Descend(high, visit);
  EXPECT_TRUE(std::equal(seen.rbegin(), seen.rend(), model.begin(), end));

  ::Roaring expected;
  for (auto it = first; it != end; ++it) expected.add(it->second);
  ::Roaring found;
  values.AddRange(
      low, high, [&](int64_t value) { return low <= value && value <= high; }, [] { return true; },
      &found);
  EXPECT_TRUE(found == expected);
}

TEST(OrderedValues, MatchesStdSetForAnyInsertionOrder) {
  Random random(1);
  // Each value is trend * step plus random noise below `spread`. The trend makes the insertion
  // order random (0), roughly ascending (1) or roughly descending (-1).
  for (const int64_t trend : {0, 1, -1}) {
    for (const uint64_t spread : {1, 5, 100'000}) {
      OrderedValues<int64_t> values;
      std::set<ValueAndVersion> model;
      const auto random_value = [&](uint64_t step) {
        return trend * static_cast<int64_t>(step) + static_cast<int64_t>(random.Below(spread));
      };
      for (uint32_t step = 1; step < 6'000; ++step) {
        const ValueAndVersion pair(random_value(step), random.Below(3'000));
        values.Insert(pair.first, pair.second);
        model.insert(pair);
        if (step % 97 != 1) continue;
        const int64_t a = random_value(random.Below(step));
        const int64_t b = random_value(random.Below(step));
        ExpectMatchesModel(values, model, std::min(a, b), std::max(a, b));
      }
    }
  }
}

}  // namespace
}  // namespace vectron::shard
