// Tests that payload and sparse indexes are kept in files, and that a view stays as it was.

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "model/testing/json_filter.h"
#include "shard/read/shard_reader.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

namespace fs = std::filesystem;

class StoredIndexesTest : public ShardFixture {
 protected:
  static constexpr uint64_t kCount = 3'000;

  StoredIndexesTest() {
    options_.descriptor.vectors.resize(1);
    options_.descriptor.vectors[0].index.set_m(4);
    options_.descriptor.vectors[0].index.set_ef_construct(8);
    options_.checkpoint_changed_min = 100;
    Start();
  }

  // The point with id n is at distance n + `shift` from the origin.
  void Put(uint64_t first, uint64_t count, uint64_t shift = 0) {
    std::vector<Point> points;
    for (uint64_t id = first; id < first + count; ++id) {
      std::vector<float> vector(8);
      vector[0] = static_cast<float>(id + shift);
      points.push_back({PointId(id), {{"", vector}}, fmt::format(R"({{"n":{}}})", id + shift)});
    }
    ASSERT_TRUE(Upsert(points).ok());
  }

  static FilterRef Below(uint64_t bound) {
    return JsonFilter(fmt::format(R"({{"must":{{"key":"n","range":{{"lt":{}}}}}}})", bound));
  }
  std::vector<fs::path> PostingsFiles() const { return FilesIn(StateDir(), ".postings"); }

  const DeclaredIndexes declared_{.payload = {{"n", {.type = PayloadType::kInteger}}}};
};

TEST_F(StoredIndexesTest, AFewWritesAndRestartsRewriteNoIndex) {
  Declare(declared_);
  Put(0, kCount);
  IndexAllVectors();
  Restart();
  const std::vector<fs::path> files = FilesIn(StateDir() + "/index");
  ASSERT_THAT(PostingsFiles(), ::testing::Not(::testing::IsEmpty()));
  for (uint64_t round = 1; round <= 3; ++round) {
    Declare(declared_);
    Put(round, 1, kCount);
    shard_->Tick();
    Restart();
    EXPECT_EQ(CountIn(*shard_, Below(100)).value(), 100 - round);
  }
  EXPECT_EQ(FilesIn(StateDir() + "/index"), files);
}

TEST_F(StoredIndexesTest, DamageThatAReadFindsIsRepairedBeforeItAnswers) {
  Declare(declared_);
  Put(0, kCount);
  Restart();
  Declare(declared_);
  const fs::path damaged = PostingsFiles().front();
  FlipByte(damaged, fs::file_size(damaged) / 2);
  EXPECT_EQ(CountIn(*shard_, Below(kCount - 1)).value(), kCount - 1);
  EXPECT_EQ(shard_->CorruptionStatus(), OkStatus());
  Declare(declared_);
  Restart();
  EXPECT_FALSE(fs::exists(damaged));
  EXPECT_EQ(CountIn(*shard_, Below(kCount - 1)).value(), kCount - 1);
}

TEST_F(StoredIndexesTest, TheScrubReplacesADamagedIndex) {
  Declare(declared_);
  Put(0, kCount);
  Restart();
  Declare(declared_);
  const fs::path damaged = PostingsFiles().front();
  FlipByte(damaged, fs::file_size(damaged) / 2);
  while (!shard_->Scrub(1 << 20).value().is_pass_complete) {
  }
  Declare(declared_);
  shard_->Tick();
  Restart();
  EXPECT_FALSE(fs::exists(damaged));
}

TEST_F(StoredIndexesTest, ABuildShowsProgressAndADroppedIndexLeavesNoFile) {
  Put(0, kCount);
  std::atomic<bool> is_paused = true;
  scheduler_->Submit(Scheduler::Priority::kHigh, [&] { is_paused.wait(true); });
  shard_->Declare(declared_);
  EXPECT_EQ(shard_->Stats().unindexed_payload_count, kCount);
  Put(0, 10, kCount);  // Writes do not wait for the build.
  is_paused = false;
  is_paused.notify_all();
  Declare(declared_);
  EXPECT_EQ(shard_->Stats().unindexed_payload_count, 0u);
  EXPECT_EQ(CountIn(*shard_, Below(100)).value(), 90u);
  Restart();
  ASSERT_THAT(PostingsFiles(), ::testing::Not(::testing::IsEmpty()));
  Declare({});
  Restart();
  EXPECT_THAT(PostingsFiles(), ::testing::IsEmpty());
}

// The crash takes back numbers that the postings in memory had. Other points then get them.
TEST_F(StoredIndexesTest, WritesThatACrashLostLeaveNothingInTheIndex) {
  Declare(declared_);
  Put(0, 500);
  Restart();
  Declare(declared_);
  Put(500, 500);
  LosePower();
  log_.pop_back();
  Start();
  Put(2'000, 500);
  EXPECT_EQ(CountIn(*shard_, Below(1'000)).value(), 500u);
}

TEST_F(StoredIndexesTest, AViewIgnoresLaterWrites) {
  Declare(declared_);
  Put(0, 1'000);
  IndexAllVectors();
  const Status status = shard_->Read([&](ShardReader& reader) {
    Put(0, 3, 500);  // Moves the nearest points away.
    EXPECT_TRUE(Write(DeletePoints{{PointId(3)}}).ok());
    EXPECT_TRUE(Write(SetPayload{{PointId(4)}, R"({"n":999})"}).ok());
    EXPECT_TRUE(Upsert({{PointId("new"), {{"", std::vector<float>(8)}}, R"({"n":0})"}}).ok());
    IndexAllVectors();
    EXPECT_EQ(reader.Count(Below(10), "").value(), 10u);
    for (const FilterRef& filter : {FilterRef(), Below(10), Below(900)}) {
      const SearchQuery query{.vector = std::vector<float>(8), .k = 6, .filter = filter};
      const auto hits = reader.Search(query, {.payload = true}, {}, nullptr).value();
      EXPECT_EQ(hits.size(), 6u);
      for (uint64_t i = 0; i < hits.size(); ++i) {
        EXPECT_EQ(hits[i].record.id, PointId(i));
        EXPECT_EQ(hits[i].score, static_cast<float>(i));
        EXPECT_EQ(hits[i].record.payload, fmt::format(R"({{"n":{}}})", i));
      }
    }
    return OkStatus();
  });
  EXPECT_EQ(status, OkStatus());
  EXPECT_EQ(CountIn(*shard_, Below(10)).value(), 6u);
}

}  // namespace
}  // namespace vectron::shard
