#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <map>

#include "index/common/example_search.h"
#include "index/common/search_trace.h"
#include "index/hnsw/hnsw.h"
#include "index/testing/fake_vector_source.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::ClusteredVectors;
using testing::FakeVectorSource;
using testing::IndexAll;
using testing::SearchOrDie;
using testing::TempFile;
using testing::Vectors;

constexpr uint32_t kDiskDimension = 128;
constexpr size_t kDiskCount = 3000;  // More vectors than fit in the index's cache.

class VectorsOnDisk : public ::testing::Test {
 protected:
  HnswOptions OnDiskOptions(Metric metric = Metric::kL2) const {
    return {.dimension = kDiskDimension,
            .metric = metric,
            .m = 8,
            .ef_construction = 40,
            .vector_source = source_,
            .on_disk = true,
            .full_scan_threshold_components = 0};  // Use the graph even if the index is small.
  }
  static HnswOptions InMemoryOptions(HnswOptions options) {
    options.on_disk = false;
    return options;
  }
  std::vector<Slot> Add(Hnsw& index, const Vectors& vectors, uint64_t first_label = 0) {
    std::vector<Slot> slots;
    for (size_t i = 0; i < vectors.size(); ++i) {
      source_->Add(vectors_[first_label + i] = vectors[i]);
      slots.push_back(index.Put(vectors[i], first_label + i).value());
    }
    IndexAll(index);
    return slots;
  }
  std::unique_ptr<Hnsw> Reload(Hnsw& index, const HnswOptions& options) {
    EXPECT_EQ(index.WriteCheckpoint(*index.TakeSnapshot(), file_.path(), 0), OkStatus());
    const auto vector_of = [&](Slot, uint64_t label) { return vectors_.at(label); };
    return testing::LoadWithVectors(options, file_.path(), vector_of).value();
  }
  void ExpectExactDistances(const Hnsw& index, const Vectors& queries) const {
    for (const auto& query : queries) {
      for (const Hit& hit : SearchOrDie(index, query, {})) {
        EXPECT_EQ(hit.distance, index.Distance(query, vectors_.at(hit.label)).value());
      }
    }
  }
  static void ExpectSameResults(const Hnsw& a, const Hnsw& b) {
    for (const auto& query : ClusteredVectors(20, kDiskDimension, 3)) {
      for (const bool exact : {false, true}) {
        EXPECT_EQ(SearchOrDie(a, query, {.exact = exact}), SearchOrDie(b, query, {.exact = exact}));
      }
    }
    a.ForEachLive([&](Slot slot, uint64_t) {
      EXPECT_EQ(a.GetVector(slot).value(), b.GetVector(slot).value()) << slot;
    });
  }

  const std::shared_ptr<FakeVectorSource> source_ = std::make_shared<FakeVectorSource>();
  std::map<uint64_t, std::vector<float>> vectors_;  // By label.
  const TempFile file_;
};

TEST_F(VectorsOnDisk, ResultsMatchInMemoryIndexBeforeAndAfterACheckpoint) {
  const Vectors vectors = ClusteredVectors(kDiskCount, kDiskDimension, 1);
  const uint64_t float_bytes = kDiskCount * kDiskDimension * sizeof(float);
  for (const Metric metric : kMetrics) {
    SCOPED_TRACE(MetricName(metric));
    const auto on_disk = testing::CreateOrDie(OnDiskOptions(metric));
    const auto in_memory = testing::CreateOrDie(InMemoryOptions(OnDiskOptions(metric)));
    Add(*on_disk, vectors);
    Add(*in_memory, vectors);
    ExpectSameResults(*on_disk, *in_memory);
    EXPECT_EQ(on_disk->Stats().memory_bytes, in_memory->Stats().memory_bytes);
    EXPECT_LE(on_disk->Stats().cached_bytes, float_bytes / 2);
    EXPECT_EQ(in_memory->Stats().cached_bytes, float_bytes);

    const auto loaded = Reload(*on_disk, on_disk->options());
    EXPECT_LT(std::filesystem::file_size(file_.path()), float_bytes / 2);
    ExpectSameResults(*loaded, *Reload(*in_memory, in_memory->options()));
  }
}

