#include "shard/state/pinned_views.h"

#include <gtest/gtest.h>

#include <tuple>

#include "model/testing/json_filter.h"
#include "shard/maintenance/compaction.h"
#include "shard/read/shard_reader.h"
#include "shard/state/shard_state.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

class PinnedViewsTest : public ShardFixture {
 protected:
  using Hits = std::vector<std::tuple<PointId, float, std::string>>;

  void WritePoints(uint64_t first, uint64_t count) {
    std::vector<Point> points;
    for (uint64_t id = first; id < first + count; ++id)
      points.push_back(MakePoint(PointId(id), &random_));
    ASSERT_TRUE(Upsert(points).ok());
  }

  // Pins the current view, and then writes, so that only the lease keeps that view.
  LogIndex PinAndWrite(ViewLease lease) {
    EXPECT_EQ(shard_->Read([](ShardReader&) { return OkStatus(); }, {}, lease), OkStatus());
    const LogIndex index = shard_->AppliedIndex();
    WritePoints(0, 1);
    return index;
  }

  bool IsReadable(LogIndex index) const {
    const Status status = shard_->Read([](ShardReader&) { return OkStatus(); }, index);
    EXPECT_TRUE(status.ok() || IsViewLost(status)) << status;
    return status.ok();
  }

  StatusOr<Hits> Search(const SearchQuery& query, std::optional<LogIndex> index) const {
    Hits hits;
    const auto search = [&](ShardReader& reader) -> Status {
      VECTRON_ASSIGN_OR_RETURN(const auto found, reader.Search(query, kSelectAll, {}, nullptr));
      for (const ScoredRecord& hit : found)
        hits.emplace_back(hit.record.id, hit.score, hit.record.payload);
      return OkStatus();
    };
    VECTRON_RETURN_IF_ERROR(shard_->Read(search, index, ViewLease::kShort));
    return hits;
  }

  void ExpectOldViewToKeepItsHits() {
    Start();
    WritePoints(0, 300);
    IndexAllVectors();
    const std::vector<float> target(8, 0.5f);
    std::vector<SearchQuery> queries = {
        {.vector = target, .k = 20},
        {.vector = target, .k = 20, .filter = JsonFilter(R"({"must":[{"has_id":[1,2,150,299]}]})")},
        {.vector_name = "words", .vector = {1, 1}, .k = 20}};
    queries[0].params.set_exact(true);
    queries[2].indices = {1, 2};
    std::vector<Hits> before;
    for (const SearchQuery& query : queries) before.push_back(Search(query, {}).value());
    const LogIndex index = shard_->AppliedIndex();

    // Points get other vectors or only another payload, or are deleted. New ones reuse their slots.
    WritePoints(0, 100);
    std::vector<PointId> relabeled, deleted;
    for (uint64_t id = 100; id < 250; ++id) (id % 2 == 0 ? relabeled : deleted).emplace_back(id);
    ASSERT_TRUE(Write(OverwritePayload{relabeled, R"({"new":true})"}).ok());
    ASSERT_TRUE(Write(DeletePoints{deleted}).ok());
    IndexAllVectors();
    WritePoints(300, 300);
    IndexAllVectors();

    for (size_t i = 0; i < queries.size(); ++i) {
      const Hits hits = Search(queries[i], index).value();
      ASSERT_EQ(hits.size(), before[i].size());
      for (size_t rank = 0; rank < hits.size(); ++rank) {
        const auto& [id, score, payload] = before[i][rank];
        EXPECT_EQ(std::get<0>(hits[rank]), id);
        EXPECT_NEAR(std::get<1>(hits[rank]), score, 1e-5);
        EXPECT_EQ(std::get<2>(hits[rank]), payload);
      }
      EXPECT_NE(Search(queries[i], {}).value(), before[i]);
    }
  }

  Random random_{9};
};

TEST_F(PinnedViewsTest, OldViewKeepsItsHits) { ExpectOldViewToKeepItsHits(); }

TEST_F(PinnedViewsTest, OldViewKeepsItsHitsWithVectorsOnDisk) {
  options_.descriptor.vectors[0].on_disk = true;
  options_.descriptor.vectors[0].quantization = Quantization::kSq8;
  ExpectOldViewToKeepItsHits();
}

