#include "index/sparse/posting_list.h"

#include <algorithm>
#include <array>
#include <new>
#include <vector>

#include "base/check.h"

namespace vectron::index {
namespace {

// A list is compacted when its blocks hold fewer postings than this on average.
constexpr uint64_t kMeanPostingsPerBlockMin = PostingBlock::kPostingsMax / 4;

bool IsBefore(const Posting& posting, Slot slot) { return posting.slot < slot; }

// Returns a capacity that leaves 50% for growth.
size_t GrownCapacity(size_t count) { return count + count / 2; }

}  // namespace

PostingBlock* PostingBlock::Create(std::span<const Posting> postings, size_t capacity,
                                   EpochAllocator* memory) {
  auto* const block =
      new (memory->Allocate(BytesFor(capacity))) PostingBlock(static_cast<uint32_t>(capacity));
  std::copy(postings.begin(), postings.end(), const_cast<Posting*>(block->start()));
  block->count_.store(static_cast<uint32_t>(postings.size()), std::memory_order_relaxed);
  return block;
}

void PostingBlock::Retire(PostingBlock* block, EpochAllocator* memory) {
  memory->Retire(block, BytesFor(block->capacity_));
}

bool PostingBlock::Append(const Posting& posting) {
  const uint32_t count = count_.load(std::memory_order_relaxed);
  if (count == capacity_) return false;
  const_cast<Posting*>(start())[count] = posting;
  count_.store(count + 1, std::memory_order_release);
  return true;
}

void BlockInfo::SetBlock(PostingBlock* new_block) {
  float min_weight = 0;
  float max_weight = 0;
  const std::span<const Posting> postings = new_block->postings();
  if (!postings.empty()) min_weight = max_weight = postings.front().weight;
  for (const Posting& posting : postings) {
    min_weight = std::min(min_weight, posting.weight);
    max_weight = std::max(max_weight, posting.weight);
  }
  weight_min.store(min_weight, std::memory_order_relaxed);
  weight_max.store(max_weight, std::memory_order_relaxed);
  block.store(new_block, std::memory_order_release);
}

void BlockInfo::ExtendWeightBounds(float weight) {
  if (weight < weight_min.load(std::memory_order_relaxed)) {
    weight_min.store(weight, std::memory_order_relaxed);
  }
  if (weight > weight_max.load(std::memory_order_relaxed)) {
    weight_max.store(weight, std::memory_order_relaxed);
  }
}

PostingList* PostingList::Create(size_t capacity, EpochAllocator* memory) {
  return new (memory->Allocate(BytesFor(capacity))) PostingList(static_cast<uint32_t>(capacity));
}

void PostingList::Retire(PostingList* list, EpochAllocator* memory) {
  memory->Retire(list, BytesFor(list->capacity_));
}

PostingList* PostingList::Empty() {
  static PostingList empty_list(0);
  return &empty_list;
}

uint32_t PostingList::FindBlock(Slot slot, uint32_t from, uint32_t end) const {
  const BlockInfo* const infos = start();
  // Use galloping search, because the target is usually close.
  uint32_t step = 1;
  while (from + step < end && infos[from + step].first <= slot) {
    from += step;
    step *= 2;
  }
  end = std::min(end, from + step);
  while (end - from > 1) {
    const uint32_t middle = from + (end - from) / 2;
    (infos[middle].first <= slot ? from : end) = middle;
  }
  return from;
}

const Posting* PostingList::FindPosting(Slot slot) const {
  const uint32_t count = block_count();
  if (count == 0) return nullptr;
  const std::span<const Posting> postings =
      block_info(FindBlock(slot, 0, count)).block.load(std::memory_order_acquire)->postings();
  const auto found = std::lower_bound(postings.begin(), postings.end(), slot, IsBefore);
  return found != postings.end() && found->slot == slot ? &*found : nullptr;
}

void PostingList::Append(Slot first, PostingBlock* block) {
  const uint32_t count = block_count_.load(std::memory_order_relaxed);
  VECTRON_CHECK(count < capacity_);
  (new (start() + count) BlockInfo(count == 0 ? 0 : first))->SetBlock(block);
  block_count_.store(count + 1, std::memory_order_release);
}

void PostingWriter::Add(ListPtr* list_ptr, const Posting& posting) {
  PostingList* const list = list_ptr->load(std::memory_order_relaxed);
  const uint32_t block_count = list->block_count();
  if (block_count == 0) return AppendBlock(list_ptr, posting);
  const uint32_t block_index = list->FindBlock(posting.slot, 0, block_count);
  BlockInfo& info = list->start()[block_index];
  PostingBlock* const block = info.block.load(std::memory_order_relaxed);
  const std::span<const Posting> postings = block->postings();
  const bool is_append = postings.empty() || postings.back().slot < posting.slot;
  if (postings.size() == PostingBlock::kPostingsMax) {
    return is_append && block_index + 1 == block_count ? AppendBlock(list_ptr, posting)
                                                       : Split(list_ptr, block_index, posting);
  }
  ++list->posting_count_;
  info.ExtendWeightBounds(posting.weight);
  if (is_append && block->Append(posting)) return;
  // Reserve extra capacity only at the end of the list, where appends are likely.
  const bool grows = is_append && block_index + 1 == block_count;
  const size_t count = postings.size() + 1;
  const size_t capacity =
      grows ? std::min<size_t>(GrownCapacity(count), PostingBlock::kPostingsMax) : count;
  PostingBlock* const larger = PostingBlock::Create({}, capacity, memory_);
  const auto at = std::lower_bound(postings.begin(), postings.end(), posting.slot, IsBefore);
  for (auto i = postings.begin(); i != at; ++i) larger->Append(*i);
  larger->Append(posting);
  for (auto i = at; i != postings.end(); ++i) larger->Append(*i);
  info.block.store(larger, std::memory_order_release);
  PostingBlock::Retire(block, memory_);
}

void PostingWriter::AppendBlock(ListPtr* list_ptr, const Posting& posting) {
  PostingList* list = list_ptr->load(std::memory_order_relaxed);
  const uint32_t count = list->block_count();
  if (count == list->capacity_) {
    PostingList* const larger = PostingList::Create(GrownCapacity(count + size_t{1}), memory_);
    CopyBlockInfos(*list, 0, count, larger);
    larger->posting_count_ = list->posting_count_;
    list_ptr->store(larger, std::memory_order_release);
    if (count > 0) PostingList::Retire(list, memory_);
    list = larger;
  }
  ++list->posting_count_;
  // Most terms occur in few vectors, so a list's first block starts with a capacity of one posting.
  // Later blocks start larger, because a list that has filled a block is likely to keep growing.
  constexpr size_t kNewBlockCapacity = PostingBlock::kPostingsMax / 8;
  const size_t capacity = count == 0 ? 1 : kNewBlockCapacity;
  list->Append(posting.slot, PostingBlock::Create({&posting, 1}, capacity, memory_));
}

void PostingWriter::Split(ListPtr* list_ptr, uint32_t block_index, const Posting& posting) {
  PostingList* const list = list_ptr->load(std::memory_order_relaxed);
  PostingBlock* const block = list->block_info(block_index).block.load(std::memory_order_relaxed);
  const std::span<const Posting> postings = block->postings();
  std::array<Posting, PostingBlock::kPostingsMax + 1> all;
  const auto at = std::lower_bound(postings.begin(), postings.end(), posting.slot, IsBefore);
  auto end = std::copy(postings.begin(), at, all.begin());
  *end++ = posting;
  end = std::copy(at, postings.end(), end);
  const std::span<const Posting> merged(all.begin(), end);
  const std::span<const Posting> low = merged.first(merged.size() / 2);
  const std::span<const Posting> high = merged.subspan(low.size());

  const uint32_t count = list->block_count();
  PostingList* const larger = PostingList::Create(GrownCapacity(count + size_t{1}), memory_);
  CopyBlockInfos(*list, 0, block_index, larger);
  larger->Append(list->block_info(block_index).first,
                 PostingBlock::Create(low, low.size(), memory_));
  larger->Append(high.front().slot, PostingBlock::Create(high, high.size(), memory_));
  CopyBlockInfos(*list, block_index + 1, count, larger);
  larger->posting_count_ = list->posting_count_ + 1;
  list_ptr->store(larger, std::memory_order_release);
  PostingBlock::Retire(block, memory_);
  PostingList::Retire(list, memory_);
}

void PostingWriter::CopyBlockInfos(const PostingList& from, uint32_t first, uint32_t end,
                                   PostingList* to) {
  uint32_t count = to->block_count_.load(std::memory_order_relaxed);
  for (uint32_t i = first; i < end; ++i) {
    const BlockInfo& old = from.block_info(i);
    auto* const copy = new (to->start() + count++) BlockInfo(old.first);
    copy->weight_min.store(old.weight_min.load(std::memory_order_relaxed),
                           std::memory_order_relaxed);
    copy->weight_max.store(old.weight_max.load(std::memory_order_relaxed),
                           std::memory_order_relaxed);
    copy->block.store(old.block.load(std::memory_order_relaxed), std::memory_order_relaxed);
  }
  to->block_count_.store(count, std::memory_order_relaxed);
}

void PostingWriter::Remove(ListPtr* list_ptr, std::span<const Slot> slots) {
  PostingList* const list = list_ptr->load(std::memory_order_relaxed);
  const uint32_t block_count = list->block_count();
  VECTRON_CHECK(slots.size() <= list->posting_count_);
  if (slots.size() == list->posting_count_) return RemoveAll(list_ptr);
  list->posting_count_ -= slots.size();
  std::vector<Posting> remaining;
  for (uint32_t block_index = 0; !slots.empty();) {
    block_index = list->FindBlock(slots.front(), block_index, block_count);
    BlockInfo& info = list->start()[block_index];
    PostingBlock* const block = info.block.load(std::memory_order_relaxed);
    remaining.clear();
    const size_t slot_count_before = slots.size();
    for (const Posting& posting : block->postings()) {
      if (!slots.empty() && posting.slot == slots.front()) {
        slots = slots.subspan(1);
      } else {
        remaining.push_back(posting);
      }
    }
    VECTRON_CHECK(slots.size() < slot_count_before);
    info.SetBlock(PostingBlock::Create(remaining, remaining.size(), memory_));
    PostingBlock::Retire(block, memory_);
  }
  if (block_count > 1 && list->posting_count_ < block_count * kMeanPostingsPerBlockMin)
    Compact(list_ptr);
}

void PostingWriter::RemoveAll(ListPtr* list_ptr) {
  PostingList* const list = list_ptr->load(std::memory_order_relaxed);
  if (list == PostingList::Empty()) return;
  list_ptr->store(PostingList::Empty(), std::memory_order_release);
  for (uint32_t i = 0; i < list->block_count(); ++i) {
    PostingBlock::Retire(list->block_info(i).block.load(std::memory_order_relaxed), memory_);
  }
  PostingList::Retire(list, memory_);
}

void PostingWriter::Compact(ListPtr* list_ptr) {
  constexpr size_t kFull = PostingBlock::kPostingsMax;
  PostingList* const list = list_ptr->load(std::memory_order_relaxed);
  PostingList* const compacted =
      PostingList::Create((list->posting_count_ + kFull - 1) / kFull, memory_);
  compacted->posting_count_ = list->posting_count_;
  std::vector<Posting> pending_postings;
  const auto flush_block = [&](size_t count) {
    const std::span<const Posting> block_postings(pending_postings.data(), count);
    compacted->Append(block_postings.front().slot,
                      PostingBlock::Create(block_postings, count, memory_));
    pending_postings.erase(pending_postings.begin(),
                           pending_postings.begin() + static_cast<ptrdiff_t>(count));
  };
  for (uint32_t i = 0; i < list->block_count(); ++i) {
    PostingBlock* const block = list->block_info(i).block.load(std::memory_order_relaxed);
    const std::span<const Posting> postings = block->postings();
    pending_postings.insert(pending_postings.end(), postings.begin(), postings.end());
    if (pending_postings.size() >= kFull) flush_block(kFull);
    PostingBlock::Retire(block, memory_);
  }
  if (!pending_postings.empty()) flush_block(pending_postings.size());
  list_ptr->store(compacted, std::memory_order_release);
  PostingList::Retire(list, memory_);
}

}  // namespace vectron::index
