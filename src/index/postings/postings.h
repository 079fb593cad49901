#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "index/common/live_numbers.h"
#include "index/postings/segment.h"

namespace vectron::index {

// The postings of one term in one segment.
struct SegmentList {
  const Segment* segment;
  PagePtr page;  // Keeps the bytes of `list` alive. Null during a ForEachTerm, which does that.
  PostingList list;
};

// The terms in [begin, end). An empty `end` means no limit.
struct TermRange {
  static TermRange Only(std::string term) { return {term, term + '\0'}; }
  static TermRange WithPrefix(std::string prefix);

  bool EndsAfter(std::string_view term) const { return end.empty() || term < end; }

  std::string begin;
  std::string end;
};

// An inverted index: segments in the order of their numbers. They may have postings of dead
// numbers, which callers must ignore. Immutable.
//
// Reads fail if a page cannot be read, or if the current request's work budget runs out.
class Postings {
 public:
  Postings() = default;
  explicit Postings(std::vector<SegmentPtr> segments) : segments_(std::move(segments)) {}

  const std::vector<SegmentPtr>& segments() const { return segments_; }

  // See Segment::damage.
  Status damage() const;

  // Returns the term's lists, oldest first. They must not outlive this object.
  StatusOr<std::vector<SegmentList>> Find(std::string_view term) const;
  // Adds the numbers of the terms in `range` to `numbers`.
  Status Collect(const TermRange& range, NumberSet* numbers) const;
  Status CollectTerms(std::span<const std::string> terms, NumberSet* numbers) const;
  Status CollectIf(const TermRange& range, absl::FunctionRef<bool(std::string_view term)> accepts,
                   NumberSet* numbers) const;
  // Visits the terms in `range` in order, each with its lists, and stops at the first error.
  using TermVisitor = absl::FunctionRef<Status(std::string_view, std::span<const SegmentList>)>;
  Status ForEachTerm(const TermRange& range, TermVisitor visit,
                     Caching caching = Caching::kFill) const;

  // Writes one segment that has the postings of the `live` numbers. Requires segments of one range.
  // Fails with CANCELLED once `cancelled` is set.
  StatusOr<SegmentPtr> Merge(PostingValues values, const LiveNumbers& live,
                             const std::atomic<bool>& cancelled, SegmentWriter* writer) const;

 private:
  // Calls `add` for each segment, to add low halves to either of its other arguments.
  Status CollectFromSegments(
      absl::FunctionRef<Status(TermCursor&, Roaring*, std::vector<uint32_t>*)> add,
      NumberSet* numbers) const;

  std::vector<SegmentPtr> segments_;
};

// Counts the postings of terms that belong to a set of numbers. Not thread-safe.
class PostingCounter {
 public:
  // Counts the members of `numbers`, or if that is null, all live numbers.
  PostingCounter(const Postings& postings, const LiveNumbers& live, const NumberSet* numbers);

  // `lists` must be of those postings, oldest first.
  uint64_t Count(std::span<const SegmentList> lists) const;

 private:
  // Lists either the members of a segment that count or those that do not, whichever are fewer.
  struct Part {
    const Segment* segment;
    NumberSet listed;
    uint64_t listed_count;
    bool lists_excluded;
  };
  std::vector<Part> parts_;
};

}  // namespace vectron::index