TEST_F(VectorsOnDisk, CheckpointHoldsLowBitCodes) {
  HnswOptions options = OnDiskOptions(Metric::kDot);
  options.quantization = Quantization::kRabitq2;
  const auto index = testing::CreateOrDie(options);
  const std::vector<Slot> slots = Add(*index, ClusteredVectors(kDiskCount, kDiskDimension, 1));
  for (size_t i = 0; i < slots.size(); i += 10) index->Delete(slots[i]);
  const auto loaded = Reload(*index, options);
  const Vectors queries = ClusteredVectors(20, kDiskDimension, 3);
  for (const auto& query : queries) {
    const SearchOptions estimates{.rescore = false, .filter_plan = FilterPlan::kScan};
    EXPECT_EQ(SearchOrDie(*loaded, query, estimates), SearchOrDie(*index, query, estimates));
  }
  testing::ConsolidateAll(*loaded);
  ExpectExactDistances(*loaded, queries);
}

TEST_F(VectorsOnDisk, LoadReadsNoVectors) {
  const auto index = testing::CreateOrDie(OnDiskOptions());
  Add(*index, ClusteredVectors(kDiskCount, kDiskDimension, 1));
  source_->read_count = 0;
  Reload(*index, OnDiskOptions());
  EXPECT_EQ(source_->read_count, 0u);
}

// 8-bit codes represent byte-valued vectors without loss. This test adds one vector with a
// fractional component, whose exact distance requires the full-precision vector.
TEST_F(VectorsOnDisk, DistancesStayExactAfterReloadIfOneVectorIsNotByteValued) {
  const auto index = testing::CreateOrDie(OnDiskOptions());
  Vectors vectors = testing::ByteVectors(kDiskCount, kDiskDimension, 1);
  Add(*index, vectors);
  Vectors inexact = {vectors[0]};
  inexact[0][0] += 0.25f;
  Add(*index, inexact, kDiskCount);
  ExpectExactDistances(*Reload(*index, OnDiskOptions()), {vectors[0]});
}

// A deleted node stays in the HNSW graph, but its vector can no longer be read. This test trains
// and retrains the quantizer while the graph contains such nodes.
TEST_F(VectorsOnDisk, DeletedNodesWithoutVectorsDoNotHurtRecall) {
  const Vectors vectors = ClusteredVectors(6000, kDiskDimension, 1);
  const Vectors queries(vectors.begin(), vectors.begin() + 100);
  std::vector<double> recalls;
  for (const HnswOptions& options : {OnDiskOptions(), InMemoryOptions(OnDiskOptions())}) {
    auto index = testing::CreateOrDie(options);
    for (auto first = vectors.begin(); first != vectors.end(); first += 600) {
      const auto first_label = static_cast<uint64_t>(first - vectors.begin());
      const std::vector<Slot> slots = Add(*index, Vectors(first, first + 600), first_label);
      for (size_t i = 0; i < slots.size(); i += 11) index->Delete(slots[i]);
      index = Reload(*index, options);
    }
    ASSERT_GT(index->Stats().deleted_count, 500u);
    ExpectExactDistances(*index, queries);
    recalls.push_back(testing::RecallAt10(*index, queries, 32));
  }
  EXPECT_GE(recalls[0], recalls[1] - 0.02);
}

TEST_F(VectorsOnDisk, DuplicateOfADeletedVectorHasExactDistance) {
  const auto index = testing::CreateOrDie(OnDiskOptions());
  const Vectors vectors = ClusteredVectors(100, kDiskDimension, 1);
  const std::vector<Slot> slots = Add(*index, vectors);
  Add(*index, {vectors[7]}, 100);
  index->Delete(slots[7]);
  const auto loaded = Reload(*index, OnDiskOptions());
  const std::vector<Hit> hits = SearchOrDie(*loaded, vectors[7], {.k = 100, .effort = {.ef = 100}});
  EXPECT_EQ(hits.front().label, 100u);
  EXPECT_EQ(hits.front().distance, 0);
}

