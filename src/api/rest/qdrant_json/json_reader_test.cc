#include "api/rest/qdrant_json/json_reader.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <bit>
#include <cmath>
#include <cstdlib>
#include <random>
#include <string>

namespace vectron::api::rest {
namespace {

StatusOr<float> ParseFloat(std::string_view text) {
  JsonReader reader(text);
  float value = 0;
  VECTRON_RETURN_IF_ERROR(reader.ReadFloat(&value));
  VECTRON_RETURN_IF_ERROR(reader.Finish());
  return value;
}

void ExpectSameFloatAsCLibrary(const std::string& text) {
  const StatusOr<float> parsed = ParseFloat(text);
  ASSERT_TRUE(parsed.ok()) << text << ": " << parsed.status();
  ASSERT_EQ(std::bit_cast<uint32_t>(*parsed),
            std::bit_cast<uint32_t>(std::strtof(text.c_str(), nullptr)))
      << text;
}

TEST(JsonReaderTest, FloatsAreRoundedCorrectlyEvenHalfwayBetweenTwo) {
  std::mt19937 random(1);
  for (int i = 0; i < 2'000 && !HasFailure(); ++i) {
    const float value = std::ldexp(std::uniform_real_distribution<float>(-1, 1)(random),
                                   std::uniform_int_distribution(-30, 70)(random));
    const double halfway = (double{value} + std::nextafter(value, INFINITY)) / 2;
    for (int decimals = 0; decimals < 26; ++decimals) {
      ExpectSameFloatAsCLibrary(fmt::format("{:.{}f}", value, decimals));
      ExpectSameFloatAsCLibrary(fmt::format("{:.{}f}", halfway, decimals));
    }
  }
  for (const char* text : {"0", "-0", "-0.0", "1e3", "1.5E-3", "9223372036854775807.5"}) {
    ExpectSameFloatAsCLibrary(text);
  }
}

TEST(JsonReaderTest, NumbersThatJsonForbidsAreRejected) {
  for (const char* text :
       {"", "-", "01", "-01.5", "1.", ".5", "+1", "1.e3", "1e", "1.5.5", "nan"}) {
    EXPECT_FALSE(ParseFloat(text).ok()) << text;
  }
}

}  // namespace
}  // namespace vectron::api::rest