TEST_F(PinnedViewsTest, ViewIsKeptUntilItsLeaseEnds) {
  Start();
  WritePoints(0, 1);
  EXPECT_FALSE(IsReadable(PinAndWrite(ViewLease::kNone)));
  const LogIndex short_view = PinAndWrite(ViewLease::kShort);
  const LogIndex long_view = PinAndWrite(ViewLease::kLong);
  EXPECT_TRUE(IsReadable(short_view));
  PinnedViews& views = shard_->loaded_state()->pinned_views;
  views.DropExpired(SystemRuntime().Now() + PinnedViews::kShortLease);
  EXPECT_FALSE(IsReadable(short_view));
  EXPECT_TRUE(IsReadable(long_view));
  views.DropExpired(SystemRuntime().Now() + PinnedViews::kLongLease);
  EXPECT_FALSE(IsReadable(long_view));
  EXPECT_TRUE(IsReadable(shard_->AppliedIndex()));
}

TEST_F(PinnedViewsTest, NeitherKindOfLeaseTakesAllPlaces) {
  for (const ViewLease flood : {ViewLease::kShort, ViewLease::kLong}) {
    PinnedViews views;
    const auto pin = [&](uint64_t index, ViewLease lease) {
      const auto view = std::make_shared<ReadView>();
      view->state.hash.index = LogIndex(index);
      views.Pin(view, lease, TimePoint() + std::chrono::microseconds(index));
    };
    constexpr uint64_t kLast = 2 * PinnedViews::kCountMax;
    pin(1, ViewLease::kLong);
    for (uint64_t index = 2; index < kLast; ++index) pin(index, flood);
    pin(kLast, ViewLease::kShort);
    size_t count = 0;
    for (uint64_t index = 1; index <= kLast; ++index) count += views.Find(LogIndex(index)) ? 1 : 0;
    EXPECT_EQ(count, PinnedViews::kCountMax);
    EXPECT_TRUE(views.Find(LogIndex(1)) && views.Find(LogIndex(kLast)));
  }
}

TEST_F(PinnedViewsTest, CompactionDropsTheViewsThatKeepItsGarbage) {
  Start();
  WritePoints(0, 10);
  const LogIndex view = PinAndWrite(ViewLease::kLong);
  std::atomic<bool> cancelled = false;
  // Nothing calls Shard::Tick, so the lease never ends.
  EXPECT_EQ(Compaction(shard_.get(), &cancelled).Run(std::chrono::milliseconds(20)), OkStatus());
  EXPECT_FALSE(IsReadable(view));
}

TEST_F(PinnedViewsTest, ViewKeepsNeitherAReplacedStateNorAClosedShardOpen) {
  Start();
  WritePoints(0, 10);
  const LogIndex replaced = PinAndWrite(ViewLease::kLong);
  const std::weak_ptr<ShardState> old_state = shard_->loaded_state();
  ASSERT_TRUE(shard_->SaveSnapshot(dir_.Join("snapshot")).ok());
  ASSERT_EQ(shard_->RestoreSnapshot(dir_.Join("snapshot")), OkStatus());
  EXPECT_FALSE(IsReadable(replaced));

  const LogIndex closed = PinAndWrite(ViewLease::kLong);
  ASSERT_EQ(shard_->Close(), OkStatus());
  Kill();
  EXPECT_TRUE(old_state.expired());
  Start();
  EXPECT_FALSE(IsReadable(closed));
}

TEST_F(PinnedViewsTest, ViewIsLostToAReadThatBuildsAnIndexForIt) {
  Start();
  WritePoints(0, 300);
  const SearchQuery query{.vector = std::vector<float>(8, 0.5f),
                          .k = 5,
                          .filter = JsonFilter(R"({"must":[{"key":"n","range":{"gt":1}}]})")};
  EXPECT_TRUE(IsViewLost(Search(query, PinAndWrite(ViewLease::kShort)).status()));
  EXPECT_EQ(Search(query, PinAndWrite(ViewLease::kShort)).status(), OkStatus());
}

}  // namespace
}  // namespace vectron::shard
