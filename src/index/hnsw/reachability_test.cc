// Tests that the graph stays strongly connected under insertions and deletions.

#include <gtest/gtest.h>

#include <vector>

#include "base/runtime.h"
#include "base/thread.h"
#include "index/testing/fixtures.h"
#include "index/testing/synthetic_datasets.h"

namespace vectron::index {
namespace {

using testing::ConsolidateAll;
using testing::CountUnreachable;
using testing::IndexAll;
using testing::MakeIndex;
using testing::SearchOrDie;
using testing::SyntheticDataset;
using testing::Vectors;

Vectors RowsOf(const SyntheticDataset& data) {
  Vectors rows;
  for (size_t i = 0; i < data.count(); ++i)
    rows.emplace_back(data.Row(i).begin(), data.Row(i).end());
  return rows;
}

// Searches for each vector with the given ef and returns how many searches miss the nearest
// neighbor.
size_t CountMissed(const Hnsw& index, const Vectors& vectors, uint32_t ef) {
  size_t missed_count = 0;
  for (const auto& vector : vectors) {
    SearchOptions options{.k = 1, .effort = {.ef = ef}};
    const auto found = SearchOrDie(index, vector, options);
    options.exact = true;
    missed_count +=
        found.empty() || found[0].distance > SearchOrDie(index, vector, options)[0].distance;
  }
  return missed_count;
}

// Returns recall@k over the dataset's queries.
double RecallOf(const Hnsw& index, const SyntheticDataset& data, uint32_t ef) {
  const size_t count = data.queries.size() / data.dimension;
  size_t found = 0;
  for (size_t i = 0; i < count; ++i) {
    const std::vector<float> query(data.Query(i).begin(), data.Query(i).end());
    const auto exact = SearchOrDie(index, query, {.k = data.k, .exact = true});
    for (const Hit& hit : SearchOrDie(index, query, {.k = data.k, .effort = {.ef = ef}})) {
      found += hit.distance <= exact.back().distance;
    }
  }
  return static_cast<double>(found) / static_cast<double>(count * data.k);
}

HnswOptions OptionsOf(const SyntheticDataset& data) {
  return {.dimension = static_cast<uint32_t>(data.dimension),
          .metric = data.metric,
          .m = 8,
          .ef_construction = 40};
}

class EveryDataset : public ::testing::TestWithParam<std::string_view> {};

std::vector<std::string_view> DatasetNames() {
  std::vector<std::string_view> names;
  for (const testing::DatasetGenerator& kind : testing::DatasetGenerators())
    names.push_back(kind.name);
  return names;
}

INSTANTIATE_TEST_SUITE_P(Reachability, EveryDataset, ::testing::ValuesIn(DatasetNames()),
                         [](const auto& info) {
                           std::string name(info.param);
                           std::erase(name, '-');
                           return name;
                         });

TEST_P(EveryDataset, StaysConnectedAfterInsertsDeletesAndReload) {
  const SyntheticDataset data = *testing::GenerateDataset(GetParam(), 3000, 1, 7);
  const Vectors vectors = RowsOf(data);
  std::unique_ptr<Hnsw> index = MakeIndex(OptionsOf(data));
  std::vector<Slot> slots;
  for (size_t i = 0; i < 2000; ++i) {
    slots.push_back(*index->Put(vectors[i], i));
    if (i % 500 != 499) continue;
    IndexAll(*index);
    EXPECT_EQ(CountUnreachable(*index), 0u) << i;
  }
  // Delete a contiguous range first, then scattered vectors.
  for (size_t i = 0; i < 700; ++i) index->Delete(slots[i]);
  ConsolidateAll(*index);
  EXPECT_EQ(index->Stats().deleted_count, 0u);
  EXPECT_EQ(CountUnreachable(*index), 0u);
  for (size_t i = 700; i < 2000; i += 2) index->Delete(slots[i]);
  for (size_t i = 2000; i < 3000; ++i) ASSERT_TRUE(index->Put(vectors[i], i).ok());
  IndexAll(*index);
  EXPECT_EQ(CountUnreachable(*index), 0u);

  const testing::TempFile file;
  ASSERT_TRUE(index->WriteCheckpoint(*index->TakeSnapshot(), file.path(), 0).ok());
  auto loaded = testing::LoadCopyOf(*index, file.path());
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_EQ(CountUnreachable(**loaded), 0u);
  ConsolidateAll(**loaded);
  EXPECT_EQ((*loaded)->Stats().deleted_count, 0u);
  EXPECT_EQ(CountUnreachable(**loaded), 0u);
  EXPECT_EQ(CountMissed(**loaded, {vectors.begin() + 2000, vectors.end()}, 2000), 0u);
}

TEST_P(EveryDataset, RecallGrowsWithEfAndReachesOne) {
  constexpr uint32_t kCount = 3000;
  const SyntheticDataset data = *testing::GenerateDataset(GetParam(), kCount, 100, 9);
  const auto index = MakeIndex(OptionsOf(data));
  testing::PutAll(*index, RowsOf(data));
  IndexAll(*index);
  double recall = 0;
  double best_recall = 0;
  for (uint32_t ef = data.k;; ef *= 2) {
    recall = RecallOf(*index, data, ef);
    // Allow recall to drop by 1% as ef grows. When the last hits of a search have equal distances,
    // the index repeats the search with a larger k, which raises recall. A small ef may trigger
    // this retry while a larger ef does not.
    EXPECT_GE(recall + best_recall / 100, best_recall) << ef;
    best_recall = std::max(recall, best_recall);
    if (ef >= kCount) break;
  }
  EXPECT_EQ(recall, 1.0);
}

// In these datasets, the number of vectors that share one quantized code far exceeds ef. The search
// must find the nearest of them, although distances computed from the codes cannot rank them.
TEST(Reachability, FindsVectorsThatShareACode) {
  for (const std::string_view kind : {"places", "versions"}) {
    const SyntheticDataset data = *testing::GenerateDataset(kind, 6000, 1, 2);
    const Vectors vectors = RowsOf(data);
    const auto index = MakeIndex(OptionsOf(data));
    testing::PutAll(*index, vectors);
    IndexAll(*index);
    const Vectors subset(vectors.begin(), vectors.begin() + 300);
    size_t missed_count_max = subset.size() / 100;
    for (const uint32_t ef : {64, 64, 256, 1024, 4096, 6000}) {
      const size_t missed_count = CountMissed(*index, subset, ef);
      EXPECT_LE(missed_count, missed_count_max) << kind << " " << ef;
      missed_count_max = std::min(missed_count, missed_count_max);
    }
  }
}

// Each cluster has several times ef_construction nodes, so all of a node's candidate neighbors are
// in its own cluster. A search must still be able to get from one cluster to another.
TEST(Reachability, FindsAllMembersOfDistantClusters) {
  constexpr size_t kGroupCount = 100;
  const Vectors centers = testing::ClusteredVectors(kGroupCount, 16, 1, kGroupCount);
  Vectors vectors = testing::ClusteredVectors(12'000, 16, 2, 1, {0.001f});
  for (size_t i = 0; i < vectors.size(); ++i) {
    for (size_t d = 0; d < 16; ++d) vectors[i][d] += centers[i % kGroupCount][d];
  }
  const auto index = MakeIndex({.dimension = 16, .m = 8, .ef_construction = 40});
  testing::PutAll(*index, vectors);
  IndexAll(*index);
  EXPECT_LE(CountMissed(*index, vectors, 64), vectors.size() / 200);
}

// The first vectors inserted into an empty region of the space have no nearby nodes that could link
// to them. They must still be reachable.
TEST(Reachability, NewDistantClustersStayConnected) {
  constexpr size_t kOld = 12'000;
  constexpr size_t kGroupCount = 60;
  // The existing vectors follow a random walk.
  Vectors old = testing::ClusteredVectors(kOld, 8, 1, 1, {2.0f});
  const Vectors steps = testing::ClusteredVectors(kOld, 8, 5, 1, {0.4f});
  std::vector<double> mean(8);
  for (const auto& step : steps) {
    for (size_t d = 0; d < 8; ++d) mean[d] += step[d] / kOld;
  }
  std::vector<double> position(8);
  for (size_t i = 0; i < kOld; ++i) {
    for (size_t d = 0; d < 8; ++d) {
      position[d] += steps[i][d] - mean[d];
      old[i][d] += static_cast<float>(position[d]);
    }
  }
  const auto index = MakeIndex({.dimension = 8});
  testing::PutAll(*index, old);
  IndexAll(*index);
  const Vectors centers = testing::ClusteredVectors(kGroupCount, 8, 2, kGroupCount, {40.0f});
  Vectors new_vectors = testing::ClusteredVectors(6'000, 8, 3, 1, {0.2f});
  Random random(3);
  for (size_t i = 0; i < new_vectors.size(); ++i) {
    const std::vector<float>& center = centers[random.Below(kGroupCount)];
    for (size_t d = 0; d < 8; ++d) new_vectors[i][d] += center[d];
    ASSERT_TRUE(index->Put(new_vectors[i], kOld + i).ok());
    if (i % 100 == 0) IndexAll(*index);
  }
  IndexAll(*index);
  EXPECT_LE(CountMissed(*index, new_vectors, 100), new_vectors.size() / 1000);
}

TEST(Reachability, FindsOutliersAfterDeletionsAndReload) {
  for (const std::string_view kind : {"outliers", "off-topic", "islands"}) {
    const SyntheticDataset data = *testing::GenerateDataset(kind, 12'000, 1, 4);
    const Vectors vectors = RowsOf(data);
    auto index = MakeIndex(OptionsOf(data));
    const std::vector<Slot> slots = testing::PutAll(*index, vectors);
    IndexAll(*index);
    // The graph stays connected through a spanning tree. The first kDeleted vectors, which are
    // deleted below, include the first node of each cluster and many other nodes' parents in that
    // tree.
    constexpr size_t kDeleted = 4'000;
    Vectors outliers;
    for (const uint32_t row : data.outliers) {
      if (row >= kDeleted) outliers.push_back(vectors[row]);
    }
    EXPECT_EQ(CountMissed(*index, outliers, 32), 0u) << kind;
    for (size_t i = 0; i < kDeleted; ++i) index->Delete(slots[i]);
    ConsolidateAll(*index);
    EXPECT_EQ(CountMissed(*index, outliers, 32), 0u) << kind;
    const testing::TempFile file;
    ASSERT_TRUE(index->WriteCheckpoint(*index->TakeSnapshot(), file.path(), 0).ok());
    index = *testing::LoadCopyOf(*index, file.path());
    EXPECT_EQ(CountMissed(*index, outliers, 32), 0u) << kind;
  }
}

TEST(Reachability, DotProductSearchFindsVectorsWithSmallestAndLargestNorms) {
  // The best results have the smallest norms in the first dataset and the largest in the second.
  for (const std::string_view kind : {"negative-products", "few-long"}) {
    const SyntheticDataset data = *testing::GenerateDataset(kind, 8'000, 100, 4);
    const auto index = MakeIndex(OptionsOf(data));
    testing::PutAll(*index, RowsOf(data));
    IndexAll(*index);
    EXPECT_GE(RecallOf(*index, data, 64), 0.98) << kind;
  }
}

// Each vector lies on its own axis, so all are equidistant.
TEST(Reachability, FindsEquidistantVectors) {
  constexpr size_t kCount = 256;
  const auto index = MakeIndex({.dimension = kCount});
  Vectors vectors(kCount, std::vector<float>(kCount));
  for (size_t i = 0; i < kCount; ++i) {
    vectors[i][i] = 10;
    vectors[i][(i + 97) % kCount] = 0.001f;
  }
  testing::PutAll(*index, vectors);
  IndexAll(*index);
  EXPECT_EQ(CountUnreachable(*index), 0u);
  EXPECT_EQ(CountMissed(*index, vectors, kCount), 0u);
}

// In these datasets, many nodes link to the same few hub nodes. With the smallest m, a hub's
// neighbor list is far too short to link back to all of them.
TEST(Reachability, StaysConnectedWithMinimumM) {
  for (const std::string_view kind : {"one-hot", "groups", "recommender"}) {
    const SyntheticDataset data = *testing::GenerateDataset(kind, 1500, 1, 3);
    HnswOptions options = OptionsOf(data);
    options.m = kMMin;
    const auto index = MakeIndex(options);
    std::vector<Slot> slots = testing::PutAll(*index, RowsOf(data));
    IndexAll(*index);
    EXPECT_EQ(CountUnreachable(*index), 0u) << kind;
    for (size_t i = 0; i < slots.size(); i += 3) index->Delete(slots[i]);
    ConsolidateAll(*index);
    EXPECT_EQ(CountUnreachable(*index), 0u) << kind;
  }
}

// A search returns all live copies of a vector, no matter how many copies there are or which other
// copies were deleted.
TEST(Duplicates, SearchReturnsAllCopies) {
  for (const Metric metric : kMetrics) {
    constexpr size_t kGroupCount = 150;
    const Vectors vectors = testing::ClusteredVectors(kGroupCount, 16, 3);
    std::unique_ptr<Hnsw> index =
        MakeIndex({.dimension = 16, .metric = metric, .m = 8, .ef_construction = 40});
    std::vector<std::vector<Slot>> members(kGroupCount);
    for (size_t i = 0; i < kGroupCount * 30; ++i) {
      members[i % kGroupCount].push_back(*index->Put(vectors[i % kGroupCount], i));
      if (i % 1000 == 0) IndexAll(*index);
    }
    IndexAll(*index);
    const auto expect_found = [&](const char* when) {
      EXPECT_EQ(CountUnreachable(*index), 0u) << when;
      for (size_t group = 0; group < kGroupCount; ++group) {
        // A group is the copies of one vector. Compare the hits with an exact search rather than
        // with the group, because with the dot metric the best hits may belong to other groups.
        const auto count = static_cast<uint32_t>(members[group].size());
        if (count == 0) continue;
        const auto exact = SearchOrDie(*index, vectors[group], {.k = count, .exact = true});
        const auto hits = SearchOrDie(*index, vectors[group], {.k = count});
        EXPECT_EQ(hits.size(), count);
        EXPECT_EQ(hits.back().distance, exact.back().distance)
            << when << " " << MetricName(metric) << group;
      }
    };
    expect_found("built");
    // The copies of a vector are kept in a linked list. Delete the heads of such lists, entries in
    // the middle, and entire lists.
    for (size_t group = 0; group < kGroupCount; ++group) {
      std::vector<Slot>& slots = members[group];
      for (size_t i = group % 20 == 0 ? slots.size() : group % 7; i > 0; --i) {
        index->Delete(slots[i - 1]);
        slots.erase(slots.begin() + static_cast<ptrdiff_t>(i - 1));
      }
      if (slots.size() > 20) index->Delete(slots[15]), slots.erase(slots.begin() + 15);
    }
    expect_found("deleted");
    const testing::TempFile file;
    ASSERT_TRUE(index->WriteCheckpoint(*index->TakeSnapshot(), file.path(), 0).ok());
    ConsolidateAll(*index);
    expect_found("consolidated");
    index = *testing::LoadCopyOf(*index, file.path());
    expect_found("loaded");
    ConsolidateAll(*index);
    IndexAll(*index);
    expect_found("loaded and consolidated");
  }
}

TEST(Reachability, StaysConnectedUnderConcurrentReplacement) {
  const SyntheticDataset data = *testing::GenerateDataset("clusters", 6000, 1, 5);
  const Vectors vectors = RowsOf(data);
  const auto index = MakeIndex(OptionsOf(data));
  std::vector<Slot> slots(2000);
  for (size_t i = 0; i < slots.size(); ++i) slots[i] = *index->Put(vectors[i], i);
  std::atomic<bool> done = false;
  SystemRuntime().RunInParallel("churn", 4, [&](int thread) {
    if (thread > 0) {
      while (!done || index->Stats().unindexed_vector_count > 0) {
        index->IndexPending(16);
        index->Consolidate();
      }
      return;
    }
    for (size_t i = 2000; i < vectors.size(); ++i) {
      testing::Replace(*index, &slots[i % slots.size()], vectors[i], i);
      if (i % 64 == 0) index->IndexPending(64);
    }
    done = true;
  });
  ConsolidateAll(*index);
  EXPECT_EQ(CountUnreachable(*index), 0u);
}

}  // namespace
}  // namespace vectron::index
