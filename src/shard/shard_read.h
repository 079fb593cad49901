#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "base/budget.h"
#include "base/clock.h"
#include "base/error.h"
#include "index/search_trace.h"
#include "model/data_ops.h"
#include "model/payload/filter.h"
#include "shard/fields/payload_indexes.h"
#include "shard/filter_context.h"
#include "shard/shard.h"
#include "shard/shard_state.h"

// Helpers shared by Shard's read methods. Private to the Shard implementation.

namespace vectron::shard {

// Enforces a read's limits and charges its records to this thread's budget.
class ReadMeter {
 public:
  explicit ReadMeter(const ReadLimits& limits) : limits_(limits) {}

  bool full() const {
    return bytes_ >= limits_.bytes_max || memory_.bytes() >= limits_.page_memory_bytes_max;
  }
  Status Add(const Record& record) {
    bytes_ += ContentBytes(record);
    ++records_;
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup + ContentBytes(record)));
    return memory_.Add(MemoryBytes(record));
  }
  // Like Add, but fails if the record exceeds the byte limit.
  Status AddOrFail(const Record& record) {
    VECTRON_RETURN_IF_ERROR(Add(record));
    if (bytes_ <= limits_.bytes_max) return OkStatus();
    if (records_ == 1 && limits_.allow_one_oversized) return OkStatus();
    return MakeError(Reason::kResponseTooLarge,
                     fmt::format("the requested points exceed {} bytes of payload and vectors; "
                                 "request fewer points or omit fields that are not needed",
                                 limits_.bytes_max));
  }

 private:
  const ReadLimits& limits_;
  MemoryCharge memory_;
  size_t bytes_ = 0;
  size_t records_ = 0;
};

// Records the plan and phase timings of a read. Does nothing if `explanation` is null.
class Shard::Explainer {
 public:
  Explainer(const Clock& clock, SearchExplanation* explanation)
      : clock_(clock), explanation_(explanation) {
    if (explanation_ != nullptr) begin_ = clock_.Now();
  }

  // Adds the time since the previous phase ended to phase `name`. A phase may repeat.
  void EndPhase(const char* name) {
    if (explanation_ == nullptr) return;
    const TimePoint now = clock_.Now();
    const auto us = static_cast<uint64_t>(
        std::chrono::duration_cast<std::chrono::microseconds>(now - begin_).count());
    begin_ = now;
    auto& phases = explanation_->phases_us;
    const auto it = std::find_if(phases.begin(), phases.end(),
                                 [name](const auto& phase) { return phase.first == name; });
    it == phases.end() ? void(phases.emplace_back(name, us)) : void(it->second += us);
  }
  void EndSearch(const index::SearchTrace& trace) {
    EndPhase("index");
    if (explanation_ == nullptr) return;
    explanation_->plan = trace.plan();
    explanation_->compared_count = trace.compared_count();
  }
  void SetPlan(const char* plan) {
    if (explanation_ != nullptr) explanation_->plan = plan;
  }
  void SetMatching(uint64_t count) {
    if (explanation_ == nullptr) return;
    explanation_->matching_count = count;
    if (count == 0) explanation_->plan = "no_matches";
  }

 private:
  const Clock& clock_;
  SearchExplanation* const explanation_;
  TimePoint begin_;
};

// Turns an empty filter into a match-all filter, for reads that always need the payload indexes.
inline std::string FilterOrAll(const std::string& filter) { return filter.empty() ? "{}" : filter; }

template <typename Read>
auto Shard::ReadFrom(const std::string& filter, Read&& read, const PayloadPath* values) const {
  using Result = decltype(read(states_.Current(), nullptr));
  FilterContext filter_context;
  filter_context.values = values;
  if (!filter.empty()) {
    StatusOr<Filter> parsed = ParseFilter(filter);
    if (!parsed.ok()) return Result(parsed.status());
    filter_context.filter = *std::move(parsed);
  }
  for (;;) {
    if (!filter.empty()) {
      const Status prepared = payload_indexer_.PrepareFilterContext(&filter_context);
      if (!prepared.ok()) return Result(prepared);
    }
    const auto guard = states_.Enter();
    const ShardState& state = states_.Current();
    const Status serveable = state.CheckServeable();
    if (!serveable.ok()) return Result(serveable);
    // A snapshot restore may have replaced the prepared state.
    const bool is_ready =
        filter_context.columns != nullptr && state.Columns() == filter_context.columns;
    if (!filter.empty() && !is_ready) continue;
    Result result = read(state, filter.empty() ? nullptr : &filter_context);
    if (!result.ok()) return Result(state.RecordIfCorrupt(result.status()));
    return result;
  }
}

}  // namespace vectron::shard
