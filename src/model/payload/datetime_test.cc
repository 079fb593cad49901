#include "model/payload/datetime.h"

#include <gtest/gtest.h>

namespace vectron {
namespace {

constexpr int64_t kMarchFirstUs = 1'709'251'200'000'000;

TEST(DatetimeTest, EquivalentFormatsParseToSameInstant) {
  for (const char* text :
       {"2024-03-01", "2024-3-1", " 2024-03-01 ", "+2024-03-01", "2024-03-01T00:00",
        "2024-03-01T00:00Z", "2024-03-01t00:00:00z", "2024-03-01 00:00:00 UTC",
        "2024-03-01 09:00:00 +0900", "2024-03-01T09:00:00+09", "2024-03-01T05:45+05:45",
        "2024-02-29T20:30:00.000-03:30", "2024-02-29T23:00:00\u221201:00",
        "2024-03-01T00:19:32+00:19:32", "2024-02-29T23:59:60Z"}) {
    EXPECT_EQ(ParseTimeUs(text), kMarchFirstUs) << text;
  }
}

TEST(DatetimeTest, FractionsAreTruncatedToMicroseconds) {
  EXPECT_EQ(ParseTimeUs("2024-03-01T00:00:00.5Z"), kMarchFirstUs + 500'000);
  EXPECT_EQ(ParseTimeUs("2024-03-01T00:00:00.000001999999999999999999Z"), kMarchFirstUs + 1);
  EXPECT_EQ(ParseTimeUs("1969-12-31T23:59:59.9999995Z"), -1);
  EXPECT_EQ(ParseTimeUs("9999-12-31T23:59:59.999999Z"), 253'402'300'799'999'999);
}

TEST(DatetimeTest, RejectsOtherStrings) {
  for (const char* text :
       {"", "2024", "1-2-3", "2023-02-29", "2024-13-01", "2024-00-10", "2024-03-01T", "2024-03-011",
        "2024-03-01T24:00", "2024-03-01T00:60", "2024-03-01T00:00:61", "2024-03-01T00:00:00.Z",
        "2024-03-01T00:00+9", "2024-03-01T00:00+09:", "2024-03-01T00:00+24", "2024-03-01 00:00 CET",
        "2024-03-01 release", "+999999-01-01"}) {
    EXPECT_EQ(ParseTimeUs(text), std::nullopt) << text;
  }
}

}  // namespace
}  // namespace vectron
