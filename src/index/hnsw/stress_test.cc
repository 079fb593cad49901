#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <memory>
#include <set>
#include <thread>

#include "base/mutex.h"
#include "base/random.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "index/hnsw/free_slots.h"
#include "index/hnsw/hnsw.h"
#include "index/testing/fixtures.h"

// These tests run the operations of Hnsw concurrently. They also serve to find data races
// under ThreadSanitizer.
//
// A slot is the internal id of a vector. Consolidation repairs the graph around deleted vectors and
// frees their slots for reuse.

namespace vectron::index {
namespace {

using testing::ClusteredVectors;
using testing::ConsolidateAll;
using testing::IndexAll;
using testing::MakeIndex;
using testing::RecallAt10;
using testing::SearchOrDie;
using testing::TempFile;
using testing::Vectors;

#ifdef VECTRON_SANITIZED
constexpr int kScale = 1;
#else
constexpr int kScale = 4;
#endif

// Runs each function in a loop on its own thread until Join() or destruction.
class ThreadGroup {
 public:
  ~ThreadGroup() { Join(); }

  void Add(const std::string& name, std::function<void()> round) {
    threads_.push_back(std::make_unique<Thread>(name, ThreadPriority::kNormal, [this, round] {
      while (!stop_.load()) round();
    }));
  }
  void Join() {
    stop_.store(true);
    for (auto& thread : threads_) thread->Join();
    threads_.clear();
  }

