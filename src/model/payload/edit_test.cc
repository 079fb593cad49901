#include "model/payload/edit.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <ctime>
#include <string>
#include <vector>

#include "base/budget.h"

namespace vectron {
namespace {

std::string Merge(std::string_view payload, std::string_view path,
                  std::string_view patch = R"({"x":1,"y":null})") {
  const auto merged = MergeIntoPayload(payload, *PayloadPath::Parse(path), patch, 1'000);
  EXPECT_TRUE(merged.ok()) << merged.status();
  EXPECT_TRUE(ValidateJsonObject(merged.value_or(""), {}).ok()) << *merged;
  return merged.value_or("");
}

TEST(PayloadEditTest, UnmatchedPathStepsUseNoMemory) {
  const auto remove = [](size_t path_count, size_t step_count) {
    std::vector<PayloadPath> paths(path_count);
    for (size_t i = 0; i < path_count; ++i) {
      paths[i].steps.assign(step_count, {.key = fmt::format("k{}", i)});
    }
    Budget budget({.memory_bytes_max = 1 << 20});
    return RunWithBudget(&budget, [&] { return RemoveFromPayload(R"({"k0":{"k0":1}})", paths); });
  };
  EXPECT_EQ(remove(100, 2).value(), R"({"k0":{}})");
  EXPECT_EQ(remove(100, 500).value(), R"({"k0":{"k0":1}})");
  EXPECT_EQ(ReasonOf(remove(20'000, 2).status()), Reason::kLimitExceeded);
}

TEST(PayloadEditTest, MergesIntoObjectAtPath) {
  EXPECT_EQ(Merge(R"({"a": {"b" : {"y":2, "z":3}}, "c":4})", "a.b"),
            R"({"a": {"b" : {"z":3,"x":1}}, "c":4})");
  EXPECT_EQ(Merge(R"({"a":[0,{"y":2}]})", "a[1]"), R"({"a":[0,{"x":1}]})");
  EXPECT_EQ(Merge(R"({"\u0061":{}})", "a"), R"({"\u0061":{"x":1}})");
}

TEST(PayloadEditTest, CreatesMissingObjectsAndReplacesOtherTypes) {
  EXPECT_EQ(Merge("", "a"), R"({"a":{"x":1}})");
  EXPECT_EQ(Merge("{ }", "a.b"), R"({ "a":{"b":{"x":1}}})");
  EXPECT_EQ(Merge(R"({"c":1})", R"(a."b c")"), R"({"c":1,"a":{"b c":{"x":1}}})");
  EXPECT_EQ(Merge(R"({"a":{"c":1 }})", "a.b"), R"({"a":{"c":1 ,"b":{"x":1}}})");
  EXPECT_EQ(Merge(R"({"a":null})", "a.b"), R"({"a":{"b":{"x":1}}})");
  EXPECT_EQ(Merge(R"({"a":[1]})", "a"), R"({"a":{"x":1}})");
  EXPECT_EQ(Merge(R"({"a":{}})", "a[0].b"), R"({"a":[]})");
  EXPECT_EQ(Merge("{}", "a.b[0]"), R"({"a":{"b":[]}})");
}

TEST(PayloadEditTest, NeverExtendsArrays) {
  EXPECT_EQ(Merge(R"({"a":[{}]})", "a[1]"), R"({"a":[{}]})");
  EXPECT_EQ(Merge(R"({"a":[]})", "a[0].b"), R"({"a":[]})");
}

TEST(PayloadEditTest, MergesIntoLastDuplicateKey) {
  EXPECT_EQ(Merge(R"({"a":{"b":1},"a":{"b":{}},"c":0})", "a.b"),
            R"({"a":{"b":1},"a":{"b":{"x":1}},"c":0})");
  EXPECT_EQ(Merge(R"({"a":{"b":1},"a":{}})", "a.b"), R"({"a":{"b":1},"a":{"b":{"x":1}}})");
  EXPECT_EQ(Merge(R"({"a":[{}],"a":[]})", "a[0]"), R"({"a":[{}],"a":[]})");
}

TEST(PayloadEditTest, MergesIntoEveryArrayElement) {
  EXPECT_EQ(Merge(R"({"a":[{"b":{"y":0}}, {"c":1}, 2],"d":3})", "a[].b"),
            R"({"a":[{"b":{"x":1}},{"c":1,"b":{"x":1}},{"b":{"x":1}}],"d":3})");
  EXPECT_EQ(Merge(R"({"a":[[{}],[{"z":0},1]]})", "a[][]"),
            R"({"a":[[{"x":1}],[{"z":0,"x":1},{"x":1}]]})");
  EXPECT_EQ(Merge(R"({"a":[{"b":[{},{}]},{"b":[{}]}]})", "a[].b[1]"),
            R"({"a":[{"b":[{},{"x":1}]},{"b":[{}]}]})");
  EXPECT_EQ(Merge(R"({"a":{"c":1}})", "a[].b"), R"({"a":[]})");
  EXPECT_EQ(Merge("{}", "a.b[].c"), R"({"a":{"b":[]}})");
}

TEST(PayloadEditTest, LimitsSizeOfMergeIntoEveryElement) {
  for (const std::string& patch : {R"({"x":")" + std::string(600, 'x') + "\"}",
                                   R"({"x":null,"y)" + std::string(600, 'x') + "\":null}"}) {
    const auto merge = [&](size_t bytes_max) {
      return MergeIntoPayload(R"({"a":[0,1,{}]})", *PayloadPath::Parse("a[]"), patch, bytes_max)
          .status();
    };
    EXPECT_EQ(ReasonOf(merge(1'000)), Reason::kLimitExceeded);
    EXPECT_TRUE(merge(2'000).ok());
  }
}

std::vector<PayloadPath> ParsePaths(const std::vector<std::string>& texts) {
  std::vector<PayloadPath> paths;
  for (const std::string& text : texts) paths.push_back(*PayloadPath::Parse(text));
  return paths;
}

constexpr std::string_view kCountry =
    R"({"name": "Germany", "cities": [{"name":"Berlin","size":3.70,"sights":["gate","dome"]}, )"
    R"({"name":"Munich"}, 7], "a.b": {"c": 1}, "d" : null})";

TEST(PayloadEditTest, RemovesValuesAtPaths) {
  const auto remove = [](const std::vector<std::string>& paths,
                         std::string_view payload = kCountry) {
    return *RemoveFromPayload(payload, ParsePaths(paths));
  };
  EXPECT_EQ(
      remove({"cities[].name", "d", "\"a.b\".c", "nothing.there"}),
      R"({"name": "Germany","cities": [{"size":3.70,"sights":["gate","dome"]},{},7],"a.b": {}})");
  EXPECT_EQ(remove({"cities"}), R"({"name": "Germany","a.b": {"c": 1},"d" : null})");
  EXPECT_EQ(
      remove({"a[]", "b[0]", "c[1].d"}, R"({"a":[1,2],"b":[1,2],"c":[{"d":1},{"d":2,"e":3}]})"),
      R"({"a":[],"b":[1,2],"c":[{"d":1},{"e":3}]})");
  EXPECT_EQ(remove({"a.b"}, R"({"a":{"b":1},"\u0061":{"b":2,"c":3}})"),
            R"({"a":{},"\u0061":{"c":3}})");
  EXPECT_EQ(remove({"a"}, ""), "{}");
}

TEST(PayloadEditTest, SelectsValuesAtPaths) {
  const auto select = [](const std::vector<std::string>& paths,
                         std::string_view payload = kCountry) {
    return *SelectFromPayload(payload, ParsePaths(paths));
  };
  EXPECT_EQ(select({"cities[].name", "d", "\"a.b\""}),
            R"({"cities": [{"name":"Berlin"},{"name":"Munich"},7],"a.b": {"c": 1},"d" : null})");
  EXPECT_EQ(select({"cities.name", "name.first"}), R"({"name": "Germany","cities": []})");
  EXPECT_EQ(select({"a[1]"}, R"({"a":[1,2,3]})"), R"({"a":[2]})");
  EXPECT_EQ(select({"a", "a.b"}, R"({"a":{"b":1,"c":2}})"), R"({"a":{"b":1,"c":2}})");
  EXPECT_EQ(select({"x"}), "{}");
  EXPECT_EQ(select({"a[].b", "a[1].c", "a[1]"}, R"({"a":[{"b":1,"c":2},{"b":3,"d":4},{"c":5}]})"),
            R"({"a":[{"b":1},{"b":3,"d":4},{}]})");
}

// Payload edits must be fast, because they run on the thread that applies a shard's Raft log.
TEST(PayloadEditTest, DoesNotCompareEveryMemberWithEveryPath) {
  std::string payload = "{";
  for (int i = 0; i < 100'000; ++i) payload += fmt::format("\"k{}\":0,", i);
  payload += "\"x7\":{\"y\":1}}";
  const auto cpu_time = [&](int path_count) {
    std::vector<std::string> paths;
    for (int i = 0; i < path_count; ++i) paths.push_back(fmt::format("x{}.y", i));
    const std::vector<PayloadPath> parsed = ParsePaths(paths);
    const std::clock_t begin = std::clock();
    EXPECT_TRUE(RemoveFromPayload(payload, parsed)->ends_with("\"x7\":{}}"));
    EXPECT_EQ(*SelectFromPayload(payload, parsed), R"({"x7":{"y":1}})");
    return std::clock() - begin;
  };
  EXPECT_LT(cpu_time(10'000), 30 * cpu_time(10));
}

}  // namespace
}  // namespace vectron
