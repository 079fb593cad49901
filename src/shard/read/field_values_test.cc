#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>

#include "model/payload/order.h"
#include "model/payload/predicate.h"
#include "model/testing/json_filter.h"
#include "shard/testing/shard_fixture.h"

// Compares facet counts and ordering with results computed directly from the payloads.

namespace vectron::shard {
namespace {

using ::testing::ElementsAre;
using ::testing::Pair;

class FieldValuesTest : public ShardFixture {
 protected:
  FieldValuesTest() { Start(); }

  Point PointWithPayload(uint64_t id, std::string payload) {
    Point point = MakePoint(PointId(id), &random_);
    point.payload = std::move(payload);
    return point;
  }
  std::string RandomValue() {
    switch (random_.Below(8)) {
      case 0:
      case 1:
        return fmt::format("{}", random_.Below(9));
      case 2:
        return fmt::format("{}.5", random_.Below(9));
      case 3:
        return random_.Below(2) == 0 ? "true" : "null";
      case 4:
        return fmt::format("[{},{},\"a\",\"a\"]", random_.Below(3), random_.Below(3));
      case 5:
        return fmt::format(R"("1970-01-01T00:00:00.00000{}Z")", random_.Below(9));
      default:
        return fmt::format(R"("{}")", std::string(1, static_cast<char>('a' + random_.Below(4))));
    }
  }
  void WriteRandomPoint() {
    const uint64_t id = random_.Below(80);
    const auto x = RandomValue();
    ASSERT_TRUE(
        Upsert({PointWithPayload(id, fmt::format(R"({{"x":{},"y":{}}})", x, random_.Below(3)))})
            .ok());
    if (random_.Below(5) == 0) {
      ASSERT_TRUE(Write(DeletePoints{{PointId(random_.Below(80))}}).ok());
    }
  }

  // Calls visit(id, value) for each value at "x" in the points that match the filter.
  template <typename Visit>
  void ForEachValue(const std::string& filter, Visit&& visit) const {
    const Filter parsed = *CompileFilter(JsonFilter(filter));
    PayloadParser parser;
    for (const auto& [id, stored] : model_.points()) {
      if (!*Matches(parsed, {&id, stored.point.payload, {}})) continue;
      std::vector<PayloadValue> values;
      CollectValues(*parser.Parse(stored.point.payload), *PayloadPath::Parse("x"), &values);
      for (const PayloadValue value : values) {
        simdjson::dom::array array;
        if (value.get(array) != simdjson::SUCCESS) {
          visit(id, value);
          continue;
        }
        for (const PayloadValue element : array) visit(id, element);
      }
    }
  }

  std::vector<std::pair<AggregationValue, uint64_t>> ExpectedCounts(
      const std::string& filter) const {
    std::map<AggregationValue, std::set<PointId>> ids_by_value;
    ForEachValue(filter, [&](const PointId& id, PayloadValue value) {
      std::string_view text;
      int64_t integer = 0;
      bool boolean = false;
      if (value.get(text) == simdjson::SUCCESS) ids_by_value[std::string(text)].insert(id);
      if (value.get(integer) == simdjson::SUCCESS) ids_by_value[integer].insert(id);
      if (value.get(boolean) == simdjson::SUCCESS) ids_by_value[boolean].insert(id);
    });
    std::vector<std::pair<AggregationValue, uint64_t>> counts;
    for (const auto& [value, ids] : ids_by_value) counts.emplace_back(value, ids.size());
    std::stable_sort(counts.begin(), counts.end(),
                     [](const auto& a, const auto& b) { return a.second > b.second; });
    return counts;
  }

  using OrderedIds = std::vector<std::pair<double, PointId>>;
  OrderedIds ExpectedOrder(const std::string& filter, const OrderBy& order) const {
    std::set<std::pair<double, PointId>> found;
    const double sign = order.is_descending ? -1 : 1;
    ForEachValue(filter, [&](const PointId& id, PayloadValue value) {
      std::string_view text;
      double number = 0;
      if (value.get(text) == simdjson::SUCCESS) {
        const auto time = ParseTimeUs(text);
        if (!time.has_value()) return;
        number = static_cast<double>(*time);
      } else if (!value.is_number() || value.get(number) != simdjson::SUCCESS) {
        return;
      }
      if (order.start_from.has_value()) {
        const double start = std::visit([](auto v) { return double(v); }, *order.start_from);
        if (sign * number < sign * start) return;
      }
      found.emplace(sign * number, id);
    });
    OrderedIds ordered(found.begin(), found.end());
    for (auto& [value, id] : ordered) value *= sign;
    return ordered;
  }

