#include "model/change_feed.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "model/point.h"
#include "model/write_codec.h"

namespace vectron {
namespace {

using internal::FeedPosition;

std::string ExpiredCursorMessage(std::string_view cause) {
  return fmt::format("the cursor has expired, because {}; start with a new copy", cause);
}

// Clients and standbys of other releases rely on this detail.
ErrorDetails::value_type LostWritesDetail() { return {"cause", "lost_writes"}; }

bool AreEqualButForRange(const FeedPosition& a, const FeedPosition& b) {
  return a.phase() == b.phase() && a.log_id() == b.log_id() && a.change() == b.change() &&
         a.check() == b.check() && a.index() == b.index() && a.id_set() == b.id_set() &&
         a.key() == b.key();
}

// Appends the parts of `positions` that lie in `range`, which is after all of `out`.
void AppendWithin(const FeedPositions& positions, const HashRange& range, FeedPositions* out) {
  for (const FeedPosition& position : positions) {
    if (!range.Overlaps(DecodeRange(position.range()))) continue;
    const HashRange part = range.Intersection(DecodeRange(position.range()));
    FeedPosition* const last = out->empty() ? nullptr : out->Mutable(out->size() - 1);
    if (last != nullptr && last->range().last() + 1 == part.first &&
        AreEqualButForRange(*last, position)) {
      last->mutable_range()->set_last(part.last);
    } else {
      ToProto(part, (*out->Add() = position).mutable_range());
    }
  }
}

}  // namespace

Status ValidatePositions(const FeedPositions& positions) {
  // A position is cut wherever an ancestor of its shard ends.
  constexpr int kCountMax = 8 * kShardCountMax;
  bool is_valid = positions.size() <= kCountMax;
  std::optional<uint64_t> previous;
  for (const FeedPosition& position : positions) {
    const HashRange range = DecodeRange(position.range());
    is_valid &= range.first <= range.last && (!previous.has_value() || *previous < range.first) &&
                FeedPosition::Phase_IsValid(position.phase()) &&
                (position.key().empty() || PointId::FromKey(position.key()).ok()) &&
                position.id_set().size() <= kPointKeyBytesMax;
    previous = range.last;
  }
  return is_valid ? OkStatus() : InvalidArgument("the cursor is malformed");
}

FeedPositions PositionsWithin(const FeedPositions& positions, const HashRange& range) {
  FeedPositions within;
  AppendWithin(positions, range, &within);
  return within;
}

void ReplacePositions(const HashRange& range, const FeedPositions& with, FeedPositions* positions) {
  FeedPositions result;
  if (range.first > 0) AppendWithin(*positions, {0, range.first - 1}, &result);
  AppendWithin(with, range, &result);
  if (range.last < UINT64_MAX) AppendWithin(*positions, {range.last + 1, UINT64_MAX}, &result);
  *positions = std::move(result);
}

bool AreSamePositions(const FeedPositions& a, const FeedPositions& b) {
  const FeedPositions joined_a = PositionsWithin(a, {});
  const FeedPositions joined_b = PositionsWithin(b, {});
  return std::equal(joined_a.begin(), joined_a.end(), joined_b.begin(), joined_b.end(),
                    [](const FeedPosition& x, const FeedPosition& y) {
                      return DecodeRange(x.range()) == DecodeRange(y.range()) &&
                             AreEqualButForRange(x, y);
                    });
}

bool Covers(const FeedPositions& positions, const HashRange& range) {
  std::vector<HashRange> parts;
  for (const FeedPosition& position : PositionsWithin(positions, range))
    parts.push_back(DecodeRange(position.range()));
  return !parts.empty() && IsPartitionOf(parts, range);
}

void Advance(const internal::FeedPage& page, FeedPositions* positions) {
  for (const internal::FeedBatch& batch : page.batches())
    ReplacePositions(DecodeRange(batch.range()), batch.to_positions(), positions);
}

Status CursorExpiredError(std::string_view cause) {
  return MakeError(Reason::kCursorExpired, ExpiredCursorMessage(cause));
}

Status LostWritesError() {
  return MakeError(Reason::kCursorExpired,
                   ExpiredCursorMessage("the shard has lost writes in a recovery"),
                   {LostWritesDetail()});
}

bool IsLostWritesError(const Status& error) {
  const ErrorDetails details = DetailsOf(error);
  return std::ranges::contains(details, LostWritesDetail());
}

}  // namespace vectron
