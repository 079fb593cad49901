#include "index/postings/postings.h"

#include <algorithm>
#include <utility>

#include "base/budget.h"

namespace vectron::index {

TermRange TermRange::WithPrefix(std::string prefix) {
  std::string end = prefix;
  while (!end.empty() && end.back() == '\xff') end.pop_back();
  if (!end.empty()) end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return {std::move(prefix), std::move(end)};
}

Status Postings::damage() const {
  for (const SegmentPtr& segment : segments_) VECTRON_RETURN_IF_ERROR(segment->damage());
  return OkStatus();
}

StatusOr<std::vector<SegmentList>> Postings::Find(std::string_view term) const {
  std::vector<SegmentList> lists;
  for (const SegmentPtr& segment : segments_) {
    TermCursor cursor(segment.get());
    cursor.Seek(term);
    VECTRON_RETURN_IF_ERROR(cursor.status());
    if (cursor.valid() && cursor.term() == term)
      lists.push_back({segment.get(), cursor.page(), cursor.list()});
  }
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
  return lists;
}

Status Postings::CollectTerms(std::span<const std::string> terms, NumberSet* numbers) const {
  const auto add = [&](TermCursor& cursor, Roaring* bitmap, std::vector<uint32_t>* lows) {
    for (const std::string& term : terms) {
      cursor.Seek(term);
      const bool is_found = cursor.valid() && cursor.term() == term;
      if (!ChargeWork(is_found ? cursor.list().bytes().size() : 0)) return CheckBudget();
      if (is_found) cursor.list().AddTo(bitmap, lows);
    }
    return OkStatus();
  };
  return CollectFromSegments(add, numbers);
}

Status Postings::Collect(const TermRange& range, NumberSet* numbers) const {
  const auto add = [&](TermCursor& cursor, Roaring* bitmap, std::vector<uint32_t>* lows) {
    for (cursor.Seek(range.begin); cursor.valid() && range.EndsAfter(cursor.term());) {
      if (!ChargeWork(cursor.AddListsBefore(range.end, bitmap, lows))) return CheckBudget();
    }
    return OkStatus();
  };
  return CollectFromSegments(add, numbers);
}

Status Postings::CollectIf(const TermRange& range,
                           absl::FunctionRef<bool(std::string_view term)> accepts,
                           NumberSet* numbers) const {
  const auto add = [&](TermCursor& cursor, Roaring* bitmap, std::vector<uint32_t>* lows) {
    for (cursor.Seek(range.begin); cursor.valid() && range.EndsAfter(cursor.term());
         cursor.Next()) {
      if (!ChargeWork(2 * work::kStep + cursor.list().bytes().size())) return CheckBudget();
      if (accepts(cursor.term())) cursor.list().AddTo(bitmap, lows);
    }
    return OkStatus();
  };
  return CollectFromSegments(add, numbers);
}

Status Postings::CollectFromSegments(
    absl::FunctionRef<Status(TermCursor&, Roaring*, std::vector<uint32_t>*)> add,
    NumberSet* numbers) const {
  Roaring bitmap;
  std::vector<uint32_t> lows;
  for (size_t i = 0; i < segments_.size(); ++i) {
    TermCursor cursor(segments_[i].get());
    VECTRON_RETURN_IF_ERROR(add(cursor, &bitmap, &lows));
    VECTRON_RETURN_IF_ERROR(cursor.status());
    const uint32_t number_range = segments_[i]->range();
    if (i + 1 < segments_.size() && segments_[i + 1]->range() == number_range) continue;
    if (!lows.empty()) bitmap |= MakeBitmap(std::exchange(lows, {}));
    NumberSet found(number_range, std::exchange(bitmap, {}));
    numbers->empty() ? * numbers = std::move(found) : * numbers |= found;
  }
  return ChargeWorkOrFail(work::kLookup);
}

Status Postings::ForEachTerm(const TermRange& range, TermVisitor visit, Caching caching) const {
  std::vector<TermCursor> cursors;
  for (const SegmentPtr& segment : segments_)
    cursors.emplace_back(segment.get(), caching).Seek(range.begin);
  std::vector<size_t> least;  // The cursors that are at the least term.
  std::vector<SegmentList> lists;
  for (;;) {
    std::string_view term;
    least.clear();
    for (size_t i = 0; i < cursors.size(); ++i) {
      if (!cursors[i].valid()) {
        VECTRON_RETURN_IF_ERROR(cursors[i].status());
        continue;
      }
      const int order = least.empty() ? -1 : cursors[i].term().compare(term);
      if (order < 0) {
        least.clear();
        term = cursors[i].term();
      }
      if (order <= 0) least.push_back(i);
    }
    if (least.empty() || !range.EndsAfter(term)) return OkStatus();
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup + cursors.size() * work::kStep));
    lists.clear();
    for (const size_t i : least) lists.push_back({segments_[i].get(), nullptr, cursors[i].list()});
    VECTRON_RETURN_IF_ERROR(visit(term, lists));
    for (const size_t i : least) cursors[i].Next();
  }
}

