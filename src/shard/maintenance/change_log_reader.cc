#include "shard/maintenance/change_log_reader.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "model/change_feed.h"
#include "model/write_codec.h"
#include "shard/maintenance/batch_builder.h"
#include "shard/store/id_set_store.h"

namespace vectron::shard {
namespace {

using internal::Change;
using internal::ChangeLog;
using internal::FeedPosition;

HashRange RangeOf(const FeedPosition& position) { return DecodeRange(position.range()); }

FeedPositions EndOfLog(const internal::ReshardingState& state, const HashRange& range) {
  FeedPositions positions;
  FeedPosition* const end = positions.Add();
  ToProto(range, end->mutable_range());
  end->set_log_id(state.log().id());
  end->set_change(state.change_count());
  end->set_check(state.log().last_check());
  end->set_index(state.log().last_index());
  return positions;
}

// Cuts `position` wherever an ancestor ends. The inherited changes to each part then come from one
// line of shards, and are in the order of their indexes.
FeedPositions CutAtAncestors(const ChangeLog& log, const FeedPosition& position) {
  const HashRange range = RangeOf(position);
  std::set<uint64_t> ends = {range.last};
  for (const ChangeLog::Ancestor& ancestor : log.ancestors()) {
    for (const uint64_t end : {ancestor.range().first() - 1, ancestor.range().last()}) {
      if (range.Contains(end)) ends.insert(end);
    }
  }
  FeedPositions parts;
  uint64_t first = range.first;
  for (const uint64_t end : ends)
    ToProto(HashRange{std::exchange(first, end + 1), end},
            (*parts.Add() = position).mutable_range());
  return parts;
}

// Moves a part that CutAtAncestors has made from an ancestor's log to the start of this one.
Status EnterLog(const ChangeLog& log, FeedPosition* position) {
  bool is_ancestor = false;
  uint64_t oldest_index = UINT64_MAX;
  for (const ChangeLog::Ancestor& ancestor : log.ancestors()) {
    if (!DecodeRange(ancestor.range()).Overlaps(RangeOf(*position))) continue;
    is_ancestor |= ancestor.id() == position->log_id();
    oldest_index = std::min(oldest_index, ancestor.index());
  }
  if (!is_ancestor && position->index() > log.last_index()) return LostWritesError();
  if (!is_ancestor || position->index() < oldest_index)
    return CursorExpiredError("the changes that follow it are no longer kept");
  position->set_log_id(log.id());
  position->set_change(log.first_change());
  position->clear_check();
  // The set that a change was sending is sent again.
  if (position->phase() == FeedPosition::CHANGES) position->clear_key();
  return OkStatus();
}

// Fills one page from a view.
class PageReader {
 public:
  PageReader(const ReadView& view, const internal::FeedRead& read, std::string_view tenant)
      : store_(*view.store),
        snapshot_(view.snapshot.get()),
        state_(view.state.resharding),
        log_(state_.log()),
        range_(DecodeRange(read.range())),
        read_(read),
        tenant_(tenant) {}

  StatusOr<internal::FeedPage> Run() {
    // Each change to an id set takes a batch.
    constexpr int kBatchesMax = 256;
    constexpr size_t kStepsMax = 65'536;
    // The limits are higher until the page has the parts of all divided batches.
    constexpr size_t kDividedFactor = 4;
    constexpr size_t kDividedBytesMax = 8 << 20;
    constexpr size_t kExcessBytesMin = 64 << 10;
    internal::FeedPage page;
    FeedPositions from = PositionsWithin(read_.positions(), range_);
    VECTRON_RETURN_IF_ERROR(FindPositions(from));
    page.set_has_divided_batches(IsBeforeDividedBatch());
    for (size_t bytes = 0, step_count = 0; !page.has_caught_up() && !page.has_deferred_batch();) {
      const size_t factor = IsBeforeDividedBatch() ? kDividedFactor : 1;
      const size_t bytes_max = std::max(read_.bytes_max(), factor == 1 ? 0 : kDividedBytesMax);
      if (bytes >= bytes_max || step_count >= factor * kStepsMax ||
          page.batches().size() >= static_cast<int>(factor) * kBatchesMax) {
        break;
      }
      internal::FeedBatch batch;
      FeedPositions before = positions_;
      BatchBuilder builder(&store_, snapshot_,
                           {range_, tenant_, read_.omits_vectors(), bytes_max - bytes}, &batch);
      VECTRON_RETURN_IF_ERROR(ReadBatch(&builder, &batch));
      builder.Finish();
      if (read_.defers_large_batch() && factor == 1 &&
          builder.bytes() > bytes_max + std::max(bytes_max, kExcessBytesMin)) {
        // A new reader still gets its first positions.
        page.set_has_deferred_batch(true);
        positions_ = std::move(before);
        batch.Clear();
      }
      bytes += builder.bytes();
      step_count += builder.step_count() + 1;
      page.set_has_caught_up(AreSamePositions(positions_, EndOfLog(state_, range_)));
      if (AreSamePositions(from, positions_)) break;
      ToProto(range_, batch.mutable_range());
      *batch.mutable_from_positions() = std::exchange(from, PositionsWithin(positions_, range_));
      *batch.mutable_to_positions() = from;
      *page.add_batches() = std::move(batch);
    }
    page.set_lacks_divided_parts(IsBeforeDividedBatch());
    return page;
  }

