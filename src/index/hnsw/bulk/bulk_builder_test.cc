// Tests of indexing in batches. The reference is an index that inserts one vector at a time.

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <string>
#include <vector>

#include "index/common/search_trace.h"
#include "index/testing/fake_vector_source.h"
#include "index/testing/fixtures.h"
#include "index/testing/synthetic_datasets.h"

namespace vectron::index {
namespace {

using testing::ClusteredVectors;
using testing::CountUnreachable;
using testing::IndexAll;
using testing::MakeIndex;
using testing::PutAll;
using testing::SearchOrDie;
using testing::Vectors;

constexpr uint64_t kNeverInBulk = ~uint64_t{0};

HnswOptions SmallBatchOptions(size_t dimension, Metric metric = Metric::kL2) {
  return {.dimension = static_cast<uint32_t>(dimension),
          .metric = metric,
          .m = 8,
          .ef_construction = 64,
          .bulk_backlog_min = 400};
}

// Indexes all vectors and returns the number of distances that graph searches computed for that.
uint64_t IndexAndCountDistances(Hnsw& index) {
  const SearchTrace trace;
  IndexAll(index);
  return trace.compared_count();
}

std::unique_ptr<Hnsw> LoadInThirds(const HnswOptions& options, const Vectors& vectors) {
  auto index = MakeIndex(options);
  for (size_t i = 0; i < vectors.size(); ++i) {
    EXPECT_TRUE(index->Put(vectors[i], i).ok());
    if ((i + 1) % (vectors.size() / 3) == 0) IndexAll(*index);
  }
  IndexAll(*index);
  return index;
}

// Returns recall@10 against distances that are computed here. Ties count as correct.
double TrueRecall(const Hnsw& index, const Vectors& vectors, const Vectors& queries) {
  size_t found = 0;
  for (const auto& query : queries) {
    std::vector<double> distances;
    for (const auto& vector : vectors) {
      distances.push_back(testing::TrueDistance(index.options().metric, query, vector));
    }
    std::vector<double> nearest = distances;
    std::nth_element(nearest.begin(), nearest.begin() + 9, nearest.end());
    for (const Hit& hit : SearchOrDie(index, query, {.effort = {.ef = 64}})) {
      found += distances[hit.label] <= nearest[9];
    }
  }
  return static_cast<double>(found) / static_cast<double>(10 * queries.size());
}

void ExpectAsGoodAsSingleInserts(HnswOptions options, const Vectors& vectors,
                                 const Vectors& queries) {
  const auto bulk = LoadInThirds(options, vectors);
  EXPECT_EQ(CountUnreachable(*bulk), 0u);
  options.bulk_backlog_min = kNeverInBulk;
  EXPECT_GE(TrueRecall(*bulk, vectors, queries),
            TrueRecall(*LoadInThirds(options, vectors), vectors, queries) - 0.03);
}

Vectors SplitRows(const std::vector<float>& values, size_t dimension) {
  Vectors rows;
  for (auto it = values.begin(); it != values.end(); it += static_cast<ptrdiff_t>(dimension)) {
    rows.emplace_back(it, it + static_cast<ptrdiff_t>(dimension));
  }
  return rows;
}

TEST(BulkBuilder, KeepsRecallOnHardData) {
  for (const testing::DatasetGenerator& kind : testing::DatasetGenerators()) {
    SCOPED_TRACE(kind.name);
    const testing::SyntheticDataset data = *testing::GenerateDataset(kind.name, 3600, 60, 5);
    ExpectAsGoodAsSingleInserts(SmallBatchOptions(data.dimension, data.metric),
                                SplitRows(data.base, data.dimension),
                                SplitRows(data.queries, data.dimension));
  }
}

TEST(BulkBuilder, KeepsRecallOnSortedInputForEachMetric) {
  Vectors vectors = ClusteredVectors(3600, 20, 1, 50, {3, 1, 1, 1, 1});
  std::sort(vectors.begin(), vectors.end());
  for (const Metric metric : kMetrics) {
    SCOPED_TRACE(MetricName(metric));
    ExpectAsGoodAsSingleInserts(SmallBatchOptions(20, metric), vectors,
                                ClusteredVectors(60, 20, 2, 50, {3, 1, 1, 1, 1}));
  }
}

TEST(BulkBuilder, WorksWithEachCodeWidthAndReadsFewVectorsFromDisk) {
  constexpr size_t kOldCount = 1500;
  const Vectors vectors = ClusteredVectors(4000, 96, 1, 200);
  const Vectors queries = ClusteredVectors(40, 96, 2, 200);
  for (const Quantization quantization : kQuantizations) {
    for (const bool on_disk : {false, true}) {
      if (on_disk && quantization == Quantization::kNone) continue;
      SCOPED_TRACE(std::string(QuantizationName(quantization)) + (on_disk ? " on disk" : ""));
      const auto source = std::make_shared<testing::FakeVectorSource>();
      HnswOptions options = SmallBatchOptions(96);
      options.quantization = quantization;
      options.vector_source = source;
      options.on_disk = on_disk;
      const auto index = MakeIndex(options);
      for (size_t i = 0; i < vectors.size(); ++i) {
        source->Add(vectors[i]);
        ASSERT_TRUE(index->Put(vectors[i], i).ok());
        if (i == kOldCount) IndexAll(*index);
      }
      index->IndexPending(1);  // Retrains the quantizer if that is due, which reads all vectors.
      source->read_count = 0;
      IndexAll(*index);
      // One read per vector, and those of the few nodes that need a full search.
      EXPECT_LT(source->read_count, 5 * (vectors.size() - kOldCount));
      EXPECT_EQ(CountUnreachable(*index), 0u);
      EXPECT_GE(TrueRecall(*index, vectors, queries), 0.95);
    }
  }
}

TEST(BulkBuilder, AddsLargeBacklogToExistingGraphWithLessSearching) {
  const Vectors vectors = ClusteredVectors(8000, 16, 1, 1);
  const auto distances_for = [&](uint64_t backlog_min) {
    HnswOptions options = SmallBatchOptions(16);
    options.bulk_backlog_min = backlog_min;
    const auto index = MakeIndex(options);
    for (size_t i = 0; i < vectors.size(); ++i) {
      EXPECT_TRUE(index->Put(vectors[i], i).ok());
      if (i < 3000) IndexAll(*index);
    }
    const uint64_t count = IndexAndCountDistances(*index);
    EXPECT_GE(TrueRecall(*index, vectors, ClusteredVectors(40, 16, 2, 1)), 0.97);
    return count;
  };
  EXPECT_LT(3 * distances_for(HnswOptions().bulk_backlog_min), distances_for(kNeverInBulk));
}

// The first batches can assign only a part of a much larger graph to cells.
TEST(BulkBuilder, PartitionsLargeGraphOverSeveralBatches) {
  const Vectors vectors = ClusteredVectors(5000, 16, 1, 1);
  HnswOptions options = SmallBatchOptions(16);
  options.bulk_backlog_min = 50;
  const auto index = MakeIndex(options);
  std::vector<uint64_t> distance_counts;
  for (size_t i = 0; i < vectors.size(); ++i) {
    ASSERT_TRUE(index->Put(vectors[i], i).ok());
    if (i < 4500) IndexAll(*index);
    if (i > 4500 && i % 50 == 49) distance_counts.push_back(IndexAndCountDistances(*index));
  }
  EXPECT_LT(2 * distance_counts.back(), distance_counts.front());
  EXPECT_EQ(CountUnreachable(*index), 0u);
}

TEST(BulkBuilder, UsesOnlyMemoryBelowTheSoftLimit) {
  const auto distances_with = [](uint64_t free_bytes) {
    uint64_t used_bytes = 0;
    MemoryGovernor memory(1 << 30, [&] { return used_bytes; });
    used_bytes = memory.soft_limit_bytes() - free_bytes;
    HnswOptions options = SmallBatchOptions(16);
    options.memory = &memory;
    const auto index = MakeIndex(options);
    PutAll(*index, ClusteredVectors(3000, 16, 1, 1));
    const uint64_t count = IndexAndCountDistances(*index);
    EXPECT_EQ(index->Stats().unindexed_vector_count, 0u);
    used_bytes = 0;
    EXPECT_TRUE(memory.Fits(memory.high_watermark_bytes()));  // Nothing is left reserved.
    return count;
  };
  EXPECT_LT(2 * distances_with(100 << 20), distances_with(100 << 10));
}

// Stops a batch at many points, as a crash or the removal of the index would.
TEST(BulkBuilder, IsSearchableAndRecoverableAfterEachStep) {
  const Vectors vectors = ClusteredVectors(1500, 16, 1);
  const auto index = MakeIndex(SmallBatchOptions(16));
  const std::vector<Slot> slots = PutAll(*index, vectors);
  uint64_t unindexed_count = vectors.size();
  for (size_t step = 0; index->IndexPending(100) > 0; ++step) {
    index->Delete(slots[step * 7]);
    EXPECT_LT(index->Stats().unindexed_vector_count, unindexed_count);
    unindexed_count = index->Stats().unindexed_vector_count;
    for (size_t i = 1; i < vectors.size(); i += 70) {
      EXPECT_EQ(SearchOrDie(*index, vectors[i], {.k = 1})[0].slot, slots[i]);
    }
    EXPECT_NE(SearchOrDie(*index, vectors[step * 7], {.k = 1})[0].slot, slots[step * 7]);
    if (step % 3 != 0) continue;
    const testing::TempFile file;
    ASSERT_TRUE(index->WriteCheckpoint(*index->TakeSnapshot(), file.path(), 0).ok());
    (*testing::LoadCopyOf(*index, file.path()))->IndexPending(16);  // Destroyed midway.
    const auto loaded = *testing::LoadCopyOf(*index, file.path());
    EXPECT_EQ(loaded->Stats().unindexed_vector_count, unindexed_count);
    IndexAll(*loaded);
    EXPECT_EQ(loaded->Stats().unindexed_vector_count, 0u);
    EXPECT_EQ(CountUnreachable(*loaded), 0u);
  }
  EXPECT_EQ(unindexed_count, 0u);
}

TEST(BulkBuilder, ChainsDuplicatesAndToleratesZeroVectors) {
  Vectors vectors = ClusteredVectors(6000, 16, 1);
  for (size_t i = 1; i < vectors.size(); ++i) {
    if (i % 2 == 0) vectors[i] = vectors[0];
    if (i % 10 == 1) vectors[i].assign(16, 0);
  }
  for (const Metric metric : {Metric::kL2, Metric::kCosine}) {
    const auto index = LoadInThirds(SmallBatchOptions(16, metric), vectors);
    EXPECT_EQ(CountUnreachable(*index), 0u);
    EXPECT_LT(SearchOrDie(*index, vectors[0], {.k = 3000}).back().distance, 1e-5);
    EXPECT_GE(testing::RecallAt10(*index, {vectors[3], vectors[15], vectors[27]}, 64), 0.9);
  }
}

}  // namespace
}  // namespace vectron::index
