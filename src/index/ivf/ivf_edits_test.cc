#include "index/ivf/ivf_edits.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>

#include "index/common/search_trace.h"
#include "index/ivf/ivf_index.h"
#include "index/testing/fixtures.h"
#include "model/vector_config_codec.h"

namespace vectron::index {
namespace {

TEST(IvfEditsTest, TranslatesLikeAMapThroughMergesAndRenumberings) {
  Random random(1);
  std::map<Number, Number> members;  // By live number.
  Number end = 1;
  IvfEdits edits;
  IvfEdits earlier;
  for (int round = 0; round < 200; ++round) {
    std::vector<IvfEdits::Edit> batch;
    const uint64_t divisor = 2 + random.Below(50);
    for (const auto& [number, member] : std::map(members)) {
      if (random.Below(divisor) > 0) continue;
      ASSERT_EQ(edits.MemberOf(number), member);
      members.erase(number);
      members[end] = member;
      batch.push_back({member, end});
      end += 1 + random.Below(2);
    }
    edits = edits.With(std::move(batch));
    for (int i = 0; i < 5; ++i, ++end) members[end] = end;
    if (round % 40 == 30) earlier = edits;
    if (round % 40 == 39) {
      for (auto& [number, member] : members) member = earlier.NumberOf(member);
      edits = edits.After(earlier);
    }

    NumberSet selected;
    std::vector<Number> expected;
    size_t edited_count = 0;
    for (const auto& [number, member] : members) {
      ASSERT_EQ(edits.NumberOf(member), number);
      edited_count += member != number ? 1 : 0;
      if (random.Below(3) == 0) continue;
      selected.Add(number);
      if (member != number) expected.push_back(member);
    }
    ASSERT_EQ(edits.MembersOf(selected), expected);
    ASSERT_EQ(edits.All().size(), edited_count);
  }
}

// Plays the shard for an IvfIndex, and counts the vectors that the index reads.
class CountingShard final : public IndexContext, public FieldVectors, public PointReader {
 public:
  StatusOr<IndexFilePtr> NewFile(std::string_view, uint64_t) override {
    return std::make_shared<IndexFile>(dir.Join(std::to_string(++file_count)));
  }

  Status Read(std::span<Request> requests) const override {
    if (before_read) std::exchange(before_read, nullptr)();
    read_count += requests.size();
    for (Request& request : requests) {
      const auto found = vectors.find(request.label);
      request.is_found = found != vectors.end();
      if (request.is_found) std::ranges::copy(found->second.values, request.vector.begin());
    }
    return OkStatus();
  }
  StatusOr<std::optional<std::vector<float>>> ReadOne(Number number) const override {
    ++read_count;
    return vectors.at(number).values;
  }
  Status ForEach(absl::FunctionRef<void(std::span<const float>)> visit) const override {
    read_count += vectors.size();
    for (const auto& [number, vector] : vectors) visit(vector.values);
    return OkStatus();
  }

  // The point is the one with the highest number.
  Number number() const override { return vectors.rbegin()->first; }
  Number previous_number() const override { return previous; }
  const PointId& id() const override { return point_id; }
  StatusOr<PayloadValue> Payload() override { return MakeError(Reason::kInternal, "no payload"); }
  size_t field_count() const override { return 1; }
  uint64_t FieldAddedAt(size_t) const override { return 0; }
  bool HasVector(size_t) const override { return true; }
  VectorChange ChangeOf(size_t) const override {
    return previous != 0 ? VectorChange::kUnchanged : VectorChange::kUnknown;
  }
  StatusOr<const NamedVector*> Vector(size_t) override {
    ++read_count;
    return &vectors.rbegin()->second;
  }

  const vectron::testing::TempDir dir;
  const PointId point_id{1};
  std::map<Number, NamedVector> vectors;
  Number previous = 0;
  int file_count = 0;
  mutable std::atomic<size_t> read_count{0};
  mutable std::function<void()> before_read;
};

TEST(IvfEditsTest, ReadFollowsAnEditThatOvertakesIt) {
  CountingShard shard;
  shard.vectors[2].values = {7};
  IvfEdits edits = IvfEdits().With({{1, 2}});
  shard.before_read = [&] {
    shard.vectors = {{3, shard.vectors[2]}};
    edits = edits.With({{1, 3}});
  };
  float values[2] = {};
  VectorSource::Request requests[] = {{.label = 1, .vector = {values, 1}},
                                      {.label = 9, .vector = {values + 1, 1}}};
  ASSERT_EQ(MemberVectors(&shard, [&] { return edits; }).Read(requests), OkStatus());
  EXPECT_TRUE(requests[0].is_found);
  EXPECT_EQ(values[0], 7);
  EXPECT_FALSE(requests[1].is_found);
}

class IvfEditCostTest : public ::testing::Test {
 protected:
  static constexpr size_t kCount = 4'000;
  static constexpr uint32_t kDimension = 32;