TEST_F(VectorsOnDisk, DuplicatesOfDeletedVectorsAreFoundAfterQuantizerTraining) {
  auto index = testing::CreateOrDie(OnDiskOptions());
  const Vectors vectors = ClusteredVectors(1500, kDiskDimension, 1);
  const auto first = vectors.begin();
  const std::vector<Slot> slots = Add(*index, Vectors(first, first + 500));
  Add(*index, Vectors(first, first + 10), vectors.size());
  for (size_t i = 0; i < 10; ++i) index->Delete(slots[i]);
  index = Reload(*index, OnDiskOptions());  // Empties the cache.
  Add(*index, Vectors(first + 500, vectors.end()), 500);
  for (size_t i = 0; i < 10; ++i) {
    EXPECT_EQ(SearchOrDie(*index, vectors[i], {}).front().label, vectors.size() + i);
  }
}

TEST_F(VectorsOnDisk, VectorIsFoundAfterReadErrorDuringQuantizerTraining) {
  const auto index = testing::CreateOrDie(OnDiskOptions());
  const Vectors vectors = ClusteredVectors(kDiskCount, kDiskDimension, 1);
  for (size_t i = 0; i < vectors.size(); ++i) {
    source_->Add(vectors[i]);
    ASSERT_TRUE(index->Put(vectors[i], i).ok());
  }
  source_->SetError(Internal("I/O error"), 500);
  index->IndexPending(1);
  source_->SetError(OkStatus());
  index->IndexPending(1);
  EXPECT_NE(index->core().codes.current(), nullptr);
  EXPECT_EQ(SearchOrDie(*index, vectors[500], {.k = 1, .exact = true}).front().label, 500u);
}

// The vector of a point whose payload changes disappears until its slot has the new label.
TEST_F(VectorsOnDisk, VectorIsFoundAfterItDisappearedDuringTheFirstTraining) {
  const auto index = testing::CreateOrDie(OnDiskOptions());
  const Vectors vectors = ClusteredVectors(kDiskCount, kDiskDimension, 1);
  for (size_t i = 0; i < vectors.size(); ++i) {
    if (i != 500) source_->Add(vectors[i]);
    ASSERT_TRUE(index->Put(vectors[i], i).ok());
  }
  index->IndexPending(1);
  source_->Add(vectors[500]);
  index->IndexPending(1);
  EXPECT_NE(index->core().codes.current(), nullptr);
  EXPECT_EQ(SearchOrDie(*index, vectors[500], {.k = 1, .exact = true}).front().label, 500u);
}

TEST_F(VectorsOnDisk, SearchWithoutRescoringReadsNoVectors) {
  for (const Metric metric : {Metric::kL2, Metric::kDot}) {
    SCOPED_TRACE(MetricName(metric));
    HnswOptions options = OnDiskOptions(metric);
    options.quantization = Quantization::kRabitq1;
    source_->SetError(OkStatus());
    const auto built = testing::CreateOrDie(options);
    const Vectors vectors = ClusteredVectors(1100, kDiskDimension, 1);
    Add(*built, vectors);
    const auto index = Reload(*built, options);
    source_->SetError(Internal("must not be read"));
    for (size_t i = 0; i < 3; ++i) {
      EXPECT_EQ(index->Search(vectors[i], {.rescore = false}).status(), OkStatus());
    }
  }
}

// One-bit codes rank these vectors poorly, because all of them are about equally far apart.
TEST_F(VectorsOnDisk, LowBitCodesBoundTheReadsOfInsertionsDeletionsAndSearches) {
  HnswOptions options = OnDiskOptions();
  options.quantization = Quantization::kRabitq1;
  const auto index = testing::CreateOrDie(options);
  const Vectors vectors = ClusteredVectors(kDiskCount + 200, kDiskDimension, 1, 1);
  const std::vector<Slot> slots = Add(*index, {vectors.begin(), vectors.begin() + kDiskCount});
  source_->read_count = 0;
  Add(*index, {vectors.begin() + kDiskCount, vectors.end()}, kDiskCount);
  for (size_t i = 0; i < slots.size(); i += 3) index->Delete(slots[i]);
  testing::ConsolidateAll(*index);
  EXPECT_LT(source_->read_count, 200u);

  const Vectors queries = ClusteredVectors(30, kDiskDimension, 3, 1);
  const auto measure = [&](const std::vector<float>& query) {
    const uint64_t before = source_->read_count;
    const SearchTrace trace;
    SearchOrDie(*index, query, {.effort = {.ef = 20}});
    EXPECT_EQ(trace.vector_read_count(), source_->read_count - before);
    EXPECT_LE(trace.vector_read_count(), trace.rescored_count());
    EXPECT_LT(trace.rescored_count(), 1000u);
    return std::pair(trace.compared_count(), trace.rescored_count());
  };
  const auto first_cost = measure(queries[0]);
  for (const auto& query : queries) measure(query);
  EXPECT_EQ(measure(queries[0]), first_cost) << "the cost must not depend on earlier searches";
}

