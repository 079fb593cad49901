#include <fmt/format.h>
#include <gtest/gtest.h>

#include <set>

#include "base/testing/eventually.h"
#include "shard/maintenance/compaction.h"
#include "shard/read/shard_reader.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

class IvfIndexTest : public ShardFixture {
 protected:
  IvfIndexTest() {
    options_.descriptor.vectors.resize(1);
    options_.descriptor.vectors[0].index.set_kind(model::IndexSettings::KIND_IVF);
    Start();
  }

  void PutRandom(uint64_t count) {
    std::vector<Point> points;
    for (uint64_t i = 0; i < count; ++i) {
      std::vector<float> vector(8);
      for (float& x : vector) x = static_cast<float>(random_.Uniform());
      points.push_back({PointId(random_.Below(3'000)), {{"", vector}}});
    }
    ASSERT_TRUE(Upsert(points).ok());
  }

  SetPayload RandomEdit(size_t count) {
    SetPayload edit{.payload = fmt::format(R"({{"round": {}}})", last().value())};
    for (const auto& [id, point] : model_.points()) {
      if (random_.Below(model_.points().size()) < count) edit.ids.push_back(id);
    }
    return edit;
  }

  // A search this wide finds every point that the lists have.
  static SearchQuery Everything() {
    SearchQuery query{.vector = std::vector<float>(8), .k = 4'000};
    query.params.set_ef(4'000);
    return query;
  }
  void ExpectListsHaveAllPoints() {
    SearchExplanation explanation;
    const auto hits = SearchIn(*shard_, Everything(), {}, {}, &explanation).value();
    EXPECT_EQ(explanation.plan, "ivf");
    std::set<PointId> ids;
    for (const ScoredRecord& hit : hits) ids.insert(hit.record.id);
    EXPECT_EQ(ids.size(), hits.size());
    EXPECT_EQ(ids.size(), model_.points().size());
  }

  Random random_{1};
};

TEST_F(IvfIndexTest, HasEveryPointAfterCrashesAtAnyStage) {
  PutRandom(1'000);
  for (int round = 0; round < 20; ++round) {
    PutRandom(1 + random_.Below(600));
    for (int i = 0; i < 3; ++i) ASSERT_TRUE(Write(RandomEdit(1 + random_.Below(60))).ok());
    DeletePoints deleted;
    for (int i = 0; i < 200; ++i) deleted.ids.emplace_back(random_.Below(3'000));
    ASSERT_TRUE(Write(deleted).ok());
    ExpectListsHaveAllPoints();
    shard_->Tick();
    if (round % 4 == 0) {
      std::atomic<bool> cancelled = false;
      ASSERT_EQ(Compaction(shard_.get(), &cancelled).Run({}), OkStatus());
    }
    round % 2 == 0 ? Kill() : LosePower();
    Start();
    ExpectListsHaveAllPoints();
  }
  EXPECT_FALSE(FilesIn(StateDir(), ".ivf").empty());
}

TEST_F(IvfIndexTest, ListsThatSplitDuringAnEditKeepItsPoints) {
  PutRandom(1'000);
  ASSERT_TRUE(Eventually([&] { return shard_->Stats().unindexed_vector_count == 0; }));
  // These overflow the queue, so the lists split before the index has heard of the edit. Their
  // points are then deleted, to keep the search small.
  UpsertPoints added;
  DeletePoints deleted;
  for (uint64_t id = 10'000; id < 15'000; ++id) {
    std::vector<float> vector(8);
    for (float& x : vector) x = static_cast<float>(random_.Uniform());
    added.points.push_back({PointId(id), {{"", vector}}});
    deleted.ids.emplace_back(id);
  }
  for (const auto& result : WriteInOneBatch({added, RandomEdit(1'000)})) ASSERT_TRUE(result.ok());
  ASSERT_TRUE(Write(deleted).ok());
  ExpectListsHaveAllPoints();
}

TEST_F(IvfIndexTest, AViewKeepsItsHitsWhileListsChange) {
  PutRandom(2'000);
  const LogIndex index = shard_->AppliedIndex();
  const auto search = [&] {
    std::vector<std::pair<PointId, float>> found;
    const auto read = [&](ShardReader& reader) {
      VECTRON_ASSIGN_OR_RETURN(const auto hits, reader.Search(Everything(), {}, {}, nullptr));
      for (const ScoredRecord& hit : hits) found.emplace_back(hit.record.id, hit.score);
      return OkStatus();
    };
    EXPECT_EQ(shard_->Read(read, index, ViewLease::kLong), OkStatus());
    return found;
  };
  const auto before = search();
  for (int i = 0; i < 10; ++i) {
    ASSERT_TRUE(Write(RandomEdit(100)).ok());
    PutRandom(1'000);
  }
  EXPECT_EQ(search(), before);
}

}  // namespace
}  // namespace vectron::shard