StatusOr<SegmentPtr> Postings::Merge(PostingValues values, const LiveNumbers& live,
                                     const std::atomic<bool>& cancelled,
                                     SegmentWriter* writer) const {
  NumberSet members;
  for (const SegmentPtr& segment : segments_) members |= segment->members();
  const NumberSet dead = live.DeadOf(members);
  members -= dead;
  const Roaring* const dead_lows = dead.Lows(segments_.back()->range());

  std::vector<Posting> postings;
  std::string list;
  const auto merge = [&](std::string_view term, std::span<const SegmentList> lists) -> Status {
    if (cancelled) return MakeError(Reason::kCancelled, "the merge was cancelled");
    if (lists.size() == 1 && dead_lows == nullptr) {
      writer->Add(term, lists.front().list.bytes());
      return writer->status();
    }
    postings.clear();
    for (const SegmentList& part : lists) part.list.AppendPostings(&postings);
    if (dead_lows != nullptr) {
      std::erase_if(postings,
                    [&](const Posting& posting) { return dead_lows->contains(posting.low); });
    }
    if (postings.empty()) return OkStatus();
    list.clear();
    PostingList::Encode(values, postings, &list);
    writer->Add(term, list);
    return writer->status();
  };
  if (!members.empty()) VECTRON_RETURN_IF_ERROR(ForEachTerm({}, merge, Caching::kBypass));
  return writer->Finish(std::move(members), segments_.back()->end());
}

PostingCounter::PostingCounter(const Postings& postings, const LiveNumbers& live,
                               const NumberSet* numbers) {
  for (const SegmentPtr& segment : postings.segments()) {
    NumberSet listed =
        numbers != nullptr ? segment->members() & *numbers : live.LiveOf(segment->members());
    const bool lists_excluded = 2 * listed.size() > segment->member_count();
    if (lists_excluded) {
      NumberSet excluded = segment->members();
      excluded -= listed;
      listed = std::move(excluded);
    }
    const uint64_t listed_count = listed.size();
    parts_.push_back({segment.get(), std::move(listed), listed_count, lists_excluded});
  }
}

uint64_t PostingCounter::Count(std::span<const SegmentList> lists) const {
  uint64_t count = 0;
  auto part = parts_.begin();
  for (const SegmentList& list : lists) {
    while (part->segment != list.segment) ++part;
    const Roaring* const lows = part->listed.Lows(list.segment->range());
    const uint64_t listed = lows == nullptr ? 0 : list.list.CountIn(*lows, part->listed_count);
    ChargeWork(work::kStep * std::min<uint64_t>(list.list.size(), part->listed_count));
    count += part->lists_excluded ? list.list.size() - listed : listed;
  }
  return count;
}

}  // namespace vectron::index