TEST_F(VectorsOnDisk, LowBitCodesBoundTheReadsOfScansAndRecommendations) {
  HnswOptions options = OnDiskOptions();
  options.quantization = Quantization::kRabitq1;
  options.full_scan_threshold_components = kDiskCount * kDiskDimension;
  const auto index = testing::CreateOrDie(options);
  const Vectors vectors = ClusteredVectors(kDiskCount, kDiskDimension, 1, 30);
  Add(*index, vectors);
  const auto expect_most_of = [](const auto& exact, const auto& hits, uint64_t read_count) {
    EXPECT_LT(read_count, 400u);
    const auto is_exact = [&](const auto& hit) {
      return std::any_of(exact.begin(), exact.end(),
                         [&](const auto& other) { return other.label == hit.label; });
    };
    EXPECT_GE(std::count_if(hits.begin(), hits.end(), is_exact), 9);
  };
  for (size_t i = 0; i < 10; ++i) {
    SearchOptions search{
        .k = 10, .effort = {.ef = 100}, .filter = [](Slot slot) { return slot % 2 == 0; }};
    SearchOptions exact = search;
    exact.exact = true;
    const ExampleScoring scoring{.kind = ExampleScoring::Kind::kBestScore,
                                 .positives = {{vectors[i]}, {vectors[i + 10]}}};
    const ExampleQuery examples({}, scoring);
    const std::vector<Hit> nearest = SearchOrDie(*index, vectors[i], exact);
    const std::vector<ScoredHit> recommended = index->SearchByExamples(examples, exact).value();
    {
      const SearchTrace trace;
      const std::vector<Hit> hits = SearchOrDie(*index, vectors[i], search);
      expect_most_of(nearest, hits, trace.rescored_count());
    }
    const SearchTrace trace;
    const std::vector<ScoredHit> hits = index->SearchByExamples(examples, search).value();
    expect_most_of(recommended, hits, trace.vector_read_count());
  }
}

TEST_F(VectorsOnDisk, LowBitCodesBoundTheReadsIfAllScoresTie) {
  HnswOptions options = OnDiskOptions();
  options.metric = Metric::kDot;
  options.quantization = Quantization::kRabitq1;
  const auto index = testing::CreateOrDie(options);
  Add(*index, ClusteredVectors(kDiskCount, kDiskDimension, 1, 30));
  const SearchTrace trace;
  EXPECT_EQ(SearchOrDie(*index, std::vector<float>(kDiskDimension), {.effort = {.ef = 20}}).size(),
            10u);
  EXPECT_LT(trace.rescored_count(), kDiskCount * 2 / 3);
}

TEST_F(VectorsOnDisk, SearchFailsIfAVectorCannotBeRead) {
  const auto built = testing::CreateOrDie(OnDiskOptions());
  const Vectors vectors = ClusteredVectors(kDiskCount, kDiskDimension, 1);
  Add(*built, vectors);
  const auto index = Reload(*built, OnDiskOptions());
  const Status error = Corruption("bad checksum");
  source_->SetError(error);
  EXPECT_EQ(index->Search(vectors[0], {}).status(), error);
  EXPECT_EQ(index->Search(vectors[0], {.exact = true}).status(), error);
  EXPECT_EQ(index->Search(vectors[0], {.ignore_codes = true}).status(), error);
  EXPECT_EQ(index->Distance(vectors[0], Slot{0}).status(), error);
  EXPECT_EQ(index->GetVector(0).status(), error);
  source_->SetError(OkStatus());
  EXPECT_EQ(SearchOrDie(*index, vectors[0], {}).front().label, 0u);
}

