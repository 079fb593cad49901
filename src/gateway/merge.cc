#include "gateway/merge.h"

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <iterator>
#include <type_traits>

#include "base/check.h"
#include "base/interruptible_sort.h"
#include "model/payload/order.h"
#include "model/write_op.h"

namespace vectron::gateway {
namespace {

size_t ShardIndexOf(const ShardPointers& shards, const PointId& id) {
  const uint64_t hash = id.ShardingHash();
  const auto it = std::partition_point(
      shards.begin(), shards.end(),
      [hash](const cluster::ShardInfo* shard) { return shard->range.last < hash; });
  VECTRON_CHECK(it != shards.end() && (*it)->range.Contains(hash));
  return static_cast<size_t>(it - shards.begin());
}

template <typename Item>
std::vector<std::vector<Item>> SplitItems(std::vector<Item> items, const ShardPointers& shards) {
  std::vector<size_t> positions(items.size());
  std::vector<size_t> counts(shards.size());
  for (size_t i = 0; i < items.size(); ++i) {
    positions[i] = ShardIndexOf(shards, IdOf(items[i]));
    ++counts[positions[i]];
  }
  std::vector<std::vector<Item>> pieces(shards.size());
  for (size_t i = 0; i < shards.size(); ++i) pieces[i].reserve(counts[i]);
  for (size_t i = 0; i < items.size(); ++i) pieces[positions[i]].push_back(std::move(items[i]));
  return pieces;
}

}  // namespace

std::vector<std::pair<const cluster::ShardInfo*, WriteOp>> SplitWrite(WriteOp op,
                                                                      const ShardPointers& shards) {
  std::vector<std::pair<const cluster::ShardInfo*, WriteOp>> parts;
  if (shards.size() == 1) {
    parts.emplace_back(shards[0], std::move(op));
    return parts;
  }
  if (std::holds_alternative<AtomicBatch>(op)) {
    const std::vector<PointId> ids = IdsOf(op);
    parts.emplace_back(shards[ids.empty() ? 0 : ShardIndexOf(shards, ids.front())], std::move(op));
    return parts;
  }
  std::visit(
      [&]<typename Op>(Op& typed_op) {
        if constexpr (!HasItems<Op>) {
          for (const cluster::ShardInfo* shard : shards) parts.emplace_back(shard, typed_op);
        } else {
          auto pieces = SplitItems(std::exchange(ItemsOf(typed_op), {}), shards);
          for (size_t i = 0; i < shards.size(); ++i) {
            // An id set is a named list of ids for use in filters. Every shard must know that the
            // set exists, so a change to it also goes to shards that own none of the ids.
            if (pieces[i].empty() && !std::is_same_v<Op, ChangeIdSet>) continue;
            auto piece = typed_op;  // Copies the operation's other fields.
            ItemsOf(piece) = std::move(pieces[i]);
            parts.emplace_back(shards[i], std::move(piece));
          }
        }
      },
      op);
  return parts;
}

WriteOp JoinWrite(std::vector<WriteOp> pieces) {
  WriteOp joined_op = std::move(pieces.front());
  std::visit(
      [&]<typename Op>(Op& typed_op) {
        if constexpr (HasItems<Op>) {
          for (size_t i = 1; i < pieces.size(); ++i) {
            for (auto& item : ItemsOf(std::get<Op>(pieces[i])))
              ItemsOf(typed_op).push_back(std::move(item));
          }
        }
      },
      joined_op);
  return joined_op;
}

std::vector<std::pair<const cluster::ShardInfo*, std::vector<PointId>>> SplitIds(
    std::vector<PointId> ids, const ShardPointers& shards) {
  std::vector<std::pair<const cluster::ShardInfo*, std::vector<PointId>>> parts;
  if (shards.size() == 1) {
    parts.emplace_back(shards[0], std::move(ids));
    return parts;
  }
  auto pieces = SplitItems(std::move(ids), shards);
  for (size_t i = 0; i < shards.size(); ++i) {
    if (!pieces[i].empty()) parts.emplace_back(shards[i], std::move(pieces[i]));
  }
  return parts;
}

std::vector<PointId> IdsOf(const WriteOp& op) {
  // Changing an id set does not modify any points.
  if (std::holds_alternative<ChangeIdSet>(op)) return {};
  std::vector<PointId> ids;
  ForEachId(op, [&ids](const PointId& id) { ids.push_back(id); });
  return DeduplicateIds(std::move(ids));
}

std::vector<PointId> DeduplicateIds(std::vector<PointId> ids) {
  if (ids.size() < 2) return ids;
  absl::flat_hash_set<PointId> seen;
  seen.reserve(ids.size());
  const auto end = std::remove_if(ids.begin(), ids.end(),
                                  [&](const PointId& id) { return !seen.insert(id).second; });
  ids.erase(end, ids.end());
  return ids;
}

std::vector<ScoredRecord> MergeTopK(const std::vector<std::vector<ScoredRecord>*>& lists,
                                    uint32_t k, ScoreOrder order) {
  std::vector<ScoredRecord> merged;
  size_t count = 0;
  for (const auto* list : lists) count += list->size();
  merged.reserve(count);
  for (auto* list : lists) {
    std::move(list->begin(), list->end(), std::back_inserter(merged));
  }
  const auto better = [order](const ScoredRecord& a, const ScoredRecord& b) {
    if (a.score != b.score) return (a.score < b.score) == (order == ScoreOrder::kSmallestFirst);
    return a.record.id < b.record.id;
  };
  const size_t result_count = std::min<size_t>(k, merged.size());
  // InterruptibleSort is a partial sort that returns false if the request is cancelled, times out
  // or exceeds its work budget.
  if (!InterruptibleSort(&merged, better, result_count)) return {};
  merged.resize(result_count);
  return merged;
}

ScoreOrder ScoreOrderOf(const SearchQuery& query, Metric metric) {
  const bool largest_first = query.examples.has_value() || IsBetterScore(metric, 1, 0);
  return largest_first ? ScoreOrder::kLargestFirst : ScoreOrder::kSmallestFirst;
}

std::vector<Record> MergeByOrderValue(const std::vector<ScrollPage*>& pages, bool is_descending,
                                      uint32_t limit) {
  std::vector<Record> merged;
  for (ScrollPage* page : pages) {
    std::move(page->records.begin(), page->records.end(), std::back_inserter(merged));
  }
  const auto is_before = [is_descending](const Record& a, const Record& b) {
    const OrderValue& a_value = a.order_value.value_or(OrderValue());
    const OrderValue& b_value = b.order_value.value_or(OrderValue());
    if (IsOrderedBefore(a_value, b_value)) return !is_descending;
    if (IsOrderedBefore(b_value, a_value)) return is_descending;
    return a.id < b.id;
  };
  const size_t result_count = std::min<size_t>(limit, merged.size());
  if (!InterruptibleSort(&merged, is_before, result_count)) return {};
  merged.resize(result_count);
  return merged;
}

ScrollPage MergePages(const std::vector<ScrollPage*>& pages, uint32_t limit) {
  ScrollPage merged;
  // A page's `next` is the id at which the shard's next page starts. Records with that id or a
  // higher one may be missing, so the merged page is complete only below the smallest `next`.
  for (ScrollPage* page : pages) {
    if (page->next.has_value() && (!merged.next.has_value() || *page->next < *merged.next)) {
      merged.next = page->next;
    }
    std::move(page->records.begin(), page->records.end(), std::back_inserter(merged.records));
  }
  const auto is_before = [](const Record& a, const Record& b) { return a.id < b.id; };
  if (!InterruptibleSort(&merged.records, is_before)) return {};
  const auto complete_end = std::partition_point(
      merged.records.begin(), merged.records.end(),
      [&](const Record& record) { return !merged.next.has_value() || record.id < *merged.next; });
  const size_t complete_count = static_cast<size_t>(complete_end - merged.records.begin());
  if (complete_count > limit) merged.next = merged.records[limit].id;
  merged.records.resize(std::min<size_t>(complete_count, limit));
  return merged;
}

void TruncatePage(size_t bytes_max, ScrollPage* page) {
  std::vector<Record>& records = page->records;
  size_t bytes = 0;
  for (size_t i = 0; i < records.size(); ++i) {
    bytes += ContentBytes(records[i]);
    if (i == 0 || bytes <= bytes_max) continue;
    page->next = std::move(records[i].id);
    return records.resize(i);
  }
}

void KeepMostFrequent(uint32_t limit, std::vector<std::pair<AggregationValue, uint64_t>>* counts) {
  std::stable_sort(counts->begin(), counts->end(),
                   [](const auto& a, const auto& b) { return a.second > b.second; });
  if (limit == 0 || counts->size() <= limit) return;
  counts->resize(limit);
  counts->shrink_to_fit();
}

void MergeSessionToken(const SessionToken& other, SessionToken* token) {
  if (other.seen.empty()) return;
  auto& seen = token->seen;
  seen.insert(seen.end(), other.seen.begin(), other.seen.end());
  std::sort(seen.begin(), seen.end(), [](const auto& a, const auto& b) {
    return a.first != b.first ? a.first < b.first : a.second > b.second;
  });
  const auto end = std::unique(seen.begin(), seen.end(),
                               [](const auto& a, const auto& b) { return a.first == b.first; });
  seen.erase(end, seen.end());
}

std::vector<Record> OrderByIds(const std::vector<PointId>& ids, std::vector<Record> found) {
  absl::flat_hash_map<PointId, size_t> positions;
  positions.reserve(found.size());
  for (size_t i = 0; i < found.size(); ++i) positions.emplace(found[i].id, i);
  std::vector<Record> ordered;
  ordered.reserve(found.size());
  for (const PointId& id : ids) {
    const auto it = positions.find(id);
    if (it != positions.end()) ordered.push_back(std::move(found[it->second]));
  }
  return ordered;
}

}  // namespace vectron::gateway
