#include "index/sparse/posting_list.h"

#include <gtest/gtest.h>

#include <map>
#include <vector>

#include "base/random.h"
#include "index/sparse/posting_cursor.h"

namespace vectron::index {
namespace {

class PostingListTest : public ::testing::Test {
 protected:
  ~PostingListTest() override {
    writer_.RemoveAll(&list_ptr_);
    EXPECT_EQ(memory_.bytes(), 0);
  }

  void Add(Slot slot, float weight) {
    writer_.Add(&list_ptr_, {slot, weight});
    expected_[slot] = weight;
  }
  void Remove(const std::vector<Slot>& slots) {
    writer_.Remove(&list_ptr_, slots);
    for (const Slot slot : slots) expected_.erase(slot);
  }
  const PostingList& list() const { return *list_ptr_.load(); }

  // Checks that the list has exactly the expected postings, in order, and that every posting is
  // within the slot and weight bounds recorded for its block.
  void ExpectPostingsMatch() const {
    std::map<Slot, float> found;
    PostingCursor cursor(&list());
    EXPECT_EQ(cursor.VisitUpTo(PostingCursor::kEnd,
                               [&](const Posting& posting) {
                                 EXPECT_TRUE(found.empty() || found.rbegin()->first < posting.slot);
                                 found[posting.slot] = posting.weight;
                               }),
              PostingCursor::kEnd);
    EXPECT_EQ(found, expected_);
    for (uint32_t i = 0; i < list().block_count(); ++i) {
      const BlockInfo& info = list().block_info(i);
      for (const Posting& posting : info.block.load()->postings()) {
        EXPECT_LE(info.first, posting.slot);
        EXPECT_LE(info.weight_min.load(), posting.weight);
        EXPECT_GE(info.weight_max.load(), posting.weight);
      }
    }
  }

  EpochManager epochs_;
  EpochAllocator memory_{&epochs_};
  PostingWriter writer_{&memory_};
  PostingWriter::ListPtr list_ptr_{PostingList::Empty()};
  std::map<Slot, float> expected_;
};

TEST_F(PostingListTest, MatchesModelUnderRandomAddsAndRemoves) {
  Random random(1);
  for (int round = 0; round < 6; ++round) {
    // Alternate between growing the list and shrinking it to almost nothing.
    const uint64_t adds_per_10 = round % 2 == 0 ? 8 : 1;
    for (int i = 0; i < 4000; ++i) {
      if (random.Below(10) < adds_per_10) {
        const auto slot = static_cast<Slot>(random.Below(20'000));
        if (!expected_.contains(slot)) Add(slot, static_cast<float>(random.Uniform() - 0.5));
        continue;
      }
      std::vector<Slot> slots;
      auto next = expected_.lower_bound(static_cast<Slot>(random.Below(20'000)));
      for (; next != expected_.end() && slots.size() < 5; ++next) slots.push_back(next->first);
      if (!slots.empty()) Remove(slots);
    }
    ExpectPostingsMatch();
  }
}

TEST_F(PostingListTest, UsesAboutEightBytesPerPosting) {
  constexpr Slot kCount = 100'000;
  for (Slot slot = 0; slot < kCount; ++slot) Add(slot * 3, 1);
  EXPECT_LT(memory_.bytes(), kCount * 8.5);
  // Insert between the existing postings.
  for (Slot slot = 0; slot < kCount; ++slot) Add(slot * 3 + 1, 1);
  EXPECT_LT(memory_.bytes(), kCount * 2 * 8.8);
  ExpectPostingsMatch();
}

TEST_F(PostingListTest, ReleasesMemoryOfRemovedPostings) {
  constexpr Slot kCount = 100'000;
  for (Slot slot = 0; slot < kCount; ++slot) Add(slot, 1);
  // Leave a few postings in every block, so that only compaction can release the memory.
  for (Slot slot = 0; slot < kCount; ++slot) {
    if (slot % 64 != 0) Remove({slot});
  }
  EXPECT_LT(memory_.bytes(), expected_.size() * 48);
  ExpectPostingsMatch();
}

TEST_F(PostingListTest, ReaderSeesOriginalPostingsDuringUpdates) {
  for (Slot slot = 0; slot < 1000; ++slot) Add(slot * 2, 1);
  const EpochManager::Guard guard = epochs_.Enter();
  PostingCursor cursor(&list());
  Slot count = 0;
  cursor.VisitUpTo(1000, [&](const Posting&) { ++count; });
  EXPECT_EQ(count, 500);
  // These insertions split and replace every block.
  for (Slot slot = 0; slot < 1000; ++slot) Add(slot * 2 + 1, 1);
  memory_.Collect();
  std::vector<Slot> seen;
  cursor.VisitUpTo(PostingCursor::kEnd, [&](const Posting& posting) {
    if (posting.slot % 2 == 0) seen.push_back(posting.slot);
  });
  ASSERT_EQ(seen.size(), 500);
  for (size_t i = 0; i < seen.size(); ++i) EXPECT_EQ(seen[i], 1000 + i * 2);
}

TEST(PostingCursorTest, EmptyListHasNoPostings) {
  PostingCursor cursor(PostingList::Empty());
  EXPECT_EQ(cursor.Find(7), nullptr);
  EXPECT_EQ(cursor.BoundsUpTo(4096).block_count, 0);
  EXPECT_EQ(cursor.VisitUpTo(PostingCursor::kEnd, [](const Posting&) { FAIL(); }),
            PostingCursor::kEnd);
}

}  // namespace
}  // namespace vectron::index
