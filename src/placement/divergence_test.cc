#include "placement/divergence.h"

#include <gtest/gtest.h>

#include <string>
#include <string_view>

#include "placement/testing/reported_shard.h"

namespace vectron::placement {
namespace {

// Each character describes a copy. A letter is its hash at index 7, '!' is hash 'a' with a failed
// verification, '<' is a copy at an earlier index, and '-' one that is down. Returns the numbers of
// the outvoted copies, or "?" if the shard is undecided.
std::string VerdictOn(std::string_view voters, std::string_view read_replicas = "") {
  testing::ReportedShard shard(std::vector(voters.size(), cluster::ReplicaState::kMember),
                               read_replicas.size());
  uint64_t number = 0;
  for (const char copy : std::string(voters) + std::string(read_replicas)) {
    cluster::ReplicaReport report;
    report.hashes = {{LogIndex(copy == '<' ? 6 : 7), uint64_t(copy == '!' ? 'a' : copy)}};
    report.has_failed_verification = copy == '!';
    ++number;
    if (copy != '-') shard.Report(number, report);
  }
  const Divergence divergence = FindDivergence(shard.View());
  std::string verdict = divergence.Advice().empty() ? "" : "?";
  for (const auto& [node, replicas] : divergence.outvoted) verdict += std::to_string(node.value());
  return verdict;
}

TEST(DivergenceTest, OnlyHashesOfTheSameIndexAreCompared) {
  EXPECT_EQ(VerdictOn("aaa", "a"), "");
  EXPECT_EQ(VerdictOn("aa<", "<"), "");
}

TEST(DivergenceTest, MajorityOfTheVotersOutvotesTheOtherCopies) {
  EXPECT_EQ(VerdictOn("baa"), "1");
  EXPECT_EQ(VerdictOn("aa-", "b"), "4");
  EXPECT_EQ(VerdictOn("abaca"), "24");
  EXPECT_EQ(VerdictOn("a", "b"), "2");
  EXPECT_EQ(VerdictOn("a!a"), "2");
}

TEST(DivergenceTest, NoCopyIsOutvotedWithoutAMajority) {
  EXPECT_EQ(VerdictOn("ab"), "?");
  EXPECT_EQ(VerdictOn("abc"), "?");
  EXPECT_EQ(VerdictOn("ab-", "aa"), "?");
  EXPECT_EQ(VerdictOn("a", "bb"), "?");
  EXPECT_EQ(VerdictOn("!", "b"), "?");
  EXPECT_EQ(VerdictOn("!!a"), "?");
}

}  // namespace
}  // namespace vectron::placement
