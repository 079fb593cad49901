#include "cli/json_output.h"

#include <gtest/gtest.h>

namespace vectron::cli {
namespace {

TEST(JsonOutputTest, IndentsStructureAndLeavesStringsAlone) {
  JsonOutput json;
  json.Key("text").Value(R"({"a": [1,2]}\)").Key("empty").Begin('[').End(']');
  json.Key("rows").Begin('[').Begin('{').Key("id").Value(7).End('}').End(']');
  EXPECT_EQ(json.Finish(), R"({
  "text": "{\"a\": [1,2]}\\",
  "empty": [],
  "rows": [
    {
      "id": 7
    }
  ]
}
)");
}

}  // namespace
}  // namespace vectron::cli
