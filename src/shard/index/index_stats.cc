#include "shard/index/index_stats.h"

#include <algorithm>
#include <array>

#include "shard/index/index_choice.h"
#include "shard/index/ivf_index.h"

namespace vectron::shard {
namespace {

// Returns how many of `count` points or vectors the index lacks, or does not have in its graph.
// That is at least one until reads use it.
uint64_t CountRemaining(const IndexSet::Member& member, const ReadView& view, uint64_t count) {
  const ReadView::Entry* const entry = view.Find(member.index->key());
  uint64_t remaining = view.live->end() - std::min(view.live->end(), member.index->cursor.load());
  if (member.index->is_graph()) {
    remaining = entry == nullptr ? count
                                 : static_cast<const DenseIndex&>(*entry->index)
                                       .vectors()
                                       .Stats()
                                       .unindexed_vector_count;
  } else if (entry != nullptr && member.index->is_ivf()) {
    remaining = static_cast<const IvfIndex&>(*entry->index).queued_count();
  } else if (entry != nullptr) {
    return 0;
  }
  return std::min(count,
                  std::max<uint64_t>(remaining, entry == nullptr || IsRebuild(member) ? 1 : 0));
}

}  // namespace

void ForEachDenseIndex(const ReadView& view, absl::FunctionRef<void(DenseIndex&)> visit) {
  for (const ReadView::Entry& entry : view.indexes) {
    if (entry.index->is_graph()) visit(static_cast<DenseIndex&>(*entry.index));
  }
}

void ForEachServingDenseIndex(const ReadView& view, absl::FunctionRef<void(DenseIndex&)> visit) {
  for (const ReadView::Entry* entry : view.fields) {
    if (entry != nullptr && entry->index->is_graph())
      visit(static_cast<DenseIndex&>(*entry->index));
  }
}

uint64_t IndexBytesOf(const ShardState& state) {
  const IndexSet::Members members = state.indexes.members();
  const ReadViewPtr view = state.view();
  uint64_t bytes = view->live->memory_bytes() + state.id_sets.memory_bytes();
  for (const IndexSet::Member& member : *members) {
    const Index& index = *member.index;
    uint64_t expected_bytes = 0;
    const uint64_t count = view->state.totals.vector_counts[index.definition().field_number()];
    if (member.role == IndexSet::Role::kServing && index.is_graph()) {
      // Even a current index has no codes until its quantizer is trained.
      expected_bytes =
          std::max(EstimateGraphBytes(static_cast<const DenseIndex&>(index).config(), count),
                   index.is_current ? 0 : index.disk_bytes());
    } else if (index.is_ivf() && !index.is_current) {
      expected_bytes = count * IvfIndex::kMemoryBytesPerVector;
    }
    bytes += std::max(index.memory_bytes(), expected_bytes);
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
  stats.store_bytes = state.database().Stats().disk_bytes;
  std::array<uint64_t, kVectorFieldsMax> unindexed{};
  for (const IndexSet::Member& member : *members) {
    stats.store_bytes += member.index->disk_bytes();
    const IndexDefinition& definition = member.index->definition();
    if (member.index->is_graph() || member.index->is_ivf() ||
        definition.kind() == IndexDefinition::SPARSE) {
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
