#include "shard/state/index_stats.h"

#include <algorithm>
#include <array>

#include "shard/state/index_choice.h"

namespace vectron::shard {
namespace {

// Returns how many of `count` points or vectors the index lacks, or has not organized yet. That is
// at least one until reads use the index.
uint64_t CountRemaining(const IndexSet::Member& member, const ReadView& view, uint64_t count) {
  const Index& index = *member.index;
  const bool is_current = view.Find(index.key()) != nullptr;
  const Number end = view.live->end();
  const uint64_t missing_count = is_current ? 0 : end - std::min(end, index.cursor.load());
  return std::min(count, std::max<uint64_t>(missing_count + index.Stats().unindexed_count,
                                            !is_current || IsRebuild(member) ? 1 : 0));
}

}  // namespace

uint64_t IndexBytesOf(const ShardState& state) {
  const IndexSet::Members members = state.indexes.members();
  const ReadViewPtr view = state.view();
  uint64_t bytes = view->live->memory_bytes() + state.id_sets.memory_bytes();
  for (const IndexSet::Member& member : *members) {
    const Index& index = *member.index;
    const uint64_t count = view->state.totals.vector_counts[index.definition().field_number()];
    const bool is_serving = member.role == IndexSet::Role::kServing;
    bytes += std::max(index.Stats().memory_bytes, is_serving ? index.ExpectedBytes(count) : 0);
  }
  return bytes;
}

ShardStats StatsOf(const ShardState& state) {
  const IndexSet::Members members = state.indexes.members();
  const ReadViewPtr view = state.view();
  const PointTotals& totals = view->state.totals;
  ShardStats stats;
  stats.applied = view->applied();
  stats.point_count = view->state.hash.point_count;
  stats.vector_bytes = totals.vector_bytes;
  stats.index_bytes = IndexBytesOf(state);
  stats.shrinkable_index_bytes = std::min(IndexSizesOf(state).shrinkable_bytes, stats.index_bytes);
  stats.store_bytes = state.database().Stats().disk_bytes;
  std::array<uint64_t, kVectorFieldsMax> unindexed{};
  for (const IndexSet::Member& member : *members) {
    stats.store_bytes += member.index->Stats().disk_bytes;
    const IndexDefinition& definition = member.index->definition();
    const index::CodeWidth width =
        member.index->WidthOfCodes(totals.vector_counts[definition.field_number()]);
    // The members can be newer than the view.
    if (member.role == IndexSet::Role::kServing && !width.reason.empty() &&
        definition.field_number() < view->schema().size()) {
      stats.codes.push_back({view->schema().vector(definition.field_number()).name, width.bits,
                             std::string(width.reason)});
    }
    if (member.index->has_vector_field()) {
      uint64_t& count = unindexed[definition.field_number()];
      count = std::max(
          count, CountRemaining(member, *view, totals.vector_counts[definition.field_number()]));
    } else if (member.role == IndexSet::Role::kDeclared) {
      stats.unindexed_payload_count =
          std::max(stats.unindexed_payload_count, CountRemaining(member, *view, stats.point_count));
    }
  }
  for (size_t field_number = 0; field_number < kVectorFieldsMax; ++field_number) {
    stats.unindexed_vector_count += unindexed[field_number];
    stats.indexed_vector_count += totals.vector_counts[field_number] - unindexed[field_number];
  }
  return stats;
}

bool HasAllDeclaredIndexes(const ShardState& state) {
  const IndexSet::Members members = state.indexes.members();
  return std::all_of(members->begin(), members->end(), [](const IndexSet::Member& member) {
    return member.index->is_current || member.role == IndexSet::Role::kAutomatic ||
           IsRebuild(member);
  });
}

bool HasWorkForIndexer(const ShardState& state) {
  const IndexSet::Members members = state.indexes.members();
  return state.view()->members != members ||
         std::any_of(members->begin(), members->end(), [](const IndexSet::Member& member) {
           return !member.index->is_current || IsRebuild(member);
         });
}

}  // namespace vectron::shard
