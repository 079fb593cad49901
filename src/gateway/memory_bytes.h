#pragma once

#include <memory>
#include <vector>

#include "base/budget.h"
#include "cluster/worker_api.h"
#include "gateway/gateway.h"

// Estimates of the heap memory that the gateway holds for a request. They are counted against the
// request's memory budget.

namespace vectron::gateway {

using vectron::MemoryBytes;

inline size_t MemoryBytes(const QueryVector& vector) {
  return sizeof(vector) + vector.values.size() * sizeof(float) +
         vector.indices.size() * sizeof(uint32_t);
}

inline size_t MemoryBytes(const SearchQuery& query) {
  size_t bytes = query.filter.ByteSize() + query.vector.size() * sizeof(float) +
                 query.indices.size() * sizeof(uint32_t);
  if (query.text.has_value()) {
    for (const TextScoring::Field& field : query.text->fields) {
      for (const auto& term : field.terms) bytes += sizeof(term) + term.first.size();
    }
  }
  if (!query.examples.has_value()) return bytes;
  for (const QueryVector& vector : query.examples->positives) bytes += MemoryBytes(vector);
  for (const QueryVector& vector : query.examples->negatives) bytes += MemoryBytes(vector);
  return bytes;
}

inline size_t MemoryBytes(const Select& select) {
  size_t bytes = select.vector_names.size() * sizeof(std::string);
  for (const auto* paths : {&select.payload_include, &select.payload_exclude}) {
    for (const PayloadPath& path : *paths) {
      for (const PayloadPath::Step& step : path.steps) bytes += sizeof(step) + step.key.size();
    }
  }
  return bytes;
}

inline size_t MemoryBytes(const AggregationResult& aggregation) {
  size_t bytes = aggregation.statistics.MemoryBytes();
  for (const StatisticsGroup& group : aggregation.groups) bytes += group.MemoryBytes();
  for (const auto& count : aggregation.counts) {
    const auto* const text = std::get_if<std::string>(&count.first);
    bytes += sizeof(count) + (text == nullptr ? 0 : text->size());
  }
  return bytes;
}

inline size_t MemoryBytes(const cluster::SearchResponse& r) { return MemoryBytes(r.results); }
inline size_t MemoryBytes(const cluster::GetResponse& r) { return MemoryBytes(r.records); }
inline size_t MemoryBytes(const cluster::ScrollResponse& r) { return MemoryBytes(r.page.records); }
inline size_t MemoryBytes(const cluster::CountResponse&) { return 0; }
inline size_t MemoryBytes(const cluster::AggregationResponse& r) {
  return MemoryBytes(r.aggregation);
}

inline size_t MemoryBytes(const cluster::ChangesResponse& r) { return r.page.ByteSizeLong(); }

inline size_t MemoryBytes(const ChangesResult& r) { return r.page.ByteSizeLong(); }
inline size_t MemoryBytes(const PrefetchResult& r) { return sizeof(r) + MemoryBytes(r.inner); }
inline size_t MemoryBytes(const SearchResult& r) {
  size_t bytes = MemoryBytes(r.results);
  for (const auto& query : r.prefetch_results) bytes += MemoryBytes(query.second);
  for (const auto& query : r.highlights) bytes += MemoryBytes(query.second);
  return bytes;
}
inline size_t MemoryBytes(const RecordsResult& r) { return MemoryBytes(r.records); }
inline size_t MemoryBytes(const MergedAggregationResult& r) { return MemoryBytes(r.aggregation); }
inline size_t MemoryBytes(const DistanceMatrixResult& r) { return MemoryBytes(r.nearest); }
inline size_t MemoryBytes(const GroupsResult::Group& group) { return MemoryBytes(group.hits); }
inline size_t MemoryBytes(const GroupsResult& r) { return MemoryBytes(r.groups); }

// Counts the memory of `result`, returned by a gateway request, against `budget` for as long as
// the result exists. This replaces any earlier MemoryCharge in `result->memory`.
template <typename Result>
Status ChargeResult(std::shared_ptr<Budget> budget, Result* result) {
  result->memory = std::make_shared<MemoryCharge>(std::move(budget));
  return result->memory->Add(MemoryBytes(*result));
}

}  // namespace vectron::gateway
