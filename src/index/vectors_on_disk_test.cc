#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <map>

#include "index/external_vectors.h"
#include "index/hnsw_index.h"
#include "index/search/example_search.h"
#include "index/search_trace.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::ClusteredVectors;
using testing::IndexAll;
using testing::SearchOrDie;
using testing::TempFile;
using testing::Vectors;

constexpr uint32_t kDiskDimension = 128;
constexpr size_t kDiskCount = 3000;  // More vectors than fit in the index's cache.

// Stands in for the on-disk store from which the index reads full-precision vectors. Like the real
// store, it cannot return a deleted vector.
struct FakeVectorSource final : VectorSource {
  StatusOr<bool> Read(uint64_t label, uint64_t fingerprint,
                      std::span<float> vector) const override {
    ++read_count;
    VECTRON_RETURN_IF_ERROR(error);
    if (label == unreadable_label) return Internal("I/O error");
    const auto it = vectors.find(label);
    if (it == vectors.end() || Fingerprint(it->second) != fingerprint) return false;
    std::copy(it->second.begin(), it->second.end(), vector.begin());
    return true;
  }

  std::map<uint64_t, std::vector<float>> vectors;
  mutable uint64_t read_count = 0;
  Status error;
  std::optional<uint64_t> unreadable_label;
};

class VectorsOnDisk : public ::testing::Test {
 protected:
  IndexOptions OnDiskOptions(Metric metric = Metric::kL2) const {
    return {.dimension = kDiskDimension,
            .metric = metric,
            .m = 8,
            .ef_construction = 40,
            .vector_source = source_,
            .full_scan_threshold_components = 0};  // Use the graph even if the index is small.
  }
  static IndexOptions InMemoryOptions(IndexOptions options) {
    options.vector_source = nullptr;
    return options;
  }
  std::vector<Slot> Add(VectorIndex& index, const Vectors& vectors, uint64_t first_label = 0) {
    std::vector<Slot> slots;
    for (size_t i = 0; i < vectors.size(); ++i) {
      source_->vectors[first_label + i] = vectors[i];
      slots.push_back(index.Put(vectors[i], first_label + i).value());
    }
    IndexAll(index);
    return slots;
  }
  void Remove(VectorIndex& index, Slot slot) {
    source_->vectors.erase(index.Label(slot));
    index.Delete(slot);
  }
  std::unique_ptr<VectorIndex> Reload(VectorIndex& index, const IndexOptions& options) {
    EXPECT_EQ(index.WriteCheckpoint(*index.TakeSnapshot(), file_.path(), 0), OkStatus());
    const auto vector_of = [&](Slot, uint64_t label) { return source_->vectors.at(label); };
    return testing::LoadWithVectors(options, file_.path(), vector_of).value();
  }
  void ExpectExactDistances(const VectorIndex& index, const Vectors& queries) const {
    for (const auto& query : queries) {
      for (const Hit& hit : SearchOrDie(index, query, {})) {
        EXPECT_EQ(hit.distance, index.Distance(query, source_->vectors.at(hit.label)).value());
      }
    }
  }
  static void ExpectSameResults(const VectorIndex& a, const VectorIndex& b) {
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
    EXPECT_LE(on_disk->Stats().memory_bytes + float_bytes / 2, in_memory->Stats().memory_bytes);

    const auto loaded = Reload(*on_disk, on_disk->options());
    EXPECT_LT(std::filesystem::file_size(file_.path()), float_bytes / 2);
    EXPECT_EQ(ReasonOf(VectorIndex::Load(in_memory->options(), file_.path()).status()),
              Reason::kInvalidArgument);
    ExpectSameResults(*loaded, *Reload(*in_memory, in_memory->options()));
  }
}

