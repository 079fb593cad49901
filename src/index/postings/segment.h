#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/runtime.h"
#include "index/common/index_file.h"
#include "index/common/number_set.h"
#include "index/common/page_cache.h"
#include "index/common/rate_limited_file.h"
#include "index/postings/posting_list.h"

namespace vectron::index {

// An immutable inverted index of some consecutive numbers of one range, like a segment in Lucene.
// It maps terms, which are byte strings, to posting lists. The terms are in order, in *pages* of a
// few kilobytes. A small segment keeps its pages in memory. A large one is a file, and keeps only
// the last term of each page.
//
// A segment holds no file descriptor, so a node may have any number of them. Thread-safe.
class Segment {
 public:
  // Fails with OVERLOADED if the process is out of descriptors or memory, and otherwise with
  // CORRUPTION or INCOMPATIBLE_FORMAT. So does any read of a page.
  static StatusOr<std::shared_ptr<const Segment>> Open(IndexFilePtr file,
                                                       std::shared_ptr<PageCache> cache);
  ~Segment();

  Number end() const { return end_; }  // Its numbers are below this.
  uint32_t range() const { return RangeOf(end_ - 1); }
  // The numbers that were indexed, whether they have terms or not.
  const NumberSet& members() const { return members_; }
  uint64_t member_count() const { return member_count_; }
  const IndexFilePtr& file() const { return file_; }  // Null for a segment in memory.
  uint64_t size_bytes() const { return size_bytes_; }
  uint64_t memory_bytes() const { return memory_bytes_; }  // Without the cache.
  // Returns whether a term may be `term` or later, without reading a page.
  bool MayReach(std::string_view term) const {
    return !pages_.empty() && pages_.back().last_term >= term.substr(0, kKeptTermBytesMax);
  }

  // Returns the first CORRUPTION that a read has met, or OK.
  Status damage() const;
  size_t page_count() const { return pages_.size(); }
  // Reads a page from the file and verifies it. Returns its size.
  StatusOr<size_t> VerifyPage(size_t number) const;
  // Reads an untrusted file, whose checksums prove nothing. Returns CORRUPTION unless it is well
  // formed and has only numbers from `begin` on. An error of `on_progress` stops it.
  Status Check(Number begin, PostingValues values,
               const std::function<bool(std::string_view term)>& is_valid_term,
               const std::function<Status()>& on_progress) const;

 private:
  friend class SegmentWriter;
  friend class TermCursor;

  static constexpr size_t kKeptTermBytesMax = 256;

  struct Page {
    std::string last_term;  // Its first kKeptTermBytesMax bytes.
    uint64_t offset = 0;
    uint64_t size_bytes = 0;
    uint64_t checksum = 0;
    PagePtr bytes = nullptr;  // Null in a file.
  };

  Segment() = default;
  std::string EncodeDirectory() const;
  bool DecodeDirectory(std::string_view bytes, uint64_t page_bytes);
  void CountBytes();
  StatusOr<PagePtr> ReadPage(size_t number) const;

  std::vector<Page> pages_;
  NumberSet members_;
  uint64_t member_count_ = 0;
  Number end_ = 0;
  uint64_t size_bytes_ = 0;
  uint64_t memory_bytes_ = 0;
  IndexFilePtr file_;
  std::shared_ptr<PageCache> cache_;
  const uint64_t cache_owner_ = PageCache::NewOwner();
  mutable Mutex mutex_;
  mutable Status damage_ ABSL_GUARDED_BY(mutex_);
};

using SegmentPtr = std::shared_ptr<const Segment>;

// Iterates over the terms of a segment, which must outlive it. It is not valid() before the first
// Seek, beyond either end, and after an error, so check status() at the end of a loop. Reading a
// page is charged to the current request's work budget.
class TermCursor {
 public:
  explicit TermCursor(const Segment* segment, Caching caching = Caching::kFill)
      : segment_(segment), caching_(caching) {}

  // Moves to the first term that is not less than `term`.
  void Seek(std::string_view term);
  // Moves to the last term that is less than `term`.
  void SeekBefore(std::string_view term);
  void Next() {
    if (++position_ == count_) Load(page_number_ + 1);
  }
  void Previous();
  // Calls PostingList::AddTo for this term, which must be less than `end`, and for the next such
  // terms of its page, and moves past them. An empty `end` means no limit. Returns the bytes read.
  size_t AddListsBefore(std::string_view end, Roaring* bitmap, std::vector<uint32_t>* lows);

  bool valid() const { return page_ != nullptr; }
  const Status& status() const { return status_; }
  // The term and the list are valid for as long as someone holds page().
  const PagePtr& page() const { return page_; }
  std::string_view term() const { return Part(2 * position_); }
  PostingList list() const { return PostingList(Part(2 * position_ + 1)); }

 private:
  // A page has terms and lists in turn, then the offset of each and of their end, then their count.
  std::string_view Part(size_t i) const {
    const auto begin = LoadUnaligned<uint32_t>(offsets_ + i * sizeof(uint32_t));
    const auto end = LoadUnaligned<uint32_t>(offsets_ + (i + 1) * sizeof(uint32_t));
    return {page_->data() + begin, end - begin};
  }
  // Returns the first position from the current one on whose term is not less than `term`.
  size_t LowerBound(std::string_view term) const;
  // Moves to the first term of the page, if it exists.
  void Load(size_t page_number);

  const Segment* segment_;
  Caching caching_;
  Status status_;
  PagePtr page_;
  size_t page_number_ = 0;
  const char* offsets_ = nullptr;
  size_t count_ = 0;
  size_t position_ = 0;
};

// Makes a segment from terms in ascending order. Not thread-safe.
class SegmentWriter {
 public:
  // A segment in memory, which cannot fail.
  SegmentWriter() = default;
  // Errors are DISK_FULL or INTERNAL.
  SegmentWriter(IndexFilePtr file, std::shared_ptr<PageCache> cache, Runtime* runtime);

  // `list` is the result of PostingList::Encode.
  void Add(std::string_view term, std::string_view list);
  // Syncs the file.
  StatusOr<SegmentPtr> Finish(NumberSet members, Number end);
  const Status& status() const { return status_; }

 private:
  void EndPage();
  void Write(std::string_view bytes);

  std::shared_ptr<Segment> segment_{new Segment()};
  std::optional<RateLimitedFile> file_;
  Status status_;
  uint64_t offset_ = 0;
  std::string unwritten_;
  std::string page_;
  std::vector<uint32_t> offsets_;
};

}  // namespace vectron::index
