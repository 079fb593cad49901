#include "index/postings/segment_builder.h"

#include <algorithm>
#include <utility>

namespace vectron::index {

void SegmentBuilder::BeginPoint(Number number, std::string_view prefix) {
  constexpr size_t kUnfinishedBytesMax = 4 << 20;
  if (RangeOf(number) != RangeOf(number_) || UnfinishedBytes() > kUnfinishedBytesMax) EndSegment();
  members_.Add(number);
  number_ = number;
  point_begin_ = entries_.size();
  term_ = prefix;
  prefix_size_ = prefix.size();
}

void SegmentBuilder::AddTerm(std::string_view term, uint32_t value) {
  term_.resize(prefix_size_);
  term_ += term;
  const bool counts = values_ == PostingValues::kFrequencies;
  const auto position = static_cast<uint32_t>(entries_.size());
  const auto [found, is_new] = lists_.try_emplace(term_, List{position, position});
  List& list = found->second;
  if (is_new) {
    term_bytes_ += 2 * sizeof(*found) + term_.size();
  } else if (list.last < point_begin_) {
    entries_[std::exchange(list.last, position)].next = position;
  } else {
    if (!counts) return;
    TermFrequency frequency = TermFrequency::Unpack(entries_[list.last].posting.value);
    ++frequency.count;
    entries_[list.last].posting.value = frequency.Pack();
    return;
  }
  entries_.push_back({{LowOf(number_), counts ? TermFrequency{1, 1}.Pack() : value}});
}

void SegmentBuilder::SetLength(uint32_t length) {
  for (size_t i = point_begin_; i < entries_.size(); ++i) {
    uint32_t& value = entries_[i].posting.value;
    value = TermFrequency{TermFrequency::Unpack(value).count, length}.Pack();
  }
}

void SegmentBuilder::EndSegment() {
  if (members_.empty()) return;
  std::vector<std::pair<std::string_view, uint32_t>> terms;
  terms.reserve(lists_.size());
  for (const auto& [term, list] : lists_) terms.emplace_back(term, list.first);
  std::sort(terms.begin(), terms.end(),
            [](const auto& a, const auto& b) { return a.first < b.first; });
  SegmentWriter writer;
  std::vector<Posting> postings;
  std::string list;
  for (const auto& [term, first] : terms) {
    postings.assign(1, entries_[first].posting);
    for (uint32_t i = entries_[first].next; i != 0; i = entries_[i].next)
      postings.push_back(entries_[i].posting);
    list.clear();
    PostingList::Encode(values_, postings, &list);
    writer.Add(term, list);
  }
  finished_.push_back(*writer.Finish(std::exchange(members_, {}), number_ + 1));
  finished_bytes_ += finished_.back()->memory_bytes();
  lists_ = decltype(lists_)();
  term_bytes_ = 0;
  entries_ = std::vector<Entry>();
}

std::vector<SegmentPtr> SegmentBuilder::Finish() {
  EndSegment();
  finished_bytes_ = 0;
  return std::exchange(finished_, {});
}

}  // namespace vectron::index
