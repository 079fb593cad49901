#include "worker/recall_tuner.h"

#include <gtest/gtest.h>

#include <cmath>

#include "base/random.h"

namespace vectron::worker {
namespace {

class RecallTunerTest : public ::testing::Test {
 protected:
  // Each of a search's ten hits is missed with the probability `hardness` / ef.
  void Teach(RecallTuner::Search search, double hardness, int count) {
    for (int i = 0; i < count; ++i) {
      search.query_hash = random_.Next();
      RecallTuner::Curve recalls{};
      for (int hit = 0; hit < 10; ++hit) {
        const double needed_ef = hardness / (1 - random_.Uniform());
        for (size_t rung = 0; rung < recalls.size(); ++rung)
          recalls[rung] += RecallTuner::EfOfRung(rung) >= needed_ef ? 0.1 : 0;
      }
      tuner_.Record(search, recalls);
    }
  }
  uint32_t Ef(const RecallTuner::Search& search, double target = 0.95) {
    return tuner_.Advise(search, target).ef;
  }

  Random random_{1};
  RecallTuner tuner_;
  RecallTuner::Search search_{ShardId(1), "", ClientId(1), "", 10, 0, {false, 1'000, 1'000, 1'000}};
};

TEST_F(RecallTunerTest, ReachesEachTargetAtLittleMoreThanTheNeededEffort) {
  Teach(search_, 2, 400);
  for (const double target : {0.9, 0.95, 0.99}) {
    EXPECT_GE(1 - 2.0 / Ef(search_, target), target - 0.01);
    EXPECT_LE(Ef(search_, target), 1.5 * 2 / (1 - target));
  }
  EXPECT_FALSE(tuner_.Advise(search_, 0.9).is_learning);
}

TEST_F(RecallTunerTest, FewOrRepeatedSamplesDoNotLowerTheEffort) {
  const uint32_t starting_ef = Ef(search_);
  Teach(search_, 0.01, 20);
  RecallTuner::Curve perfect;
  perfect.fill(1);
  for (int i = 0; i < 100; ++i) tuner_.Record(search_, perfect);
  EXPECT_EQ(Ef(search_), starting_ef);
}

TEST_F(RecallTunerTest, EasySearchesOfOthersChangeNothing) {
  Teach(search_, 20, 400);
  const uint32_t ef = Ef(search_);
  std::vector<RecallTuner::Search> others(4, search_);
  others[0].client = ClientId(2);
  others[1].tenant = "other";
  others[2].k = 1;
  others[3].facts.matching_count = 10;
  for (const RecallTuner::Search& other : others) {
    Teach(other, 0.1, 400);
    EXPECT_LT(Ef(other), 8);
  }
  EXPECT_EQ(Ef(search_), ef);
}

TEST_F(RecallTunerTest, AClientWithManyClassesEvictsOnlyItsOwn) {
  Teach(search_, 20, 400);
  const uint32_t ef = Ef(search_);
  RecallTuner::Search other = search_;
  other.client = ClientId(2);
  for (int i = 0; i < 2'200; ++i) {
    other.tenant = std::to_string(i);
    Teach(other, 1, 1);
  }
  EXPECT_EQ(Ef(search_), ef);
}

TEST_F(RecallTunerTest, LearnsAgainForAnotherIndex) {
  const uint32_t starting_ef = Ef(search_);
  Teach(search_, 0.5, 400);
  ++search_.facts.index_hash;
  EXPECT_EQ(Ef(search_), starting_ef);
}

TEST_F(RecallTunerTest, LearnsAgainWhenTheDataIsReplaced) {
  const uint32_t starting_ef = Ef(search_);
  Teach(search_, 0.5, 400);
  search_.facts.written_count += search_.facts.vector_count;
  EXPECT_EQ(Ef(search_), starting_ef);
  EXPECT_TRUE(tuner_.Advise(search_, 0.95).is_learning);
  Teach(search_, 20, 400);
  EXPECT_NEAR(1 - 20.0 / Ef(search_), 0.95, 0.01);
}

}  // namespace
}  // namespace vectron::worker
