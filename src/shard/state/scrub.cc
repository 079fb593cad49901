#include "shard/state/scrub.h"

#include "index/postings/postings.h"
#include "shard/state/indexer.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {

StatusOr<ScrubProgress> ShardScrub::Step(ShardState& state, uint64_t bytes_max) {
  ScrubProgress progress;
  if (segments_.empty()) {
    if (store_ == nullptr) {
      VECTRON_ASSIGN_OR_RETURN(store_, storage::FileScrub::Begin(state.database()));
    }
    const auto step = store_->Step(bytes_max);
    if (!step.ok()) return state.RecordIfCorrupt(step.status());
    progress.read_bytes = step->read_bytes;
    if (!step->is_pass_complete) return progress;
    store_.reset();
    const ReadViewPtr view = state.view();
    for (const ReadView::Entry& entry : view->indexes) {
      const index::Postings* const postings = entry.reader->postings();
      if (postings == nullptr) continue;
      for (const index::SegmentPtr& segment : postings->segments()) {
        if (segment->file() != nullptr) segments_.push_back(segment);
      }
    }
  }
  while (!segments_.empty() && progress.read_bytes < bytes_max) {
    const index::SegmentPtr segment = segments_.back().lock();
    if (segment != nullptr && page_ < segment->page_count()) {
      const StatusOr<size_t> bytes = segment->VerifyPage(page_++);
      progress.read_bytes += bytes.value_or(0);
      if (bytes.ok()) continue;
      ReplaceDamagedIndexes(state, *state.view());
    }
    segments_.pop_back();
    page_ = 0;
  }
  progress.is_pass_complete = segments_.empty();
  return progress;
}

}  // namespace vectron::shard
