#include "cli/table.h"

#include <gtest/gtest.h>

namespace vectron::cli {
namespace {

TEST(TableTest, AlignsColumnsByDisplayWidth) {
  Table table({"NAME", "POINTS"});
  table.Add({"k\xc3\xa4se", "12"});
  table.Add({"\xe6\x9d\xb1\xe4\xba\xac", "7"});  // two double-width characters
  EXPECT_EQ(table.Render(),
            "NAME  POINTS\n"
            "k\xc3\xa4se      12\n"
            "\xe6\x9d\xb1\xe4\xba\xac       7\n");
}

}  // namespace
}  // namespace vectron::cli