 private:
  bool IsBeforeDividedBatch() const {
    const auto is_copying = [](const FeedPosition& at) {
      return at.phase() != FeedPosition::CHANGES;
    };
    const auto is_before = [&](const FeedPosition& at) {
      return at.index() < log_.divided_index();
    };
    return log_.divided_index() != 0 &&
           std::none_of(positions_.begin(), positions_.end(), is_copying) &&
           std::any_of(positions_.begin(), positions_.end(), is_before);
  }

  // Sets `positions_`: they cover the range, and are all in this shard's log.
  Status FindPositions(const FeedPositions& known) {
    if (read_.start() == internal::FeedRead::NOWHERE && !Covers(known, range_))
      return CursorExpiredError("it does not cover the collection");
    FeedPositions all = EndOfLog(state_, range_);
    if (read_.start() == internal::FeedRead::COPY) all[0].set_phase(FeedPosition::POINTS);
    for (const FeedPosition& position : known) ReplacePositions(RangeOf(position), known, &all);
    for (const FeedPosition& position : all) {
      if (position.index() < log_.erased_index())
        return CursorExpiredError("a compaction has erased changes that follow it");
      const bool is_own = position.log_id() == log_.id();
      if (is_own) VECTRON_RETURN_IF_ERROR(CheckHistory(position));
      if (is_own && position.index() >= log_.start_index()) {
        *positions_.Add() = position;
        continue;
      }
      for (FeedPosition& part : CutAtAncestors(log_, position)) {
        if (!is_own) VECTRON_RETURN_IF_ERROR(EnterLog(log_, &part));
        *positions_.Add() = std::move(part);
      }
    }
    return OkStatus();
  }

  // After an unsafe recovery, a reader may have changes that the shard has lost.
  Status CheckHistory(const FeedPosition& position) const {
    if (position.change() < log_.first_change())
      return CursorExpiredError("the changes that follow it are no longer kept");
    bool is_same = position.change() == log_.first_change();
    if (!is_same && position.change() <= state_.change_count()) {
      VECTRON_RETURN_IF_ERROR(ForEachChange(store_, snapshot_, position.change() - 1,
                                            [&](uint64_t, const Change& change) -> StatusOr<bool> {
                                              is_same = change.check() == position.check();
                                              return false;
                                            }));
    }
    return is_same ? OkStatus() : LostWritesError();
  }

  Status ReadBatch(BatchBuilder* builder, internal::FeedBatch* batch) {
    for (FeedPosition& position : positions_) {
      if (position.phase() == FeedPosition::ID_SETS) return CopyIdSet(builder, batch, &position);
      if (position.phase() != FeedPosition::POINTS) continue;
      VECTRON_RETURN_IF_ERROR(
          builder->AddPoints(RangeOf(position), UINT64_MAX, position.mutable_key()));
      if (position.key().empty()) position.set_phase(FeedPosition::ID_SETS);
      return OkStatus();
    }
    return ReadChanges(builder, batch);
  }

  // Sends the next page of the first set whose name is not before `position.id_set`.
  Status CopyIdSet(BatchBuilder* builder, internal::FeedBatch* batch, FeedPosition* position) {
    const IdSetReader reader(&store_.database(), snapshot_);
    VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> name,
                             reader.FindNameFrom(position->id_set(), tenant_));
    if (name != position->id_set()) position->clear_key();
    if (!name.has_value()) {
      position->set_phase(FeedPosition::CHANGES);
      position->clear_id_set();
      return OkStatus();
    }
    if (builder->SendsIdSet(*name, RangeOf(*position))) {
      *batch->mutable_id_set_range() = position->range();
      VECTRON_RETURN_IF_ERROR(
          builder->AddIdSet(*name, RangeOf(*position), position->mutable_key()));
    }
    position->set_id_set(position->key().empty() ? *name + '\0' : *name);
    return OkStatus();
  }

