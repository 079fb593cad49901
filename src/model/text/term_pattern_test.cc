#include "model/text/term_pattern.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

namespace vectron {
namespace {

using Dictionary = std::set<std::string, std::less<>>;

std::vector<std::string> FindIn(const Dictionary& terms, const TermPattern& pattern,
                                size_t* seek_count) {
  return FindTerms(pattern, [&](std::string_view from) -> std::optional<std::string_view> {
    ++*seek_count;
    const auto found = terms.lower_bound(from);
    return found == terms.end() ? std::nullopt : std::optional<std::string_view>(*found);
  });
}

// All words of up to `length` of the letters.
void AddWords(const std::string& prefix, int length, Dictionary* terms) {
  for (const char* letter : {"a", "b", "c", "d", "é", "я"}) {
    terms->insert(prefix + letter);
    if (length > 1) AddWords(prefix + letter, length - 1, terms);
  }
}

TEST(TermPatternTest, CountsEditsOfCharacters) {
  const TermPattern pattern{"follower", 2};
  EXPECT_EQ(MatchTerm(pattern, "follower"), 0);
  for (const char* term : {"folower", "followers", "föllower", "follwoer", "ollower", "ofllower"}) {
    EXPECT_EQ(MatchTerm(pattern, term), 1) << term;
  }
  EXPECT_EQ(MatchTerm(pattern, "flower"), 2);
  EXPECT_EQ(MatchTerm(pattern, "hollowed"), std::nullopt);
  EXPECT_EQ(MatchTerm(pattern, "fowl"), std::nullopt);
}

TEST(TermPatternTest, SkipsMostTermsButNoMatch) {
  Dictionary terms;
  AddWords("", 5, &terms);
  for (const TermPattern& pattern : std::vector<TermPattern>{
           {"abéd", 1}, {"яaяb", 2}, {"dcbax", 2}, {"xabc", 1}, {"cé", 0}, {"x", 0}}) {
    std::vector<std::string> expected;
    for (const std::string& term : terms) {
      if (MatchTerm(pattern, term).has_value()) expected.push_back(term);
    }
    size_t seek_count = 0;
    EXPECT_EQ(FindIn(terms, pattern, &seek_count), expected) << pattern.text;
    EXPECT_LT(seek_count, terms.size() / 5) << pattern.text;
  }
  size_t seek_count = 0;
  EXPECT_EQ(FindIn(terms, {"a", 0}, &seek_count).size(), kPatternMatchesMax);
}

}  // namespace
}  // namespace vectron
