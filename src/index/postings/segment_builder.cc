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
  if (prefixes_.empty() || prefixes_.back() != prefix) prefixes_.emplace_back(prefix);
}

void SegmentBuilder::AddTerm(std::string_view term, uint32_t value) {
  uint64_t head = 0;
  std::copy_n(term.data(), std::min(term.size(), sizeof(head)), reinterpret_cast<char*>(&head));
  entries_.push_back({__builtin_bswap64(head),
                      static_cast<uint32_t>(prefixes_.size() - 1),
                      static_cast<uint32_t>(terms_.size()),
                      static_cast<uint32_t>(term.size()),
                      {LowOf(number_), value}});
  terms_ += term;
}

void SegmentBuilder::SetLength(uint32_t length) {
  for (size_t i = point_begin_; i < entries_.size(); ++i)
    entries_[i].posting.value = TermFrequency{1, length}.Pack();
}

int SegmentBuilder::Compare(const Entry& a, const Entry& b) const {
  if (a.prefix != b.prefix) {
    if (const int order = prefixes_[a.prefix].compare(prefixes_[b.prefix])) return order;
  }
  if (a.head != b.head) return a.head < b.head ? -1 : 1;
  return a.size == b.size && a.size <= sizeof(a.head) ? 0 : TermOf(a).compare(TermOf(b));
}

void SegmentBuilder::EndSegment() {
  if (members_.empty()) return;
  std::stable_sort(entries_.begin(), entries_.end(),
                   [this](const Entry& a, const Entry& b) { return Compare(a, b) < 0; });
  SegmentWriter writer;
  std::vector<Posting> postings;
  std::string term;
  std::string list;
  for (size_t i = 0; i < entries_.size(); ++i) {
    const Entry& entry = entries_[i];
    if (postings.empty() || postings.back().low != entry.posting.low) {
      postings.push_back(entry.posting);
    } else if (values_ == PostingValues::kFrequencies) {
      TermFrequency frequency = TermFrequency::Unpack(postings.back().value);
      ++frequency.count;
      postings.back().value = frequency.Pack();
    }
    if (i + 1 < entries_.size() && Compare(entry, entries_[i + 1]) == 0) continue;
    list.clear();
    PostingList::Encode(values_, postings, &list);
    writer.Add(term.assign(prefixes_[entry.prefix]).append(TermOf(entry)), list);
    postings.clear();
  }
  finished_.push_back(*writer.Finish(std::exchange(members_, {}), number_ + 1));
  finished_bytes_ += finished_.back()->memory_bytes();
  prefixes_ = std::vector<std::string>();
  entries_ = std::vector<Entry>();
  std::string().swap(terms_);
}

std::vector<SegmentPtr> SegmentBuilder::Finish() {
  EndSegment();
  finished_bytes_ = 0;
  return std::exchange(finished_, {});
}

}  // namespace vectron::index
