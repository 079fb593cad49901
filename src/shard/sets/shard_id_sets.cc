#include <utility>

#include "shard/sets/id_set_store.h"
#include "shard/shard_read.h"

// Reads that list or count the members of stored id sets.

namespace vectron::shard {

StatusOr<ScrollPage> Shard::ScrollIdSet(const ScrollQuery& query, const ReadLimits& limits) const {
  const auto read = [&](const ShardState& state, const FilterContext*) -> StatusOr<ScrollPage> {
    const auto snapshot = state.store->database().NewSnapshot();
    const IdSetReader reader(&state.store->database(), snapshot.get());
    VECTRON_ASSIGN_OR_RETURN(const IdSetInfo set, reader.Require(query.id_set));
    ReadMeter meter(limits);
    ScrollPage page;
    VECTRON_RETURN_IF_ERROR(reader.ForEachId(set, query.from, [&](PointId id) -> StatusOr<bool> {
      if (page.records.size() == query.limit || meter.full()) {
        page.next = std::move(id);
        return false;
      }
      page.records.emplace_back().id = std::move(id);
      VECTRON_RETURN_IF_ERROR(meter.Add(page.records.back()));
      return true;
    }));
    return page;
  };
  return ReadFrom("", read);
}

StatusOr<AggregationResult> Shard::AggregateIdSets(const IdSetAggregation& spec,
                                                   const ReadLimits& limits) const {
  const auto read = [&](const ShardState& state, const FilterContext*) -> StatusOr<AggregationResult> {
    const auto snapshot = state.store->database().NewSnapshot();
    const IdSetReader reader(&state.store->database(), snapshot.get());
    AggregationResult result;
    if (!spec.name.empty()) {
      VECTRON_ASSIGN_OR_RETURN(const IdSetInfo set, reader.Require(spec.name));
      result.counts.emplace_back(spec.name, set.count);
      return result;
    }
    size_t bytes = 0;
    VECTRON_RETURN_IF_ERROR(reader.ForEachSet([&](const std::string& name,
                                                  const IdSetInfo& set) -> Status {
      bytes += sizeof(result.counts.front()) + name.size();
      result.counts.emplace_back(name, set.count);
      if (bytes <= limits.bytes_max) return OkStatus();
      return MakeError(Reason::kResponseTooLarge,
                       fmt::format("the names of all id sets exceed {} bytes", limits.bytes_max));
    }));
    return result;
  };
  return ReadFrom("", read);
}

}  // namespace vectron::shard
