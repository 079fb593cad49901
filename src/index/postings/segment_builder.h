#pragma once

#include <absl/container/flat_hash_map.h>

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
  // The postings of a term form a linked list in `entries_`.
  struct Entry {
    Posting posting;
    uint32_t next = 0;  // 0 for the last one.
  };
  struct List {
    uint32_t first;
    uint32_t last;
  };

  size_t UnfinishedBytes() const { return term_bytes_ + entries_.size() * sizeof(Entry); }
  void EndSegment();

  const PostingValues values_;
  std::vector<SegmentPtr> finished_;
  size_t finished_bytes_ = 0;

  NumberSet members_;
  Number number_ = 0;
  std::string term_;  // The current point's prefix, and then the last term.
  size_t prefix_size_ = 0;
  absl::flat_hash_map<std::string, List> lists_;  // By the whole term, with its prefix.
  size_t term_bytes_ = 0;                         // The memory of `lists_`.
  std::vector<Entry> entries_;
  size_t point_begin_ = 0;  // The current point's first entry.
};

}  // namespace vectron::index