// An index whose cache has a budget. The process is taken to hold only other_bytes_ and the cache.
class CachedVectors : public VectorsOnDisk {
 protected:
  static constexpr uint64_t kLimitBytes = 100 << 20;
  static constexpr uint64_t kRowBytes = kDiskDimension * sizeof(float);
  static constexpr uint64_t kRecentBytes = 1024 * kRowBytes;  // The vectors that were read last.

  HnswOptions Options() {
    HnswOptions options = InMemoryOptions(OnDiskOptions());
    options.cache_budget = &budget_;
    return options;
  }
  void SetOtherBytes(uint64_t bytes) {
    other_bytes_ = bytes;
    memory_.Tick();
  }

  uint64_t other_bytes_ = 0;
  MemoryGovernor memory_{kLimitBytes,
                         [this] { return other_bytes_ + memory_.caches().cached_bytes(); }};
  CacheBudget& budget_ = memory_.caches();
};

TEST_F(CachedVectors, EvictionAndRefillChangeNeitherResultsNorRequiredMemory) {
  auto index = testing::CreateOrDie(Options());
  const Vectors vectors = ClusteredVectors(kDiskCount, kDiskDimension, 1);
  Add(*index, vectors);
  const std::vector<Hit> expected = SearchOrDie(*index, vectors[0], {});
  const uint64_t required_bytes = index->Stats().memory_bytes;
  EXPECT_EQ(source_->read_count, 0u);
  EXPECT_EQ(budget_.cached_bytes(), kDiskCount * kRowBytes);

  SetOtherBytes(kLimitBytes * 2 / 3);
  EXPECT_FALSE(index->HasVectorsInMemory());
  EXPECT_FALSE(index->FillCache());
  EXPECT_EQ(index->Stats().cached_bytes, 0u);
  EXPECT_EQ(index->Stats().memory_bytes, required_bytes);
  EXPECT_EQ(SearchOrDie(*index, vectors[0], {}), expected);
  EXPECT_GT(source_->read_count, 10u);
  EXPECT_LE(source_->batch_count, 3u);

  SetOtherBytes(0);
  testing::FillAll(*index);
  EXPECT_TRUE(index->HasVectorsInMemory());
  EXPECT_EQ(index->Stats().cached_bytes, kDiskCount * kRowBytes);
  source_->SetError(Internal("must not be read"));
  EXPECT_EQ(SearchOrDie(*index, vectors[0], {}), expected);
  index.reset();
  EXPECT_EQ(budget_.cached_bytes(), 0u);
}

TEST_F(CachedVectors, CacheStopsGrowingAtItsBudget) {
  constexpr uint64_t kRoomBytes = 1000 * kRowBytes;
  SetOtherBytes(memory_.soft_limit_bytes() - kRoomBytes);
  const auto index = testing::CreateOrDie(Options());
  const Vectors vectors = ClusteredVectors(kDiskCount, kDiskDimension, 1);
  Add(*index, vectors);
  testing::FillAll(*index);
  EXPECT_EQ(budget_.cached_bytes(), kRoomBytes + kRecentBytes);
  EXPECT_FALSE(index->HasVectorsInMemory());
  for (Slot slot = 0; slot < kDiskCount; ++slot)
    ASSERT_EQ(index->GetVector(slot).value(), vectors[slot]);
}

TEST_F(CachedVectors, RecentlyReadVectorsGiveWayWhenMemoryIsShort) {
  HnswOptions options = Options();
  options.on_disk = true;
  auto index = testing::CreateOrDie(options);
  const Vectors vectors = ClusteredVectors(kDiskCount, kDiskDimension, 1);
  Add(*index, vectors);
  EXPECT_EQ(index->Stats().cached_bytes, kRecentBytes);
  EXPECT_EQ(budget_.cached_bytes(), kRecentBytes);
  const std::vector<Hit> expected = SearchOrDie(*index, vectors[0], {});

  SetOtherBytes(memory_.soft_limit_bytes());
  EXPECT_EQ(SearchOrDie(*index, vectors[0], {}), expected);
  EXPECT_EQ(index->Stats().cached_bytes, 0u);

  SetOtherBytes(0);
  EXPECT_EQ(SearchOrDie(*index, vectors[0], {}), expected);
  EXPECT_GT(budget_.cached_bytes(), 0u);
  index.reset();
  EXPECT_EQ(budget_.cached_bytes(), 0u);
}