  // All positions read together, so that an atomic batch is whole even if it spans several.
  Status ReadChanges(BatchBuilder* builder, internal::FeedBatch* batch) {
    uint64_t next = UINT64_MAX;
    for (const FeedPosition& position : positions_) next = std::min(next, position.change());
    const uint64_t first = next;
    uint64_t previous_index = 0;
    uint64_t previous_check = 0;
    // The shard's own changes up to this index are all before `next`.
    uint64_t complete_index = log_.last_index();
    std::optional<Change> id_set_change;
    const auto read = [&](uint64_t number, const Change& change) -> StatusOr<bool> {
      const bool is_full =
          builder->IsFull() && !(change.is_atomic() && change.index() == previous_index);
      const bool is_for_set = !is_full && FindIdSetReceiver(*builder, number, change) != nullptr;
      if (is_full || is_for_set) {
        if (is_for_set && !builder->has_writes()) id_set_change = change;
        complete_index = change.index() > log_.start_index() ? change.index() - 1 : 0;
        return false;
      }
      if (change.has_point_key()) VECTRON_RETURN_IF_ERROR(ReadPointChange(builder, number, change));
      builder->CountStep();
      next = number + 1;
      previous_index = change.index();
      previous_check = change.check();
      return true;
    };
    VECTRON_RETURN_IF_ERROR(ForEachChange(store_, snapshot_, first, read));
    for (FeedPosition& position : positions_) {
      if (position.change() > next) continue;
      if (position.change() < next) position.set_check(previous_check);
      position.set_change(next);
      position.set_index(std::max(position.index(), complete_index));
      if (next == state_.change_count()) position.set_check(log_.last_check());
    }
    return id_set_change.has_value() ? ReadIdSetChange(builder, batch, next, *id_set_change)
                                     : OkStatus();
  }

  static bool Lacks(const FeedPosition& position, uint64_t number, const Change& change) {
    return number >= position.change() && change.index() > position.index();
  }

  Status ReadPointChange(BatchBuilder* builder, uint64_t number, const Change& change) {
    VECTRON_ASSIGN_OR_RETURN(PointId id, PointId::FromKey(change.point_key()));
    const uint64_t hash = id.ShardingHash();
    if (!range_.Contains(hash)) return OkStatus();
    FeedPosition& position = *std::partition_point(
        positions_.begin(), positions_.end(),
        [&](const FeedPosition& other) { return other.range().last() < hash; });
    if (!Lacks(position, number, change)) return OkStatus();
    if (change.has_span() && read_.has_atomic_range() &&
        !DecodeRange(read_.atomic_range()).Contains(DecodeRange(change.span()))) {
      return CursorExpiredError("an atomic batch spans several of the standby's shards");
    }
    // The rest of this entry may come much later, after the changes of another source.
    position.set_index(change.index() - 1);
    return builder->AddPointChange(change, std::move(id));
  }

  // Returns the first position that lacks `change`, if that is a change to an id set.
  FeedPosition* FindIdSetReceiver(const BatchBuilder& builder, uint64_t number,
                                  const Change& change) {
    if (change.has_point_key()) return nullptr;
    for (FeedPosition& position : positions_) {
      if (Lacks(position, number, change) &&
          builder.SendsIdSet(IdSetOf(change), RangeOf(position)) &&
          (!change.has_range() || DecodeRange(change.range()).Overlaps(RangeOf(position)))) {
        return &position;
      }
    }
    return nullptr;
  }

  Status ReadIdSetChange(BatchBuilder* builder, internal::FeedBatch* batch, uint64_t number,
                         const Change& change) {
    FeedPosition& position = *FindIdSetReceiver(*builder, number, change);
    *batch->mutable_id_set_range() = position.range();
    VECTRON_RETURN_IF_ERROR(
        builder->AddIdSetChange(change, RangeOf(position), position.mutable_key()));
    position.set_index(change.index() - 1);
    if (!position.key().empty()) return OkStatus();
    position.set_change(number + 1);
    position.set_check(change.check());
    return OkStatus();
  }

  const Store& store_;
  const storage::Snapshot* const snapshot_;
  const internal::ReshardingState& state_;
  const ChangeLog& log_;
  const HashRange range_;
  const internal::FeedRead& read_;
  const std::string_view tenant_;
  FeedPositions positions_;
};

}  // namespace

StatusOr<internal::FeedPage> ReadChangeLog(const ReadView& view, const internal::FeedRead& read,
                                           std::string_view tenant) {
  if (!view.state.resharding.has_log())
    return MakeError(Reason::kUnavailable, "the shard is starting its change log");
  return PageReader(view, read, tenant).Run();
}

bool IsAtEndOfLog(const internal::ReshardingState& state, const internal::FeedRead& read) {
  const HashRange range = DecodeRange(read.range());
  return state.has_log() &&
         AreSamePositions(PositionsWithin(read.positions(), range), EndOfLog(state, range));
}

}  // namespace vectron::shard
