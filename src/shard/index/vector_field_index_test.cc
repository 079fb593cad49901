#include "shard/index/vector_field_index.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <set>

#include "base/runtime.h"
#include "index/testing/fake_vector_source.h"

namespace vectron::shard {
namespace {

class VectorFieldIndexTest : public ::testing::TestWithParam<VectorKind> {
 protected:
  static VectorConfig Config() {
    return {.name = "v", .dimension = 2, .metric = Metric::kDot, .kind = GetParam()};
  }
  static std::vector<float> MakeVector(float value) {
    std::vector<float> vector{value, 1};
    if (GetParam() == VectorKind::kMulti) vector.insert(vector.end(), {0, value});
    return vector;
  }
};

TEST_P(VectorFieldIndexTest, CheckpointRoundTrips) {
  const std::string path =
      std::filesystem::path(::testing::TempDir()) / "vector_field_index_checkpoint";
  const auto created = VectorFieldIndex::Create(Config(), {.runtime = &SystemRuntime()});
  ASSERT_TRUE(created.ok()) << created.status();
  for (uint64_t label = 0; label < 5; ++label) {
    ASSERT_TRUE((*created)->Put(MakeVector(static_cast<float>(label)), label).ok());
  }
  ASSERT_TRUE((*created)->WriteCheckpoint(*(*created)->TakeSnapshot(), path, 0).ok());
  const auto source = std::make_shared<index::testing::FakeVectorSource>();
  const auto loaded = VectorFieldIndex::Load(
      Config(), {.runtime = &SystemRuntime(), .vector_source = source}, path);
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  (*loaded)->ForEachLive([&](index::Slot slot, uint64_t label) {
    source->Add(MakeVector(static_cast<float>(label)));
    (*loaded)->RestoreVector(slot, MakeVector(static_cast<float>(label)));
  });
  EXPECT_TRUE((*loaded)->FinishLoad().empty());
  std::set<uint64_t> labels;
  (*loaded)->ForEachLive([&](index::Slot slot, uint64_t label) {
    labels.insert(label);
    EXPECT_EQ((*loaded)->FingerprintOf(slot),
              index::Fingerprint(MakeVector(static_cast<float>(label))));
  });
  EXPECT_EQ(labels, (std::set<uint64_t>{0, 1, 2, 3, 4}));
  const auto hits = (*loaded)->Search(MakeVector(1), {.k = 1});
  ASSERT_TRUE(hits.ok()) << hits.status();
  EXPECT_EQ(hits->front().label, 4u);
}

INSTANTIATE_TEST_SUITE_P(Kinds, VectorFieldIndexTest,
                         ::testing::Values(VectorKind::kDense, VectorKind::kMulti));

}  // namespace
}  // namespace vectron::shard