  IvfEditCostTest() {
    shard_->runtime = &SystemRuntime();
    SavedIndex empty;
    empty.definition.set_kind(IndexDefinition::IVF);
    EncodeVectorConfig({.dimension = kDimension}, empty.definition.mutable_field());
    Open(empty);
    for (std::vector<float>& values : testing::ClusteredVectors(kCount, kDimension, 1)) {
      shard_->vectors[index_->cursor++].values = std::move(values);
      EXPECT_EQ(index_->Add(shard_.get()), OkStatus());
    }
    EndBatch({});
    Save();
  }

  void Open(const SavedIndex& saved) {
    index_ = std::make_shared<IvfIndex>(shard_, saved);
    ASSERT_EQ(index_->Load(shard_, live_), OkStatus());
    ASSERT_EQ(index_->cursor, live_.end()) << "a start would have to read vectors";
    index_->DropDead(live_);
    index_->is_current = true;
  }
  void EndBatch(const NumberSet& dead) {
    live_ = live_.After(index_->cursor, dead);
    ASSERT_EQ(index_->EndBatch(&dead, live_), OkStatus());
    while (index_->Maintain(live_).value()) {
    }
  }
  void Edit(size_t count) {
    std::set<Number> numbers;
    while (numbers.size() < count)
      numbers.insert(shard_->vectors.lower_bound(random_.Below(live_.end()))->first);
    for (const Number number : numbers) {
      auto point = shard_->vectors.extract(shard_->previous = number);
      point.key() = index_->cursor++;
      shard_->vectors.insert(std::move(point));
      ASSERT_EQ(index_->Add(shard_.get()), OkStatus());
    }
    EndBatch(NumberSet::Of({numbers.begin(), numbers.end()}));
  }
  // Returns the size of the new files.
  uint64_t Save() {
    const std::vector<IndexFilePtr> before = index_->saved().files;
    Mutex apply_mutex;
    EXPECT_EQ(index_->Save(SaveRule::kIfDue, live_, apply_mutex), OkStatus());
    uint64_t bytes = 0;
    for (const IndexFilePtr& file : index_->saved().files) {
      if (std::ranges::count(before, file) == 0) bytes += std::filesystem::file_size(file->path());
    }
    return bytes;
  }
  // Returns the scores of all points, and the number of comparisons that finding them took.
  std::pair<std::vector<float>, uint64_t> SearchAll() {
    const auto newest_live = [] { return LiveNumbersPtr(); };
    const SearchTrace trace;
    const auto hits = index_->reader()->Search(
        {.vector = std::vector<float>(kDimension, 1)},
        {shard_.get(), &live_, nullptr, {}, kCount, kCount, newest_live}, {.k = kCount});
    std::vector<float> scores;
    for (const ScoredHit& hit : hits.value()) {
      EXPECT_TRUE(live_.Contains(hit.label));
      scores.push_back(hit.score);
    }
    EXPECT_EQ(scores.size(), kCount);
    return {scores, trace.compared_count()};
  }

  const std::shared_ptr<CountingShard> shard_ = std::make_shared<CountingShard>();
  Random random_{1};
  LiveNumbers live_;
  IndexPtr index_;
};

TEST_F(IvfEditCostTest, EditsReadNothingAndSaveOnlyTheirNumbers) {
  const auto found = SearchAll();
  shard_->read_count = 0;
  for (int i = 0; i < 10; ++i) Edit(10);
  EXPECT_LE(Save(), 100 * sizeof(IvfEdits::Edit) + 128);
  Open(index_->saved());
  EXPECT_EQ(shard_->read_count, 0);
  EXPECT_EQ(SearchAll(), found);
}

TEST_F(IvfEditCostTest, ManyEditsTakeBoundedMemoryAndRewriteNoCodes) {
  const auto found = SearchAll();
  const uint64_t memory_bytes = index_->Stats().memory_bytes;
  shard_->read_count = 0;
  for (int i = 0; i < 50; ++i) {
    Edit(100);
    EXPECT_LE(index_->Stats().memory_bytes, memory_bytes + 2 * kCount);
    if (i % 10 < 9) continue;
    // Each vector is a member of two lists. Its codes would take another 64 bytes.
    EXPECT_LE(Save(), (2 * sizeof(IvfMember) + 2) * kCount);
  }
  Open(index_->saved());
  EXPECT_EQ(shard_->read_count, 0);
  EXPECT_EQ(SearchAll(), found);
}

}  // namespace
}  // namespace vectron::index
