#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "index/postings/segment.h"

namespace vectron::index {

// Turns points, which come in the order of their numbers, into segments in memory. Not thread-safe.
class SegmentBuilder {
 public:
  explicit SegmentBuilder(PostingValues values) : values_(values) {}

  // All terms of the point will start with `prefix`. No prefix may be the start of another.
  void BeginPoint(Number number, std::string_view prefix = {});
  // A term may be added several times. For kFrequencies, that makes its count, and `value` is
  // ignored.
  void AddTerm(std::string_view term, uint32_t value = 0);
  // For kFrequencies. Call it after the point's last term.
  void SetLength(uint32_t length);

  // Returns the segments of the points so far, oldest first, and starts afresh.
  std::vector<SegmentPtr> Finish();
  size_t memory_bytes() const { return finished_bytes_ + UnfinishedBytes(); }

 private:
  struct Entry {
    uint64_t head;    // The first bytes after the prefix, for quick comparisons.
    uint32_t prefix;  // Position in `prefixes_`.
    uint32_t offset;  // Of the term in `terms_`.
    uint32_t size;
    Posting posting;
  };

  size_t UnfinishedBytes() const { return terms_.size() + entries_.size() * sizeof(Entry); }
  std::string_view TermOf(const Entry& entry) const {
    return {terms_.data() + entry.offset, entry.size};
  }
  // Compares the whole terms, with their prefixes.
  int Compare(const Entry& a, const Entry& b) const;
  void EndSegment();

  const PostingValues values_;
  std::vector<SegmentPtr> finished_;
  size_t finished_bytes_ = 0;

  NumberSet members_;
  Number number_ = 0;
  std::vector<std::string> prefixes_;
  std::string terms_;
  std::vector<Entry> entries_;
  size_t point_begin_ = 0;  // The current point's first entry.
};

}  // namespace vectron::index
