#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <numeric>

#include "model/testing/json_filter.h"
#include "shard/apply/command.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

using Kind = ChangeIdSet::Kind;

FilterRef InSet(std::string_view clause, std::string_view name) {
  return JsonFilter(fmt::format(R"({{"{}":[{{"has_id_set":"{}"}}]}})", clause, name));
}

std::vector<PointId> IdRange(uint64_t first, uint64_t last) {
  std::vector<PointId> ids;
  for (uint64_t id = first; id <= last; ++id) ids.emplace_back(id);
  return ids;
}

class IdSetTest : public ShardFixture {
 protected:
  IdSetTest() { Start(); }

  // Changes the id set `name`. For Kind::kRename, `source` is the set's old name.
  StatusOr<uint64_t> Change(std::string name, Kind kind, std::vector<PointId> ids = {},
                            std::string source = {}) {
    return Write(ChangeIdSet{std::move(name), kind, std::move(ids), std::move(source)});
  }
  void PutPoints(uint64_t first, uint64_t last) {
    std::vector<Point> points;
    for (const PointId& id : IdRange(first, last)) points.push_back(MakePoint(id, &random_));
    ASSERT_TRUE(Upsert(std::move(points)).ok());
  }

  // For each id set, checks that "in the set" and "not in the set" filters select the same points
  // in the shard as in `model_`, the fixture's in-memory reference implementation.
  void ExpectFiltersMatchModel() {
    for (const auto& [name, ids] : model_.id_sets()) {
      uint64_t count = 0;
      for (const auto& [id, stored] : model_.points()) count += ids.contains(id) ? 1 : 0;
      ASSERT_EQ(*CountIn(*shard_, InSet("must", name)), count) << name;
      ASSERT_EQ(*CountIn(*shard_, InSet("must_not", name)), model_.points().size() - count) << name;
      const auto page = ScrollIn(*shard_, {.limit = 1'000, .filter = InSet("should", name)}, {});
      ASSERT_TRUE(page.ok()) << page.status();
      ASSERT_EQ(page->records.size(), count);
      for (const Record& record : page->records) ASSERT_TRUE(ids.contains(record.id));
    }
  }

  Random random_{11};
};

TEST_F(IdSetTest, FilterReflectsSetAndPointChanges) {
  PutPoints(1, 20);
  EXPECT_EQ(*Change("team", Kind::kReplace, IdRange(11, 40)), 30u);
  EXPECT_EQ(*CountIn(*shard_, InSet("must", "team")), 10u);
  PutPoints(15, 25);  // some overwritten, some new
  EXPECT_EQ(*CountIn(*shard_, InSet("must", "team")), 15u);
  EXPECT_EQ(*Change("team", Kind::kAdd, IdRange(1, 12)), 10u);
  EXPECT_EQ(*Change("team", Kind::kRemove, {PointId(1), PointId(99), PointId(40)}), 2u);
  EXPECT_EQ(*CountIn(*shard_, InSet("must", "team")), 24u);
  EXPECT_EQ(*CountIn(*shard_, InSet("must_not", "team")), 1u);
  ASSERT_TRUE(Write(DeletePoints{{PointId(2)}}).ok());
  EXPECT_EQ(*CountIn(*shard_, InSet("must", "team")), 23u);
  PutPoints(1, 2);
  EXPECT_EQ(*CountIn(*shard_, InSet("must", "team")), 24u)
      << "a recreated point is still in the set";

  SearchQuery query{.vector = std::vector<float>(8, 1), .k = 100};
  query.params.set_exact(true);
  query.filter = InSet("must_not", "team");
  const auto hits = SearchIn(*shard_, query, kSelectAll);
  ASSERT_TRUE(hits.ok()) << hits.status();
  for (const ScoredRecord& hit : *hits) {
    EXPECT_EQ(hit.record.id, PointId(1));
  }
  ExpectFiltersMatchModel();
  ExpectEqualToModel();
}

TEST_F(IdSetTest, MissingSetIsAnError) {
  PutPoints(1, 5);
  for (const char* clause : {"must", "must_not", "should"}) {
    const FilterRef filter = InSet(clause, "missing");
    const SearchQuery query{.vector = std::vector<float>(8, 1), .filter = filter};
    EXPECT_TRUE(IsIdSetNotFound(SearchIn(*shard_, query, {}).status())) << clause;
    EXPECT_TRUE(IsIdSetNotFound(CountIn(*shard_, filter).status())) << clause;
    EXPECT_TRUE(IsIdSetNotFound(ScrollIn(*shard_, {.filter = filter}, {}).status()));
    const auto aggregation =
        AggregateIn(*shard_, {FieldAggregation{*PayloadPath::Parse("n")}, filter});
    EXPECT_TRUE(IsIdSetNotFound(aggregation.status())) << clause;
    const auto written = Write(UpsertPoints{
        {MakePoint(PointId(1), &random_)}, UpdateMode::kUpsert, InSet(clause, "missing")});
    EXPECT_TRUE(IsIdSetNotFound(written.status())) << clause;
  }
  EXPECT_TRUE(IsIdSetNotFound(Change("missing", Kind::kAdd, IdRange(1, 2)).status()));
  EXPECT_TRUE(IsIdSetNotFound(Change("missing", Kind::kRemove).status()));
  EXPECT_TRUE(IsIdSetNotFound(Change("a", Kind::kRename, {}, "missing").status()));
  EXPECT_EQ(*Change("missing", Kind::kDelete), 0u);
  EXPECT_TRUE(IsIdSetNotFound(ScrollIn(*shard_, {.id_set = "missing"}, {}).status()));
  EXPECT_TRUE(IsIdSetNotFound(AggregateIn(*shard_, {IdSetAggregation{"missing"}}).status()));
}

TEST_F(IdSetTest, RenameReplacesSetAtomicallyAndIsIdempotent) {
  PutPoints(1, 9);
  ASSERT_TRUE(Change("team", Kind::kReplace, IdRange(1, 3)).ok());
  ASSERT_TRUE(Change("next", Kind::kReplace, IdRange(3, 4)).ok());
  ASSERT_TRUE(Change("next", Kind::kAdd, IdRange(5, 9)).ok());
  EXPECT_EQ(*CountIn(*shard_, InSet("must", "team")), 3u);
  EXPECT_EQ(*Change("team", Kind::kRename, {}, "next"), 7u);
  EXPECT_EQ(*CountIn(*shard_, InSet("must", "team")), 7u);
  EXPECT_TRUE(IsIdSetNotFound(CountIn(*shard_, InSet("must", "next")).status()));
  EXPECT_EQ(*Change("team", Kind::kRename, {}, "next"), 0u);
  EXPECT_EQ(*CountIn(*shard_, InSet("must", "team")), 7u);
  ExpectEqualToModel();
}

TEST_F(IdSetTest, ConditionalWritesSeeSetChangesInLogOrder) {
  PutPoints(1, 2);
  const auto replace = [&](uint64_t id) {
    return UpsertPoints{
        {{PointId(id), {}, R"({"new":1})"}}, UpdateMode::kUpsert, InSet("must", "team")};
  };
  const auto outcomes =
      WriteInOneBatch({ChangeIdSet{"team", Kind::kReplace, IdRange(1, 1)}, replace(1), replace(2),
                       ChangeIdSet{"team", Kind::kReplace, IdRange(2, 2)}, replace(1), replace(2)});
  ASSERT_EQ(outcomes.size(), 6u);
  EXPECT_EQ(*outcomes[1], 1u);
  EXPECT_EQ(*outcomes[2], 0u);
  EXPECT_EQ(*outcomes[4], 0u);
  EXPECT_EQ(*outcomes[5], 1u);
}

TEST_F(IdSetTest, SetsSurviveCrashesAndAreInSnapshots) {
  PutPoints(1, 30);
  ASSERT_TRUE(Change("a", Kind::kReplace, IdRange(5, 10)).ok());
  MakeDurable();
  ASSERT_TRUE(Change("b", Kind::kReplace, {PointId("x"), PointId(7)}).ok());
  ASSERT_TRUE(Change("a", Kind::kRemove, IdRange(5, 6)).ok());
  Kill();
  Start();
  ExpectEqualToModel();
  ExpectFiltersMatchModel();

  const std::string dir = dir_.Join("snapshot");
  ASSERT_TRUE(shard_->SaveSnapshot(dir).ok());
  ASSERT_TRUE(Change("a", Kind::kDelete).ok());
  ASSERT_EQ(shard_->RestoreSnapshot(dir), OkStatus());
  EXPECT_EQ(*CountIn(*shard_, InSet("must", "a")), 4u);
  Replay();
  ExpectEqualToModel();
  EXPECT_TRUE(IsIdSetNotFound(CountIn(*shard_, InSet("must", "a")).status()));
}

TEST_F(IdSetTest, RandomWritesMatchModel) {
  const auto random_ids = [&] {
    std::vector<PointId> ids(random_.Below(12));
    for (PointId& id : ids) id = PointId(random_.Below(60));
    return ids;
  };
  const auto random_name = [&] {
    return std::string(1, static_cast<char>('a' + random_.Below(3)));
  };
  for (int round = 0; round < 150; ++round) {
    std::vector<WriteOp> ops;
    for (uint64_t i = 0; i <= random_.Below(5); ++i) {
      if (random_.Below(2) == 0) {
        const auto kind = static_cast<Kind>(1 + random_.Below(5));
        ChangeIdSet change{random_name(), kind, {}, {}};
        if (kind == Kind::kRename) change.source = random_name();
        if (kind == Kind::kRename && change.source == change.name) continue;
        if (kind != Kind::kRename && kind != Kind::kDelete) change.ids = random_ids();
        ops.emplace_back(std::move(change));
      } else if (random_.Below(3) == 0) {
        ops.emplace_back(DeletePoints{random_ids()});
      } else {
        std::vector<Point> points;
        for (const PointId& id : random_ids()) points.push_back(MakePoint(id, &random_));
        ops.emplace_back(UpsertPoints{std::move(points)});
      }
    }
    if (ops.empty()) continue;
    WriteInOneBatch(ops);
    if (random_.Below(3) == 0) ExpectFiltersMatchModel();
    if (random_.Below(40) == 0) {
      Kill();
      Start();
    }
    if (HasFailure()) return;
  }
  ExpectFiltersMatchModel();
  ExpectEqualToModel();
}

}  // namespace
}  // namespace vectron::shard