  Random random_{1};
};

TEST_F(FieldValuesTest, FacetCountsMatchPayloadsUnderWrites) {
  for (int round = 0; round < 200; ++round) {
    WriteRandomPoint();
    // The last filter matches so few points that the shard reads their payloads instead of using
    // the payload index of "x".
    for (const std::string filter :
         {R"()", R"({"must":[{"key":"y","match":{"value":1}}]})", R"({"must":[{"has_id":[7]}]})"}) {
      auto expected = ExpectedCounts(filter);
      const auto all = AggregateIn(*shard_, {.spec = FieldAggregation{*PayloadPath::Parse("x"), 0},
                                             .filter = JsonFilter(filter)});
      ASSERT_TRUE(all.ok()) << all.status();
      ASSERT_EQ(all->counts, expected) << filter;
      ASSERT_EQ(all->point_count, *CountIn(*shard_, JsonFilter(filter)));
      expected.resize(std::min<size_t>(expected.size(), 3));
      const auto top_three = AggregateIn(
          *shard_,
          {.spec = FieldAggregation{*PayloadPath::Parse("x"), 3}, .filter = JsonFilter(filter)});
      ASSERT_EQ(top_three->counts, expected) << filter;
    }
  }
}

TEST_F(FieldValuesTest, FacetFailsIfResponseExceedsSizeLimit) {
  for (uint64_t id = 0; id < 100; ++id) {
    ASSERT_TRUE(Upsert({PointWithPayload(id, fmt::format(R"({{"x":"value {}"}})", id))}).ok());
  }
  AggregationQuery query{.spec = FieldAggregation{*PayloadPath::Parse("x"), 0}};
  ReadLimits limits{.bytes_max = 1'000};
  EXPECT_EQ(ReasonOf(AggregateIn(*shard_, query, limits).status()), Reason::kResponseTooLarge);
  std::get<FieldAggregation>(query.spec).limit = 2;
  EXPECT_THAT(AggregateIn(*shard_, query, limits)->counts,
              ElementsAre(Pair("value 0", 1), Pair("value 1", 1)));
}

TEST_F(FieldValuesTest, OrderedScrollMatchesPayloadsUnderWrites) {
  for (int round = 0; round < 300; ++round) {
    WriteRandomPoint();
    OrderBy order{.path = *PayloadPath::Parse("x"), .is_descending = random_.Below(2) == 0};
    if (random_.Below(2) == 0) order.start_from = static_cast<int64_t>(random_.Below(9));
    if (random_.Below(4) == 0) order.start_from = static_cast<double>(random_.Below(17)) / 2;
    const std::string filter =
        random_.Below(2) == 0 ? "" : R"({"must":[{"key":"y","match":{"value":1}}]})";
    OrderedIds expected = ExpectedOrder(filter, order);
    const uint32_t limit = 1 + static_cast<uint32_t>(random_.Below(100));
    expected.resize(std::min<size_t>(expected.size(), limit));
    const auto page = ScrollIn(
        *shard_, {.limit = limit, .filter = JsonFilter(filter), .order_by = order}, kSelectAll);
    ASSERT_TRUE(page.ok()) << page.status();
    EXPECT_FALSE(page->next.has_value());
    OrderedIds found;
    for (const Record& record : page->records) {
      found.emplace_back(std::visit([](auto v) { return double(v); }, *record.order_value),
                         record.id);
      EXPECT_EQ(record.payload, model_.points().at(record.id).point.payload);
    }
    ASSERT_EQ(found, expected) << filter;
  }
}

TEST_F(FieldValuesTest, LargeIntegersKeepTheirOrder) {
  constexpr int64_t kLarge = (int64_t{1} << 53) + 1;  // not representable as a double
  for (uint64_t id = 0; id < 4; ++id) {
    ASSERT_TRUE(
        Upsert({PointWithPayload(id, fmt::format(R"({{"x":{}}})", kLarge + int64_t(id)))}).ok());
  }
  const OrderBy order{.path = *PayloadPath::Parse("x"), .start_from = kLarge + 1};
  const auto page = ScrollIn(*shard_, {.limit = 2, .order_by = order}, {});
  ASSERT_EQ(page->records.size(), 2u);
  EXPECT_EQ(page->records[0].id, PointId(1));
  EXPECT_EQ(page->records[1].id, PointId(2));
  EXPECT_TRUE(IsOrderedBefore(int64_t{kLarge}, static_cast<double>(kLarge + 1)));
  EXPECT_FALSE(IsOrderedBefore(static_cast<double>(kLarge + 1), int64_t{kLarge}));
  EXPECT_TRUE(IsOrderedBefore(-1e300, std::numeric_limits<int64_t>::min()));
}

TEST_F(FieldValuesTest, SamplesAreRandomAndRepeatable) {
  for (uint64_t id = 0; id < 200; ++id) {
    ASSERT_TRUE(Upsert({PointWithPayload(id, fmt::format(R"({{"x":{}}})", id % 2))}).ok());
  }
  std::map<PointId, int> seen;
  for (uint64_t seed = 0; seed < 200; ++seed) {
    const ScrollQuery query{.limit = 10,
                            .filter = JsonFilter(R"({"must":[{"key":"x","match":{"value":1}}]})"),
                            .sample_seed = seed};
    const auto page = ScrollIn(*shard_, query, {});
    ASSERT_TRUE(page.ok()) << page.status();
    ASSERT_EQ(page->records.size(), 10u);
    const auto repeated = ScrollIn(*shard_, query, {});
    for (size_t i = 0; i < 10; ++i) {
      EXPECT_EQ(repeated->records[i].id, page->records[i].id);
      ++seen[page->records[i].id];
    }
  }
  // Each of the 100 matching points should appear about 20 times.
  EXPECT_EQ(seen.size(), 100u);
  for (const auto& [id, count] : seen) {
    EXPECT_EQ(id.number() % 2, 1u);
    EXPECT_LT(count, 45);
  }
}

}  // namespace
}  // namespace vectron::shard
