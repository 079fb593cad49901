#include "shard/state/read_view.h"

#include <algorithm>

#include "base/budget.h"

namespace vectron::shard {

const ReadView::Entry* ReadView::Find(std::string_view key) const {
  const auto found =
      std::partition_point(indexes.begin(), indexes.end(),
                           [key](const Entry& entry) { return entry.index->key() < key; });
  return found != indexes.end() && found->index->key() == key ? &*found : nullptr;
}

Status ReadView::ForEachRecord(
    std::span<const std::string> keys,
    absl::FunctionRef<Status(size_t, const PointId&, const RecordView&)> visit,
    Caching caching) const {
  VECTRON_ASSIGN_OR_RETURN(const auto records, store->ReadRecords(keys, snapshot.get(), caching));
  for (size_t i = 0; i < keys.size(); ++i) {
    if (!records[i].has_value()) return MissingRecordError(*store);
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord + records[i]->size()));
    VECTRON_ASSIGN_OR_RETURN(const PointId id, PointId::FromKey(keys[i]));
    VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(*records[i]));
    VECTRON_RETURN_IF_ERROR(visit(i, id, record));
  }
  return OkStatus();
}

}  // namespace vectron::shard
