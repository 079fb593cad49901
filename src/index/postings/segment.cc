#include "index/postings/segment.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <utility>

#include "base/atomic_file.h"
#include "base/budget.h"

namespace vectron::index {
namespace {

// A file has the pages, then their directory with a checksum, then the directory's offset.
constexpr std::string_view kSegmentMagic = "VTRNPOST";
constexpr uint32_t kSegmentFormat = 1;

// A longer posting list has a page of its own.
constexpr size_t kPageBytes = 8 << 10;
constexpr size_t kWriteBytes = 256 << 10;

// Splits an untrusted page into its terms and lists, as TermCursor::Part does. Returns no parts if
// it is malformed.
std::vector<std::string_view> SplitPage(std::string_view page) {
  constexpr size_t kWordBytes = sizeof(uint32_t);
  if (page.size() < kWordBytes) return {};
  const size_t count = LoadUnaligned<uint32_t>(page.data() + page.size() - kWordBytes);
  if ((2 * count + 2) * kWordBytes > page.size()) return {};
  const size_t offsets_at = page.size() - (2 * count + 2) * kWordBytes;
  std::vector<std::string_view> parts;
  for (size_t i = 0; i < 2 * count; ++i) {
    const auto begin = LoadUnaligned<uint32_t>(page.data() + offsets_at + i * kWordBytes);
    const auto end = LoadUnaligned<uint32_t>(page.data() + offsets_at + (i + 1) * kWordBytes);
    if (begin > end || end > offsets_at) return {};
    parts.push_back(page.substr(begin, end - begin));
  }
  return parts;
}

}  // namespace

StatusOr<SegmentPtr> Segment::Open(IndexFilePtr file, std::shared_ptr<PageCache> cache) {
  VECTRON_ASSIGN_OR_RETURN(const IndexFileReader::Directory directory,
                           IndexFileReader(*file).ReadDirectory(kSegmentMagic, kSegmentFormat));
  const std::shared_ptr<Segment> segment(new Segment());
  if (!segment->DecodeDirectory(directory.bytes, directory.offset))
    return Corruption(file->path() + " has an invalid directory");
  segment->file_ = std::move(file);
  segment->cache_ = std::move(cache);
  segment->CountBytes();
  return segment;
}

Segment::~Segment() {
  for (size_t i = 0; cache_ != nullptr && i < pages_.size(); ++i) cache_->Erase({cache_owner_, i});
}

std::string Segment::EncodeDirectory() const {
  std::string bytes;
  AppendBytesOf(end_, &bytes);
  AppendBytesOf(uint64_t{pages_.size()}, &bytes);
  for (const Page& page : pages_) {
    for (const uint64_t number : {page.size_bytes, page.checksum, uint64_t{page.last_term.size()}})
      AppendBytesOf(number, &bytes);
    bytes += page.last_term;
  }
  if (const Roaring* const lows = members_.Lows(range())) {
    const size_t offset = bytes.size();
    bytes.resize(offset + lows->getSizeInBytes());
    lows->write(bytes.data() + offset);
  }
  return bytes;
}

bool Segment::DecodeDirectory(std::string_view bytes, uint64_t page_bytes) {
  const auto take = [&bytes](uint64_t* number) {
    if (bytes.size() < sizeof(*number)) return false;
    *number = LoadUnaligned<uint64_t>(bytes.data());
    bytes.remove_prefix(sizeof(*number));
    return true;
  };
  uint64_t page_count = 0;
  if (!take(&end_) || !take(&page_count) || page_count > bytes.size()) return false;
  pages_.resize(page_count);
  uint64_t offset = 0;
  for (Page& page : pages_) {
    uint64_t term_bytes = 0;
    if (!take(&page.size_bytes) || !take(&page.checksum) || !take(&term_bytes) ||
        term_bytes > bytes.size() || page.size_bytes > page_bytes - offset) {
      return false;
    }
    page.last_term = bytes.substr(0, term_bytes);
    bytes.remove_prefix(term_bytes);
    page.offset = std::exchange(offset, offset + page.size_bytes);
  }
  if (bytes.empty()) return true;
  roaring_bitmap_t* const lows =
      roaring_bitmap_portable_deserialize_safe(bytes.data(), bytes.size());
  if (lows != nullptr) members_ = NumberSet(range(), Roaring(lows));
  return lows != nullptr;
}

void Segment::CountBytes() {
  pages_.shrink_to_fit();
  member_count_ = members_.size();
  size_bytes_ = members_.memory_bytes();
  memory_bytes_ = sizeof(Segment) + members_.memory_bytes();
  for (const Page& page : pages_) {
    size_bytes_ += page.size_bytes;
    memory_bytes_ += sizeof(Page) + page.last_term.size() + (file_ ? 0 : page.size_bytes);
  }
}

StatusOr<PagePtr> Segment::ReadPage(size_t number) const {
  const Page& page = pages_[number];
  StatusOr<std::string> bytes = IndexFileReader(*file_).Read(page.offset, page.size_bytes);
  if (bytes.ok() && XXH3_64bits(bytes->data(), bytes->size()) != page.checksum) {
    bytes = Corruption(
        fmt::format("{}: checksum mismatch in the page at byte {}", file_->path(), page.offset));
  }
  if (bytes.ok()) return std::make_shared<const std::string>(*std::move(bytes));
  MutexLock lock(mutex_);
  if (ReasonOf(bytes.status()) == Reason::kCorruption) damage_.Update(bytes.status());
  return bytes.status();
}

Status Segment::damage() const {
  MutexLock lock(mutex_);
  return damage_;
}

StatusOr<size_t> Segment::VerifyPage(size_t number) const {
  VECTRON_ASSIGN_OR_RETURN(const PagePtr page, ReadPage(number));
  return page->size();
}

Status Segment::Check(Number begin, PostingValues values,
                      const std::function<bool(std::string_view term)>& is_valid_term,
                      const std::function<Status()>& on_progress) const {
  const auto malformed = [this] { return Corruption(file_->path() + " is malformed"); };
  if (end_ <= begin) return malformed();
  const uint32_t first = RangeOf(begin) == range() ? LowOf(begin) : 0;
  const uint32_t last = LowOf(end_ - 1);
  const Roaring* const lows = members_.Lows(range());
  if (lows != nullptr && !IsValidBitmap(*lows, first, last)) return malformed();
  std::string previous;
  for (size_t number = 0; number < pages_.size(); ++number) {
    VECTRON_RETURN_IF_ERROR(on_progress());
    VECTRON_ASSIGN_OR_RETURN(const PagePtr page, ReadPage(number));
    const std::vector<std::string_view> parts = SplitPage(*page);
    for (size_t i = 0; i < parts.size(); i += 2) {
      if (parts[i] <= previous || !is_valid_term(parts[i]) ||
          !PostingList(parts[i + 1]).IsValid(values, first, last)) {
        return malformed();
      }
      previous = parts[i];
    }
    if (parts.empty() || pages_[number].last_term != previous.substr(0, kKeptTermBytesMax))
      return malformed();
  }
  return OkStatus();
}

void TermCursor::Load(size_t page_number) {
  page_ = nullptr;
  page_number_ = page_number;
  position_ = 0;
  if (page_number >= segment_->pages_.size() || !status_.ok()) return;
  const PageCache::Key key(segment_->cache_owner_, page_number);
  page_ = segment_->file_ == nullptr ? segment_->pages_[page_number].bytes
                                     : segment_->cache_->Find(key);
  if (page_ == nullptr) {
    ChargeWork(4 * work::kRecord + segment_->pages_[page_number].size_bytes / 2);
    StatusOr<PagePtr> read = segment_->ReadPage(page_number);
    status_ = read.status();
    if (!read.ok()) return;
    page_ = *std::move(read);
    if (caching_ == Caching::kFill) segment_->cache_->Insert(key, page_);
  }
  const char* const count_at = page_->data() + page_->size() - sizeof(uint32_t);
  count_ = LoadUnaligned<uint32_t>(count_at);
  offsets_ = count_at - (2 * count_ + 1) * sizeof(uint32_t);
}

void TermCursor::Seek(std::string_view term) {
  ChargeWork(4 * work::kLookup);
  const std::string_view kept = term.substr(0, Segment::kKeptTermBytesMax);
  size_t first = 0;
  for (size_t end = segment_->pages_.size(); first < end;) {
    const size_t middle = (first + end) / 2;
    const int order = std::string_view(segment_->pages_[middle].last_term).compare(kept);
    bool is_before = order < 0;
    if (order == 0 && kept.size() < term.size()) {
      Load(middle);
      if (!valid()) return;
      is_before = Part(2 * (count_ - 1)) < term;
    }
    is_before ? first = middle + 1 : end = middle;
  }
  if (!valid() || page_number_ != first) Load(first);
  if (!valid()) return;
  position_ = 0;
  position_ = std::min(LowerBound(term), count_ - 1);
}

size_t TermCursor::LowerBound(std::string_view term) const {
  size_t first = position_;
  for (size_t end = count_; first < end;) {
    const size_t middle = (first + end) / 2;
    Part(2 * middle) < term ? first = middle + 1 : end = middle;
  }
  return first;
}

size_t TermCursor::AddListsBefore(std::string_view end, Roaring* bitmap,
                                  std::vector<uint32_t>* lows) {
  const size_t last = (end.empty() ? count_ : LowerBound(end)) - 1;
  for (size_t i = position_; i <= last; ++i) PostingList(Part(2 * i + 1)).AddTo(bitmap, lows);
  const auto bytes = static_cast<size_t>(Part(2 * last + 1).end() - term().begin());
  position_ = last;
  Next();
  return bytes;
}

void TermCursor::SeekBefore(std::string_view term) {
  Seek(term);
  Previous();
}

void TermCursor::Previous() {
  if (position_ > 0) {
    --position_;
    return;
  }
  Load(page_number_ == 0 ? segment_->pages_.size() : page_number_ - 1);
  if (valid()) position_ = count_ - 1;
}

SegmentWriter::SegmentWriter(IndexFilePtr file, std::shared_ptr<PageCache> cache,
                             Runtime* runtime) {
  status_ = file_.emplace(file->path(), runtime, /*bytes_per_second_max=*/0).Open();
  segment_->file_ = std::move(file);
  segment_->cache_ = std::move(cache);
}

void SegmentWriter::Add(std::string_view term, std::string_view list) {
  const size_t page_bytes = page_.size() + offsets_.size() * sizeof(uint32_t);
  if (page_bytes + term.size() + list.size() > kPageBytes) EndPage();
  for (const std::string_view part : {term, list}) {
    offsets_.push_back(static_cast<uint32_t>(page_.size()));
    page_ += part;
  }
}

void SegmentWriter::EndPage() {
  if (offsets_.empty()) return;
  Segment::Page& page = segment_->pages_.emplace_back();
  const size_t term_at = offsets_[offsets_.size() - 2];
  page.last_term =
      page_.substr(term_at, std::min(offsets_.back() - term_at, Segment::kKeptTermBytesMax));
  const auto term_count = static_cast<uint32_t>(offsets_.size() / 2);
  offsets_.push_back(static_cast<uint32_t>(page_.size()));
  offsets_.push_back(term_count);
  page_.append(reinterpret_cast<const char*>(offsets_.data()), offsets_.size() * sizeof(uint32_t));
  page.offset = std::exchange(offset_, offset_ + page_.size());
  page.size_bytes = page_.size();
  if (file_.has_value()) {
    page.checksum = XXH3_64bits(page_.data(), page_.size());
    unwritten_ += page_;
    if (unwritten_.size() >= kWriteBytes) Write(std::exchange(unwritten_, {}));
  } else {
    page.bytes = std::make_shared<const std::string>(page_);
  }
  page_.clear();
  offsets_.clear();
}

void SegmentWriter::Write(std::string_view bytes) {
  if (status_.ok()) status_ = file_->Write({std::as_bytes(std::span(bytes))});
}

StatusOr<SegmentPtr> SegmentWriter::Finish(NumberSet members, Number end) {
  EndPage();
  members.Optimize();
  segment_->members_ = std::move(members);
  segment_->end_ = end;
  segment_->CountBytes();
  if (!file_.has_value()) return segment_;
  unwritten_ += WrapWithChecksum(kSegmentMagic, kSegmentFormat, segment_->EncodeDirectory());
  AppendBytesOf(offset_, &unwritten_);
  Write(unwritten_);
  VECTRON_RETURN_IF_ERROR(status_);
  VECTRON_RETURN_IF_ERROR(file_->Sync());
  return segment_;
}

}  // namespace vectron::index
