#include <gtest/gtest.h>

#include <atomic>
#include <memory>
#include <set>
#include <vector>

#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "index/sparse/sparse_index.h"
#include "index/sparse/testing/sparse_model.h"
#include "index/testing/fixtures.h"

// Runs all operations concurrently. Besides checking its assertions, this test lets ThreadSanitizer
// find data races.

namespace vectron::index {
namespace {

using testing::ExpectMatchesModel;
using testing::RandomSparse;
using testing::SparseModel;
using testing::SparseVector;
using testing::TempFile;

constexpr size_t kPoints = 3000;
constexpr uint32_t kCommonTerm = 0;

// Returns the vector for one version of a point. The weight of kCommonTerm equals
// LabelFor(point, version), so a search for that term returns the label as the score. The other
// terms are random.
SparseVector MakeVersionedVector(uint64_t point, uint64_t version, Random* random) {
  SparseVector vector = {{kCommonTerm, static_cast<float>(point * 1000 + version % 1000 + 1)}};
  for (const TermWeight& entry : RandomSparse({.vocabulary = 500, .terms_max = 12}, random)) {
    if (entry.term != kCommonTerm) vector.push_back(entry);
  }
  return vector;
}
uint64_t LabelFor(uint64_t point, uint64_t version) { return point * 1000 + version % 1000 + 1; }
uint64_t PointOf(uint64_t label) { return (label - 1) / 1000; }

TEST(SparseStress, ReplacedVectorIsNeverMissed) {
  SparseIndex index(SparseIndexOptions{.runtime = &SystemRuntime()});
  Random random(1);
  std::vector<Slot> slots(kPoints);
  std::vector<SparseVector> vectors(kPoints);
  std::vector<uint64_t> labels(kPoints);
  for (uint64_t point = 0; point < kPoints; ++point) {
    vectors[point] = MakeVersionedVector(point, 0, &random);
    labels[point] = LabelFor(point, 0);
    slots[point] = index.Put(vectors[point], labels[point]).value();
  }
  std::atomic<bool> stop{false};
  std::vector<std::unique_ptr<Thread>> threads;
  const auto run = [&](const char* name, std::function<void()> round) {
    threads.push_back(std::make_unique<Thread>(name, ThreadPriority::kNormal, [&stop, round] {
      while (!stop.load()) round();
    }));
  };
  std::atomic<uint64_t> searches{0};
  for (int i = 0; i < 2; ++i) {
    run("search", [&] {
      SearchOptions options;
      options.k = kPoints * 2;
      const auto hits = index.Search(SparseVector{{kCommonTerm, 1}}, options);
      ASSERT_TRUE(hits.ok());
      std::set<uint64_t> points;
      for (const Hit& hit : *hits) {
        // The score and the label must come from the same version.
        ASSERT_EQ(-hit.distance, static_cast<float>(hit.label));
        points.insert(PointOf(hit.label));
      }
      ASSERT_EQ(points.size(), kPoints);
      searches.fetch_add(1);
    });
  }
  run("consolidate", [&] {
    index.Consolidate();
    index.Stats();
    index.GetVector(17).status().IgnoreError();
    const auto counts = index.CountTerms(std::vector<uint32_t>{kCommonTerm, 2, 4},
                                         {.filter = [](Slot slot) { return slot % 2 == 0; }});
    ASSERT_TRUE(counts.ok()) << counts.status();
    ASSERT_EQ(counts->counts[0], counts->live_count);
  });
  const TempFile file;
  Mutex mutex;
  std::unique_ptr<VectorIndex::Snapshot> snapshot;
  SparseModel at_snapshot;
  std::atomic<int> checkpoints{0};
  run("checkpoint", [&] {
    MutexLock lock(mutex);
    if (snapshot == nullptr) return;
    ASSERT_TRUE(index.WriteCheckpoint(*snapshot, file.path(), 0).ok());
    const auto loaded =
        SparseIndex::Load(SparseIndexOptions{.runtime = &SystemRuntime()}, file.path());
    ASSERT_TRUE(loaded.ok()) << loaded.status();
    ExpectMatchesModel(**loaded, at_snapshot);
    snapshot.reset();
    checkpoints.fetch_add(1);
  });
  for (uint64_t version = 1; version < 20'000 || searches < 20 || checkpoints < 3; ++version) {
    if (::testing::Test::HasFailure()) break;  // A failed thread no longer increments its counter.
    const uint64_t point = random.Below(kPoints);
    vectors[point] = MakeVersionedVector(point, version, &random);
    labels[point] = LabelFor(point, version);
    const auto slot = index.Put(vectors[point], labels[point]);
    ASSERT_TRUE(slot.ok()) << slot.status();
    index.Delete(slots[point]);
    slots[point] = *slot;
    if (version % 1000 == 0) {
      MutexLock lock(mutex);
      if (snapshot != nullptr) continue;
      at_snapshot = {};
      for (uint64_t i = 0; i < kPoints; ++i) at_snapshot.Put(slots[i], vectors[i], labels[i]);
      snapshot = index.TakeSnapshot();
    }
  }
  stop.store(true);
  for (const auto& thread : threads) thread->Join();
  SparseModel model;
  for (uint64_t i = 0; i < kPoints; ++i) model.Put(slots[i], vectors[i], labels[i]);
  ExpectMatchesModel(index, model);
}

}  // namespace
}  // namespace vectron::index
