#include "index/postings/postings.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <bit>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>

#include "base/random.h"
#include "base/runtime.h"
#include "base/testing/temp_dir.h"
#include "index/postings/max_score.h"
#include "index/postings/segment_builder.h"

namespace vectron::index {
namespace {

std::set<Number> Members(const NumberSet& numbers) {
  std::set<Number> members;
  for (NumberSet::Cursor it(&numbers); it.valid(); it.Next()) members.insert(it.number());
  return members;
}

constexpr Number kSecondRange = Number{1} << 32;

TEST(NumberSetTest, HoldsUnsortedNumbersOfAnyDensity) {
  Random random(3);
  for (const uint64_t span : {100ull, 100'000ull, 10'000'000'000ull}) {
    std::vector<Number> numbers(20'000);
    for (Number& number : numbers) number = random.Below(span);
    NumberSet set = NumberSet::Of(numbers);
    set.Optimize();
    std::vector<Number> read;
    std::array<uint32_t, 77> buffer;
    for (NumberSet::Cursor it(&set); it.valid();) {
      const uint32_t range = RangeOf(it.number());
      for (const uint32_t low : it.Read(buffer)) read.push_back(NumberAt(range, low));
    }
    const std::set<Number> expected(numbers.begin(), numbers.end());
    EXPECT_EQ(read, std::vector<Number>(expected.begin(), expected.end()));
  }
}

TEST(PostingListTest, AListThatPassesAsValidIsSafeToRead) {
  Random random(4);
  constexpr uint32_t kLast = 1 << 24;
  size_t rejected_count = 0;
  for (const PostingValues values :
       {PostingValues::kNone, PostingValues::kWeights, PostingValues::kFrequencies}) {
    for (const auto& [count, gap] : {std::pair(1, 1), {40, 9}, {300, 1}, {300, 3}, {300, 5'000}}) {
      std::vector<Posting> postings;
      for (int i = 1; i <= count; ++i)
        postings.push_back(
            {static_cast<uint32_t>(i * gap), values == PostingValues::kNone ? 0u : 257u});
      std::string bytes;
      PostingList::Encode(values, postings, &bytes);
      ASSERT_TRUE(PostingList(bytes).IsValid(values, 1, kLast));
      EXPECT_FALSE(PostingList(bytes).IsValid(values, 0, postings.back().low - 1));
      for (int round = 0; round < 200; ++round) {
        // Its exact size lets a sanitizer see a read beyond the end.
        std::vector<char> forged(bytes.begin(), bytes.end() - (round % 10 == 0 ? 1 : 0));
        const size_t span = std::min<size_t>(forged.size(), round % 2 == 0 ? 64 : SIZE_MAX);
        forged[random.Below(span)] = static_cast<char>(random.Below(256));
        const PostingList list({forged.data(), forged.size()});
        if (!list.IsValid(values, 1, kLast)) {
          ++rejected_count;
          continue;
        }
        std::vector<Posting> read;
        list.AppendPostings(&read);
        ASSERT_EQ(read.size(), list.size());
        for (size_t i = 0; i < read.size(); ++i)
          ASSERT_TRUE(read[i].low > (i == 0 ? 0 : read[i - 1].low) && read[i].low <= kLast);
      }
    }
  }
  EXPECT_GT(rejected_count, 1'000u);
}

TEST(SegmentCheckTest, RejectsAForgedFileWithCorrectChecksums) {
  const vectron::testing::TempDir dir;
  std::string list;
  PostingList::Encode(PostingValues::kNone, std::vector<Posting>{{5}}, &list);
  const auto check = [&](const std::vector<std::pair<std::string, std::string>>& terms,
                         Number begin) {
    const auto file = std::make_shared<IndexFile>(dir.Join("segment"));
    SegmentWriter writer(file, nullptr, &SystemRuntime());
    for (const auto& [term, bytes] : terms) writer.Add(term, bytes);
    EXPECT_TRUE(writer.Finish(NumberSet::Of({5}), 6).ok());
    const auto is_valid_term = [](std::string_view term) { return term != "bad"; };
    return ReasonOf(
        Segment::Open(file, nullptr).value()->Check(begin, PostingValues::kNone, is_valid_term, [] {
          return OkStatus();
        }));
  };
  EXPECT_EQ(check({{"a", list}, {"b", list}}, 1), Reason::kNone);
  EXPECT_EQ(check({{"b", list}, {"a", list}}, 1), Reason::kCorruption);
  EXPECT_EQ(check({{"bad", list}}, 1), Reason::kCorruption);
  EXPECT_EQ(check({{"a", "\1 not a bitmap"}}, 1), Reason::kCorruption);
  EXPECT_EQ(check({{"a", list}}, 6), Reason::kCorruption);
}

TEST(LiveNumbersTest, EveryVersionKeepsItsMembers) {
  Random random(1);
  std::vector<std::pair<LiveNumbers, std::set<Number>>> versions;
  LiveNumbers live({}, kSecondRange - 5'000);
  std::set<Number> model;
  for (int round = 0; round < 40; ++round) {
    const Number end = live.end() + random.Below(600);
    for (Number number = live.end(); number < end; ++number) model.insert(number);
    NumberSet dead;
    std::erase_if(model, [&](Number number) {
      const bool dies = random.Below(8) == 0;
      if (dies) dead.Add(number);
      return dies;
    });
    live = live.After(end, dead);
    versions.emplace_back(live, model);
  }
  ASSERT_GT(live.end(), kSecondRange);
  for (const auto& [version, members] : versions) {
    ASSERT_EQ(Members(version.All()), members);
    for (Number number = version.end() - 700; number < version.end() + 2; ++number)
      ASSERT_EQ(version.Contains(number), members.contains(number));
    std::set<Number> died;
    std::set_difference(members.begin(), members.end(), model.begin(), model.end(),
                        std::inserter(died, died.end()));
    ASSERT_EQ(Members(version.Without(live)), died);
  }
}

// Holds the same random points in segments and in plain maps. A third of them are dead.
class PostingsTest : public ::testing::Test {
 protected:
  using Weights = std::map<std::string, float>;

  // A few terms are frequent, and most are rare.
  std::string RandomTerm() { return fmt::format("t{:04}", random_.Below(1 + random_.Below(300))); }

  void Fill(Number first, uint64_t count) {
    SegmentBuilder builder(PostingValues::kWeights);
    std::vector<SegmentPtr> segments;
    NumberSet live;
    for (Number number = first; number < first + count; ++number) {
      Weights weights;
      // Quarters add up exactly, and make ties.
      for (uint64_t i = random_.Below(12); i > 0; --i)
        weights[RandomTerm()] = static_cast<float>(random_.Below(40)) / 4 - 2;
      builder.BeginPoint(number);
      for (const auto& [term, weight] : weights)
        builder.AddTerm(term, std::bit_cast<uint32_t>(weight));
      if (random_.Below(3) != 0) {
        live.Add(number);
        model_[number] = weights;
      }
      if (random_.Below(1'000) != 0 && number + 1 < first + count) continue;
      for (SegmentPtr& segment : builder.Finish()) segments.push_back(std::move(segment));
    }
    live_ = LiveNumbers(live, first + count);
    postings_ = Postings(segments);
  }

  void MergeIntoFile() {
    SegmentWriter writer(file_, cache_, &SystemRuntime());
    ASSERT_EQ(postings_.Merge(PostingValues::kWeights, live_, false, &writer).status(), OkStatus());
    postings_ = Postings({Segment::Open(file_, cache_).value()});
  }

  void ExpectRangesMatchModel() {
    for (int round = 0; round < 30; ++round) {
      const TermRange range{RandomTerm(), round % 5 == 0 ? "" : RandomTerm()};
      std::set<Number> expected;
      std::map<std::string, uint64_t> expected_counts;
      for (const auto& [number, weights] : model_) {
        for (const auto& [term, weight] : weights) {
          if (term < range.begin || !range.EndsAfter(term)) continue;
          expected.insert(number);
          ++expected_counts[term];
        }
      }
      NumberSet found;
      ASSERT_EQ(postings_.Collect(range, &found), OkStatus());
      EXPECT_EQ(Members(live_.LiveOf(found)), expected);
      const PostingCounter counter(postings_, live_, nullptr);
      std::map<std::string, uint64_t> counts;
      const auto count = [&](std::string_view term, std::span<const SegmentList> lists) {
        if (counter.Count(lists) > 0) counts[std::string(term)] = counter.Count(lists);
        return OkStatus();
      };
      ASSERT_EQ(postings_.ForEachTerm(range, count), OkStatus());
      EXPECT_EQ(counts, expected_counts);
    }
  }

  void ExpectSearchesMatchModel() {
    for (int round = 0; round < 40; ++round) {
      Weights query;
      for (uint64_t i = 1 + random_.Below(10); i > 0; --i)
        query[RandomTerm()] = static_cast<float>(random_.Below(9)) - 2;
      const uint64_t allowed_one_in = round % 2 == 0 ? 1 : 1 + random_.Below(200);
      NumberSet allowed;
      std::vector<std::pair<float, Number>> expected;
      for (const auto& [number, weights] : model_) {
        if (random_.Below(allowed_one_in) != 0) continue;
        allowed.Add(number);
        std::optional<float> product;
        for (const auto& [term, weight] : query) {
          if (weights.contains(term)) product = product.value_or(0) + weight * weights.at(term);
        }
        if (product.has_value()) expected.emplace_back(-*product, number);
      }
      SearchOptions options;
      options.k = static_cast<uint32_t>(1 + random_.Below(30));
      options.label_less = std::less<>();
      std::sort(expected.begin(), expected.end());
      expected.resize(std::min<size_t>(expected.size(), options.k));

      std::vector<QueryTerm> terms;
      for (const auto& [term, weight] : query)
        terms.push_back({PostingCursor(postings_.Find(term).value(), std::nullopt), weight});
      MaxScoreSearch search(&live_, round % 2 == 0 ? nullptr : &allowed, &options);
      ASSERT_EQ(search.Run(std::move(terms)), OkStatus());
      const std::vector<Hit> hits = search.TakeHits().value();
      std::vector<std::pair<float, Number>> found;
      for (const Hit& hit : hits) found.emplace_back(hit.distance, hit.label);
      ASSERT_EQ(found, expected) << round;
    }
  }

  Random random_{2};
  testing::TempDir dir_;
  const IndexFilePtr file_ = std::make_shared<IndexFile>(dir_.Join("1.postings"));
  const std::shared_ptr<PageCache> cache_ = std::make_shared<PageCache>(128 << 10);
  std::map<Number, Weights> model_;  // The live points.
  LiveNumbers live_;
  Postings postings_;
};

TEST_F(PostingsTest, SegmentsInMemoryMatchTheModelAcrossTwoRanges) {
  Fill(kSecondRange - 6'000, 12'000);
  ExpectRangesMatchModel();
  ExpectSearchesMatchModel();
}

TEST_F(PostingsTest, AMergedFileHasOnlyLiveNumbersAndMatchesTheModel) {
  Fill(1, 12'000);
  MergeIntoFile();
  NumberSet all;
  ASSERT_EQ(postings_.Collect({}, &all), OkStatus());
  EXPECT_TRUE(live_.DeadOf(all).empty());
  ExpectRangesMatchModel();
  ExpectSearchesMatchModel();
  EXPECT_GT(std::filesystem::file_size(file_->path()), 128u << 10);
  EXPECT_LE(cache_->memory_bytes(), 128u << 10);
}

TEST_F(PostingsTest, EveryChangedByteOfAFileIsDetected) {
  Fill(1, 25);
  MergeIntoFile();
  std::fstream file(file_->path(), std::ios::in | std::ios::out | std::ios::binary);
  const auto flip = [&](std::streamoff offset) {
    const int byte = file.seekg(offset).get();
    file.seekp(offset).put(static_cast<char>(byte ^ 1)).flush();
  };
  const auto size = static_cast<std::streamoff>(std::filesystem::file_size(file_->path()));
  for (std::streamoff offset = 0; offset < size; ++offset) {
    flip(offset);
    const StatusOr<SegmentPtr> segment = Segment::Open(file_, cache_);
    if (segment.ok()) {
      NumberSet numbers;
      EXPECT_EQ(ReasonOf(Postings({*segment}).Collect({}, &numbers)), Reason::kCorruption)
          << offset;
      EXPECT_FALSE((*segment)->damage().ok());
    }
    flip(offset);
  }
}

TEST(PageCacheTest, KeepsItsSizeWhileTheBudgetHasNoRoom) {
  constexpr size_t kCapacityBytes = 4 << 20;
  CacheBudget budget(/*margin_bytes=*/kCapacityBytes);
  PageCache cache(SIZE_MAX, &budget);
  Random random(1);
  const auto insert = [&](uint64_t number) {
    cache.Insert({0, number}, std::make_shared<const std::string>(random.Below(8'000), 'x'));
  };
  budget.Resize([] { return kCapacityBytes; });
  uint64_t number = 0;
  while (budget.HasRoom(cache)) insert(number++);
  // What the cache frees stays with the allocator, so the budget does not offer it again.
  budget.Resize([] { return kCapacityBytes / 8; });
  for (int i = 0; i < 5'000; ++i) insert(number++);
  EXPECT_NE(cache.Find({0, number - 1}), nullptr);
  EXPECT_NEAR(static_cast<double>(cache.memory_bytes()), kCapacityBytes, kCapacityBytes / 10.0);
}

TEST(PageCacheTest, KeepsUsedPagesWhileOthersPassThrough) {
  constexpr size_t kBytesMax = 64 << 10;
  PageCache cache(kBytesMax);
  const auto page = std::make_shared<const std::string>(1'000, 'x');
  for (uint64_t i = 0; i < 1'000; ++i) {
    cache.Insert({0, i}, page);
    ASSERT_EQ(cache.Find({0, 0}), page) << i;
    ASSERT_LE(cache.memory_bytes(), kBytesMax);
  }
  EXPECT_EQ(cache.Find({0, 1}), nullptr);
  // A new page finds room even if all others have been used.
  for (uint64_t i = 0; i < 1'000; ++i) {
    cache.Insert({1, i}, page);
    ASSERT_EQ(cache.Find({1, i}), page) << i;
  }
  cache.Clear();
  EXPECT_EQ(cache.memory_bytes(), 0u);
}

TEST(PostingsFrequencyTest, Bm25FollowsCountAndLength) {
  SegmentBuilder builder(PostingValues::kFrequencies);
  builder.BeginPoint(1);
  for (const char* term : {"a", "b", "a"}) builder.AddTerm(term);
  builder.SetLength(3);
  const Postings postings(builder.Finish());
  const PostingCursor cursor(postings.Find("a").value(), Bm25Saturation{.average_length = 6});
  EXPECT_FLOAT_EQ(cursor.Lookup(1).value(), 2 * 2.2f / (2 + 1.2f * (0.25f + 0.75f * 3 / 6)));
  EXPECT_EQ(cursor.Lookup(2), std::nullopt);
}

}  // namespace
}  // namespace vectron::index
