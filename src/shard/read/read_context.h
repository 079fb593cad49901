#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "index/postings/postings.h"
#include "model/data_ops.h"
#include "shard/state/read_view.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {

// What the parts of one read share: its view, and the indexes that it has missed there. A read that
// needs an index which is behind fails with UNAVAILABLE and lists it in awaited(). Shard::Read then
// lets it catch up, and repeats the read in a new view. Not thread-safe.
class ReadContext {
 public:
  enum class Waiting : uint8_t {
    kIfCheaper,   // Wait for an index if reading the payloads instead would take as long.
    kIfRequired,  // Wait only for the index that a search ranks by.
    kNever,       // Like kIfRequired, and a filter has no missing index built.
  };
  // `state` must outlive this object.
  ReadContext(ShardState* state, ReadViewPtr view, Waiting waiting)
      : state_(*state), view_(std::move(view)), waiting_(waiting), numbers_(view_->Numbers()) {}

  ShardState& state() const { return state_; }
  const ReadView& view() const { return *view_; }
  const ReadViewPtr& shared_view() const { return view_; }
  NumberReader& numbers() { return numbers_; }

  // Returns null if the view has no such index.
  const index::Postings* Find(const IndexDefinition& definition) const;
  // Like Find, but has a missing index built. Returns null if the caller should instead read the
  // payloads of its `scan_count` points.
  StatusOr<const index::Postings*> FindOrRequest(const IndexDefinition& definition,
                                                 std::string_view tenant, uint64_t scan_count);
  StatusOr<const ReadView::Entry*> IndexOfField(size_t field_number);
  StatusOr<const index::Postings*> IndexOfText(const IndexedText& text);

  // These are for the points of `tenant`, or all points if it is empty.
  StatusOr<uint64_t> CountAll(std::string_view tenant) const;
  StatusOr<NumberSet> SelectAll(std::string_view tenant);

  // Visits the points of live `numbers` in ascending order, and stops at the first error.
  Status ForEachRecord(const NumberSet& numbers,
                       absl::FunctionRef<Status(Number, const PointId&, const RecordView&)> visit);

  bool has_missed_index() const { return has_missed_index_; }
  const std::vector<std::string>& awaited() const { return awaited_; }  // See Index::key.

 private:
  Status Await(const IndexDefinition& definition);

  ShardState& state_;
  const ReadViewPtr view_;
  const Waiting waiting_;
  NumberReader numbers_;
  bool has_missed_index_ = false;
  std::vector<std::string> awaited_;
};

}  // namespace vectron::shard