 private:
  std::atomic<bool> stop_{false};
  std::vector<std::unique_ptr<Thread>> threads_;
};

struct Config {
  Metric metric;
  Quantization quantization;
};

class Stress : public ::testing::TestWithParam<Config> {};

INSTANTIATE_TEST_SUITE_P(Index, Stress,
                         ::testing::Values(Config{Metric::kL2, Quantization::kSq8},
                                           Config{Metric::kCosine, Quantization::kSq8},
                                           Config{Metric::kManhattan, Quantization::kSq8},
                                           Config{Metric::kCosine, Quantization::kRabitq2},
                                           Config{Metric::kL2, Quantization::kNone}),
                         [](const auto& info) {
                           return std::string(MetricName(info.param.metric)) + "_" +
                                  std::string(QuantizationName(info.param.quantization));
                         });

TEST_P(Stress, AllOperationsRunConcurrently) {
  constexpr size_t kPoints = 1300;  // Enough to train a quantizer.
  HnswOptions options;
  options.dimension = IsLowBit(GetParam().quantization) ? 72 : 24;
  options.metric = GetParam().metric;
  options.quantization = GetParam().quantization;
  options.ef_construction = 60;
  const auto index = MakeIndex(options);

  // The data drifts, which forces the quantizer to be retrained.
  const Vectors vectors = ClusteredVectors(4000, options.dimension, 1);
  const auto vector_of = [&](uint64_t version) {
    std::vector<float> vector = vectors[version % vectors.size()];
    for (float& x : vector) x *= 1.0f + static_cast<float>(version / 1000);
    return vector;
  };

  ThreadGroup threads;
  for (int i = 0; i < 2; ++i) threads.Add("index", [&] { index->IndexPending(7); });
  threads.Add("consolidate", [&] { index->Consolidate(); });
  for (uint64_t i = 0; i < 2; ++i) {
    threads.Add("search", [&, random = std::make_shared<Random>(i)] {
      SearchOptions search;
      search.exact = random->Below(10) == 0;
      search.effort = {.ef = 32};
      if (random->Below(4) == 0) search.filter = [](Slot slot) { return slot % 3 == 0; };
      const auto hits = SearchOrDie(*index, vector_of(random->Below(4000)), search);
      for (size_t h = 1; h < hits.size(); ++h) {
        // Hits are ordered by score, and different distances can have the same score.
        ASSERT_FALSE(IsBetterScore(options.metric, ScoreOf(options.metric, hits[h].distance),
                                   ScoreOf(options.metric, hits[h - 1].distance)));
        ASSERT_NE(hits[h - 1].slot, hits[h].slot);
      }
      index->Stats();
      index->GetVector(static_cast<Slot>(random->Below(kPoints))).status().IgnoreError();
    });
  }
  const TempFile file;
  std::unique_ptr<SlotSnapshot> snapshot;
  Mutex snapshot_mutex;
  std::atomic<int> checkpoints{0};
  std::map<Slot, uint64_t> at_snapshot;
  threads.Add("checkpoint", [&] {
    MutexLock lock(snapshot_mutex);
    if (snapshot == nullptr) return;
    ASSERT_TRUE(index->WriteCheckpoint(*snapshot, file.path(), 0).ok());
    const auto loaded = testing::LoadWithVectors(
        options, file.path(), [&](Slot, uint64_t version) { return vector_of(version); });
    ASSERT_TRUE(loaded.ok()) << loaded.status();
    std::map<Slot, uint64_t> found;
    (*loaded)->ForEachLive([&](Slot slot, uint64_t version) {
      found[slot] = version;
      ASSERT_EQ((*loaded)->GetVector(slot).value(), vector_of(version));
    });
    ASSERT_EQ(found, at_snapshot);
    snapshot.reset();
    checkpoints.fetch_add(1);
  });

  std::vector<Slot> slots(kPoints, kNoSlot);
  const auto take_snapshot = [&] {
    if (snapshot != nullptr) return;
    snapshot = index->TakeSnapshot();
    at_snapshot.clear();
    for (const Slot live : slots) {
      if (live != kNoSlot) at_snapshot[live] = index->Label(live);
    }
  };
  uint64_t version = 0;
  Random random(9);
  for (size_t i = 0; i < 3000 * kScale; ++i) {
    const size_t point = i < kPoints ? i : random.Below(kPoints);
    const auto slot = index->Put(vector_of(version), version);
    ASSERT_TRUE(slot.ok()) << slot.status();
    ++version;
    if (slots[point] != kNoSlot) index->Delete(slots[point]);
    slots[point] = *slot;
    if (i % 100 == 0 && snapshot_mutex.TryLock()) {
      take_snapshot();
      snapshot_mutex.Unlock();
    }
  }
  {
    // Every TryLock above may have failed.
    MutexLock lock(snapshot_mutex);
    take_snapshot();
  }
  while (checkpoints.load() == 0 && !::testing::Test::HasFailure()) {
  }
  threads.Join();

  snapshot.reset();
  IndexAll(*index);
  ConsolidateAll(*index);
  EXPECT_EQ(index->Stats().live_count, kPoints);
  EXPECT_EQ(index->Stats().unindexed_vector_count, 0u);
  Vectors queries;
  for (uint64_t i = 0; i < 50; ++i) queries.push_back(vector_of(version - 1 - i));
  EXPECT_GE(RecallAt10(*index, queries, 200), 0.95);
}

// The quantizer's ranges (the minimum and maximum of each dimension) are first trained on only a
// few vectors. Searches must still find later vectors that fall outside those ranges.
TEST(Stress, FindsFirstVectorsWhileTheyAreBeingIndexed) {
  constexpr uint32_t kDimension = 8;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    HnswOptions options;
    options.dimension = kDimension;
    const auto index = MakeIndex(options);
    const Vectors vectors = ClusteredVectors(60, kDimension, seed, 60);
    ThreadGroup threads;
    for (int i = 0; i < 2; ++i) threads.Add("index", [&] { index->IndexPending(64); });
    SearchOptions nearest;
    nearest.k = 1;
    for (const std::vector<float>& vector : vectors) {
      ASSERT_TRUE(index->Put(vector, 1).ok());
      ASSERT_EQ(SearchOrDie(*index, vector, nearest).at(0).distance, 0.0f) << seed;
    }
    threads.Join();
    IndexAll(*index);
    for (const std::vector<float>& vector : vectors) {
      EXPECT_EQ(SearchOrDie(*index, vector, nearest).at(0).distance, 0.0f) << seed;
    }
  }
}

// A vector may be deleted right after a snapshot, just as a consolidation pass starts. Its slot
// must not be reused while the snapshot is open.
TEST(Stress, SnapshotPinsLiveSlots) {
  constexpr uint32_t kDimension = 4;
  constexpr size_t kReplaced = 30;
  const auto index = MakeIndex({.dimension = kDimension, .m = 4, .ef_construction = 20});
  const Vectors vectors = ClusteredVectors(1000, kDimension, 1);
  std::vector<Slot> slots =
      testing::PutAll(*index, Vectors(vectors.begin(), vectors.begin() + 200));
  IndexAll(*index);
  ThreadGroup threads;
  for (int i = 0; i < 4; ++i) threads.Add("consolidate", [&] { index->Consolidate(); });
  Random random(3);
  const TimePoint end = SystemRuntime().Now() + std::chrono::seconds(5);
  for (int round = 0; round < 100 * kScale && SystemRuntime().Now() < end; ++round) {
    const auto snapshot = index->TakeSnapshot();
    const std::set<Slot> used_slots(slots.begin(), slots.end());
    for (size_t i = 0; i < kReplaced; ++i) {
      std::swap(slots[random.Below(slots.size())], slots.back());
      index->Delete(slots.back());
      slots.pop_back();
    }
    for (int i = 0; i < 200; ++i) std::this_thread::yield();
    for (size_t i = 0; i < kReplaced; ++i) {
      slots.push_back(index->Put(vectors[random.Below(vectors.size())], 1).value());
      ASSERT_FALSE(used_slots.contains(slots.back())) << "round " << round;
    }
    IndexAll(*index);
  }
}

// Checks that no vector is lost when slots are reused while their memory is being returned to the
// OS.
TEST(Stress, ReleasesMemoryDuringSearchesAndPuts) {
  constexpr uint32_t kDimension = 4;
  const auto index = MakeIndex({.dimension = kDimension, .m = 4, .ef_construction = 20});
  // FreeSlots releases memory in groups of kGroupSlots slots, so use enough vectors to fill several
  // groups. Most vectors are deleted before they are inserted into the graph.
  const Vectors vectors = ClusteredVectors(2 * FreeSlots::kGroupSlots + 100, kDimension, 1);
  const Vectors stable_vectors(vectors.begin(), vectors.begin() + 100);
  const std::vector<Slot> stable_slots = testing::PutAll(*index, stable_vectors);
  IndexAll(*index);
  ThreadGroup threads;
  threads.Add("index", [&] { index->IndexPending(64); });
  threads.Add("consolidate", [&] { index->Consolidate(); });
  threads.Add("search", [&] {
    for (const auto& vector : stable_vectors) {
      ASSERT_EQ(SearchOrDie(*index, vector, {.exact = true})[0].distance, 0);
    }
  });
  std::vector<Slot> slots;
  for (int round = 0; round < 2 * kScale; ++round) {
    for (size_t i = stable_vectors.size(); i < vectors.size(); ++i) {
      slots.push_back(index->Put(vectors[i], i).value());
      if (i % 1024 == 0) {
        ASSERT_EQ(index->GetVector(slots.back()).value(), vectors[i]);
      }
    }
    for (size_t i = 0; i < slots.size(); ++i) {
      if (i % 64 == 0) {
        ASSERT_EQ(index->GetVector(slots[i]).value(), vectors[stable_vectors.size() + i]);
      }
      index->Delete(slots[i]);
    }
    slots.clear();
  }
  threads.Join();
  IndexAll(*index);
  ConsolidateAll(*index);
  for (size_t i = 0; i < stable_vectors.size(); ++i) {
    EXPECT_EQ(index->GetVector(stable_slots[i]).value(), stable_vectors[i]);
  }
}

// Repeatedly inserts the same vector into a new slot and deletes the previous copy. Approximate,
// exact and filtered searches must always find the vector.
TEST(Stress, ReplacedPointIsNeverMissed) {
  constexpr uint32_t kDimension = 8;
  HnswOptions options;
  options.dimension = kDimension;
  const auto index = MakeIndex(options);
  constexpr uint64_t kPoint = 1'000'000;
  const std::vector<float> far_vector(kDimension, 20.0f);  // Far from all other vectors.
  testing::PutAll(*index, ClusteredVectors(300, kDimension, 1));
  IndexAll(*index);
  Slot slot = index->Put(far_vector, kPoint).value();

  std::atomic<uint64_t> searches{0};
  ThreadGroup threads;
  threads.Add("index", [&] { index->IndexPending(1); });
  threads.Add("consolidate", [&] { index->Consolidate(); });
  for (int kind = 0; kind < 3; ++kind) {
    threads.Add("search", [&, kind] {
      SearchOptions search;
      search.k = 3;
      search.exact = kind == 1;
      if (kind == 2) search.filter = [](Slot) { return true; };
      const auto hits = SearchOrDie(*index, far_vector, search);
      ASSERT_FALSE(hits.empty());
      ASSERT_EQ(hits[0].distance, 0.0f);
      ASSERT_GE(hits[0].label, kPoint);
      searches.fetch_add(1);
    });
  }
  uint64_t replacements = 0;
  while ((replacements < 5000u * kScale || searches.load() < 500) &&
         !::testing::Test::HasFailure()) {
    const auto next = index->Put(far_vector, kPoint + ++replacements);
    ASSERT_TRUE(next.ok());
    index->Delete(slot);
    slot = *next;
  }
}

}  // namespace
}  // namespace vectron::index
