#include <algorithm>
#include <utility>

#include "shard/record.h"
#include "shard/shard_read.h"

// Scrolling in field order or in random order.

namespace vectron::shard {

StatusOr<ScrollPage> Shard::ScrollOrdered(const ScrollQuery& query, const Select& select,
                                          const ReadLimits& limits, Explainer* explainer) const {
  explainer->SetPlan(query.order_by.has_value() ? "order_by_field" : "sample");
  const auto read = [&](const ShardState& state,
                        const FilterContext* filter_context) -> StatusOr<ScrollPage> {
    const PayloadIndexes& columns = *filter_context->columns;
    const PayloadIndexes::ReadView& view = *filter_context->view;
    VECTRON_ASSIGN_OR_RETURN(const PayloadIndexes::VersionSet selected,
                             columns.Select(filter_context->filter, view));
    explainer->SetMatching(selected.cardinality());
    explainer->EndPhase("filter");
    VECTRON_ASSIGN_OR_RETURN(std::vector<PayloadIndexes::OrderedPoint> ordered,
                             query.order_by.has_value()
                                 ? columns.InOrder(*query.order_by, selected, view, query.limit)
                                 : columns.Sample(*query.sample_seed, selected, query.limit));
    explainer->EndPhase("order");
    // There is no next page, so exceeding the size limit is an error.
    ReadMeter meter(limits);
    ScrollPage page;
    std::vector<std::string> keys;
    for (size_t first = 0; first < ordered.size(); first += kRecordsPerRead) {
      const size_t end = std::min(first + kRecordsPerRead, ordered.size());
      keys.clear();
      for (size_t i = first; i < end; ++i) keys.push_back(ordered[i].id.Key());
      VECTRON_ASSIGN_OR_RETURN(const auto records,
                               state.store->ReadRecords(keys, view.store.get()));
      for (size_t i = first; i < end; ++i) {
        if (!records[i - first].has_value()) continue;
        VECTRON_ASSIGN_OR_RETURN(
            Record record, state.store->MakeRecord(std::move(ordered[i].id), keys[i - first],
                                                   *records[i - first], select, view.store.get()));
        record.order_value = ordered[i].value;
        VECTRON_RETURN_IF_ERROR(meter.AddOrFail(record));
        page.records.push_back(std::move(record));
      }
    }
    return page;
  };
  return ReadFrom(FilterOrAll(query.filter), read,
                  query.order_by.has_value() ? &query.order_by->path : nullptr);
}

}  // namespace vectron::shard