TEST_F(CachedVectors, LoadedIndexServesAtOnceAndFillsLaterDespiteAReadError) {
  const auto built = testing::CreateOrDie(Options());
  const Vectors vectors = ClusteredVectors(kDiskCount, kDiskDimension, 1);
  Add(*built, vectors);
  ASSERT_EQ(built->WriteCheckpoint(*built->TakeSnapshot(), file_.path(), 0), OkStatus());
  const auto index = Hnsw::Load(built->options(), file_.path()).value();
  ASSERT_FALSE(index->NeedsVectors());
  ASSERT_TRUE(index->FinishLoad().empty());
  EXPECT_EQ(source_->read_count, 0u);
  EXPECT_EQ(SearchOrDie(*index, vectors[0], {}), SearchOrDie(*built, vectors[0], {}));

  source_->SetError(Internal("I/O error"), 1500);
  testing::FillAll(*index);
  source_->SetError(OkStatus());
  EXPECT_FALSE(index->HasVectorsInMemory());
  testing::FillAll(*index);
  EXPECT_TRUE(index->HasVectorsInMemory());
  EXPECT_EQ(index->Stats().cached_bytes, kDiskCount * kRowBytes);
}

TEST_F(CachedVectors, BatchOfInsertionsDoesNotKeepEvictedVectorsInMemory) {
  HnswOptions options = Options();
  options.bulk_backlog_min = 100;
  const auto index = testing::CreateOrDie(options);
  for (const auto& vector : ClusteredVectors(kDiskCount, kDiskDimension, 1)) {
    source_->Add(vector);
    ASSERT_TRUE(index->Put(vector, 0).ok());
  }
  index->IndexPending(1);
  EXPECT_EQ(index->ReleaseCache(1), kDiskCount * kRowBytes);
  // If the evicted bytes were still waiting to be freed, the budget would see room for them.
  SetOtherBytes(memory_.soft_limit_bytes());
  EXPECT_FALSE(index->FillCache());
  IndexAll(*index);
  EXPECT_GE(testing::RecallAt10(*index, ClusteredVectors(20, kDiskDimension, 2), 100), 0.95);
}

TEST_F(CachedVectors, ByteVectorsAreHeldOnlyAsCodesUntilOneIsNotByteValued) {
  auto index = testing::CreateOrDie(Options());
  const Vectors vectors = testing::ByteVectors(kDiskCount, kDiskDimension, 1);
  Add(*index, vectors);
  testing::FillAll(*index);
  EXPECT_EQ(index->Stats().cached_bytes, 0u);
  index = Reload(*index, Options());
  EXPECT_TRUE(index->HasVectorsInMemory());
  EXPECT_EQ(index->GetVector(7).value(), vectors[7]);
  ExpectExactDistances(*index, ClusteredVectors(5, kDiskDimension, 2));
  EXPECT_EQ(index->Stats().cached_bytes, 0u);
  EXPECT_EQ(source_->read_count, 0u);

  Vectors inexact = {vectors[0]};
  inexact[0][0] += 0.25f;
  Add(*index, inexact, kDiskCount);
  testing::FillAll(*index);
  EXPECT_EQ(index->Stats().cached_bytes, (kDiskCount + 1) * kRowBytes);
  ExpectExactDistances(*index, {vectors[0]});
}

TEST_F(CachedVectors, VectorsWithoutQuantizationAreRequired) {
  HnswOptions options = Options();
  options.quantization = Quantization::kNone;
  SetOtherBytes(kLimitBytes);
  const auto built = testing::CreateOrDie(options);
  Add(*built, ClusteredVectors(500, kDiskDimension, 1));
  const auto index = Reload(*built, options);
  EXPECT_EQ(index->ReleaseCache(UINT64_MAX), 0u);
  EXPECT_GT(index->Stats().memory_bytes, 500 * kRowBytes);
  source_->SetError(Internal("must not be read"));
  ExpectSameResults(*index, *built);
}

}  // namespace
}  // namespace vectron::index