TEST_F(VectorsOnDisk, CheckpointHoldsLowBitCodes) {
  IndexOptions options = OnDiskOptions(Metric::kDot);
  options.quantization = Quantization::kRabitq2;
  const auto index = testing::CreateOrDie(options);
  const std::vector<Slot> slots = Add(*index, ClusteredVectors(kDiskCount, kDiskDimension, 1));
  for (size_t i = 0; i < slots.size(); i += 10) Remove(*index, slots[i]);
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
  for (const IndexOptions& options : {OnDiskOptions(), InMemoryOptions(OnDiskOptions())}) {
    auto index = testing::CreateOrDie(options);
    for (auto first = vectors.begin(); first != vectors.end(); first += 600) {
      const auto first_label = static_cast<uint64_t>(first - vectors.begin());
      const std::vector<Slot> slots = Add(*index, Vectors(first, first + 600), first_label);
      for (size_t i = 0; i < slots.size(); i += 11) Remove(*index, slots[i]);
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
  Remove(*index, slots[7]);
  const auto loaded = Reload(*index, OnDiskOptions());
  const std::vector<Hit> hits = SearchOrDie(*loaded, vectors[7], {.k = 100, .ef = 100});
  EXPECT_EQ(hits.front().label, 100u);
  EXPECT_EQ(hits.front().distance, 0);
}

TEST_F(VectorsOnDisk, DuplicatesOfDeletedVectorsAreFoundAfterQuantizerTraining) {
  auto index = testing::CreateOrDie(OnDiskOptions());
  const Vectors vectors = ClusteredVectors(1500, kDiskDimension, 1);
  const auto first = vectors.begin();
  const std::vector<Slot> slots = Add(*index, Vectors(first, first + 500));
  Add(*index, Vectors(first, first + 10), vectors.size());
  for (size_t i = 0; i < 10; ++i) Remove(*index, slots[i]);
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
    source_->vectors[i] = vectors[i];
    ASSERT_TRUE(index->Put(vectors[i], i).ok());
  }
  source_->unreadable_label = 500;
  index->IndexPending(1);
  source_->unreadable_label.reset();
  index->IndexPending(1);
  EXPECT_NE(static_cast<const HnswIndex&>(*index).core().codes.current(), nullptr);
  EXPECT_EQ(SearchOrDie(*index, vectors[500], {.k = 1, .exact = true}).front().label, 500u);
}

TEST_F(VectorsOnDisk, SearchWithoutRescoringReadsNoVectors) {
  for (const Metric metric : {Metric::kL2, Metric::kDot}) {
    SCOPED_TRACE(MetricName(metric));
    IndexOptions options = OnDiskOptions(metric);
    options.quantization = Quantization::kRabitq1;
    source_->error = OkStatus();
    const auto built = testing::CreateOrDie(options);
    const Vectors vectors = ClusteredVectors(1100, kDiskDimension, 1);
    Add(*built, vectors);
    const auto index = Reload(*built, options);
    source_->error = Internal("must not be read");
    for (size_t i = 0; i < 3; ++i) {
      EXPECT_EQ(index->Search(vectors[i], {.rescore = false}).status(), OkStatus());
    }
  }
}

// One-bit codes rank these vectors poorly, because all of them are about equally far apart.
TEST_F(VectorsOnDisk, LowBitCodesBoundTheReadsOfInsertionsDeletionsAndSearches) {
  IndexOptions options = OnDiskOptions();
  options.quantization = Quantization::kRabitq1;
  const auto index = testing::CreateOrDie(options);
  const Vectors vectors = ClusteredVectors(kDiskCount + 200, kDiskDimension, 1, 1);
  const std::vector<Slot> slots = Add(*index, {vectors.begin(), vectors.begin() + kDiskCount});
  source_->read_count = 0;
  Add(*index, {vectors.begin() + kDiskCount, vectors.end()}, kDiskCount);
  for (size_t i = 0; i < slots.size(); i += 3) Remove(*index, slots[i]);
  testing::ConsolidateAll(*index);
  EXPECT_LT(source_->read_count, 200u);

  const Vectors queries = ClusteredVectors(30, kDiskDimension, 3, 1);
  const auto measure = [&](const std::vector<float>& query) {
    const uint64_t before = source_->read_count;
    const SearchTrace trace;
    SearchOrDie(*index, query, {.ef = 20});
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
  IndexOptions options = OnDiskOptions();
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
    SearchOptions search{.k = 10, .ef = 100, .filter = [](Slot slot) { return slot % 2 == 0; }};
    SearchOptions exact = search;
    exact.exact = true;
    const ExampleScoring scoring{.kind = ExampleScoring::Kind::kBestScore,
                                 .positives = {{vectors[i]}, {vectors[i + 10]}}};
    const ExampleQuery examples({}, scoring);
    const std::vector<Hit> nearest = SearchOrDie(*index, vectors[i], exact);
    const std::vector<ScoredHit> recommended = SearchByExamples(*index, examples, exact).value();
    {
      const SearchTrace trace;
      const std::vector<Hit> hits = SearchOrDie(*index, vectors[i], search);
      expect_most_of(nearest, hits, trace.rescored_count());
    }
    const SearchTrace trace;
    const std::vector<ScoredHit> hits = SearchByExamples(*index, examples, search).value();
    expect_most_of(recommended, hits, trace.vector_read_count());
  }
}

TEST_F(VectorsOnDisk, LowBitCodesBoundTheReadsIfAllScoresTie) {
  IndexOptions options = OnDiskOptions();
  options.metric = Metric::kDot;
  options.quantization = Quantization::kRabitq1;
  const auto index = testing::CreateOrDie(options);
  Add(*index, ClusteredVectors(kDiskCount, kDiskDimension, 1, 30));
  const SearchTrace trace;
  EXPECT_EQ(SearchOrDie(*index, std::vector<float>(kDiskDimension), {.ef = 20}).size(), 10u);
  EXPECT_LT(trace.rescored_count(), kDiskCount * 2 / 3);
}

TEST_F(VectorsOnDisk, SearchFailsIfAVectorCannotBeRead) {
  const auto built = testing::CreateOrDie(OnDiskOptions());
  const Vectors vectors = ClusteredVectors(kDiskCount, kDiskDimension, 1);
  Add(*built, vectors);
  const auto index = Reload(*built, OnDiskOptions());
  source_->error = Corruption("bad checksum");
  EXPECT_EQ(index->Search(vectors[0], {}).status(), source_->error);
  EXPECT_EQ(index->Search(vectors[0], {.exact = true}).status(), source_->error);
  EXPECT_EQ(index->Search(vectors[0], {.ignore_codes = true}).status(), source_->error);
  EXPECT_EQ(index->Distance(vectors[0], Slot{0}).status(), source_->error);
  EXPECT_EQ(index->GetVector(0).status(), source_->error);
  source_->error = OkStatus();
  source_->vectors.erase(0);
  EXPECT_EQ(ReasonOf(index->Search(vectors[0], {}).status()), Reason::kInternal);
  source_->vectors[0] = vectors[0];
  EXPECT_EQ(SearchOrDie(*index, vectors[0], {}).front().label, 0u);
}

}  // namespace
}  // namespace vectron::index
