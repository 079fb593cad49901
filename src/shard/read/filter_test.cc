#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <iterator>
#include <set>

#include "base/budget.h"
#include "base/runtime.h"
#include "model/payload/filter_index_options.h"
#include "model/testing/json_filter.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

// Compares filter results from the payload indexes with direct evaluation on each payload.
class FilteredShardTest : public ShardFixture {
 protected:
  FilteredShardTest() { Start(); }

  std::string RandomValue() {
    switch (random_.Below(8)) {
      case 0:
        return fmt::format("{}", random_.Below(5));
      case 1:
        return fmt::format("{}.5", random_.Below(5));
      case 2:
        return random_.Below(2) == 0 ? "true" : "null";
      case 3:
        return fmt::format("[{},{}]", random_.Below(3), R"("b c")");
      case 4:
        return random_.Below(2) == 0 ? R"([])" : R"("C, b b")";
      case 5:
        return RandomLocation();
      default:
        return fmt::format(R"("{}")", std::string(1, static_cast<char>('a' + random_.Below(4))));
    }
  }
  // Includes points near the poles and the antimeridian, and some invalid coordinates.
  std::string RandomLocation() {
    constexpr double kLats[] = {-90, -89.5, 0, 1, 52.5, 89.9, 90, 1'000};
    constexpr double kLons[] = {-180, -179.9, -1, 0, 2, 179.95, 180, -1'000};
    return fmt::format(R"({{"lat":{},"lon":{}}})", kLats[random_.Below(std::size(kLats))],
                       kLons[random_.Below(std::size(kLons))]);
  }
  std::string RandomArea() {
    constexpr double kLats[] = {-89.8, 0, 52, 89.9};
    constexpr double kLons[] = {-179.95, -60, 1, 180};
    const double lat = kLats[random_.Below(std::size(kLats))];
    const double lon = kLons[random_.Below(std::size(kLons))];
    switch (random_.Below(3)) {
      case 0:
        return fmt::format(R"("geo_radius":{{"center":{{"lat":{},"lon":{}}},"radius":{}}})", lat,
                           lon, std::pow(10, static_cast<double>(random_.Below(8))));
      case 1:
        return fmt::format(
            R"("geo_bounding_box":{{"top_left":{{"lat":{},"lon":{}}},"bottom_right":{{"lat":{},"lon":{}}}}})",
            lat, lon, kLats[random_.Below(std::size(kLats))],
            kLons[random_.Below(std::size(kLons))]);
      default:
        return fmt::format(
            R"("geo_polygon":{{"exterior":{{"points":[{{"lat":{0},"lon":{1}}},{{"lat":-50,"lon":{1}}},{{"lat":-50,"lon":170}},{{"lat":{0},"lon":{1}}}]}}}})",
            lat, lon);
    }
  }
  std::string RandomPayload() {
    std::string out = "{";
    for (const char* key : {"x", "y", "z"}) {
      if (random_.Below(4) == 0) continue;
      out += fmt::format(R"({}"{}":{})", out == "{" ? "" : ",", key, RandomValue());
    }
    if (out != "{") {
      out += fmt::format(R"(,"n":[{{"x":{},"y":{}}},{{"x":{}}},{}])", RandomValue(), RandomValue(),
                         RandomValue(), RandomValue());
    }
    return out + "}";
  }
  std::string RandomPredicate() {
    constexpr const char* kPredicates[] = {R"("match":{"value":"a"})",
                                           R"("match":{"value":2})",
                                           R"("match":{"any":["a","b"]})",
                                           R"("match":{"except":["a",1]})",
                                           R"("match":{"text":"c"})",
                                           R"("match":{"text":"C b"})",
                                           R"("match":{"text_any":"a c"})",
                                           R"("match":{"phrase":"b c"})",
                                           R"("match":{"phrase":"c b"})",
                                           R"("match":{"value":true})",
                                           R"("range":{"gte":1,"lt":3.5})",
                                           R"("range":{"gt":2})",
                                           R"("is_empty":true)",
                                           R"("is_null":true)",
                                           R"("is_null":false)",
                                           R"("values_count":{"gte":2})",
                                           R"("values_count":{"lt":2})",
                                           R"("values_count":{"gt":0,"lte":1})"};
    if (random_.Below(8) == 0) return RandomArea();
    return kPredicates[random_.Below(std::size(kPredicates))];
  }
  std::string RandomCondition(int depth) {
    if (depth > 0 && random_.Below(3) == 0) return RandomFilter(depth - 1);
    if (random_.Below(10) == 0) return fmt::format(R"({{"has_id":[{}]}})", random_.Below(60));
    if (random_.Below(10) == 0) {
      return fmt::format(R"({{"slice":{{"total":3,"index":{}}}}})", random_.Below(3));
    }
    if (random_.Below(10) == 0) {
      const auto& vectors = options_.descriptor.vectors;
      return fmt::format(R"({{"has_vector":"{}"}})", vectors[random_.Below(vectors.size())].name);
    }
    if (random_.Below(8) == 0) {
      return fmt::format(
          R"({{"nested":{{"key":"n","filter":{{"must":{{"key":"x",{}}},"must_not":{{"key":"y",{}}}}}}}}})",
          RandomPredicate(), RandomPredicate());
    }
    const char* keys[] = {"x", "y", "z"};
    return fmt::format(R"({{"key":"{}",{}}})", keys[random_.Below(3)], RandomPredicate());
  }
  std::string RandomFilter(int depth) {
    std::string out;
    for (const char* clause : {"must", "must_not", "should"}) {
      if (random_.Below(2) == 0) continue;
      out += fmt::format(R"({}"{}":[{},{}])", out.empty() ? "" : ",", clause,
                         RandomCondition(depth), RandomCondition(depth));
    }
    if (random_.Below(4) == 0) {
      out += fmt::format(R"({}"min_should":{{"conditions":[{},{},{}],"min_count":2}})",
                         out.empty() ? "" : ",", RandomCondition(depth), RandomCondition(depth),
                         RandomCondition(depth));
    }
    return "{" + out + "}";
  }

  std::set<PointId> IdsFromModel(const FilterRef& filter) const {
    const Filter parsed = *CompileFilter(filter);
    std::set<PointId> ids;
    for (const auto& [id, stored] : model_.points()) {
      FilterInput filter_input{&id, stored.point.payload, {}};
      for (const NamedVector& vector : stored.point.vectors) {
        filter_input.vector_names.push_back(vector.name);
      }
      if (*Matches(parsed, filter_input)) ids.insert(id);
    }
    return ids;
  }
  std::set<PointId> IdsFromScroll(const FilterRef& filter) const {
    std::set<PointId> ids;
    ScrollQuery query{.limit = 7, .filter = filter};
    for (;;) {
      const auto page = ScrollIn(*shard_, query, {});
      EXPECT_TRUE(page.ok()) << page.status();
      if (!page.ok()) return ids;
      for (const Record& record : page->records) EXPECT_TRUE(ids.insert(record.id).second);
      if (!page->next.has_value()) return ids;
      query.from = page->next;
    }
  }
  std::set<PointId> IdsFromSearch(const FilterRef& filter) const {
    SearchQuery query{.k = 1'000, .filter = filter};
    query.params.set_exact(true);
    query.vector.assign(options_.descriptor.vectors[0].dimension, 0.25f);
    const auto hits = SearchIn(*shard_, query, {});
    EXPECT_TRUE(hits.ok()) << hits.status();
    std::set<PointId> ids;
    for (const ScoredRecord& hit : *hits) ids.insert(hit.record.id);
    return ids;
  }

  Random random_{1};
};

TEST_F(FilteredShardTest, IndexedFiltersMatchDirectEvaluationUnderWrites) {
  for (int round = 0; round < 150; ++round) {
    Point point = MakePoint(PointId(random_.Below(60)), &random_);
    point.payload = RandomPayload();
    ASSERT_TRUE(Upsert({point}).ok());
    if (random_.Below(4) == 0) {
      ASSERT_TRUE(Write(OverwritePayload{{point.id}, RandomPayload()}).ok());
    }
    if (random_.Below(5) == 0) {
      ASSERT_TRUE(Write(DeletePoints{{PointId(random_.Below(60))}}).ok());
    }
    if (round % 40 == 10) Restart();
    if (round % 40 == 30) {
      MakeDurable();
      Kill();
      Start();
    }
    if (round == 75) {
      const PayloadIndex keyword{.type = PayloadType::kKeyword};
      Declare({.payload = {{"x", keyword}, {"y", keyword}, {"z", keyword}}});
    }
    const std::string json = RandomFilter(2);
    FilterRef filter = JsonFilter(json);
    // Give "x" and "y" a text index. The analyzer options of "y" vary between rounds.
    PayloadIndex text{.type = PayloadType::kText, .text = {.phrase_matching = true}};
    PayloadSchema schema = {{"x", text}};
    text.text.max_token_len = 1 + random_.Below(6);
    schema["y"] = text;
    AddIndexOptions(schema, &filter);
    const std::set<PointId> expected = IdsFromModel(filter);
    ASSERT_EQ(IdsFromScroll(filter), expected) << json;
    ASSERT_EQ(*CountIn(*shard_, filter), expected.size()) << json;
    std::set<PointId> with_vector = expected;
    std::erase_if(with_vector, [this](const PointId& id) {
      const std::vector<NamedVector>& vectors = model_.points().at(id).point.vectors;
      return std::none_of(vectors.begin(), vectors.end(),
                          [](const NamedVector& vector) { return vector.name.empty(); });
    });
    ASSERT_EQ(IdsFromSearch(filter), with_vector) << json;
  }
}

// A tenant never sees another tenant's points, even while points are being reassigned.
TEST_F(FilteredShardTest, TenantFilterIsolatesPointsUnderConcurrentWrites) {
  const auto make_point = [&](uint64_t id, uint64_t tenant) {
    Point point = MakePoint(PointId(id), &random_);
    point.payload = fmt::format(R"({{"tenant":{}}})", tenant);
    return point;
  };
  constexpr uint64_t kPoints = 200;
  for (uint64_t id = 0; id < kPoints; ++id) ASSERT_TRUE(Upsert({make_point(id, id % 2)}).ok());
  std::atomic<bool> stop{false};
  std::atomic<int> searches{0};
  Thread reader("reader", ThreadPriority::kNormal, [&] {
    SearchQuery query{.k = 20,
                      .filter = JsonFilter(R"({"must":[{"key":"tenant","match":{"value":1}}]})")};
    query.vector.assign(options_.descriptor.vectors[0].dimension, 0.25f);
    while (!stop) {
      const auto hits = SearchIn(*shard_, query, {.payload = true});
      ASSERT_TRUE(hits.ok()) << hits.status();
      // Points with ids from 100 on never change tenants, so tenant 1 always has at least k points.
      ASSERT_EQ(hits->size(), 20u);
      for (const ScoredRecord& hit : *hits) ASSERT_EQ(hit.record.payload, R"({"tenant":1})");
      ++searches;
    }
  });
  while (searches < 300) {
    const uint64_t id = random_.Below(kPoints);
    ASSERT_TRUE(Upsert({make_point(id, id < 100 ? random_.Below(2) : id % 2)}).ok());
  }
  stop = true;
  reader.Join();
}

TEST_F(FilteredShardTest, IndexesAreBuiltDuringConcurrentWrites) {
  const auto make_point = [&](uint64_t id) {
    Point point = MakePoint(PointId(id), &random_);
    const uint64_t value = random_.Below(3);
    point.payload = R"({"all":0)";
    for (int field = 0; field < 20; ++field) {
      point.payload += fmt::format(R"(,"f{}":{})", field, value);
    }
    point.payload += "}";
    return point;
  };
  constexpr uint64_t kPoints = 500;
  std::vector<Point> initial_points;
  for (uint64_t id = 0; id < kPoints; ++id) initial_points.push_back(make_point(id));
  ASSERT_TRUE(Upsert(initial_points).ok());
  std::atomic<bool> stop{false};
  Thread reader("reader", ThreadPriority::kNormal, [&] {
    for (int field = 0; field < 20; ++field) {
      // The field's value is always 0, 1 or 2, so every point must match.
      const auto all = CountIn(
          *shard_,
          JsonFilter(fmt::format(R"({{"must":{{"key":"f{}","range":{{"gte":0}}}}}})", field)));
      ASSERT_TRUE(all.ok()) << all.status();
      ASSERT_EQ(*all, kPoints) << field;
    }
    stop = true;
  });
  while (!stop) ASSERT_TRUE(Upsert({make_point(random_.Below(kPoints))}).ok());
  reader.Join();
  for (int field = 0; field < 20; ++field) {
    const FilterRef filter =
        JsonFilter(fmt::format(R"({{"must":{{"key":"f{}","match":{{"value":1}}}}}})", field));
    ASSERT_EQ(*CountIn(*shard_, filter), IdsFromModel(filter).size()) << field;
  }
}

TEST_F(FilteredShardTest, InvalidOrExpiredFilteredReadIsRejected) {
  EXPECT_EQ(ReasonOf(CountIn(*shard_, NonEmptyFieldFilter("a..b")).status()),
            Reason::kInvalidArgument);
  const FilterRef filter = JsonFilter(R"({"must":[{"key":"a","is_null":true}]})");
  Budget expired({.clock = &SystemRuntime(), .deadline = SystemRuntime().Now()});
  const BudgetScope scope(&expired);
  ASSERT_TRUE(Upsert({MakePoint(PointId(1), &random_)}).ok());
  EXPECT_EQ(ReasonOf(CountIn(*shard_, filter).status()), Reason::kDeadlineExceeded);
}

}  // namespace
}  // namespace vectron::shard
