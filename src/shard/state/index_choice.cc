#include "shard/state/index_choice.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <vector>

#include "base/coverage_mark.h"
#include "base/logging.h"
#include "base/retry_window.h"
#include "index/factory.h"

namespace vectron::shard {
namespace {

using index::IndexKind;

// See ShardOptions::large_index_bytes.
constexpr uint64_t kWorthwhileSavingDivisor = 4;
constexpr uint64_t kUnreservedDivisor = 16;
// An index that is being replaced may gain one point for this many that its replacement has taken.
// If such indexes fill the memory up to the soft limit, they then stay below the high watermark.
constexpr uint64_t kReplacedPointsPerNewPoint = 16;

// A dense or multivector field, and the kinds of index that its settings allow.
struct FieldKinds {
  uint64_t BytesOf(const IndexKind* kind) const { return kind->estimate_bytes(settings, count); }
  // Returns how much more memory the first kind takes than the second, or 0.
  uint64_t Difference(const IndexKind* larger, const IndexKind* smaller) const {
    return BytesOf(larger) - std::min(BytesOf(larger), BytesOf(smaller));
  }

  size_t number;
  VectorConfig settings;
  uint64_t count;  // Of its vectors. It is at least 1, so that kinds differ in size.
  const IndexKind* serving;
  // These two are the same if the settings pin the kind.
  const IndexKind* fastest;
  const IndexKind* smallest;
  IndexPtr index = nullptr;  // The one that serves it. Null just after the field was added.
};

std::vector<FieldKinds> FieldsOf(const ShardState& state, const ReadView& view) {
  const Schema& schema = view.schema();
  const IndexSet::Members members = state.indexes.members();
  std::vector<FieldKinds> fields;
  for (size_t number = 0; number < schema.size(); ++number) {
    if (schema.field_state(number).is_vacant || schema.vector(number).is_sparse()) continue;
    const VectorConfig settings = state.indexes.SettingsOf(schema, number);
    const std::vector<const IndexKind*> kinds =
        settings.index.kind() == model::IndexSettings::KIND_AUTO
            ? index::KindsFor(settings)
            : std::vector{&index::KindOf(settings)};
    fields.push_back({number, settings,
                      std::max<uint64_t>(view.state.totals.vector_counts[number], 1),
                      &index::KindOf(schema.vector(number)), kinds.front(), kinds.back()});
    for (const IndexSet::Member& member : *members) {
      if (member.role == IndexSet::Role::kServing && member.index->definition().has_field() &&
          member.index->definition().field_number() == number) {
        fields.back().index = member.index;
      }
    }
  }
  return fields;
}

// Returns the index that is being built to replace the one of `field`, or null.
const Index* ReplacementOf(const FieldKinds& field, const IndexSet::Members& members) {
  for (const IndexSet::Member& member : *members) {
    if (IsRebuild(member) && member.index->definition().field_number() == field.number)
      return member.index.get();
  }
  return nullptr;
}

// Drops the index that serves the field, in favor of one of `kind` with the declared settings, if
// that is smaller. Returns whether it did. The new index is behind.
StatusOr<bool> DropForSmaller(ShardState& state, size_t field_number, const IndexKind* kind) {
  MutexLock lock(state.apply_mutex);
  const ReadViewPtr view = state.view();
  for (const FieldKinds& field : FieldsOf(state, *view)) {
    if (field.number != field_number) continue;
    const auto descriptor = std::make_shared<ShardDescriptor>(*view->store->descriptor());
    VectorConfig& settings = descriptor->vectors[field_number];
    const uint64_t serving_bytes = field.serving->estimate_bytes(settings, field.count);
    settings = WithIndexSettings(settings, field.settings);
    settings.index.set_kind(kind->setting);
    if (kind->estimate_bytes(settings, field.count) >= serving_bytes) break;
    CoverageMark("index_dropped_for_memory");
    VECTRON_RETURN_IF_ERROR(state.ChangeDescriptor(descriptor));
    VECTRON_LOG_WARN(
        "shard {}: dropped the {} index of vector field \"{}\" for lack of memory; rebuilding it "
        "as {}",
        state.shard_id().value(), field.serving->name, field.settings.name, kind->name);
    return true;
  }
  return false;
}

// Gives an index that is yet to be loaded narrower codes, until it fits into the spare memory.
// Returns whether it has changed anything.
bool NarrowToFit(Index& index, uint64_t count, const MemoryGovernor& memory) {
  bool has_narrowed = false;
  while (index.ExpectedBytes(count) > memory.SpareBytes() && index.NarrowCodes())
    has_narrowed = true;
  return has_narrowed;
}

// Call when a serving index of `bytes` does not fit. Returns whether to stop waiting for memory.
bool IsShortageLasting(ShardState& state, uint64_t bytes) {
  const ShardContext& context = state.indexes.context();
  const TimePoint now = context.runtime->Now();
  TimePoint since = TimePoint::max();
  if (state.short_of_memory_since.compare_exchange_strong(since, now)) since = now;
  return now >= since + state.memory_wait.load() || bytes > context.memory->soft_limit_bytes();
}

}  // namespace

bool IsRebuild(const IndexSet::Member& member) {
  return member.role == IndexSet::Role::kDeclared && member.index->definition().has_field();
}

StatusOr<bool> ReserveOrReplace(ShardState& state, const IndexSet::Member& member) {
  Index& index = *member.index;
  const ShardContext& context = state.indexes.context();
  const ReadViewPtr view = state.view();
  const size_t number = index.definition().field_number();
  const uint64_t expected_bytes = index.ExpectedBytes(view->state.totals.vector_counts[number]);
  const uint64_t loaded_bytes = index.Stats().memory_bytes;
  const uint64_t bytes = expected_bytes - std::min(expected_bytes, loaded_bytes);
  if (context.memory == nullptr || bytes <= index.reservation.bytes())
    return index.reservation.Resize(bytes).ok();
  if (bytes - index.reservation.bytes() < context.options.large_index_bytes / kUnreservedDivisor)
    return true;

  const std::vector<FieldKinds> fields = FieldsOf(state, *view);
  const auto field = std::find_if(fields.begin(), fields.end(), [number](const FieldKinds& each) {
    return each.number == number;
  });
  if (field == fields.end()) return true;  // The field has just been added or removed.
  const IndexKind* const kind = &index::KindOf(index.settings());
  // The alternative to a rebuild is to keep the serving index, unless the rebuild saves memory.
  const bool has_alternative =
      IsRebuild(member) ? field->Difference(field->serving, kind) == 0
                        : field->Difference(kind, field->smallest) >
                              context.options.large_index_bytes / kWorthwhileSavingDivisor;
  const MemoryNeed need = has_alternative ? MemoryNeed::kPreferred : MemoryNeed::kRequired;
  if (IsRebuild(member) && loaded_bytes == 0 && NarrowToFit(index, field->count, *context.memory))
    return ReserveOrReplace(state, member);
  const Status reserved = index.reservation.ReclaimAndResize(bytes, need);
  if (reserved.ok()) {
    state.short_of_memory_since = TimePoint::max();
    // Otherwise the governor would ask for narrower codes right after the load, when there may be
    // no room to make them beside the wide ones.
    while (loaded_bytes == 0 && context.memory->IsAboveSoftLimit() && index.NarrowCodes())
      VECTRON_RETURN_IF_ERROR(index.reservation.Resize(index.ExpectedBytes(field->count), need));
    return true;
  }
  if (IsRebuild(member)) return reserved;

  const uint64_t rebuilt_bytes = kind->estimate_bytes(index.settings(), field->count);
  if (loaded_bytes == 0 && rebuilt_bytes < bytes / 8 * 7 &&
      context.memory->Fits(rebuilt_bytes, need)) {
    state.indexes.Rebuild(member.index);
    return false;
  }
  const uint64_t narrowable_bytes = index.WidthOfCodes(field->count).narrowable_bytes;
  if (loaded_bytes == 0 && narrowable_bytes > 0 &&
      context.memory->Fits(bytes - std::min(bytes, narrowable_bytes), need)) {
    if (!IsShortageLasting(state, bytes)) return reserved;
    if (NarrowToFit(index, field->count, *context.memory)) return ReserveOrReplace(state, member);
  }
  // The user may have changed the settings, for example the quantization, to make the index fit.
  const bool may_keep_kind = field->BytesOf(kind) < rebuilt_bytes &&
                             (field->fastest == kind || field->smallest == kind) &&
                             context.memory->Fits(field->BytesOf(kind), need);
  if (!(may_keep_kind || has_alternative) || !IsShortageLasting(state, bytes)) return reserved;
  VECTRON_ASSIGN_OR_RETURN(const bool is_dropped,
                           DropForSmaller(state, number, may_keep_kind ? kind : field->smallest));
  if (is_dropped) return false;
  return reserved;
}

IndexSizes IndexSizesOf(const ShardState& state) {
  const ReadViewPtr view = state.view();
  const IndexSet::Members members = state.indexes.members();
  IndexSizes sizes;
  for (const FieldKinds& field : FieldsOf(state, *view)) {
    const index::CodeWidth width =
        field.index != nullptr ? field.index->WidthOfCodes(field.count) : index::CodeWidth();
    // The kinds' estimates are for the widest codes.
    const uint64_t difference = field.Difference(field.serving, field.smallest);
    sizes += {.shrinkable_bytes = std::max(difference - std::min(difference, width.saved_bytes),
                                           width.narrowable_bytes),
              .narrowable_bytes = width.narrowable_bytes,
              .narrowest_code_bytes = width.narrowest_code_bytes,
              .wider_code_bytes = width.wider_code_bytes,
              .is_narrowing = width.is_narrowing};
    if (field.fastest != field.smallest) {
      // A graph returns as soon as it fits with codes that are good for nearly all data.
      FieldKinds compact = field;
      if (field.settings.quantization == Quantization::kAuto)
        compact.settings.quantization = Quantization::kRabitq4;
      sizes.growth_bytes += compact.Difference(field.fastest, field.serving);
    }
    const Index* const replacement = ReplacementOf(field, members);
    if (replacement == nullptr) continue;
    const IndexKind* const next = &index::KindOf(replacement->settings());
    sizes.is_shrinking |= field.Difference(field.serving, next) > 0;
    sizes.is_growing |= field.Difference(next, field.serving) > 0;
  }
  return sizes;
}

Status SetIndexSize(ShardState& state, IndexSize size) {
  const ReadViewPtr view = state.view();
  if (size == IndexSize::kNarrowestCodes || size == IndexSize::kWiderCodes) {
    for (const FieldKinds& field : FieldsOf(state, *view)) {
      if (field.index == nullptr || !field.index->is_current) continue;
      size == IndexSize::kWiderCodes ? field.index->WidenCodes() : field.index->NarrowCodes();
    }
    return OkStatus();
  }
  // Nobody searches the target of a resharding while it is being filled.
  if (size == IndexSize::kSmallest && view->state.resharding.is_filling())
    size = IndexSize::kSmallestAtOnce;
  const bool was_shrinking = IndexSizesOf(state).is_shrinking;
  for (const FieldKinds& field : FieldsOf(state, *view)) {
    state.indexes.Choose(field.number,
                         (size == IndexSize::kFastest ? field.fastest : field.smallest)->setting);
    if (size == IndexSize::kSmallestAtOnce && field.serving != field.smallest)
      VECTRON_RETURN_IF_ERROR(DropForSmaller(state, field.number, field.smallest).status());
  }
  if (!IndexSizesOf(state).is_shrinking) {
    state.point_count_before_shrinking = 0;
  } else if (!was_shrinking || state.point_count_before_shrinking == 0) {
    state.point_count_before_shrinking = view->state.hash.point_count;
  }
  return OkStatus();
}

Status CheckIndexesMayGrow(const ShardState& state) {
  const uint64_t count_before = state.point_count_before_shrinking;
  const MemoryGovernor* const memory = state.indexes.context().memory;
  if (count_before == 0 || memory == nullptr || memory->SpareBytes() > 0) return OkStatus();
  const ReadViewPtr view = state.view();
  const uint64_t count = view->state.hash.point_count;
  const IndexSet::Members members = state.indexes.members();
  for (const FieldKinds& field : FieldsOf(state, *view)) {
    const Index* const replacement = ReplacementOf(field, members);
    if (replacement == nullptr || replacement->is_current) continue;
    const double progress =
        static_cast<double>(replacement->cursor) / static_cast<double>(view->live->end());
    const auto replaced_count = static_cast<uint64_t>(progress * static_cast<double>(count));
    if (count > count_before + replaced_count / kReplacedPointsPerNewPoint)
      return RecoveringError(
          "writes to this shard are slowed down while it builds a smaller index");
  }
  return OkStatus();
}

}  // namespace vectron::shard
