#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "base/runtime.h"
#include "index/sparse/sparse_index.h"
#include "index/sparse/testing/sparse_model.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::ExpectMatchesModel;
using testing::RandomSparse;
using testing::ReadFile;
using testing::SparseModel;
using testing::TempFile;
using testing::WriteFile;

const SparseIndexOptions kOptions{.runtime = &SystemRuntime()};

void Fill(size_t count, Random* random, SparseIndex* index, SparseModel* model) {
  for (size_t i = 0; i < count; ++i) {
    const auto vector = RandomSparse({.negative = true}, random);
    model->Put(index->Put(vector, i).value(), vector, i);
  }
}
void DeleteEveryNth(size_t step, SparseIndex* index, SparseModel* model) {
  std::vector<Slot> slots;
  for (const auto& [slot, entry] : model->entries()) slots.push_back(slot);
  for (size_t i = 0; i < slots.size(); i += step) {
    index->Delete(slots[i]);
    model->Delete(slots[i]);
  }
}

TEST(SparseCheckpointTest, ContainsStateAsOfSnapshot) {
  Random random(1);
  SparseIndex index(kOptions);
  SparseModel model;
  Fill(5000, &random, &index, &model);
  DeleteEveryNth(3, &index, &model);
  while (index.Consolidate()) {
  }
  Fill(500, &random, &index, &model);
  const SparseModel at_snapshot = model;
  std::unique_ptr<VectorIndex::Snapshot> snapshot = index.TakeSnapshot();
  DeleteEveryNth(2, &index, &model);
  Fill(2000, &random, &index, &model);
  const TempFile file;
  ASSERT_TRUE(index.WriteCheckpoint(*snapshot, file.path(), 0).ok());
  snapshot.reset();
  ExpectMatchesModel(index, model);

  const auto loaded = SparseIndex::Load(kOptions, file.path());
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  ExpectMatchesModel(**loaded, at_snapshot);
  for (int i = 0; i < 20; ++i) {
    const auto query = RandomSparse({.negative = true}, &random);
    EXPECT_EQ(*(*loaded)->Search(query, {}), at_snapshot.Search(query, {}));
  }
  // The loaded index accepts updates and reuses its free slots.
  SparseModel later = at_snapshot;
  Fill(1500, &random, loaded->get(), &later);
  EXPECT_EQ((*loaded)->Stats().slot_count, later.entries().size());
  DeleteEveryNth(2, loaded->get(), &later);
  ExpectMatchesModel(**loaded, later);
}

TEST(SparseCheckpointTest, HandlesEmptyIndex) {
  SparseIndex index(kOptions);
  const TempFile file;
  ASSERT_TRUE(index.WriteCheckpoint(*index.TakeSnapshot(), file.path(), 0).ok());
  const auto loaded = SparseIndex::Load(kOptions, file.path());
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  ExpectMatchesModel(**loaded, {});
}

TEST(SparseCheckpointTest, DetectsCorruptionAtAnyOffset) {
  Random random(2);
  SparseIndex index(kOptions);
  SparseModel model;
  Fill(12, &random, &index, &model);
  const TempFile file;
  ASSERT_TRUE(index.WriteCheckpoint(*index.TakeSnapshot(), file.path(), 0).ok());
  const std::string intact = ReadFile(file.path());
  const auto reason_of = [&](const std::string& content) {
    WriteFile(file.path(), content);
    const auto loaded = SparseIndex::Load(kOptions, file.path());
    return loaded.ok() ? Reason::kNone : ReasonOf(loaded.status());
  };
  ASSERT_EQ(reason_of(intact), Reason::kNone);
  for (size_t i = 0; i < intact.size(); i += 7) {
    std::string altered = intact;
    altered[i] = static_cast<char>(altered[i] ^ 4);
    EXPECT_EQ(reason_of(altered), Reason::kCorruption) << "byte " << i;
    EXPECT_EQ(reason_of(intact.substr(0, i)), Reason::kCorruption) << "truncated at " << i;
  }
  EXPECT_EQ(reason_of(intact + "x"), Reason::kCorruption);
}

}  // namespace
}  // namespace vectron::index
