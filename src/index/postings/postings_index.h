#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "index/index.h"
#include "index/postings/postings_reader.h"
#include "index/postings/segment_builder.h"
#include "model/text/text_analyzer.h"

namespace vectron::index {

// An index of payload values, text, sparse vectors or tenants (terms.h), as segments. Each write
// batch adds a small one in memory. A segment is merged with the later ones once these are together
// three times as large, so their count and the work per posting are logarithmic, and large results
// are files. Merging also drops dead numbers. A crash loses only the segments in memory.
class PostingsIndex final : public Index {
 public:
  // See CheckImportedFiles in index/factory.h.
  static Status CheckFiles(const SavedIndex& saved, const std::function<Status()>& on_progress);

  PostingsIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved);

  Status Load(std::shared_ptr<const FieldVectors> vectors, const LiveNumbers& live) override;
  Status Add(PointReader* point) override;
  Status EndBatch(const NumberSet* dead, const LiveNumbers& live) override;

  ReaderPtr reader() const override { return postings(); }
  IndexStats Stats() const override;
  Status damage() const override { return postings()->damage(); }
  bool NeedsMaintenance() const override;
  StatusOr<bool> Maintain(const LiveNumbers& live) override {
    return Merge(MergeRule::kUseful, live);
  }
  bool IsSaveDue(SaveRule rule) override;
  Status Save(SaveRule rule, const LiveNumbers& live, Mutex& apply_mutex) override;
  SavedIndex saved() const override;

 private:
  enum class MergeRule : uint8_t {
    kSmall,   // By size, if the result is tiny.
    kUseful,  // By size, or a segment with many dead numbers.
    kToFile,  // The segments in memory.
    kErase,   // A segment with any dead number.
  };
  using Segments = std::vector<SegmentPtr>;
  struct Run {
    size_t begin = 0;
    size_t end = 0;
  };

  PostingsReaderPtr postings() const;
  std::optional<Run> ChooseBySize(MergeRule rule) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::optional<Run> Choose(MergeRule rule, const LiveNumbers& live) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns the position after the last segment that is being merged.
  size_t FirstIdle() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  StatusOr<bool> Merge(MergeRule rule, const LiveNumbers& live);
  Status MergeWhile(MergeRule rule, const LiveNumbers& live);
  StatusOr<SegmentPtr> Write(const Segments& inputs, bool to_file, const LiveNumbers& live);

  const PostingValues values_;
  const PayloadPath path_;                              // For VALUES and TEXT.
  const std::shared_ptr<const TextAnalyzer> analyzer_;  // For TEXT.

  SegmentBuilder builder_{values_};  // For the writer.

  mutable Mutex mutex_;
  std::optional<SavedIndex> unloaded_ ABSL_GUARDED_BY(mutex_);
  Number begin_ ABSL_GUARDED_BY(mutex_) = 1;  // Lower numbers need no segment.
  PostingsReaderPtr postings_ ABSL_GUARDED_BY(mutex_) = std::make_shared<PostingsReader>();
  std::set<const Segment*> merging_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::index
