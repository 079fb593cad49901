#include "index/multi/multivector_set.h"

#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <roaring/roaring.hh>
#include <set>

#include "base/memory_governor.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "index/testing/fake_vector_source.h"

// A MultivectorSet stores documents that each consist of one or more vectors, as in ColBERT. These
// tests use dimension 2, so {1, 0, 0, 1} is a document or query with two vectors.

namespace vectron::index {
namespace {

std::vector<uint64_t> LabelsOf(const StatusOr<std::vector<Hit>>& hits) {
  EXPECT_TRUE(hits.ok()) << hits.status();
  std::vector<uint64_t> labels;
  for (const Hit& hit : *hits) labels.push_back(hit.label);
  return labels;
}

MultivectorSetOptions Options(Metric metric) {
  return {.runtime = &SystemRuntime(), .dimension = 2, .metric = metric};
}

TEST(MultivectorSetTest, ScoresByMaxSim) {
  MultivectorSet index(Options(Metric::kDot));
  const std::vector<float> matches_both = {1, 0, 0, 1};
  const std::vector<float> matches_one = {3, 0};
  const std::vector<float> matches_none = {-1, -1};
  ASSERT_TRUE(index.Put(matches_both, 10).ok());
  ASSERT_TRUE(index.Put(matches_one, 20).ok());
  ASSERT_TRUE(index.Put(matches_none, 30).ok());
  const std::vector<float> query = {1, 0, 0, 4};
  const auto hits = index.Search(query, {.k = 3});
  EXPECT_EQ(LabelsOf(hits), (std::vector<uint64_t>{10, 20, 30}));
  EXPECT_EQ(ScoreOf(Metric::kDot, (*hits)[0].distance), 5);
  EXPECT_EQ(ScoreOf(Metric::kDot, (*hits)[1].distance), 3);
}

TEST(MultivectorSetTest, SingleVectorDistanceMatchesMetric) {
  const std::vector<float> a = {3, 4};
  const std::vector<float> b = {6, 8};
  EXPECT_FLOAT_EQ(MultivectorSet(Options(Metric::kL2)).Distance(a, b), 5);
  EXPECT_FLOAT_EQ(MultivectorSet(Options(Metric::kManhattan)).Distance(a, b), 7);
  EXPECT_NEAR(MultivectorSet(Options(Metric::kCosine)).Distance(a, b), 0, 1e-6);
}

TEST(MultivectorSetTest, RespectsFiltersAndDeletions) {
  MultivectorSet index(Options(Metric::kL2));
  std::vector<Slot> slots;
  for (uint64_t i = 0; i < 3'000; ++i) {
    const std::vector<float> vectors = {static_cast<float>(i), 0};
    slots.push_back(*index.Put(vectors, i));
  }
  index.Delete(slots[0]);
  const std::vector<float> query = {0, 0};
  EXPECT_EQ(LabelsOf(index.Search(query, {.k = 2})), (std::vector<uint64_t>{1, 2}));
  Roaring allowed;
  allowed.add(slots[7]);
  allowed.add(slots[0]);
  SearchOptions options{.k = 2};
  options.filter_slots = &allowed.roaring;
  EXPECT_EQ(LabelsOf(index.Search(query, options)), (std::vector<uint64_t>{7}));
  EXPECT_EQ(index.Stats().live_count, 2'999u);
  // No search is running that could still see the deleted document, so its slot is reused.
  EXPECT_EQ(*index.Put(query, 9'000), slots[0]);
}

TEST(MultivectorSetTest, CheckpointMatchesSnapshotAndDetectsCorruption) {
  const std::string path = std::filesystem::path(::testing::TempDir()) / "multi_checkpoint";
  MultivectorSet index(Options(Metric::kDot));
  const std::vector<float> first = {1, 2, 3, 4};
  const std::vector<float> second = {5, 6};
  const Slot removed_slot = *index.Put(second, 1);
  ASSERT_TRUE(index.Put(first, 2).ok());
  index.Delete(removed_slot);
  const auto snapshot = index.TakeSnapshot();
  ASSERT_TRUE(index.Put(second, 3).ok());
  ASSERT_TRUE(index.WriteCheckpoint(*snapshot, path, 0).ok());
  const auto source = std::make_shared<testing::FakeVectorSource>();
  source->Add(first);
  MultivectorSetOptions options = Options(Metric::kDot);
  options.vector_source = source;
  const auto loaded = MultivectorSet::Load(options, path);
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  std::set<uint64_t> labels;
  (*loaded)->ForEachLive([&](Slot, uint64_t label) { labels.insert(label); });
  EXPECT_EQ((*loaded)->Search(second, {})->front().distance, index.Distance(second, first));
  EXPECT_EQ(labels, std::set<uint64_t>{2});
  EXPECT_EQ(*(*loaded)->Put(second, 4), removed_slot);

  const auto size = std::filesystem::file_size(path);
  for (uintmax_t at = 0; at < size; ++at) {
    std::fstream file(path, std::ios::binary | std::ios::in | std::ios::out);
    file.seekg(static_cast<std::streamoff>(at));
    const auto byte = static_cast<char>(file.get());
    file.seekp(static_cast<std::streamoff>(at));
    file.put(static_cast<char>(byte ^ 1));
    file.close();
    EXPECT_FALSE(MultivectorSet::Load(Options(Metric::kDot), path).ok()) << at;
    file.open(path, std::ios::binary | std::ios::in | std::ios::out);
    file.seekp(static_cast<std::streamoff>(at));
    file.put(byte);
  }
  std::filesystem::resize_file(path, size - 1);
  EXPECT_EQ(ReasonOf(MultivectorSet::Load(Options(Metric::kDot), path).status()),
            Reason::kCorruption);
}

TEST(MultivectorSetTest, SearchReadsEvictedDocumentsInBatchesAndCachesThemIfThereIsRoom) {
  uint64_t used_bytes = 0;
  MemoryGovernor memory(1 << 30, [&] { return used_bytes; });
  CacheBudget& budget = memory.caches();
  const auto source = std::make_shared<testing::FakeVectorSource>();
  MultivectorSetOptions options = Options(Metric::kL2);
  options.vector_source = source;
  options.cache_budget = &budget;
  MultivectorSet index(options);
  for (uint64_t i = 0; i < 100; ++i) {
    const std::vector<float> document = {0.5f, static_cast<float>(i), 1, 2};
    source->Add(document);
    ASSERT_TRUE(index.Put(document, i).ok());
  }
  const std::vector<float> query = {0.5f, 40};
  const std::vector<Hit> expected = index.Search(query, {}).value();
  EXPECT_EQ(budget.cached_bytes(), 1600u);
  EXPECT_EQ(source->read_count, 0u);

  used_bytes = 1 << 30;
  memory.Tick();
  EXPECT_EQ(index.Search(query, {}).value(), expected);
  EXPECT_EQ(source->batch_count, 4u);
  EXPECT_FALSE(index.HasVectorsInMemory());
  EXPECT_EQ(index.Stats().cached_bytes, 0u);

  used_bytes = 0;
  memory.Tick();
  EXPECT_EQ(index.Search(query, {}).value(), expected);
  EXPECT_TRUE(index.HasVectorsInMemory());
  index.Delete(0);
  EXPECT_EQ(budget.cached_bytes(), 1584u);
}

// The test replaces a document by adding the new version and then deleting the old one, so a
// concurrent search must always find one of them.
TEST(MultivectorSetTest, SearchNeverMissesReplacedDocument) {
  MultivectorSet index(Options(Metric::kL2));
  const std::vector<float> vectors = {1, 1};
  Slot slot = *index.Put(vectors, 7);
  std::atomic<bool> stop = false;
  std::atomic<int> missed_count = 0;
  Thread searcher("searcher", ThreadPriority::kNormal, [&] {
    while (!stop) {
      const auto hits = index.Search(vectors, {.k = 1});
      if (!hits.ok() || hits->size() != 1 || hits->front().label != 7) ++missed_count;
    }
  });
  for (int i = 0; i < 2'000; ++i) {
    const Slot next = *index.Put(vectors, 7);
    index.Delete(slot);
    slot = next;
  }
  stop = true;
  searcher.Join();
  EXPECT_EQ(missed_count, 0);
  EXPECT_LT(index.Stats().slot_count, 2'000u);
}

}  // namespace
}  // namespace vectron::index
