#include "model/select.h"

#include <gtest/gtest.h>

#include "model/payload/edit.h"

namespace vectron {
namespace {

constexpr std::string_view kSelectPayload = R"({"a":[1,{"x":2,"y":3},[4,5]],"b":{"x":6},"c":7})";

TEST(SelectTest, ProjectionDropsUnselectedFields) {
  const PayloadPath a = *PayloadPath::Parse("a");
  const PayloadPath c = *PayloadPath::Parse("c");
  EXPECT_EQ(*ProjectPayload(kSelectPayload, SelectPaths({c})), R"({"c":7})");
  EXPECT_EQ(*ProjectPayload(kSelectPayload, {.payload = true, .payload_exclude = {a, c}}),
            R"({"b":{"x":6}})");
  EXPECT_EQ(*ProjectPayload(kSelectPayload, SelectPaths({})), "");
}

// Applying a selection must give the same result on the full payload as on a payload that was first
// projected to the union of that selection and any other.
TEST(SelectTest, UnionKeepsEverythingThatASelectionNeeds) {
  std::vector<PayloadPath> paths;
  std::vector<Select> others = {{}, {.payload = true}};
  for (const char* text : {"a", "a[]", "a[1]", "a[1].x", "a[].y", "a[2][1]", "b.x", "c.d", "e"}) {
    paths.push_back(*PayloadPath::Parse(text));
    others.push_back(SelectPaths({paths.back()}));
    others.push_back({.payload = true, .payload_exclude = {paths.back()}});
  }
  for (const PayloadPath& path : paths) {
    SCOPED_TRACE(path.ToString());
    const std::vector<PayloadPath> single_path = {path};
    for (const Select& other : others) {
      const Select including = UnionOf(other, SelectPaths(single_path));
      EXPECT_EQ(*SelectFromPayload(*ProjectPayload(kSelectPayload, including), single_path),
                *SelectFromPayload(kSelectPayload, single_path));
      const Select excluding = UnionOf(other, {.payload = true, .payload_exclude = single_path});
      EXPECT_EQ(*RemoveFromPayload(*ProjectPayload(kSelectPayload, excluding), single_path),
                *RemoveFromPayload(kSelectPayload, single_path));
    }
  }
}

}  // namespace
}  // namespace vectron
