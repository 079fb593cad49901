#include "index/ivf/ivf_edits.h"

#include <algorithm>
#include <iterator>

namespace vectron::index {
namespace {

using Edit = IvfEdits::Edit;

// Each run is more than this many times as large as the next.
constexpr size_t kRunSizeFactor = 4;

bool HasLowerMember(const Edit& a, const Edit& b) { return a.member < b.member; }

// Returns the position of the first edit whose `key` is at least `value`.
size_t LowerBound(std::span<const Edit> edits, Number Edit::* key, Number value) {
  const auto found = std::partition_point(edits.begin(), edits.end(),
                                          [&](const Edit& edit) { return edit.*key < value; });
  return static_cast<size_t>(found - edits.begin());
}

const Edit* FindEdit(std::span<const Edit> edits, Number Edit::* key, Number value) {
  if (value < edits.front().*key || value > edits.back().*key) return nullptr;
  const Edit& found = edits[LowerBound(edits, key, value)];
  return found.*key == value ? &found : nullptr;
}

}  // namespace

size_t IvfEdits::size() const {
  size_t count = 0;
  for (const std::shared_ptr<const Run>& run : runs_) count += run->by_number.size();
  return count;
}

Number IvfEdits::NumberOf(Number member) const {
  for (size_t i = runs_.size(); i-- > 0;) {
    if (const Edit* edit = FindEdit(runs_[i]->by_member, &Edit::member, member))
      return edit->number;
  }
  return member;
}

Number IvfEdits::MemberOf(Number number) const {
  for (const std::shared_ptr<const Run>& run : runs_) {
    if (const Edit* edit = FindEdit(run->by_number, &Edit::number, number)) return edit->member;
  }
  return number;
}

std::vector<Number> IvfEdits::MembersOf(const NumberSet& numbers) const {
  std::vector<Number> members;
  NumberSet::Cursor cursor(&numbers);
  for (const std::shared_ptr<const Run>& run : runs_) {
    std::span<const Edit> rest = run->by_number;
    cursor.Seek(rest.front().number);
    for (uint32_t buffer[256]; cursor.valid() && !rest.empty();) {
      const uint32_t range = RangeOf(cursor.number());
      for (const uint32_t low : cursor.Read(buffer)) {
        const Number number = NumberAt(range, low);
        if (rest.empty() || number < rest.front().number) continue;
        // The numbers are distinct, which limits how far ahead this one can be.
        const size_t count = std::min<uint64_t>(rest.size(), number - rest.front().number);
        rest = rest.subspan(LowerBound(rest.first(count), &Edit::number, number));
        if (!rest.empty() && rest.front().number == number) members.push_back(rest.front().member);
      }
    }
  }
  return members;
}

std::shared_ptr<const IvfEdits::Run> IvfEdits::Merge(const Run& older, const Run& newer) {
  const auto merged = std::make_shared<Run>();
  merged->by_member.reserve(older.by_member.size() + newer.by_member.size());
  // Of two edits of one member, this takes the one in the first range.
  std::set_union(newer.by_member.begin(), newer.by_member.end(), older.by_member.begin(),
                 older.by_member.end(), std::back_inserter(merged->by_member), HasLowerMember);
  merged->by_number.reserve(merged->by_member.size());
  for (const Edit& edit : older.by_number) {
    if (FindEdit(newer.by_member, &Edit::member, edit.member) == nullptr)
      merged->by_number.push_back(edit);
  }
  merged->by_number.insert(merged->by_number.end(), newer.by_number.begin(), newer.by_number.end());
  return merged;
}

std::vector<Edit> IvfEdits::All() const {
  if (empty()) return {};
  std::shared_ptr<const Run> all = runs_.back();
  for (size_t i = runs_.size() - 1; i-- > 0;) all = Merge(*runs_[i], *all);
  return all->by_number;
}

IvfEdits IvfEdits::With(std::vector<Edit> edits) const {
  IvfEdits next = *this;
  if (edits.empty()) return next;
  std::vector<Edit> by_member = edits;
  std::sort(by_member.begin(), by_member.end(), HasLowerMember);
  auto run = std::make_shared<const Run>(Run{std::move(edits), std::move(by_member)});
  for (; !next.empty() &&
         next.runs_.back()->by_number.size() <= kRunSizeFactor * run->by_number.size();
       next.runs_.pop_back()) {
    run = Merge(*next.runs_.back(), *run);
  }
  next.runs_.push_back(std::move(run));
  return next;
}

IvfEdits IvfEdits::After(const IvfEdits& earlier) const {
  if (earlier.empty()) return *this;
  const Number end = earlier.runs_.back()->by_number.back().number + 1;
  IvfEdits rest;
  for (const std::shared_ptr<const Run>& run : runs_) {
    const std::span<const Edit> edits = run->by_number;
    std::vector<Edit> later;
    for (const Edit& edit : edits.subspan(LowerBound(edits, &Edit::number, end)))
      later.push_back({earlier.NumberOf(edit.member), edit.number});
    rest = rest.With(std::move(later));
  }
  return rest;
}

Status MemberVectors::Read(std::span<Request> requests) const {
  std::vector<Number> tried(requests.size());  // 0 is no number.
  for (Request& request : requests) request.is_found = false;
  for (;;) {
    const IvfEdits edits = newest_edits_();
    std::vector<Request> reads;
    std::vector<size_t> positions;
    for (size_t i = 0; i < requests.size(); ++i) {
      if (requests[i].is_found) continue;
      const Number number = edits.NumberOf(requests[i].label);
      if (std::exchange(tried[i], number) == number) continue;
      reads.push_back({.label = number, .vector = requests[i].vector});
      positions.push_back(i);
    }
    if (reads.empty()) return OkStatus();
    VECTRON_RETURN_IF_ERROR(source_.Read(reads));
    for (size_t i = 0; i < reads.size(); ++i) requests[positions[i]].is_found = reads[i].is_found;
  }
}

}  // namespace vectron::index
